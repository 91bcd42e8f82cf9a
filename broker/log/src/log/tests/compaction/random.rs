//! Random records, transactions, compactions and crashes. IO operations complete in any order that
//! the interface permits, and a power failure keeps any of the names that were not synced.
//! Afterwards the log is read as a `read_committed` consumer reads it.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

const IDEMPOTENT: i64 = 4;
const TRANSACTIONAL: i64 = 5;

#[derive(Clone, Debug)]
enum Action {
    Append { rows: Vec<(u8, bool)>, producer_id: i64 },
    EndTransaction { commit: bool },
    Commit,
    Compact { later_ms: i64, key_bytes_max: usize },
    Maintain,
    Steps { choices: Vec<usize> },
    Run,
    Close,
    Kill,
    PowerCut { survivors: u64 },
}

fn actions() -> impl Strategy<Value = Vec<Action>> {
    let rows = prop::collection::vec((0..6u8, prop::bool::weighted(0.8)), 1..4);
    let producer_id = prop_oneof![Just(-1i64), Just(IDEMPOTENT), Just(TRANSACTIONAL)];
    let action = prop_oneof![
        12 => (rows, producer_id)
            .prop_map(|(rows, producer_id)| Action::Append { rows, producer_id }),
        3 => any::<bool>().prop_map(|commit| Action::EndTransaction { commit }),
        4 => Just(Action::Commit),
        4 => (0..3_000i64, prop_oneof![Just(100usize), Just(1 << 16)])
            .prop_map(|(later_ms, key_bytes_max)| Action::Compact { later_ms, key_bytes_max }),
        1 => Just(Action::Maintain),
        6 => prop::collection::vec(0..50usize, 0..40).prop_map(|choices| Action::Steps { choices }),
        2 => Just(Action::Run),
        1 => Just(Action::Close),
        1 => Just(Action::Kill),
        1 => any::<u64>().prop_map(|survivors| Action::PowerCut { survivors }),
    ];
    prop::collection::vec(action, 1..120)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Open,
    /// The transaction ended at this offset.
    Ended {
        at: i64,
        commit: bool,
    },
    /// Written without a transaction.
    Plain,
}

impl Outcome {
    fn is_committed(self) -> bool {
        matches!(self, Outcome::Plain | Outcome::Ended { commit: true, .. })
    }
}

/// All records that were ever appended and not lost in a power failure.
#[derive(Default)]
struct Model {
    rows: Vec<(Row, Outcome)>,
    next_value: i32,
}

impl Model {
    fn append(&mut self, test: &mut TestLog, rows: &[(u8, bool)], producer_id: i64) {
        let first_value = self.next_value;
        let value = |index: usize| first_value + index as i32;
        let rows: Vec<(u8, Option<i32>)> = rows
            .iter()
            .enumerate()
            .map(|(index, (key, has_value))| (*key, has_value.then(|| value(index))))
            .collect();
        let from =
            Producer { id: producer_id, epoch: 0, base_sequence: test.next_sequence(producer_id) };
        let builder = match producer_id {
            TRANSACTIONAL => plain().producer(from).transactional(),
            IDEMPOTENT => plain().producer(from),
            _ => plain(),
        };
        let Ok(appended) = test.try_append(keyed(&rows, builder), 0) else { return };
        self.next_value += rows.len() as i32;
        let outcome = if producer_id == TRANSACTIONAL { Outcome::Open } else { Outcome::Plain };
        for (offset, (key, value)) in (appended.base_offset..).zip(rows) {
            self.rows.push((Row { offset, key, value }, outcome));
        }
    }

    fn end_transaction(&mut self, test: &mut TestLog, commit: bool) {
        if !test.log.is_ready() {
            return;
        }
        let at = test.log.next_offset();
        test.append_marker(TRANSACTIONAL, commit);
        for (_, outcome) in self.rows.iter_mut().filter(|(_, outcome)| *outcome == Outcome::Open) {
            *outcome = Outcome::Ended { at, commit };
        }
    }

    /// The log lost its records from this offset on. A transaction coordinator then writes a lost
    /// marker again.
    fn truncate(&mut self, test: &mut TestLog, end: i64) {
        self.rows.retain(|(row, _)| row.offset < end);
        let mut lost = None;
        for (_, outcome) in &mut self.rows {
            if let Outcome::Ended { at, commit } = *outcome
                && at >= end
            {
                lost = Some(commit);
                *outcome = Outcome::Open;
            }
        }
        if let Some(commit) = lost {
            self.end_transaction(test, commit);
        }
    }

    fn check(&self, test: &mut TestLog) {
        let batches = test.all();
        for row in rows(&batches) {
            assert!(self.rows.iter().any(|(sent, _)| *sent == row), "{row:?} was never appended");
        }
        test.log.set_high_watermark(i64::MAX);
        let end = test.log.last_stable_offset();
        let seen = read_committed(&batches, test.log.aborted_transactions(0..end), end);
        let committed = |row: &Row| {
            self.rows.iter().any(|(sent, outcome)| sent == row && outcome.is_committed())
        };
        assert!(seen.iter().all(committed), "aborted records are visible: {seen:?}");
        for key in 0..6 {
            let of_key = |(row, outcome): &&(Row, Outcome)| {
                row.key == key && row.offset < end && outcome.is_committed()
            };
            let Some((latest, _)) = self.rows.iter().rev().find(of_key) else { continue };
            let found = seen.iter().rev().find(|row| row.key == key);
            // A tombstone may be gone, but then so are all older records.
            let expected = found.or(Some(latest).filter(|latest| latest.value.is_none()));
            assert_eq!(expected, Some(latest), "the latest record of key {key}");
        }
    }
}

/// The records that a consumer with `isolation.level=read_committed` returns.
fn read_committed(
    batches: &[Batch],
    mut aborted: Vec<crate::AbortedTransaction>,
    end: i64,
) -> Vec<Row> {
    aborted.sort_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
    let (mut skipped, mut seen) = (BTreeSet::new(), Vec::new());
    for batch in batches.iter().filter(|batch| batch.last_offset() < end) {
        let header = batch.header();
        while let Some(begun) =
            aborted.pop_if(|transaction| transaction.first_offset <= header.last_offset())
        {
            skipped.insert(begun.producer_id);
        }
        if header.is_control() {
            let record =
                batch.records().expect("valid").next().map(|record| record.expect("valid"));
            let is_abort = |record: wire::batch::Record| {
                let (key, value) = (record.key.expect("a key"), record.value.expect("a value"));
                matches!(ControlRecord::decode(&key, &value), Ok(ControlRecord::Abort { .. }))
            };
            if record.is_some_and(is_abort) {
                skipped.remove(&header.producer_id);
            }
        } else if !(header.is_transactional() && skipped.contains(&header.producer_id)) {
            seen.extend(rows(std::slice::from_ref(batch)));
        }
    }
    seen
}

/// Whether a name is kept that was not synced. Renaming a file is atomic, so all names that it had
/// are treated alike.
fn survives(path: &str, survivors: u64) -> bool {
    let suffixes = [".deleted", ".swap", ".cleaned"];
    let name = suffixes.into_iter().fold(path, |name, suffix| name.trim_end_matches(suffix));
    let sum = name.bytes().fold(survivors, |sum, byte| sum.rotate_left(7) ^ u64::from(byte));
    sum.count_ones() % 2 == 0
}

fn reopen(mut test: TestLog, config: &LogConfig, how: &Action, model: &mut Model) -> TestLog {
    let compacted_below = test.log.compacted_below();
    let synced = test.log.synced_offset();
    // The checkpoint may be old or missing.
    let is_known = matches!(how, Action::PowerCut { survivors } if survivors % 3 > 0);
    let recovery_point = is_known.then_some(synced);
    let recovery = Recovery { clean: false, recovery_point, log_start_offset: None };
    let mut test = match how {
        Action::Close => TestLog::open(test.close(), config.clone(), clean()),
        Action::Kill => TestLog::open(test.kill(), config.clone(), recovery),
        Action::PowerCut { survivors } => {
            test.disk.power_cut_except(|path| survives(path, *survivors));
            TestLog::open(test.disk, config.clone(), recovery)
        }
        other => unreachable!("{other:?} does not close the log"),
    };
    let end = test.log.log_end_offset();
    assert!(end >= synced, "{how:?} lost synced records: {end} < {synced}");
    test.log.set_compacted_below(compacted_below);
    model.truncate(&mut test, end);
    model.check(&mut test);
    test
}

fn play(config: &LogConfig, actions: &[Action]) {
    let mut test = TestLog::new(config.clone());
    let mut model = Model::default();
    let mut now_ms = NOW_MS;
    for action in actions {
        match action {
            Action::Append { rows, producer_id } => model.append(&mut test, rows, *producer_id),
            Action::EndTransaction { commit } => model.end_transaction(&mut test, *commit),
            Action::Commit => test.log.set_high_watermark(i64::MAX),
            Action::Compact { later_ms, key_bytes_max } => {
                now_ms += later_ms;
                test.log.compact(now_ms, *key_bytes_max, &mut test.io);
            }
            Action::Maintain => test.log.maintain(NOW_MS, &mut test.io),
            Action::Steps { choices } => {
                for choice in choices {
                    test.step(*choice);
                }
            }
            Action::Run => test.run(),
            Action::Close | Action::Kill | Action::PowerCut { .. } => {
                test = reopen(test, config, action, &mut model);
            }
        }
        assert!(test.log.failure().is_none(), "{:?}", test.log.failure());
    }
    test.run();
    model.check(&mut test);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: skipped::cases(500),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn the_latest_committed_record_of_each_key_survives_compactions_and_crashes(
        actions in actions(),
        segment_bytes in prop_oneof![Just(300u32), Just(600), Just(1_500)],
        tail_cache_bytes in prop_oneof![Just(0u32), Just(600)],
    ) {
        play(&LogConfig { segment_bytes, tail_cache_bytes, ..compacted() }, &actions);
    }
}
