//! Streams that mask what is written to them.

use std::io::{self, Write};

/// Passes on whole lines, so that a secret is masked even if it is written in pieces. The rest
/// follows when it is flushed or dropped.
pub struct Masked<W: Write> {
    to: W,
    line: Vec<u8>,
}

/// The standard output stream, with known secrets masked.
pub fn stdout() -> Masked<io::Stdout> {
    Masked::new(io::stdout())
}

/// The standard error stream, with known secrets masked.
pub fn stderr() -> Masked<io::Stderr> {
    Masked::new(io::stderr())
}

impl<W: Write> Masked<W> {
    /// Masks what is written to `to`, also with secrets that are registered later.
    pub fn new(to: W) -> Masked<W> {
        Masked { to, line: Vec::new() }
    }

    fn pass_on(&mut self) -> io::Result<()> {
        ignore_closed_pipe(self.to.write_all(&crate::mask_bytes(&std::mem::take(&mut self.line))))
    }
}

/// A reader such as `head` must not end a command, or change its exit code.
fn ignore_closed_pipe(written: io::Result<()>) -> io::Result<()> {
    match written {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

impl<W: Write> Write for Masked<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let end = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        if end > 0 {
            self.line.extend(&bytes[..end]);
            self.pass_on()?;
        }
        self.line.extend(&bytes[end..]);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.pass_on().and_then(|()| ignore_closed_pipe(self.to.flush()))
    }
}

impl<W: Write> Drop for Masked<W> {
    fn drop(&mut self) {
        let _ = self.flush();
    }
}
