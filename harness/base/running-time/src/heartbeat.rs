//! Derives from the times of heartbeats how long the process did not run.

use crate::{ALLOWANCE, Instant};
use std::time::Duration;

const ALLOWANCE_NS: u64 = ALLOWANCE.as_nanos() as u64;

/// A time in which the process did not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pause {
    pub resumed: Instant,
    /// In real time, and with the time for which the machine was suspended.
    pub length: Duration,
}

pub(crate) struct Heartbeat {
    /// The last heartbeat, in real time.
    last_ns: u64,
    /// For how long the machine had been suspended at the last heartbeat.
    suspended_ns: u64,
    /// Real time that the clock left out.
    lost_ns: u64,
}

impl Heartbeat {
    pub(crate) fn new(real_ns: u64, suspended_ns: u64) -> Heartbeat {
        Heartbeat { last_ns: real_ns, suspended_ns, lost_ns: 0 }
    }

    /// The time of the clock at which it stops until the next heartbeat.
    pub(crate) fn limit_ns(&self) -> u64 {
        self.last_ns - self.lost_ns + ALLOWANCE_NS
    }

    pub(crate) fn lost_ns(&self) -> u64 {
        self.lost_ns
    }

    /// Returns the pause that has ended with this heartbeat, if there was one. `suspended_ns`: for
    /// how long the machine was suspended so far. All processes stop then, and so does the
    /// monotonic clock, so this time is listed and not left out a second time.
    pub(crate) fn beat(&mut self, real_ns: u64, suspended_ns: u64) -> Option<Pause> {
        let since_ns = real_ns.saturating_sub(self.last_ns);
        let suspended_since_ns = suspended_ns.saturating_sub(self.suspended_ns);
        self.lost_ns += since_ns.saturating_sub(ALLOWANCE_NS);
        self.last_ns = self.last_ns.max(real_ns);
        self.suspended_ns = suspended_ns;
        let length_ns = since_ns + suspended_since_ns;
        let resumed = Instant(self.last_ns - self.lost_ns);
        let length = Duration::from_nanos(length_ns);
        (length_ns > ALLOWANCE_NS).then_some(Pause { resumed, length })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    #[test]
    fn the_clock_stops_while_there_is_no_heartbeat() {
        let mut heartbeat = Heartbeat::new(1_000 * MS, 0);
        assert_eq!(heartbeat.beat(1_020 * MS, 0), None);
        assert_eq!(heartbeat.beat(1_220 * MS, 0), None, "the machine is busy");
        assert_eq!((heartbeat.lost_ns(), heartbeat.limit_ns()), (0, 1_420 * MS));
        let pause = heartbeat.beat(15_220 * MS, 0).expect("a pause");
        assert_eq!(pause.length, Duration::from_secs(14));
        assert_eq!(pause.resumed, Instant(1_420 * MS), "it continues where it stopped");
        assert_eq!(heartbeat.limit_ns(), 1_620 * MS);
        assert_eq!(heartbeat.beat(15_240 * MS, 0), None);
        assert_eq!(heartbeat.limit_ns(), 1_640 * MS);
    }

    #[test]
    fn a_suspended_machine_is_listed_and_not_left_out_twice() {
        let mut heartbeat = Heartbeat::new(0, 5_000 * MS);
        let pause = heartbeat.beat(30 * MS, 65_000 * MS).expect("a pause");
        assert_eq!(pause.length, Duration::from_millis(60_030));
        assert_eq!((pause.resumed, heartbeat.lost_ns()), (Instant(30 * MS), 0));
        assert_eq!(heartbeat.beat(50 * MS, 65_000 * MS), None);
    }
}
