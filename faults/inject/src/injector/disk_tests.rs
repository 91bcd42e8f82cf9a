//! Faults on disks and files, alone and overlapping, on sleeping processes that never use their
//! data.

use super::tests::{SleepingNodes, probed_of};
use super::*;
use crate::machine::namespace::separate_mounts;
use crate::probe::testing::{field, kinds};
use model::evidence::EvidenceItem;
use plan::fault::files::{Operation, Pattern};
use plan::units::{Bytes, Millis};
use std::fs;
use std::io::Read;
use std::net::{TcpListener, TcpStream};
use std::path::Path;

fn inject(fault_id: u32, fault: Fault) -> Action {
    Action::Inject { fault_id, node: "n1".to_string(), fault, peers: Vec::new() }
}

fn heal(fault_id: u32) -> Action {
    Action::Heal { fault_id, node: "n1".to_string() }
}

fn pattern(text: &str) -> Pattern {
    Pattern::new(text).expect("short")
}

#[track_caller]
fn done(injector: &mut Injector, nodes: &mut SleepingNodes, action: Action) {
    let answer = injector.act(&action, nodes);
    assert!(matches!(answer, Event::Done { .. }), "{answer:?}");
}

/// Heals until that succeeds: a process may have to exit first.
fn healed(injector: &mut Injector, nodes: &mut SleepingNodes, fault_id: u32) {
    while !matches!(injector.act(&heal(fault_id), nodes), Event::Done { .. }) {
        std::thread::yield_now();
    }
}

/// The files of a node, without its `meta.properties`.
fn files(data: &Path) -> Vec<(String, Vec<u8>)> {
    let mut files = Vec::new();
    for directory in fs::read_dir(data).expect("a directory").map(|entry| entry.expect("one")) {
        if directory.path().is_dir() {
            for file in fs::read_dir(directory.path()).expect("a directory").flatten() {
                let name =
                    format!("{}/{}", directory.file_name().display(), file.file_name().display());
                files.push((name, fs::read(file.path()).expect("a file")));
            }
        }
    }
    files.sort();
    files
}

fn with_logs() -> SleepingNodes {
    let nodes = SleepingNodes::new(&["n1"]);
    let data = nodes.data_dir("n1");
    for (directory, file, bytes) in [
        ("topic-0", "00000000000000000000.log", 500),
        ("topic-0", "00000000000000000100.log", 300),
        ("topic-0", "00000000000000000100.index", 80),
        ("topic-1", "00000000000000000000.log", 40),
        ("__cluster_metadata-0", "00000000000000000000.log", 700),
    ] {
        fs::create_dir_all(data.join(directory)).expect("made");
        fs::write(data.join(directory).join(file), vec![0x55; bytes]).expect("written");
    }
    nodes
}

/// Path, former length and length of each file whose length changed.
fn lengths(evidence: &[EvidenceItem]) -> Vec<(String, Option<u64>, Option<u64>)> {
    let changed = evidence.iter().filter(|item| item.kind == "file_length_changed");
    let describe = |item: &EvidenceItem| {
        let path = item.fields["path"].as_str().expect("text").to_string();
        (path, item.fields["former_bytes"].as_u64(), item.fields["bytes"].as_u64())
    };
    changed.map(describe).collect()
}

#[test]
fn bits_flip_only_in_matching_files() {
    let flip = |bits| {
        let mut nodes = with_logs();
        let mut injector = Injector::new(nodes.undo(), 1);
        let before = files(&nodes.data_dir("n1"));
        let fault = Fault::BitFlip { path: pattern("topic-*.log"), bits };
        done(&mut injector, &mut nodes, inject(1, fault));
        let evidence = probed_of(1, &mut injector, &mut nodes, Expect::InEffect);
        // Another probe does not change the files again.
        assert_eq!(probed_of(1, &mut injector, &mut nodes, Expect::InEffect), evidence);
        let after = files(&nodes.data_dir("n1"));
        healed(&mut injector, &mut nodes, 1);
        let over = probed_of(1, &mut injector, &mut nodes, Expect::Over);
        assert_eq!(kinds(&over), ["process_runs"]);
        let mut flipped = 0;
        for ((name, before), (_, after)) in before.iter().zip(&after) {
            let here: u32 = before.iter().zip(after).map(|(a, b)| (a ^ b).count_ones()).sum();
            assert_eq!(before.len(), after.len());
            assert!(here == 0 || (name.starts_with("topic-") && name.ends_with(".log")), "{name}");
            flipped += here;
        }
        (evidence, flipped, after)
    };
    let (evidence, flipped, _) = flip(1);
    assert_eq!((flipped, kinds(&evidence)), (1, vec!["process_dead", "bit_flipped"]));
    assert_eq!(*field(&evidence, "bit_flipped", "former"), 0x55);
    let (_, flipped, after) = flip(9);
    // The same bit flipped twice is unchanged.
    assert!(flipped <= 9 && flipped % 2 == 1, "{flipped}");
    assert_eq!(flip(9).2, after, "the same fault on the same files does the same");
}

#[test]
fn data_sent_before_the_kill_arrives_unchanged() {
    let cut = Fault::TruncateTail { path: pattern("topic-0/*.log"), bytes: Bytes(100) };
    let flip = Fault::BitFlip { path: pattern("topic-0/*100.log"), bits: 1 };
    for fault in [cut, flip] {
        let mut nodes = with_logs();
        let mut injector = Injector::new(nodes.undo(), 1);
        let log = nodes.data_dir("n1").join("topic-0").join("00000000000000000100.log");
        // sendfile(2) sends the file's own pages.
        let here = TcpListener::bind("127.0.0.1:0").expect("bound");
        let mut there =
            TcpStream::connect(here.local_addr().expect("its address")).expect("connected");
        let (from, _) = here.accept().expect("accepted");
        let file = fs::File::open(&log).expect("opened");
        assert_eq!(rustix::fs::sendfile(&from, &file, None, 300).expect("sent"), 300);
        drop((file, from));
        done(&mut injector, &mut nodes, inject(1, fault));
        let evidence = probed_of(1, &mut injector, &mut nodes, Expect::InEffect);
        let mut received = Vec::new();
        there.read_to_end(&mut received).expect("received");
        assert_eq!(received, [0x55; 300], "{evidence:?}");
        assert_ne!(fs::read(&log).expect("read"), [0x55; 300], "{evidence:?}");
    }
}

#[test]
fn only_log_directories_are_damaged() {
    let mut nodes = with_logs();
    let data = nodes.data_dir("n1");
    for directory in ["disk@1", "disk@2"] {
        let log = data.join(directory).join("topic-0");
        fs::create_dir_all(&log).expect("made");
        fs::write(log.join("00000000000000000000.log"), vec![0x55; 500]).expect("written");
        fs::write(data.join(directory).join("meta.properties"), "version=1").expect("written");
    }
    let mut injector = Injector::new(nodes.undo(), 1);
    let fault = Fault::TruncateTail { path: pattern(""), bytes: Bytes(100) };
    done(&mut injector, &mut nodes, inject(1, fault));
    let evidence = probed_of(1, &mut injector, &mut nodes, Expect::InEffect);
    let cut = |directory: &str| {
        (format!("{directory}/topic-0/00000000000000000000.log"), Some(500), Some(400))
    };
    assert_eq!(lengths(&evidence), ["disk@1", "disk@2"].map(cut));
}

#[test]
fn the_newest_segments_are_truncated() {
    let mut nodes = with_logs();
    let mut injector = Injector::new(nodes.undo(), 1);
    let fault = Fault::TruncateTail { path: pattern("topic-*.log"), bytes: Bytes(100) };
    done(&mut injector, &mut nodes, inject(1, fault));
    let evidence = probed_of(1, &mut injector, &mut nodes, Expect::InEffect);
    let cut = |name: &str, before, after| (name.to_string(), Some(before), Some(after));
    let expected = [
        cut("topic-0/00000000000000000100.log", 300, 200),
        cut("topic-1/00000000000000000000.log", 40, 0),
    ];
    assert_eq!(lengths(&evidence), expected);
    let left: Vec<usize> = files(&nodes.data_dir("n1")).iter().map(|(_, b)| b.len()).collect();
    assert_eq!(left, [700, 500, 80, 200, 0]);
    healed(&mut injector, &mut nodes, 1);
    probed_of(1, &mut injector, &mut nodes, Expect::Over);
    // A fault without a matching file fails.
    let none = Fault::TruncateTail { path: pattern("nowhere"), bytes: Bytes(1) };
    done(&mut injector, &mut nodes, inject(2, none));
    let probe = Action::Probe { fault_id: 2, node: "n1".to_string(), expect: Expect::InEffect };
    loop {
        match injector.act(&probe, &mut nodes) {
            Event::NothingToActOn { reason, .. } if reason.contains("no file of the node") => break,
            Event::NotConfirmed { .. } => std::thread::yield_now(),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn an_old_snapshot_is_restored_after_the_process_has_exited() {
    let mut nodes = with_logs();
    let mut injector = Injector::new(nodes.undo(), 1);
    let data = nodes.data_dir("n1");
    let (before, pid) = (files(&data), nodes.pid("n1"));
    done(&mut injector, &mut nodes, inject(1, Fault::OldSnapshot));
    let evidence = probed_of(1, &mut injector, &mut nodes, Expect::InEffect);
    assert_eq!(*field(&evidence, "data_copied", "logs"), 3);
    assert_eq!(*field(&evidence, "data_copied", "bytes"), 840);
    assert_eq!(nodes.pid("n1"), pid, "it goes on");
    fs::write(data.join("topic-0/00000000000000000100.log"), [1; 9_000]).expect("written");
    fs::write(data.join("topic-0/00000000000000000200.log"), [1; 100]).expect("written");
    healed(&mut injector, &mut nodes, 1);
    assert_ne!(nodes.pid("n1"), pid);
    assert_eq!(files(&data), before);
    assert!(data.join("meta.properties").is_file());
    let over = probed_of(1, &mut injector, &mut nodes, Expect::Over);
    assert_eq!(*field(&over, "copy_restored", "logs_changed"), 2);
    let changed = |name: &str, before, after| (name.to_string(), Some(before), Some(after));
    let expected = [
        changed("topic-0/00000000000000000100.log", 9_000, 300),
        changed("topic-0/00000000000000000200.log", 100, 0),
    ];
    assert_eq!(lengths(&over), expected);
    let left: Vec<_> =
        fs::read_dir(data.parent().expect("one")).expect("there").flatten().collect();
    assert!(left.iter().all(|entry| !entry.path().display().to_string().contains("snapshot")));
    // Healing again has no effect.
    let pid = nodes.pid("n1");
    healed(&mut injector, &mut nodes, 1);
    assert_eq!(nodes.pid("n1"), pid);
}

/// A node with a FUSE file system; `None`: that needs more privileges.
fn served() -> Option<SleepingNodes> {
    let mut nodes = with_logs();
    if let Err(why) = crate::machine::fuse::can_make(&nodes.data_dir("n1")) {
        skipped::skip(why);
        return None;
    }
    separate_mounts().expect("root may");
    nodes.serve("n1");
    Some(nodes)
}

fn io_error(operation: Operation) -> Fault {
    Fault::IoError { operation, probability: 100, path: pattern(".log") }
}

#[test]
fn disk_faults_overlap_and_end_in_any_order() {
    let Some(mut nodes) = served() else { return };
    let mut injector = Injector::new(nodes.undo(), 1);
    let log = nodes.served_dir("n1").join("topic-0/00000000000000000100.log");
    let slow = Fault::Slow { operation: Operation::Fsync, delay: Millis(30) };
    let mut fault_id = 0;
    for first_begun_is_first_over in [true, false] {
        let (error, delay) = (fault_id + 1, fault_id + 2);
        fault_id += 2;
        done(&mut injector, &mut nodes, inject(error, io_error(Operation::Write)));
        done(&mut injector, &mut nodes, inject(delay, slow));
        let mut open = fs::File::options().append(true).open(&log).expect("open");
        let failed = std::io::Write::write_all(&mut open, b"x").expect_err("EIO");
        assert_eq!(failed.raw_os_error(), Some(5));
        let evidence = probed_of(error, &mut injector, &mut nodes, Expect::InEffect);
        assert_eq!(kinds(&evidence), ["disk_probe_failed", "operations_failed"]);
        assert_eq!(*field(&evidence, "disk_probe_failed", "operation"), "write");
        assert_eq!(*field(&evidence, "disk_probe_failed", "error"), "Input/output error");
        assert_eq!(*field(&evidence, "operations_failed", "count"), 1);
        let evidence = probed_of(delay, &mut injector, &mut nodes, Expect::InEffect);
        assert_eq!(kinds(&evidence), ["disk_probe_completed", "operations_slowed"]);
        assert_eq!(*field(&evidence, "disk_probe_completed", "operation"), "fsync");
        let order = if first_begun_is_first_over { [error, delay] } else { [delay, error] };
        for (at, healed_now) in order.into_iter().enumerate() {
            healed(&mut injector, &mut nodes, healed_now);
            let over = probed_of(healed_now, &mut injector, &mut nodes, Expect::Over);
            let mut end = vec!["process_runs"];
            if at == 0 {
                end.push("other_fault_still_holds");
                assert_eq!(*field(&over, "other_fault_still_holds", "fault"), order[1]);
            }
            assert_eq!(kinds(&over)[2..], end);
        }
        std::io::Write::write_all(&mut open, b"x").expect("both are over");
    }
}

#[test]
fn a_node_that_exited_is_started_again_unless_another_fault_keeps_it_down() {
    let Some(mut nodes) = served() else { return };
    let mut injector = Injector::new(nodes.undo(), 1);
    done(&mut injector, &mut nodes, inject(1, io_error(Operation::All)));
    probed_of(1, &mut injector, &mut nodes, Expect::InEffect);
    let pid = nodes.pid("n1");
    // As a broker exits after a disk error.
    nodes.ends("n1");
    healed(&mut injector, &mut nodes, 1);
    assert_ne!(nodes.pid("n1"), pid);
    let over = probed_of(1, &mut injector, &mut nodes, Expect::Over);
    assert_eq!(kinds(&over)[2..], ["process_dead", "process_runs"]);
    // After a kill by another fault, that fault starts it again.
    done(&mut injector, &mut nodes, inject(2, io_error(Operation::Read)));
    done(&mut injector, &mut nodes, inject(3, Fault::Kill));
    probed_of(3, &mut injector, &mut nodes, Expect::InEffect);
    let dead = nodes.pid("n1");
    healed(&mut injector, &mut nodes, 2);
    assert_eq!(nodes.pid("n1"), dead);
    let over = probed_of(2, &mut injector, &mut nodes, Expect::Over);
    assert_eq!(*field(&over, "other_fault_still_holds", "fault"), 3);
    healed(&mut injector, &mut nodes, 3);
    assert_ne!(nodes.pid("n1"), dead);
}

#[test]
fn a_node_that_exits_after_the_healing_is_started_once() {
    let Some(mut nodes) = served() else { return };
    let mut injector = Injector::new(nodes.undo(), 1);
    let log = nodes.served_dir("n1").join("topic-0/00000000000000000100.log");
    let survive = |fault_id: u32, injector: &mut Injector, nodes: &mut SleepingNodes| {
        done(injector, nodes, inject(fault_id, io_error(Operation::Write)));
        let mut open = fs::File::options().append(true).open(&log).expect("open");
        std::io::Write::write_all(&mut open, b"x").expect_err("the node meets it");
        probed_of(fault_id, injector, nodes, Expect::InEffect);
        healed(injector, nodes, fault_id);
        let over = probed_of(fault_id, injector, nodes, Expect::Over);
        assert_eq!(kinds(&over)[2..], ["process_runs"]);
    };
    survive(1, &mut injector, &mut nodes);
    let pid = nodes.pid("n1");
    nodes.ends("n1");
    assert!(injector.restart_after_late_exit("n1", &mut nodes) && !injector.expects_late_exits());
    assert_ne!(nodes.pid("n1"), pid);
    // The next process was not affected.
    nodes.ends("n1");
    assert!(!injector.restart_after_late_exit("n1", &mut nodes));
    // A later exit is attributed to a new fault that may end the node.
    nodes.start("n1").expect("started");
    survive(2, &mut injector, &mut nodes);
    done(&mut injector, &mut nodes, inject(3, Fault::Kill));
    healed(&mut injector, &mut nodes, 3);
    nodes.ends("n1");
    assert!(!injector.restart_after_late_exit("n1", &mut nodes));
}

#[test]
fn a_failed_sync_and_a_torn_write_are_confirmed() {
    let Some(mut nodes) = served() else { return };
    let mut injector = Injector::new(nodes.undo(), 1);
    let log = nodes.served_dir("n1").join("topic-1/00000000000000000000.log");
    let write = |bytes: &[u8]| {
        let mut open = fs::File::options().append(true).open(&log).expect("open");
        std::io::Write::write_all(&mut open, bytes).expect("written");
        open
    };
    let open = write(b"dirty");
    done(&mut injector, &mut nodes, inject(1, Fault::FsyncError { path: pattern("topic-*.log") }));
    assert_eq!(open.sync_data().expect_err("EIO").raw_os_error(), Some(5));
    let evidence = probed_of(1, &mut injector, &mut nodes, Expect::InEffect);
    assert_eq!(*field(&evidence, "disk_probe_failed", "operation"), "fsync");
    assert_eq!(*field(&evidence, "operations_failed", "count"), 1);
    healed(&mut injector, &mut nodes, 1);
    let over = probed_of(1, &mut injector, &mut nodes, Expect::Over);
    assert_eq!(*field(&over, "disk_probe_completed", "operation"), "fsync");
    drop(write(&[7; 2_000]));
    done(&mut injector, &mut nodes, inject(2, Fault::TornWrite { path: pattern("topic-*.log") }));
    let evidence = probed_of(2, &mut injector, &mut nodes, Expect::InEffect);
    assert_eq!(*field(&evidence, "write_torn", "offset"), 45);
    let bytes = fs::read(&log).expect("there");
    assert_eq!((bytes.len(), &bytes[40..45]), (2_045, &[0; 5][..]));
    assert!(bytes[45..].contains(&0));
    healed(&mut injector, &mut nodes, 2);
    probed_of(2, &mut injector, &mut nodes, Expect::Over);
}

#[test]
fn disk_faults_need_a_file_system_for_the_node() {
    let mut nodes = with_logs();
    let mut injector = Injector::new(nodes.undo(), 1);
    for (fault, why) in
        [(Fault::Full, "no disk of its own"), (io_error(Operation::Write), "no FUSE file system")]
    {
        match injector.act(&inject(1, fault), &mut nodes) {
            Event::Failed { error, .. } => assert!(error.contains(why), "{error}"),
            other => panic!("{other:?}"),
        }
    }
}
