//! Startup, shutdown, and the data directory in between.

use metadata::defect::Defect;
use uuid::Uuid;
use wire::api::key;
use wire::batch::Producer;
use wire::messages::ProduceRequest;
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};

use super::cluster::{Cluster, TOPIC, TOPIC_ID, TP, batch};
use crate::ReplicaEvent;
use crate::partition::Stage;
use crate::partition::checkpoint_kind::CHECKPOINT_KINDS;

const OTHER_ID: Uuid = Uuid::from_u128(0x9999_0000_0000_4000_8000_0000_0000_0009);

fn stop(cluster: &mut Cluster, node: i32) {
    cluster.step(node, |manager, ctx| manager.shutdown(ctx));
    cluster.run_until_idle();
    assert_eq!(cluster.nodes[&node].events.last(), Some(&ReplicaEvent::Stopped));
    assert_eq!(cluster.nodes[&node].disk.open_files(), 0, "every log is closed");
}

fn text(cluster: &Cluster, node: i32, path: &str) -> Option<String> {
    let content = cluster.nodes[&node].disk.content(path)?;
    Some(String::from_utf8_lossy(content).into_owned())
}

#[test]
fn clean_shutdown_writes_checkpoints_and_the_marker() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 1);
    let producer = Producer { id: 5, epoch: 0, base_sequence: 0 };
    cluster.produce_records(1, -1, batch(&["a", "b"], Some(producer)), 1000);
    cluster.advance(600);
    let epoch = cluster.nodes[&1].broker_epoch;
    stop(&mut cluster, 1);
    let checkpoint = |cluster: &Cluster, name| text(cluster, 1, name);
    let expected = Some("0\n1\norders 0 2\n".to_owned());
    assert_eq!(checkpoint(&cluster, "replication-offset-checkpoint"), expected);
    assert_eq!(checkpoint(&cluster, "recovery-point-offset-checkpoint"), expected);
    let start = Some("0\n1\norders 0 0\n".to_owned());
    assert_eq!(checkpoint(&cluster, "log-start-offset-checkpoint"), start);
    assert!(checkpoint(&cluster, ".kafka_cleanshutdown").is_some());
    assert!(checkpoint(&cluster, "orders-0/partition.metadata").is_some());
    cluster.crash(1);
    cluster.fence(1);
    cluster.restart(1);
    let started = ReplicaEvent::Started { previous_broker_epoch: epoch };
    assert_eq!(cluster.nodes[&1].events.first(), Some(&started));
    assert_eq!(checkpoint(&cluster, ".kafka_cleanshutdown"), None);
    assert_eq!(cluster.offsets(1), (2, 2));
    // The producer's sequence numbers were restored with the log.
    cluster.advance(700);
    cluster.elect(1);
    let again = cluster.produce_records(1, -1, batch(&["a", "b"], Some(producer)), 1000);
    cluster.advance(600);
    assert_eq!(cluster.acked(again), Some((0, 0)));
    assert_eq!(cluster.consume(1), ["a", "b"]);
}

#[test]
fn unsynced_marker_deletion_brings_the_marker_back_after_a_power_loss() {
    let comes_back = |defects: &[Defect]| {
        let mut cluster = Cluster::with(&[1, 2], defects, "");
        cluster.create_topic(&[1, 2], 1);
        stop(&mut cluster, 1);
        cluster.crash(1);
        cluster.fence(1);
        cluster.restart(1);
        assert_eq!(text(&cluster, 1, ".kafka_cleanshutdown"), None);
        cluster.node(1).disk.power_cut();
        text(&cluster, 1, ".kafka_cleanshutdown").is_some()
    };
    assert!(!comes_back(&[]));
    assert!(comes_back(&[Defect::UnsyncedMarkerDeletion]));
}

#[test]
fn a_shutdown_before_the_logs_were_opened_keeps_the_previous_clean_state() {
    let marker = |cluster: &Cluster| text(cluster, 1, ".kafka_cleanshutdown");
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 1);
    cluster.produce(1, -1, &["a"]);
    cluster.advance(600);
    stop(&mut cluster, 1);
    cluster.kill(1);
    let disk = cluster.node(1).disk.clone();
    cluster.start_unregistered(1, disk);
    cluster.run_until_idle();
    stop(&mut cluster, 1);
    assert!(marker(&cluster).is_some(), "the logs are unchanged since the last clean shutdown");
    cluster.restart(1);
    cluster.advance(700);
    cluster.produce(2, -1, &["b"]);
    cluster.advance(600);
    cluster.kill(1);
    // Killed, restarted, and shut down before the metadata named a partition: "b" is only in the
    // page cache.
    let disk = cluster.node(1).disk.clone();
    cluster.start_unregistered(1, disk);
    cluster.run_until_idle();
    stop(&mut cluster, 1);
    assert_eq!(marker(&cluster), None);
}

#[test]
fn checkpoints_keep_the_offsets_of_logs_that_the_metadata_has_not_named_yet() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 1);
    cluster.produce(1, -1, &["a"]);
    cluster.advance(600);
    stop(&mut cluster, 1);
    let all = |cluster: &Cluster| CHECKPOINT_KINDS.map(|kind| text(cluster, 1, kind.file()));
    let before = all(&cluster);
    cluster.kill(1);
    let disk = cluster.node(1).disk.clone();
    cluster.start_unregistered(1, disk);
    cluster.run_until_idle();
    stop(&mut cluster, 1);
    assert_eq!(all(&cluster), before);
}

#[test]
fn a_killed_follower_restarts_and_rejoins_the_isr() {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    cluster.create_topic(&[1, 2, 3], 2);
    cluster.produce(1, -1, &["a"]);
    cluster.advance(600);
    cluster.kill(3);
    cluster.produce(1, -1, &["b"]);
    cluster.advance(600);
    cluster.restart(3);
    let started = ReplicaEvent::Started { previous_broker_epoch: -1 };
    assert_eq!(cluster.nodes[&3].events.first(), Some(&started));
    cluster.advance(700);
    assert_eq!(cluster.isr(), [1, 2, 3]);
    assert_eq!(cluster.offsets(3), (2, 2));
}

#[test]
fn a_follower_with_an_empty_disk_fetches_all_records_again() {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    cluster.create_topic(&[1, 2, 3], 2);
    for value in ["a", "b", "c"] {
        cluster.produce(1, -1, &[value]);
    }
    cluster.advance(600);
    cluster.kill(3);
    cluster.node(3).disk = log::memory_disk::MemoryDisk::new();
    cluster.restart(3);
    cluster.advance(700);
    assert_eq!(cluster.isr(), [1, 2, 3]);
    assert_eq!(cluster.offsets(3), (3, 3));
}

#[test]
fn a_power_failure_of_a_follower_loses_no_acknowledged_record() {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    cluster.create_topic(&[1, 2, 3], 2);
    for value in ["a", "b", "c"] {
        cluster.produce(1, -1, &[value]);
        cluster.advance(100);
    }
    cluster.kill(3);
    cluster.node(3).disk.power_cut();
    cluster.restart(3);
    cluster.advance(700);
    assert_eq!(cluster.isr(), [1, 2, 3]);
    cluster.kill(1);
    cluster.kill(2);
    assert_eq!(cluster.partition().leader, 3);
    cluster.restart(2);
    cluster.advance(700);
    assert_eq!(cluster.consume(3), ["a", "b", "c"]);
}

#[test]
fn a_deleted_topic_leaves_no_files_and_can_be_created_again() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 1);
    cluster.produce(1, -1, &["a"]);
    cluster.advance(300);
    cluster.delete(TOPIC_ID);
    for node in [1, 2] {
        let left: Vec<&str> =
            cluster.nodes[&node].disk.paths().filter(|path| path.contains(TOPIC)).collect();
        assert!(left.is_empty(), "{left:?}");
        assert!(cluster.nodes[&node].manager.broker.partitions.is_empty());
    }
    cluster.create(TOPIC, OTHER_ID, &[1, 2], &[]);
    let id = metadata::image::TopicPartitionId { topic_id: OTHER_ID, partition: 0 };
    assert_eq!(cluster.nodes[&1].manager.broker.partitions[&id].stage, Stage::Online);
    assert_eq!(cluster.nodes[&1].manager.broker.partitions[&id].log_end_offset(), 0);
}

#[test]
fn a_topic_recreated_in_one_image_waits_until_the_old_one_is_deleted() {
    let mut cluster = Cluster::new(&[1]);
    cluster.create_topic(&[1], 1);
    cluster.produce(1, -1, &["old"]);
    cluster.run_until_idle();
    let old = cluster.image.topics.remove(&TOPIC_ID).expect("the topic");
    cluster.create(TOPIC, OTHER_ID, &[1], &[]);
    let id = metadata::image::TopicPartitionId { topic_id: OTHER_ID, partition: 0 };
    assert_eq!(old.name, TOPIC);
    assert_eq!(cluster.nodes[&1].manager.broker.partitions[&id].stage, Stage::Online);
    assert_eq!(cluster.nodes[&1].manager.broker.partitions[&id].log_end_offset(), 0);
    assert!(!cluster.nodes[&1].manager.broker.partitions.contains_key(&TP));
}

fn produce_to(cluster: &mut Cluster, topic_id: Uuid, value: &str) {
    let partition = PartitionProduceData::default().with_records(Some(batch(&[value], None)));
    let topic =
        TopicProduceData::default().with_topic_id(topic_id).with_partition_data(vec![partition]);
    let body =
        ProduceRequest::default().with_acks(-1).with_timeout_ms(1_000).with_topic_data(vec![topic]);
    let sent = cluster.send(1, key::PRODUCE, 13, &body);
    cluster.run_until_idle();
    assert_eq!(cluster.acked(sent).map(|(error, _)| error), Some(0));
}

/// The checkpoint files identify partitions by name. With the log start offset of the deleted
/// topic, recovery would discard the new log.
#[test]
fn checkpoints_of_a_deleted_topic_do_not_apply_to_a_new_one_after_a_crash() {
    for is_down_at_deletion in [false, true] {
        let mut cluster = Cluster::new(&[1]);
        let configs = [("segment.bytes", "100"), ("retention.bytes", "200")];
        cluster.create(TOPIC, OTHER_ID, &[1], &configs);
        for value in 0..20 {
            produce_to(&mut cluster, OTHER_ID, &value.to_string());
        }
        // Until old segments are deleted, and the next checkpoint is written.
        cluster.advance(370_000);
        let start = text(&cluster, 1, "log-start-offset-checkpoint").expect("written");
        assert!(!start.contains("orders 0 0"), "retention has deleted segments: {start}");
        if is_down_at_deletion {
            cluster.crash(1);
        }
        cluster.delete(OTHER_ID);
        cluster.create_topic(&[1], 1);
        if is_down_at_deletion {
            cluster.restart(1);
        }
        cluster.produce(1, -1, &["a", "b"]);
        cluster.run_until_idle();
        assert_eq!(cluster.offsets(1), (2, 2));
        cluster.crash(1);
        cluster.restart(1);
        assert_eq!(cluster.consume(1), ["a", "b"]);
    }
}

#[test]
fn no_role_is_taken_from_metadata_older_than_the_registration() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 1);
    cluster.advance(300);
    cluster.crash(1);
    let epoch_before = cluster.nodes[&1].manager.broker.partitions[&TP].leader_epoch;
    // Restarted, it reads metadata from before the restart, in which it is the leader.
    let disk = cluster.node(1).disk.clone();
    let image = cluster.image.clone();
    assert_eq!(image.topics[&TOPIC_ID].partitions[&0].leader, 1);
    cluster.start_unregistered(1, disk);
    cluster.send_image(1, &image);
    cluster.run_until_idle();
    let partition = &cluster.nodes[&1].manager.broker.partitions[&TP];
    assert_eq!((partition.stage, partition.leader_epoch), (Stage::Online, -1));
    assert!(partition.leadership().is_none());
    assert_eq!(epoch_before, 0);
}

#[test]
fn a_follower_that_ends_before_the_leaders_log_start_continues_there() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create(
        TOPIC,
        TOPIC_ID,
        &[1, 2],
        &[("segment.bytes", "100"), ("retention.bytes", "200"), ("file.delete.delay.ms", "0")],
    );
    cluster.produce(1, -1, &["a"]);
    cluster.advance(300);
    cluster.kill(2);
    for value in 0..20 {
        cluster.produce(1, -1, &[&value.to_string()]);
    }
    cluster.advance(310_000);
    let log = cluster.nodes[&1].manager.broker.partitions[&TP].log.as_ref().expect("open");
    let (start, end) = (log.log_start_offset(), log.log_end_offset());
    assert!(start > 1 && end == 21, "retention has deleted segments: {start}..{end}");
    cluster.restart(2);
    cluster.advance(1_000);
    let log = cluster.nodes[&2].manager.broker.partitions[&TP].log.as_ref().expect("open");
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (start, end));
    assert_eq!(cluster.isr(), [1, 2]);
}

/// Clients write records with old timestamps, and read them afterwards.
#[test]
fn an_expired_record_stays_until_the_next_check() {
    let mut cluster = Cluster::new(&[1]);
    cluster.create(TOPIC, TOPIC_ID, &[1], &[("retention.ms", "1000")]);
    cluster.produce(1, -1, &["a"]);
    let start = |cluster: &Cluster| {
        cluster.nodes[&1].manager.broker.partitions[&TP]
            .log
            .as_ref()
            .expect("open")
            .log_start_offset()
    };
    cluster.advance(60_000);
    assert_eq!(start(&cluster), 0);
    cluster.advance(300_000);
    assert_eq!(start(&cluster), 1);
}

/// A broker that has started may not know the newest settings of its topics yet.
#[test]
fn retention_waits_for_the_registration() {
    let mut cluster = Cluster::new(&[1]);
    cluster.create(TOPIC, TOPIC_ID, &[1], &[("retention.ms", "1000")]);
    cluster.produce(1, -1, &["a"]);
    cluster.advance(6_000);
    cluster.crash(1);
    let (disk, image) = (cluster.node(1).disk.clone(), cluster.image.clone());
    cluster.start_unregistered(1, disk);
    let mut before = image.clone();
    before.configs.clear();
    cluster.send_image(1, &before);
    cluster.run_until_idle();
    cluster.send_image(1, &image);
    let start = |cluster: &Cluster| {
        cluster.nodes[&1].manager.broker.partitions[&TP]
            .log
            .as_ref()
            .expect("open")
            .log_start_offset()
    };
    cluster.advance(900_000);
    assert_eq!(start(&cluster), 0);
    cluster.register(1, false);
    cluster.advance(600_000);
    assert_eq!(start(&cluster), 1);
}

#[test]
fn the_high_watermark_checkpoint_is_written_periodically() {
    let mut cluster = Cluster::new(&[1]);
    cluster.create_topic(&[1], 1);
    cluster.produce(1, -1, &["a", "b"]);
    cluster.advance(6_000);
    let checkpoint = text(&cluster, 1, "replication-offset-checkpoint");
    assert_eq!(checkpoint, Some("0\n1\norders 0 2\n".to_owned()));
}

const LOG: &str = "00000000000000000000.log";

/// Flips a bit in the first batch of a stopped node's log. Returns the log's content.
fn damage(cluster: &mut Cluster, node: i32) -> Vec<u8> {
    let path = format!("orders-0/{LOG}");
    let disk = &mut cluster.node(node).disk;
    let mut content = disk.content(&path).expect("the log").to_vec();
    content[65] ^= 1;
    disk.put(&path, &content);
    content
}

fn assert_reported_once(cluster: &Cluster, node: i32) {
    let output = &cluster.nodes[&node].log_output;
    let expected =
        format!("orders-0 is offline: d/orders-0/{LOG} is damaged at byte 0: CRC mismatch");
    let lines = output.iter().filter(|line| line.starts_with(&expected));
    assert_eq!(lines.count(), 1, "{output:?}");
    assert_eq!(cluster.nodes[&node].fatal, None);
}

#[test]
fn a_leader_with_an_unreadable_log_is_offline_and_serves_its_other_partitions() {
    let mut cluster = Cluster::new(&[1]);
    cluster.create_topic(&[1], 1);
    cluster.create("other", OTHER_ID, &[1], &[]);
    cluster.produce(1, -1, &["a"]);
    cluster.produce(1, -1, &["b"]);
    cluster.advance(600);
    cluster.kill(1);
    let damaged = damage(&mut cluster, 1);
    cluster.restart(1);
    let sent = cluster.produce(1, -1, &["c"]);
    cluster.advance(2_000);
    assert_reported_once(&cluster, 1);
    let code = wire::error::ErrorCode::KafkaStorageError.code();
    assert_eq!(cluster.acked(sent), Some((code, -1)));
    let node = &cluster.nodes[&1];
    let other = metadata::image::TopicPartitionId { topic_id: OTHER_ID, partition: 0 };
    assert_eq!(node.manager.broker.partitions[&TP].stage, Stage::Offline);
    assert!(node.manager.broker.partitions[&other].leadership().is_some());
    assert_eq!(node.manager.metrics().offline, 1);
    assert_eq!(node.disk.content(&format!("orders-0/{LOG}")), Some(&damaged[..]));
}

#[test]
fn a_follower_sets_an_unreadable_log_aside_and_fetches_the_records_again() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 1);
    for value in ["a", "b", "c"] {
        cluster.produce(1, -1, &[value]);
    }
    cluster.advance(600);
    cluster.kill(2);
    let damaged = damage(&mut cluster, 2);
    cluster.restart(2);
    cluster.advance(2_000);
    assert_reported_once(&cluster, 2);
    assert_eq!(cluster.isr(), [1, 2]);
    assert_eq!(cluster.offsets(2), (3, 3));
    let disk = &cluster.nodes[&2].disk;
    let stray = disk.paths().find(|path| path.contains("-stray/") && path.ends_with(LOG));
    let stray = stray.expect("the damaged log is kept").to_owned();
    assert!(stray.starts_with("orders-0."), "{stray}");
    assert_eq!(disk.content(&stray), Some(&damaged[..]));
    cluster.kill(2);
    cluster.restart(2);
    assert_eq!(cluster.nodes[&2].disk.content(&stray), Some(&damaged[..]), "also after a restart");
}

#[test]
fn a_broker_elected_during_a_truncation_that_finds_damage_gives_up_its_leadership() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 1);
    cluster.produce(1, -1, &["a"]);
    cluster.advance(600);
    let mut older = cluster.nodes[&1].disk.clone();
    cluster.produce(1, -1, &["b"]);
    cluster.advance(600);
    // Broker 1 loses its last record, and is elected nevertheless.
    cluster.kill(1);
    older.kill();
    cluster.node(1).disk = older;
    cluster.disconnect(1, 2);
    cluster.restart(1);
    damage(&mut cluster, 2);
    cluster.node(2).stall_io = true;
    cluster.elect(1);
    cluster.heal();
    cluster.advance(600);
    assert!(cluster.nodes[&2].manager.broker.partitions[&TP].truncating);
    cluster.elect(2);
    cluster.run_until_idle();
    let leadership = |cluster: &Cluster| {
        let is_about_it = |event: &&ReplicaEvent| {
            matches!(event, ReplicaEvent::BecameLeader { .. } | ReplicaEvent::LostLeadership { .. })
        };
        cluster.nodes[&2].events.iter().rfind(is_about_it).cloned()
    };
    assert!(matches!(leadership(&cluster), Some(ReplicaEvent::BecameLeader { .. })));
    cluster.node(2).stall_io = false;
    cluster.run_until_idle();
    assert_eq!(cluster.nodes[&2].manager.broker.partitions[&TP].stage, Stage::Offline);
    assert_eq!(leadership(&cluster), Some(ReplicaEvent::LostLeadership { id: TP }));
}

#[test]
fn a_failed_disk_stops_the_broker() {
    let mut cluster = Cluster::new(&[1]);
    cluster.create_topic(&[1], 1);
    cluster.node(1).disk.fail("Append orders-0", log::io::IoErrorKind::NoSpace, 0);
    let sent = cluster.produce(1, -1, &["a"]);
    cluster.run_until_idle();
    assert_eq!(cluster.acked(sent), Some((wire::error::ErrorCode::KafkaStorageError.code(), -1)));
    let fatal = cluster.nodes[&1].fatal.clone().expect("a fatal error");
    assert!(fatal.contains("orders-0"), "{fatal}");
}
