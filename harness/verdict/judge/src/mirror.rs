//! What the faults mean for a run with two clusters and a mirror: whether it tested anything, and
//! whether they may have destroyed records of a mirrored topic.

use crate::guarantee::{self, Replication};
use crate::obligations::{REAL_TEST, faults, gaps};
use crate::text::capitalized;
use model::fault::{Consequence, Destroys, FaultRecord};
use model::settings::DurabilityModel;
use model::verdict::{Promise, Verdict, VerdictKind};
use std::collections::{BTreeMap, BTreeSet};

/// The parts of a run with a mirror.
pub struct Parts<'a> {
    /// The verdicts on A and on B; `None`: it is missing.
    pub clusters: [Option<&'a Verdict>; 2],
    /// The faults on both clusters that overlapped with writes.
    pub overlapping_faults: u64,
    pub worker_faults: &'a [FaultRecord],
    /// The clients of a drill have moved. That is a test, even if no node could be harmed.
    pub has_failed_over: bool,
    /// What is missing in the files of the run.
    pub missing: &'a [String],
}

/// The promise that the run as a whole tested something. It replaces the promises with this name of
/// both clusters. The verdict is `held` or `unknown`.
pub fn real_test(parts: &Parts) -> Promise {
    let mut doubts = Vec::new();
    for (name, cluster) in ["A", "B"].into_iter().zip(parts.clusters) {
        let mut promises = cluster.into_iter().flat_map(|judged| &judged.promises);
        match promises.find(|promise| promise.name == REAL_TEST) {
            None => doubts.push(format!("Cluster {name} has no verdict.")),
            Some(own) if own.verdict == VerdictKind::Held => {}
            Some(own) => doubts.push(format!("Cluster {name}: {}", own.because)),
        }
    }
    let obligations = Vec::from_iter(parts.worker_faults.iter().map(faults::complete));
    doubts.extend(gaps(obligations.iter()).iter().map(|doubt| format!("Workers: {doubt}.")));
    doubts.extend(parts.missing.iter().map(|doubt| capitalized(doubt) + "."));
    let [on_a, on_b] = parts.clusters.map(|cluster| cluster.map_or(0, |judged| judged.injections));
    let confirmed = || parts.worker_faults.iter().filter(|fault| fault.confirmed_ms.is_some());
    let on_workers = confirmed().count();
    let has_hit_task = confirmed().any(|fault| fault.evidence_of("worker_copied").is_some());
    if parts.overlapping_faults == 0 && !has_hit_task && !parts.has_failed_over {
        doubts.push(
            "No fault hit a worker that copied records, or a partition with sends in flight."
                .into(),
        );
    }
    let drill = if parts.has_failed_over { "a failover drill, and " } else { "" };
    let tested = format!(
        "The run had {drill}these confirmed faults: {on_a} on A, {on_b} on B, {on_workers} on the \
         workers."
    );
    Promise {
        name: REAL_TEST.into(),
        verdict: if doubts.is_empty() { VerdictKind::Held } else { VerdictKind::Unknown },
        promised: "both clusters are healthy at first, there is a fault or a drill, and every \
                   fault takes effect and ends"
            .into(),
        because: if doubts.is_empty() { tested } else { doubts.join(" ") },
        count: doubts.len() as u64,
        checks: Vec::new(),
    }
}

/// Why the faults on a cluster may have destroyed records of a topic that were acknowledged with
/// acks=all. The ISRs of copies are not observed, so only the settings and the faults decide.
pub fn may_have_lost(
    topic: Replication,
    model: DurabilityModel,
    brokers: &BTreeMap<String, i32>,
    faults: &[FaultRecord],
) -> Option<String> {
    let injected = || faults.iter().filter(|fault| fault.asked_ms.is_some());
    let brokers_of = |is_selected: &dyn Fn(&FaultRecord) -> bool| {
        let nodes = injected().filter(|fault| is_selected(fault)).flat_map(|fault| {
            fault.nodes.iter().chain(fault.legs.iter().flat_map(|leg| &leg.nodes))
        });
        BTreeSet::from_iter(nodes.filter(|node| brokers.contains_key(*node)).map(String::as_str))
    };
    if model == DurabilityModel::SharedStorage {
        return None;
    }
    if let Some(fault) = injected().find(|fault| fault.has(Consequence::UncleanElection)) {
        return Some(format!("fault {} requested an unclean leader election", fault.id));
    }
    if topic.unclean_leader_election && !brokers_of(&|_| true).is_empty() {
        return Some("the topic allows unclean leader elections, and brokers had faults".into());
    }
    let destroyed = brokers_of(&|fault| match fault.destroys {
        Destroys::Nothing => false,
        Destroys::Unsynced => model == DurabilityModel::Isr || topic.caches_writes,
        Destroys::Disk | Destroys::Newer => true,
    });
    let copies = guarantee::copies(model, topic.factor, topic.min_insync_replicas);
    (destroyed.len() >= copies).then(|| {
        format!(
            "faults destroyed data on {}, and an acknowledgement of this topic guarantees only \
             {copies} of its replicas",
            Vec::from_iter(destroyed).join(", ")
        )
    })
}
