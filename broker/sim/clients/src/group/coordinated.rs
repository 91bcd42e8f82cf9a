//! Membership where the coordinator assigns the partitions: with the protocol of KIP-848, or as a
//! thread of a Kafka Streams application (KIP-1071). One request joins, confirms and leaves.
//!
//! When its partitions change, a member commits, gives up all of them, and starts again with the
//! new ones. So it confirms a revocation with its next heartbeat.

use super::requests::text;
use super::*;
use crate::connection::read;
use crate::consumer_request::{ConsumerRequest, GroupRequest};
use bytes::Bytes;
use scenario::GroupProtocol;
use wire::api::key;
use wire::error::ErrorCode;
use wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use wire::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, GroupId, TopicName,
};
use wire::streams_groups::{Subtopology, Tasks, Topology};
use wire::streams_messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

const CONSUMER_GROUP_HEARTBEAT: (i16, i16) = (key::CONSUMER_GROUP_HEARTBEAT, 1);
const STREAMS_GROUP_HEARTBEAT: (i16, i16) = (key::STREAMS_GROUP_HEARTBEAT, 0);
const JOIN: i32 = 0;
const LEAVE: i32 = -1;
/// A static member leaves, and keeps its partitions for its next process.
const LEAVE_STATIC: i32 = -2;
/// The application's only subtopology. Its task with a number reads the partition with that number.
const SUBTOPOLOGY: &str = "0";

#[derive(Debug, Default)]
pub(super) struct Assignment {
    /// The assigned partitions, also those that no producer uses.
    pub partitions: Vec<u32>,
    /// Only with these protocols: to be taken over after the last commit for the current ones.
    pub next: Option<Vec<u32>>,
    /// The last response was lost or an error: the next request has all fields.
    response_lost: bool,
    /// The partitions in the last heartbeat that had them.
    reported: Option<Vec<u32>>,
}

impl Assignment {
    /// Whether the next heartbeat has the partitions. Kafka's Java clients leave them out until
    /// they change, or a request fails.
    fn report(&mut self) -> bool {
        let before = self.reported.replace(self.partitions.clone());
        self.response_lost || before != self.reported
    }
}

/// The response to a heartbeat, with either protocol.
pub(super) struct Answer {
    error_code: i16,
    error_message: String,
    epoch: i32,
    /// `None`: unchanged.
    given: Option<Vec<u32>>,
    interval_ms: i32,
}

impl Answer {
    /// The time until the next heartbeat. A response with an error has none.
    pub fn interval_ns(&self) -> u64 {
        u64::try_from(self.interval_ms).ok().filter(|ms| *ms > 0).map_or(HEARTBEAT_NS, |ms| ms * MS)
    }
}

impl Group {
    /// Sends a heartbeat. `epoch`: [`JOIN`], [`LEAVE`], [`LEAVE_STATIC`], or that of the member.
    fn send_coordinated(
        &mut self,
        now_ns: u64,
        peer: Peer,
        epoch: i32,
        request: GroupRequest,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        if self.member_id.is_empty() {
            self.member_id = format!("{:016x}", self.random.next());
        }
        if self.protocol == GroupProtocol::Streams {
            let body = self.streams_heartbeat(epoch);
            return self.send(
                now_ns,
                peer,
                STREAMS_GROUP_HEARTBEAT,
                &body,
                request,
                cluster,
                effects,
            );
        }
        let body = self.consumer_heartbeat(epoch, cluster);
        self.send(now_ns, peer, CONSUMER_GROUP_HEARTBEAT, &body, request, cluster, effects);
    }

    fn rebalance_timeout_ms(&self) -> i32 {
        i32::try_from(self.session_timeout_ms).unwrap_or(i32::MAX)
    }

    fn consumer_heartbeat(
        &mut self,
        epoch: i32,
        cluster: &Cluster<ConsumerRequest>,
    ) -> ConsumerGroupHeartbeatRequest {
        let mut body = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(&self.name)))
            .with_member_id(text(&self.member_id))
            .with_instance_id(self.instance_id())
            .with_member_epoch(epoch);
        if epoch >= JOIN && self.assignment.report() {
            let owned = TopicPartitions::default()
                .with_topic_id(cluster.topic_id())
                .with_partitions(self.assignment.partitions.iter().map(|p| *p as i32).collect());
            let has_any = !self.assignment.partitions.is_empty();
            body.topic_partitions = Some(has_any.then_some(owned).into_iter().collect());
        }
        if epoch == JOIN || self.assignment.response_lost {
            body.rebalance_timeout_ms = self.rebalance_timeout_ms();
            // The id is random, and so are the subscription and the assignor of the member.
            let (name, id) = (&self.target.name, self.member_id.as_bytes());
            match id[0] % 2 {
                0 => body.subscribed_topic_names = Some(vec![TopicName(text(name))]),
                _ => body.subscribed_topic_regex = Some(text(&format!("{name}(-old)?"))),
            }
            body.server_assignor =
                [None, Some("uniform"), Some("range")][usize::from(id[1] % 3)].map(text);
        }
        body
    }

    fn streams_heartbeat(&mut self, epoch: i32) -> StreamsGroupHeartbeatRequest {
        let (joins, reports) = (epoch == JOIN, self.assignment.report());
        let tasks = self.assignment.partitions.iter().map(|partition| *partition as i32);
        let active = (!self.assignment.partitions.is_empty())
            .then(|| (SUBTOPOLOGY.to_owned(), tasks.collect()));
        let subtopology = Subtopology {
            id: SUBTOPOLOGY.to_owned(),
            source_topics: vec![self.target.name.clone()],
            ..Subtopology::default()
        };
        StreamsGroupHeartbeatRequest {
            group_id: self.name.clone(),
            member_id: self.member_id.clone(),
            member_epoch: epoch,
            rebalance_timeout_ms: if joins { self.rebalance_timeout_ms() } else { -1 },
            topology: joins.then(|| Topology { epoch: 0, subtopologies: vec![subtopology] }),
            active_tasks: reports.then(|| active.into_iter().collect()),
            standby_tasks: reports.then(Tasks::new),
            warmup_tasks: reports.then(Tasks::new),
            process_id: joins.then(|| self.member_id.clone()),
            ..StreamsGroupHeartbeatRequest::default()
        }
    }

    pub(super) fn join_coordinated(
        &mut self,
        now_ns: u64,
        peer: Peer,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        self.assignment = Assignment::default();
        self.send_coordinated(now_ns, peer, JOIN, GroupRequest::Join, cluster, effects);
    }

    pub(super) fn leave_coordinated(
        &mut self,
        now_ns: u64,
        peer: Peer,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        let epoch = if self.instance.is_some() { LEAVE_STATIC } else { LEAVE };
        self.send_coordinated(now_ns, peer, epoch, GroupRequest::Leave, cluster, effects);
    }

    pub(super) fn coordinated_heartbeat(
        &mut self,
        now_ns: u64,
        peer: Peer,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        let epoch = self.generation;
        self.send_coordinated(now_ns, peer, epoch, GroupRequest::Heartbeat, cluster, effects);
    }

    pub(super) fn heartbeat_lost(&mut self) {
        self.assignment.response_lost = true;
    }

    pub(super) fn read_heartbeat(
        &self,
        peer: Peer,
        version: i16,
        body: Bytes,
    ) -> Result<Answer, String> {
        let numbers = |partition: &i32| partition.cast_unsigned();
        if self.protocol == GroupProtocol::Streams {
            let response: StreamsGroupHeartbeatResponse = read(peer, version, body)?;
            let given = response.active_tasks.as_ref();
            return Ok(Answer {
                error_code: response.error_code,
                error_message: response.error_message.unwrap_or_default(),
                epoch: response.member_epoch,
                interval_ms: response.heartbeat_interval_ms,
                given: given.map(|tasks| tasks.values().flatten().map(numbers).collect()),
            });
        }
        let response: ConsumerGroupHeartbeatResponse = read(peer, version, body)?;
        let topics = response.assignment.as_ref().map(|assignment| &assignment.topic_partitions);
        let of_all = topics.map(|topics| topics.iter().flat_map(|topic| &topic.partitions));
        Ok(Answer {
            error_code: response.error_code,
            error_message: response.error_message.map(|text| text.to_string()).unwrap_or_default(),
            epoch: response.member_epoch,
            interval_ms: response.heartbeat_interval_ms,
            given: of_all.map(|partitions| partitions.map(numbers).collect()),
        })
    }

    /// Handles a broker's response to a request that was sent in the state `sent_in`.
    pub(super) fn on_coordinated_heartbeat(
        &mut self,
        now_ns: u64,
        (broker, sent_in): (i32, &State),
        response: Answer,
        fetcher: &mut Fetcher,
        effects: &mut Vec<ClientEffect>,
    ) {
        if self.state != *sent_in {
            return self.heartbeat_lost();
        }
        if response.error_code == ErrorCode::FencedMemberEpoch.code()
            && response.error_message.contains("greater")
        {
            self.committed_offsets.epoch_lost(LostEpoch {
                broker,
                response_ns: now_ns,
                group: self.name.clone(),
                epoch: self.generation,
            });
        }
        if self.handle_error(now_ns, response.error_code, fetcher, effects) {
            return self.heartbeat_lost();
        }
        self.assignment.response_lost = false;
        self.generation = response.epoch;
        let changed = response.given.filter(|given| *given != self.assignment.partitions);
        let owned = changed.as_ref().unwrap_or(&self.assignment.partitions);
        self.committed_offsets.assigned(&self.name, self.generation, self.owner(), owned);
        match (&self.state, changed) {
            (State::Join, changed) => self.take_over(changed.unwrap_or_default()),
            (_, Some(changed)) => {
                self.assignment.next = Some(changed);
                self.state = State::Return;
                self.commit_before_return = true;
            }
            (_, None) => {}
        }
    }

    /// Starts with these partitions, after those before have been revoked.
    pub(super) fn take_over(&mut self, partitions: Vec<u32>) {
        // Producers do not use partitions that were added later.
        let used =
            partitions.iter().copied().filter(|partition| *partition < self.target.partitions);
        self.state = State::Offsets(used.collect());
        self.assignment.partitions = partitions;
    }

    /// Whether the member is assigned only partitions that no producer uses.
    pub fn has_nothing_to_read(&self) -> bool {
        let is_used = |partition: &u32| *partition < self.target.partitions;
        self.state == State::Stable
            && !self.assignment.partitions.is_empty()
            && !self.assignment.partitions.iter().any(is_used)
    }
}
