//! Prints the state of the load, and the first anomaly of each kind as soon as it is certain.

use analysis::live::Counters;
use console::Progress;
use model::finding::Kind;
use reports::formatting::grouped;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub struct LoadStatus {
    /// When the rate was last computed.
    last_ms: u64,
    /// The number of acknowledged sends at that time.
    last_ok: u64,
    rate_per_s: u64,
    reported: BTreeSet<Kind>,
    pub is_stopped: bool,
}

impl LoadStatus {
    /// The load has stopped: it has no rate any more.
    pub fn stop(&mut self) {
        self.is_stopped = true;
    }

    /// `workload_status` replaces the line with the counts, if the workload has one.
    pub fn print(
        &mut self,
        now_ms: u64,
        counters: &[&Counters],
        workload_status: Option<String>,
        progress: &mut Progress,
    ) {
        for (kind, count) in counters.iter().flat_map(|counters| counters.found()) {
            if self.reported.insert(kind) {
                let text = format!("  FOUND {} ({count} so far): {}", kind.as_str(), kind.about());
                progress.event(&text);
            }
        }
        progress.tick(&workload_status.unwrap_or_else(|| self.state(now_ms, counters)));
    }

    fn state(&mut self, now_ms: u64, counters: &[&Counters]) -> String {
        let total = |counter: fn(&Counters) -> &AtomicU64| -> u64 {
            counters.iter().map(|counters| counter(counters).load(Ordering::Relaxed)).sum()
        };
        let ok = total(|counters| &counters.ok);
        if self.is_stopped {
            return format!("{} ok", grouped(ok));
        }
        if now_ms >= self.last_ms + 1000 {
            self.rate_per_s = (ok - self.last_ok) * 1000 / (now_ms - self.last_ms);
            self.last_ms = now_ms;
            self.last_ok = ok;
        }
        // The counters are read one after the other, and may change in between.
        let in_flight = total(|counters| &counters.sent).saturating_sub(
            ok + total(|counters| &counters.fail) + total(|counters| &counters.info),
        );
        let (ok, rate, in_flight) = (grouped(ok), grouped(self.rate_per_s), grouped(in_flight));
        format!("{ok} ok, {rate}/s, {in_flight} in flight")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stopped_load_has_no_rate() {
        let (mut status, counters) = (LoadStatus::default(), Counters::new(1));
        counters.sent.store(1_010, Ordering::Relaxed);
        counters.ok.store(1_000, Ordering::Relaxed);
        assert_eq!(status.state(1_000, &[&counters]), "1,000 ok, 1,000/s, 10 in flight");
        status.stop();
        assert_eq!(status.state(2_000, &[&counters]), "1,000 ok");
    }
}
