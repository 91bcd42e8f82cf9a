//! Probes of a node's file system: operations on a file that only probes use, by the program `dd`.
//!
//! No call waits. The operation runs in another process, because highwater itself serves the file
//! system: a thread of its own that waited for the operation could keep a killed highwater from
//! exiting.

use plan::fault::files::Operation;
use running_time::Instant;
use std::io::{self, Read};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probed {
    /// The system's message, if it failed.
    pub error: Option<String>,
    /// The duration, as `dd` reports it if it does.
    pub took: Duration,
    /// The duration including the start of the process.
    pub wall: Duration,
}

/// A running operation.
#[derive(Debug)]
pub struct Probe {
    child: Child,
    began: Instant,
}

impl Probe {
    /// Writes, reads or syncs a sector of the file; `All` writes and syncs it.
    ///
    /// # Errors
    /// The program `dd` cannot be started.
    pub fn start(path: &Path, operation: Operation) -> io::Result<Probe> {
        let mut command = Command::new("dd");
        let path = path.display();
        match operation {
            Operation::Read => command.arg(format!("if={path}")).arg("of=/dev/null"),
            Operation::Write => {
                command.args(["if=/dev/zero", "conv=notrunc,nocreat"]).arg(format!("of={path}"))
            }
            // Writes nothing: the write could fail too.
            Operation::Fsync => command
                .args(["if=/dev/zero", "conv=notrunc,nocreat,fsync"])
                .arg(format!("of={path}")),
            // The duration that dd reports includes the sync after each write.
            Operation::All => command
                .args(["if=/dev/zero", "conv=notrunc,nocreat", "oflag=dsync"])
                .arg(format!("of={path}")),
        };
        let count = if operation == Operation::Fsync { "count=0" } else { "count=1" };
        command.args(["bs=512", count]).env("LC_ALL", "C");
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let child = command.spawn().map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => io::Error::other("the program `dd` is missing: install it"),
            _ => error,
        })?;
        Ok(Probe { child, began: Instant::now() })
    }

    /// `None`: it is still running.
    ///
    /// # Errors
    /// The status or the output of `dd` cannot be read. A failed operation is not an error.
    pub fn poll(&mut self) -> io::Result<Option<Probed>> {
        let Some(status) = self.child.try_wait()? else { return Ok(None) };
        let mut output = String::new();
        if let Some(mut stderr) = self.child.stderr.take() {
            stderr.read_to_string(&mut output)?;
        }
        let wall = self.began.elapsed();
        let error = (!status.success()).then(|| {
            let line = output.lines().find(|line| line.contains(": ")).unwrap_or(&output);
            line.rsplit(": ").next().unwrap_or(line).trim().to_string()
        });
        let took = output.lines().find_map(copied_in).unwrap_or(wall);
        Ok(Some(Probed { error, took, wall }))
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// From `512 bytes copied, 0.000123 s, 4.2 MB/s`.
fn copied_in(line: &str) -> Option<Duration> {
    let (_, after) = line.split_once("copied, ")?;
    let (seconds, _) = after.split_once(" s")?;
    Duration::try_from_secs_f64(seconds.parse().ok()?).ok()
}
