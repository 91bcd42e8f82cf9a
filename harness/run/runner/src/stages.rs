//! The stages of a run, in their order. Each returns one value for each variant.

pub mod prepare;

pub mod load;

pub mod faults;

pub mod heal;

pub mod read;

pub mod judge;

pub mod report;

use crate::lockstep::Party;
use crate::observe::{ClusterLog, Monitors};
use crate::testbed::Testbed;
use crate::variant::Loads;
use anyhow::Result;
use judge::{Outcome, RecordedVariant};
use plan::Plan;
use prepare::Control;

/// The stages faults, heal and read on one cluster. Clients and monitors end when they are dropped.
pub fn under_load(
    plan: &Plan,
    mut loads: Loads,
    testbed: &mut Testbed,
    mut party: Party,
    control: &mut Control<'_>,
) -> Result<Vec<RecordedVariant>> {
    let monitors = Monitors::start(plan, &loads, testbed, control.clock)?;
    let mut cluster_log = ClusterLog::start(&loads, control.clock)?;

    let mut injected =
        faults::inject(plan, &loads, testbed, &mut cluster_log, &mut party, control)?;

    let faults = &injected[0].faults;
    let healed = heal::wait_for_recovery(&mut loads, faults, testbed, cluster_log, control);
    let has_recovered = healed.as_ref().is_ok_and(|all| all.iter().all(heal::Healed::is_complete));
    if let Some(gate) = &testbed.gate
        && faults.iter().any(|fault| fault.asked_ms.is_some() && !fault.is_observed())
    {
        gate.after_healing(has_recovered);
    }
    let mut healed = healed?;
    party.settle(has_recovered);

    let reads = read::read(&mut loads, read::faults_may_trim(plan), has_recovered, control)?;
    let exited = testbed.cluster.take_exited();
    if has_recovered && exited.is_empty() {
        heal::check_nodes_again(&mut healed, &loads[0], faults, testbed, control);
    }
    for (node, status) in exited {
        let because = faults::unexplained_exit(&node, "after the faults", &status);
        control.progress.event(&because);
        injected.iter_mut().for_each(|variant| variant.add_failed_node(&node, &because));
    }

    let metrics = monitors.stop(&loads)?;
    let results = loads.finish()?.into_iter().zip(injected).zip(healed).zip(reads);
    results
        .map(|(((history, injected), healed), reads)| {
            Outcome { history, injected, healed, reads }.save(&metrics, testbed)
        })
        .collect()
}
