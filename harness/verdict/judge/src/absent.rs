//! Decides whether a node that does not return breaks the promise of liveness.
//!
//! After a kill, a power loss or a full disk a node must start again with its data. It need not
//! start on a disk that no crash can leave behind, such as one with flipped bits, nor vote again
//! after it has lost its votes.

use crate::Inputs;
use crate::ruling::Ruling;
use crate::text::reason;
use model::cluster::Observation;
use model::fault::{Consequence, FaultRecord, FaultState};
use model::unrecovered_node::UnrecoveredNode;

pub(crate) fn ruling(absent: &UnrecoveredNode, inputs: &Inputs) -> Ruling {
    let faults = || inputs.faults.iter().filter(|fault| fault.sides().any(|on| on == absent.node));
    if let Some(fault) = faults().find(|fault| may_still_hold(fault)) {
        let (id, name, reason) = (fault.id, &fault.name, reason(fault));
        return Ruling::Unknown(format!("fault {id} ({name}) may still be active{reason}"));
    }
    if let Some(excuse) = &absent.excuse {
        return Ruling::Unknown(excuse.clone());
    }
    let confirmed = || faults().filter(|fault| fault.confirmed_ms.is_some());
    if let Some(fault) = confirmed().find(|fault| fault.has(Consequence::DamagedFiles)) {
        let (id, name) = (fault.id, &fault.name);
        return Ruling::NotCovered(format!(
            "fault {id} ({name}) damaged its disk, and a node may refuse to start with damaged \
             files"
        ));
    }
    if let Some(fault) = confirmed().find(|fault| fault.has(Consequence::EmptyDisk))
        && is_controller(&absent.node, inputs)
    {
        return Ruling::NotCovered(format!(
            "fault {} emptied the disk of a controller, and a controller that has lost its votes \
             may refuse to vote again",
            fault.id
        ));
    }
    Ruling::Broken
}

/// Whether the fault may not have been undone, or its end was not confirmed.
pub(crate) fn may_still_hold(fault: &FaultRecord) -> bool {
    match fault.state {
        FaultState::NotCleared | FaultState::Asked | FaultState::Confirmed => true,
        FaultState::NotConfirmed => fault.asked_ms.is_some() && fault.cleared_ms.is_none(),
        FaultState::Planned
        | FaultState::NotInjected
        | FaultState::Cleared
        | FaultState::NotReturned => false,
    }
}

/// Whether the node is a controller: every dedicated one is, and brokers may be.
fn is_controller(node: &str, inputs: &Inputs) -> bool {
    let Some(id) = inputs.brokers.get(node) else { return true };
    inputs.cluster.iter().any(|seen| match seen {
        Observation::Quorum { voters, .. } => voters.contains(id),
        _ => false,
    })
}
