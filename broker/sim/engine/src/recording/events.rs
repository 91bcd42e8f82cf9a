//! Finds the events that faults can wait for in the requests and storage operations of nodes. Those
//! in the committed metadata come from the `observer`.
//!
//! Guarantee: a storage operation is an event when it is submitted, so that a fault without a delay
//! interrupts it.

use invariants::is_end_of_move;
use log::io::{FileId, IoOp};
use rustc_hash::FxHashMap;
use scenario::ClusterEvent;
use wire::api::key;
use wire::names::{
    CLUSTER_METADATA_TOPIC, CONSUMER_OFFSETS_TOPIC, SHARE_GROUP_STATE_TOPIC,
    TRANSACTION_STATE_TOPIC,
};

/// The event of the node that sends the request with these first bytes.
pub fn of_sent(request: &[u8]) -> Option<ClusterEvent> {
    Some(match i16::from_be_bytes(*request.first_chunk()?) {
        key::ALTER_PARTITION => ClusterEvent::IsrChangeRequested,
        key::VOTE => ClusterEvent::VoteRequested,
        key::FETCH_SNAPSHOT => ClusterEvent::SnapshotRequested,
        key::ALLOCATE_PRODUCER_IDS => ClusterEvent::ProducerIdsRequested,
        key::ADD_PARTITIONS_TO_TXN => ClusterEvent::TransactionVerifying,
        key::WRITE_TXN_MARKERS => ClusterEvent::MarkersSent,
        _ => return None,
    })
}

/// The event of the node that receives this request.
pub fn of_received(request: &[u8]) -> Option<ClusterEvent> {
    Some(match i16::from_be_bytes(*request.first_chunk()?) {
        key::JOIN_GROUP => ClusterEvent::MemberJoining,
        key::SYNC_GROUP => ClusterEvent::MemberSyncing,
        key::INIT_PRODUCER_ID => ClusterEvent::ProducerInitializing,
        key::TXN_OFFSET_COMMIT => ClusterEvent::OffsetsInTransaction,
        key::END_TXN => ClusterEvent::TransactionEnding,
        _ => return None,
    })
}

/// The open segments, by node and file.
#[derive(Default)]
pub struct StorageEvents(FxHashMap<(u16, FileId), Segment>);

/// The events of the operations on a segment.
struct Segment {
    appended: Option<ClusterEvent>,
    truncated: ClusterEvent,
}

impl Segment {
    fn at(path: &str) -> Segment {
        let internal = [
            (CONSUMER_OFFSETS_TOPIC, ClusterEvent::GroupStateWritten),
            (TRANSACTION_STATE_TOPIC, ClusterEvent::TransactionStateWritten),
            (SHARE_GROUP_STATE_TOPIC, ClusterEvent::ShareStateWritten),
        ];
        let appended = internal.into_iter().find(|(topic, _)| path.contains(topic));
        let truncated = match path.contains(CLUSTER_METADATA_TOPIC) {
            true => ClusterEvent::MetadataTruncated,
            false => ClusterEvent::LogTruncated,
        };
        Segment { appended: appended.map(|(_, event)| event), truncated }
    }
}

impl StorageEvents {
    /// The event of the node that submits this operation.
    pub fn of(&mut self, node: u16, op: &IoOp) -> Option<ClusterEvent> {
        match op {
            IoOp::Open { file, path, create } if path.ends_with(".log") => {
                self.0.insert((node, *file), Segment::at(path));
                let is_next = *create && !path.ends_with("/00000000000000000000.log");
                (is_next && !path.contains(CLUSTER_METADATA_TOPIC))
                    .then_some(ClusterEvent::SegmentRolled)
            }
            // The next process uses the same ids for other files.
            IoOp::Open { file, .. } => {
                self.0.remove(&(node, *file));
                None
            }
            IoOp::Append { file, .. } => self.0.get(&(node, *file))?.appended,
            IoOp::Truncate { file, .. } => Some(self.0.get(&(node, *file))?.truncated),
            IoOp::Rename { from, to } if is_end_of_move(from, to) => {
                Some(ClusterEvent::ReplicaMoved)
            }
            IoOp::Rename { to: path, .. } | IoOp::Replace { path, .. } => of_new_name(path),
            _ => None,
        }
    }
}

fn of_new_name(path: &str) -> Option<ClusterEvent> {
    let endings: &[(&str, ClusterEvent)] = match path.contains(CLUSTER_METADATA_TOPIC) {
        true => &[
            ("quorum-state", ClusterEvent::VoteWritten),
            (".checkpoint", ClusterEvent::SnapshotWritten),
        ],
        false => &[
            (".log.deleted", ClusterEvent::SegmentDeleted),
            (".log.swap", ClusterEvent::SegmentsCompacted),
            ("leader-epoch-checkpoint", ClusterEvent::EpochsWritten),
            ("-offset-checkpoint", ClusterEvent::CheckpointWritten),
        ],
    };
    endings.iter().find(|(ending, _)| path.ends_with(ending)).map(|(_, event)| *event)
}
