//! A group coordinator with simulated partitions of `__consumer_offsets`, a simulated clock, and
//! clients.

use std::collections::BTreeMap;

use auth::Principal;
use bytes::Bytes;
use log::io::IoQueue;
use metadata::config::NodeConfig;
use metadata::features::{GROUP_VERSION, SHARE_VERSION, STREAMS_VERSION};
use metadata::image::{Changes, MetadataImage, TopicPartitionId};
use replica::{Checked, InternalRead, ReplicaEvent};
use request::fixture::led_partition;
use request::quota::ClientQuotas;
use request::{Context, Outbox, Request, RequestId};
use uuid::Uuid;
use wire::api::key;
use wire::batch::{Batch, BatchBuilder, Compression, Producer};
use wire::connection::{ConnId, Listener};
use wire::control::ControlRecord;
use wire::error::ErrorCode;
use wire::fields::text;
use wire::frame::RequestHead;
use wire::messages::join_group_request::JoinGroupRequestProtocol;
use wire::messages::sync_group_request::SyncGroupRequestAssignment;
use wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use wire::messages::{
    GroupId, HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse,
    OffsetCommitRequest, OffsetCommitResponse, SyncGroupRequest, SyncGroupResponse, TopicName,
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use wire::metadata::MetadataRecord;
use wire::names::coordinator_partition;
use wire::time::Now;
use wire::{Encodable, Guarded};

use crate::group::{GroupCoordinator, Shard};
use crate::runtime::CoordinatorLog;

pub const GROUP: &str = "readers";
pub const PARTITIONS: i32 = 4;

/// The partitions of `__consumer_offsets`, and the events that the replica manager would send.
#[derive(Default)]
pub struct FakeLog {
    pub batches: BTreeMap<TopicPartitionId, Vec<Batch>>,
    pub high_watermark: BTreeMap<TopicPartitionId, i64>,
    pub events: Vec<ReplicaEvent>,
    /// Appends that are not committed yet: tag, partition, end offset.
    pub open: Vec<(u64, TopicPartitionId, i64)>,
    pub refuse: Option<ErrorCode>,
    pub log_start: BTreeMap<TopicPartitionId, i64>,
}

impl FakeLog {
    pub fn end(&self, id: TopicPartitionId) -> i64 {
        let last = self.batches.get(&id).and_then(|batches| batches.last());
        last.map_or(self.log_start_offset(id).unwrap_or(0), |batch| batch.last_offset() + 1)
    }
}

impl CoordinatorLog for FakeLog {
    fn append(
        &mut self,
        _: &mut Context<'_>,
        id: TopicPartitionId,
        batches: Vec<Batch>,
        _: u64,
        tag: u64,
    ) -> Result<i64, ErrorCode> {
        if let Some(error) = self.refuse {
            return Err(error);
        }
        assert!(!batches.is_empty(), "a log refuses that");
        let base = self.end(id);
        for mut batch in batches {
            batch.assign(self.end(id), 1);
            self.batches.entry(id).or_default().push(batch);
        }
        self.open.push((tag, id, self.end(id)));
        Ok(base)
    }

    fn read(&mut self, _: &mut Context<'_>, id: TopicPartitionId, offset: i64, _: u32, tag: u64) {
        // One batch per chunk, so that loading takes several reads.
        let batches = self.batches.get(&id).map(Vec::as_slice).unwrap_or_default();
        let batch = batches.iter().find(|batch| batch.last_offset() >= offset);
        let read = InternalRead {
            batches: batch.map(|batch| batch.parts().to_vec()).unwrap_or_default(),
            next_offset: batch.map_or(offset, |batch| batch.last_offset() + 1),
            end_offset: self.end(id),
            high_watermark: self.high_watermark.get(&id).copied().unwrap_or(i64::MAX),
        };
        self.events.push(ReplicaEvent::ReadDone { tag, result: Ok(read) });
    }

    fn log_start_offset(&self, id: TopicPartitionId) -> Option<i64> {
        Some(self.log_start.get(&id).copied().unwrap_or(0))
    }

    fn open_transaction_epoch(&self, _: TopicPartitionId, _: i64) -> Option<i16> {
        None
    }

    fn delete_before(&mut self, _: &mut Context<'_>, id: TopicPartitionId, offset: i64) {
        self.log_start.insert(id, offset);
        self.batches.entry(id).or_default().retain(|batch| batch.last_offset() >= offset);
    }
}

pub struct TestBroker {
    pub groups: GroupCoordinator,
    pub log: FakeLog,
    pub now: Now,
    pub image: MetadataImage,
    pub config: NodeConfig,
    next_slot: u64,
    heads: BTreeMap<u64, RequestHead>,
    answers: BTreeMap<u64, Bytes>,
}

pub fn offsets_topic() -> Uuid {
    Uuid::from_u128(77)
}

impl TestBroker {
    /// A broker that leads all partitions and has loaded them.
    pub fn new() -> TestBroker {
        let mut broker = TestBroker::unled();
        broker.lead_all();
        broker
    }

    /// As [`TestBroker::new`], with seeded defects.
    pub fn with(defects: &str) -> TestBroker {
        TestBroker::with_properties(&format!("highwater.defects={defects}\n"))
    }

    /// As [`TestBroker::new`]. Superseded records are deleted from this number of records on.
    pub fn with_snapshots_from(records: u64) -> TestBroker {
        TestBroker::with_properties(&format!("highwater.offsets.snapshot.records={records}\n"))
    }

    pub fn unled() -> TestBroker {
        TestBroker::unled_with("")
    }

    /// As [`TestBroker::new`], with these lines in its properties.
    pub fn with_properties(properties: &str) -> TestBroker {
        let mut broker = TestBroker::unled_with(properties);
        broker.lead_all();
        broker
    }

    fn unled_with(properties: &str) -> TestBroker {
        let text = "node.id=1\nprocess.roles=broker,controller\nlog.dirs=data\n\
            controller.quorum.voters=1@localhost:9093\ncontroller.listener.names=CONTROLLER\n\
            listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
            group.initial.rebalance.delay.ms=100\n";
        let (config, _) =
            NodeConfig::parse(&format!("{text}{properties}")).expect("a valid configuration");
        let mut image = MetadataImage::empty();
        let mut changes = Changes::default();
        for name in [GROUP_VERSION, SHARE_VERSION, STREAMS_VERSION] {
            let feature = MetadataRecord::FeatureLevel { name: name.into(), feature_level: 1 };
            image.apply(&feature, &mut changes).expect("a feature");
        }
        let topics =
            [("__consumer_offsets", offsets_topic(), PARTITIONS), ("t", Uuid::from_u128(5), 3)];
        for (name, topic_id, count) in topics {
            let topic = MetadataRecord::Topic { name: name.into(), topic_id };
            image.apply(&topic, &mut changes).expect("a topic");
            for partition_id in 0..count {
                let partition = led_partition(topic_id, partition_id);
                image.apply(&partition, &mut changes).expect("a partition");
            }
        }
        let mut broker = TestBroker {
            groups: GroupCoordinator::new(),
            log: FakeLog::default(),
            now: Now { mono_ns: 1_000_000_000, wall_ms: 1_700_000_000_000 },
            image,
            config,
            next_slot: 0,
            heads: BTreeMap::new(),
            answers: BTreeMap::new(),
        };
        let image = broker.image.clone();
        broker.step(|groups, ctx, log| groups.on_image(ctx, log, &image, &changes));
        broker
    }

    pub fn partitions() -> impl Iterator<Item = TopicPartitionId> {
        (0..PARTITIONS).map(|partition| TopicPartitionId { topic_id: offsets_topic(), partition })
    }

    /// The partition of [`GROUP`].
    pub(super) fn shard(&self) -> &Shard {
        let id = self.groups.runtime.shard_of(GROUP).expect("this broker is the coordinator");
        self.groups.runtime.shard(id).expect("it is loaded")
    }

    /// Whether no partition has a group, stored or not.
    pub fn has_no_groups(&self) -> bool {
        self.groups.runtime.shards().all(|(_, Shard { states, transient, .. })| {
            states.latest().memberships().next().is_none()
                && transient.classic.is_empty()
                && transient.consumer.is_empty()
                && transient.streams.is_empty()
        })
    }

    /// Panics if the next coordinator would load another state.
    pub fn compare_with_replay(&self) {
        for (id, batches) in &self.log.batches {
            self.groups.compare_with_replay(*id, batches).expect("the same state");
        }
    }

    pub fn lead_all(&mut self) {
        for id in TestBroker::partitions() {
            self.log.events.push(ReplicaEvent::BecameLeader { id, leader_epoch: 1 });
        }
        self.deliver();
    }

    pub fn lose_all(&mut self) {
        for id in TestBroker::partitions() {
            self.log.events.push(ReplicaEvent::LostLeadership { id });
        }
        self.deliver();
    }

    pub fn step(
        &mut self,
        work: impl FnOnce(&mut GroupCoordinator, &mut Context<'_>, &mut FakeLog),
    ) {
        let mut io = IoQueue::default();
        let mut outbox = Outbox::default();
        let mut quotas = ClientQuotas::default();
        let mut ctx = Context {
            now: self.now,
            io: &mut io,
            outbox: &mut outbox,
            config: &self.config,
            quotas: &mut quotas,
        };
        work(&mut self.groups, &mut ctx, &mut self.log);
        assert!(outbox.drops.is_empty(), "no connection was closed: {:?}", outbox.log_lines);
        for (id, parts) in outbox.replies {
            let frame = Bytes::from(parts.expect("an answer").concat());
            let before = self.answers.insert(id.slot, frame);
            assert!(before.is_none(), "request {} was answered twice", id.slot);
        }
    }

    /// Delivers the replica manager's events.
    pub fn deliver(&mut self) {
        while !self.log.events.is_empty() {
            for event in std::mem::take(&mut self.log.events) {
                self.step(|groups, ctx, log| groups.on_replica_event(ctx, log, &event));
            }
        }
    }

    /// Commits all pending appends.
    pub fn commit(&mut self) {
        while !self.log.open.is_empty() {
            for (tag, _, end) in std::mem::take(&mut self.log.open) {
                self.log.events.push(ReplicaEvent::AppendDone { tag, result: Ok(end) });
            }
            self.deliver();
        }
    }

    /// Fails all pending appends. After a timeout, they can still be committed.
    pub fn fail(&mut self, error: ErrorCode) {
        let failed = std::mem::take(&mut self.log.open);
        for (tag, _, _) in &failed {
            self.log.events.push(ReplicaEvent::AppendDone { tag: *tag, result: Err(error) });
        }
        if error == ErrorCode::RequestTimedOut {
            self.log.open = failed;
        }
        self.deliver();
    }

    /// Ends the transaction of producer 1, as soon as its marker is committed.
    pub fn end_transaction(&mut self, commit: bool) {
        self.end_transaction_of(1, commit);
    }

    pub fn end_transaction_of(&mut self, producer_id: i64, commit: bool) {
        let topic_id = offsets_topic();
        let id = TopicPartitionId { topic_id, partition: coordinator_partition(GROUP, PARTITIONS) };
        let record = match commit {
            true => ControlRecord::Commit { coordinator_epoch: 1 },
            false => ControlRecord::Abort { coordinator_epoch: 1 },
        };
        let producer = Producer { id: producer_id, epoch: 0, base_sequence: -1 };
        let mut builder =
            BatchBuilder::new(Compression::None).producer(producer).transactional().control();
        builder.append(self.now.wall_ms, Some(&record.key()), Some(&record.value()), &[]);
        let batch = Batch::new(builder.build(0, -1)).expect("a batch");
        self.step(|groups, ctx, log| {
            groups.append_end_marker(ctx, log, id, batch).expect("the log accepts it");
        });
    }

    /// Advances the clock and processes all timers that become due.
    pub fn pass_ms(&mut self, ms: u64) {
        let end_ns = self.now.mono_ns + ms * 1_000_000;
        loop {
            let due_ns = self.groups.deadline().map(|due_ms| due_ms * 1_000_000);
            let Some(due_ns) = due_ns.filter(|due_ns| *due_ns <= end_ns) else { break };
            self.set_time(due_ns.max(self.now.mono_ns));
            let image = self.image.clone();
            self.step(|groups, ctx, log| {
                groups.on_tick(ctx, log);
                groups.drive_share_groups(ctx, log, &image);
            });
            self.deliver();
        }
        self.set_time(end_ns);
    }

    fn set_time(&mut self, mono_ns: u64) {
        let passed_ms = (mono_ns - self.now.mono_ns) / 1_000_000;
        self.now.wall_ms += passed_ms as i64;
        self.now.mono_ns = mono_ns;
    }

    pub fn send(&mut self, api_key: i16, api_version: i16, body: &impl Encodable) -> u64 {
        let encoded = wire::frame::encode_request(api_key, api_version, 7, "client", body);
        let mut frame = encoded.expect("a request");
        let head = wire::frame::read_request_head(&mut frame).expect("its header");
        let slot = self.next_slot;
        self.next_slot += 1;
        self.heads.insert(slot, head.clone());
        let request = Request {
            id: RequestId { conn: ConnId(1), slot },
            head,
            listener: Listener::Broker,
            peer_host: "127.0.0.1".into(),
            principal: Principal::anonymous(),
            body: frame,
        };
        let image = self.image.clone();
        self.step(|groups, ctx, log| match api_key {
            key::TXN_OFFSET_COMMIT => {
                groups.handle_txn_offset_commit(ctx, log, &image, &request, &Checked::new());
            }
            _ => groups.handle(ctx, log, &image, &request),
        });
        self.deliver();
        slot
    }

    pub fn is_answered(&self, slot: u64) -> bool {
        self.answers.contains_key(&slot)
    }

    pub fn unanswered(&self) -> usize {
        self.heads.len() - self.answers.len()
    }

    pub fn answer<T: Guarded>(&self, slot: u64) -> T {
        let head = &self.heads[&slot];
        let mut frame = self.answers.get(&slot).expect("a response").clone();
        wire::frame::read_response_head(&mut frame, head.api_key, head.api_version)
            .expect("a header");
        wire::frame::decode(&mut frame, head.api_version).expect("a response")
    }

    pub fn request<T: Guarded>(&mut self, key: i16, version: i16, body: &impl Encodable) -> T {
        let slot = self.send(key, version, body);
        self.answer(slot)
    }
}

/// A group member's client.
#[derive(Clone)]
pub struct Client {
    pub member_id: String,
    pub instance: Option<&'static str>,
    pub protocols: Vec<(&'static str, &'static [u8])>,
    pub session_timeout_ms: i32,
}

impl Client {
    pub fn new() -> Client {
        Client {
            member_id: String::new(),
            instance: None,
            protocols: vec![("range", b"r"), ("sticky", b"s")],
            session_timeout_ms: 10_000,
        }
    }

    pub fn fixed(instance: &'static str) -> Client {
        Client { instance: Some(instance), ..Client::new() }
    }

    pub fn join(&self, broker: &mut TestBroker, version: i16) -> u64 {
        let protocol = |(name, metadata): &(&str, &'static [u8])| {
            JoinGroupRequestProtocol::default()
                .with_name(text(name))
                .with_metadata(Bytes::from_static(metadata))
        };
        let body = JoinGroupRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_session_timeout_ms(self.session_timeout_ms)
            .with_rebalance_timeout_ms(if version >= 1 { 60_000 } else { -1 })
            .with_member_id(text(&self.member_id))
            .with_group_instance_id(self.instance.map(text))
            .with_protocol_type(text("consumer"))
            .with_protocols(self.protocols.iter().map(protocol).collect());
        broker.send(key::JOIN_GROUP, version, &body)
    }

    /// Joins as librdkafka does: first to get a member id, then with it.
    pub fn join_twice(&mut self, broker: &mut TestBroker) -> u64 {
        let first = self.join(broker, 5);
        let answer: JoinGroupResponse = broker.answer(first);
        assert_eq!(answer.error_code, ErrorCode::MemberIdRequired.code());
        self.member_id = answer.member_id.to_string();
        self.join(broker, 5)
    }

    pub fn sync(
        &self,
        broker: &mut TestBroker,
        generation: i32,
        assignments: &[(&str, &str)],
    ) -> u64 {
        let one = |(member, assignment): &(&str, &str)| {
            SyncGroupRequestAssignment::default()
                .with_member_id(text(member))
                .with_assignment(Bytes::copy_from_slice(assignment.as_bytes()))
        };
        let body = SyncGroupRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_generation_id(generation)
            .with_member_id(text(&self.member_id))
            .with_group_instance_id(self.instance.map(text))
            .with_assignments(assignments.iter().map(one).collect());
        broker.send(key::SYNC_GROUP, 3, &body)
    }

    pub fn heartbeat(&self, broker: &mut TestBroker, generation: i32) -> ErrorCode {
        let body = HeartbeatRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_generation_id(generation)
            .with_member_id(text(&self.member_id))
            .with_group_instance_id(self.instance.map(text));
        let answer: HeartbeatResponse = broker.request(key::HEARTBEAT, 4, &body);
        ErrorCode::from_code(answer.error_code).expect("a Kafka error code")
    }

    pub fn commit(
        &self,
        broker: &mut TestBroker,
        generation: i32,
        partition: i32,
        offset: i64,
    ) -> u64 {
        let body = commit_body(&self.member_id, generation, "t", partition, offset)
            .with_group_instance_id(self.instance.map(text));
        broker.send(key::OFFSET_COMMIT, 8, &body)
    }
}

pub fn commit_body(
    member: &str,
    generation: i32,
    topic: &str,
    partition: i32,
    offset: i64,
) -> OffsetCommitRequest {
    use wire::messages::offset_commit_request::{
        OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    };
    let one = OffsetCommitRequestPartition::default()
        .with_partition_index(partition)
        .with_committed_offset(offset)
        .with_committed_leader_epoch(2)
        .with_committed_metadata(Some(text("note")));
    let topic = OffsetCommitRequestTopic::default()
        .with_name(TopicName(text(topic)))
        .with_partitions(vec![one]);
    OffsetCommitRequest::default()
        .with_group_id(GroupId(text(GROUP)))
        .with_generation_id_or_member_epoch(generation)
        .with_member_id(text(member))
        .with_topics(vec![topic])
}

/// A commit in the transaction of producer 1.
pub fn transactional_commit(member: &str, generation: i32, offset: i64) -> TxnOffsetCommitRequest {
    let partition = TxnOffsetCommitRequestPartition::default()
        .with_partition_index(0)
        .with_committed_offset(offset);
    let topic = TxnOffsetCommitRequestTopic::default()
        .with_name(TopicName(text("t")))
        .with_partitions(vec![partition]);
    TxnOffsetCommitRequest::default()
        .with_group_id(GroupId(text(GROUP)))
        .with_producer_id(1.into())
        .with_member_id(text(member))
        .with_generation_id_or_member_epoch(generation)
        .with_topics(vec![topic])
}

pub fn transactional_commit_error(broker: &TestBroker, slot: u64) -> ErrorCode {
    let answer: TxnOffsetCommitResponse = broker.answer(slot);
    ErrorCode::from_code(answer.topics[0].partitions[0].error_code).expect("a Kafka error code")
}

pub fn commit_error(broker: &TestBroker, slot: u64) -> ErrorCode {
    let answer: OffsetCommitResponse = broker.answer(slot);
    ErrorCode::from_code(answer.topics[0].partitions[0].error_code).expect("a Kafka error code")
}

pub fn joined(broker: &TestBroker, slot: u64) -> JoinGroupResponse {
    let answer: JoinGroupResponse = broker.answer(slot);
    assert_eq!(ErrorCode::from_code(answer.error_code), Some(ErrorCode::None));
    answer
}

pub fn join_error(broker: &TestBroker, slot: u64) -> ErrorCode {
    let answer: JoinGroupResponse = broker.answer(slot);
    ErrorCode::from_code(answer.error_code).expect("a Kafka error code")
}

pub fn synced(broker: &TestBroker, slot: u64) -> Result<Bytes, ErrorCode> {
    let answer: SyncGroupResponse = broker.answer(slot);
    match ErrorCode::from_code(answer.error_code) {
        Some(ErrorCode::None) => Ok(answer.assignment),
        error => Err(error.expect("a Kafka error code")),
    }
}

/// Two members, stable in generation 1. The leader's assignment is "a", the follower's is "b".
pub fn stable_pair(broker: &mut TestBroker) -> (Client, Client) {
    stable(broker, Client::new(), Client::new())
}

pub fn stable(broker: &mut TestBroker, mut one: Client, mut two: Client) -> (Client, Client) {
    let enter = |broker: &mut TestBroker, client: &mut Client| match client.instance {
        None => client.join_twice(broker),
        Some(_) => client.join(broker, 5),
    };
    let first = enter(broker, &mut one);
    let second = enter(broker, &mut two);
    broker.pass_ms(250);
    let (first, second) = (joined(broker, first), joined(broker, second));
    one.member_id = first.member_id.to_string();
    two.member_id = second.member_id.to_string();
    assert_eq!((first.generation_id, second.generation_id), (1, 1));
    let (mut leader, mut follower) = (one, two);
    if first.leader != first.member_id {
        std::mem::swap(&mut leader, &mut follower);
    }
    let waits = follower.sync(broker, 1, &[]);
    assert!(!broker.is_answered(waits));
    let leads = leader.sync(broker, 1, &[(&leader.member_id, "a"), (&follower.member_id, "b")]);
    assert!(!broker.is_answered(leads), "the assignment is not committed yet");
    broker.commit();
    assert_eq!(synced(broker, leads).unwrap(), "a");
    assert_eq!(synced(broker, waits).unwrap(), "b");
    (leader, follower)
}
