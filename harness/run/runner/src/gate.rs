//! Decides whether an external cluster may get further faults, for every command
//! (docs/decisions/0066-one-gate.md).
//!
//! Guarantees: the quarantine is on disk as soon as its cause is known, and is read before a run
//! and before each of its faults. Campaigns only follow [`crate::Finished::stop`].

#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;

use crate::request::Request;
use anyhow::Result;
use console::{Refused, note};
use model::fault::{FaultRecord, FaultState};
use model::verdict::VerdictKind;
use nemesis::Nemesis;
use plan::Action;
use reports::facts::Facts;
use std::sync::OnceLock;
use store::Store;
use store::quarantine::{Cause, Quarantine, Record};
use targets::Found;

/// The gate of one external cluster during one run.
pub(crate) struct Gate {
    quarantine: Quarantine,
    store: Store,
    /// The plan and its seed.
    run: String,
    allows_repeated_failures: bool,
    /// The run is a round of an exploration.
    pub is_round: bool,
    /// A quarantine that could not be written to disk. It still closes the gate for this run.
    unsaved: OnceLock<Record>,
}

impl Gate {
    /// `None`: highwater starts the cluster itself.
    pub fn for_run(found: &Found, request: &Request<'_>) -> Option<Gate> {
        let Found::External(survey) = found else { return None };
        Some(Gate {
            quarantine: Quarantine::for_cluster(request.store, &survey.identity()),
            store: request.store.clone(),
            run: format!("{}, seed {}", request.plan.name, request.seed),
            allows_repeated_failures: request.allows_repeated_failures,
            is_round: request.explore.is_some(),
            unsaved: OnceLock::new(),
        })
    }

    /// Refuses a run if the cluster is in quarantine, or if no quarantine could be written for it.
    pub fn admit(found: &Found, request: &Request<'_>) -> Result<()> {
        let Some(gate) = Gate::for_run(found, request) else { return Ok(()) };
        gate.quarantine.require_writable()?;
        gate.refusal().map_or(Ok(()), |why| Err(Refused::could_not_run(why).into()))
    }

    /// Why no fault may begin, and what the user can do.
    pub fn refusal(&self) -> Option<String> {
        let is_allowed =
            |record: &Record| self.allows_repeated_failures && record.cause == Cause::BrokenPromise;
        let mut records = self.quarantine.record().into_iter().chain(self.unsaved.get().cloned());
        let record = records.find(|record| !is_allowed(record))?;
        Some(describe(&self.store, &self.quarantine, &record))
    }

    /// Whether the action may be executed. If the gate has closed since the nemesis requested an
    /// injection, this withdraws that fault from the nemesis.
    pub fn permits(&self, action: &Action, nemesis: &mut Nemesis, now_ms: u64) -> bool {
        if let Action::Inject { fault_id, .. } = action
            && let Some(why) = self.refusal()
        {
            nemesis.withdraw(now_ms, *fault_id, &why);
        }
        !nemesis.is_withdrawn(action)
    }

    /// Puts the cluster into quarantine. An error must not keep the run from healing its faults.
    fn close(&self, cause: Cause, what: &str) {
        let date = reports::formatting::date(running_time::wall_ms());
        let because = format!("{} ({}, {date})", what.trim_end_matches('.'), self.run);
        let record = Record { cause, because };
        if let Err(error) = self.quarantine.impose(&record) {
            note!("{error:#}; check the cluster before its next run");
            self.unsaved.get_or_init(|| record);
        }
    }

    /// Closes the gate if the fault's new state endangers the cluster, whose nodes are `nodes`.
    pub fn after_fault(&self, fault: &FaultRecord, nodes: &[String]) {
        if let Some((cause, what)) = danger_of_fault(fault, nodes) {
            self.close(cause, &format!("fault {} ({}) {what}", fault.id, fault.name));
        }
    }

    /// Closes the gate after a failure that no fault explains, if any fault had a node as its
    /// target: the failure may be a late effect of that fault.
    pub fn after_failure(&self, what: &str, faults: &[FaultRecord], nodes: &[String]) {
        if faults.iter().flat_map(|fault| &fault.nodes).any(|target| nodes.contains(target)) {
            self.close(Cause::UnexpectedEffect, what);
        }
    }

    /// Closes the gate if the cluster has not recovered in time from the run's faults.
    pub fn after_healing(&self, has_recovered: bool) {
        if !has_recovered {
            self.close(Cause::NotRecovered, "not every node and partition was seen to recover");
        }
    }

    /// Closes the gate if a promise was broken, or after an alarming loss of records.
    pub fn after_verdict(&self, facts: &Facts) {
        self.after_rulings(facts.verdict.verdict, &facts.loss_context.rulings);
    }

    fn after_rulings(&self, verdict: VerdictKind, losses: &[(VerdictKind, String)]) {
        // A loss that the settings allow is expected in a comparison, which provokes it. It is
        // alarming in a round, which has the settings of real topics.
        let is_alarming = |(ruling, _): &(VerdictKind, String)| {
            self.is_round || *ruling != VerdictKind::NotPromised
        };
        if verdict == VerdictKind::Broken {
            self.close(Cause::BrokenPromise, "a promise was broken");
        } else if losses.iter().any(is_alarming) {
            self.close(Cause::BrokenPromise, "acknowledged records were lost");
        }
    }
}

/// What the quarantine means, and the command that lifts it.
pub fn describe(store: &Store, quarantine: &Quarantine, record: &Record) -> String {
    let store_option = match store.outermost_root().to_string_lossy().as_ref() {
        "store" => String::new(),
        root => format!(" --store {}", plan::shell::quoted(root)),
    };
    format!(
        "the cluster is in quarantine, and gets no further fault: {}; check it, and then run \
         `highwater doctor --lift-quarantine={}{store_option}`",
        record.because,
        quarantine.name()
    )
}

/// The cause for a quarantine, with its text, if the fault's state gives one. Only faults on nodes
/// can: those on the run's own topics and clients endanger nothing else.
fn danger_of_fault(fault: &FaultRecord, nodes: &[String]) -> Option<(Cause, String)> {
    if !fault.nodes.iter().any(|node| nodes.contains(node)) {
        return None;
    }
    if let Some(refuted) = fault.evidence_of("refuted") {
        return Some((Cause::UnexpectedEffect, format!("on {refuted}")));
    }
    match fault.state {
        // The run has ended just after the injection.
        FaultState::NotConfirmed if fault.evidence_of("healed_before_confirmed").is_some() => None,
        // Even a command that failed may have queued its fault, or hit another cluster.
        FaultState::NotConfirmed => {
            Some((Cause::UnexpectedEffect, "did not have its expected effect".into()))
        }
        FaultState::NotCleared | FaultState::NotReturned => {
            Some((Cause::NotRecovered, "was not seen to end".into()))
        }
        FaultState::Planned
        | FaultState::NotInjected
        | FaultState::Asked
        | FaultState::Confirmed
        | FaultState::Cleared => None,
    }
}
