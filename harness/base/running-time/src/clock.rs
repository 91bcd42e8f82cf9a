//! The time since the start of a run, and the time of day.

use crate::Instant;
use std::time::{SystemTime, UNIX_EPOCH};

/// The clock of a run. It stops while the harness does not run.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    began: Instant,
}

impl Clock {
    /// A clock that counts from now.
    pub fn start() -> Clock {
        Clock { began: Instant::now() }
    }

    /// Nanoseconds from the start of the run to this instant.
    pub fn ns_at(&self, instant: Instant) -> u64 {
        (instant - self.began).as_nanos() as u64
    }

    /// Milliseconds since the run began.
    pub fn ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }
}

/// Milliseconds since the Unix epoch.
pub fn wall_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}
