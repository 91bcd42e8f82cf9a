//! Stage 4: waits until the cluster has recovered from the faults, which are undone, and finds the
//! nodes and logs that have not.

mod incomplete_logs;
pub mod unrecovered_nodes;

use super::prepare::Control;
use crate::observe::ClusterLog;
use crate::testbed::Testbed;
use crate::variant::{ActiveVariant, in_parallel};
use anyhow::Result;
use incomplete_logs::IncompleteLog;
use model::cluster::Observation;
use model::fault::FaultRecord;
use model::history::Phase;
use model::unrecovered_log::UnrecoveredLog;
use model::unrecovered_node::UnrecoveredNode;
use reports::formatting::grouped;
use std::collections::BTreeSet;
use targets::connection;

/// The recovery of one variant.
pub struct Healed {
    /// What the observer has seen since the start of the load.
    pub observations: Vec<Observation>,
    /// The nodes that have not returned.
    pub absent: Vec<UnrecoveredNode>,
    /// Why it is not known whether all nodes have returned, such as a quorum without a leader.
    pub nodes_unknown: Option<String>,
    /// The logs without a leader or a full ISR that no absent node explains; `None`: not known.
    pub never_recovered: Option<Vec<UnrecoveredLog>>,
    pub warnings: Vec<String>,
}

impl Healed {
    pub fn is_complete(&self) -> bool {
        self.absent.is_empty()
            && self.nodes_unknown.is_none()
            && self.never_recovered.as_ref().is_some_and(Vec::is_empty)
    }
}

pub fn wait_for_recovery(
    variants: &mut [ActiveVariant],
    faults: &[FaultRecord],
    testbed: &mut Testbed,
    cluster_log: ClusterLog,
    control: &mut Control<'_>,
) -> Result<Vec<Healed>> {
    let Control { progress, interrupt, .. } = control;
    progress.phase("settle", "waiting until every ISR is full");
    let is_urgent = || interrupt.is_urgent();
    for variant in variants.iter_mut() {
        // A fault may have replaced brokers.
        variant.bootstrap = testbed.cluster.bootstrap();
        variant.context.connection = connection::for_cluster(&variant.bootstrap);
    }
    let settled = in_parallel(variants.iter_mut(), |variant| settle(variant, &is_urgent))?;
    // The observer stops only now: the time until all ISRs are full belongs to the recovery.
    let observations = cluster_log.finish()?;
    let first = &variants[0];
    let (mut absent, mut nodes_unknown) = (Vec::new(), None);
    if settled.iter().any(|settled| settled.incomplete_logs.is_some()) {
        let limit = first.context.settings.settle_max;
        let (topic, seen) = (first.topic(), &observations[0]);
        let on_wait = &mut |node: &str| progress.tick(&format!("waiting for {node}"));
        match unrecovered_nodes::find(testbed, topic, faults, seen, limit, &is_urgent, on_wait) {
            Ok(nodes) => absent = nodes,
            Err(error) => nodes_unknown = Some(format!("{error:#}")),
        }
    }
    absent.iter().for_each(|node| progress.event(&format!("not returned: {}", node.because)));
    let mut healed = Vec::new();
    for (Settled { incomplete_logs, warnings }, observations) in
        settled.into_iter().zip(observations)
    {
        let mut absent = absent.clone();
        let never_recovered = incomplete_logs
            .map(|logs| unrecovered_nodes::assign_logs(&mut absent, logs, &first.record.brokers));
        for log in never_recovered.iter().flatten() {
            progress.event(&format!("never recovered: {}", log.because));
        }
        let nodes_unknown = nodes_unknown.clone();
        healed.push(Healed { observations, absent, nodes_unknown, never_recovered, warnings });
    }
    Ok(healed)
}

/// Checks that all nodes of a recovered cluster still serve after the final reads.
pub fn check_nodes_again(
    healed: &mut [Healed],
    variant: &ActiveVariant,
    faults: &[FaultRecord],
    testbed: &mut Testbed,
    control: &mut Control<'_>,
) {
    let Control { progress, interrupt, .. } = control;
    let (topic, limit) = (variant.topic(), variant.context.settings.settle_max);
    let is_urgent = || interrupt.is_urgent();
    // The nodes that did not serve at first.
    let mut late = BTreeSet::new();
    let on_wait = &mut |node: &str| {
        progress.tick(&format!("waiting for {node}"));
        late.insert(node.to_string());
    };
    let found = unrecovered_nodes::find(testbed, topic, faults, &[], limit, &is_urgent, on_wait);
    let unknown = match found {
        Ok(absent) => absent
            .first()
            .map(|first| format!("{} failed during the final reads: {}", first.node, first.state)),
        Err(error) => Some(format!("after the final reads, {error:#}")),
    };
    let warning = |node: &String| {
        format!(
            "{node} did not serve requests for a time after the final reads, although no fault \
             had stopped it; see its log"
        )
    };
    for recovery in healed {
        recovery.nodes_unknown.clone_from(&unknown);
        if unknown.is_none() {
            recovery.warnings.extend(late.iter().map(warning));
        }
    }
}

/// The result of [`settle`].
struct Settled {
    /// `None`: not known.
    incomplete_logs: Option<Vec<IncompleteLog>>,
    warnings: Vec<String>,
}

/// Waits until every send has an outcome and every ISR is full.
fn settle(variant: &mut ActiveVariant, interrupted: &dyn Fn() -> bool) -> Result<Settled> {
    variant.record_phase(Phase::Settle);
    let settings = &variant.context.settings;
    let mut warnings = Vec::new();
    let dropped = variant.load.finish_producers()?;
    if dropped > 0 {
        warnings.push(format!(
            "the producers could not keep up with {}: {} sends were not made; \
             use a lower [workload] rate, a faster machine, or a build with --release",
            plan::Rate { per_second: settings.rate_per_s, is_upper_limit: false },
            grouped(dropped)
        ));
    }
    let incomplete = incomplete_logs::wait_for_full_isrs(
        &variant.bootstrap,
        &variant.topics(),
        variant.record.partitions,
        settings.settle_max,
        interrupted,
    );
    if let Err(why) = &incomplete {
        warnings.push(format!("whether the cluster had recovered is not known: {why}"));
    }
    Ok(Settled { incomplete_logs: incomplete.ok(), warnings })
}
