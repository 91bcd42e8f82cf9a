//! Keeps faults on nodes apart that the plan keeps apart, also when they are late.

use super::Nemesis;
use crate::schedule::{Item, ItemKind};

impl Nemesis {
    /// Whether the item with this index must wait for a fault that was planned to end before it.
    /// After a failover, whose length no plan knows, the planned pause is kept too.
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
        let mut earlier = self.schedule.items[..index].iter();
        planned_end_ms(item).is_some() && earlier.any(|earlier| delays(earlier) == Some(true))
    }
}

/// `None`: it is no single fault on nodes. A recipe runs alone anyway.
fn planned_end_ms(item: &Item) -> Option<u64> {
    let ItemKind::Fault { fault, hold_ms, .. } = &item.kind else { return None };
    (!item.is_mixed && fault.resource().affects_other_topics()).then_some(item.at_ms + hold_ms)
}
