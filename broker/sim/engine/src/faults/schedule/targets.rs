//! Which nodes a fault affects, given the state of the cluster.

use crate::simulation::Simulation;
use scenario::{FaultKind, FaultTarget};
use wire::names::is_internal_topic;

/// The nodes that a fault targets now. `None`: no node has the role. `same`: the node for
/// [`FaultTarget::Same`].
pub(super) fn resolve_targets(
    kind: &FaultKind,
    sim: &Simulation,
    same: Option<u16>,
) -> Option<Vec<u16>> {
    let single = |target: &FaultTarget| resolve(target, sim, same).map(|id| vec![id]);
    match kind {
        FaultKind::Kill { target }
        | FaultKind::PowerLoss { target }
        | FaultKind::Shutdown { target }
        | FaultKind::Stall { target }
        | FaultKind::Wipe { target }
        | FaultKind::OldSnapshot { target, .. }
        | FaultKind::Isolate { target }
        | FaultKind::Reset { target }
        | FaultKind::ForgetConnections { target }
        | FaultKind::SlowNetwork { target, .. }
        | FaultKind::SlowDisk { target, .. }
        | FaultKind::DiskError { target, .. }
        | FaultKind::DiskFull { target }
        | FaultKind::BitRot { target }
        | FaultKind::DamagedMetadata { target, .. }
        | FaultKind::ForeignFiles { target }
        | FaultKind::AddVoter { target }
        | FaultKind::RemoveVoter { target }
        | FaultKind::Rollback { target }
        | FaultKind::ClockShift { target, .. }
        | FaultKind::ClockJump { target, .. } => single(target),
        FaultKind::Cut { from, to, .. } => {
            let (from, to) = (resolve(from, sim, same)?, resolve(to, sim, same)?);
            (from != to).then(|| vec![from, to])
        }
        FaultKind::PowerLossOfAll { nodes } | FaultKind::Partition { left: nodes } => {
            let known = |id: &&u16| sim.machines.contains_key(id);
            let nodes: Vec<u16> = nodes.iter().filter(known).copied().collect();
            (!nodes.is_empty()).then_some(nodes)
        }
        FaultKind::LoseRequest(messages)
        | FaultKind::LoseResponse(messages)
        | FaultKind::DelayApi(messages)
        | FaultKind::HoldRequest(messages)
        | FaultKind::DelayResponse(messages) => match &messages.target {
            Some(target) => single(target),
            None => Some(Vec::new()),
        },
        FaultKind::PauseClient { .. }
        | FaultKind::OverlapClient { .. }
        | FaultKind::RestartClient { .. }
        | FaultKind::Paths { .. }
        | FaultKind::ElectPreferred
        | FaultKind::AlterTopic { .. }
        | FaultKind::CreatePartitions { .. }
        | FaultKind::RecreateTopic { .. }
        | FaultKind::Reassign { .. }
        | FaultKind::DeleteRecords { .. }
        | FaultKind::ChangeSetting { .. }
        | FaultKind::MoveReplica { .. } => Some(Vec::new()),
    }
}

fn resolve(target: &FaultTarget, sim: &Simulation, same: Option<u16>) -> Option<u16> {
    let id = |id: i32| u16::try_from(id).ok().filter(|id| sim.machines.contains_key(id));
    match target {
        FaultTarget::Node(node) => Some(*node).filter(|node| sim.machines.contains_key(node)),
        FaultTarget::Same => same.filter(|node| sim.machines.contains_key(node)),
        FaultTarget::Controller => id(sim.observer.controller()?),
        FaultTarget::Leader(topic, partition) => {
            id(sim.observer.partition(sim.topic(*topic), *partition)?.leader)
        }
        FaultTarget::Follower(topic, partition, nth) => {
            let state = sim.observer.partition(sim.topic(*topic), *partition)?;
            let followers = state.replicas.iter().filter(|replica| **replica != state.leader);
            id(*cyclic(followers, *nth)?)
        }
        FaultTarget::Voter(nth) => {
            let others =
                sim.observer.voters().iter().filter(|id| Some(**id) != sim.observer.controller());
            id(*cyclic(others, *nth)?)
        }
        FaultTarget::Coordinator(nth) => {
            let internal = sim.observer.partitions().filter(|p| is_internal_topic(&p.topic));
            id(cyclic(internal, *nth)?.leader)
        }
        FaultTarget::CoordinatorFollower(partition, nth) => {
            let internal = sim.observer.partitions().filter(|p| is_internal_topic(&p.topic));
            let state = cyclic(internal, *partition)?;
            id(*cyclic(state.replicas.iter().filter(|replica| **replica != state.leader), *nth)?)
        }
        FaultTarget::Observer(nth) => {
            let controllers = sim.machines.values().filter(|m| m.config().process_roles.controller);
            let ids = controllers.map(|m| m.id);
            cyclic(ids.filter(|id| !sim.observer.voters().contains(&i32::from(*id))), *nth)
        }
    }
}

/// The n-th item, counted round and round.
fn cyclic<T>(items: impl Iterator<Item = T> + Clone, nth: u16) -> Option<T> {
    items.cycle().nth(nth.into())
}

pub(super) fn includes_every_voter(nodes: &[u16], sim: &Simulation) -> bool {
    sim.observer.voters().iter().all(|voter| nodes.iter().any(|id| i32::from(*id) == *voter))
}

/// Whether the target has the process that the fault needs, if it needs one.
pub(super) fn has_process(kind: &FaultKind, nodes: &[u16], sim: &Simulation) -> bool {
    let machine = || &sim.machines[&nodes[0]];
    match kind {
        FaultKind::Kill { .. }
        | FaultKind::Shutdown { .. }
        | FaultKind::DamagedMetadata { .. }
        | FaultKind::ForgetConnections { .. } => machine().is_up(),
        FaultKind::Stall { .. } => machine().is_up() && !machine().is_stalled(),
        _ => true,
    }
}
