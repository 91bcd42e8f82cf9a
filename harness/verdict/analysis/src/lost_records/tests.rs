//! Reads the files of two stopped nodes, some of them missing or damaged.

use super::*;
use forensics::NodeEventKind;
use model::history::TopicRef;
use store::Store;
use wire::batch::{BatchBuilder, Compression};
use wire::metadata::{PartitionChangeRecord, PartitionRecord};

const TOPIC_ID: [u8; 16] = [7; 16];
const STARTED_WALL_MS: i64 = 1_795_246_440_000;

fn metadata_batch(offset: i64, at_ms: i64, record: &MetadataRecord) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.append(STARTED_WALL_MS + at_ms, None, Some(&record.encode()), &[]);
    builder.build(offset, 1).to_vec()
}

fn created(leader_epoch: i32) -> MetadataRecord {
    MetadataRecord::Partition(PartitionRecord {
        partition_id: 0,
        topic_id: uuid::Uuid::from_bytes(TOPIC_ID),
        replicas: vec![1, 2],
        isr: vec![1, 2],
        leader: 1,
        leader_epoch,
        ..PartitionRecord::default()
    })
}

fn elected(leader: i32) -> MetadataRecord {
    let change = PartitionChangeRecord::new(uuid::Uuid::from_bytes(TOPIC_ID), 0);
    MetadataRecord::PartitionChange(PartitionChangeRecord { leader: Some(leader), ..change })
}

/// Calls `test` with the files of n1 and n2 in a run directory. Each file is given by its path in
/// `nodes`.
fn with_files(files: &[(&str, &[u8])], test: impl FnOnce(&mut NodeFiles<'_>, &[LossyLog<'_>])) {
    let place = tempfile::tempdir().expect("a directory");
    let run = Store::at(place.path()).create_run("lossy", 1, 0).expect("a run directory");
    for (path, content) in files {
        run.write(&format!("nodes/{path}"), content).expect("a file");
    }
    let topic = TopicFacts {
        topic: TopicRef(0),
        name: "orders".into(),
        topic_id: TOPIC_ID,
        settings: Vec::new(),
        deleted_ms: None,
    };
    let log = LogRef { topic: TopicRef(0), partition: 0 };
    let logs = [LossyLog { log, topic: &topic, name: "orders-0".into(), lost: Vec::new() }];
    let nodes = ["n1", "n2"].map(|node| (node, run.node_dir(node).join("data"))).to_vec();
    let time = RunTime { started_wall_ms: STARTED_WALL_MS, pauses: &[] };
    test(&mut NodeFiles { run: &run, time, nodes, unreadable: Vec::new() }, &logs);
}

fn epochs(files: &mut NodeFiles<'_>, logs: &[LossyLog<'_>]) -> Vec<(u64, i32)> {
    let changes = files.read_metadata(logs).take(TOPIC_ID, 0);
    changes.iter().map(|change| (change.at_ms, change.leader_epoch)).collect()
}

#[test]
fn the_longest_metadata_log_is_used_and_a_damaged_one_is_named() {
    let batches = [
        metadata_batch(0, 10, &created(0)),
        metadata_batch(1, 20, &elected(2)),
        metadata_batch(2, 30, &elected(1)),
    ];
    let mut damaged = batches.concat();
    *damaged.last_mut().expect("bytes") ^= 1;
    let files: [(&str, &[u8]); 2] = [
        ("n1/data/__cluster_metadata-0/00000000000000000000.log", &batches.concat()),
        ("n2/data/__cluster_metadata-0/00000000000000000000.log", &damaged),
    ];
    with_files(&files, |files, logs| {
        assert_eq!(epochs(files, logs), [(10, 0), (20, 1), (30, 2)]);
        let [why] = &files.unreadable[..] else { panic!("one log: {:?}", files.unreadable) };
        assert!(why.contains("n2") && why.contains("offset 2 is damaged"), "{why}");
    });
}

#[test]
fn a_snapshot_replaces_the_deleted_beginning_of_the_metadata_log() {
    let log = [metadata_batch(5, 50, &elected(1)), metadata_batch(8, 80, &elected(2))].concat();
    let files: [(&str, &[u8]); 3] = [
        ("n1/data/__cluster_metadata-0/00000000000000000005.log", &log),
        // Offset 5 is in the snapshot already.
        (
            "n1/data/__cluster_metadata-0/00000000000000000008-0000000001.checkpoint",
            &metadata_batch(0, 60, &created(6)),
        ),
        ("n2/data/meta.properties", b""),
    ];
    with_files(&files, |files, logs| {
        assert_eq!(epochs(files, logs), [(60, 6), (80, 7)]);
        assert!(files.unreadable.iter().all(|why| why.contains("n2")), "{:?}", files.unreadable);
    });
}

#[test]
fn replicas_are_read_up_to_a_damaged_batch() {
    let batch = |offset, epoch| {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.append(0, None, Some(b"a"), &[]);
        builder.build(offset, epoch).to_vec()
    };
    let whole = [batch(0, 0), batch(1, 0), batch(2, 3)].concat();
    let mut damaged = whole.clone();
    // The magic of the last batch.
    let last = whole.len() - batch(2, 3).len();
    damaged[last + 16] = 9;
    let files: [(&str, &[u8]); 4] = [
        ("n1/data/orders-0/00000000000000000000.log", &whole),
        ("n1/data/orders-0/leader-epoch-checkpoint", b"0\n3\n0 0\n3 2\n5 3\n"),
        ("n2/data/orders-0/00000000000000000000.log", &damaged),
        (
            "n1/broker.log",
            b"\xff\n2026-11-21T07:34:01.000Z INFO  orders-0: truncating from 9 to 3 (x\n",
        ),
    ];
    with_files(&files, |files, logs| {
        let replicas = files.read_replicas("orders-0", None, &Aborts::new(0, &[]));
        let known = |log: &ReplicaLog| (log.node.clone(), log.end(), log.epochs().len());
        let known: Vec<_> = replicas.iter().map(known).collect();
        assert_eq!(known, [("n1".to_string(), 3, 3), ("n2".to_string(), 2, 1)]);
        assert!(files.read_replicas("payments-0", None, &Aborts::new(0, &[])).is_empty());

        let events =
            files.read_node_events(logs).remove("orders-0").expect("the log was asked for");
        let kind = NodeEventKind::Truncated { from_offset: Some(9), to_offset: 3 };
        assert_eq!(events, [NodeEvent { at_ms: 1_000, node: "n1".into(), kind }]);
        let unreadable = files.unreadable.join("\n");
        assert_eq!(files.unreadable.len(), 2, "{unreadable}");
        assert!(unreadable.contains("orders-0 on n2") && unreadable.contains("n2/broker.log"));
    });
}
