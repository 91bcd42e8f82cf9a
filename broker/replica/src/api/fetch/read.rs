//! Reads one partition for a Fetch request, after checking the client's position against the log.
//!
//! A follower's position counts as its log end offset only if the epoch of its last record matches
//! the leader's log. Otherwise the response says where the logs diverge.

use bytes::Bytes;
use log::{FetchData, Log, Read, ReadError};
use metadata::acl::{Access, Operation, ResourceType};
use metadata::defect::{Defect, Defects};
use metadata::image::TopicPartitionId;
use request::{Context, IoOwner, Severity};
use wire::error::ErrorCode;
use wire::fetch::{AbortedTransaction, EpochEndOffset, FetchedPartition, LeaderIdAndEpoch};

use super::context::{ActiveFetch, FetchContext, Position, Reader, TopicKey};
use super::quota::is_throttled;
use super::redirects::Redirected;
use super::{Fetches, WITH_CURRENT_LEADER};
use crate::broker::{Broker, hosted, mark_changed};
use crate::leader::IsrManager;
use crate::metadata_cache::MetadataCache;
use crate::partition::Partition;
use crate::partition::follower_rules::FollowerRules;
use crate::partition::waiters::{FetchRead, PositionId, ReadOwner};

/// The result of evaluating one position.
pub(super) enum Progress {
    /// `is_behind`: there are records at the position, whether or not the response contains them.
    Answered {
        answer: FetchedPartition,
        is_behind: bool,
    },
    Reading,
}

/// A position in relation to this replica's log.
enum Located {
    Diverging(EpochEndOffset),
    /// The client can read up to this offset.
    Below(i64),
}

impl Fetches {
    /// Records the positions of a follower before anything is read, so that no slow read delays the
    /// acknowledgements of other partitions.
    pub(super) fn record_positions(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        isr: &mut IsrManager,
        number: u64,
        context: &FetchContext,
        named: &[u64],
        (follower, broker_epoch): (i32, i64),
    ) {
        let reader = Reader::Follower { id: follower, broker_epoch };
        for slot in named {
            let Some(position) = context.position(*slot) else { continue };
            let Some(id) = position.id else { continue };
            let Ok(partition) = hosted(&broker.metadata, &mut broker.partitions, id) else {
                continue;
            };
            let located = locate(partition, &broker.metadata, &broker.defects, reader, position);
            if let Ok(Located::Below(_)) = located {
                let at = PositionId { context: number, slot: *slot };
                self.record_follower_fetch(
                    ctx,
                    broker,
                    isr,
                    id,
                    at,
                    (follower, broker_epoch),
                    position,
                );
            }
        }
    }

    /// Records that a follower has everything below its position. That can advance the high
    /// watermark and add the follower to the ISR.
    fn record_follower_fetch(
        &mut self,
        ctx: &Context<'_>,
        broker: &mut Broker,
        isr: &mut IsrManager,
        id: TopicPartitionId,
        at: PositionId,
        (follower, broker_epoch): (i32, i64),
        position: &Position,
    ) {
        let rules = FollowerRules::new(ctx, &broker.metadata, self);
        let Some(partition) = broker.partitions.get_mut(&id) else { return };
        let Some((log, leadership)) = partition.leading() else { return };
        let (offset, end) = (position.offset, log.log_end_offset());
        leadership.record_log_start(follower, position.log_start_offset);
        // Its log may diverge below this offset. It fetches again when it has reset its log, or has
        // adopted the log start offset.
        let is_unverified =
            offset == log.log_start_offset() && (0..offset).contains(&position.log_start_offset);
        if is_unverified && !leadership.in_maximal_isr(follower) {
            return;
        }
        // Until now, the follower's session has repeated its former position.
        leadership.refresh_fetch_times(&rules);
        let moved = leadership.record_fetch(follower, offset, broker_epoch, end, rules.now_ms);
        let replaced = leadership.set_position(follower, at);
        if offset < end {
            isr.mark_behind(id);
        }
        if partition.propose_expansion(&rules) {
            isr.enqueue(id);
        }
        if moved && partition.advance_high_watermark(&rules) {
            mark_changed(&mut broker.changed, partition);
        }
        // This may be a late request of a session that the follower has given up. Its current
        // session then records its position again.
        if let Some(replaced) = replaced
            && let Some(context) = self.contexts.get_mut(&replaced.context)
        {
            context.note_change(replaced.slot);
        }
    }

    /// Evaluates one position: checks it, and reads as many records as the response has room for.
    pub(super) fn read_position(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        isr: &mut IsrManager,
        at: PositionId,
        context: &mut FetchContext,
    ) -> Progress {
        let is_watching = context.is_watching;
        let Some(request) = context.request.take() else { return Progress::Reading };
        let version = request.head.api_version;
        let progress = match context.position_mut(at.slot) {
            None => Err(ErrorCode::UnknownServerError),
            Some(position) => self.try_read(ctx, broker, isr, at, &request, position, is_watching),
        };
        context.request = Some(request);
        progress.unwrap_or_else(|error| {
            let Some(position) = context.position_mut(at.slot) else { return Progress::Reading };
            let mut answer = FetchedPartition::error(position.partition, error);
            let tells_leader =
                matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch);
            if tells_leader && version >= WITH_CURRENT_LEADER {
                let leader =
                    position.id.and_then(|id| broker.metadata.leader(id.topic_id, id.partition));
                answer.current_leader = leader.map(|leader| LeaderIdAndEpoch {
                    leader_id: leader.id,
                    leader_epoch: leader.epoch,
                });
            }
            Progress::Answered { answer, is_behind: false }
        })
    }

    fn try_read(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        isr: &mut IsrManager,
        at: PositionId,
        request: &ActiveFetch,
        position: &mut Position,
        is_watching: bool,
    ) -> Result<Progress, ErrorCode> {
        if !may_read(ctx, broker, request, &position.topic) {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
        let id = partition_at(broker, position)?;
        if let Some(replica) = self.replica_in_rack(ctx, broker, id, request, position.offset) {
            let partition = hosted(&broker.metadata, &mut broker.partitions, id)?;
            let fencing = !broker.defects.has(Defect::NoEpochFencing);
            partition.check_leader(position.current_leader_epoch, fencing)?;
            let mut answer = answer_of(partition, Vec::new());
            answer.preferred_read_replica = replica;
            if let (Some(redirects), Some(rack)) = (&mut self.redirects, &request.rack) {
                redirects.push(Redirected { id, replica, rack: rack.clone(), context: at.context });
            }
            return Ok(Progress::Answered { answer, is_behind: false });
        }
        let mut partition = hosted(&broker.metadata, &mut broker.partitions, id)?;
        let located =
            locate(partition, &broker.metadata, &broker.defects, request.reader, position)?;
        if let (Reader::Follower { id: follower, broker_epoch }, Located::Below(_)) =
            (request.reader, &located)
            && partition.leading().is_some_and(|(_, leader)| !leader.has_position(follower, at))
        {
            if partition.leadership().is_some_and(|leader| !leader.has_fetched(follower)) {
                cov_mark::hit!(fetch_began_before_the_election);
            }
            // Since the follower named the partition, this broker has become the leader, or another
            // request has replaced the position. The follower does not name it again without new
            // records.
            self.record_follower_fetch(
                ctx,
                broker,
                isr,
                id,
                at,
                (follower, broker_epoch),
                position,
            );
            partition = hosted(&broker.metadata, &mut broker.partitions, id)?;
        }
        if is_watching {
            partition.watchers.of(request.reader.awaited_offset()).insert(at);
        }
        let below = match located {
            Located::Below(below) => below,
            Located::Diverging(end) => {
                let diverging_epoch = Some(end);
                let answer =
                    FetchedPartition { diverging_epoch, ..answer_of(partition, Vec::new()) };
                return Ok(Progress::Answered { answer, is_behind: false });
            }
        };
        let remaining = request.max_bytes.saturating_sub(request.bytes).min(position.max_bytes);
        let is_behind = position.offset < below;
        let now_ms = ctx.now.mono_ms();
        let (throttles, defects) = (&mut broker.throttles, &broker.defects);
        let is_throttled = request.reader.follower().is_some_and(|follower| {
            is_behind && is_throttled(throttles, defects, now_ms, partition, follower)
        });
        if !is_behind || is_throttled || (remaining == 0 && request.bytes > 0) {
            let answer = answer_of(partition, Vec::new());
            return Ok(Progress::Answered { answer, is_behind });
        }
        let Some(log) = partition.online() else { return Err(ErrorCode::NotLeaderOrFollower) };
        let max_bytes = u32::try_from(remaining).unwrap_or(u32::MAX);
        position.is_on_older_segment =
            request.min_bytes > 1 && log.has_segment_end_between(position.offset, below);
        let read = match request.reader {
            Reader::Consumer { .. } => Log::read_records,
            Reader::Follower { .. } | Reader::Debugger => Log::read,
        };
        let read = read(log, position.offset, max_bytes, below, request.bytes == 0, ctx.io);
        ctx.claim_io(IoOwner::Partition(id));
        match read {
            Read::Ready(data) => {
                let answer =
                    answer_with(partition, &broker.defects, request.reader, position.offset, data);
                Ok(Progress::Answered { answer, is_behind })
            }
            Read::Pending(read) => {
                let owner = FetchRead { context: at.context, number: request.number };
                partition.reads.push((read, ReadOwner::Fetch(owner)));
                Ok(Progress::Reading)
            }
            Read::OutOfRange => Err(ErrorCode::OffsetOutOfRange),
            Read::Failed(error) => Err(read_failed(ctx, broker, id, &error)),
        }
    }

    /// The replica that a consumer should read from instead, if this broker is the leader.
    fn replica_in_rack(
        &self,
        ctx: &Context<'_>,
        broker: &mut Broker,
        id: TopicPartitionId,
        request: &ActiveFetch,
        offset: i64,
    ) -> Option<i32> {
        let rack = request.rack.as_deref()?;
        let listener = ctx.config.client_listener(request.id.conn);
        let is_in_rack = |replica: i32| {
            let endpoint = broker.metadata.endpoint(replica, listener);
            endpoint.and_then(|endpoint| endpoint.rack.as_deref()) == Some(rack)
        };
        let rules = FollowerRules::new(ctx, &broker.metadata, self);
        broker.partitions.get_mut(&id)?.replica_for_reading(
            &rules,
            &broker.defects,
            offset,
            &is_in_rack,
        )
    }
}

/// The topic may have been created since the client named it, also in the place of a deleted one
/// with that name.
fn partition_at(broker: &Broker, position: &mut Position) -> Result<TopicPartitionId, ErrorCode> {
    let TopicKey::Id(topic_id) = position.topic else {
        position.id = resolve(broker, &position.topic, position.partition);
        return position.id.ok_or(ErrorCode::UnknownTopicOrPartition);
    };
    if let Some(name) = broker.metadata.topic_name(topic_id) {
        position.known_name.get_or_insert_with(|| name.clone());
        return Ok(*position
            .id
            .insert(TopicPartitionId { topic_id, partition: position.partition }));
    }
    Err(match position.known_name.as_ref().map(|name| broker.metadata.topic_id(name)) {
        None => ErrorCode::UnknownTopicId,
        Some(None) => ErrorCode::UnknownTopicOrPartition,
        Some(Some(_)) => ErrorCode::InconsistentTopicId,
    })
}

/// Followers are checked before their request is handled. A topic whose id is unknown has another
/// error.
fn may_read(ctx: &Context<'_>, broker: &Broker, request: &ActiveFetch, topic: &TopicKey) -> bool {
    let Some(client) = request.restricted.as_ref().filter(|_| request.reader.follower().is_none())
    else {
        return true;
    };
    let name = match topic {
        TopicKey::Name(name) => Some(name),
        TopicKey::Id(id) => broker.metadata.topic_name(*id),
    };
    let access = Access::of(ctx.config, &broker.metadata.acls, client);
    name.is_none_or(|name| access.may(Operation::Read, ResourceType::Topic, name))
}

pub(super) fn resolve(
    broker: &Broker,
    topic: &TopicKey,
    partition: i32,
) -> Option<TopicPartitionId> {
    let topic_id = match topic {
        TopicKey::Id(id) => broker.metadata.topic_name(*id).map(|_| *id),
        TopicKey::Name(name) => broker.metadata.topic_id(name),
    };
    topic_id.map(|topic_id| TopicPartitionId { topic_id, partition })
}

pub(super) fn read_failed(
    ctx: &mut Context<'_>,
    broker: &Broker,
    id: TopicPartitionId,
    error: &ReadError,
) -> ErrorCode {
    if matches!(error, ReadError::Corrupt { .. } | ReadError::Io(_)) {
        let name = broker.partition_name(id);
        ctx.log_line(Severity::Error, format!("{name}: cannot read records for a fetch: {error}"));
    }
    error.error_code()
}

fn locate(
    partition: &mut Partition,
    metadata: &MetadataCache,
    defects: &Defects,
    reader: Reader,
    position: &Position,
) -> Result<Located, ErrorCode> {
    let fencing = !defects.has(Defect::NoEpochFencing);
    match reader.reads_any_replica() {
        true => partition.check_replica(position.current_leader_epoch, fencing)?,
        false => partition.check_leader(position.current_leader_epoch, fencing)?,
    }
    if let Reader::Follower { id, broker_epoch } = reader {
        // The next process of the follower may have fetched before its registration arrives here. A
        // late fetch of the former one must not replace that position, which a session does not
        // repeat.
        let follower = partition.leadership().and_then(|leadership| leadership.follower(id));
        let known = metadata.broker_epoch(id).max(follower.map(|follower| follower.broker_epoch));
        if known > Some(broker_epoch) && metadata.broker_epoch(id) <= Some(broker_epoch) {
            cov_mark::hit!(late_fetch_before_the_next_registration);
        }
        check_follower(partition, id, broker_epoch, known, position.current_leader_epoch)?;
    }
    let readable = match reader {
        Reader::Consumer { read_committed, .. } if !defects.has(Defect::ReadPastHighWatermark) => {
            let read_committed = read_committed && !defects.has(Defect::ReadOpenTransactions);
            Some(partition.readable_below(read_committed))
        }
        _ => None,
    };
    let is_returning = match (reader, partition.leadership()) {
        (Reader::Follower { id, .. }, Some(leader)) => {
            !leader.has_fetched(id) && !leader.in_maximal_isr(id)
        }
        _ => false,
    };
    let Some(log) = partition.online() else { return Err(ErrorCode::NotLeaderOrFollower) };
    let log_end_offset = log.log_end_offset();
    if position.offset < log.log_start_offset() {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    if position.last_fetched_epoch >= 0 && fencing {
        let (epoch, end_offset) = match is_returning {
            true => common_end(log, position.last_fetched_epoch),
            false => log.end_offset_for_epoch(position.last_fetched_epoch),
        };
        if epoch < 0 || end_offset < 0 {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        if epoch < position.last_fetched_epoch || end_offset < position.offset {
            return Ok(Located::Diverging(EpochEndOffset { epoch, end_offset }));
        }
    }
    if position.offset > log_end_offset {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    Ok(Located::Below(readable.unwrap_or(log_end_offset)))
}

/// The leader's latest epoch that is not above a returning follower's, and the offset up to which
/// that follower may keep its records.
///
/// If the log starts in a gap that compaction has left, its first epoch may have begun anywhere
/// before the first batch that this replica fetched. A follower of an earlier epoch then keeps
/// nothing above the log start offset.
///
/// Only for its first fetch: if a crash has brought deleted records back, the leader serves epochs
/// before its first one, and the follower would truncate them again and again.
fn common_end(log: &log::Log, last_fetched_epoch: i32) -> (i32, i64) {
    let (epoch, end_offset) = log.end_offset_for_epoch(last_fetched_epoch);
    let is_earlier = log.epochs().earliest().is_some_and(|first| last_fetched_epoch < first.epoch);
    match is_earlier && log.config().cleanup.compact && log.log_start_offset() > 0 {
        true => (epoch, log.log_start_offset()),
        false => (epoch, end_offset),
    }
}

/// Whether the leader accepts the broker as a follower: it must be an assigned replica, with its
/// current broker epoch.
fn check_follower(
    partition: &Partition,
    follower: i32,
    broker_epoch: i64,
    known_epoch: Option<i64>,
    current_leader_epoch: i32,
) -> Result<(), ErrorCode> {
    let replica = partition.leadership().is_some_and(|leadership| leadership.is_replica(follower));
    if !replica {
        return Err(match current_leader_epoch >= 0 {
            true => ErrorCode::UnknownLeaderEpoch,
            false => ErrorCode::NotLeaderOrFollower,
        });
    }
    match known_epoch {
        Some(known) if broker_epoch != -1 && known > broker_epoch => {
            Err(ErrorCode::NotLeaderOrFollower)
        }
        _ => Ok(()),
    }
}

/// The partition response with what was read from `offset` on. A consumer that reads only committed
/// records also gets the aborted transactions there.
pub(super) fn answer_with(
    partition: &Partition,
    defects: &Defects,
    reader: Reader,
    offset: i64,
    data: FetchData,
) -> FetchedPartition {
    let aborted = match (&partition.log, reader) {
        (Some(log), Reader::Consumer { read_committed: true, .. })
            if !defects.has(Defect::AbortsNotListed) =>
        {
            let aborted = log.aborted_transactions(offset..data.next_offset).into_iter();
            let aborted = aborted.map(|transaction| AbortedTransaction {
                producer_id: transaction.producer_id,
                first_offset: transaction.first_offset,
            });
            Some(aborted.collect())
        }
        _ => None,
    };
    FetchedPartition { aborted_transactions: aborted, ..answer_of(partition, data.batches) }
}

fn answer_of(partition: &Partition, records: Vec<Bytes>) -> FetchedPartition {
    FetchedPartition {
        partition_index: partition.id.partition,
        high_watermark: partition.high_watermark(),
        last_stable_offset: partition.readable_below(true),
        log_start_offset: partition.log.as_ref().map_or(-1, log::Log::log_start_offset),
        records,
        ..FetchedPartition::default()
    }
}
