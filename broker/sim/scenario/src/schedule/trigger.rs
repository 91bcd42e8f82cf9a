//! What a fault waits for, and which messages it affects.

use super::{FaultTarget, is_default};
use serde::{Deserialize, Serialize};
use wire::api::{ApiSet, all, api_name};

/// An event that a fault can wait for. Each one has a node, which is then the target `same`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterEvent {
    ProcessStarted,
    ProcessEnded,
    BrokerFenced,
    BrokerUnfenced,
    /// A partition has a new leader: that broker.
    LeaderElected,
    /// A partition has lost its leader, or has another one: the former leader.
    LeaderReplaced,
    /// Another voter became the active controller.
    ControllerElected,
    /// A replica left an ISR.
    IsrShrunk,
    /// A replica joined an ISR.
    IsrExpanded,
    /// A leader sent AlterPartition.
    IsrChangeRequested,
    /// An ISR shrank to its leader.
    LeaderAlone,
    /// A replica became an eligible leader replica.
    ElrJoined,
    /// A replica joined `LastKnownElr`, after an unclean shutdown.
    LastKnownElrJoined,
    /// A reassignment added this replica.
    ReplicaAdded,
    /// A reassignment removed this replica.
    ReplicaRemoved,
    /// A broker has a new broker epoch.
    BrokerRegistered,
    /// The controller accepted the controlled shutdown of this broker.
    ShutdownBegan,
    /// A voter sent Vote.
    VoteRequested,
    /// A node began to write a vote or a new epoch.
    VoteWritten,
    /// A node began to truncate its metadata log.
    MetadataTruncated,
    /// A node is about to complete a snapshot of the metadata log.
    SnapshotWritten,
    /// A node sent FetchSnapshot.
    SnapshotRequested,
    /// The active controller has other voters; that is not committed yet.
    VotersChanged,
    /// A broker sent AllocateProducerIds.
    ProducerIdsRequested,
    /// A broker began to truncate the log of a partition.
    LogTruncated,
    /// A broker began to create the next segment of a partition.
    SegmentRolled,
    /// A broker began to delete a segment of a partition.
    SegmentDeleted,
    /// A broker began to replace segments by a compacted one.
    SegmentsCompacted,
    /// A broker began to replace a log by its copy in another log directory.
    ReplicaMoved,
    /// A broker began to write the leader epochs of a partition.
    EpochsWritten,
    /// A broker began to write recovery points, high watermarks or other offsets of its logs.
    CheckpointWritten,
    /// This broker is the new leader of a partition of an internal topic, and has to load it.
    CoordinatorElected,
    /// A broker began to append to `__consumer_offsets`, as leader or follower.
    GroupStateWritten,
    /// The same for `__transaction_state`.
    TransactionStateWritten,
    /// The same for `__share_group_state`.
    ShareStateWritten,
    /// A coordinator received JoinGroup.
    MemberJoining,
    /// A coordinator received SyncGroup.
    MemberSyncing,
    /// A broker received InitProducerId.
    ProducerInitializing,
    /// The leader of a partition sent AddPartitionsToTxn (KIP-890).
    TransactionVerifying,
    /// A coordinator received TxnOffsetCommit.
    OffsetsInTransaction,
    /// A coordinator received EndTxn.
    TransactionEnding,
    /// A coordinator sent WriteTxnMarkers.
    MarkersSent,
}

/// Requests or responses of one API, on the links of a node, whichever side opened the connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Messages {
    /// `None`: all nodes.
    #[serde(rename = "whom", default, skip_serializing_if = "Option::is_none")]
    pub target: Option<FaultTarget>,
    #[serde(default, skip_serializing_if = "Peers::is_all")]
    pub peers: Peers,
    /// Kafka's name as in plans, in lower case with hyphens: `produce`, `broker-heartbeat`.
    pub api: String,
    /// How many messages are affected at most; 0: all, for as long as the fault lasts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub messages: u64,
    /// By how much a delayed message is late.
    #[serde(default, skip_serializing_if = "is_default")]
    pub delay_ms: u64,
}

/// The other side of the links.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Peers {
    #[default]
    All,
    Nodes,
    Clients,
}

impl Peers {
    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde asks for a reference")]
    fn is_all(&self) -> bool {
        *self == Peers::All
    }
}

impl Messages {
    /// The key of the API. `None`: no node serves an API with this name.
    pub fn api_key(&self) -> Option<i16> {
        let served = [ApiSet::Broker, ApiSet::Controller].into_iter().flat_map(all);
        served.map(|(key, _)| *key).find(|key| hyphenated(api_name(*key)) == self.api)
    }
}

/// `BrokerHeartbeat` as `broker-heartbeat`.
fn hyphenated(name: &str) -> String {
    let mut hyphenated = String::with_capacity(name.len() + 4);
    for (index, letter) in name.char_indices() {
        if letter.is_ascii_uppercase() && index > 0 {
            hyphenated.push('-');
        }
        hyphenated.push(letter.to_ascii_lowercase());
    }
    hyphenated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn apis_have_their_names_in_plans() {
        let mut served = 0;
        for api in plan::fault::link::names::APIS {
            let name = api.name.to_owned();
            let messages =
                Messages { target: None, peers: Peers::All, api: name, messages: 0, delay_ms: 0 };
            assert!(messages.api_key().is_none_or(|key| key == api.key), "{}", api.name);
            served += usize::from(messages.api_key().is_some());
        }
        assert!(served > 20, "{served}");
    }
}
