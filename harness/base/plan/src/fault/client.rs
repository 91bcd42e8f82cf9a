//! Faults on the run's own clients, and connections of clients that overload a broker.
//!
//! None of them stops a node's process. Faults on clients do not count as damage to a node.

use super::{FaultName, Value};
use crate::units::Millis;

/// A fault on the run's clients or its program, or a storm of connections to a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientFault {
    /// A producer is destroyed with requests in flight. Healed by starting a new producer.
    KillProducer,
    /// The driver process of a group member exits. Healed by starting a new process.
    KillConsumer,
    /// A group member stops polling; `grace` is the `max.poll.interval.ms` of its group. Healed by
    /// polling again.
    StallConsumer { grace: Millis },
    /// A second producer takes over the transactional id of a producer with an open transaction.
    /// Needs no healing.
    Fence,
    /// `sockets` connections to a broker are opened and held. Healed by closing them.
    ConnectionStorm { sockets: u16 },
    /// An instance of the plan's program does not run until the fault is healed.
    Program(Interruption),
}

/// How an instance of the plan's program is kept from running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interruption {
    Kill,
    /// It is killed if it still runs after `grace`.
    Terminate {
        grace: Millis,
    },
    Stall,
}

impl ClientFault {
    /// The fault without its parameters.
    pub fn name(self) -> FaultName {
        match self {
            ClientFault::KillProducer => FaultName::KillProducer,
            ClientFault::KillConsumer => FaultName::KillConsumer,
            ClientFault::StallConsumer { .. } => FaultName::StallConsumer,
            ClientFault::Fence => FaultName::Fence,
            ClientFault::ConnectionStorm { .. } => FaultName::ConnectionStorm,
            ClientFault::Program(Interruption::Kill) => FaultName::KillProgram,
            ClientFault::Program(Interruption::Terminate { .. }) => FaultName::TerminateProgram,
            ClientFault::Program(Interruption::Stall) => FaultName::StallProgram,
        }
    }

    /// Whether it targets clients of the workload instead of nodes.
    pub fn targets_clients(self) -> bool {
        match self {
            ClientFault::KillConsumer
            | ClientFault::KillProducer
            | ClientFault::StallConsumer { .. }
            | ClientFault::Fence
            | ClientFault::Program(_) => true,
            ClientFault::ConnectionStorm { .. } => false,
        }
    }

    /// How long it may take until it is confirmed, beyond the limit that applies to every fault.
    pub fn extra_confirm_ms(self) -> u64 {
        match self {
            // The launch command of a driver may have to delete a pod.
            ClientFault::KillProducer => 15_000,
            // By default, the member's session expires after 45 s.
            ClientFault::KillConsumer => 70_000,
            // After the grace, the group must still rebalance.
            ClientFault::StallConsumer { grace } => grace.0 + 10_000,
            // The transaction coordinator makes the second producer retry for some time.
            ClientFault::Fence => 10_000,
            // Connections wait while the broker's backlog is full.
            ClientFault::ConnectionStorm { .. } => 10_000,
            ClientFault::Program(Interruption::Terminate { grace }) => grace.0,
            ClientFault::Program(Interruption::Kill | Interruption::Stall) => 0,
        }
    }

    /// All parameters with their keys in a plan.
    pub fn parameters(self) -> Vec<(&'static str, Value)> {
        match self {
            ClientFault::KillConsumer | ClientFault::KillProducer | ClientFault::Fence => {
                Vec::new()
            }
            ClientFault::Program(Interruption::Kill | Interruption::Stall) => Vec::new(),
            ClientFault::StallConsumer { grace }
            | ClientFault::Program(Interruption::Terminate { grace }) => {
                vec![("grace", Value::Text(grace.to_string()))]
            }
            ClientFault::ConnectionStorm { sockets } => {
                vec![("sockets", Value::Number(sockets.into()))]
            }
        }
    }
}
