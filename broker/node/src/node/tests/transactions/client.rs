//! A transactional producer and a consumer, as far as the tests need them. Requests are repeated
//! after retriable errors, as clients do.

use std::collections::BTreeSet;

use wire::api::key;
use wire::batch::{self, Batch, BatchBuilder, Compression, split_batches};
use wire::connection::Listener;
use wire::end_markers::{EndMarker, MarkedTopic, WriteTxnMarkersRequest};
use wire::error::ErrorCode;
use wire::fields::text;
use wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use wire::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse, BrokerId, EndTxnRequest, EndTxnResponse, FetchRequest,
    FetchResponse, FindCoordinatorRequest, FindCoordinatorResponse, GroupId, InitProducerIdRequest,
    InitProducerIdResponse, OffsetFetchRequest, OffsetFetchResponse, ProduceRequest,
    ProduceResponse, TransactionalId, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};

use crate::node::tests::cluster::{TestCluster, WALL_MS};
use crate::node::tests::{metadata, topic_name};

pub const TIMEOUT_MS: u64 = 10_000;
const GROUP: &str = "copies";
/// How often a request is repeated, 50 ms after the last time.
const ATTEMPTS: usize = 400;

/// The two generations of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Generation {
    /// KIP-98: the producer adds partitions itself and keeps its epoch.
    OneEpoch,
    /// KIP-890: brokers add partitions, and each transaction has a new epoch.
    EpochPerTransaction,
}

pub struct Producer {
    transactional_id: &'static str,
    generation: Generation,
    pub id: i64,
    pub epoch: i16,
    sequences: [i32; 6],
}

fn is_retriable(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::NotCoordinator
            | ErrorCode::ConcurrentTransactions
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::UnknownTopicOrPartition
    )
}

/// Repeats a request until its result is not retriable.
pub fn repeat<T>(
    cluster: &mut TestCluster,
    mut request: impl FnMut(&mut TestCluster) -> Result<T, ErrorCode>,
) -> Result<T, ErrorCode> {
    for _ in 0..ATTEMPTS {
        match request(cluster) {
            Err(error) if is_retriable(error) => cluster.run_for(50),
            result => return result,
        }
    }
    panic!("only retriable errors for {} s", ATTEMPTS / 20);
}

pub fn checked<T>(code: i16, value: T) -> Result<T, ErrorCode> {
    match ErrorCode::from_code(code).expect("an error code of Kafka") {
        ErrorCode::None => Ok(value),
        error => Err(error),
    }
}

pub fn coordinator(cluster: &mut TestCluster, key: &str, kind: i8) -> Result<i32, ErrorCode> {
    let node = (1..=3).find(|id| cluster.is_alive(*id)).expect("a node is alive");
    let body = FindCoordinatorRequest::default().with_key(text(key)).with_key_type(kind);
    let found: FindCoordinatorResponse = cluster.request(node, key::FIND_COORDINATOR, 3, &body);
    checked(found.error_code, found.node_id.0)
        .and_then(|id| if cluster.is_alive(id) { Ok(id) } else { Err(ErrorCode::NotCoordinator) })
}

pub fn group_coordinator(cluster: &mut TestCluster) -> i32 {
    repeat(cluster, |cluster| coordinator(cluster, GROUP, 0)).expect("a coordinator")
}

pub fn leader(cluster: &mut TestCluster, partition: i32) -> Result<i32, ErrorCode> {
    let node = (1..=3).find(|id| cluster.is_alive(*id)).expect("a node is alive");
    let topics = metadata(cluster, node).topics;
    let topic = topics.iter().find(|topic| topic.name.as_ref() == Some(&topic_name()));
    let partitions = topic.map(|topic| &topic.partitions).into_iter().flatten();
    let mut found = partitions.filter(|listed| listed.partition_index == partition);
    let leader = found.next().map_or(-1, |partition| partition.leader_id.0);
    if leader > 0 && cluster.is_alive(leader) {
        Ok(leader)
    } else {
        Err(ErrorCode::NotLeaderOrFollower)
    }
}

pub fn leader_of(cluster: &mut TestCluster, partition: i32) -> i32 {
    repeat(cluster, |cluster| leader(cluster, partition)).expect("a leader")
}

impl Producer {
    pub fn start(
        cluster: &mut TestCluster,
        transactional_id: &'static str,
        generation: Generation,
    ) -> Producer {
        let body = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(transactional_id))))
            .with_transaction_timeout_ms(i32::try_from(TIMEOUT_MS).expect("small"))
            .with_producer_id((-1).into())
            .with_producer_epoch(-1);
        let (id, epoch) = repeat(cluster, |cluster| {
            let node = coordinator(cluster, transactional_id, 1)?;
            let answer: InitProducerIdResponse =
                cluster.request(node, key::INIT_PRODUCER_ID, 4, &body);
            checked(answer.error_code, (answer.producer_id.0, answer.producer_epoch))
        })
        .expect("initialized");
        Producer { transactional_id, generation, id, epoch, sequences: [0; 6] }
    }

    pub fn coordinator(&self, cluster: &mut TestCluster) -> i32 {
        repeat(cluster, |cluster| coordinator(cluster, self.transactional_id, 1)).expect("found")
    }

    /// Sends the marker that commits a transaction in one partition, as its coordinator does. Does
    /// not wait for the response.
    pub fn send_marker(&self, cluster: &mut TestCluster, leader: i32, partition: i32, epoch: i16) {
        let marker = EndMarker {
            producer_id: self.id,
            producer_epoch: epoch,
            commit: true,
            topics: vec![MarkedTopic {
                name: topic_name().to_string(),
                partitions: vec![partition],
            }],
            coordinator_epoch: 0,
            transaction_version: match self.generation {
                Generation::OneEpoch => 0,
                Generation::EpochPerTransaction => 2,
            },
        };
        let body = WriteTxnMarkersRequest { markers: vec![marker] };
        let frame = wire::frame::encode_request(key::WRITE_TXN_MARKERS, 2, 5, "test", &body);
        cluster.send_frame(leader, Listener::Broker, frame.expect("encodes"));
    }

    fn transactional_id(&self) -> TransactionalId {
        TransactionalId(text(self.transactional_id))
    }

    pub fn write(&mut self, cluster: &mut TestCluster, partition: i32, value: &str) {
        self.try_write(cluster, partition, value).expect("written");
    }

    pub fn try_write(
        &mut self,
        cluster: &mut TestCluster,
        partition: i32,
        value: &str,
    ) -> Result<(), ErrorCode> {
        if self.generation == Generation::OneEpoch {
            let topic = AddPartitionsToTxnTopic::default()
                .with_name(topic_name())
                .with_partitions(vec![partition]);
            let body = AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(self.transactional_id())
                .with_v3_and_below_producer_id(self.id.into())
                .with_v3_and_below_producer_epoch(self.epoch)
                .with_v3_and_below_topics(vec![topic]);
            repeat(cluster, |cluster| {
                let node = coordinator(cluster, self.transactional_id, 1)?;
                let answer: AddPartitionsToTxnResponse =
                    cluster.request(node, key::ADD_PARTITIONS_TO_TXN, 1, &body);
                let topic = &answer.results_by_topic_v3_and_below[0];
                checked(topic.results_by_partition[0].partition_error_code, ())
            })?;
        }
        self.produce(cluster, partition, value)
    }

    /// Sends a record without adding its partition to the transaction.
    pub fn produce(
        &mut self,
        cluster: &mut TestCluster,
        partition: i32,
        value: &str,
    ) -> Result<(), ErrorCode> {
        let (version, body) = self.produce_request(partition, value);
        repeat(cluster, |cluster| {
            let node = leader(cluster, partition)?;
            let answer: ProduceResponse = cluster.request(node, key::PRODUCE, version, &body);
            checked(answer.responses[0].partition_responses[0].error_code, ())
        })?;
        self.sequences[usize::try_from(partition).expect("a partition")] += 1;
        Ok(())
    }

    /// Assigns the next sequence number of the partition, as if a record was sent.
    pub fn lose_write(&mut self, partition: i32) {
        self.sequences[usize::try_from(partition).expect("a partition")] += 1;
    }

    /// Sends a record, which the leader gets together with its next request. Does not wait for the
    /// response.
    pub fn queue_write(&self, cluster: &mut TestCluster, leader: i32, partition: i32, value: &str) {
        let (version, body) = self.produce_request(partition, value);
        let frame = wire::frame::encode_request(key::PRODUCE, version, 5, "test", &body);
        cluster.queue_frame(leader, Listener::Broker, frame.expect("encodes"));
    }

    /// Like [`Producer::queue_write`], with a record for each of these partitions, to every node.
    pub fn queue_writes(&mut self, cluster: &mut TestCluster, partitions: &[i32], value: &str) {
        let (version, body) = self.produce_request_to(partitions, value);
        let frame = wire::frame::encode_request(key::PRODUCE, version, 5, "test", &body);
        let frame = frame.expect("encodes");
        for node in cluster.running() {
            cluster.queue_frame(node, Listener::Broker, frame.clone());
        }
        partitions.iter().for_each(|partition| self.lose_write(*partition));
    }

    pub fn produce_request(&self, partition: i32, value: &str) -> (i16, ProduceRequest) {
        self.produce_request_to(&[partition], value)
    }

    fn produce_request_to(&self, partitions: &[i32], value: &str) -> (i16, ProduceRequest) {
        let data = partitions.iter().map(|partition| {
            let base_sequence = self.sequences[usize::try_from(*partition).expect("a partition")];
            let producer = batch::Producer { id: self.id, epoch: self.epoch, base_sequence };
            let mut builder =
                BatchBuilder::new(Compression::None).producer(producer).transactional();
            builder.append(WALL_MS, None, Some(value.as_bytes()), &[]);
            PartitionProduceData::default()
                .with_index(*partition)
                .with_records(Some(builder.build(0, 0)))
        });
        let topic =
            TopicProduceData::default().with_name(topic_name()).with_partition_data(data.collect());
        let body = ProduceRequest::default()
            .with_transactional_id(Some(self.transactional_id()))
            .with_acks(-1)
            .with_timeout_ms(3_000)
            .with_topic_data(vec![topic]);
        let version = match self.generation {
            Generation::OneEpoch => 9,
            Generation::EpochPerTransaction => 12,
        };
        (version, body)
    }

    /// Commits an offset of partition 0 for the group, in the transaction.
    pub fn commit_offset(&self, cluster: &mut TestCluster, offset: i64) {
        if self.generation == Generation::OneEpoch {
            let body = AddOffsetsToTxnRequest::default()
                .with_transactional_id(self.transactional_id())
                .with_producer_id(self.id.into())
                .with_producer_epoch(self.epoch)
                .with_group_id(GroupId(text(GROUP)));
            // The first request for a group coordinator creates its topic.
            group_coordinator(cluster);
            repeat(cluster, |cluster| {
                let node = coordinator(cluster, self.transactional_id, 1)?;
                let answer: AddOffsetsToTxnResponse =
                    cluster.request(node, key::ADD_OFFSETS_TO_TXN, 3, &body);
                checked(answer.error_code, ())
            })
            .expect("added");
        }
        self.write_offset(cluster, offset).expect("committed");
    }

    /// Commits an offset without adding it to the transaction.
    pub fn write_offset(&self, cluster: &mut TestCluster, offset: i64) -> Result<(), ErrorCode> {
        let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(topic_name())
            .with_partitions(vec![partition]);
        let body = TxnOffsetCommitRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_group_id(GroupId(text(GROUP)))
            .with_producer_id(self.id.into())
            .with_producer_epoch(self.epoch)
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic]);
        let version = match self.generation {
            Generation::OneEpoch => 3,
            Generation::EpochPerTransaction => 5,
        };
        repeat(cluster, |cluster| {
            let node = coordinator(cluster, GROUP, 0)?;
            let answer: TxnOffsetCommitResponse =
                cluster.request(node, key::TXN_OFFSET_COMMIT, version, &body);
            checked(answer.topics[0].partitions[0].error_code, ())
        })
    }

    pub fn end(&mut self, cluster: &mut TestCluster, commit: bool) {
        self.try_end(cluster, commit).expect("ended");
    }

    pub fn try_end(&mut self, cluster: &mut TestCluster, commit: bool) -> Result<(), ErrorCode> {
        let body = EndTxnRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_producer_id(self.id.into())
            .with_producer_epoch(self.epoch)
            .with_committed(commit);
        let version = match self.generation {
            Generation::OneEpoch => 3,
            Generation::EpochPerTransaction => 5,
        };
        let (id, epoch) = repeat(cluster, |cluster| {
            let node = coordinator(cluster, self.transactional_id, 1)?;
            let answer: EndTxnResponse = cluster.request(node, key::END_TXN, version, &body);
            checked(answer.error_code, (answer.producer_id.0, answer.producer_epoch))
        })?;
        if self.generation == Generation::EpochPerTransaction {
            assert!((id, epoch) > (self.id, self.epoch), "each transaction has a new epoch");
            (self.id, self.epoch, self.sequences) = (id, epoch, [0; 6]);
        }
        Ok(())
    }
}

/// The values that a consumer with `isolation.level=read_committed` gets: it skips the records of
/// aborted transactions (KIP-98).
pub fn read_committed(cluster: &mut TestCluster, partition: i32) -> Vec<String> {
    // The marker of the last transaction may still be on its way.
    cluster.run_for(1_000);
    let position =
        FetchPartition::default().with_partition(partition).with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(topic_name()).with_partitions(vec![position]);
    let body = FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(10)
        .with_min_bytes(1)
        .with_isolation_level(1)
        .with_session_epoch(-1)
        .with_topics(vec![topic]);
    let answer = repeat(cluster, |cluster| {
        let node = leader(cluster, partition)?;
        let answer: FetchResponse = cluster.request(node, key::FETCH, 12, &body);
        let partition = answer.responses[0].partitions[0].clone();
        checked(partition.error_code, partition)
    })
    .expect("fetched");
    let batches = split_batches(answer.records.unwrap_or_default()).expect("whole batches");
    let aborted = answer.aborted_transactions.expect("present with read_committed");
    let (mut values, mut skipped) = (Vec::new(), BTreeSet::new());
    let mut aborted: Vec<_> = aborted
        .iter()
        .map(|transaction| (transaction.first_offset, transaction.producer_id.0))
        .collect();
    aborted.sort_unstable();
    for batch in &batches {
        let producer_id = batch.header().producer_id;
        let begun = aborted.iter().take_while(|(first, _)| *first <= batch.last_offset()).count();
        skipped.extend(aborted.drain(..begun).map(|(_, producer_id)| producer_id));
        if batch.header().is_control() {
            skipped.remove(&producer_id);
        } else if !skipped.contains(&producer_id) {
            values.extend(values_of(batch));
        }
    }
    values
}

fn values_of(batch: &Batch) -> Vec<String> {
    let records = batch.records().expect("valid records");
    let value =
        |record: batch::Record| record.value.map(|value| value.to_vec()).unwrap_or_default();
    let values = records.map(|record| value(record.expect("a valid record")));
    values.map(|value| String::from_utf8(value).expect("text")).collect()
}

/// The group's offset of partition 0; -1: none.
pub fn committed_offset(cluster: &mut TestCluster, require_stable: bool) -> Result<i64, ErrorCode> {
    let topic =
        OffsetFetchRequestTopics::default().with_name(topic_name()).with_partition_indexes(vec![0]);
    let group = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(text(GROUP)))
        .with_topics(Some(vec![topic]));
    let body =
        OffsetFetchRequest::default().with_groups(vec![group]).with_require_stable(require_stable);
    repeat(cluster, |cluster| {
        let node = coordinator(cluster, GROUP, 0)?;
        let answer: OffsetFetchResponse = cluster.request(node, key::OFFSET_FETCH, 8, &body);
        let group = &answer.groups[0];
        checked(group.error_code, ())?;
        let partition = &group.topics[0].partitions[0];
        checked(partition.error_code, partition.committed_offset)
    })
}
