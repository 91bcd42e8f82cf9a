//! The periods in which a log had sends in flight: the judge compares them with the faults.

/// A shorter gap between two sends does not end a period. This limits the number of periods in a
/// long run.
const GAP_MS: u32 = 100;

#[derive(Clone, Debug, Default)]
pub(crate) struct InFlight {
    /// The number of sends without an outcome.
    open: u32,
    /// Each period lasts from its first send to its last outcome.
    periods: Vec<(u32, u32)>,
}

impl InFlight {
    pub(crate) fn begin_send(&mut self, now_ms: u32) {
        let continues = |(_, end_ms): &(u32, u32)| now_ms.saturating_sub(*end_ms) < GAP_MS;
        if self.open == 0 && !self.periods.last().is_some_and(continues) {
            self.periods.push((now_ms, now_ms));
        }
        self.open += 1;
    }

    pub(crate) fn end_send(&mut self, now_ms: u32) {
        self.open = self.open.saturating_sub(1);
        if let Some((_, end_ms)) = self.periods.last_mut() {
            *end_ms = now_ms.max(*end_ms);
        }
    }

    /// All periods. Sends without an outcome are in flight until the end of the history.
    pub(crate) fn periods_ms(&self, history_end_ms: u64) -> Vec<(u64, u64)> {
        let periods = self.periods.iter().map(|(from, to)| (u64::from(*from), u64::from(*to)));
        let mut periods: Vec<(u64, u64)> = periods.collect();
        if self.open > 0
            && let Some((_, end_ms)) = periods.last_mut()
        {
            *end_ms = history_end_ms.max(*end_ms);
        }
        periods
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_lasts_from_the_first_send_to_the_last_outcome() {
        let mut log = InFlight::default();
        assert!(log.periods_ms(9_000).is_empty());
        log.begin_send(1_000);
        log.begin_send(1_500);
        log.end_send(1_600);
        log.end_send(2_000);
        // A gap of 99 ms, and one of 100 ms.
        log.begin_send(2_099);
        log.end_send(2_100);
        log.begin_send(2_200);
        log.end_send(2_300);
        assert_eq!(log.periods_ms(9_000), [(1_000, 2_100), (2_200, 2_300)]);
        log.begin_send(3_000);
        assert_eq!(log.periods_ms(9_000), [(1_000, 2_100), (2_200, 2_300), (3_000, 9_000)]);
    }
}
