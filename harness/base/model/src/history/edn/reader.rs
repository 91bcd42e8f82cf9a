//! Reads operations from bytes that arrive in pieces.

use super::cursor::{Cursor, Stop};
use super::scan::Scan;
use super::{DEPTH_MAX, EdnError, OPERATION_BYTES_MAX, read as read_map};
use crate::operation::{Names, Operation};

/// The longest comment or discarded form between operations. An incomplete one is scanned again
/// with each piece.
const BLANK_BYTES_MAX: usize = 1024 * 1024;
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Where a history ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileEnd {
    /// After a complete operation.
    Complete,
    /// Every operation before `byte` was returned. The next one is incomplete, or a vector is not
    /// closed.
    Truncated { byte: u64, line: u64, because: String },
}

/// Reads operations from bytes that arrive in pieces of any size.
///
/// Pass bytes to `feed`, and call `next` until it returns `false`. After the last bytes, `finish`
/// returns where the history ended.
#[derive(Default)]
pub struct Reader {
    names: Names,
    buffer: Vec<u8>,
    /// Number of bytes at the start of `buffer` that are consumed.
    consumed: usize,
    /// Where the last operation began in `buffer`.
    begun: usize,
    /// The first `counted_bytes` of `buffer` have `counted_lines` line feeds. [`Reader::line`]
    /// continues from there, so that it counts each one once.
    counted_bytes: usize,
    counted_lines: u64,
    /// What precedes `buffer[0]` in the file: all bytes, the lines, and the bytes on its own line.
    bytes_before: u64,
    lines_before: u64,
    columns_before: u64,
    /// The closing brackets of the collections around the operations.
    around: Vec<u8>,
    /// The scan for the end of an operation that was incomplete when it was first parsed.
    scan: Option<Scan>,
    failed: Option<EdnError>,
}

impl Reader {
    /// A reader at the start of a file, which knows no names yet.
    pub fn new() -> Reader {
        Reader::default()
    }

    /// The names that the operations' atoms refer to.
    pub fn names(&self) -> &Names {
        &self.names
    }

    /// Like [`Reader::names`], for use after the last operation.
    pub fn into_names(self) -> Names {
        self.names
    }

    /// Appends the next bytes of the file. Bytes after an error are ignored.
    pub fn feed(&mut self, bytes: &[u8]) {
        if self.failed.is_some() {
            return;
        }
        if self.consumed > 0 {
            let consumed = &self.buffer[..self.consumed];
            let lines = self.counted_lines + lines_of(&consumed[self.counted_bytes..]);
            self.columns_before = match consumed.iter().rposition(|byte| *byte == b'\n') {
                Some(at) => (self.consumed - at - 1) as u64,
                None => self.columns_before + self.consumed as u64,
            };
            self.lines_before += lines;
            self.bytes_before += self.consumed as u64;
            self.buffer.drain(..self.consumed);
            self.consumed = 0;
            (self.begun, self.counted_bytes, self.counted_lines) = (0, 0, 0);
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// Reads the next operation into `operation`. `false`: more bytes are needed.
    ///
    /// # Errors
    /// The input is invalid EDN, no operation, or too large. Later calls return the same error.
    pub fn next(&mut self, operation: &mut Operation) -> Result<bool, EdnError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        match self.advance(operation, false) {
            Ok(()) => Ok(true),
            Err(Stop::Wrong { at, expected }) => Err(self.fail(at, expected)),
            Err(Stop::Incomplete | Stop::Mismatch) => Ok(false),
        }
    }

    /// The line at which the last operation begins. Call it right after `next`.
    pub fn line(&mut self) -> u64 {
        self.counted_lines += lines_of(&self.buffer[self.counted_bytes..self.begun]);
        self.counted_bytes = self.begun;
        self.lines_before + self.counted_lines + 1
    }

    /// Whether only whitespace follows the last operation that was returned.
    pub fn is_between_operations(&self) -> bool {
        let left = &self.buffer[self.consumed..];
        self.around.is_empty() && left.iter().all(u8::is_ascii_whitespace)
    }

    /// Where the history ends. Call it after the last bytes, when `next` returns `false`.
    ///
    /// # Errors
    /// [`Reader::next`] has failed, or the incomplete last operation already contains an error.
    pub fn finish(&mut self) -> Result<FileEnd, EdnError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let mut incomplete = Operation::default();
        // An incomplete operation may already contain an error.
        let consumed = self.consumed;
        match self.advance(&mut incomplete, true) {
            Err(Stop::Wrong { at, expected }) => return Err(self.fail(at, expected)),
            // The caller did not read all operations.
            Ok(()) => self.consumed = consumed,
            Err(_) => {}
        }
        let left = &self.buffer[self.consumed..];
        // A comment without a line feed may end a complete file.
        let because = match (left.first(), self.around.last()) {
            (None | Some(b';'), None) => return Ok(FileEnd::Complete),
            (None | Some(b';'), Some(closer)) => {
                format!("the closing `{}` is missing", *closer as char)
            }
            (Some(_), _) => format!("its last operation is incomplete ({} bytes)", left.len()),
        };
        let (line, _) = self.line_and_column(self.consumed);
        Ok(FileEnd::Truncated { byte: self.bytes_before + self.consumed as u64, line, because })
    }

    /// Skips everything before the next operation, and reads it. `is_at_end`: no bytes will follow.
    fn advance(&mut self, operation: &mut Operation, is_at_end: bool) -> Result<(), Stop> {
        let buffer = std::mem::take(&mut self.buffer);
        let result = self.advance_in(&buffer, operation, is_at_end);
        self.buffer = buffer;
        result
    }

    fn advance_in(
        &mut self,
        buffer: &[u8],
        operation: &mut Operation,
        is_at_end: bool,
    ) -> Result<(), Stop> {
        let mut cursor = Cursor::new(buffer, self.consumed);
        if self.bytes_before == 0 && self.consumed == 0 && buffer.starts_with(BYTE_ORDER_MARK) {
            cursor.at = BYTE_ORDER_MARK.len();
        }
        // An incomplete operation is parsed again only when the scan has found its end.
        if let Some(scan) = &mut self.scan {
            let begun = &buffer[self.consumed..];
            if !scan.is_complete(begun) && !is_at_end {
                if begun.len() > OPERATION_BYTES_MAX {
                    return cursor
                        .wrong("the end of this operation, which exceeds the maximum size");
                }
                return Err(Stop::Incomplete);
            }
        }
        self.skip_to_operation(&mut cursor)?;
        operation.clear();
        self.begun = cursor.at;
        match read_map::operation(&mut cursor, &mut self.names, operation) {
            Ok(()) => {
                self.scan = None;
                self.consumed = cursor.at;
                Ok(())
            }
            Err(Stop::Incomplete) => {
                // Its brackets are balanced, but the parser needs more bytes.
                if self.scan.take().is_some() && !is_at_end {
                    return cursor.wrong("the end of this operation");
                }
                self.scan = Some(Scan::new());
                Err(Stop::Incomplete)
            }
            Err(stop) => Err(stop),
        }
    }

    /// Consumes blanks, tags and the brackets around operations, up to the `{` of the next one.
    fn skip_to_operation(&mut self, cursor: &mut Cursor) -> Result<(), Stop> {
        loop {
            let byte = match cursor.skip_blank() {
                Ok(byte) => byte,
                Err(stop) => {
                    // Whitespace is not scanned again with the next piece.
                    self.consumed = cursor.at.min(cursor.bytes.len());
                    if cursor.bytes.len() - self.consumed > BLANK_BYTES_MAX {
                        return cursor.wrong(
                            "the end of this comment or discarded form, which exceeds the maximum \
                             size",
                        );
                    }
                    return Err(stop);
                }
            };
            self.consumed = cursor.at;
            match byte {
                b'{' => return Ok(()),
                b'[' | b'(' => {
                    if self.around.len() == DEPTH_MAX {
                        return cursor.wrong("fewer nested collections around operations");
                    }
                    self.around.push(super::cursor::closer_of(byte));
                    cursor.at += 1;
                }
                b']' | b')' if self.around.last() == Some(&byte) => {
                    self.around.pop();
                    cursor.at += 1;
                }
                b'#' => skip_tag(cursor)?,
                _ => return cursor.wrong("an operation: a map like {:type :invoke, …}"),
            }
            self.consumed = cursor.at;
        }
    }

    /// Line and column, both from 1, of a byte of the buffer.
    fn line_and_column(&self, at: usize) -> (u64, u64) {
        let before = &self.buffer[..at.min(self.buffer.len())];
        let lines = lines_of(before);
        let column = match before.iter().rposition(|byte| *byte == b'\n') {
            Some(feed) => before.len() - feed,
            None => self.columns_before as usize + before.len() + 1,
        };
        (self.lines_before + lines + 1, column as u64)
    }

    /// Creates the error for a position in the buffer, and keeps it for all later calls.
    fn fail(&mut self, at: usize, expected: &str) -> EdnError {
        let (line, column) = self.line_and_column(at);
        let rest = &self.buffer[at.min(self.buffer.len())..];
        let found = String::from_utf8_lossy(&rest[..rest.len().min(60)]);
        let mut found: String =
            found.chars().take_while(|char| !char.is_control()).take(24).collect();
        found = if found.is_empty() { "the end of the input".into() } else { format!("`{found}`") };
        let byte = self.bytes_before + at as u64;
        let error = EdnError { line, column, byte, expected: expected.to_owned(), found };
        self.failed = Some(error.clone());
        error
    }
}

/// The number of line feeds.
fn lines_of(bytes: &[u8]) -> u64 {
    // Counted in chunks small enough for a u8: the compiler vectorises that, and a checked 64-bit
    // sum would take as long as the parsing.
    let newlines_in =
        |few: &[u8]| few.iter().fold(0u8, |sum, byte| sum.wrapping_add(u8::from(*byte == b'\n')));
    bytes.chunks(128).map(|few| u64::from(newlines_in(few))).sum()
}

/// Skips the tag of an operation.
fn skip_tag(cursor: &mut Cursor) -> Result<(), Stop> {
    let start = cursor.at;
    cursor.at += 1;
    // `#:name{…}` is a namespace map. Its namespace is dropped like any other tag.
    let named = !cursor.token()?.is_empty();
    if !named || cursor.skip_blank()? != b'{' {
        cursor.at = start;
        return cursor.wrong("an operation: a map like {:type :invoke, …}");
    }
    Ok(())
}

/// Reads a whole history.
///
/// # Errors
/// The input is invalid EDN, or contains a form that is no operation. Truncation is no error.
pub fn read(bytes: &[u8]) -> Result<(Vec<Operation>, Names, FileEnd), EdnError> {
    let mut reader = Reader::new();
    reader.feed(bytes);
    let mut operations = Vec::new();
    let mut operation = Operation::default();
    while reader.next(&mut operation)? {
        operations.push(operation.clone());
    }
    let ending = reader.finish()?;
    Ok((operations, reader.into_names(), ending))
}
