//! Searches the transactions of a highwater history for dependency cycles, and for anomalies within
//! one transaction, by feeding them to the operation checker.
//!
//! The search starts with the first transactional producer, because earlier records cannot be part
//! of a cycle. Polls outside transactions are left to the record checker. Polls of read_uncommitted
//! readers are ignored, because they prove no order.

use crate::operations::{OperationChecker, Options, number_of};
use model::finding::{Check, Kind, Scope};
use model::history::operations::{OperationConverter, id_of, log_of};
use model::history::{Event, LogRef, RecordId, Session, Time};
use model::operation::{Atom, Names};

pub(crate) struct CycleSearch {
    events: OperationConverter,
    checker: OperationChecker,
}

impl Default for CycleSearch {
    fn default() -> CycleSearch {
        CycleSearch {
            events: OperationConverter::without_moves(),
            checker: OperationChecker::new(Options {
                reads_apart: true,
                is_part: true,
                ..Options::default()
            }),
        }
    }
}

impl CycleSearch {
    /// `reads_committed`: whether a reader is read_committed.
    pub(crate) fn feed(
        &mut self,
        time: &Time,
        event: &Event,
        reads_committed: impl Fn(Session) -> bool,
    ) {
        let CycleSearch { events, checker } = self;
        if let Event::Polled { reader, .. } | Event::Reader { reader, .. } = event
            && !(events.reads_in_transaction(*reader) && reads_committed(*reader))
        {
            return;
        }
        events.feed(time, event, |operation| checker.feed(operation));
    }

    /// The kinds that only operations reveal. Cycles of writes are reported as allowed, since Kafka
    /// permits them; all others contain no write-write dependency.
    pub(crate) fn finish(mut self, name: impl Fn(LogRef) -> String) -> Vec<Check> {
        let checker = &mut self.checker;
        self.events.finish(|operation| checker.feed(operation));
        let report = self.checker.finish(&Names::default());
        let is_wanted = |check: &Check| {
            let kind = Kind::from_name(&check.name);
            kind.is_some_and(|kind| kind.scope() == Scope::Operations || kind.is_cycle())
        };
        let checks = report.checks.into_iter().filter(is_wanted);
        checks.map(|check| with_logs(check, &name)).collect()
    }
}

/// Converts keys and values back to logs and records.
fn with_logs(mut check: Check, name: &impl Fn(LogRef) -> String) -> Check {
    let number = |key: LogRef| number_of(key).and_then(Atom::number);
    let log = |key: LogRef| number(key).and_then(log_of).unwrap_or(key);
    for finding in &mut check.findings {
        finding.log = log(finding.log);
        finding.topic = name(finding.log);
        finding.ids.iter_mut().for_each(name_record);
        for step in &mut finding.cycle {
            step.log = step.log.map(log);
        }
        finding.evidence.iter_mut().filter_map(|step| step.id.as_mut()).for_each(name_record);
    }
    check
}

fn name_record(id: &mut RecordId) {
    let value = i64::try_from(id.sequence).ok().and_then(Atom::number);
    *id = value.and_then(id_of).unwrap_or(*id);
}
