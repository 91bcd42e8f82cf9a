//! Notes when a consumer group gave a partition to a member.

use model::history::{Event, LogRef, ReaderEvent, Session};
use model::settings::ConsumerSettings;
use std::collections::{BTreeMap, BTreeSet};

/// A member got a partition that it did not have just before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub log: LogRef,
    /// When the member before gave it up; `None`: it did not, or there was none.
    pub revoked_ms: Option<u64>,
    pub assigned_ms: u64,
}

#[derive(Clone, Copy, PartialEq)]
enum Owner {
    Member(Session),
    Revoked { at_ms: u64 },
}

#[derive(Default)]
pub(super) struct Assignments {
    members: BTreeSet<Session>,
    owners: BTreeMap<LogRef, Owner>,
    /// In the order of time.
    pub all: Vec<Assignment>,
    /// The settings of the first group member, or else of the first reader.
    pub consumer: Option<ConsumerSettings>,
}

impl Assignments {
    pub fn feed(&mut self, now_ms: u64, event: &Event) {
        match event {
            Event::ConsumerOpened { session, settings, .. } => {
                let is_member = settings.group.is_some();
                if self.consumer.is_none() || is_member && self.members.is_empty() {
                    self.consumer = Some(settings.clone());
                }
                self.members.extend(is_member.then_some(*session));
            }
            Event::Reader { reader, what, .. } if self.members.contains(reader) => match what {
                ReaderEvent::Assigned { logs } => {
                    logs.iter().for_each(|(log, _)| self.assign(*log, *reader, now_ms));
                }
                ReaderEvent::Revoked { logs } => {
                    logs.iter().for_each(|log| self.revoke(*log, *reader, now_ms));
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn assign(&mut self, log: LogRef, member: Session, now_ms: u64) {
        let revoked_ms = match self.owners.insert(log, Owner::Member(member)) {
            // The event lists the whole assignment, also the partitions that the member keeps.
            Some(Owner::Member(before)) if before == member => return,
            Some(Owner::Revoked { at_ms }) => Some(at_ms),
            Some(Owner::Member(_)) | None => None,
        };
        self.all.push(Assignment { log, revoked_ms, assigned_ms: now_ms });
    }

    /// Ignores a member that is no longer the owner: a stalled one gives up its partitions when
    /// others have them already.
    fn revoke(&mut self, log: LogRef, member: Session, now_ms: u64) {
        if self.owners.get(&log) == Some(&Owner::Member(member)) {
            self.owners.insert(log, Owner::Revoked { at_ms: now_ms });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::history::TOPIC;

    #[test]
    fn only_a_change_of_the_owner_is_an_assignment() {
        let log = LogRef { topic: TOPIC, partition: 0 };
        let (first, second) = (Session(1), Session(2));
        let mut assignments = Assignments::default();
        assignments.assign(log, first, 10);
        assignments.assign(log, first, 20);
        assignments.assign(log, second, 30);
        assignments.revoke(log, first, 40);
        assignments.revoke(log, second, 50);
        assignments.assign(log, second, 60);
        let times = assignments.all.iter().map(|new| (new.revoked_ms, new.assigned_ms));
        assert_eq!(Vec::from_iter(times), [(None, 10), (None, 30), (Some(50), 60)]);
    }
}
