//! Decides whether the cluster is responsible for partitions that no longer exist.
//!
//! Any client with the right may delete a topic, and the protocol does not say that one did. So the
//! cluster is blamed only if the last acknowledgement of these partitions coincides with a fault on
//! a node.

use super::Coverage;
use crate::Inputs;
use crate::overlap::is_on_brokers;
use crate::text::seconds;
use crate::timeline::SLACK_MS;
use model::fault::{Destroys, FaultRecord, FaultState};

/// After such a pause of the harness its lock may have expired, and then the next run deletes its
/// topics.
const LONG_PAUSE_MS: u64 = 20_000;

/// Whether the records of a vanished partition had to survive. `record_coverage` is the answer for
/// a partition that still exists.
pub(crate) fn coverage(record_coverage: Coverage, inputs: &Inputs) -> Coverage {
    let vanished_logs = inputs.facts.logs.iter().filter(|log| log.has_vanished);
    let last_ms = vanished_logs.filter_map(|log| log.last_ok_ms).max().unwrap_or(0);
    let injected = || {
        inputs
            .faults
            .iter()
            .filter(|fault| is_on_brokers(fault) && fault.state != FaultState::NotInjected)
    };
    let coincides = |fault: &&FaultRecord| {
        fault.asked_ms.is_some_and(|at_ms| at_ms <= last_ms.saturating_add(SLACK_MS))
            && fault.cleared_ms.is_none_or(|at_ms| last_ms <= at_ms.saturating_add(SLACK_MS))
    };
    let Some(fault) = injected().rfind(coincides) else {
        return Coverage::Unknown(format!(
            "the topic vanished after {}, when no fault was in effect on a node; \
             check whether another client deletes topics",
            seconds(last_ms)
        ));
    };
    let vanished = format!("the topic vanished in fault {} ({})", fault.id, fault.name);
    let mut pauses = inputs.facts.harness_pauses.iter();
    if pauses.any(|pause| {
        pause.length_ms >= LONG_PAUSE_MS && pause.until_ms.saturating_add(SLACK_MS) >= last_ms
    }) {
        return Coverage::Unknown(format!(
            "{vanished}, but another run may have deleted it while this one was stopped"
        ));
    }
    let destroys_metadata = |fault: &FaultRecord| {
        matches!(fault.destroys, Destroys::Disk | Destroys::Newer)
            && fault.nodes.iter().any(|node| !inputs.brokers.contains_key(node))
    };
    match record_coverage {
        Coverage::Covered(_) if injected().any(destroys_metadata) => Coverage::Unknown(format!(
            "{vanished}, but faults had destroyed a controller's copy of the metadata"
        )),
        Coverage::Covered(why) => Coverage::Covered(format!("{vanished}; {why}")),
        Coverage::Unknown(why) => Coverage::Unknown(format!("{vanished}; {why}")),
        // What excuses the loss of the latest records does not excuse that of a topic.
        Coverage::NotCovered(_) if injected().all(|fault| fault.destroys == Destroys::Nothing) => {
            Coverage::Covered(format!("{vanished}, although no fault destroyed data"))
        }
        Coverage::NotCovered(why) => Coverage::NotCovered(format!("{vanished}; {why}")),
    }
}
