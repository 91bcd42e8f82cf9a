//! Jepsen operations within a highwater history: each event holds one EDN line unchanged.
//!
//! Guarantees: an operation that is converted to an event and back is unchanged. A history holds
//! either operations or other events, never both. Operations are not converted to sends and polls,
//! because they lack the producer's session and the time at which a transaction requested its end.

use super::edn::{self, EdnError};
use super::{Event, Time};
use crate::operation::{Names, Operation};

/// The longest line that an event holds. JSON may need six bytes for each of its bytes, and the
/// event must fit into a block.
pub const LINE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The event that holds an operation; `None`: its line is too long.
pub fn event_of(operation: &Operation, names: &Names) -> Option<(Time, Event)> {
    let edn = edn::to_line(operation, names);
    let mono_ns = operation.time_ns.and_then(|time| u64::try_from(time).ok()).unwrap_or(0);
    let time = Time { mono_ns, wall_ms: 0 };
    (edn.len() <= LINE_BYTES_MAX).then_some((time, Event::Operation { edn }))
}

/// Why an event has no operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EmbeddedError {
    #[error("it contains both operations and other events")]
    Mixed,
    #[error("it contains an invalid operation: {0}")]
    Invalid(#[from] EdnError),
    #[error("one of its lines does not contain exactly one operation")]
    Count,
}

/// Reads operations from the events that hold them.
#[derive(Default)]
pub struct EmbeddedOperations {
    reader: edn::Reader,
}

impl EmbeddedOperations {
    /// A reader for one history, which knows no names yet.
    pub fn new() -> EmbeddedOperations {
        EmbeddedOperations::default()
    }

    /// The names that the atoms of the operations refer to.
    pub fn names(&self) -> &Names {
        self.reader.names()
    }

    /// Like [`EmbeddedOperations::names`], for use after the last event.
    pub fn into_names(self) -> Names {
        self.reader.into_names()
    }

    /// Reads the operation of an event into `operation`.
    ///
    /// # Errors
    /// The event is of another kind, or its line is not exactly one valid operation.
    pub fn read(&mut self, event: &Event, operation: &mut Operation) -> Result<(), EmbeddedError> {
        let Event::Operation { edn } = event else { return Err(EmbeddedError::Mixed) };
        self.reader.feed(edn.as_bytes());
        self.reader.feed(b"\n");
        let is_one = self.reader.next(operation)? && self.reader.is_between_operations();
        if is_one { Ok(()) } else { Err(EmbeddedError::Count) }
    }
}
