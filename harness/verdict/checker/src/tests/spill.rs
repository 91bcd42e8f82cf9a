//! The memory limit never changes a result, and a spill that fails makes every check unknown.

use super::any::any_event;
use super::clean::clean_histories;
use super::history::*;
use super::reference::{any_damage, plant};
use crate::{Checker, Options, Report, Spill, SpillError};
use model::finding::CheckVerdict;
use proptest::prelude::*;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A spill in memory that fails after a number of operations.
struct MemorySpill {
    bytes: Vec<u8>,
    operations: usize,
    failure: Failure,
}

/// How it fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Failure {
    None,
    Error,
    OtherBytes,
}

impl MemorySpill {
    fn is_over(&mut self) -> bool {
        let over = self.operations == 0;
        self.operations = self.operations.saturating_sub(1);
        over
    }
}

impl Spill for MemorySpill {
    fn write(&mut self, position: u64, bytes: &[u8]) -> Result<(), SpillError> {
        if self.is_over() && self.failure == Failure::Error {
            return Err(SpillError("disk removed".into()));
        }
        let end = position as usize + bytes.len();
        self.bytes.resize(self.bytes.len().max(end), 0);
        self.bytes[position as usize..end].copy_from_slice(bytes);
        Ok(())
    }

    fn read(&mut self, position: u64, into: &mut [u8]) -> Result<(), SpillError> {
        let over = self.is_over();
        if over && self.failure == Failure::Error {
            return Err(SpillError("disk removed".into()));
        }
        into.copy_from_slice(&self.bytes[position as usize..][..into.len()]);
        if over && self.failure == Failure::OtherBytes {
            into[0] ^= 1;
        }
        Ok(())
    }
}

fn spilling(memory_bytes_max: u64, operations: usize, failure: Failure) -> Checker {
    let options = Options { memory_bytes_max, ..Options::default() };
    let spill = MemorySpill { bytes: Vec::new(), operations, failure };
    Checker::with_spill(options, Box::new(spill))
}

fn json(report: &Report) -> String {
    serde_json::to_string(report).expect("a report has only text keys")
}

/// Whether the report is the same, or every check is unknown because of the spill.
fn same_or_unknown(report: &Report, wanted: &Report) -> bool {
    let unknown = |check: &model::finding::Check| {
        check.verdict == CheckVerdict::Unknown
            && check.count == 0
            && check.findings.is_empty()
            && check.because.as_ref().is_some_and(|because| because.contains("spilled"))
    };
    json(report) == json(wanted)
        || report.checks.iter().all(unknown) && !report.facts.final_reads_complete
}

/// Clean histories, histories with anomalies, and invalid ones.
fn any_history() -> impl Strategy<Value = History> {
    let damaged = (clean_histories(), prop::collection::vec(any_damage(), 0..4));
    let damaged = damaged.prop_map(|(mut history, damage)| {
        damage.iter().for_each(|damage| plant(&mut history, damage));
        history
    });
    let senseless = (prop::collection::vec(any_event(), 0..80), any::<bool>());
    let senseless = senseless.prop_map(|(events, cut)| {
        let mut history = History::new().live();
        history.events.extend(events);
        History { cut, ..history }
    });
    prop_oneof![damaged, senseless]
}

/// Enough memory for one open page of each type, for a few pages, or for all.
fn any_budget() -> impl Strategy<Value = u64> {
    prop_oneof![2 => Just(0), 2 => 0..4000u64, 1 => 0..200_000u64]
}

fn long_history() -> History {
    let mut history = History::new().live();
    for from in (0..20_000).step_by(100) {
        history = history.written(from..from + 100);
        let records: Vec<(i64, u64)> = (from..from + 100).map(|at| (at as i64, at)).collect();
        history = history.polled(LIVE, &records);
    }
    let all: Vec<(i64, u64)> = (0..20_000).map(|at| (at as i64, at)).collect();
    history.finally(20_000, &all)
}

#[test]
fn a_checker_can_be_sent_to_another_thread() {
    fn assert_send<T: Send>(_: T) {}
    assert_send(spilling(0, 0, Failure::None));
}

/// Each sequence has its own page.
#[test]
fn sparse_sequences_and_offsets_take_little_memory() {
    let sequences = (0..2000u64).map(|number| number * 1_000_003);
    let mut history = History::new();
    for sequence in sequences.clone() {
        history = history.send(sequence).ok(sequence, 1_000_000_000_000 + sequence as i64);
    }
    let all: Vec<(i64, u64)> =
        sequences.map(|sequence| (1_000_000_000_000 + sequence as i64, sequence)).collect();
    let history = history.finally(1_000_000_000_000 + 2_000_000_000, &all);
    let bytes = Arc::new(AtomicUsize::new(0));
    let spill = Counted(bytes.clone());
    let options = Options { memory_bytes_max: 1 << 20, ..Options::default() };
    all_valid(&history.check_by(Checker::with_spill(options, Box::new(spill))));
    assert_eq!(bytes.load(Ordering::Relaxed), 0, "1 MiB is enough");
}

/// Counts the bytes written to it.
struct Counted(Arc<AtomicUsize>);

impl Spill for Counted {
    fn write(&mut self, _: u64, bytes: &[u8]) -> Result<(), SpillError> {
        self.0.fetch_add(bytes.len(), Ordering::Relaxed);
        Ok(())
    }

    fn read(&mut self, _: u64, _: &mut [u8]) -> Result<(), SpillError> {
        Err(SpillError("this spill only counts".into()))
    }
}

#[test]
fn a_long_history_needs_little_memory() {
    let history = long_history();
    let wanted = history.check();
    all_valid(&wanted);
    for memory_bytes_max in [0, 20_000, 60_000] {
        let report = history.check_by(spilling(memory_bytes_max, usize::MAX, Failure::None));
        assert_eq!(json(&report), json(&wanted));
    }
}

#[test]
fn a_spill_that_fails_is_the_reason_of_every_check() {
    let report = long_history().check_by(spilling(0, 40, Failure::Error));
    for check in &report.checks {
        assert_eq!(check.verdict, CheckVerdict::Unknown);
        let because = check.because.as_deref().unwrap_or_default();
        assert!(because.contains("spilled") && because.contains("disk removed"), "{because}");
    }
    assert!(report.facts.final_reads.contains("disk removed"), "{}", report.facts.final_reads);
    assert!(report.warnings.iter().any(|warning| warning.contains("disk removed")));
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: skipped::cases(512),
        failure_persistence: None,
        ..Default::default()
    })]

    #[test]
    fn the_memory_limit_never_changes_a_result(history in any_history(), memory in any_budget()) {
        let report = history.check_by(spilling(memory, usize::MAX, Failure::None));
        prop_assert_eq!(json(&report), json(&history.check()));
        let packed = Options { memory_bytes_max: memory, ..Options::default() };
        let report = history.check_by(Checker::new(packed));
        prop_assert_eq!(json(&report), json(&history.check()));
    }

    #[test]
    fn a_spill_that_fails_never_changes_a_result(
        history in any_history(),
        operations in 0..200usize,
        failure in prop_oneof![Just(Failure::Error), Just(Failure::OtherBytes)],
    ) {
        let report = history.check_by(spilling(0, operations, failure));
        let wanted = history.check();
        prop_assert!(same_or_unknown(&report, &wanted), "{}\n{}", json(&report), json(&wanted));
    }
}
