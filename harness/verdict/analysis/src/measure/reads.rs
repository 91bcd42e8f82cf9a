//! Finds the times in which readers received nothing new of a partition: sends to it were due, and
//! no live reader received a record.
//!
//! The records of the load serve as probe records, so a time in which nothing could be written
//! counts too. Records of a transaction are due when its client asks for the commit, because
//! readers see them only after that.

use super::{Gap, OUTAGE_MS_MIN};
use model::history::{LogRef, Session, TopicRef};
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;

#[derive(Default)]
pub struct Reads {
    logs: FxHashMap<LogRef, ReadProgress>,
    /// The logs that each open transaction wrote to.
    transactions: FxHashMap<Session, BTreeSet<LogRef>>,
    gaps: Vec<Gap>,
    /// No outage begins earlier.
    from_ns: u64,
    /// At least one live reader ran.
    has_reader: bool,
}

#[derive(Clone, Copy, Default)]
struct ReadProgress {
    last_read_ns: u64,
    /// When the first record after the last read was due.
    waiting_since_ns: Option<u64>,
}

impl ReadProgress {
    /// The outage that ends at `now_ns`, if the readers have waited long enough for one.
    fn gap(&self, log: LogRef, earliest_ns: u64, now_ns: u64) -> Option<Gap> {
        let from_ns = self.waiting_since_ns?.max(self.last_read_ns).max(earliest_ns);
        let gap = Gap::ended(log, from_ns / 1_000_000, now_ns / 1_000_000);
        (gap.to_ms.saturating_sub(gap.from_ms) >= OUTAGE_MS_MIN).then_some(gap)
    }
}

impl Reads {
    /// Forgets all earlier outages.
    pub fn restart(&mut self, now_ns: u64) {
        self.gaps.clear();
        self.from_ns = now_ns;
    }

    /// The harness did not run just before `now_ns`, and its readers reconnect until `from_ns`.
    pub fn paused(&mut self, now_ns: u64, from_ns: u64) {
        self.close_gaps(now_ns, |_| true);
        self.from_ns = from_ns;
    }

    pub fn reader_began(&mut self) {
        self.has_reader = true;
    }

    pub fn transaction_began(&mut self, session: Session) {
        self.transactions.insert(session, BTreeSet::new());
    }

    pub fn transaction_ending(&mut self, session: Session, commit: bool, now_ns: u64) {
        let written = self.transactions.remove(&session).unwrap_or_default();
        if commit {
            written.into_iter().for_each(|log| self.start_waiting(log, now_ns));
        }
    }

    /// A send was due at this time.
    pub fn due(&mut self, session: Session, log: LogRef, intended_ns: u64) {
        match self.transactions.get_mut(&session) {
            Some(written) => {
                written.insert(log);
            }
            None => self.start_waiting(log, intended_ns),
        }
    }

    fn start_waiting(&mut self, log: LogRef, since_ns: u64) {
        self.logs.entry(log).or_default().waiting_since_ns.get_or_insert(since_ns);
    }

    /// A live reader received records of this log.
    pub fn received(&mut self, log: LogRef, now_ns: u64) {
        let progress = self.logs.entry(log).or_default();
        self.gaps.extend(progress.gap(log, self.from_ns, now_ns));
        *progress = ReadProgress { last_read_ns: now_ns, waiting_since_ns: None };
    }

    /// Nothing can be read from a deleted topic.
    pub fn topic_deleted(&mut self, topic: TopicRef, now_ns: u64) {
        self.close_gaps(now_ns, |log| log.topic == topic);
        self.logs.retain(|log, _| log.topic != topic);
    }

    /// Records the outages of the selected logs that no read has ended until now.
    fn close_gaps(&mut self, now_ns: u64, is_selected: impl Fn(&LogRef) -> bool) {
        let open = self.logs.iter().filter(|(log, _)| is_selected(log));
        let gaps = open.filter_map(|(log, progress)| progress.gap(*log, self.from_ns, now_ns));
        self.gaps.extend(gaps.map(|gap| Gap { is_open: true, ..gap }));
    }

    /// The outages until the end of the load, in no order. `None`: no reader ran.
    pub fn finish(mut self, end_ns: u64) -> Option<Vec<Gap>> {
        self.close_gaps(end_ns, |_| true);
        self.has_reader.then_some(self.gaps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: LogRef = LogRef { topic: TopicRef(0), partition: 0 };
    const PRODUCER: Session = Session(1);
    const MS: u64 = 1_000_000;

    /// Ten seconds with a send every 10 ms. If `reads` allows it at that time, a reader receives
    /// the record after 5 ms.
    fn run(reads: impl Fn(u64) -> bool) -> Reads {
        let mut all = Reads::default();
        all.reader_began();
        for ms in (0..10_000).step_by(10) {
            all.due(PRODUCER, LOG, ms * MS);
            if reads(ms) {
                all.received(LOG, (ms + 5) * MS);
            }
        }
        all
    }

    fn times(reads: Reads) -> Vec<(u64, u64)> {
        let gaps = reads.finish(10_000 * MS).expect("it is measured");
        gaps.iter().map(|gap| (gap.from_ms, gap.to_ms)).collect()
    }

    #[test]
    fn an_outage_lasts_from_the_first_due_send_after_a_read_to_the_next_read() {
        assert_eq!(times(run(|_| true)), []);
        assert_eq!(times(run(|ms| !(2_000..4_000).contains(&ms))), [(2_000, 4_005)]);
        assert_eq!(times(run(|ms| ms < 7_000)), [(7_000, 10_000)], "still open");
        assert_eq!(times(run(|ms| !(2_000..2_200).contains(&ms))), [], "too short");
        assert_eq!(Reads { has_reader: false, ..run(|_| false) }.finish(0), None);
    }

    #[test]
    fn there_is_no_outage_while_no_sends_are_due() {
        let mut reads = run(|_| true);
        reads.due(PRODUCER, LOG, 15_000 * MS);
        reads.received(LOG, 15_200 * MS);
        assert_eq!(reads.finish(30_000 * MS), Some(vec![]));
    }

    #[test]
    fn records_of_a_transaction_are_due_at_its_commit() {
        for (commit, expected) in [(true, vec![(5_000, 6_000)]), (false, vec![])] {
            let mut reads = Reads::default();
            reads.reader_began();
            reads.transaction_began(PRODUCER);
            reads.due(PRODUCER, LOG, 1_000 * MS);
            reads.transaction_ending(PRODUCER, commit, 5_000 * MS);
            reads.received(LOG, 6_000 * MS);
            assert_eq!(times(reads), expected, "commit: {commit}");
        }
    }

    #[test]
    fn time_in_which_the_harness_did_not_run_or_reconnected_is_left_out() {
        let mut reads = run(|ms| ms < 9_000);
        reads.paused(10_000 * MS, 12_000 * MS);
        reads.received(LOG, 11_900 * MS);
        reads.due(PRODUCER, LOG, 11_950 * MS);
        reads.received(LOG, 12_100 * MS);
        assert_eq!(times(reads), [(9_000, 10_000)]);
    }

    #[test]
    fn a_deleted_topic_has_no_outage_after_its_deletion() {
        let mut reads = run(|ms| ms < 9_000);
        reads.topic_deleted(LOG.topic, 9_400 * MS);
        assert_eq!(times(reads), [(9_000, 9_400)]);
    }
}
