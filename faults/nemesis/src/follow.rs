//! Faults that follow a role: when another node gets the role, the fault is healed on the former
//! node and injected into the new one.
//!
//! The fault is over on the former node before the next leg begins, so that the limits always hold.
//! All legs together are one fault with one record and one duration. While no node has the role,
//! the fault stays where it is.

use super::active_fault::{ActiveFault, add_evidence};
use super::{Fault, Nemesis, Peers, Pick, Role};
use super::{Targets, peers};
use model::evidence;
use model::evidence::List;
use model::fault::{FaultState, Leg};
use plan::target::Peer;
use std::collections::BTreeSet;

/// A fault that follows its role.
#[derive(Clone, Debug)]
pub struct Following {
    pub fault: Fault,
    pub on: Role,
    pub pick: Pick,
    pub peers: Option<Peers>,
    pub partition: u32,
    pub draw: u64,
    /// The current targets.
    pub targets: Targets,
    /// The targets of all legs.
    pub ever: Targets,
    /// Set while the fault moves: until when it would have been held.
    pub moves_until_ms: Option<u64>,
}

impl Nemesis {
    /// Moves faults whose role has moved, and forgets those that are over.
    pub(super) fn follow(&mut self, now_ms: u64) {
        for id in self.following.keys().copied().collect::<Vec<_>>() {
            let following = self.following[&id].clone();
            let active = self.active_faults.get(&id).expect("it was injected");
            match (active.is_active(), following.moves_until_ms) {
                (true, None) => self.end_leg(now_ms, id, &following),
                (true, Some(_)) => {}
                (false, None) => {
                    self.following.remove(&id);
                }
                (false, Some(until_ms)) if self.healing || now_ms >= until_ms => {
                    self.following.remove(&id);
                }
                (false, Some(until_ms)) => self.begin_leg(now_ms, id, &following, until_ms),
            }
        }
    }

    /// The nodes that have the role now.
    fn wanted_targets(&self, following: &Following) -> Option<Targets> {
        let peers = following.peers.as_ref();
        self.targets(
            following.fault,
            &following.on,
            following.pick,
            peers,
            following.partition,
            following.draw,
            None,
        )
        .ok()
    }

    /// Heals the fault if its nodes no longer have the role.
    fn end_leg(&mut self, now_ms: u64, id: u32, following: &Following) {
        let Some(until_ms) = self.active_faults[&id].held_until_ms() else { return };
        let moved =
            self.wanted_targets(following).is_some_and(|wanted| wanted != following.targets);
        if !moved || now_ms >= until_ms {
            return;
        }
        self.active_faults.get_mut(&id).expect("it is there").heal(now_ms);
        self.following.get_mut(&id).expect("it follows").moves_until_ms = Some(until_ms);
    }

    /// Injects the fault into the nodes that have the role now, if the limits and other faults
    /// allow it.
    fn begin_leg(&mut self, now_ms: u64, id: u32, following: &Following, until_ms: u64) {
        let Some(wanted) = self.wanted_targets(following) else { return };
        if self.obstacle.is_some()
            || self.conflicting_target(following.fault, &wanted).is_some()
            || !self.within_limits(following.fault, &wanted)
            || self.harm_to_others(following.fault, &wanted).is_some()
        {
            return;
        }
        let record = self.records.get_mut(&id).expect("every fault has a record");
        if record.state != FaultState::Cleared {
            // The fault was not confirmed in the last leg, so it does not continue.
            self.following.remove(&id);
            return;
        }
        let nodes = List(wanted.keys().cloned().collect());
        let followed = evidence!("role_followed", "followed its role to {nodes}", nodes = nodes);
        add_evidence(record, [followed]);
        if record.legs.is_empty() {
            record.legs.push(leg(&following.targets, record.asked_ms.unwrap_or(now_ms)));
        }
        if let Some(last) = record.legs.last_mut() {
            last.cleared_ms = record.cleared_ms;
        }
        record.legs.push(leg(&wanted, now_ms));
        let mut ever = following.ever.clone();
        for (node, others) in &wanted {
            ever.entry(node.clone()).or_default().extend(others.iter().cloned());
        }
        peers::note(record, following.fault, &ever);
        for node in wanted.keys().filter(|node| !record.nodes.contains(node)).collect::<Vec<_>>() {
            record.nodes.push(node.clone());
        }
        record.state = FaultState::Asked;
        (record.healed_ms, record.cleared_ms) = (None, None);
        let held_ms = Some(until_ms - now_ms);
        self.active_faults
            .insert(id, ActiveFault::new(id, following.fault, wanted.clone(), held_ms));
        self.changed.insert(id);
        let following = self.following.get_mut(&id).expect("it follows");
        (following.targets, following.ever, following.moves_until_ms) = (wanted, ever, None);
    }
}

fn leg(targets: &Targets, asked_ms: u64) -> Leg {
    let peers: BTreeSet<String> = targets
        .values()
        .flatten()
        .filter_map(|peer| match peer {
            Peer::Node(name) => Some(name.clone()),
            Peer::Clients => None,
        })
        .collect();
    let (nodes, peers) = (targets.keys().cloned().collect(), peers.into_iter().collect());
    Leg { nodes, peers, asked_ms, cleared_ms: None }
}
