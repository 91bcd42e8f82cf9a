//! Decides when the tables of a log are compared with its batches.

use super::{Invariants, Violation};
use crate::event::{Event, Tables};
use crate::view::state::PartitionState;
use log::Log;

impl Invariants {
    /// Appends extend the tables in one way. They are rebuilt or cut after the changes below, which
    /// are too few to cost much time.
    pub(super) fn check_tables(
        &mut self,
        node: u16,
        before: &PartitionState,
        now: &PartitionState,
        log: &Log,
    ) -> Result<(), Violation> {
        let id = now.id;
        let marks = |state: &PartitionState| {
            let offsets = (state.log_start_offset, state.compacted_below);
            (state.incarnation, state.directory, state.leader_epoch, offsets)
        };
        if marks(before) != marks(now) || now.log_end_offset < before.log_end_offset {
            self.tables_due.insert((node, id));
        }
        if !self.tables_due.contains(&(node, id)) {
            return Ok(());
        }
        // A failed disk may lack anything.
        let is_intact = !self.corrupted.or(self.lost_dirty_pages).contains(node);
        let copy = self.view.replica_logs.copy(node, id).filter(|copy| !copy.is_damaged);
        let Some(copy) = copy.filter(|_| is_intact) else { return Ok(()) };
        let ends = [log.next_offset(), log.producer_state().end_offset(), copy.end_offset()];
        if !log.is_ready() || ends != [now.log_end_offset; 3] {
            return Ok(());
        }
        self.tables_due.remove(&(node, id));
        let first = copy.entries.partition_point(|entry| entry.base_offset < now.log_start_offset);
        let tables = Tables {
            entries: &copy.entries[first..],
            epochs: log.epochs(),
            producers: log.producer_state(),
            aborted: &log.aborted_transactions(now.log_start_offset..now.log_end_offset),
        };
        let event = Event::Tables { node, id, tables: &tables };
        super::publish(&mut self.list, &self.subscribers, &event, &self.view)
    }
}
