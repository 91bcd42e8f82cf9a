//! A slot for one member of a group. Successive members use the same slot; faults stall the current
//! one through it.
//!
//! Guarantees: the state is what the member itself has observed, so a stalled member may have been
//! removed from its group without knowing it. A member stalls between processing and commit (or
//! commit and processing), so that the next owner of its partitions finds work half done.

use super::thread::{MemberCommand, MemberCommandCell};
use model::history::Session;
use running_time::Instant;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How often a stalled member checks whether it may continue.
const STALL_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Shared by the slot's members and the fault injector.
#[derive(Clone, Debug, Default)]
pub struct MemberSlot(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    stall: AtomicBool,
    /// The stall begins with the exit of the driver.
    kill: AtomicBool,
    member: Mutex<Option<GroupMember>>,
    /// By partition: the offset after the last record that any member in this slot received, or
    /// committed if it uses transactions.
    positions: Mutex<BTreeMap<u32, i64>>,
}

/// The member in a slot, as it has observed itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    pub session: Session,
    pub state: MemberState,
    /// The partitions assigned to it, as far as it knows. A member of a share group knows only
    /// those of its last records.
    pub partitions: Vec<u32>,
    /// In a share group: when it received these records.
    pub last_received_at: Option<Instant>,
}

/// Whether a member polls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// It has not polled since it started or since it was stalled, or it knows that its assignment
    /// is lost.
    Joining,
    Polling,
    /// It neither polls nor processes.
    Stalled,
}

impl MemberSlot {
    /// The current member stalls as soon as it processes records.
    pub fn stall(&self) {
        self.0.stall.store(true, Ordering::Relaxed);
    }

    /// Like a stall, but the member's driver exits. After it, a new process joins the group.
    pub fn kill(&self) {
        self.0.kill.store(true, Ordering::SeqCst);
        self.0.stall.store(true, Ordering::SeqCst);
    }

    pub(crate) fn is_killed(&self) -> bool {
        self.0.kill.load(Ordering::SeqCst)
    }

    /// Ends a stall or a kill, or withdraws one that has not begun.
    pub fn resume(&self) {
        self.0.stall.store(false, Ordering::Relaxed);
        self.0.kill.store(false, Ordering::SeqCst);
    }

    /// Whether a stall or a kill is requested. The member may not have stalled yet.
    pub fn is_stalled(&self) -> bool {
        self.0.stall.load(Ordering::SeqCst)
    }

    /// The current member; `None`: there was none yet.
    pub fn member(&self) -> Option<GroupMember> {
        self.0.member.lock().expect("no holder of this lock panics").clone()
    }

    /// By partition: the offset after the last record that any member in this slot received, or
    /// committed if it uses transactions.
    pub fn positions(&self) -> BTreeMap<u32, i64> {
        self.0.positions.lock().expect("no holder of this lock panics").clone()
    }

    pub(crate) fn set_position(&self, partition: u32, next: i64) {
        let mut positions = self.0.positions.lock().expect("no holder of this lock panics");
        let highest = positions.entry(partition).or_insert(next);
        *highest = next.max(*highest);
    }

    /// A new member takes the slot.
    pub(crate) fn joined(&self, session: Session) {
        let member = GroupMember {
            session,
            state: MemberState::Joining,
            partitions: Vec::new(),
            last_received_at: None,
        };
        *self.0.member.lock().expect("no holder of this lock panics") = Some(member);
    }

    pub(crate) fn set_partitions(&self, partitions: Vec<u32>) {
        if let Some(member) = &mut *self.0.member.lock().expect("no holder of this lock panics") {
            member.partitions = partitions;
        }
    }

    /// A member of a share group has received records of these partitions.
    pub(crate) fn set_received(&self, partitions: Vec<u32>) {
        if let Some(member) = &mut *self.0.member.lock().expect("no holder of this lock panics") {
            (member.partitions, member.last_received_at) = (partitions, Some(Instant::now()));
            member.state = MemberState::Polling;
        }
    }

    pub(crate) fn set_state(&self, state: MemberState) {
        if let Some(member) = &mut *self.0.member.lock().expect("no holder of this lock panics") {
            member.state = state;
        }
    }

    /// Blocks while the slot is stalled, unless the member has to leave or to crash.
    pub(crate) fn wait_while_stalled(&self, command: &MemberCommandCell) {
        if !self.is_stalled() {
            return;
        }
        self.set_state(MemberState::Stalled);
        while self.is_stalled() && command.get() == MemberCommand::Run {
            std::thread::park_timeout(STALL_POLL_INTERVAL);
        }
        self.set_state(MemberState::Joining);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_stalls_until_it_is_resumed_and_reports_that() {
        let slot = MemberSlot::default();
        assert_eq!(slot.member(), None);
        slot.joined(Session(7));
        slot.set_partitions(vec![0, 2]);
        slot.set_state(MemberState::Polling);
        let command = MemberCommandCell::new();
        slot.wait_while_stalled(&command);
        let polling = GroupMember {
            session: Session(7),
            state: MemberState::Polling,
            partitions: vec![0, 2],
            last_received_at: None,
        };
        assert_eq!(slot.member(), Some(polling.clone()), "there was no request to stall");
        slot.stall();
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| slot.wait_while_stalled(&command));
            while slot.member().is_none_or(|member| member.state != MemberState::Stalled) {
                std::thread::yield_now();
            }
            assert!(!thread.is_finished());
            slot.resume();
        });
        assert_eq!(slot.member(), Some(GroupMember { state: MemberState::Joining, ..polling }));
        slot.joined(Session(9));
        assert_eq!(slot.member().map(|member| member.partitions), Some(Vec::new()));
    }

    #[test]
    fn a_member_that_has_to_leave_does_not_stall() {
        let (slot, command) = (MemberSlot::default(), MemberCommandCell::new());
        slot.joined(Session(1));
        slot.stall();
        command.set(MemberCommand::Leave);
        slot.wait_while_stalled(&command);
        assert!(slot.is_stalled(), "the next member in this slot will stall");
    }
}
