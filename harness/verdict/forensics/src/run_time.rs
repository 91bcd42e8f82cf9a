//! Converts the times in the nodes' files to times of the run.

use model::facts::HarnessPause;

/// The clock of a run: it starts at the run's start, and leaves out the time in which the harness
/// did not run.
pub struct RunTime<'a> {
    pub started_wall_ms: i64,
    /// In the order of time.
    pub pauses: &'a [HarnessPause],
}

impl RunTime<'_> {
    /// The first part of each pause, in which the run's clock still advances because the pause is
    /// not detected yet.
    pub const ALLOWANCE_MS: u64 = 200;

    /// Converts a wall time to milliseconds since the run began. Earlier times are 0.
    pub fn at_wall(&self, wall_ms: i64) -> u64 {
        let mut at_ms = u64::try_from(wall_ms.saturating_sub(self.started_wall_ms)).unwrap_or(0);
        for pause in self.pauses {
            let left_out_ms = pause.length_ms.saturating_sub(RunTime::ALLOWANCE_MS);
            // A time within the pause becomes `until_ms`, and an earlier one is unchanged.
            let beyond_ms = at_ms.saturating_sub(pause.until_ms);
            at_ms -= beyond_ms.min(left_out_ms);
        }
        at_ms
    }
}
