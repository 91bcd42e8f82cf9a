//! Tests of the invariants' driver with a real node, and of the reconstructed replica logs.

use crate::checks::all;
use crate::fixture::{LOG, entry};
use crate::view::committed::Advance;
use crate::view::replica_logs::ReplicaLogs;
use crate::view::state::{Loss, METADATA, Members};
use crate::*;
use bytes::Bytes;
use log::io::{FileId, IoOp, IoResult, Token};
use log::memory_disk::MemoryDisk;
use metadata::config::NodeConfig;
use node::Node;
use node::step::{Effect, Input, Now, Step};
use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use wire::batch::{Batch, BatchBuilder, Compression};

#[test]
fn invariants_have_unique_names_and_a_source() {
    let all = all();
    let names: BTreeSet<&str> = all.iter().map(|invariant| invariant.name()).collect();
    assert_eq!(names.len(), all.len());
    for invariant in all {
        assert!(!invariant.source().is_empty() && !invariant.events().is_empty());
    }
}

fn batch(base_offset: i64, records: usize) -> Batch {
    let mut builder = BatchBuilder::new(Compression::None);
    for _ in 0..records {
        builder.append(1, None, Some(b"value"), &[]);
    }
    Batch::new(builder.build(base_offset, 3)).expect("a batch")
}

/// One node's disk, with the tokens of its operations.
#[derive(Default)]
struct Bench {
    replica_logs: ReplicaLogs,
    disk: MemoryDisk,
    token: u64,
}

impl Files for MemoryDisk {
    fn content(&self, path: &str) -> Option<Cow<'_, [u8]>> {
        self.content(path).map(Cow::Borrowed)
    }
}

impl Bench {
    fn submit(&mut self, op: &IoOp) -> Token {
        self.token += 1;
        self.replica_logs.submitted(1, Token(self.token), op);
        Token(self.token)
    }

    fn carry_out(&mut self, op: &IoOp) -> Option<crate::view::replica_logs::Truncation> {
        let token = self.submit(op);
        let result = self.disk.execute(op);
        self.replica_logs.completed(1, token, &result)
    }

    fn open() -> Bench {
        let mut bench = Bench::default();
        bench.replica_logs.name(LOG, "orders-0");
        bench.carry_out(&IoOp::CreateDir { path: "orders-0".to_owned() });
        let path = "orders-0/00000000000000000000.log".to_owned();
        bench.carry_out(&IoOp::Open { file: FileId(1), path, create: true });
        bench
    }

    fn ends(&self) -> Vec<i64> {
        let copy = self.replica_logs.copy(1, LOG).expect("something was written");
        copy.entries.iter().map(|entry| entry.next_offset).collect()
    }
}

fn append(at: u64, batches: &[Batch]) -> IoOp {
    let parts = batches.iter().flat_map(|batch| batch.parts()).collect();
    IoOp::Append { file: FileId(1), at, parts }
}

#[test]
fn replica_logs_follow_appends_and_truncations() {
    let mut bench = Bench::open();
    let batches = [batch(0, 2), batch(2, 1), batch(3, 4)];
    let first = batches[0].len() as u64;
    bench.carry_out(&append(0, &batches[..1]));
    bench.carry_out(&append(first, &batches[1..]));
    assert_eq!(bench.ends(), [2, 3, 7]);
    let cut = bench.carry_out(&IoOp::Truncate { file: FileId(1), len: first });
    assert_eq!(cut.map(|cut| (cut.id, cut.end_offset)), Some((LOG, 2)));
    assert_eq!(bench.ends(), [2]);
}

#[test]
fn a_batch_may_be_split_across_write_buffers() {
    let mut bench = Bench::open();
    let whole = [batch(0, 2).to_contiguous(), batch(2, 1).to_contiguous()].concat();
    let parts = whole.chunks(37).map(Bytes::copy_from_slice).collect();
    bench.carry_out(&IoOp::Append { file: FileId(1), at: 0, parts });
    assert_eq!(bench.ends(), [2, 3]);
}

#[test]
fn a_reopened_log_is_read_from_its_files() {
    let mut bench = Bench::open();
    bench.carry_out(&append(0, &[batch(0, 2)]));
    let half_done = append(batch(0, 2).len() as u64, &[batch(2, 1)]);
    bench.submit(&half_done);
    bench.disk.execute(&half_done);
    bench.replica_logs.process_ended(1);
    assert_eq!(bench.ends(), [2], "it is unknown whether the pending batch was written");
    let segments = || std::iter::once((0, u64::MAX));
    assert_eq!(bench.replica_logs.reopen(1, (LOG, 0), segments(), &bench.disk), None);
    assert_eq!(bench.ends(), [2, 3]);
    // A batch that this node did not write.
    let at = (batch(0, 2).len() + batch(2, 1).len()) as u64;
    bench.disk.execute(&IoOp::Open {
        file: FileId(9),
        path: "orders-0/00000000000000000000.log".to_owned(),
        create: false,
    });
    let IoOp::Append { parts, .. } = append(at, &[batch(3, 1)]) else { unreachable!() };
    bench.disk.execute(&IoOp::Append { file: FileId(9), at, parts });
    let unexpected =
        bench.replica_logs.reopen(1, (LOG, 0), segments(), &bench.disk).expect("the log is known");
    assert!(unexpected.contains("the batch at offset 3 of epoch 3"), "{unexpected}");
}

#[test]
fn a_segment_under_creation_is_not_missing() {
    let mut bench = Bench::open();
    bench.carry_out(&append(0, &[batch(0, 2)]));
    bench.replica_logs.process_ended(1);
    let path = "orders-0/00000000000000000002.log".to_owned();
    let create = IoOp::Open { file: FileId(2), path, create: true };
    let token = bench.submit(&create);
    let segments = || [(0, u64::MAX), (2, 80)].into_iter();
    assert_eq!(bench.replica_logs.reopen(1, (LOG, 0), segments(), &bench.disk), None);
    assert!(!bench.replica_logs.copy(1, LOG).expect("the log is known").is_damaged);
    // The file was created, and then deleted.
    let result = bench.disk.execute(&create);
    bench.replica_logs.completed(1, token, &result);
    let IoOp::Open { path, .. } = create else { unreachable!() };
    bench.disk.execute(&IoOp::Delete { path });
    let unexpected =
        bench.replica_logs.reopen(1, (LOG, 0), segments(), &bench.disk).expect("no such file");
    assert!(unexpected.ends_with("00000000000000000002.log is missing"), "{unexpected}");
}

/// A cluster of one real node.
struct SingleNode {
    node: Node,
    disk: MemoryDisk,
    invariants: Invariants,
    now_ns: u64,
    inputs: VecDeque<Input>,
}

impl SingleNode {
    fn new(disk: MemoryDisk, mut invariants: Invariants, now_ns: u64) -> SingleNode {
        let config = "process.roles=broker,controller\nnode.id=1\n\
            controller.quorum.voters=1@n1:9101\n\
            listeners=PLAINTEXT://n1:9001,CONTROLLER://n1:9101\n\
            controller.listener.names=CONTROLLER\nlog.dirs=data\n";
        let config = NodeConfig::parse(config).expect("a valid configuration").0;
        invariants.started(1);
        let inputs = VecDeque::from([Input::Start]);
        SingleNode { node: Node::new(config, 7), disk, invariants, now_ns, inputs }
    }

    fn step(&mut self, input: Input) -> Result<(), Violation> {
        if let Input::Io { token, result } = &input {
            self.invariants.completed(self.now_ns, 1, *token, result)?;
        }
        let now = Now { mono_ns: self.now_ns, wall_ms: 1_700_000_000_000 };
        let mut effects = Vec::new();
        self.node.step(now, input, &mut effects);
        let inspection = self.node.inspect();
        self.invariants.stepped(now, 1, &inspection, &effects, &self.disk)?;
        for effect in effects {
            if let Effect::Io { token, op } = effect {
                let result: IoResult = self.disk.execute(&op);
                self.inputs.push_back(Input::Io { token, result });
            }
        }
        Ok(())
    }

    fn run_for(&mut self, ms: u64) -> Result<(), Violation> {
        let until_ns = self.now_ns + ms * 1_000_000;
        loop {
            if let Some(input) = self.inputs.pop_front() {
                self.step(input)?;
                continue;
            }
            match self.node.deadline().filter(|due_ns| *due_ns <= until_ns) {
                Some(due_ns) => self.now_ns = self.now_ns.max(due_ns),
                None => break,
            }
            self.step(Input::Tick)?;
        }
        self.now_ns = until_ns;
        Ok(())
    }
}

#[test]
fn a_healthy_node_violates_no_invariant() {
    let mut cluster = SingleNode::new(MemoryDisk::default(), Invariants::default(), 1_000_000);
    assert_eq!(cluster.run_for(3_000), Ok(()));
    let view = cluster.invariants.view();
    let image = cluster.node.inspect().image;
    assert!(image.is_unfenced(1), "{image:?}");
    assert_eq!(&view.replay.image, image);
    let metadata = view.committed.log(METADATA).expect("something was committed");
    assert_eq!(metadata.end_offset(), image.offset + 1);
    assert_eq!(metadata.ranges().len(), 1, "{:?}", metadata.ranges());

    let (mut disk, mut invariants, now_ns) = (cluster.disk, cluster.invariants, cluster.now_ns);
    invariants.ended(1);
    disk.kill();
    let mut again = SingleNode::new(disk, invariants, now_ns);
    assert_eq!(again.run_for(3_000), Ok(()));
    assert!(again.node.inspect().image.is_unfenced(1));
    assert_eq!(again.invariants.view().nodes[&1].incarnation, 2);
}

/// Empties the metadata log of a stopped node, and the file from which the node would learn of it.
fn truncate_metadata(disk: &mut MemoryDisk) {
    disk.put("__cluster_metadata-0/00000000000000000000.log", b"");
    let nothing = br#"{"committedOffset":0,"closedAtOffset":-1,"version":0}"#;
    disk.put("cluster-metadata-offsets", nothing);
}

#[test]
fn a_shortened_log_is_a_violation_unless_a_fault_destroyed_it() {
    for (loss, fine) in
        [(None, false), (Some(Loss::Unsynced), false), (Some(Loss::Destroyed), true)]
    {
        let mut cluster = SingleNode::new(MemoryDisk::default(), Invariants::default(), 1_000_000);
        assert_eq!(cluster.run_for(3_000), Ok(()));
        let (mut disk, mut invariants) = (cluster.disk, cluster.invariants);
        invariants.ended(1);
        disk.kill();
        truncate_metadata(&mut disk);
        if let Some(loss) = loss {
            assert_eq!(invariants.lost(cluster.now_ns, 1, loss), Ok(()));
        }
        let mut again = SingleNode::new(disk, invariants, cluster.now_ns);
        let result = again.run_for(3_000);
        assert_eq!(result.is_ok(), fine, "{loss:?}: {result:?}");
        if let Err(violation) = result {
            assert_eq!(violation.invariant, "recovered-prefix");
        }
    }
}

#[test]
fn writes_submitted_in_the_last_step_may_be_in_the_log() {
    let mut cluster = SingleNode::new(MemoryDisk::default(), Invariants::default(), 1_000_000);
    assert_eq!(cluster.run_for(3_000), Ok(()));
    let SingleNode { node, mut invariants, now_ns, .. } = cluster;
    invariants.view.replica_logs.name(LOG, "orders-0");
    let mut disk = MemoryDisk::default();
    disk.execute(&IoOp::CreateDir { path: "orders-0".to_owned() });
    let path = "orders-0/00000000000000000000.log".to_owned();
    let open = IoOp::Open { file: FileId(1), path, create: true };
    let mut last_step = Vec::new();
    for (token, op) in (1_000_000..).zip([open, append(0, &[batch(0, 2)])]) {
        disk.execute(&op);
        last_step.push(Effect::Io { token: Token(token), op });
    }
    last_step.push(Effect::Exit { code: 1 });
    let now = Now { mono_ns: now_ns, wall_ms: 0 };
    assert_eq!(invariants.stepped(now, 1, &node.inspect(), &last_step, &disk), Ok(()));
    invariants.ended(1);
    let segments = std::iter::once((0, u64::MAX));
    assert_eq!(invariants.view.replica_logs.reopen(1, (LOG, 0), segments, &disk), None);
}

#[test]
fn nothing_is_required_of_a_disk_with_bit_rot() {
    let mut cluster = SingleNode::new(MemoryDisk::default(), Invariants::default(), 1_000_000);
    assert_eq!(cluster.run_for(3_000), Ok(()));
    let (mut disk, mut invariants) = (cluster.disk, cluster.invariants);
    assert_eq!(invariants.lost(cluster.now_ns, 1, Loss::Corrupted), Ok(()));
    // The next committed record may not be on its disk.
    let end_offset =
        invariants.view.committed.log(METADATA).expect("the log is known").end_offset() + 1;
    let advance = Advance {
        now_ns: cluster.now_ns,
        node: 1,
        leads: true,
        counts: true,
        log_start_offset: 0,
        high_watermark: end_offset,
        leader_epoch: 1,
        holders: Members(0b10),
    };
    assert_eq!(invariants.advance(METADATA, &advance), Ok(()));
    let log = invariants.view.committed.log(METADATA).expect("the log is known");
    assert!(
        log.ranges().last().is_some_and(|range| range.accountable.is_empty() && range.may_be_lost)
    );
    invariants.ended(1);
    disk.kill();
    // Recovery truncates the log at the batch with the flipped bit.
    truncate_metadata(&mut disk);
    let mut again = SingleNode::new(disk, invariants, cluster.now_ns);
    assert_eq!(again.run_for(3_000), Ok(()));
}

#[test]
fn entries_are_equal_only_with_offset_and_epoch() {
    let first = entry(0, 4, 1);
    assert!(first.is_same(&first.clone()));
    assert!(!first.is_same(&entry(0, 4, 2)) && !first.is_same(&entry(4, 8, 1)));
}
