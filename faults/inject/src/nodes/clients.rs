//! The workload's clients, as faults on clients need them.

use plan::fault::client::Interruption;
use std::collections::BTreeMap;
use std::io;

/// No call waits. The states are what the clients observed, not what was requested of them.
pub trait Clients: Send {
    /// Ends the producer's session as soon as it has sends in flight. That session sends nothing
    /// more.
    fn kill_producer(&mut self, producer: &str) -> io::Result<()>;

    /// Starts a new session in place of the killed one.
    fn restart_producer(&mut self, producer: &str) -> io::Result<()>;

    fn producer(&self, producer: &str) -> io::Result<ProducerState>;

    /// Stalls the group member as soon as it has records to process. `member` outlives its
    /// sessions: if it has none yet, the first one is stalled.
    fn stall_member(&mut self, member: &str) -> io::Result<()>;

    /// Like a stall, which begins with the exit of the member's driver process.
    fn kill_member(&mut self, member: &str) -> io::Result<()>;

    fn resume_member(&mut self, member: &str) -> io::Result<()>;

    fn member(&self, member: &str) -> io::Result<MemberState>;

    /// Starts a second session with the client's transactional id as soon as the client has an open
    /// transaction. The client continues as before.
    fn fence(&mut self, client: &str) -> io::Result<()>;

    /// Withdraws the request, unless the second session has started.
    fn stop_fencing(&mut self, client: &str) -> io::Result<()>;

    fn fencing(&self, client: &str) -> io::Result<FencingState>;

    /// The instances of the plan's program.
    fn instances(&self) -> io::Result<&dyn Instances> {
        Err(io::Error::other("the plan has no program"))
    }
}

/// The instances of a program, `i1` and so on. No call waits.
pub trait Instances: Send + Sync {
    /// Keeps the instance from running, until it is released.
    fn interrupt(&self, instance: &str, how: Interruption) -> io::Result<()>;

    fn release(&self, instance: &str) -> io::Result<()>;

    fn state(&self, instance: &str) -> io::Result<InstanceState>;
}

/// As the kernel reports it, for all processes of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InstanceState {
    Running { processes: usize },
    Stopped { processes: usize },
    Exited { status: String },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProducerState {
    Active { session: u32 },
    Killed { session: u32, sends_in_flight: u64 },
}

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
    NotRequested,
    Requested,
    /// A second session has the id, and the first session has not used it since.
    Taken {
        first: u32,
    },
    /// The first session has used the id since. `error`: the fatal error that its client library
    /// reported.
    Used {
        first: u32,
        second: u32,
        error: Option<String>,
        /// Transactions committed with the id since, and the session of the last one.
        transactions: u64,
        last: u32,
    },
}
