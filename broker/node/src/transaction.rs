//! The transaction coordinator (KIP-98, KIP-890).
//!
//! - A transactional id belongs to the leader of its partition of `__transaction_state`, by Kafka's hash. Its state is one record there, in
//!   Kafka's format, and holds when that record is committed.
//! - The outcome of a transaction is committed first. Then each partition of the transaction gets an end marker, which [`markers`] repeats
//!   until it is written, also after a failover.
//! - Both generations of the protocol are served: with one producer epoch for all transactions of a producer, and with a new one for each.
//! - Not supported: two-phase commit (KIP-939).
//!
//! Call [`TransactionCoordinator::handle`] for the APIs in [`TransactionCoordinator::serves`], and `on_replica_event`, `on_image`,
//! `on_markers_answered` and `on_tick`.

mod cleanup;
mod describe;
pub mod end_markers;
mod load;
mod markers;
pub mod partition_checks;
mod requests;
mod state;
mod waiting_ends;
mod write;

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;
use wire::api::key;
use wire::error::ErrorCode;
use wire::names::TRANSACTION_STATE_TOPIC;

use crate::context::{CallResult, Context, Request, TopicPartitionId};
use crate::coordinator::{CoordinatorLog, first_tag, loaded_partition};
use crate::image::MetadataImage;
use crate::replica::ReplicaEvent;

use cleanup::LogContent;
use load::Loading;
use markers::Markers;
use requests::PendingAdds;
use state::Transaction;
use waiting_ends::WaitingEnds;
use write::Write;

/// What the coordinator can use during a call.
struct Env<'a, 'b> {
    ctx: &'a mut Context<'b>,
    log: &'a mut dyn CoordinatorLog,
    image: &'a MetadataImage,
}

/// A partition of `__transaction_state` that this broker leads.
#[derive(Default)]
struct Shard {
    /// The partition's leader epoch. Markers carry it, so that those of an older coordinator are rejected.
    epoch: i32,
    /// `None`: the partition has been read, and requests are served.
    loading: Option<Loading>,
    transactions: BTreeMap<String, Transaction>,
    log: LogContent,
}

impl Shard {
    fn loading(epoch: i32) -> Shard {
        Shard { epoch, loading: Some(Loading::default()), ..Shard::default() }
    }
}

/// The coordinator of one broker; see the module's documentation.
#[derive(Default)]
pub struct TransactionCoordinator {
    shards: BTreeMap<TopicPartitionId, Shard>,
    topic: Option<(Uuid, i32)>,
    last_tag: u64,
    reads: BTreeMap<u64, TopicPartitionId>,
    writes: BTreeMap<u64, Write>,
    markers: Markers,
    adds: PendingAdds,
    ends: WaitingEnds,
    /// For the next producer that needs one; the node replaces it.
    new_producer_id: Option<i64>,
    loads_to_continue: BTreeSet<(u64, TopicPartitionId)>,
    cleanings_to_continue: BTreeSet<(u64, TopicPartitionId)>,
    /// When open transactions are checked for timeouts; `None`: this broker coordinates none.
    timeouts_due_ms: Option<u64>,
    expiration_due_ms: Option<u64>,
}

impl TransactionCoordinator {
    /// Whether [`TransactionCoordinator::handle`] handles this API. It handles InitProducerId only with a transactional id.
    pub fn serves(api_key: i16) -> bool {
        matches!(
            api_key,
            key::ADD_PARTITIONS_TO_TXN
                | key::ADD_OFFSETS_TO_TXN
                | key::END_TXN
                | key::DESCRIBE_TRANSACTIONS
                | key::LIST_TRANSACTIONS
        )
    }

    /// Handles a request in a supported version.
    pub fn handle(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        image: &MetadataImage,
        request: &Request,
    ) {
        let env = &mut Env { ctx, log, image };
        match request.head.api_key {
            key::INIT_PRODUCER_ID => self.handle_init(env, request),
            key::ADD_PARTITIONS_TO_TXN => self.handle_add_partitions(env, request),
            key::ADD_OFFSETS_TO_TXN => self.handle_add_offsets(env, request),
            key::END_TXN => self.handle_end(env, request),
            key::DESCRIBE_TRANSACTIONS => self.handle_describe(env.ctx, request),
            key::LIST_TRANSACTIONS => self.handle_list(env.ctx, request),
            other => {
                panic!("the transaction coordinator does not serve {}", wire::api::api_name(other))
            }
        }
        self.send_markers(env);
    }

    /// Handles an event of the replica manager; irrelevant ones are ignored.
    pub fn on_replica_event(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        image: &MetadataImage,
        event: &ReplicaEvent,
    ) {
        let env = &mut Env { ctx, log, image };
        match event {
            ReplicaEvent::BecameLeader { id, leader_epoch } if self.is_state_partition(*id) => {
                let now_ms = env.ctx.now.mono_ms();
                self.timeouts_due_ms.get_or_insert(now_ms);
                self.expiration_due_ms.get_or_insert(now_ms);
                self.start_loading(env, *id, *leader_epoch);
            }
            ReplicaEvent::LostLeadership { id } => self.unload(env, *id),
            ReplicaEvent::AppendDone { tag, result } => self.append_done(env, *tag, *result),
            ReplicaEvent::ReadDone { tag, result } => self.read_done(env, *tag, result),
            _ => {}
        }
        self.send_markers(env);
    }

    /// Applies newer metadata. Must be called before the replica manager's events of the same image are delivered.
    pub fn on_image(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        image: &MetadataImage,
    ) {
        self.topic = image
            .topic(TRANSACTION_STATE_TOPIC)
            .map(|topic| (topic.id, i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)));
        let env = &mut Env { ctx, log, image };
        if self.markers.deadline_ms().is_some() {
            // The leaders may have changed.
            self.retry_markers(env);
        }
        self.send_markers(env);
    }

    /// Handles the answer of a broker to end markers.
    pub fn on_markers_answered(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        image: &MetadataImage,
        node: i32,
        answer: CallResult,
    ) {
        let env = &mut Env { ctx, log, image };
        self.markers_answered(env, node, answer);
        self.send_markers(env);
    }

    /// Does everything that is due.
    pub fn on_tick(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        image: &MetadataImage,
    ) {
        let now_ms = ctx.now.mono_ms();
        let config = ctx.config;
        self.ends.answer_due(ctx);
        let env = &mut Env { ctx, log, image };
        while let Some(id) = pop_due(&mut self.loads_to_continue, now_ms) {
            self.continue_loading(env, id);
        }
        while let Some(id) = pop_due(&mut self.cleanings_to_continue, now_ms) {
            self.continue_moving(env, id);
        }
        if self.markers.deadline_ms().is_some_and(|due_ms| due_ms <= now_ms) {
            self.retry_markers(env);
        }
        if self.timeouts_due_ms.is_some_and(|due_ms| due_ms <= now_ms) {
            let interval_ms = config.transaction_abort_timed_out_transaction_cleanup_interval_ms;
            self.timeouts_due_ms = Some(now_ms + interval_ms);
            self.abort_timed_out(env);
        }
        if self.expiration_due_ms.is_some_and(|due_ms| due_ms <= now_ms) {
            let interval_ms = config.transaction_remove_expired_transaction_cleanup_interval_ms;
            self.expiration_due_ms = Some(now_ms + interval_ms);
            self.expire_ids(env);
        }
        self.send_markers(env);
    }

    /// When [`TransactionCoordinator::on_tick`] must be called at the latest, in `mono_ms`.
    pub fn deadline(&self) -> Option<u64> {
        [
            self.loads_to_continue.first().map(|(due_ms, _)| *due_ms),
            self.cleanings_to_continue.first().map(|(due_ms, _)| *due_ms),
            self.markers.deadline_ms(),
            self.ends.deadline_ms(),
            self.timeouts_due_ms,
            self.expiration_due_ms,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Whether the coordinator has no producer id for the next producer.
    pub fn needs_producer_id(&self) -> bool {
        self.new_producer_id.is_none() && !self.shards.is_empty()
    }

    pub fn set_producer_id(&mut self, producer_id: i64) {
        self.new_producer_id = Some(producer_id);
    }

    fn is_state_partition(&self, id: TopicPartitionId) -> bool {
        self.topic.is_some_and(|(topic_id, _)| topic_id == id.topic_id)
    }

    fn next_tag(&mut self) -> u64 {
        self.last_tag = (self.last_tag + 1).max(first_tag::TRANSACTIONS);
        self.last_tag
    }

    /// The partition of the transactional id, if this broker is its coordinator and has loaded it.
    fn shard_of(&self, transactional_id: &str) -> Result<TopicPartitionId, ErrorCode> {
        let is_loading = |id| self.shards.get(&id).map(|shard| shard.loading.is_some());
        loaded_partition(self.topic, transactional_id, is_loading)
    }
}

/// Takes the next partition that is due.
fn pop_due(due: &mut BTreeSet<(u64, TopicPartitionId)>, now_ms: u64) -> Option<TopicPartitionId> {
    let first = *due.first()?;
    (first.0 <= now_ms && due.remove(&first)).then_some(first.1)
}
