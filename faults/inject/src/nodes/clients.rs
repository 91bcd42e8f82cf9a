//! The workload's clients, as faults on clients need them.

use plan::fault::client::Interruption;
use std::collections::BTreeMap;
use std::io;

/// No call waits. The states are what the clients observed, not what was requested of them.
pub trait Clients: Send {
    /// Ends the producer's session as soon as it has sends in flight. That session sends nothing
    /// more.
    ///
    /// # Errors
    /// The load has no such producer.
    fn kill_producer(&mut self, producer: &str) -> io::Result<()>;

    /// Starts a new session in place of the killed one.
    ///
    /// # Errors
    /// The load has no such producer.
    fn restart_producer(&mut self, producer: &str) -> io::Result<()>;

    /// The state of the producer's latest session.
    ///
    /// # Errors
    /// The load has no such producer, or it has no session that can be killed.
    fn producer(&self, producer: &str) -> io::Result<ProducerState>;

    /// Stalls the group member as soon as it has records to process. `member` outlives its
    /// sessions: if it has none yet, the first one is stalled.
    ///
    /// # Errors
    /// The group has no such member.
    fn stall_member(&mut self, member: &str) -> io::Result<()>;

    /// Like a stall, which begins with the exit of the member's driver process.
    ///
    /// # Errors
    /// The group has no such member.
    fn kill_member(&mut self, member: &str) -> io::Result<()>;

    /// Ends a stall or a kill of the member.
    ///
    /// # Errors
    /// The group has no such member.
    fn resume_member(&mut self, member: &str) -> io::Result<()>;

    /// The state of the member's latest session.
    ///
    /// # Errors
    /// The group has no such member, or the member has no session yet.
    fn member(&self, member: &str) -> io::Result<MemberState>;

    /// Starts a second session with the client's transactional id as soon as the client has an open
    /// transaction. The client continues as before.
    ///
    /// # Errors
    /// The client has no transactional id.
    fn fence(&mut self, client: &str) -> io::Result<()>;

    /// Withdraws the request, unless the second session has started.
    ///
    /// # Errors
    /// The client has no transactional id.
    fn stop_fencing(&mut self, client: &str) -> io::Result<()>;

    /// The progress of [`Clients::fence`] for this client.
    ///
    /// # Errors
    /// The client has no transactional id.
    fn fencing(&self, client: &str) -> io::Result<FencingState>;

    /// The instances of the plan's program.
    ///
    /// # Errors
    /// The plan has no program.
    fn instances(&self) -> io::Result<&dyn Instances> {
        Err(io::Error::other("the plan has no program"))
    }
}

/// The instances of a program, `i1` and so on. No call waits.
pub trait Instances: Send + Sync {
    /// Keeps the instance from running, until it is released.
    ///
    /// # Errors
    /// There is no such instance, or it is interrupted already.
    fn interrupt(&self, instance: &str, how: Interruption) -> io::Result<()>;

    /// Ends the interruption: a stalled instance continues, and an exited one is started again.
    ///
    /// # Errors
    /// There is no such instance, or its processes cannot be continued.
    fn release(&self, instance: &str) -> io::Result<()>;

    /// Whether the instance's processes run, are stopped or have exited.
    ///
    /// # Errors
    /// There is no such instance.
    fn state(&self, instance: &str) -> io::Result<InstanceState>;
}

/// As the kernel reports it, for all processes of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InstanceState {
    Running { processes: usize },
    Stopped { processes: usize },
    Exited { status: String },
}

/// Whether a producer's latest session sends, or was killed and has no successor yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProducerState {
    Active { session: u32 },
    Killed { session: u32, sends_in_flight: u64 },
}

/// What the latest session of a group member does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// It polls, and is assigned these partitions.
    Polling { session: u32, partitions: Vec<u32> },
    /// It has not polled since it joined, was resumed, or lost its partitions.
    Idle { session: u32 },
    /// It is stalled. Of the partitions that it had, `reassigned` has those that other members were
    /// assigned, by member.
    Stalled { session: u32, reassigned: BTreeMap<String, Vec<u32>>, not_reassigned: Vec<u32> },
}

/// The state of a transactional id that a second session was to take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FencingState {
    Idle,
    Requested,
    /// A second session has the id, and the first session has not used it since.
    Started {
        fenced: u32,
    },
    /// The first session has used the id since. `error`: the fatal error that its client library
    /// reported.
    Finished {
        fenced: u32,
        successor: u32,
        error: Option<String>,
        /// Transactions committed with the id since, and the session of the last one.
        transactions: u64,
        last_session: u32,
    },
}
