//! Detects periods in which the load is undisturbed: no send is late, and none is open for so long
//! that it may become late.

use analysis::live::Counters;
use std::sync::atomic::Ordering;

/// A period in which the load has been undisturbed so far.
pub struct SteadyLoad {
    pub since_ms: u64,
    /// A send that is open for longer ends the period: half of the deadline.
    waits_ms_max: u64,
}

impl SteadyLoad {
    pub fn since(now_ms: u64, deadline_ms: u64) -> SteadyLoad {
        SteadyLoad { since_ms: now_ms, waits_ms_max: deadline_ms / 2 }
    }

    /// Whether every completed send was in time, and no send has been open for too long.
    pub fn lasts(&self, now_ms: u64, counters: &Counters) -> bool {
        let load_ms =
            |counter: &std::sync::atomic::AtomicU64| counter.load(Ordering::Relaxed) / 1_000_000;
        let (late_ms, oldest_ms) = (load_ms(&counters.late_ns), load_ms(&counters.oldest_open_ns));
        late_ms <= self.since_ms && now_ms.saturating_sub(oldest_ms) <= self.waits_ms_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_or_long_open_send_ends_the_period() {
        let counters = Counters::new(1);
        let steady = SteadyLoad::since(1_000, 1_000);
        assert!(steady.lasts(9_000, &counters), "no send is open");
        counters.oldest_open_ns.store(9_000_000_000, Ordering::Relaxed);
        assert!(steady.lasts(9_500, &counters));
        assert!(
            !steady.lasts(9_501, &counters),
            "a send is open for more than half of the deadline"
        );
        counters.oldest_open_ns.store(u64::MAX, Ordering::Relaxed);
        counters.late_ns.store(10_000_000_000, Ordering::Relaxed);
        assert!(!steady.lasts(10_001, &counters), "a send was late");
        assert!(
            SteadyLoad::since(10_001, 1_000).lasts(10_002, &counters),
            "it was late before this period"
        );
    }
}
