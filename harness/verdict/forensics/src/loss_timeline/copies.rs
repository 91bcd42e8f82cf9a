//! What happened to each replica's copy of lost records.

use super::{Evidence, Group};
use crate::metadata::PartitionChange;
use crate::node_log::NodeEventKind;
use model::fault::{Destroys, FaultRecord};
use model::loss_timeline::{CopyFate, Removal, ReplicaCopy};

/// Describes the copy on each node that was a replica when the records were acknowledged: first
/// the leader, then the rest of the ISR, then the others.
pub(crate) fn copies(
    evidence: &Evidence<'_>,
    state: &PartitionChange,
    group: &Group,
    removal: Option<&Removal>,
) -> Vec<ReplicaCopy> {
    let mut ids = state.replicas.clone();
    ids.sort_by_key(|id| (*id != state.leader, !state.isr.contains(id)));
    let copy = |id: i32| {
        let node = evidence.name(id);
        let fate = group.offsets.and_then(|offsets| {
            let copy = NodeCopy { evidence, id, node: &node, offsets, from_ms: group.first_ack_ms };
            copy.fate(state.leader_epoch, removal)
        });
        ReplicaCopy { fate, in_sync: state.isr.contains(&id), node }
    };
    ids.into_iter().map(copy).collect()
}

/// When a copy was removed; `None`: it was kept.
pub(crate) fn fate_ms(fate: &CopyFate) -> Option<u64> {
    match fate {
        CopyFate::Kept => None,
        CopyFate::Truncated { at_ms, .. }
        | CopyFate::Destroyed { at_ms, .. }
        | CopyFate::Unassigned { at_ms } => Some(*at_ms),
    }
}

/// The copy of the records at these offsets on one node.
struct NodeCopy<'a> {
    evidence: &'a Evidence<'a>,
    id: i32,
    node: &'a str,
    /// The first and the last offset.
    offsets: (i64, i64),
    /// When the first of the records was acknowledged.
    from_ms: u64,
}

impl NodeCopy<'_> {
    /// What happened to the copy; `None`: the evidence does not show it. `leader_epoch` is that of
    /// the acknowledgement.
    fn fate(&self, leader_epoch: i32, removal: Option<&Removal>) -> Option<CopyFate> {
        // Offsets and leader epochs do not tell the lost records from others of the same epoch.
        if removal != Some(&Removal::OtherRecords) && self.is_kept(leader_epoch) {
            return Some(CopyFate::Kept);
        }
        // Replicas delete what was uploaded, so a later fault need not have destroyed a copy.
        let is_tiered = self.evidence.replicas.iter().any(|log| log.tiered_start.is_some());
        if is_tiered && !matches!(removal, Some(Removal::Election { .. })) {
            return None;
        }
        // A replica that truncates its log had a copy until then, whatever happened to it before.
        // But the new leader had none at its election, so later it truncates other records.
        let is_of_others = |truncated: &CopyFate| match removal {
            Some(Removal::Election { at_ms: Some(at_ms), leader: Some(leader), .. }) => {
                leader == self.node && fate_ms(truncated).is_some_and(|ms| ms > *at_ms)
            }
            _ => false,
        };
        if let Some(truncated) = self.truncated()
            && !is_of_others(&truncated)
        {
            return Some(truncated);
        }
        let confirmed = self.evidence.faults.iter().filter(|fault| fault.confirmed_ms.is_some());
        let fates = confirmed.filter_map(|fault| self.destroyed(fault)).chain(self.unassigned());
        // If an election removed the records, the last event before it counts, otherwise the first.
        match removal {
            Some(Removal::Election { at_ms: Some(at_ms), .. }) => {
                fates.filter(|fate| fate_ms(fate).is_none_or(|ms| ms <= *at_ms)).max_by_key(fate_ms)
            }
            _ => fates.min_by_key(fate_ms),
        }
    }

    fn is_kept(&self, leader_epoch: i32) -> bool {
        let (first, last) = self.offsets;
        let logs = self.evidence.replicas.iter().filter(|log| log.node == self.node);
        let has = |offset| logs.clone().any(|log| log.epoch_of(offset) == Some(leader_epoch));
        has(first) && has(last)
    }

    fn truncated(&self) -> Option<CopyFate> {
        let (first, last) = self.offsets;
        let events = self.evidence.node_events.iter().filter(|event| event.node == self.node);
        events.filter(|event| event.at_ms >= self.from_ms).find_map(|event| match event.kind {
            NodeEventKind::Truncated { from_offset, to_offset }
                if to_offset <= last && from_offset.is_none_or(|from| from > first) =>
            {
                Some(CopyFate::Truncated { at_ms: event.at_ms, to_offset })
            }
            _ => None,
        })
    }

    fn destroyed(&self, fault: &FaultRecord) -> Option<CopyFate> {
        let at_ms = match fault.destroys {
            Destroys::Nothing => None,
            Destroys::Disk | Destroys::Unsynced => fault.asked_ms,
            Destroys::Newer => fault.healed_ms,
        }?;
        let is_target = fault.nodes.iter().any(|node| node == self.node);
        let fate = CopyFate::Destroyed { at_ms, fault: fault.id, name: fault.name.clone() };
        (is_target && at_ms >= self.from_ms).then_some(fate)
    }

    fn unassigned(&self) -> Option<CopyFate> {
        let mut later = self.evidence.changes.iter().filter(|change| change.at_ms >= self.from_ms);
        let change = later.find(|change| !change.replicas.contains(&self.id))?;
        Some(CopyFate::Unassigned { at_ms: change.at_ms })
    }
}
