//! Checks a mirror between two clusters, and measures what a failover costs.
//!
//! The [`Checker`] collects the events of a [`history`] (module `observed`). At the end it matches
//! the records of each source partition with those of its copy by their stamps (`partition`). The
//! `checks` write anomalies to the `ledger`, and `promises` derives the [`report`]'s verdicts.
//!
//! Guarantees: a promise is held only if its subject was observed. An anomaly is excused only with
//! proof; one that merely may have a legal cause is unknown. Memory is 24 bytes for each record
//! of each log, however often it is read.

mod checks;
pub mod history;
mod kind;
mod lag;
mod ledger;
mod log;
mod observed;
mod partition;
mod promises;
pub mod report;
#[cfg(test)]
mod tests;

pub use checks::topics::is_excluded;
pub use kind::Kind;
pub use observed::MayLose;

use history::Entry;
use ledger::Ledger;
use observed::{Flow, Observed};
use partition::Partition;
use report::Report;

/// Collects a mirror history in memory, and checks it at its end.
#[derive(Default)]
pub struct Checker {
    observed: Observed,
}

impl Checker {
    /// Adds the next entry, in the order of the history.
    pub fn feed(&mut self, entry: Entry) {
        self.observed.add(entry);
    }

    /// Runs all checks. `may_lose` is called once for each topic whose settings are known.
    pub fn finish(mut self, may_lose: MayLose) -> Report {
        self.observed.close(may_lose);
        let observed = &self.observed;
        let (mut report, mut ledger) = (Report::default(), Ledger::default());
        for flow in &observed.flows {
            check_flow(observed, flow, &mut ledger, &mut report);
        }
        checks::sources::check(observed, &mut ledger);
        report.moves = checks::drill::check(observed, &mut ledger);
        promises::judge(observed, &ledger, &mut report);
        report.findings = ledger.worst_findings();
        report
    }
}

/// Checks one mirrored topic, and adds its measurements to the report.
fn check_flow(observed: &Observed, flow: &Flow, ledger: &mut Ledger, report: &mut Report) {
    let (source, copy) = observed.topics_of(flow);
    checks::topics::check(observed, flow, ledger);
    if observed.has_only_acls(flow) {
        return;
    }
    let mut lag = lag::Meter::until(observed.load_end_ms);
    let mut groups = checks::translations::Groups::default();
    let (mut records, mut copied, mut duplicates) = (0, 0, 0);
    for number in source.activity.keys() {
        let partition = Partition::new(observed, flow, *number);
        checks::records::check(&partition, ledger);
        groups.check(&partition, ledger);
        lag.add(&partition);
        for record in partition.committed() {
            records += 1;
            copied += u64::from(record.is_copied());
            duplicates += record.duplicates();
        }
    }
    report.groups.extend(groups.measurements());
    let (delay, lag) = lag.finish();
    report.flows.push(report::Flow {
        from: source.site,
        source: source.name.clone(),
        copy: copy.name.clone(),
        claims: flow.claims,
        records,
        copied,
        duplicates,
        delay,
        lag,
    });
}
