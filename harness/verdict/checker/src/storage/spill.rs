//! Storage for packed pages that exceed the memory limit. The caller provides it, because the
//! checker itself does no IO.

/// Why bytes could not be written or read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SpillError(pub String);

/// Stores bytes outside memory, for example in a temporary file.
///
/// The checker chooses the positions, which grow with the amount of data. It reads only what it has
/// written, and may overwrite bytes that it no longer needs. It verifies what it reads: wrong
/// bytes, like errors, make every check unknown.
pub trait Spill: Send {
    /// Stores all of `bytes` at `position`, a byte offset that may be beyond the present end.
    ///
    /// # Errors
    /// If not all bytes were stored, for example because the disk is full.
    fn write(&mut self, position: u64, bytes: &[u8]) -> Result<(), SpillError>;
    /// Fills `into` with the bytes written at `position`.
    ///
    /// # Errors
    /// If `into` could not be filled completely.
    fn read(&mut self, position: u64, into: &mut [u8]) -> Result<(), SpillError>;
}
