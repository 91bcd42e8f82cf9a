//! Handles broker responses to a consumer's fetch requests.

use super::*;
use crate::connection::read;
use crate::consumer_request::{ConsumerRequest, RequestedPartition};
use crate::keyed;
use generator::stamp;
use model::history::Seen;
use std::collections::{BTreeSet, VecDeque};
use wire::batch::split_batches_allowing_partial;
use wire::error::{ErrorCode, name_of};
use wire::messages::fetch_response::PartitionData;
use wire::messages::list_offsets_response::ListOffsetsPartitionResponse;
use wire::messages::offset_for_leader_epoch_response::EpochEndOffset;
use wire::messages::{FetchResponse, ListOffsetsResponse, OffsetForLeaderEpochResponse};

/// Recorded for truncation and for corrupt batches without an error code, with the names of Kafka's
/// Java consumer.
const LOG_TRUNCATION: &str = "LOG_TRUNCATION";
const CORRUPT_MESSAGE: &str = "CORRUPT_MESSAGE";

/// Errors that are retried and not recorded: another leader, or an offset that is not available
/// yet.
pub(crate) fn is_retriable(error_code: i16) -> bool {
    ErrorCode::from_code(error_code).is_some_and(|error| {
        matches!(
            error,
            ErrorCode::NotLeaderOrFollower
                | ErrorCode::LeaderNotAvailable
                | ErrorCode::ReplicaNotAvailable
                | ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId
                | ErrorCode::FencedLeaderEpoch
                | ErrorCode::UnknownLeaderEpoch
                | ErrorCode::OffsetNotAvailable
                | ErrorCode::KafkaStorageError
                | ErrorCode::InconsistentTopicId
                | ErrorCode::RequestTimedOut
                | ErrorCode::BrokerNotAvailable
        )
    })
}

impl Fetcher {
    /// Handles the result of a fetch request.
    pub fn on_connection_event(
        &mut self,
        now_ns: u64,
        event: ConnectionEvent<ConsumerRequest>,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<ConsumerRequest>>,
    ) {
        match event {
            ConnectionEvent::Disconnected { peer } if peer.purpose == Purpose::Data => {
                for position in self.positions.values_mut() {
                    if position.read_replica.is_some_and(|(replica, _)| replica == peer.broker) {
                        position.read_replica = None;
                        self.returned_to_leader += 1;
                    }
                }
            }
            ConnectionEvent::Disconnected { .. } => {}
            ConnectionEvent::RequestFailed { peer, request, .. } => {
                self.lost(now_ns, peer, &request, cluster)
            }
            ConnectionEvent::Response { peer, request, version, body } => {
                let parsed = match &request {
                    ConsumerRequest::Fetch(requested) => {
                        self.fetching.retain(|broker| *broker != peer.broker);
                        read::<FetchResponse>(peer, version, body).map(|response| {
                            self.on_fetched(now_ns, peer, requested, response, cluster, effects);
                        })
                    }
                    ConsumerRequest::Offset { requested, latest } => {
                        read::<ListOffsetsResponse>(peer, version, body).map(|response| {
                            let response =
                                response.topics.iter().flat_map(|topic| &topic.partitions);
                            let response = response.into_iter().next();
                            self.on_offset(now_ns, *requested, *latest, response, cluster, effects);
                        })
                    }
                    ConsumerRequest::End(partition) => {
                        read::<ListOffsetsResponse>(peer, version, body).map(|response| {
                            let response =
                                response.topics.iter().flat_map(|topic| &topic.partitions);
                            self.on_end(*partition, response.into_iter().next(), effects);
                        })
                    }
                    &ConsumerRequest::Time { partition, timestamp } => {
                        self.log_end_requested = false;
                        let log = self.log(partition);
                        read::<ListOffsetsResponse>(peer, version, body).map(|response| {
                            let all = response.topics.iter().flat_map(|topic| &topic.partitions);
                            let found = all.filter(|found| found.error_code == 0);
                            for offset in found.map(|found| found.offset).filter(|at| *at >= 0) {
                                effects.push(ClientEffect::FoundByTime { log, timestamp, offset });
                            }
                        })
                    }
                    ConsumerRequest::Epoch(requested) => {
                        read::<OffsetForLeaderEpochResponse>(peer, version, body).map(|response| {
                            let response =
                                response.topics.iter().flat_map(|topic| &topic.partitions);
                            let response = response.into_iter().next();
                            self.on_epoch(now_ns, *requested, response, cluster, effects);
                        })
                    }
                    ConsumerRequest::Group(_) => {
                        unreachable!("group responses are handled by the group")
                    }
                };
                if let Err(protocol_error) = parsed {
                    self.lost(now_ns, peer, &request, cluster);
                    cluster.on_invalid_response(now_ns, peer, protocol_error, effects, out);
                }
            }
        }
    }

    fn lost(
        &mut self,
        now_ns: u64,
        peer: Peer,
        request: &ConsumerRequest,
        cluster: &mut Cluster<ConsumerRequest>,
    ) {
        cluster.refresh_soon(now_ns);
        match request {
            ConsumerRequest::Fetch(requested) => {
                self.fetching.retain(|broker| *broker != peer.broker);
                for entry in requested {
                    self.retry(now_ns, *entry);
                }
            }
            ConsumerRequest::Offset { requested, .. } | ConsumerRequest::Epoch(requested) => {
                self.retry(now_ns, *requested)
            }
            ConsumerRequest::End(_) | ConsumerRequest::Time { .. } => {
                self.log_end_requested = false
            }
            ConsumerRequest::Group(_) => {}
        }
    }

    /// The position that a response refers to, unless the assignment has changed.
    fn requested_position(&mut self, requested: RequestedPartition) -> Option<&mut Position> {
        let position = self.positions.get_mut(&requested.partition)?;
        if requested.assignment != self.assignment {
            return None;
        }
        assert!(position.busy && position.offset == requested.offset, "one request at a time");
        Some(position)
    }

    /// Schedules another request for the partition after a backoff.
    fn retry(&mut self, now_ns: u64, requested: RequestedPartition) {
        let retry_at_ns = self.backoff_ns(now_ns);
        if let Some(position) = self.requested_position(requested) {
            position.busy = false;
            position.retry_at_ns = retry_at_ns;
        }
    }

    fn on_fetched(
        &mut self,
        now_ns: u64,
        peer: Peer,
        requested: &[RequestedPartition],
        response: FetchResponse,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        if response.error_code != 0 {
            let code = name_of(response.error_code);
            self.record(ReaderEvent::Error { code, fatal: false }, effects);
            requested.iter().for_each(|partition| self.retry(now_ns, *partition));
            return;
        }
        // The response to a client above its quota has no partitions (KIP-219).
        if response.throttle_time_ms > 0 && response.responses.is_empty() {
            return requested.iter().for_each(|partition| self.retry(now_ns, *partition));
        }
        let response: Vec<PartitionData> =
            response.responses.into_iter().flat_map(|topic| topic.partitions).collect();
        for entry in requested {
            let partition = entry.partition as i32;
            match response.iter().find(|response| response.partition_index == partition) {
                Some(response) => self.on_partition(now_ns, *entry, response, cluster, effects),
                None => {
                    let broker = peer.broker;
                    cluster.connections.report_protocol_error(format!(
                        "broker {broker} returned no result for partition {partition} of a Fetch"
                    ));
                    self.retry(now_ns, *entry);
                }
            }
        }
    }

    fn on_partition(
        &mut self,
        now_ns: u64,
        requested: RequestedPartition,
        response: &PartitionData,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        if self.requested_position(requested).is_none() {
            return;
        }
        if response.error_code == 0 {
            self.take_records(now_ns, requested, response, effects);
            return;
        }
        let position = self.positions.get_mut(&requested.partition);
        if position.and_then(|position| position.read_replica.take()).is_some() {
            // Only the leader can say whether the offset is out of range.
            self.returned_to_leader += 1;
            self.retry(now_ns, requested);
            cluster.refresh_soon(now_ns);
            return;
        }
        let leader = &response.current_leader;
        cluster.hint(response.partition_index, leader.leader_id.0, leader.leader_epoch);
        self.failed(now_ns, requested, response.error_code, cluster, effects);
        if response.error_code == ErrorCode::OffsetOutOfRange.code()
            && let Some(position) = self.positions.get_mut(&requested.partition)
        {
            position.stage = Stage::Bounds { start: None };
        }
    }

    fn failed(
        &mut self,
        now_ns: u64,
        requested: RequestedPartition,
        error_code: i16,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        self.retry(now_ns, requested);
        cluster.refresh_soon(now_ns);
        if !is_retriable(error_code) {
            let code = name_of(error_code);
            self.record(ReaderEvent::Error { code, fatal: false }, effects);
        }
    }

    fn take_records(
        &mut self,
        now_ns: u64,
        requested: RequestedPartition,
        response: &PartitionData,
        effects: &mut Vec<ClientEffect>,
    ) {
        let partition = requested.partition;
        let log = self.log(partition);
        let (run, create_time) = (self.run, self.target.create_time);
        let Some(position) = self.requested_position(requested) else { return };
        position.busy = false;
        let (mut offset, mut last_epoch) = (position.offset, position.last_epoch);
        let (decompressor, timestamps) = (&mut self.decompressor, &mut self.timestamps);
        let mut records: Vec<(i64, Seen)> = Vec::new();
        let mut aborted = AbortedRecords::new(response);
        let damage = each_batch(response, |batch| {
            let is_aborted = aborted.contain(batch);
            if batch.last_offset() < offset {
                return Ok(());
            }
            batch.view().check().map_err(|_| ())?;
            if !batch.header().is_control() && !is_aborted {
                let mut found = Vec::new();
                for record in batch.records_with(decompressor).map_err(|_| ())? {
                    let record = record.map_err(|_| ())?;
                    if record.offset < offset {
                        continue;
                    }
                    let time = create_time.then_some(record.timestamp);
                    let (key, value) = (record.key.as_deref(), keyed::stamped(&record));
                    found.push((record.offset, stamp::read(run, log, key, value, time)));
                }
                records.append(&mut found);
            }
            timestamps.extend(Some(batch.header().max_timestamp).filter(|time| *time >= 0));
            offset = batch.last_offset() + 1;
            last_epoch = batch.header().partition_leader_epoch;
            Ok(())
        });
        let Some(position) = self.positions.get_mut(&partition) else { return };
        position.offset = offset;
        position.last_epoch = last_epoch;
        let is_follower = position.read_replica.is_some();
        if let replica @ 0.. = response.preferred_read_replica.0 {
            position.read_replica = Some((replica, now_ns + READ_REPLICA_NS));
        }
        let high_watermark = response.high_watermark;
        let end = (high_watermark >= 0 && offset >= high_watermark && !damage).then_some(offset);
        let is_new = end.is_some() && position.last_reported_end != end;
        position.last_reported_end = end;
        let end_offset = offset.max(high_watermark);
        effects.push(ClientEffect::Shown { log, end_offset });
        if !records.is_empty() {
            self.read += records.len() as u64;
            self.read_from_followers += if is_follower { records.len() as u64 } else { 0 };
            let (reader, pass) = (self.session, self.pass);
            effects.push(ClientEffect::Record(Event::Polled { reader, pass, log, records }));
        }
        if is_new {
            self.record(ReaderEvent::EndOfLog { log, offset }, effects);
        }
        if damage {
            let code = CORRUPT_MESSAGE.to_owned();
            self.record(ReaderEvent::Error { code, fatal: false }, effects);
            let retry_at_ns = self.backoff_ns(now_ns);
            if let Some(position) = self.positions.get_mut(&partition) {
                position.retry_at_ns = retry_at_ns;
            }
        }
    }

    fn on_offset(
        &mut self,
        now_ns: u64,
        requested: RequestedPartition,
        latest: bool,
        response: Option<&ListOffsetsPartitionResponse>,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        let error_code =
            response.map_or(ErrorCode::UnknownServerError.code(), |response| response.error_code);
        let found = response.filter(|response| response.error_code == 0 && response.offset >= 0);
        let Some(found) = found else {
            if self.requested_position(requested).is_some() {
                self.failed(now_ns, requested, error_code, cluster, effects);
            }
            return;
        };
        if latest {
            let log = self.log(requested.partition);
            effects.push(ClientEffect::Shown { log, end_offset: found.offset });
        }
        let Some(position) = self.requested_position(requested) else { return };
        position.busy = false;
        match position.stage {
            Stage::Start => position.move_to(found.offset, -1),
            Stage::Bounds { start: None } => {
                position.stage = Stage::Bounds { start: Some(found.offset) };
            }
            Stage::Bounds { start: Some(start) } if latest => {
                self.reset_to_bounds(now_ns, requested, start, found.offset, effects);
            }
            _ => {}
        }
    }

    /// Handles a log end offset requested for lag monitoring.
    fn on_end(
        &mut self,
        partition: u32,
        response: Option<&ListOffsetsPartitionResponse>,
        effects: &mut Vec<ClientEffect>,
    ) {
        self.log_end_requested = false;
        if let Some(response) =
            response.filter(|response| response.error_code == 0 && response.offset >= 0)
        {
            let log = self.log(partition);
            effects.push(ClientEffect::Shown { log, end_offset: response.offset });
        }
    }

    /// Resets an out-of-range position to the nearer bound of the log.
    fn reset_to_bounds(
        &mut self,
        now_ns: u64,
        requested: RequestedPartition,
        start: i64,
        end: i64,
        effects: &mut Vec<ClientEffect>,
    ) {
        let retry_at_ns = self.backoff_ns(now_ns);
        let log = self.log(requested.partition);
        let Some(position) = self.positions.get_mut(&requested.partition) else { return };
        let offset = position.offset;
        if (start..=end).contains(&offset) {
            // The position is in range: another leader responded, or its high watermark has
            // advanced.
            position.stage = Stage::Fetch;
            position.retry_at_ns = retry_at_ns;
            return;
        }
        let reset_to = if offset < start { start } else { end };
        position.move_to(reset_to, -1);
        self.has_missed_records |= offset < start;
        self.record(ReaderEvent::OutOfRange { log, offset, reset_to: Some(reset_to) }, effects);
        self.record(ReaderEvent::Seek { log, offset: reset_to }, effects);
    }

    fn on_epoch(
        &mut self,
        now_ns: u64,
        requested: RequestedPartition,
        response: Option<&EpochEndOffset>,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        let error_code =
            response.map_or(ErrorCode::UnknownServerError.code(), |response| response.error_code);
        let Some(response) = response.filter(|response| response.error_code == 0) else {
            if self.requested_position(requested).is_some() {
                self.failed(now_ns, requested, error_code, cluster, effects);
            }
            return;
        };
        let log = self.log(requested.partition);
        let Some(position) = self.requested_position(requested) else { return };
        position.busy = false;
        if response.end_offset >= position.offset {
            position.stage = Stage::Fetch;
            return;
        }
        let code = LOG_TRUNCATION.to_owned();
        if response.end_offset < 0 || response.leader_epoch < 0 {
            // The leader does not know that epoch: use the bounds of its log.
            position.stage = Stage::Bounds { start: None };
            self.record(ReaderEvent::Error { code, fatal: false }, effects);
            return;
        }
        let (offset, epoch) = (response.end_offset, response.leader_epoch);
        position.move_to(offset, epoch);
        self.record(ReaderEvent::Error { code, fatal: false }, effects);
        self.record(ReaderEvent::Seek { log, offset }, effects);
    }
}

/// Finds the records of aborted transactions in a response, as Kafka's consumers do (KIP-98).
struct AbortedRecords {
    /// First offset and producer id of transactions that begin later, in order.
    later: VecDeque<(i64, i64)>,
    /// The producers whose records belong to an aborted transaction.
    producers: BTreeSet<i64>,
}

impl AbortedRecords {
    fn new(response: &PartitionData) -> AbortedRecords {
        let aborted = response.aborted_transactions.iter().flatten();
        let mut later: Vec<(i64, i64)> = aborted
            .map(|transaction| (transaction.first_offset, transaction.producer_id.0))
            .collect();
        later.sort_unstable();
        AbortedRecords { later: later.into(), producers: BTreeSet::new() }
    }

    /// Whether the next batch belongs to an aborted transaction.
    fn contain(&mut self, batch: &wire::batch::Batch) -> bool {
        while let Some((_, producer)) =
            self.later.pop_front_if(|(first, _)| *first <= batch.last_offset())
        {
            self.producers.insert(producer);
        }
        let producer = batch.header().producer_id;
        match batch.header().is_control() {
            true => self.producers.remove(&producer),
            false => batch.header().is_transactional() && self.producers.contains(&producer),
        }
    }
}

/// Passes the batches to `take` up to the first corrupt one. Returns whether there was one.
fn each_batch(
    response: &PartitionData,
    mut take: impl FnMut(&wire::batch::Batch) -> Result<(), ()>,
) -> bool {
    let Some(records) = &response.records else { return false };
    let Ok(batches) = split_batches_allowing_partial(records.clone()) else { return true };
    batches.iter().any(|batch| take(batch).is_err())
}
