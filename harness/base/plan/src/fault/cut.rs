//! The parameters of network cuts: which packets are affected, and what happens to them.

use super::{FaultName, Value};
use crate::units::Millis;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The direction of the affected packets, as seen from the target nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    #[default]
    Both,
    /// Packets from the peers to the target nodes.
    In,
    /// Packets from the target nodes to the peers.
    Out,
}

impl Direction {
    /// The value of `direction` in plans.
    pub fn as_str(self) -> &'static str {
        match self {
            Direction::Both => "both",
            Direction::In => "in",
            Direction::Out => "out",
        }
    }

    /// Whether packets from the peers are affected.
    pub fn includes_in(self) -> bool {
        self != Direction::Out
    }

    /// Whether packets to the peers are affected.
    pub fn includes_out(self) -> bool {
        self != Direction::In
    }
}

/// What happens to an affected packet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PacketAction {
    /// It disappears; the sender retransmits it.
    #[default]
    Drop,
    /// TCP packets get a reset: connections break, and new ones are refused at once.
    Reject,
}

impl PacketAction {
    /// The value of `how` in plans.
    pub fn as_str(self) -> &'static str {
        match self {
            PacketAction::Drop => "drop",
            PacketAction::Reject => "reject",
        }
    }
}

/// Which connections are affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Connections {
    #[default]
    All,
    /// Connections from before the cut. New ones work.
    Established,
    /// Attempts to connect. Existing connections continue.
    New,
}

impl Connections {
    /// The value of `connections` in plans.
    pub fn as_str(self) -> &'static str {
        match self {
            Connections::All => "all",
            Connections::Established => "established",
            Connections::New => "new",
        }
    }
}

/// Which packets a network fault affects, and how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    pub direction: Direction,
    pub how: PacketAction,
    pub connections: Connections,
}

impl Cut {
    pub(super) fn name(self) -> FaultName {
        FaultName::Cut
    }

    pub(super) fn parameters(self) -> Vec<(&'static str, Value)> {
        let Cut { direction, how, connections } = self;
        vec![
            ("direction", direction.into()),
            ("how", how.into()),
            ("connections", connections.into()),
        ]
    }
}

/// What cuts the network of a cluster that highwater starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CutMechanism {
    /// nftables, in a network namespace for each node.
    PacketFilter,
    /// A proxy in front of every listener.
    Proxy,
}

impl CutMechanism {
    /// The name in evidence and reports.
    pub fn name(self) -> &'static str {
        match self {
            CutMechanism::PacketFilter => "packet filter",
            CutMechanism::Proxy => "proxy",
        }
    }
}

/// The times of a fault that is switched on and off in alternation while it is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DutyCycle {
    pub on: Millis,
    pub off: Millis,
}
