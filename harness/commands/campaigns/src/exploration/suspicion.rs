//! What suggests a failure in a round without a broken promise.
//!
//! A round that merely was no real test, or that was ended early, is not suspect.

use model::fault::{FaultRecord, FaultState};
use model::obligation::{Claim, Obligation};
use model::verdict::{Promise, Verdict, VerdictKind};
use reports::facts::{Facts, Mirror};
use runner::Finished;

/// Why the round is suspect. `None`: it is not.
pub fn suspicion(finished: &Finished, is_cluster_reused: bool) -> Option<String> {
    let Finished { facts, record, .. } = finished;
    if facts.verdict.verdict == VerdictKind::Broken {
        return None;
    }
    let is_complete = record.interrupted.is_none();
    if let Some(promise) = suspect_promise(&facts.verdict, is_complete) {
        return Some(described(promise));
    }
    // Healing a later fault may have restarted a node that had crashed.
    if let Some(failure) = record.failed_nodes.values().chain(&record.unrecovered_others).next() {
        return Some(failure.clone());
    }
    if !is_complete || facts.verdict.verdict != VerdictKind::Unknown {
        return None;
    }
    if let Some(gap) = suspect_gap(&facts.verdict, is_cluster_reused) {
        return Some(gap.into());
    }
    if let Some(log) = record.never_recovered.iter().flatten().next() {
        return Some(log.because.clone());
    }
    in_mirror(facts.mirror.as_ref()?)
}

/// An unknown promise whose checks have found anomalies. After a complete run, also unknown
/// durability: records that cannot be read may be lost.
fn suspect_promise(verdict: &Verdict, is_complete: bool) -> Option<&Promise> {
    let has_anomalies = |name: &String| {
        verdict.checks.iter().any(|check| check.name == *name && check.has_anomalies())
    };
    let is_suspect = |promise: &&Promise| {
        let may_hide_loss = is_complete && promise.name == "durability";
        may_hide_loss || promise.checks.iter().any(has_anomalies)
    };
    verdict.promises.iter().filter(is_unknown).find(is_suspect)
}

fn described(promise: &Promise) -> String {
    format!("{}: {}", promise.name, promise.because)
}

fn is_unknown(promise: &&Promise) -> bool {
    promise.verdict == VerdictKind::Unknown
}

/// What is missing for the first open obligation that suggests a failure.
fn suspect_gap(verdict: &Verdict, is_cluster_reused: bool) -> Option<&str> {
    let obligations = verdict.obligations.iter();
    let mut suspect = obligations.filter(|open| suggests_failure(open.claim, is_cluster_reused));
    suspect.find_map(Obligation::gap)
}

/// An unknown promise of the mirror itself, a worker that has not recovered, or what is suspect on
/// cluster B.
fn in_mirror(mirror: &Mirror) -> Option<String> {
    if let Some(promise) = mirror.report.promises.iter().find(is_unknown) {
        return Some(described(promise));
    }
    if let Some(why) = uncleared_on_workers(&mirror.faults) {
        return Some(why);
    }
    let Facts { verdict, .. } = mirror.b.as_ref()?;
    let (is_complete, is_cluster_reused) = (true, false);
    let why = match suspect_promise(verdict, is_complete) {
        Some(promise) => described(promise),
        None => suspect_gap(verdict, is_cluster_reused)?.to_string(),
    };
    Some(format!("cluster B: {why}"))
}

fn uncleared_on_workers(faults: &[FaultRecord]) -> Option<String> {
    let fault = faults
        .iter()
        .find(|fault| matches!(fault.state, FaultState::NotCleared | FaultState::NotReturned))?;
    let (id, name, workers) = (fault.id, &fault.name, fault.nodes.join(" "));
    Some(format!("workers: fault {id} ({name} of {workers}) was not cleared"))
}

/// Whether it is more than a wasted round if this claim stays open.
fn suggests_failure(claim: Claim, is_cluster_reused: bool) -> bool {
    match claim {
        // An earlier round may have left a broker slow.
        Claim::HealthyBaseline => is_cluster_reused,
        Claim::FaultDuringWrites | Claim::TransactionAborted | Claim::RemoteTierRead => false,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exploration::journal::tests::fault;

    #[test]
    fn a_worker_that_does_not_recover_from_a_fault_is_suspect() {
        let after = |state| uncleared_on_workers(&[FaultRecord { state, ..fault("kill") }]);
        let why = "workers: fault 1 (kill of w1) was not cleared";
        assert_eq!(after(FaultState::NotReturned).as_deref(), Some(why));
        assert_eq!(after(FaultState::NotCleared).as_deref(), Some(why));
        assert_eq!(after(FaultState::Cleared), None);
        assert_eq!(after(FaultState::NotInjected), None);
    }

    #[test]
    fn a_slow_baseline_is_harmless_only_on_a_new_cluster() {
        assert!(!suggests_failure(Claim::HealthyBaseline, false));
        assert!(suggests_failure(Claim::HealthyBaseline, true));
        assert!(suggests_failure(Claim::WritesResume, false));
    }
}
