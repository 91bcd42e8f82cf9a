//! The obligations of a workload: the history has the operations that its checks are about.

use super::partitions::resumed;
use super::{run_obligation, shown_by};
use crate::Inputs;
use model::finding::{Kind, Scope};
use model::obligation::{Claim, Obligation, Status};

pub(super) fn all(inputs: &Inputs) -> Vec<Obligation> {
    let checked = |claim, kind: Kind, what: &str| {
        let evidence = inputs.check(kind).map(|check| format!("the check {} ran", check.name));
        run_obligation(
            claim,
            shown_by(evidence, format!("the history has no {what}; see the clients' errors")),
        )
    };
    let mut all = Vec::new();
    for scope in inputs.expected.checks {
        match scope {
            Scope::Transactions => {
                let commits =
                    resumed(inputs.facts.last_commit_ms, "no transaction was committed", inputs);
                all.push(checked(Claim::TransactionsChecked, Kind::TornTransaction, "transaction"));
                all.push(run_obligation(Claim::CommitsResume, commits));
                all.push(run_obligation(Claim::TransactionAborted, aborted(inputs)));
            }
            Scope::Groups => {
                all.push(checked(Claim::GroupChecked, Kind::Skipped, "consumer group"))
            }
            Scope::ShareGroups if !inputs.facts.has_acquisitions => {
                let gap = "no member of the share group acquired a record; see the clients' errors";
                all.push(run_obligation(Claim::ShareGroupChecked, Status::Open(gap.into())));
            }
            Scope::ShareGroups => {
                all.push(checked(Claim::ShareGroupChecked, Kind::ShareNotProcessed, "share group"));
            }
            // These have obligations for each partition, or belong to no workload.
            Scope::Records
            | Scope::Replicas
            | Scope::Operations
            | Scope::Tiers
            | Scope::Progress => {}
        }
    }
    if inputs.expected.planned.is_tiered {
        all.push(run_obligation(Claim::SearchAnswered, searched(inputs)));
    }
    all
}

fn aborted(inputs: &Inputs) -> Status {
    match inputs.facts.last_abort_ms {
        Some(at_ms) => Status::Met(format!("at {at_ms} ms")),
        None if inputs.expected.planned.has_aborts => {
            Status::Open("no transaction was aborted; raise `workload.aborts` or `time.run`".into())
        }
        None => Status::Waived("the plan aborts no transaction".into()),
    }
}

fn searched(inputs: &Inputs) -> Status {
    match inputs.facts.tiers.as_ref().map_or(0, |tiers| tiers.searches) {
        count @ 1.. => Status::Met(format!("{count} searches")),
        0 if inputs
            .topic_settings()
            .any(|topic| topic.message_timestamp_type == "LogAppendTime") =>
        {
            Status::Waived("the topic has LogAppendTime".into())
        }
        0 => Status::Open("no search by time was answered; see the brokers' logs".into()),
    }
}
