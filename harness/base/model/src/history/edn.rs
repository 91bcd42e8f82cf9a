//! Histories of Jepsen's Kafka workload in EDN: one operation per line, several, or one vector of
//! operations.
//!
//! Guarantees: the result does not depend on how the bytes are divided into pieces. From a
//! truncated file, the reader returns every operation before the truncation and reports it. An
//! error has line, column and byte, and what was expected there. No input makes the reader panic,
//! hang or recurse. Operations that are read and written again are unchanged. Keys and values may
//! have any type: those that are not numbers are kept as text in
//! [`Names`](crate::operation::Names).
//!
//! Beyond what Jepsen writes, the reader accepts comments, discarded forms, tagged literals (the
//! tag of an operation is dropped, those of values are kept), lists in place of vectors, and keys
//! in any order. Histories that were converted from JSON have strings in place of keywords, and
//! strings or keywords in place of the numbers of keys and processes; these are read, and written,
//! as keywords and numbers.

mod cursor;
mod fast_path;
mod read;
mod reader;
mod scan;
#[cfg(test)]
mod tests;
mod write;

pub use reader::{FileEnd, Reader, read};
pub use write::{to_line, write_line};

/// The deepest nesting of collections that is accepted.
pub const DEPTH_MAX: usize = 128;
/// The largest operation that is accepted, so that an unclosed bracket cannot exhaust the memory.
pub const OPERATION_BYTES_MAX: usize = 256 * 1024 * 1024;

/// A syntax error, or a form that is not an operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column} (byte {byte}): expected {expected}, found {found}")]
pub struct EdnError {
    /// From 1.
    pub line: u64,
    /// From 1, in bytes.
    pub column: u64,
    /// From 0.
    pub byte: u64,
    pub expected: String,
    pub found: String,
}
