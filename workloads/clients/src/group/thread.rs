//! The thread of a group member, and the commands that end it.

use crate::librdkafka::watchdog;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::thread::JoinHandle;

/// The most empty polls of a member that is to crash during its work: while its group rebalances,
/// it has none.
const LAST_POLLS_MAX: u32 = 100;

/// What a member's thread is to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberCommand {
    Run,
    /// Leave the group, with a last commit if the member commits after processing.
    Leave,
    /// End between processing and commit, or between commit and processing, as a process that
    /// crashes.
    Crash,
}

/// The current command, shared between threads.
pub(crate) struct MemberCommandCell(AtomicU8);

impl MemberCommandCell {
    pub(crate) fn new() -> MemberCommandCell {
        MemberCommandCell(AtomicU8::new(MemberCommand::Run as u8))
    }

    pub(crate) fn set(&self, command: MemberCommand) {
        self.0.store(command as u8, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> MemberCommand {
        match self.0.load(Ordering::Relaxed) {
            0 => MemberCommand::Run,
            1 => MemberCommand::Leave,
            _ => MemberCommand::Crash,
        }
    }
}

/// A running group member.
pub struct RunningMember {
    command: Arc<MemberCommandCell>,
    thread: JoinHandle<()>,
}

impl RunningMember {
    pub(crate) fn spawn(
        name: String,
        work: impl FnOnce(Arc<MemberCommandCell>) + Send + 'static,
    ) -> RunningMember {
        let command = Arc::new(MemberCommandCell::new());
        let shared = command.clone();
        let thread = std::thread::Builder::new()
            .name(name)
            .spawn(move || work(shared))
            .expect("the operating system refused a thread");
        RunningMember { command, thread }
    }

    /// Requests that it leaves, with a last commit if it commits after processing. Does not wait.
    pub fn leave(&self) {
        self.command.set(MemberCommand::Leave);
    }

    /// Requests that it ends between processing and commit, as in a crash. Does not wait.
    pub fn leave_without_commit(&self) {
        self.command.set(MemberCommand::Crash);
    }

    /// Waits until its thread has ended. A thread that is blocked by a deadlocked library is
    /// abandoned.
    ///
    /// # Errors
    /// The thread has panicked.
    pub fn join(self) -> std::thread::Result<()> {
        watchdog::join(self.thread)
    }
}

/// Calls `work` until the member is to leave or to crash. Returns that command; `None`: `work`
/// returned `Break`.
///
/// A crash has to leave work half done. So this keeps calling `work`, with `true`, until it had
/// records that this member owns, or there were too many empty polls. `work` returns whether it had
/// such records.
pub(crate) fn run_until_stopped(
    command: &MemberCommandCell,
    mut work: impl FnMut(bool) -> ControlFlow<(), bool>,
) -> Option<MemberCommand> {
    let mut polls_left = LAST_POLLS_MAX;
    loop {
        let now = command.get();
        if now == MemberCommand::Leave || polls_left == 0 {
            return Some(now);
        }
        let crashes = now == MemberCommand::Crash;
        let ControlFlow::Continue(worked) = work(crashes) else { return None };
        if crashes {
            polls_left = if worked { 0 } else { polls_left - 1 };
        }
    }
}
