//! Events about the records of the coordinators' topics.

use super::Invariants;
use crate::driver::Violation;
use crate::event::Event;
use crate::view::state::LogId;
use bytes::Bytes;
use node::inspect::{Inspection, PartitionInspection, ReplicaRole};
use wire::batch::Batch;
use wire::names::is_internal_topic;

/// The minimum time between two comparisons of a node's coordinators with their records.
const COORDINATORS_NS: u64 = 400_000_000;

impl Invariants {
    /// A batch of `__share_group_state` was committed.
    pub(super) fn share_states_committed(
        &mut self,
        id: LogId,
        content: Bytes,
    ) -> Result<(), Violation> {
        let changes = self.view.share_states.apply(content);
        // Other records may have replaced lost ones.
        if self.view.committed.log(id).is_some_and(|log| log.permitted_loss().is_some()) {
            return Ok(());
        }
        changes.iter().try_for_each(|change| self.publish(&Event::ShareState { change }))
    }

    pub(super) fn check_coordinators(
        &mut self,
        node: u16,
        inspection: &Inspection<'_>,
    ) -> Result<(), Violation> {
        let due_ns = self.coordinators_due_ns.entry(node).or_insert(0);
        // With a flipped bit, a coordinator has loaded other records than were written.
        if self.view.now_ns < *due_ns || !self.corrupted.is_empty() {
            return Ok(());
        }
        *due_ns = self.view.now_ns + COORDINATORS_NS;
        let led = inspection.partitions().filter(|seen| seen.role == ReplicaRole::Leader);
        led.filter(|seen| is_internal_topic(seen.topic))
            .try_for_each(|seen| self.check_coordinator(node, inspection, &seen))
    }

    /// Compares a coordinator if its log is committed, and has changed since the last time.
    fn check_coordinator(
        &mut self,
        node: u16,
        inspection: &Inspection<'_>,
        seen: &PartitionInspection<'_>,
    ) -> Result<(), Violation> {
        let id = seen.id;
        let log = seen.log.filter(|log| log.high_watermark() == log.next_offset());
        let (Some(log), Some(copy)) = (log, self.view.replica_logs.copy(node, id)) else {
            return Ok(());
        };
        let version = (seen.leader_epoch, log.next_offset());
        if self.compared.get(&(node, id)) == Some(&version) {
            return Ok(());
        }
        let entries = &copy.entries[copy.index_of(log.log_start_offset())..];
        let contents = entries.iter().filter_map(|entry| entry.content.clone());
        let batches: Vec<Batch> = contents.filter_map(|content| Batch::new(content).ok()).collect();
        let compared = inspection.compare_with_replay(id, &batches);
        if compared == Ok(false) {
            return Ok(());
        }
        self.compared.insert((node, id), version);
        self.publish(&Event::Coordinator { node, id, difference: compared.err().as_deref() })
    }
}
