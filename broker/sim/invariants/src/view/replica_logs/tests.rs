use super::*;
use crate::fixture::{LOG, entry};
use bytes::Bytes;
use wire::batch::{BatchBuilder, Compression};

/// The truncation reported when the last segment, with base offset 43, is truncated to zero bytes.
fn cut_of(entries: Vec<Entry>) -> Option<Truncation> {
    let mut replica_logs = ReplicaLogs::default();
    replica_logs.put(1, METADATA, ReplicaLog { entries, ..ReplicaLog::default() });
    let path = format!("{METADATA_DIR}/00000000000000000043.log");
    let file = FileId(1);
    replica_logs.submitted(1, Token(1), &IoOp::Open { file, path, create: false });
    replica_logs.submitted(1, Token(2), &IoOp::Truncate { file, len: 0 });
    replica_logs.completed(1, Token(2), &IoResult::Done)
}

#[test]
fn truncating_a_segment_keeps_earlier_segments() {
    let last = Entry { segment: 43, ..entry(43, 44, 2) };
    let all = vec![entry(0, 41, 1), entry(41, 43, 2), last.clone()];
    let cut = Some(Truncation { id: METADATA, end_offset: 43 });
    assert_eq!(cut_of(all), cut);
    assert_eq!(cut_of(vec![last]), cut, "a snapshot has replaced the earlier segments");
}

#[test]
fn a_compacted_segment_replaces_the_old_ones_when_it_has_its_name() {
    let mut replica_logs = ReplicaLogs::default();
    replica_logs.name(LOG, "orders-0");
    let mut entries = vec![entry(0, 2, 1), entry(2, 5, 1), entry(5, 6, 1)];
    (entries[1].segment, entries[2].segment) = (2, 5);
    replica_logs.put(1, LOG, ReplicaLog { entries, ..ReplicaLog::default() });
    let mut builder = BatchBuilder::new(Compression::None);
    (0..3).for_each(|_| builder.append(1, Some(b"key"), Some(b"value"), &[]));
    let parts = std::iter::once(builder.build(2, 1)).collect();
    let path = |base: i64, suffix: &str| format!("orders-0/{base:020}.log{suffix}");
    let rename = |base, from, to| IoOp::Rename { from: path(base, from), to: path(base, to) };
    let file = FileId(1);
    let ops = [
        IoOp::Open { file, path: path(0, ".cleaned"), create: true },
        IoOp::Append { file, at: 0, parts },
        rename(0, ".cleaned", ".swap"),
        rename(0, "", ".deleted"),
        rename(2, "", ".deleted"),
        rename(0, ".swap", ""),
    ];
    let mut offsets = Vec::new();
    for (token, op) in (1..).map(Token).zip(&ops) {
        replica_logs.submitted(1, token, op);
        assert_eq!(replica_logs.completed(1, token, &IoResult::Done), None);
        let entries = &replica_logs.copy(1, LOG).expect("a log").entries;
        offsets.push(entries.iter().map(|entry| entry.base_offset).collect::<Vec<_>>());
    }
    assert_eq!(offsets[4], [0, 2, 5]);
    assert_eq!(offsets[5], [2, 5]);
}

#[test]
fn recovery_may_delete_the_last_segment_that_a_compacted_one_replaces() {
    let mut replica_logs = ReplicaLogs::default();
    replica_logs.name(LOG, "orders-0");
    let mut entries = vec![entry(0, 6, 1), entry(6, 8, 1)];
    entries[1].segment = 6;
    replica_logs.put(1, LOG, ReplicaLog { entries, ..ReplicaLog::default() });
    let path = |suffix: &str| format!("orders-0/{:020}.log{suffix}", 6);
    let ops = [
        IoOp::Open { file: FileId(1), path: path(".swap"), create: false },
        IoOp::Delete { path: path("") },
        IoOp::Rename { from: path(".swap"), to: path("") },
        IoOp::Delete { path: path("") },
    ];
    let cuts = (1..).map(Token).zip(&ops).map(|(token, op)| {
        replica_logs.submitted(1, token, op);
        replica_logs.completed(1, token, &IoResult::Done)
    });
    // The last deletion is not part of the replacement.
    assert_eq!(cuts.map(|cut| cut.is_some()).collect::<Vec<_>>(), [false, false, false, true]);
}

#[test]
fn a_metadata_snapshot_is_known_once_it_is_written() {
    let mut replica_logs = ReplicaLogs::default();
    let path = format!("{METADATA_DIR}/00000000000000000043-0000000002.checkpoint");
    let data = Bytes::new();
    for (token, failed) in [(Token(1), true), (Token(2), false)] {
        let op = IoOp::Replace { path: path.clone(), data: data.clone() };
        replica_logs.submitted(1, token, &op);
        assert_eq!(replica_logs.snapshot_end(1), 0);
        if failed {
            let kind = log::io::IoErrorKind::Other;
            let error = log::io::IoError { kind, message: String::new() };
            replica_logs.completed(1, token, &IoResult::Failed(error));
        } else {
            replica_logs.completed(1, token, &IoResult::Done);
        }
    }
    assert_eq!(replica_logs.snapshot_end(1), 43);
    replica_logs.forget_snapshots(1);
    assert_eq!(replica_logs.snapshot_end(1), 0);
}
