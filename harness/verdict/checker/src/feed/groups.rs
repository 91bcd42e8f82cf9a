//! Passes the events of groups to [`crate::state::groups`] and [`crate::state::share_groups`], with
//! logs and records converted to the checker's own numbers.

use crate::Checker;
use crate::state::groups::Copied;
use crate::state::share_groups::Answered;
use model::history::{Event, LogRef, ReaderEvent, Session};

impl Checker {
    pub(crate) fn group_event(&mut self, event: &Event) {
        let (now_ms, now_ns) = (self.now_ms, self.now_ns);
        match event {
            Event::OffsetsInTransaction { session, transaction, reader, offsets } => {
                let offsets = self.by_number(offsets);
                self.groups.in_transaction(*session, *transaction, *reader, &offsets);
            }
            Event::Copied { id, log, offset, count } => {
                let log = self.log(*log);
                let output = self.records.slot(*id).0;
                if let Some(reader) = self.transactions.reader_in(id.session) {
                    self.groups.copied(
                        reader,
                        log,
                        Copied { offset: *offset, output, count: *count },
                    );
                }
            }
            Event::Joined { reader, generation, logs } => {
                let logs: Vec<u32> = logs.iter().map(|log| self.log(*log)).collect();
                self.groups.joined(*reader, *generation, &logs, now_ms);
            }
            Event::Processed { reader, log, from, to } => {
                let log = self.log(*log);
                self.groups.processed(*reader, log, *from, *to, now_ms);
            }
            Event::CommitBegan { reader, commit, offsets } => {
                let offsets = self.by_number(offsets);
                self.groups.commit_began(*reader, *commit, &offsets, now_ns);
            }
            Event::CommitEnded { reader, commit, ending, .. } => {
                self.groups.commit_ended(*reader, *commit, *ending, now_ns);
            }
            Event::CommittedSeen { group, log, offset, asked_mono_ns } => {
                let log = self.log(*log);
                if let Some(state) = self.groups.named(group, log) {
                    state.seen(*offset, *asked_mono_ns, now_ns);
                }
            }
            Event::GroupReset { group, log, .. } => {
                let log = self.log(*log);
                if let Some(state) = self.groups.named(group, log) {
                    state.reset();
                }
            }
            Event::ShareSubscribed { reader, group } => {
                self.share_groups.subscribed(*reader, group)
            }
            Event::Acquired { reader, log, broker, asked_mono_ns, ranges } => {
                let log = self.log(*log);
                let delivery = Answered { reader: *reader, broker: *broker, at_ns: now_ns };
                self.share_groups.acquired(log, delivery, *asked_mono_ns, ranges);
            }
            Event::AcknowledgeBegan { reader, log, broker, ranges } => {
                let log = self.log(*log);
                self.share_groups.acknowledge_began(*reader, log, *broker, ranges);
            }
            Event::AcknowledgeEnded { reader, log, error } => {
                let log = self.log(*log);
                self.share_groups.acknowledge_ended(*reader, log, error.is_none(), now_ns);
            }
            Event::ShareProgressSeen { group, log, start_offset, lag } => {
                let log = self.log(*log);
                self.share_groups.progress_seen(group, log, *start_offset, *lag);
            }
            _ => unreachable!("not of groups"),
        }
    }

    /// Handles the effect of a reader's own events on its group.
    pub(crate) fn member_event(&mut self, reader: Session, what: &ReaderEvent) {
        if let ReaderEvent::Seek { log, offset } = what {
            let log = self.log(*log);
            self.groups.moved(reader, log, *offset);
        }
    }

    fn by_number(&mut self, offsets: &[(LogRef, i64)]) -> Vec<(u32, i64)> {
        offsets.iter().map(|(log, offset)| (self.log(*log), *offset)).collect()
    }
}
