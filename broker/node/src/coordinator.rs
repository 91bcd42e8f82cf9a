//! What the coordinators of groups, transactions and share partitions have in common.
//!
//! A coordinator owns the partitions of its internal topic that this broker leads. Its state is what their records say: it changes when a
//! record is committed, and a new leader reads all of them first ([`reader`]).

pub mod reader;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::iter::{Peekable, from_fn};

use uuid::Uuid;
use wire::batch::Batch;
use wire::error::ErrorCode;
use wire::names::coordinator_partition;

use crate::context::{Context, Request, RequestId, TopicPartitionId};
use crate::replica::ReplicaManager;

/// The first tag of each component that appends to or reads partitions, so that none takes another one's results for its own.
pub mod first_tag {
    pub const GROUPS: u64 = 1;
    pub const SHARE_READS: u64 = 1 << 59;
    pub const SHARE_STATES: u64 = 1 << 60;
    pub const TRANSACTIONS: u64 = 1 << 61;
    pub const END_MARKERS: u64 = 1 << 62;
}

/// Keys and values in one batch of independent records: batches have a size limit.
pub const BATCH_BYTES: usize = 256 << 10;

/// The next records that fit into a batch with `bytes_max`: at least one, unless none is left.
pub fn next_part<T>(
    records: &mut Peekable<impl Iterator<Item = T>>,
    bytes_max: usize,
    size_of: impl Fn(&T) -> usize,
) -> Vec<T> {
    let (mut bytes, mut is_first) = (0, true);
    let mut fits = |record: &T| {
        bytes += size_of(record);
        std::mem::take(&mut is_first) || bytes <= bytes_max
    };
    from_fn(|| records.next_if(&mut fits)).collect()
}

/// The partition of a group or transactional id, if this broker is its coordinator and has loaded it. `topic`: the coordinator's topic and its
/// number of partitions. `is_loading` returns `None` for partitions that this broker does not lead.
pub fn loaded_partition(
    topic: Option<(Uuid, i32)>,
    key: &str,
    is_loading: impl FnOnce(TopicPartitionId) -> Option<bool>,
) -> Result<TopicPartitionId, ErrorCode> {
    let (topic_id, count) = topic.ok_or(ErrorCode::NotCoordinator)?;
    let id = TopicPartitionId { topic_id, partition: coordinator_partition(key, count.max(1)) };
    match is_loading(id) {
        None => Err(ErrorCode::NotCoordinator),
        Some(true) => Err(ErrorCode::CoordinatorLoadInProgress),
        Some(false) => Ok(id),
    }
}

/// The error for a client whose change could not be appended or committed, as in Kafka's coordinators.
pub fn error_of_append(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => ErrorCode::UnknownServerError,
        ErrorCode::InvalidProducerEpoch => error,
        _ => ErrorCode::CoordinatorNotAvailable,
    }
}

/// Compares a part of a coordinator's state with the result of replaying its records. The error describes the first difference.
pub fn compare<K: Ord + Debug, V: PartialEq + Debug>(
    what: &str,
    held: impl IntoIterator<Item = (K, V)>,
    replayed: impl IntoIterator<Item = (K, V)>,
) -> Result<(), String> {
    let (held, replayed) = (BTreeMap::from_iter(held), BTreeMap::from_iter(replayed));
    let mut keys = held.keys().chain(replayed.keys());
    let Some(key) = keys.find(|key| held.get(key) != replayed.get(key)) else { return Ok(()) };
    let (held, replayed) = (held.get(key), replayed.get(key));
    Err(format!("{what} {key:?} is {held:?} in memory, and {replayed:?} by the records"))
}

/// Access to the partitions of internal topics; implemented by the replica manager and by tests.
pub trait CoordinatorLog {
    /// Appends with acks=all. If this returns `Ok`, [`crate::replica::ReplicaEvent::AppendDone`] with `tag` follows.
    fn append(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartitionId,
        batches: Vec<Batch>,
        timeout_ms: u64,
        tag: u64,
    ) -> Result<i64, ErrorCode>;

    /// [`crate::replica::ReplicaEvent::ReadDone`] with `tag` follows.
    fn read(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartitionId,
        offset: i64,
        max_bytes: u32,
        tag: u64,
    );

    fn log_start_offset(&self, id: TopicPartitionId) -> Option<i64>;

    /// The producer epoch of the records in the producer's open transaction.
    fn open_transaction_epoch(&self, id: TopicPartitionId, producer_id: i64) -> Option<i16>;

    /// Increases the log start offset to a committed one. The records before it are deleted on all replicas.
    fn delete_before(&mut self, ctx: &mut Context<'_>, id: TopicPartitionId, offset: i64);
}

impl CoordinatorLog for ReplicaManager {
    fn append(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartitionId,
        batches: Vec<Batch>,
        timeout_ms: u64,
        tag: u64,
    ) -> Result<i64, ErrorCode> {
        self.append_internal(ctx, id.topic_id, id.partition, batches, timeout_ms, tag)
    }

    fn read(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartitionId,
        offset: i64,
        max_bytes: u32,
        tag: u64,
    ) {
        self.read_internal(ctx, id.topic_id, id.partition, offset, max_bytes, tag);
    }

    fn log_start_offset(&self, id: TopicPartitionId) -> Option<i64> {
        ReplicaManager::log_start_offset(self, id.topic_id, id.partition)
    }

    fn open_transaction_epoch(&self, id: TopicPartitionId, producer_id: i64) -> Option<i16> {
        ReplicaManager::open_transaction_epoch(self, id, producer_id)
    }

    fn delete_before(&mut self, ctx: &mut Context<'_>, id: TopicPartitionId, offset: i64) {
        self.delete_before_internal(ctx, id, offset);
    }
}

/// A request that is answered later.
#[derive(Clone, Debug)]
pub struct Requester {
    pub id: RequestId,
    pub head: wire::frame::RequestHead,
}

impl Requester {
    pub fn of(request: &Request) -> Requester {
        Requester { id: request.id, head: request.head.clone() }
    }

    pub fn answer<T: wire::Encodable>(&self, ctx: &mut Context<'_>, body: &T) {
        ctx.respond_to(self.id, &self.head, body);
    }
}
