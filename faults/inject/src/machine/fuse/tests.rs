//! A real FUSE mount, in a mount namespace of each test.

use super::*;
use plan::fault::files::Operation;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The file system of one test.
struct Mount {
    fuse: Fuse,
    directory: PathBuf,
    // Last, so that the file system is unmounted before its directory is removed.
    _dir: tempfile::TempDir,
}

/// Mounts it in a new mount namespace for this thread; `None`: that needs more privileges.
fn mount() -> Option<Mount> {
    let dir = tempfile::tempdir().expect("a directory");
    if let Err(why) = can_make(dir.path()) {
        skipped::skip(why);
        return None;
    }
    separate_mounts().expect("root may");
    let directory = dir.path().join("data");
    let fuse = Fuse::make(&dir.path().join("backing"), &directory).expect("mounted");
    Some(Mount { fuse, directory, _dir: dir })
}

impl Mount {
    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn backing(&self, name: &str) -> PathBuf {
        self.fuse.backing().join(name)
    }

    fn add_rule(&self, fault_id: u32, rule: Rule) {
        self.fuse.rules().add(fault_id, rule, u64::from(fault_id));
    }

    fn probe(&self, operation: Operation) -> Probed {
        let mut probe = Probe::start(&self.fuse.probe_path(), operation).expect("dd");
        loop {
            if let Some(probed) = probe.poll().expect("a child of this process") {
                return probed;
            }
            std::thread::yield_now();
        }
    }
}

fn errors(operation: Operation, percent: u8, path: &str) -> Rule {
    Rule::Error { operation, percent, path: Pattern::new(path).expect("short") }
}

fn errno<T>(result: io::Result<T>) -> Option<i32> {
    result.err().and_then(|error| error.raw_os_error())
}

const EIO: Option<i32> = Some(5);

#[test]
fn operations_pass_through_unchanged() {
    let Some(mount) = mount() else { return };
    let directory = mount.path("topic-0");
    fs::create_dir(&directory).expect("made");
    let log = directory.join("0.log");
    let mut file =
        File::options().create_new(true).read(true).write(true).open(&log).expect("made");
    assert_eq!(errno(File::options().create_new(true).write(true).open(&log)), Some(17));
    file.write_all(&[7; 300_000]).expect("written");
    file.write_all(b"tail").expect("written");
    file.sync_data().expect("synced");
    assert_eq!(fs::read(mount.backing("topic-0/0.log")).expect("there").len(), 300_004);
    let mut four = [0; 4];
    file.read_exact_at(&mut four, 300_000).expect("read");
    assert_eq!(&four, b"tail");
    file.set_len(10).expect("cut");
    assert_eq!(file.metadata().expect("known").len(), 10);
    file.set_len(20).expect("extended");
    assert_eq!(fs::read(&log).expect("read")[8..], [7, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
    rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, 8192).expect("allocated");
    assert_eq!(fs::metadata(&log).expect("known").len(), 8192);
    // O_APPEND appends to the current end.
    let mut appending = File::options().append(true).open(&log).expect("open");
    file.set_len(3).expect("cut");
    appending.write_all(b"xyz").expect("appended");
    assert_eq!(fs::read(&log).expect("read"), b"\x07\x07\x07xyz");
    // An open file stays usable after it was renamed and deleted.
    let deleted = directory.join("0.log.deleted");
    fs::rename(&log, &deleted).expect("renamed");
    fs::rename(&directory, mount.path("topic-0-delete")).expect("renamed");
    assert_eq!(errno(File::open(&log)), Some(2));
    fs::remove_file(mount.path("topic-0-delete/0.log.deleted")).expect("deleted");
    file.seek(SeekFrom::Start(0)).expect("seek succeeds");
    let mut left = Vec::new();
    file.read_to_end(&mut left).expect("read");
    assert_eq!(left, b"\x07\x07\x07xyz");
    assert_eq!(file.metadata().expect("known").nlink(), 0);
    assert_eq!(errno(fs::remove_file(&deleted)), Some(2));
    assert_eq!(errno(fs::create_dir(mount.path("topic-0-delete"))), Some(17));
    for name in ["b", "a", "c"] {
        fs::write(mount.path(name), name).expect("written");
    }
    let mut names: Vec<_> = fs::read_dir(&mount.directory)
        .expect("listed")
        .map(|entry| entry.expect("an entry").file_name().into_string().expect("ASCII"))
        .collect();
    names.sort();
    assert_eq!(names, ["a", "b", "c", "topic-0-delete"]);
    fs::write(mount.path("topic-0-delete/x"), "").expect("written");
    assert_eq!(errno(fs::remove_dir(mount.path("topic-0-delete"))), Some(39));
    fs::remove_dir_all(mount.path("topic-0-delete")).expect("deleted");
    fs::rename(mount.path("a"), mount.path("b")).expect("replaced");
    assert_eq!(fs::read(mount.path("b")).expect("read"), b"a");
    File::open(&mount.directory).and_then(|directory| directory.sync_all()).expect("synced");
    // A change in the backing directory is visible when the file is opened.
    fs::write(mount.backing("b"), "below").expect("written");
    assert_eq!(fs::read(mount.path("b")).expect("read"), b"below");
    let space = rustix::fs::statvfs(&mount.directory).expect("statvfs succeeds");
    assert_eq!(
        space.f_blocks,
        rustix::fs::statvfs(mount.fuse.backing()).expect("statvfs succeeds").f_blocks
    );
}

#[test]
fn files_can_be_locked_and_mapped() {
    let Some(mount) = mount() else { return };
    let file = File::create(mount.path(".lock")).expect("made");
    file.try_lock().expect("locked");
    let other = File::open(mount.path(".lock")).expect("open");
    assert!(other.try_lock().is_err(), "locked twice");
    let Some(mapped) = map_and_write(&mount.path("0.index")) else { return };
    assert!(mapped.status.success(), "{}", String::from_utf8_lossy(&mapped.stderr));
    let bytes = fs::read(mount.backing("0.index")).expect("there");
    assert_eq!((bytes.len(), &bytes[5000..5005]), (1 << 20, &b"index"[..]));
}

/// As Kafka uses its indexes: a shared memory map of a file that is then closed, written to,
/// renamed, deleted and read.
fn map_and_write(path: &Path) -> Option<std::process::Output> {
    let program = "import mmap, os, sys\np = sys.argv[1]\nf = open(p, 'w+b')\nf.truncate(1 << 20)\n\
        m = mmap.mmap(f.fileno(), 1 << 20)\nf.close()\nm[5000:5005] = b'index'\nm.flush()\n\
        assert open(p, 'rb').read()[5000:5005] == b'index'\n\
        g = open(p + '.x', 'w+b')\ng.truncate(8192)\nn = mmap.mmap(g.fileno(), 8192)\ng.close()\n\
        os.rename(p + '.x', p + '.deleted')\nn[0:2] = b'ab'\nos.remove(p + '.deleted')\n\
        n[2:4] = b'cd'\nassert n[0:4] == b'abcd'\nn.flush()\n";
    let output =
        Command::new("python3").args(["-c", program]).arg(path).stdin(Stdio::null()).output();
    match output {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            skipped::skip("python3 is missing, which maps a file into memory");
            None
        }
        output => Some(output.expect("it starts")),
    }
}

#[test]
fn errors_affect_open_files_by_operation_and_path_until_the_rule_is_removed() {
    let Some(mount) = mount() else { return };
    let mut log = File::create(mount.path("0.log")).expect("made");
    let mut other = File::create(mount.path("0.index")).expect("made");
    log.write_all(b"before").expect("written");
    assert_eq!(mount.probe(Operation::Fsync).error, None);
    mount.add_rule(1, errors(Operation::Write, 100, ".log"));
    assert_eq!(errno(log.write_all(b"x")), EIO);
    assert_eq!(errno(log.set_len(0)), EIO);
    other.write_all(b"x").expect("another file");
    log.sync_all().expect("another operation");
    assert_eq!(mount.probe(Operation::Write).error.as_deref(), Some("Input/output error"));
    assert_eq!(mount.probe(Operation::Read).error, None);
    let (tally, held) = mount.fuse.rules().tally(1).expect("held");
    assert_eq!((tally.of_node, held), (2, true));
    assert!(tally.of_probes > 0);
    // A second rule; they are removed in the order in which they were added.
    mount.add_rule(2, errors(Operation::Fsync, 100, ""));
    assert_eq!(errno(other.sync_all()), EIO);
    assert_eq!(mount.fuse.rules().others(1), [2]);
    mount.fuse.rules().remove(1);
    log.write_all(b"x").expect("the first is over");
    assert_eq!(errno(log.sync_all()), EIO);
    mount.fuse.rules().remove(2);
    log.sync_all().expect("the second is over");
    // In the reverse order.
    mount.add_rule(3, errors(Operation::Write, 100, ""));
    mount.add_rule(4, errors(Operation::All, 100, ""));
    assert_eq!(errno(File::create(mount.path("new"))), EIO);
    assert_eq!(errno(fs::read(mount.path("0.log"))), EIO);
    mount.fuse.rules().remove(4);
    File::create(mount.path("new")).expect("made");
    assert_eq!(errno(log.write_all(b"x")), EIO);
    mount.fuse.rules().remove(3);
    log.write_all(b"x").expect("no fault is active");
    assert_eq!(fs::read(mount.path("0.log")).expect("read"), b"beforexx");
    assert!(!mount.fuse.rules().tally(3).expect("the fault has a tally").1);
}

#[test]
fn a_share_of_the_operations_fails() {
    let Some(mount) = mount() else { return };
    let mut log = File::create(mount.path("0.log")).expect("made");
    mount.add_rule(1, errors(Operation::Write, 25, ""));
    let failed = (0..400).filter(|_| log.write_all(b"x").is_err()).count();
    assert!((50..150).contains(&failed), "{failed} of 400");
    let met = mount.fuse.rules().tally(1).expect("held").0.of_node;
    assert_eq!(met, failed as u64);
    assert_eq!(fs::metadata(mount.path("0.log")).expect("known").len(), 400 - met);
}

#[test]
fn the_first_sync_of_each_file_fails_and_loses_its_data() {
    let Some(mount) = mount() else { return };
    let made = |name: &str| {
        let mut file = File::options()
            .create(true)
            .read(true)
            .append(true)
            .open(mount.path(name))
            .expect("made");
        file.write_all(b"synced").expect("written");
        file.sync_data().expect("synced");
        file.write_all(b"dirty").expect("written");
        file
    };
    let (mut first, second, index) = (made("1.log"), made("2.log"), made("1.index"));
    mount.add_rule(1, Rule::FsyncError { path: Pattern::new(".log").expect("short") });
    index.sync_data().expect("the fault does not apply to this path");
    assert_eq!(errno(first.sync_data()), EIO);
    first.sync_data().expect("once, then success");
    assert_eq!(errno(second.sync_all()), EIO);
    assert_eq!(fs::read(mount.backing("1.log")).expect("there"), b"synced\0\0\0\0\0");
    assert_eq!(fs::read(mount.backing("1.index")).expect("there"), b"synceddirty");
    // Later writes go after the lost data.
    first.write_all(b"more").expect("written");
    first.sync_data().expect("synced");
    assert_eq!(fs::read(mount.backing("1.log")).expect("there"), b"synced\0\0\0\0\0more");
    assert_eq!(mount.probe(Operation::Fsync).error.as_deref(), Some("Input/output error"));
    assert_eq!(mount.probe(Operation::Fsync).error, None, "once");
    mount.fuse.rules().remove(1);
    assert_eq!(mount.fuse.rules().tally(1).expect("held").0.of_node, 2);
}

#[test]
fn delays_add_up_and_do_not_block_other_operations() {
    let Some(mount) = mount() else { return };
    let slow = |fault_id, operation, delay_ms| {
        mount.add_rule(fault_id, Rule::Slow { operation, delay: Duration::from_millis(delay_ms) });
    };
    slow(1, Operation::Fsync, 300);
    slow(2, Operation::Fsync, 200);
    let both = mount.probe(Operation::Fsync).took;
    assert!(both >= Duration::from_millis(500), "{both:?}");
    mount.fuse.rules().remove(1);
    let single = mount.probe(Operation::Fsync).took;
    assert!(single >= Duration::from_millis(200), "{single:?}");
    // More delayed operations than there are threads, with a delay that is long enough for a busy
    // machine to start all of them. Another operation completes meanwhile.
    slow(3, Operation::Fsync, 5_000);
    let files: Vec<File> =
        (0..2 * THREADS).map(|n| File::create(mount.path(&n.to_string())).expect("made")).collect();
    let began = std::time::Instant::now();
    std::thread::scope(|scope| {
        let syncs: Vec<_> = files.iter().map(|file| scope.spawn(|| file.sync_all())).collect();
        while mount.fuse.rules().tally(3).expect("held").0.of_node < files.len() as u64 {
            std::thread::yield_now();
        }
        fs::write(mount.path("quick"), "x").expect("written");
        assert!(syncs.iter().all(|sync| !sync.is_finished()), "after {:?}", began.elapsed());
        for sync in syncs {
            sync.join().expect("no panic").expect("synced");
        }
    });
    mount.fuse.rules().remove(2);
    mount.fuse.rules().remove(3);
    // One operation that is faster than any of the delays proves that none is left. Others may be
    // slow on a busy machine.
    let is_quick = |_| mount.probe(Operation::Fsync).took < Duration::from_millis(200);
    assert!((0..100).any(is_quick), "it is slow for good");
}

#[test]
fn a_torn_write_keeps_some_sectors_and_loses_others() {
    let Some(mount) = mount() else { return };
    let mut log = File::create(mount.path("0.log")).expect("made");
    log.write_all(&[1; 1000]).expect("written");
    log.sync_all().expect("synced");
    // On the stack: the kernel splits a write where memory of the program's file is not loaded yet.
    let newest = std::hint::black_box([2; 4000]);
    log.write_all(&newest).expect("written");
    let mut synced = File::create(mount.path("1.log")).expect("made");
    synced.write_all(&[3; 4000]).expect("written");
    synced.sync_all().expect("synced");
    // A replaced file does not count any more.
    fs::write(mount.path("2.log"), [4; 4000]).expect("written");
    fs::rename(mount.path("1.log"), mount.path("2.log")).expect("replaced");
    drop((log, synced));
    let torn = mount.fuse.tear(&Pattern::new(".log").expect("short"), 4).expect("torn");
    assert_eq!(torn.len(), 1, "{torn:?}");
    assert_eq!(torn[0].fields["path"], "0.log");
    assert_eq!(torn[0].fields["offset"], 1000);
    let bytes = fs::read(mount.path("0.log")).expect("read");
    assert_eq!((bytes.len(), &bytes[..1000]), (5000, &[1; 1000][..]));
    let kept = bytes[1000..].iter().filter(|byte| **byte == 2).count();
    assert!(kept > 0 && kept < 4000, "{kept}");
    assert!(bytes[1000..].iter().all(|byte| matches!(byte, 0 | 2)));
    assert_eq!(fs::read(mount.path("2.log")).expect("read"), [3; 4000]);
    assert!(mount.fuse.tear(&Pattern::ANY, 4).expect("nothing left").is_empty());
}

#[test]
fn keep_leaves_a_plain_directory() {
    let Some(mount) = mount() else { return };
    fs::write(mount.path("a"), "kept").expect("written");
    assert!(!mount.backing(backing::PROBE_FILE).exists());
    let (directory, backing) = (mount.directory.clone(), mount.fuse.backing().to_path_buf());
    mount.fuse.keep().expect("kept");
    assert_eq!(fs::read(directory.join("a")).expect("a plain file"), b"kept");
    assert!(!backing.exists() && !backing.with_extension("probe").exists());
    let mounts = fs::read_to_string("/proc/self/mountinfo").expect("known");
    assert!(!mounts.contains(directory.to_str().expect("ASCII")), "{mounts}");
}

#[test]
fn rules_still_apply_after_a_power_loss() {
    let dir = tempfile::tempdir().expect("a directory");
    if let Err(why) = crate::machine::disk::can_make(dir.path()).and_then(|()| can_make(dir.path()))
    {
        skipped::skip(why);
        return;
    }
    separate_mounts().expect("root may");
    let (backing, directory) = (dir.path().join("backing"), dir.path().join("data"));
    let mut disk =
        crate::Disk::make(&dir.path().join("disk.img"), &backing, 64 << 20).expect("made");
    let mut fuse = Fuse::make(&backing, &directory).expect("mounted");
    fuse.rules().add(1, errors(Operation::Write, 100, "closed"), 1);
    let write = |name: &str| {
        let mut file = File::create(directory.join(name))?;
        file.write_all(&[7; 100_000])?;
        Ok::<File, io::Error>(file)
    };
    write("synced").and_then(|file| file.sync_all()).expect("synced");
    File::open(&directory).and_then(|directory| directory.sync_all()).expect("synced");
    write("lazy").expect("written");
    assert_eq!(errno(write("closed")), EIO);
    disk.cut().expect("cut");
    fuse.unmount();
    assert!(!fuse.is_mounted() && fuse.tear(&Pattern::new("").expect("short"), 1).is_err());
    disk.restore().expect("no process uses it");
    fuse.mount().expect("mounted again");
    assert_eq!(fs::read(directory.join("synced")).expect("it was synced"), [7; 100_000]);
    let lazy = fs::read(directory.join("lazy")).unwrap_or_default();
    assert!(lazy.iter().all(|byte| *byte == 0), "unsynced bytes came back");
    assert_eq!(errno(write("closed")), EIO);
    fuse.rules().remove(1);
    write("closed").expect("it was lifted");
    fuse.stop();
    disk.keep().expect("plain files");
    fuse.keep().expect("the files are kept in the backing directory");
    assert_eq!(fs::read(directory.join("synced")).expect("a plain file"), [7; 100_000]);
}
