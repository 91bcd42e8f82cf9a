//! Replaces lost brokers by spare ones.
//!
//! Only one replacement is in progress at a time. Meanwhile neither the lost broker nor the spare
//! has another fault; no replicas are moved, because healing could restore them on the lost broker;
//! and there are no network or link faults, because the spare would be on neither side of them.
//! When a probe has confirmed the replacement, the spare takes over the roles of the lost broker. A
//! spare is used once, but remains available if its replacement could not be started.

use super::Nemesis;
use super::Targets;
use plan::fault::{Fault, Resource};
use plan::target::{Member, Peer};
use std::collections::BTreeSet;

impl Nemesis {
    /// The lost broker as the target, and a spare as its peer.
    pub(super) fn replacement(&self, nodes: &[String]) -> Result<Targets, String> {
        let [lost] = nodes else {
            return Err(format!(
                "only one broker can be replaced at a time, not {}",
                nodes.join(", ")
            ));
        };
        if !self.topology.is_broker(lost) {
            return Err(format!("{lost} is not a broker"));
        }
        let spare = self.spare().ok_or("no spare broker is left")?;
        Ok(Targets::from([(lost.clone(), BTreeSet::from([Peer::Node(spare.name.clone())]))]))
    }

    /// The next unused spare broker.
    fn spare(&self) -> Option<&Member> {
        let is_taken = |spare: &&Member| {
            let mut replacements = self.active_faults.values().filter_map(|active| {
                active.replaces().filter(|(_, _, begun)| *begun || active.is_active())
            });
            replacements.any(|(_, taken, _)| taken == spare.name)
        };
        self.topology.spares.iter().find(|spare| !is_taken(spare))
    }

    /// A node because of which a replacement cannot begin now, or another fault must wait for a
    /// replacement.
    pub(super) fn replacement_conflict(&self, fault: Fault, targets: &Targets) -> Option<String> {
        let excludes = |fault: Fault| match fault {
            Fault::ReplaceBroker => true,
            Fault::Topic(fault) => fault.moves_replicas(),
            fault => matches!(fault.resource(), Resource::Network | Resource::Links),
        };
        if fault == Fault::ReplaceBroker {
            let mut under_way = self.ongoing();
            let meets = under_way.find_map(|active| {
                let mut hit = active.nodes().filter(|node| targets.contains_key(*node));
                if excludes(active.fault()) { active.nodes().next() } else { hit.next() }
            });
            return meets.map(str::to_string);
        }
        let (lost, spare, _) = self.ongoing().find_map(|active| active.replaces())?;
        let is_part = |node: &&str| excludes(fault) || targets.contains_key(*node);
        [lost, spare].into_iter().find(is_part).map(str::to_string)
    }

    /// Updates the topology when a probe has seen the end of a replacement, or its effect, which is
    /// the same.
    pub(super) fn note_replaced(&mut self, fault_id: u32, node: &str) {
        let replaced = self.active_faults.get(&fault_id).and_then(|active| active.replaces());
        let Some((lost, spare, true)) = replaced.filter(|(lost, _, _)| *lost == node) else {
            return;
        };
        for name in self.racks.iter_mut().flatten().filter(|name| *name == lost) {
            *name = spare.to_string();
        }
        self.topology.replace(lost, spare);
    }
}
