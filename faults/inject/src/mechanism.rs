//! How each fault is injected, confirmed, healed, and confirmed to have ended.
//!
//! To add a mechanism: a file that implements [`Mechanism`], and a row in the table of
//! [`Mechanisms`]. To add a fault to one that exists: its variant in that row. The compiler asks
//! for every fault of the catalogue.

mod clients;
mod clocks;
mod cuts;
mod disk_faults;
#[cfg(test)]
mod fake_nodes;
mod hooks;
mod limits;
pub mod links;
mod processes;
mod replacement;
mod restart;
mod store;
mod topic;
mod voters;

use crate::nodes::Nodes;
use crate::probe::ProbeResult;
use crate::process::Process;
use crate::undo::UndoLog;
use clients::connection_storms::ConnectionStorms;
use clients::consumer_stalls::ConsumerStalls;
use clients::fencing::Fencing;
use clients::interruptions::Interruptions;
use clients::producer_sessions::ProducerSessions;
use clocks::Clocks;
use cuts::Cuts;
use disk_faults::DiskFaults;
pub(crate) use hooks::Hooks;
use limits::Limits;
pub(crate) use links::ProxyCuts;
use links::{Holds, Links};
use model::evidence::List;
use model::random::Random;
use plan::fault::Fault;
use plan::fault::client::ClientFault;
use plan::fault::link::Link;
use plan::fault::store::StoreFault;
use plan::target::Peer;
use processes::Processes;
pub use processes::file_damage::log_dirs;
use replacement::Replacements;
use std::fmt::Debug;
use std::io;
use store::StoreRequests;
use store::lost_objects::LostObjects;
pub use topic::PermanentChange;
use topic::TopicChanges;
use voters::VoterChanges;

/// What a mechanism works on.
pub(crate) struct Context<'a> {
    pub nodes: &'a mut dyn Nodes,
    /// The fault that ended the target's process and will start it again when it is healed.
    pub kept_down_by: Option<u32>,
}

/// Carries out one kind of faults, and keeps their state. A fault is identified by its id and its
/// target: a node, the topic or a partition of it, or a client.
///
/// No call waits: a probe that cannot tell yet returns an error, and is called again.
pub(crate) trait Mechanism: Debug {
    fn inject(
        &mut self,
        fault_id: u32,
        target: &str,
        fault: Fault,
        peers: &[Peer],
        context: &mut Context<'_>,
    ) -> io::Result<()>;

    /// Measures whether the fault is in effect; an error if it was not injected.
    fn probe_effect(
        &mut self,
        fault_id: u32,
        target: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult;

    /// Applies a fault that has a rhythm again (`on`), or lifts it until the next pulse.
    fn pulse(
        &mut self,
        _fault_id: u32,
        _target: &str,
        _on: bool,
        _context: &mut Context<'_>,
    ) -> io::Result<()> {
        Ok(())
    }

    /// Undoes the fault. Called again after an error; does nothing if the fault was not injected.
    fn heal(&mut self, fault_id: u32, target: &str, context: &mut Context<'_>) -> io::Result<()>;

    /// Measures whether the fault has ended; `nothing_to_undo` if it was not injected.
    fn probe_cleared(
        &mut self,
        fault_id: u32,
        target: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult;
}

/// A row for each mechanism: its state, and the faults that it carries out.
macro_rules! mechanisms {
    (
        new($undo:ident, $seed:ident);
        $($field:ident: $mechanism:ty = $new:expr => $faults:pat,)*
    ) => {
        #[derive(Debug)]
        pub(crate) struct Mechanisms {
            $(pub $field: $mechanism,)*
        }

        impl Mechanisms {
            /// `seed`: of the random choices of faults on disks and files.
            pub fn new($undo: UndoLog, $seed: u64) -> Mechanisms {
                Mechanisms { $($field: $new,)* }
            }

            pub fn for_fault(&mut self, fault: Fault) -> &mut dyn Mechanism {
                match fault {
                    $($faults => &mut self.$field,)*
                }
            }
        }
    };
}

mechanisms! {
    new(undo, seed);
    processes: Processes = Processes::new(undo, seed) =>
        Fault::Kill | Fault::Terminate { .. } | Fault::Upgrade { .. } | Fault::Stall
        | Fault::Stutter { .. } | Fault::CrashLoop { .. } | Fault::Wipe | Fault::PowerLoss
        | Fault::TornWrite { .. } | Fault::BitFlip { .. } | Fault::TruncateTail { .. }
        | Fault::OldSnapshot,
    replacements: Replacements = Replacements::default() => Fault::ReplaceBroker,
    disk_faults: DiskFaults = DiskFaults::new(seed) =>
        Fault::IoError { .. } | Fault::FsyncError { .. } | Fault::LogDirOffline { .. }
        | Fault::Slow { .. } | Fault::Full,
    limits: Limits = Limits::default() => Fault::CpuLimit { .. } | Fault::MemoryLimit { .. },
    cuts: Cuts = Cuts::default() =>
        Fault::Cut(_) | Fault::Isolate { .. } | Fault::Flap { .. } | Fault::Split { .. },
    holds: Holds = Holds::default() =>
        Fault::Link(Link::HoldRequest { .. } | Link::HoldResponse { .. }),
    links: Links = Links::default() => Fault::Link(_),
    clocks: Clocks = Clocks::default() => Fault::Clock(_),
    topic: TopicChanges = TopicChanges::default() => Fault::Topic(_),
    lost_objects: LostObjects = LostObjects::default() => Fault::Store(StoreFault::LoseObject),
    store_requests: StoreRequests = StoreRequests::default() => Fault::Store(_),
    voters: VoterChanges = VoterChanges::default() => Fault::Voter(_),
    producer_sessions: ProducerSessions = ProducerSessions::default() =>
        Fault::Client(ClientFault::KillProducer),
    consumer_stalls: ConsumerStalls = ConsumerStalls::default() =>
        Fault::Client(ClientFault::StallConsumer { .. } | ClientFault::KillConsumer),
    fencing: Fencing = Fencing::default() => Fault::Client(ClientFault::Fence),
    interruptions: Interruptions = Interruptions::default() =>
        Fault::Client(ClientFault::Program(_)),
    connection_storms: ConnectionStorms = ConnectionStorms::default() =>
        Fault::Client(ClientFault::ConnectionStorm { .. }),
}

/// As the cause of an error: the fault has had an effect other than the confirmed one.
#[derive(Debug)]
pub(crate) struct Refuted(pub String);

impl std::fmt::Display for Refuted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refuted {}

/// The error of a mechanism for a fault that the table gives to another one.
pub(crate) fn not_carried_out_here(fault: Fault) -> io::Error {
    io::Error::other(format!(
        "`{fault}` is assigned to the wrong mechanism; this is a defect of highwater"
    ))
}

/// The error of healing while the killed process has not exited yet; healing is tried again.
fn still_running(process: &Process) -> io::Error {
    io::Error::other(format!("pid {} has not exited yet", process.pid))
}

/// Broker ids as evidence has them.
fn numbers(ids: &[i32]) -> List<i32> {
    List(ids.to_vec())
}

/// The seed of the random choices of one fault on one node.
fn seed_of(seed: u64, fault_id: u32, node: &str) -> u64 {
    Random::for_faults(seed, &format!("inject/{fault_id}/{node}")).next()
}
