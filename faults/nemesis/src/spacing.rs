//! Keeps faults on nodes apart that the plan keeps apart, also when they are late, and faults of
//! mixes of which one would prevent the confirmation of the other.

use super::{ActiveFault, Fault, Nemesis, Targets};
use plan::schedule::{Item, ItemKind};

impl Nemesis {
    /// Whether the item with this index must wait for a fault that was planned to end before it.
    /// After a failover, whose length no plan knows, the planned pause is kept too.
    ///
    /// Each mix is independent of the other mixes, and of the faults outside of mixes.
    pub(super) fn waits_for_earlier(&self, index: usize, now_ms: u64) -> bool {
        let item = &self.schedule.items[index];
        let delays = |earlier: &Item| {
            let pause_ms = item.at_ms.checked_sub(planned_end_ms(earlier)?)?;
            if self.active_faults.get(&earlier.first_fault)?.is_active() {
                return Some(true);
            }
            let healed_ms = self.records[&earlier.first_fault].healed_ms?;
            let is_failover = matches!(earlier.kind, ItemKind::Fault { failover: true, .. });
            Some(is_failover && now_ms < healed_ms + pause_ms)
        };
        let mut earlier = self.schedule.items[..index].iter().filter(|other| other.mix == item.mix);
        planned_end_ms(item).is_some() && earlier.any(|earlier| delays(earlier) == Some(true))
    }

    /// Whether a fault of a mix must wait for another one on its nodes, so that both can be
    /// confirmed. The author of a plan cannot keep them apart, because the seed selects them.
    pub(super) fn waits_for_mixed(&self, fault: Fault, targets: &Targets) -> bool {
        let is_shared = |node: &str| targets.contains_key(node) && self.topology.id(node).is_some();
        let mut on_same_node = self.ongoing_of_mixes().filter(|other| other.nodes().any(is_shared));
        // A node keeps its role until the cluster notices the other fault. After that, its clients
        // may never return.
        on_same_node.any(|other| other.awaits_confirmation() || fault.needs_traffic())
    }

    fn ongoing_of_mixes(&self) -> impl Iterator<Item = &ActiveFault> {
        let due = self.schedule.items[..self.next_item].iter();
        due.filter(|item| item.mix.is_some() && matches!(item.kind, ItemKind::Fault { .. }))
            .filter_map(|item| self.active_faults.get(&item.first_fault))
            .filter(|active| active.is_active())
    }
}

/// `None`: it is no single fault on nodes. A recipe runs alone anyway.
fn planned_end_ms(item: &Item) -> Option<u64> {
    let ItemKind::Fault { fault, hold_ms, .. } = &item.kind else { return None };
    fault.resource().affects_other_topics().then_some(item.at_ms + hold_ms)
}
