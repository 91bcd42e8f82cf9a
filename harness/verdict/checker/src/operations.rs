//! Finds anomalies in histories of Jepsen's Kafka workload: the sends, polls and transactions of
//! processes.
//!
//! Guarantees: the same anomalies as Jepsen's checker, under the same names. Results are exact and
//! do not depend on time. No history makes it panic. Memory: about 50 bytes for each record, 50 for
//! each operation and 12 for each run of polled records, independent of the number of readers; high
//! offsets and gaps cost nothing. Anomalies that Kafka allows are reported as allowed. No finding
//! depends on operations that were not understood ([`NotUnderstood`]).
//!
//! Differences from Jepsen's checker:
//! - A value without a send is a `phantom` instead of an exception.
//! - A record that only a failed or crashed poll returned counts as read, and proves that its
//!   transaction took effect.
//! - Order is checked by the offsets of polls and acknowledgements, so a duplicate is not also a
//!   skip.
//! - An assignment of the consumer does not excuse its producer, and a reader is excused only by
//!   its own seeks and rebalances.
//! - It finds `stuck` readers.
//! - If the search for a short cycle reaches its limit, a longer one is reported. The verdict stays
//!   the same.
//!
//! Feed the operations in the order of the history, then call `finish`.

mod cycle_findings;
mod cycles;
mod feed;
mod findings;
mod graph;
mod ids;
mod left_out;
mod logs;
mod order;
mod read_findings;
mod record_findings;
mod report;
mod stuck;
mod table;
mod tarjan;
#[cfg(test)]
pub(crate) mod tests;
mod walk;

pub use findings::number_of;
use ids::{KeyId, OperationId, ProcessId};
use left_out::LeftOut;
pub use left_out::NotUnderstood;
use logs::Logs;
use model::finding::{Check, Counts};
use model::operation::{Atom, Names};
use rustc_hash::FxHashMap;
use serde::Serialize;
use table::Table;

/// How processes obtain their keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Via {
    #[default]
    Assign,
    /// By consumer groups: a rebalance may move a reader between polls. Operations that subscribe
    /// imply it.
    Subscribe,
}

/// The topics' `cleanup.policy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cleanup {
    Delete,
    Compact,
}

/// The checker's settings.
#[derive(Clone, Debug)]
pub struct Options {
    pub via: Via,
    /// Whether the order of records in a log orders the operations that wrote them. Jepsen's
    /// `--no-ww-deps` is `false`.
    pub ww_deps: bool,
    /// Searches for G1c without write-write dependencies, so that none of them is allowed, and
    /// separately for G0. Otherwise an allowed cycle may hide one that is not.
    pub reads_apart: bool,
    /// The operations are a part of a run, whose other operations are checked elsewhere.
    pub is_part: bool,
    /// `None`: nothing may remove records.
    pub cleanup: Option<Cleanup>,
    /// The most findings for each kind. Counts are exact nevertheless.
    pub findings_max: usize,
    /// The most record ids in a finding.
    pub ids_max: usize,
    /// The number of consecutive empty polls that make a reader `stuck`. Only polls that began
    /// after the missing records were acknowledged count.
    pub stuck_polls_min: usize,
    /// Limit of the search for a short cycle, in steps for each component. Beyond it, any cycle is
    /// reported.
    pub cycle_steps_max: u64,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            via: Via::Assign,
            ww_deps: true,
            reads_apart: false,
            is_part: false,
            cleanup: None,
            findings_max: 4096,
            ids_max: 8,
            stuck_polls_min: 10,
            cycle_steps_max: 200_000,
        }
    }
}

/// The checker's results.
#[derive(Clone, Debug, Serialize)]
pub struct OperationReport {
    /// One check for each kind that operations can show, in the order of [`model::finding::Kind`].
    pub checks: Vec<Check>,
    pub counts: Counts,
    /// Completed operations of clients.
    pub operations: u64,
    /// Irregularities of the history itself.
    pub warnings: Vec<String>,
    /// Operations that were left out; `None`: there were none.
    pub not_understood: Option<NotUnderstood>,
}

/// Checks a history operation by operation.
pub struct OperationChecker {
    options: Options,
    logs: Logs,
    table: Table,
    processes: Vec<Process>,
    process_index: FxHashMap<Atom, ProcessId>,
    /// Offsets reported to clients of indeterminate operations. They count if the operation took
    /// effect.
    claims: Vec<Claim>,
    /// A logical clock for real time, unrelated to Kafka's epochs. It advances when an operation
    /// begins after another one has ended.
    epoch: u32,
    /// An ok operation has ended in the current epoch.
    ended_in_epoch: bool,
    /// Number of lines that have an operation.
    lines: u64,
    left_out: LeftOut,
    /// The number of records that all polls returned.
    polled: u64,
    /// Why the history is truncated.
    cut: Option<String>,
    irregularities: Irregularities,
    /// Empty vectors that are reused for the sends of later invocations.
    spare: Vec<Vec<(Atom, Atom)>>,
}

/// An offset that was reported for a send of an indeterminate operation.
#[derive(Clone, Copy)]
struct Claim {
    key: KeyId,
    value: Atom,
    offset: i64,
    operation: OperationId,
}

struct Process {
    /// Its `:process` in the history.
    number: Atom,
    open: Option<Open>,
    /// Its last completion, if it has invoked nothing since.
    last: Option<OperationId>,
}

/// An invocation without a completion.
struct Open {
    index: u64,
    at_ms: u32,
    /// The epoch in which it began.
    begin: u32,
    /// The key and the value of each send.
    sends: Vec<(Atom, Atom)>,
}

/// Counts irregularities of a history.
#[derive(Default)]
struct Irregularities {
    repeated: u64,
    without_invocation: u64,
    never_completed: u64,
    negative_offsets: u64,
    sent_twice: u64,
}

impl OperationChecker {
    /// A checker that keeps everything in memory: it has no limit and does not spill.
    pub fn new(options: Options) -> OperationChecker {
        OperationChecker {
            options,
            logs: Logs::default(),
            table: Table::default(),
            processes: Vec::new(),
            process_index: FxHashMap::default(),
            claims: Vec::new(),
            epoch: 0,
            ended_in_epoch: false,
            lines: 0,
            left_out: LeftOut::default(),
            polled: 0,
            cut: None,
            irregularities: Irregularities::default(),
            spare: Vec::new(),
        }
    }

    /// Marks the history as truncated: records that were not read may have been read later.
    pub fn history_is_truncated(&mut self, because: &str) {
        self.cut = Some(because.to_owned());
    }

    /// Allows readers to skip the records of a key below this offset, because they may have been
    /// removed. Call it after the last operation.
    pub(crate) fn allow_skips_below(&mut self, key: Atom, offset: i64) {
        if let Some(log) = self.logs.find_mut(key) {
            log.kept_from = offset;
        }
    }

    /// Ends the history and returns the report. `names` comes from the parser of the operations.
    pub fn finish(mut self, names: &Names) -> OperationReport {
        self.abandon_all();
        report::report(self, names)
    }
}
