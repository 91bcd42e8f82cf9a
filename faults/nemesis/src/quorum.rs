//! Applies the limits to the voters of the metadata quorum.
//!
//! The limits refer to the current voters. While voters are being added or removed, either the old
//! or the new set may be in force, so the limits must hold for both. Removing a voter is not damage
//! by itself, but fewer of the remaining voters may fail: of two voters, none.

use super::{ActiveFault, Fault, Nemesis, Targets};
use plan::fault::voter::VoterFault;
use std::collections::BTreeSet;

impl Nemesis {
    /// Whether a fault has removed this controller from the voters.
    pub(super) fn has_lost_vote(&self, id: i32) -> bool {
        let removed = |active: &&ActiveFault| active.fault() == Fault::Voter(VoterFault::Remove);
        let mut held = self.ongoing().filter(|active| active.is_held()).filter(removed);
        held.any(|active| active.nodes().any(|name| self.topology.id(name) == Some(id)))
    }

    /// Whether the limits hold for every set of voters that may result from this fault and from the
    /// changes in progress.
    pub(super) fn quorum_within_limits(
        &self,
        fault: Fault,
        targets: &Targets,
        damaged: &BTreeSet<&str>,
    ) -> bool {
        let changed_by = |change: VoterFault| -> BTreeSet<i32> {
            let under_way = self.ongoing().filter(|active| active.fault() == Fault::Voter(change));
            let requested = targets.keys().filter(|_| fault == Fault::Voter(change));
            let names =
                under_way.flat_map(|active| active.nodes()).chain(requested.map(String::as_str));
            names.filter_map(|name| self.topology.id(name)).collect()
        };
        let (coming, leaving) = (changed_by(VoterFault::Add), changed_by(VoterFault::Remove));
        let bears = |voters: &BTreeSet<i32>| {
            let is_hit = |id: &&i32| self.topology.name(**id).is_some_and(|n| damaged.contains(n));
            voters.iter().filter(is_hit).count() <= self.limits.damaged.among(voters.len())
        };
        let voters = self.view.voters();
        let (without, with) = (voters - &leaving, voters | &leaving);
        [without, with]
            .iter()
            .all(|voters| bears(&(voters - &coming)) && bears(&(voters | &coming)))
    }
}
