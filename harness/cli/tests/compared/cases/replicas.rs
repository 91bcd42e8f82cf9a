//! Three brokers: requests to the wrong one, a broker that is shut down, reassignments and
//! elections.
//!
//! All replicas are assigned by hand, because each cluster would place them differently.

use super::configs::{BROKER, SET, incremental};
use super::topics::{assigned, setting};
use crate::requests::{self, RequestNames, text, topic_name};
use crate::session::Session;
use wire::api::{self, ApiSet, key};
use wire::batch::Compression;
use wire::messages as m;
use wire::messages::BrokerId;

/// Each has one partition, and `min.insync.replicas=2`.
const TOPICS: [(&str, &[i32]); 4] =
    [("all", &[1, 2, 3]), ("pair", &[3, 2]), ("single", &[3]), ("moved", &[1])];

/// APIs that only a coordinator serves.
const COORDINATED: [i16; 24] = [
    key::OFFSET_COMMIT,
    key::OFFSET_FETCH,
    key::JOIN_GROUP,
    key::HEARTBEAT,
    key::LEAVE_GROUP,
    key::SYNC_GROUP,
    key::DESCRIBE_GROUPS,
    key::LIST_GROUPS,
    key::DELETE_GROUPS,
    key::OFFSET_DELETE,
    key::TXN_OFFSET_COMMIT,
    key::CONSUMER_GROUP_HEARTBEAT,
    key::CONSUMER_GROUP_DESCRIBE,
    key::STREAMS_GROUP_HEARTBEAT,
    key::STREAMS_GROUP_DESCRIBE,
    key::SHARE_GROUP_HEARTBEAT,
    key::SHARE_GROUP_DESCRIBE,
    key::DESCRIBE_SHARE_GROUP_OFFSETS,
    key::ALTER_SHARE_GROUP_OFFSETS,
    key::DELETE_SHARE_GROUP_OFFSETS,
    key::ADD_PARTITIONS_TO_TXN,
    key::ADD_OFFSETS_TO_TXN,
    key::END_TXN,
    key::DESCRIBE_TRANSACTIONS,
];

/// A cluster with the brokers 1, 2 and 3.
pub trait Brokers {
    fn port(&self, id: i32) -> u16;
    /// Sends SIGTERM to broker 3, and waits until it has exited.
    fn shut_down_third(&mut self);
    /// Starts it with these further properties.
    fn restart_third(&mut self, properties: &str);
}

struct Test<'a> {
    session: Session,
    brokers: &'a mut dyn Brokers,
    /// The ids of the brokers that are running.
    running: Vec<i32>,
}

pub fn all(brokers: &mut dyn Brokers) -> Session {
    let session = Session::new(brokers.port(1));
    let mut test = Test { session, brokers, running: vec![1, 2, 3] };
    let names = test.create_topics();
    let [all, pair, single, _] = &names;
    test.describe("all in sync");
    for (broker, role, names) in [(2, "a follower", all), (1, "no replica", pair)] {
        test.at(broker);
        of_partition(&mut test.session, role, names);
    }
    test.ask_other_than_coordinator(all);
    test.reassign();
    test.cordon();

    test.brokers.shut_down_third();
    test.running.pop();
    test.wait_for(&[("all", 1, &[1, 2]), ("pair", 2, &[2]), ("single", -1, &[])]);
    test.describe("without broker 3");
    test.wait_for_replica(2, pair, 2);
    for (role, names) in [("below min.insync.replicas", pair), ("no leader", single)] {
        of_partition(&mut test.session, role, names);
    }
    test.create_without_third();
    test.reassign_to_third();
    test.elect("without broker 3");

    test.brokers.restart_third("broker.rack=r3\n");
    test.running.push(3);
    test.wait_for(&[
        ("all", 1, &[1, 2, 3]),
        ("pair", 2, &[2, 3]),
        ("single", 3, &[3]),
        ("moved", 3, &[1, 3]),
    ]);
    test.describe("after the restart");
    test.read_in_racks(all);
    test.elect("after the restart");
    test.wait_for(&[("pair", 3, &[2, 3])]);
    test.describe("after the election");
    for (broker, role) in [(2, "the former leader"), (3, "the new leader")] {
        test.wait_for_replica(broker, pair, 3);
        of_partition(&mut test.session, role, pair);
    }
    test.brokers.shut_down_third();
    test.running.pop();
    test.wait_for(&[("all", 1, &[1, 2]), ("pair", 2, &[2]), ("single", -1, &[])]);
    test.unregister_third();
    test.session
}

impl Test<'_> {
    fn at(&mut self, broker: i32) {
        self.session.connect_to(self.brokers.port(broker));
    }

    /// Waits until all running brokers know these leaders and in-sync replicas. The next requests
    /// go to broker 1.
    fn wait_for(&mut self, expected: &[(&str, i32, &[i32])]) {
        for broker in self.running.clone().into_iter().rev() {
            self.at(broker);
            for (topic, leader, isr) in expected {
                let body = requests::metadata(topic).with_allow_auto_topic_creation(false);
                self.session.wait_until(12, &body, |answer| {
                    let partition = answer.topics.iter().flat_map(|topic| &topic.partitions).next();
                    answer.brokers.len() == self.running.len()
                        && partition.is_some_and(|state| {
                            let mut actual: Vec<i32> =
                                state.isr_nodes.iter().map(|id| id.0).collect();
                            actual.sort_unstable();
                            state.leader_id.0 == *leader && actual == *isr
                        })
                });
            }
        }
    }

    /// Waits until a replica has its role, and this high watermark: it learns both later than the
    /// metadata. The next requests go to it.
    fn wait_for_replica(&mut self, broker: i32, names: &RequestNames, high_watermark: i64) {
        self.at(broker);
        let metadata = self.session.send(12, &requests::metadata(&names.topic)).expect("an answer");
        let mut body = requests::fetch(names, 12, 0, 10);
        body.topics[0].partitions[0].current_leader_epoch =
            metadata.topics[0].partitions[0].leader_epoch;
        self.session.wait_until(12, &body, |answer| {
            answer.responses[0].partitions[0].high_watermark == high_watermark
        });
    }

    /// Creates the topics, and commits two records in each.
    fn create_topics(&mut self) -> [RequestNames; 4] {
        self.session.wait_until(1, &m::DescribeClusterRequest::default(), |answer| {
            answer.brokers.len() == 3
        });
        TOPICS.map(|(name, replicas)| {
            let topic = assigned(name, &[(0, replicas)])
                .with_configs(vec![setting("min.insync.replicas", Some("2"))]);
            let body =
                m::CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(9_000);
            let topic_id = self.session.ask(name, 7, &body).expect("an answer").topics[0].topic_id;
            let mut isr = replicas.to_vec();
            isr.sort_unstable();
            self.wait_for(&[(name, replicas[0], &isr)]);
            let (topic, group) = (name.to_owned(), "readers".to_owned());
            let names = RequestNames {
                cluster_id: String::new(),
                topic,
                topic_id,
                doomed: String::new(),
                group,
            };
            self.at(replicas[0]);
            let records = requests::batch(&[b"one", b"two"], Compression::None);
            self.session.ask(name, 12, &requests::produce(&names, 12, -1, records));
            replicas.iter().for_each(|replica| self.wait_for_replica(*replica, &names, 2));
            names
        })
    }

    fn describe(&mut self, when: &str) {
        self.at(1);
        for (topic, _) in TOPICS {
            let name = format!("{when}, {topic}");
            for version in [0, 5, 12] {
                self.session.ask_once(&name, version, &requests::metadata(topic));
            }
            let topic = m::describe_topic_partitions_request::TopicRequest::default()
                .with_name(topic_name(topic));
            let body = m::DescribeTopicPartitionsRequest::default().with_topics(vec![topic]);
            self.session.ask_once(&name, 0, &body);
        }
        for with_fenced in [false, true] {
            let body =
                m::DescribeClusterRequest::default().with_include_fenced_brokers(with_fenced);
            self.session.ask_once(&format!("{when}, with fenced: {with_fenced}"), 2, &body);
        }
        let body = m::ListPartitionReassignmentsRequest::default().with_topics(None);
        self.session.ask_once(when, 0, &body);
    }

    fn read_in_racks(&mut self, names: &RequestNames) {
        for (broker, rack) in [(3, "r3"), (3, "other"), (2, "r3"), (1, "other"), (1, "r3")] {
            self.wait_for_replica(broker, names, 2);
            for offset in [0, 2, 3] {
                let body = requests::fetch(names, 12, offset, 10).with_rack_id(text(rack));
                self.session.ask_once(
                    &format!("broker {broker}, rack {rack}, offset {offset}"),
                    12,
                    &body,
                );
            }
        }
    }

    /// Broker 2 gets no new replicas for a while.
    fn cordon(&mut self) {
        use m::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
        self.at(2);
        let set = |session: &mut Session, value: &str| {
            let body = incremental(BROKER, "2", &[("cordoned.log.dirs", SET, Some(value))]);
            session.ask(&format!("cordon {value:?}"), 1, &body);
        };
        for value in ["/absent,/other", "*,/absent", "*"] {
            set(&mut self.session, value);
        }
        let three = requests::create_topic("t0", 3).with_validate_only(true);
        self.session.ask_until("cordoned", 7, &three, |answer| answer.topics[0].error_code != 0);
        let described = self.session.send(4, &m::DescribeLogDirsRequest::default());
        let topic = AlterReplicaLogDirTopic::default()
            .with_name(topic_name("all"))
            .with_partitions(vec![0]);
        let directory = AlterReplicaLogDir::default()
            .with_path(described.expect("an answer").results[0].log_dir.clone())
            .with_topics(vec![topic]);
        let body = m::AlterReplicaLogDirsRequest::default().with_dirs(vec![directory]);
        self.session.ask("cordoned", 2, &body);
        let body =
            m::CreateTopicsRequest::default().with_topics(vec![assigned("t0", &[(0, &[2])])]);
        self.session.ask("assigned to a cordoned broker", 7, &body.with_timeout_ms(9_000));
        self.wait_for(&[("t0", 2, &[2])]);
        self.at(2);
        set(&mut self.session, "");
        let three = requests::create_topic("t1", 3).with_validate_only(true);
        self.session
            .ask_until("no longer cordoned", 7, &three, |answer| answer.topics[0].error_code == 0);
    }

    fn unregister_third(&mut self) {
        for id in [7, 3, 3] {
            let body = m::UnregisterBrokerRequest::default().with_broker_id(BrokerId(id));
            self.session.ask_once(&format!("broker {id}"), 0, &body);
        }
        let body = m::DescribeClusterRequest::default().with_include_fenced_brokers(true);
        self.session.wait_until(2, &body, |answer| answer.brokers.len() == 2);
        self.describe("broker 3 is unregistered");
        let body = requests::create_topic("t5", 3);
        self.session.ask("three replicas, broker 3 is unregistered", 7, &body);
        self.move_to("to an unregistered broker", "moved", Some(&[1, 3]), true);
        self.move_to("away from an unregistered broker", "all", Some(&[1, 2]), true);
        self.move_to("without a leader", "single", Some(&[1]), true);
        self.move_to("cancel without a leader", "single", None, true);
    }

    /// The topics of the coordinators have one partition each.
    fn ask_other_than_coordinator(&mut self, names: &RequestNames) {
        let coordinators = [0, 1].map(|key_type| {
            let body =
                m::FindCoordinatorRequest::default().with_key_type(key_type).with_key(text("any"));
            self.session.wait_until(3, &body, |answer| answer.error_code == 0);
            self.session.send(3, &body).expect("an answer").node_id.0
        });
        self.at((1..=3).find(|id| !coordinators.contains(id)).expect("a third broker"));
        for topic in ["__consumer_offsets", "__transaction_state"] {
            self.session.wait_until(12, &requests::metadata(topic), |answer| {
                answer.topics[0].error_code == 0
            });
        }
        let served = api::all(ApiSet::Broker).iter().filter(|(key, _)| COORDINATED.contains(key));
        for (api_key, versions) in served {
            for version in versions.min..=versions.max {
                let request = requests::example(names, *api_key, version);
                self.session.ask_frame_once("not the coordinator", (*api_key, version), &request);
            }
        }
        let body = m::InitProducerIdRequest::default()
            .with_transactional_id(Some(text("any").into()))
            .with_transaction_timeout_ms(60_000);
        self.session.ask_once("not the coordinator", 5, &body);
    }

    fn move_to(&mut self, name: &str, topic: &str, replicas: Option<&[i32]>, changes_count: bool) {
        use m::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
        let replicas = replicas.map(|ids| ids.iter().map(|id| BrokerId(*id)).collect());
        let partition = ReassignablePartition::default().with_replicas(replicas);
        let topic = ReassignableTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(vec![partition]);
        let body = m::AlterPartitionReassignmentsRequest::default()
            .with_allow_replication_factor_change(changes_count)
            .with_topics(vec![topic]);
        self.session.ask(name, 1, &body);
    }

    fn reassign(&mut self) {
        self.move_to("to an absent broker", "moved", Some(&[1, 7]), true);
        self.move_to("to a broker twice", "moved", Some(&[2, 2]), true);
        self.move_to("to no broker", "moved", Some(&[]), true);
        self.move_to("to the same brokers", "moved", Some(&[1]), true);
        self.move_to("to more brokers, forbidden", "moved", Some(&[1, 2]), false);
        self.move_to("cancel nothing", "moved", None, true);
        for (name, replicas, leader, isr) in [
            ("to more brokers", &[1, 2][..], 1, &[1, 2][..]),
            ("to another order", &[2, 1], 1, &[1, 2]),
            ("away from the leader", &[2, 3], 2, &[2, 3]),
            ("to fewer brokers", &[2], 2, &[2]),
            ("to two brokers", &[2, 1], 2, &[1, 2]),
        ] {
            self.move_to(name, "moved", Some(replicas), true);
            self.wait_for(&[("moved", leader, isr)]);
            self.describe_moved(name, replicas);
        }
    }

    fn describe_moved(&mut self, name: &str, replicas: &[i32]) {
        self.session.ask_until(name, 12, &requests::metadata("moved"), |answer| {
            let actual = answer.topics[0].partitions[0].replica_nodes.iter();
            actual.map(|id| &id.0).eq(replicas)
        });
        let body = m::ListPartitionReassignmentsRequest::default().with_topics(None);
        self.session.ask(name, 0, &body);
    }

    /// These reassignments cannot end.
    fn reassign_to_third(&mut self) {
        for (name, target, replicas) in [
            ("to a stopped broker", Some(&[3, 2][..]), &[3, 2, 1][..]),
            ("another target", Some(&[1, 3]), &[1, 3, 2]),
            ("cancel", None, &[1, 2]),
            ("to a stopped broker again", Some(&[3, 1]), &[3, 1, 2]),
        ] {
            self.move_to(name, "moved", target, true);
            self.describe_moved(name, replicas);
        }
        self.move_to(
            "other replicas during a reassignment, forbidden",
            "moved",
            Some(&[3, 1, 2]),
            false,
        );
        self.move_to(
            "to a stopped broker, the only replica of a partition without a leader",
            "single",
            Some(&[3]),
            true,
        );
    }

    fn create_without_third(&mut self) {
        self.at(1);
        for (name, topic) in [
            ("three replicas", super::topic("t1").with_replication_factor(3)),
            ("four replicas", super::topic("t2").with_replication_factor(4)),
            ("only on a stopped broker", assigned("t3", &[(0, &[3])])),
            ("first on a stopped broker", assigned("t4", &[(0, &[3, 1])])),
        ] {
            let body = m::CreateTopicsRequest::default().with_topics(vec![topic]);
            self.session.ask(name, 7, &body.with_timeout_ms(9_000));
        }
        self.wait_for(&[("t4", 1, &[1])]);
        self.session.ask("first on a stopped broker", 12, &requests::metadata("t4"));
        for (name, replicas) in
            [("only on a stopped broker", vec![3]), ("on a running broker", vec![1])]
        {
            use m::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
            let replicas = replicas.into_iter().map(BrokerId).collect();
            let assignment = CreatePartitionsAssignment::default().with_broker_ids(replicas);
            let topic = CreatePartitionsTopic::default()
                .with_name(topic_name("single"))
                .with_count(2)
                .with_assignments(Some(vec![assignment]));
            let body = m::CreatePartitionsRequest::default().with_topics(vec![topic]);
            self.session.ask(name, 3, &body.with_validate_only(true).with_timeout_ms(9_000));
        }
    }

    /// Preferred and unclean elections.
    fn elect(&mut self, when: &str) {
        for election_type in [0, 1] {
            let topics = ["all", "pair", "single"].map(|topic| {
                m::elect_leaders_request::TopicPartitions::default()
                    .with_topic(topic_name(topic))
                    .with_partitions(vec![0])
            });
            let body = m::ElectLeadersRequest::default()
                .with_election_type(election_type)
                .with_topic_partitions(Some(topics.into()));
            self.session.ask_once(&format!("type {election_type}, {when}"), 2, &body);
        }
    }
}

/// The requests about one partition, to a broker in this role.
fn of_partition(session: &mut Session, role: &str, names: &RequestNames) {
    // When the last one is acknowledged, all are committed.
    for (version, acks) in [(13, 1), (9, -1), (12, -1), (13, -1)] {
        let records = requests::batch(&[b"three"], Compression::None);
        let body = requests::produce(names, version, acks, records);
        session.ask_once(&format!("{role}, acks {acks}"), version, &body);
    }
    for (version, epoch) in [(4, -1), (10, -1), (11, -1), (12, -1), (17, -1), (17, 0), (17, 9)] {
        let mut body = requests::fetch(names, version, 0, 10);
        body.topics[0].partitions[0].current_leader_epoch = epoch;
        session.ask_once(&format!("{role}, leader epoch {epoch}"), version, &body);
    }
    offsets(session, role, names);
    let topic = topic_name(&names.topic);
    let partition = m::delete_records_request::DeleteRecordsPartition::default().with_offset(0);
    let deleted = m::delete_records_request::DeleteRecordsTopic::default()
        .with_name(topic.clone())
        .with_partitions(vec![partition]);
    let body = m::DeleteRecordsRequest::default().with_topics(vec![deleted]);
    session.ask_once(role, 2, &body.with_timeout_ms(9_000));
    let described = m::describe_producers_request::TopicRequest::default()
        .with_name(topic)
        .with_partition_indexes(vec![0]);
    session.ask_once(role, 0, &m::DescribeProducersRequest::default().with_topics(vec![described]));
}

fn offsets(session: &mut Session, role: &str, names: &RequestNames) {
    use m::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
    use m::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
    // -2 is the id of tools that read from any replica.
    for (replica, timestamp, epoch) in [
        (-1, -1, -1),
        (-1, -2, -1),
        (-1, -1, 0),
        (-1, -1, 9),
        (-2, -2, -1),
        (-2, 0, -1),
        (-2, -2, 9),
    ] {
        let partition = ListOffsetsPartition::default()
            .with_timestamp(timestamp)
            .with_current_leader_epoch(epoch);
        let topic = ListOffsetsTopic::default()
            .with_name(topic_name(&names.topic))
            .with_partitions(vec![partition]);
        let body = m::ListOffsetsRequest::default()
            .with_replica_id(BrokerId(replica))
            .with_topics(vec![topic]);
        let name =
            format!("{role}, replica {replica}, timestamp {timestamp}, leader epoch {epoch}");
        session.ask_once(&name, 8, &body);
    }
    for (current, requested) in [(-1, 0), (-1, 1), (0, 0), (9, 0)] {
        let partition = OffsetForLeaderPartition::default()
            .with_current_leader_epoch(current)
            .with_leader_epoch(requested);
        let topic = OffsetForLeaderTopic::default()
            .with_topic(topic_name(&names.topic))
            .with_partitions(vec![partition]);
        let body = m::OffsetForLeaderEpochRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_topics(vec![topic]);
        session.ask_once(&format!("{role}, end of epoch {requested} in epoch {current}"), 4, &body);
    }
}
