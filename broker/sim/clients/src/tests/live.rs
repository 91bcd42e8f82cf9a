//! Model clients against a real broker.

use super::test_cluster::TestCluster;
use super::*;
use checker::{Checker, Options};
use generator::stamp::Filler;
use model::finding::CheckVerdict;
use model::history::{Outcome, PassKind, ReaderEvent, Seen};
use scenario::GroupProtocol;
use std::collections::BTreeSet;

const PARTITIONS: u32 = 3;

fn topic(properties: &[(&str, &str)]) -> scenario::Topic {
    let pairs = properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    scenario::Topic {
        name: TOPIC.to_owned(),
        partitions: PARTITIONS,
        replication_factor: 1,
        properties: pairs.collect(),
    }
}

/// A test cluster with the topic.
fn cluster(sessions: &Sessions) -> TestCluster {
    let mut cluster = TestCluster::new();
    let mut admin = Admin::new(setup("admin", &[1], sessions, 1));
    admin.submit(Command::CreateTopic { topic: TopicRef(0), spec: topic(&[]) });
    cluster.run_for(2_000, &mut [&mut admin]);
    assert!(admin.is_idle() && admin.failures.is_empty() && admin.protocol_errors().is_empty());
    cluster
}

fn produce(settings: &scenario::Producer, sessions: &Sessions, seed: u64) -> Producer {
    let filler = Arc::new(Filler::new(1, 1_000));
    Producer::new(setup("p1", &[1], sessions, seed), settings, target(PARTITIONS), filler)
}

/// Finds the log ends, reads everything twice, and requires every check to be valid.
fn judge(cluster: &mut TestCluster, sessions: &Sessions) {
    let mut ends = LogEnds::new(setup("ends", &[1], sessions, 5), target(PARTITIONS));
    cluster.start(0);
    cluster.run_until_done(5_000, &mut [&mut ends]);
    assert_eq!(ends.found().len(), PARTITIONS as usize);
    for name in ["final1", "final2"] {
        let of_reader = setup(name, &[1], sessions, 6);
        let mut reader = FinalReader::new(of_reader, target(PARTITIONS), ends.found());
        cluster.start(0);
        cluster.run_until_done(5_000, &mut [&mut reader]);
        assert!(reader.is_complete());
        assert_eq!(reader.protocol_errors(), &[] as &[String]);
    }
    let mut checker = Checker::new(Options::default());
    checker.feed(&Default::default(), &Event::Run { run: RUN, seed: 1, plan: String::new() });
    for (time, event) in &cluster.history {
        checker.feed(time, event);
    }
    let report = checker.finish();
    for check in &report.checks {
        assert_eq!(check.verdict, CheckVerdict::Valid, "{check:?}");
    }
}

fn outcomes(cluster: &TestCluster) -> (usize, usize, usize) {
    let count_of = |wanted: fn(&Outcome) -> bool| {
        let sent = |event: &Event| matches!(event, Event::Sent { outcome, .. } if wanted(outcome));
        cluster.history.iter().filter(|(_, event)| sent(event)).count()
    };
    let sends = cluster.history.iter().filter(|(_, event)| matches!(event, Event::Send { .. }));
    let ok = count_of(|outcome| matches!(outcome, Outcome::Ok { offset: Some(_) }));
    (sends.count(), ok, count_of(|_| true))
}

fn end_to_end(settings: &scenario::Producer, seed: u64) {
    let sessions = Sessions::default();
    let mut cluster = cluster(&sessions);
    let mut producer = produce(settings, &sessions, seed);
    let of_consumer = setup("c1", &[1], &sessions, seed + 1);
    let committed_offsets = CommittedOffsets::default();
    let settings = consumer_settings(None);
    let mut consumer = Consumer::new(of_consumer, &settings, target(PARTITIONS), committed_offsets);
    cluster.start(0);
    cluster.start(1);
    cluster.run_for(1_000, &mut [&mut producer, &mut consumer]);
    producer.stop_sending();
    cluster.run_for(500, &mut [&mut producer, &mut consumer]);
    assert!(producer.is_done());
    consumer.stop_sending();
    cluster.run_until_done(1_000, &mut [&mut producer, &mut consumer]);
    assert_eq!(producer.protocol_errors(), &[] as &[String]);
    assert_eq!(consumer.protocol_errors(), &[] as &[String]);
    let (sends, ok, sent) = outcomes(&cluster);
    assert!((95..=105).contains(&sends), "{sends}");
    assert_eq!(sent, sends);
    assert_eq!(consumer.progress(), sends as u64);
    assert_eq!(producer.progress(), sends as u64);
    if producer_settings().acks == Acks::All {
        assert!(ok == sends || ok == 0);
    }
    judge(&mut cluster, &sessions);
}

#[test]
fn every_record_is_read_back_with_all_settings() {
    let mut seed = 0;
    for (acks, idempotence) in [(Acks::All, true), (Acks::Leader, false), (Acks::None, false)] {
        for compression in 0..5 {
            seed += 10;
            let settings =
                scenario::Producer { acks, idempotence, compression, ..producer_settings() };
            end_to_end(&settings, seed);
        }
    }
}

#[test]
fn topic_settings_are_recorded_after_each_change() {
    let sessions = Sessions::default();
    let mut cluster = TestCluster::new();
    let mut admin = Admin::new(setup("admin", &[1], &sessions, 1));
    let reference = TopicRef(0);
    let spec = topic(&[("retention.ms", "86400000")]);
    admin.submit(Command::CreateTopic { topic: reference, spec });
    let name = TOPIC.to_owned();
    let (key, value) = ("flush.messages".to_owned(), "7".to_owned());
    admin.submit(Command::AlterTopic { topic: reference, name: name.clone(), key, value });
    admin.submit(Command::CreatePartitions { topic: reference, name: name.clone(), count: 5 });
    admin.submit(Command::ElectPreferred);
    let (key, value) = ("no.such.property".to_owned(), "7".to_owned());
    admin.submit(Command::AlterTopic { topic: reference, name, key, value });
    cluster.run_for(4_000, &mut [&mut admin]);
    assert!(admin.is_idle());
    assert_eq!(admin.progress(), 5);
    assert_eq!(admin.failures.len(), 1, "{:?}", admin.failures);
    let events: Vec<&Event> = cluster.history.iter().map(|(_, event)| event).collect();
    let [Event::Topic { settings: first, topic_id, .. }, second, third] = events[..] else {
        panic!("{events:?}")
    };
    assert_ne!(*topic_id, [0; 16]);
    assert_eq!((first.partitions, first.replication_factor), (3, 1));
    assert_eq!((first.retention_ms, first.flush_messages), (86_400_000, i64::MAX));
    assert!(matches!(second, Event::Settings { settings, .. } if settings.flush_messages == 7));
    assert!(matches!(third, Event::Settings { settings, .. } if settings.partitions == 5));
}

#[test]
fn killing_the_broker_loses_no_record() {
    for idempotence in [false, true] {
        let sessions = Sessions::default();
        let mut cluster = cluster(&sessions);
        let settings = scenario::Producer { idempotence, ..producer_settings() };
        let mut producer = produce(&settings, &sessions, 3);
        cluster.start(0);
        for _ in 0..3 {
            cluster.run_for(400, &mut [&mut producer]);
            cluster.kill();
            cluster.run_for(300, &mut [&mut producer]);
            cluster.boot();
        }
        cluster.run_for(2_000, &mut [&mut producer]);
        producer.stop_sending();
        cluster.run_until_done(6_000, &mut [&mut producer]);
        let (sends, ok, sent) = outcomes(&cluster);
        assert!(sends > 350, "{sends}");
        assert_eq!((ok, sent), (sends, sends));
        if idempotence {
            judge(&mut cluster, &sessions);
        }
    }
}

#[test]
fn group_members_share_partitions_and_take_over() {
    share_and_take_over(GroupProtocol::Classic);
}

#[test]
fn members_with_the_consumer_protocol_share_partitions_and_take_over() {
    share_and_take_over(GroupProtocol::Consumer);
}

#[test]
fn threads_of_a_streams_application_share_partitions_and_take_over() {
    share_and_take_over(GroupProtocol::Streams);
}

fn share_and_take_over(protocol: GroupProtocol) {
    let sessions = Sessions::default();
    let mut cluster = cluster(&sessions);
    let mut producer = produce(&producer_settings(), &sessions, 3);
    let committed_offsets = CommittedOffsets::default();
    let member = |name: &str, seed| {
        let settings = scenario::Consumer { protocol, ..consumer_settings(Some("readers")) };
        let of_member = setup(name, &[1], &sessions, seed);
        Consumer::new(of_member, &settings, target(PARTITIONS), committed_offsets.clone())
    };
    let (mut first, mut second) = (member("c1", 11), member("c2", 12));
    (0..3).for_each(|client| cluster.start(client));
    cluster.run_for(4_000, &mut [&mut producer, &mut first, &mut second]);
    assert!(first.progress() > 0 && second.progress() > 0);
    assert!(first.assignments() > 0 && second.assignments() > 0);
    first.stop_sending();
    cluster.run_for(3_000, &mut [&mut producer, &mut first, &mut second]);
    assert!(first.is_done());
    producer.stop_sending();
    cluster.run_for(1_000, &mut [&mut producer, &mut first, &mut second]);
    second.stop_sending();
    cluster.run_until_done(1_000, &mut [&mut producer, &mut first, &mut second]);
    assert_eq!(committed_offsets.lost(), []);
    assert_eq!(committed_offsets.lost_epochs(), []);
    assert_eq!(committed_offsets.two_owners(), [] as [String; 0]);
    assert_eq!(second.protocol_errors(), &[] as &[String]);

    let mut read = BTreeSet::new();
    let mut repeated = 0;
    for (_, event) in &cluster.history {
        if let Event::Polled { records, .. } = event {
            for (_, seen) in records {
                let Seen::Record(id) = seen else { panic!("{seen:?}") };
                repeated += u32::from(!read.insert(*id));
            }
        }
    }
    let (sends, ..) = outcomes(&cluster);
    assert_eq!(read.len(), sends);
    // The first member commits before it leaves, so that hardly any record is read again.
    assert!(repeated < 20, "{repeated}");
    let was_revoked = cluster.history.iter().any(|(_, event)| {
        matches!(
            event,
            Event::Reader { what: ReaderEvent::Revoked { logs }, .. } if !logs.is_empty()
        )
    });
    assert!(was_revoked, "the second member caused a rebalance");
    judge(&mut cluster, &sessions);
}

#[test]
fn only_partitions_with_a_producer_are_assigned() {
    let sessions = Sessions::default();
    let mut cluster = cluster(&sessions);
    let filler = Arc::new(Filler::new(1, 1_000));
    let of_producer = setup("p1", &[1], &sessions, 3);
    let mut producer = Producer::new(of_producer, &producer_settings(), target(2), filler);
    let committed_offsets = CommittedOffsets::default();
    let member = |name: &str, seed| {
        let of_member = setup(name, &[1], &sessions, seed);
        Consumer::new(
            of_member,
            &consumer_settings(Some("g")),
            target(2),
            committed_offsets.clone(),
        )
    };
    let (mut first, mut second) = (member("c1", 11), member("c2", 12));
    (0..3).for_each(|client| cluster.start(client));
    cluster.run_for(4_000, &mut [&mut producer, &mut first, &mut second]);
    assert!(first.progress() > 0 && second.progress() > 0, "the topic has a third partition");
}

#[test]
fn a_new_member_resumes_at_the_committed_offset() {
    let sessions = Sessions::default();
    let mut cluster = cluster(&sessions);
    let mut producer = produce(&producer_settings(), &sessions, 3);
    cluster.start(0);
    cluster.run_for(1_000, &mut [&mut producer]);
    producer.stop_sending();
    cluster.run_until_done(1_000, &mut [&mut producer]);
    let committed_offsets = CommittedOffsets::default();
    let mut read = Vec::new();
    for (name, seed) in [("c1", 11), ("c2", 12)] {
        let settings = consumer_settings(Some("readers"));
        let of_member = setup(name, &[1], &sessions, seed);
        let mut member =
            Consumer::new(of_member, &settings, target(PARTITIONS), committed_offsets.clone());
        cluster.start(0);
        cluster.run_for(2_000, &mut [&mut member]);
        member.stop_sending();
        cluster.run_until_done(1_000, &mut [&mut member]);
        assert_eq!(committed_offsets.lost(), []);
        read.push(member.progress());
    }
    assert!(read[0] > 90);
    assert_eq!(read[1], 0);
}

#[test]
fn the_same_seeds_give_the_same_history() {
    let run = |seed| {
        let sessions = Sessions::default();
        let mut cluster = cluster(&sessions);
        let settings = scenario::Producer { idempotence: true, ..producer_settings() };
        let mut producer = produce(&settings, &sessions, seed);
        cluster.start(0);
        cluster.run_for(500, &mut [&mut producer]);
        cluster.kill();
        cluster.run_for(200, &mut [&mut producer]);
        cluster.boot();
        cluster.run_for(1_000, &mut [&mut producer]);
        (format!("{:?}", cluster.history), cluster.steps)
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1).0, run(2).0);
}

#[test]
fn a_client_without_a_broker_backs_off() {
    let sessions = Sessions::default();
    let mut cluster = cluster(&sessions);
    let settings = consumer_settings(None);
    let of_consumer = setup("c1", &[1], &sessions, 1);
    let committed_offsets = CommittedOffsets::default();
    let mut consumer = Consumer::new(of_consumer, &settings, target(PARTITIONS), committed_offsets);
    cluster.start(0);
    cluster.kill();
    let before = cluster.steps;
    cluster.run_for(5_000, &mut [&mut consumer]);
    // About five connection attempts per second.
    assert!(cluster.steps - before < 200, "{}", cluster.steps - before);
    let generation_began = cluster
        .history
        .iter()
        .any(|(_, event)| matches!(event, Event::PassBegan { kind: PassKind::Live, .. }));
    assert!(generation_began);
}
