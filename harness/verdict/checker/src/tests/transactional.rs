//! Random transactional histories of a correct cluster, and the same with one defect.

use super::history::*;
use super::transactions;
use crate::Report;
use crate::operations::tests::formats::assert_same_in_every_format;
use model::finding::{CheckVerdict, Kind};
use model::history::operations::OperationConverter;
use model::history::*;
use model::operation::Names;
use proptest::prelude::*;
use std::collections::BTreeMap;

const PRODUCERS: u32 = 2;
/// A live read_committed reader.
const COMMITTED: u32 = LIVE;
/// A read_uncommitted reader.
const DIRTY: u32 = transactions::DIRTY;

#[derive(Clone, Copy, PartialEq, Eq)]
enum TransactionState {
    Open,
    Committed,
    Aborted,
}

/// A record of a transaction, or, without an id, its control record.
#[derive(Clone, Copy)]
struct Entry {
    id: Option<RecordId>,
    transaction: usize,
}

/// Two logs, two producers, and the history of their clients.
struct Cluster {
    logs: [Vec<Entry>; 2],
    states: Vec<TransactionState>,
    /// By producer: its open transaction, and the number of transactions it has begun.
    open: BTreeMap<u32, usize>,
    begun: BTreeMap<u32, u64>,
    sequences: BTreeMap<u32, u64>,
    positions: BTreeMap<(u32, usize), usize>,
    history: History,
}

impl Cluster {
    fn new() -> Cluster {
        let mut history = transactions::history();
        for producer in 2..=PRODUCERS {
            history = history.event(transactions::opened(producer, "u"));
        }
        let other = Session(DIRTY);
        history = history.event(Event::PassBegan { reader: other, pass: 0, kind: PassKind::Live });
        let logs = vec![(log(0), None), (log(1), None)];
        history = history.reader(DIRTY, ReaderEvent::Assigned { logs });
        Cluster {
            logs: [Vec::new(), Vec::new()],
            states: Vec::new(),
            open: BTreeMap::new(),
            begun: BTreeMap::new(),
            sequences: BTreeMap::new(),
            positions: BTreeMap::new(),
            history,
        }
    }

    fn note(&mut self, event: Event) {
        self.history.events.push(event);
    }

    fn step(&mut self, what: u8, producer: u32, log_index: usize, answered: bool) {
        let session = Session(producer);
        match (what, self.open.get(&producer).copied()) {
            (0, None) => {
                let number = self.begun.entry(producer).or_insert(0);
                let transaction = *number;
                *number += 1;
                self.open.insert(producer, self.states.len());
                self.states.push(TransactionState::Open);
                self.note(Event::TransactionBegan { session, transaction, reader: None });
            }
            (0 | 1, Some(transaction)) => {
                let sequence = self.sequences.entry(producer).or_insert(0);
                let id = RecordId { session, sequence: *sequence };
                *sequence += 1;
                let offset = self.logs[log_index].len() as i64;
                self.logs[log_index].push(Entry { id: Some(id), transaction });
                self.note(Event::Send { id, log: log(log_index as u32), intended_mono_ns: 0 });
                let outcome =
                    if answered { Outcome::Ok { offset: Some(offset) } } else { Outcome::Info };
                self.note(Event::Sent { id, outcome, error: None });
            }
            (2 | 3, Some(index)) => self.end(producer, index, what == 2, answered),
            (4, _) => self.poll(COMMITTED, log_index),
            (5, _) => self.poll(DIRTY, log_index),
            _ => {}
        }
    }

    fn end(&mut self, producer: u32, index: usize, commit: bool, answered: bool) {
        let (session, transaction) = (Session(producer), self.begun[&producer] - 1);
        self.note(Event::TransactionEnding { session, transaction, commit });
        self.settle(producer, index, commit);
        let ending = match (answered, commit) {
            (false, _) => Ending::Info,
            (true, true) => Ending::Committed,
            (true, false) => Ending::Aborted,
        };
        self.note(Event::TransactionEnded { session, transaction, ending, error: None });
    }

    /// The coordinator writes the control records.
    fn settle(&mut self, producer: u32, index: usize, commit: bool) {
        self.open.remove(&producer);
        self.states[index] =
            if commit { TransactionState::Committed } else { TransactionState::Aborted };
        for entries in &mut self.logs {
            if entries.iter().any(|entry| entry.transaction == index) {
                entries.push(Entry { id: None, transaction: index });
            }
        }
    }

    fn last_stable(&self, log_index: usize) -> usize {
        let entries = &self.logs[log_index];
        let open = |entry: &Entry| self.states[entry.transaction] == TransactionState::Open;
        entries.iter().position(open).unwrap_or(entries.len())
    }

    fn visible(&self, log_index: usize, from: usize, to: usize, dirty: bool) -> Vec<(i64, Seen)> {
        let all = self.logs[log_index].iter().enumerate().take(to).skip(from);
        all.filter(|(_, entry)| {
            dirty || self.states[entry.transaction] == TransactionState::Committed
        })
        .filter_map(|(at, entry)| Some((at as i64, Seen::Record(entry.id?))))
        .collect()
    }

    fn poll(&mut self, reader: u32, log_index: usize) {
        let dirty = reader == DIRTY;
        let to = if dirty { self.logs[log_index].len() } else { self.last_stable(log_index) };
        let from = self.positions.insert((reader, log_index), to).unwrap_or(0);
        let records = self.visible(log_index, from, to, dirty);
        if !records.is_empty() {
            let (reader, log) = (Session(reader), log(log_index as u32));
            self.note(Event::Polled { reader, pass: 0, log, records });
        }
    }

    /// Aborts open transactions, and reads everything to its end, except for `lacking`.
    fn finish(mut self, lacking: Option<RecordId>) -> Report {
        for (producer, index) in self.open.clone() {
            self.settle(producer, index, false);
        }
        let mut history = std::mem::take(&mut self.history);
        for (partition, log) in (0..).zip(&self.logs) {
            history = history.bounds(partition, 0, log.len() as i64);
        }
        for reader in FINAL {
            history = history.begin_final(reader);
            for at in 0..2 {
                let mut records = self.visible(at, 0, self.logs[at].len(), false);
                records.retain(|(_, seen)| Some(*seen) != lacking.map(Seen::Record));
                history = history.polled_as(reader, at as u32, &records);
            }
            history = history.end_final(reader, true);
        }
        history.check()
    }
}

fn invalid(report: &Report) -> Vec<(Kind, u64)> {
    let describe = |check: &model::finding::Check| {
        let kind = Kind::from_name(&check.name).expect("a kind");
        (check.verdict == CheckVerdict::Invalid).then_some((kind, check.count))
    };
    report.checks.iter().filter_map(describe).collect()
}

fn steps() -> impl Strategy<Value = Vec<(u8, u32, usize, bool)>> {
    let answered = prop::bool::weighted(0.85);
    prop::collection::vec((0u8..6, 1..=PRODUCERS, 0usize..2, answered), 1..80)
}

/// The same steps, in which the outcome of every transaction is reported.
fn all_answered(steps: &[(u8, u32, usize, bool)]) -> Cluster {
    let answered_step = |(what, producer, log_index, answered): &(u8, u32, usize, bool)| {
        (*what, *producer, *log_index, *answered || matches!(what, 2 | 3))
    };
    played(&steps.iter().map(answered_step).collect::<Vec<_>>())
}

fn played(steps: &[(u8, u32, usize, bool)]) -> Cluster {
    let mut cluster = Cluster::new();
    for (what, producer, log_index, answered) in steps {
        cluster.step(*what, *producer, *log_index, *answered);
    }
    cluster
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn a_correct_cluster_is_valid(steps in steps()) {
        prop_assert_eq!(invalid(&played(&steps).finish(None)), []);
    }

    #[test]
    fn a_read_of_an_aborted_record_is_only_g1a(steps in steps()) {
        let mut cluster = all_answered(&steps);
        // A record of an aborted transaction above the reader's position.
        let ended: Vec<usize> = (0..cluster.states.len())
            .filter(|index| cluster.states[*index] == TransactionState::Aborted)
            .collect();
        let from = cluster.positions.get(&(COMMITTED, 0)).copied().unwrap_or(0);
        let found = cluster.logs[0].iter().enumerate().skip(from).find_map(|(at, entry)| {
            ended.contains(&entry.transaction).then_some((at as i64, entry.id?))
        });
        let Some((offset, id)) = found else { return Ok(()) };
        let records = vec![(offset, Seen::Record(id))];
        let reader = Session(COMMITTED);
        let moved = ReaderEvent::Seek { log: log(0), offset };
        cluster.note(Event::Reader { reader, pass: 0, what: moved });
        cluster.note(Event::Polled { reader, pass: 0, log: log(0), records });
        prop_assert_eq!(invalid(&cluster.finish(None)), [(Kind::G1a, 1)]);
    }

    #[test]
    fn a_missing_committed_record_is_lost_and_may_tear_its_transaction(steps in steps()) {
        let cluster = all_answered(&steps);
        let committed =
            |entry: &&Entry| cluster.states[entry.transaction] == TransactionState::Committed;
        let lacking = cluster.logs[0].iter().filter(committed).find_map(|entry| entry.id);
        let Some(id) = lacking else { return Ok(()) };
        let found = invalid(&cluster.finish(Some(id)));
        let follows = [Kind::LostWrite, Kind::ReadThenLost, Kind::TornTransaction];
        prop_assert!(found.contains(&(Kind::LostWrite, 1)), "{:?}", found);
        prop_assert!(
            found.iter().all(|(kind, count)| follows.contains(kind) && *count == 1),
            "{:?}",
            found
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn the_operations_give_the_same_report_in_every_format(steps in steps()) {
        let (mut converter, mut operations) = (OperationConverter::new(), Vec::new());
        for (at, event) in played(&steps).history.events.iter().enumerate() {
            let time = Time { mono_ns: at as u64 * 10_000_000, wall_ms: 0 };
            converter.feed(&time, event, |operation| operations.push(operation.clone()));
        }
        converter.finish(|operation| operations.push(operation.clone()));
        assert_same_in_every_format(&operations, &Names::default());
    }
}
