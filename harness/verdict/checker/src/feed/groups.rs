//! Passes the events of groups to [`crate::state::groups`] and [`crate::state::share_groups`], with
//! logs and records converted to the checker's own numbers.

use crate::Checker;
use crate::state::groups::Copied;
use crate::state::share_groups::Response;
use model::history::{Event, LogRef, ReaderEvent, Session};

impl Checker {
    pub(crate) fn feed_group_event(&mut self, event: &Event) {
        let (now_ms, now_ns) = (self.now_ms, self.now_ns);
        match event {
            Event::OffsetsInTransaction { session, transaction, reader, offsets } => {
                let offsets = self.index_logs(offsets);
                self.groups.add_pending_offsets(*session, *transaction, *reader, &offsets);
            }
            Event::Copied { id, log, offset, count } => {
                let log = self.ensure_log(*log);
                let output = self.records.ensure_slot(*id).0;
                if let Some(reader) = self.transactions.reader_in(id.session) {
                    let copied = Copied { offset: *offset, output, count: *count };
                    self.groups.add_copy(reader, log, copied);
                }
            }
            Event::Joined { reader, generation, logs } => {
                let logs: Vec<u32> = logs.iter().map(|log| self.ensure_log(*log)).collect();
                self.groups.add_assignment(*reader, *generation, &logs, now_ms);
            }
            Event::Processed { reader, log, from, to } => {
                let log = self.ensure_log(*log);
                self.groups.add_processed(*reader, log, *from, *to, now_ms);
            }
            Event::CommitBegan { reader, commit, offsets } => {
                let offsets = self.index_logs(offsets);
                self.groups.begin_commit(*reader, *commit, &offsets, now_ns);
            }
            Event::CommitEnded { reader, commit, ending, .. } => {
                self.groups.end_commit(*reader, *commit, *ending, now_ns);
            }
            Event::CommittedSeen { group, log, offset, asked_mono_ns } => {
                let log = self.ensure_log(*log);
                if let Some(state) = self.groups.ensure_log_by_name(group, log) {
                    state.check_committed(*offset, *asked_mono_ns, now_ns);
                }
            }
            Event::GroupReset { group, log, .. } => {
                let log = self.ensure_log(*log);
                if let Some(state) = self.groups.ensure_log_by_name(group, log) {
                    state.reset();
                }
            }
            Event::ShareSubscribed { reader, group } => {
                self.share_groups.add_member(*reader, group)
            }
            Event::Acquired { reader, log, broker, asked_mono_ns, ranges } => {
                let log = self.ensure_log(*log);
                let delivery = Response { reader: *reader, broker: *broker, at_ns: now_ns };
                self.share_groups.add_delivery(log, delivery, *asked_mono_ns, ranges);
            }
            Event::AcknowledgeBegan { reader, log, broker, ranges } => {
                let log = self.ensure_log(*log);
                self.share_groups.begin_acknowledge(*reader, log, *broker, ranges);
            }
            Event::AcknowledgeEnded { reader, log, error } => {
                let log = self.ensure_log(*log);
                self.share_groups.end_acknowledge(*reader, log, error.is_none(), now_ns);
            }
            Event::ShareProgressSeen { group, log, start_offset, lag } => {
                let log = self.ensure_log(*log);
                self.share_groups.set_progress(group, log, *start_offset, *lag);
            }
            _ => unreachable!("not of groups"),
        }
    }

    /// Handles the effect of a reader's own events on its group.
    pub(crate) fn feed_member_event(&mut self, reader: Session, what: &ReaderEvent) {
        if let ReaderEvent::Seek { log, offset } = what {
            let log = self.ensure_log(*log);
            self.groups.add_seek(reader, log, *offset);
        }
    }

    /// Replaces each log with its index.
    fn index_logs(&mut self, offsets: &[(LogRef, i64)]) -> Vec<(u32, i64)> {
        offsets.iter().map(|(log, offset)| (self.ensure_log(*log), *offset)).collect()
    }
}
