//! Searches the transactions of a highwater history for dependency cycles, and for anomalies within
//! one transaction, by feeding them to the operation checker.
//!
//! The search starts with the first transactional producer, because earlier records cannot be part
//! of a cycle. Polls outside transactions are left to the record checker. Polls of read_uncommitted
//! readers are ignored, because they prove no order.

use crate::operations::{OperationChecker, Options, number_of};
use model::finding::{Check, Kind, Scope};
use model::history::operations::{OperationConverter, id_of, key_of, log_of};
use model::history::{Event, LogRef, RecordId, Session, Time};
use model::operation::{Atom, Names};

pub(crate) struct CycleSearch {
    converter: OperationConverter,
    checker: OperationChecker,
}

impl Default for CycleSearch {
    fn default() -> CycleSearch {
        CycleSearch {
            converter: OperationConverter::without_moves(),
            checker: OperationChecker::new(Options {
                reads_apart: true,
                is_part: true,
                ..Options::default()
            }),
        }
    }
}

impl CycleSearch {
    /// Checks the next event. `reads_committed` tells whether a reader is read_committed.
    pub(crate) fn feed(
        &mut self,
        time: &Time,
        event: &Event,
        reads_committed: impl Fn(Session) -> bool,
    ) {
        let CycleSearch { converter, checker } = self;
        if let Event::Polled { reader, .. } | Event::Reader { reader, .. } = event
            && !(converter.reads_in_transaction(*reader) && reads_committed(*reader))
        {
            return;
        }
        converter.feed(time, event, |operation| checker.feed(operation));
    }

    /// Returns the checks of the kinds that only operations reveal. Cycles of writes are reported
    /// as allowed, since Kafka permits them; all others contain no write-write dependency.
    /// `kept_from` has for each log the offset below which records may have been removed.
    pub(crate) fn finish(
        mut self,
        kept_from: impl Iterator<Item = (LogRef, i64)>,
        topic_name: impl Fn(LogRef) -> String,
    ) -> Vec<Check> {
        let checker = &mut self.checker;
        self.converter.finish(|operation| checker.feed(operation));
        kept_from.for_each(|(log, offset)| checker.allow_skips_below(key_of(log), offset));
        let report = self.checker.finish(&Names::default());
        let is_wanted = |check: &Check| {
            let kind = Kind::from_name(&check.name);
            kind.is_some_and(|kind| kind.scope() == Scope::Operations || kind.is_cycle())
        };
        let checks = report.checks.into_iter().filter(is_wanted);
        checks.map(|check| restore_names(check, &topic_name)).collect()
    }
}

/// Converts the keys and values in a check back to the logs and records of the history.
fn restore_names(mut check: Check, topic_name: &impl Fn(LogRef) -> String) -> Check {
    for finding in &mut check.findings {
        finding.log = original_log(finding.log);
        finding.topic = topic_name(finding.log);
        finding.ids.iter_mut().for_each(restore_id);
        for step in &mut finding.cycle {
            step.log = step.log.map(original_log);
        }
        finding.evidence.iter_mut().filter_map(|step| step.id.as_mut()).for_each(restore_id);
    }
    check
}

/// The operation checker packs a numeric key into a `LogRef`. Returns the log that has this key.
fn original_log(packed: LogRef) -> LogRef {
    let key = number_of(packed).and_then(Atom::number);
    key.and_then(log_of).unwrap_or(packed)
}

/// The operation checker stores a value as the sequence. Restores the id of the value's record.
fn restore_id(id: &mut RecordId) {
    let value = i64::try_from(id.sequence).ok().and_then(Atom::number);
    *id = value.and_then(id_of).unwrap_or(*id);
}
