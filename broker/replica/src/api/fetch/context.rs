//! A fetch context: the positions that a client fetches from, those of one request or those of its
//! session, and the request that is being served from them.
//!
//! Positions are evaluated only when the client names them or their partition changes. A waiting
//! request keeps the partition responses of the others, so that a new record costs the work of one
//! partition.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use metadata::acl::Client;
use metadata::image::TopicPartitionId;
use request::{Request, RequestId};
use rustc_hash::FxHashMap;
use uuid::Uuid;
use wire::StrBytes;
use wire::connection::ConnId;
use wire::fetch::FetchedPartition;
use wire::frame::RequestHead;
use wire::messages::FetchRequest;
use wire::messages::fetch_request::FetchPartition;

use crate::partition::waiters::AwaitedOffset;

/// The first version with the consumer's rack, whose consumers read from any replica.
const WITH_RACK: i16 = 11;
/// The first version that contains the follower's broker epoch.
const WITH_REPLICA_STATE: i16 = 15;

/// The kind of client that fetches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reader {
    Consumer {
        read_committed: bool,
        /// Whether followers serve it too (KIP-392).
        any_replica: bool,
    },
    Follower {
        id: i32,
        broker_epoch: i64,
    },
    /// Replica id -2: reads any replica, also uncommitted records, and does not count as a
    /// follower.
    Debugger,
}

impl Reader {
    /// Who sent the request.
    pub fn of(fetch: &FetchRequest, version: i16) -> Reader {
        let (id, broker_epoch) = match version >= WITH_REPLICA_STATE {
            true => (fetch.replica_state.replica_id.0, fetch.replica_state.replica_epoch),
            false => (fetch.replica_id.0, -1),
        };
        match id {
            0.. => Reader::Follower { id, broker_epoch },
            -2 => Reader::Debugger,
            _ => Reader::Consumer {
                read_committed: fetch.isolation_level == 1,
                any_replica: version >= WITH_RACK,
            },
        }
    }

    pub fn awaited_offset(self) -> AwaitedOffset {
        match self {
            Reader::Consumer { .. } => AwaitedOffset::HighWatermark,
            _ => AwaitedOffset::LogEnd,
        }
    }

    pub fn follower(self) -> Option<i32> {
        match self {
            Reader::Follower { id, .. } => Some(id),
            _ => None,
        }
    }

    pub fn reads_any_replica(self) -> bool {
        matches!(self, Reader::Consumer { any_replica: true, .. } | Reader::Debugger)
    }
}

/// A topic as the client names it: by id from version 13 on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum TopicKey {
    Id(Uuid),
    Name(StrBytes),
}

/// Where a client fetches from in one partition.
#[derive(Debug)]
pub(super) struct Position {
    pub topic: TopicKey,
    pub partition: i32,
    /// `None`: the topic does not exist.
    pub id: Option<TopicPartitionId>,
    /// The name that the topic id had when it was last known. As in Kafka, it decides about the
    /// error after the topic is deleted.
    pub known_name: Option<StrBytes>,
    pub offset: i64,
    pub max_bytes: usize,
    pub current_leader_epoch: i32,
    pub last_fetched_epoch: i32,
    /// Where a follower's log starts.
    pub log_start_offset: i64,
    /// The last read was from an older segment than the one that is being filled, so waiting would
    /// not add to its records.
    pub is_on_older_segment: bool,
    /// High watermark and log start offset in the last response of the session; -1 after an error.
    answered: (i64, i64),
    /// The client has named the partition since that response.
    is_named: bool,
    /// Positions are read in this order. One whose records were sent moves to the end, so that each
    /// is the first at some time: only the first is sure to get a batch that is larger than the
    /// limits (KIP-74).
    rank: u64,
    /// A follower got records or an error. It names the partition again when it has acted on that.
    is_parked: bool,
}

impl Position {
    /// Whether an incremental response has to contain this partition response. A follower that
    /// names a partition may have ignored the offsets in the last response, as when it had to
    /// truncate its log.
    fn is_news(&self, answer: &FetchedPartition, reader: Reader) -> bool {
        requires_action(answer)
            || self.answered != offsets_of(answer)
            || (self.is_named && reader.follower().is_some())
    }
}

/// Whether the client has to do something before it can fetch this partition with the same position
/// again.
fn requires_action(answer: &FetchedPartition) -> bool {
    !answer.records.is_empty()
        || answer.error_code != 0
        || answer.diverging_epoch.is_some()
        || names_replica(answer)
}

/// Whether the consumer is sent to another replica.
fn names_replica(answer: &FetchedPartition) -> bool {
    answer.preferred_read_replica >= 0
}

fn offsets_of(answer: &FetchedPartition) -> (i64, i64) {
    (answer.high_watermark, answer.log_start_offset)
}

/// A Fetch request that has no response yet.
pub(super) struct ActiveFetch {
    /// Identifies it to its disk reads.
    pub number: u64,
    pub id: RequestId,
    pub head: RequestHead,
    pub reader: Reader,
    /// The name of the client's principal.
    pub user: Arc<str>,
    /// A client that may not read every topic.
    pub restricted: Option<Client>,
    /// The rack of a consumer, if the leader selects replicas by rack.
    pub rack: Option<Box<str>>,
    /// Whether a follower's request ends when the high watermark advances.
    pub awaits_high_watermark: bool,
    /// A seeded defect.
    pub waits_with_redirect: bool,
    pub deadline_ms: u64,
    pub min_bytes: usize,
    pub max_bytes: usize,
    /// Whether the response contains all partitions, not only the changed ones.
    pub is_full: bool,
    /// Whether the client asks for a session.
    pub opens_session: bool,
    /// Waits for data, not for a disk read.
    pub is_waiting: bool,
    /// The wait is over: the response is sent at the end of this pass.
    pub is_final: bool,
    /// The response must be sent without delay, because it contains an error, a diverging epoch,
    /// another replica to read from, records of an older segment, or a new high watermark that the
    /// follower's consumers wait for.
    pub respond_now: bool,
    /// Slots to evaluate in this pass.
    pub queue: VecDeque<u64>,
    /// The slot whose disk read is pending.
    pub reading: Option<u64>,
    /// The pending read was started for the last request, which had other records already. So it
    /// can lack a batch that is larger than the limits.
    pub is_read_limited: bool,
    pub answers: BTreeMap<u64, FetchedPartition>,
    /// Slots with records, and their size. The records are read again for the response; no data is
    /// kept until then.
    found: BTreeMap<u64, usize>,
    /// Slots with records for which the response has no room.
    left_over: BTreeSet<u64>,
    /// Size of all records in `answers` and `found`.
    pub bytes: usize,
}

impl ActiveFetch {
    pub fn new(request: &Request, reader: Reader) -> ActiveFetch {
        ActiveFetch {
            number: 0,
            id: request.id,
            head: request.head.clone(),
            reader,
            user: request.principal.name.clone(),
            restricted: None,
            rack: None,
            awaits_high_watermark: false,
            waits_with_redirect: false,
            deadline_ms: 0,
            min_bytes: 0,
            max_bytes: 0,
            is_full: true,
            opens_session: false,
            is_waiting: false,
            is_final: false,
            respond_now: false,
            queue: VecDeque::new(),
            reading: None,
            is_read_limited: false,
            answers: BTreeMap::new(),
            found: BTreeMap::new(),
            left_over: BTreeSet::new(),
            bytes: 0,
        }
    }

    pub fn read_in_progress(&self) -> Option<ReadInProgress> {
        let is_limited = self.bytes > 0 || self.is_read_limited;
        let (user, reader) = (self.user.clone(), self.reader);
        Some(ReadInProgress { request: self.number, slot: self.reading?, is_limited, user, reader })
    }

    pub fn is_complete(&self) -> bool {
        self.is_final || self.respond_now || self.bytes >= self.min_bytes
    }

    /// Whether the response will contain the records that were read from this position.
    fn has_records(&self, slot: u64) -> bool {
        self.is_complete()
            && self.answers.get(&slot).is_some_and(|answer| !answer.records.is_empty())
    }

    /// Removes a partition response that is about to be replaced.
    fn forget(&mut self, slot: u64) {
        let answered = self.answers.remove(&slot).map_or(0, |answer| answer.records_bytes());
        self.bytes -= answered + self.found.remove(&slot).unwrap_or(0);
        self.left_over.remove(&slot);
    }

    /// Starts another pass over the positions whose records were found earlier. Returns `false` if
    /// there are none.
    pub fn read_found(&mut self) -> bool {
        self.is_final = true;
        self.queue.extend(self.found.keys());
        !self.queue.is_empty()
    }

    /// Drops the records until the response can be sent.
    pub fn wait(&mut self) {
        self.is_waiting = true;
        let with_records = |_: &u64, answer: &mut FetchedPartition| !answer.records.is_empty();
        let found = self.answers.extract_if(.., with_records);
        self.found.extend(found.map(|(slot, answer)| (slot, answer.records_bytes())));
    }
}

/// A disk read of a session's last request.
pub(super) struct ReadInProgress {
    /// [`ActiveFetch::number`].
    request: u64,
    pub slot: u64,
    /// [`ActiveFetch::is_read_limited`].
    is_limited: bool,
    user: Arc<str>,
    reader: Reader,
}

/// See the module's documentation.
#[derive(Default)]
pub(super) struct FetchContext {
    positions: BTreeMap<u64, Position>,
    next_slot: u64,
    next_rank: u64,
    /// Positions to evaluate, by rank.
    changed: BTreeSet<(u64, u64)>,
    /// Whether the partitions notify this context of changes.
    pub is_watching: bool,
    /// The time of the last request, which fetches from all positions that are not parked.
    pub last_request_ms: u64,
    pub request: Option<ActiveFetch>,
    /// The connection of the last request.
    pub conn: Option<ConnId>,
    pub is_follower: bool,
    /// The id of the session; 0: none.
    pub session_id: i32,
    /// The slots by topic and partition; only for sessions.
    slots: FxHashMap<(TopicKey, i32), u64>,
}

impl FetchContext {
    pub fn len(&self) -> usize {
        self.positions.len()
    }

    pub fn position(&self, slot: u64) -> Option<&Position> {
        self.positions.get(&slot)
    }

    pub fn position_mut(&mut self, slot: u64) -> Option<&mut Position> {
        self.positions.get_mut(&slot)
    }

    /// Every partition that exists, with its slot.
    pub fn partitions(&self) -> impl Iterator<Item = (u64, TopicPartitionId)> {
        self.positions.iter().filter_map(|(slot, position)| Some((*slot, position.id?)))
    }

    /// Sets the client's position in a partition, and returns its slot.
    pub fn name(
        &mut self,
        topic: &TopicKey,
        id: Option<TopicPartitionId>,
        requested: &FetchPartition,
    ) -> u64 {
        let known = match self.session_id {
            0 => None,
            _ => self.slots.get(&(topic.clone(), requested.partition)).copied(),
        };
        let slot = known.unwrap_or(self.next_slot);
        let (answered, rank, known_name) = match self.positions.get_mut(&slot) {
            Some(position) => (position.answered, position.rank, position.known_name.take()),
            None => {
                self.next_slot += 1;
                self.next_rank += 1;
                if self.session_id != 0 {
                    self.slots.insert((topic.clone(), requested.partition), slot);
                }
                ((-1, -1), self.next_rank, None)
            }
        };
        let position = Position {
            topic: topic.clone(),
            partition: requested.partition,
            id,
            known_name,
            offset: requested.fetch_offset,
            max_bytes: usize::try_from(requested.partition_max_bytes).unwrap_or(0),
            current_leader_epoch: requested.current_leader_epoch,
            last_fetched_epoch: requested.last_fetched_epoch,
            log_start_offset: requested.log_start_offset,
            is_on_older_segment: false,
            answered,
            is_named: true,
            rank,
            is_parked: false,
        };
        self.positions.insert(slot, position);
        self.changed.insert((rank, slot));
        slot
    }

    /// Removes a partition that the client no longer fetches.
    pub fn forget(&mut self, topic: &TopicKey, partition: i32) -> Option<(u64, Position)> {
        let slot = self.slots.remove(&(topic.clone(), partition))?;
        let position = self.positions.remove(&slot)?;
        self.changed.remove(&(position.rank, slot));
        Some((slot, position))
    }

    /// The partition of this position changed.
    pub fn note_change(&mut self, slot: u64) {
        if let Some(position) = self.positions.get(&slot).filter(|position| !position.is_parked) {
            self.changed.insert((position.rank, slot));
        }
    }

    /// The partitions no longer notify this context, so the next request evaluates all positions.
    pub fn stop_watching(&mut self) {
        self.is_watching = false;
        self.note_all();
    }

    /// All positions have to be evaluated again.
    pub fn note_all(&mut self) {
        let ranks = self.positions.iter().map(|(slot, position)| (position.rank, *slot));
        self.changed = ranks.collect();
    }

    /// When the client last fetched from this position; `None` if it does not until it names the
    /// partition again.
    pub fn last_fetch_ms(&self, slot: u64) -> Option<u64> {
        let position = self.positions.get(&slot)?;
        (!position.is_parked).then_some(self.last_request_ms)
    }

    /// The next position to evaluate. Records that were read are not read again because more were
    /// appended meanwhile: under load this would not end.
    pub fn next_position(&mut self) -> Option<u64> {
        let request = self.request.as_mut()?;
        if request.queue.is_empty() {
            let unread = self.changed.extract_if(.., |(_, slot)| !request.has_records(*slot));
            let unread: Vec<u64> = unread.map(|(_, slot)| slot).collect();
            request.queue.extend(unread);
        }
        let slot = request.queue.pop_front()?;
        request.forget(slot);
        Some(slot)
    }

    /// Stores the partition response for a position. `is_behind`: there are records at the
    /// position.
    pub fn take(&mut self, slot: u64, answer: FetchedPartition, is_behind: bool) {
        let (Some(request), Some(position)) = (&mut self.request, self.positions.get(&slot)) else {
            return;
        };
        request.bytes += answer.records_bytes();
        let (known_high_watermark, _) = position.answered;
        let tells_high_watermark = request.awaits_high_watermark
            && known_high_watermark >= 0
            && answer.high_watermark > known_high_watermark;
        request.respond_now |= answer.error_code != 0
            || answer.diverging_epoch.is_some()
            || (names_replica(&answer) && !request.waits_with_redirect)
            || (position.is_on_older_segment && !answer.records.is_empty())
            || tells_high_watermark;
        if is_behind && !requires_action(&answer) {
            if self.is_follower && request.bytes > position.max_bytes {
                cov_mark::hit!(follower_waits_behind_a_large_batch);
            }
            request.left_over.insert(slot);
        }
        if request.is_full || position.is_news(&answer, request.reader) {
            request.answers.insert(slot, answer);
        }
    }

    /// Notes what the response of a session tells the client.
    pub fn answered(&mut self, request: &ActiveFetch) {
        for (slot, answer) in &request.answers {
            let Some(position) = self.positions.get_mut(slot) else { continue };
            position.is_named = false;
            position.answered = match answer.error_code {
                0 => offsets_of(answer),
                _ => (-1, -1),
            };
            if !answer.records.is_empty() {
                self.changed.remove(&(position.rank, *slot));
                self.next_rank += 1;
                position.rank = self.next_rank;
            }
            if !requires_action(answer) {
                continue;
            }
            if request.reader.follower().is_some() {
                position.is_parked = true;
            } else {
                // As in Kafka, the partition response is repeated unless the client changes its
                // position.
                self.changed.insert((position.rank, *slot));
            }
        }
        for slot in &request.left_over {
            self.note_change(*slot);
        }
    }

    /// Prepares a response from what the request has read so far; the next one evaluates the rest.
    /// Returns `false` if there are no records.
    pub fn leave_rest(&mut self) -> bool {
        let Some(request) = &mut self.request else { return false };
        if request.answers.values().all(|answer| answer.records.is_empty()) {
            return false;
        }
        let found = std::mem::take(&mut request.found);
        request.bytes -= found.values().sum::<usize>();
        let rest = std::mem::take(&mut request.queue).into_iter().chain(request.reading.take());
        for slot in rest.chain(found.into_keys()).collect::<Vec<_>>() {
            self.note_change(slot);
        }
        true
    }

    /// Lets the request wait for the disk read of the last one, if it may have the same records.
    pub fn take_over(&mut self, read: &ReadInProgress) -> bool {
        let Some(position) = self.positions.get(&read.slot) else { return false };
        let Some(request) = &mut self.request else { return false };
        if request.user != read.user || request.reader != read.reader {
            return false;
        }
        self.changed.remove(&(position.rank, read.slot));
        request.number = read.request;
        request.reading = Some(read.slot);
        request.is_read_limited = read.is_limited;
        true
    }

    /// Takes the request out without a response. Everything that it evaluated is evaluated again
    /// for the next one.
    pub fn abandon(&mut self) -> Option<ActiveFetch> {
        let request = self.request.take()?;
        let answered = request.answers.keys().chain(request.found.keys());
        for slot in answered.chain(&request.left_over).chain(&request.queue).chain(&request.reading)
        {
            self.note_change(*slot);
        }
        Some(request)
    }

    /// Makes the context a session. Returns `false` if a partition is named twice.
    pub fn index(&mut self) -> bool {
        let slots = self
            .positions
            .iter()
            .map(|(slot, position)| ((position.topic.clone(), position.partition), *slot));
        self.slots = slots.collect();
        self.slots.len() == self.positions.len()
    }
}
