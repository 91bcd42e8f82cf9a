//! Damage to the files of a node while no process of it runs: flipped bits, truncated tails, torn
//! writes, and an old snapshot.
//!
//! Only files below a broker's data directory are changed, and never those of its metadata log:
//! that would damage votes, not records. The parameter `path` selects the files, index files too:
//! `bit-flip` with `path = "*.index"` corrupts an index. The same seed on the same files gives the
//! same damage. The evidence lists the first changes.

use super::data_dir::delete_data;
use crate::machine::disk::Disk;
use crate::machine::program::run;
use crate::nodes::Nodes;
use crate::probe::milliseconds;
use model::evidence;
use model::evidence::{Count, EvidenceItem};
use model::random::Random;
use plan::Fault;
use plan::fault::files::{Pattern, is_in_leader_epoch, log_dir};
use running_time::Instant;
use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The directory of the metadata log.
const METADATA: &str = "__cluster_metadata-";
/// The number of changes that the evidence lists one by one.
const LISTED_MAX: usize = 4;

pub fn is_file_damage(fault: Fault) -> bool {
    matches!(fault, Fault::BitFlip { .. } | Fault::TruncateTail { .. } | Fault::TornWrite { .. })
}

/// Damages the files of a node whose process has exited, and returns the changes. `seed`: of the
/// random choices.
pub fn inflict(
    seed: u64,
    node: &str,
    fault: Fault,
    nodes: &mut dyn Nodes,
) -> io::Result<Vec<EvidenceItem>> {
    let data = nodes.data_dir(node);
    let done = match fault {
        Fault::BitFlip { path, bits } => flip(&data, &path, bits, seed)?,
        Fault::TruncateTail { path, bytes } => truncate(&data, &path, bytes.0)?,
        Fault::TornWrite { path } => nodes.require_fuse(node)?.tear(&path, seed)?,
        other => return Err(crate::mechanism::not_carried_out_here(other)),
    };
    if done.is_empty() {
        return Err(io::Error::other(crate::probe::NO_FILE));
    }
    Ok(listed(done))
}

/// The first changes, and how many more there are.
fn listed(mut changes: Vec<EvidenceItem>) -> Vec<EvidenceItem> {
    let more = changes.len().saturating_sub(LISTED_MAX) as u64;
    changes.truncate(LISTED_MAX);
    if more > 0 {
        let more = Count(more, "more change");
        changes.push(evidence!("changes_not_listed", "and {count}", count = more));
    }
    changes
}

fn length_changed(path: &str, bytes: u64, former_bytes: u64) -> EvidenceItem {
    evidence!(
        "file_length_changed",
        "{path} has {bytes} bytes instead of {former_bytes}",
        path = path,
        bytes = bytes,
        former_bytes = former_bytes,
    )
}

/// The directories with a node's logs: its data directory, or several log directories below it.
pub fn log_dirs(data: &Path) -> Vec<PathBuf> {
    let below = (1..).map(|number| data.join(log_dir(number)));
    let several: Vec<PathBuf> = below.take_while(|dir| dir.is_dir()).collect();
    if several.is_empty() { vec![data.to_path_buf()] } else { several }
}

/// The non-empty files that match the pattern, with their lengths, by path below `data`.
fn matching(data: &Path, pattern: &Pattern) -> io::Result<BTreeMap<String, u64>> {
    let mut found = BTreeMap::new();
    for logs in log_dirs(data) {
        for directory in fs::read_dir(logs)? {
            let directory = directory?;
            let name = directory.file_name();
            if directory.file_type()?.is_dir() && !name.to_string_lossy().starts_with(METADATA) {
                matching_in(data, &directory.path(), pattern, &mut found)?;
            }
        }
    }
    Ok(found)
}

fn matching_in(
    data: &Path,
    directory: &Path,
    pattern: &Pattern,
    found: &mut BTreeMap<String, u64>,
) -> io::Result<()> {
    for file in fs::read_dir(directory)? {
        let path = file?.path();
        let metadata = fs::symlink_metadata(&path)?;
        let name = path.strip_prefix(data).unwrap_or(&path).display().to_string();
        if metadata.is_file() && metadata.len() > 0 && pattern.matches(&name) {
            found.insert(name, metadata.len());
        }
    }
    Ok(())
}

fn flip(data: &Path, pattern: &Pattern, bits: u32, seed: u64) -> io::Result<Vec<EvidenceItem>> {
    let files = matching(data, pattern)?;
    let all: u64 = files.values().sum();
    let mut random = Random::for_faults(seed, "bits");
    let mut done = Vec::new();
    if all == 0 {
        return Ok(done);
    }
    let mut drawn: BTreeMap<&str, Vec<(u64, u8)>> = BTreeMap::new();
    for _ in 0..bits {
        let mut at = random.below(all);
        let (path, _) = files
            .iter()
            .find(|(_, len)| {
                let here = at < **len;
                at -= if here { 0 } else { **len };
                here
            })
            .expect("the offset lies in one of the files");
        drawn.entry(path).or_default().push((at, 1 << random.below(8)));
    }
    for (path, bits) in drawn {
        changed(&data.join(path), |file| {
            for (drawn, bit) in &bits {
                let number_at = |offset| {
                    let mut number = [0; 4];
                    file.read_exact_at(&mut number, offset).ok()?;
                    Some(i32::from_be_bytes(number))
                };
                // The batch's checksum does not cover the leader epoch. A change in the 4 bytes
                // after it, the magic byte and the checksum, is always detected.
                let at = drawn + if is_in_leader_epoch(*drawn, number_at) { 4 } else { 0 };
                let mut byte = [0];
                file.read_exact_at(&mut byte, at)?;
                let flipped = byte[0] ^ bit;
                file.write_all_at(&[flipped], at)?;
                done.push(evidence!(
                    "bit_flipped",
                    "{path}: byte at {offset} is {value:#04x} instead of {former:#04x}",
                    path = path,
                    offset = at,
                    value = flipped,
                    former = byte[0],
                ));
            }
            Ok(())
        })?;
    }
    Ok(done)
}

fn truncate(data: &Path, pattern: &Pattern, bytes: u64) -> io::Result<Vec<EvidenceItem>> {
    // Segments are named by their base offsets, padded with zeros: the last name is the newest.
    let mut newest: BTreeMap<PathBuf, (String, u64)> = BTreeMap::new();
    for (path, len) in matching(data, pattern)? {
        let directory = Path::new(&path).parent().unwrap_or(Path::new("")).to_path_buf();
        newest.insert(directory, (path, len));
    }
    let mut done = Vec::new();
    for (path, len) in newest.into_values() {
        let left = len.saturating_sub(bytes);
        changed(&data.join(&path), |file| file.set_len(left))?;
        done.push(length_changed(&path, left, len));
    }
    Ok(done)
}

/// Replaces a file by a changed copy. Apache Kafka sends with sendfile(2): data that the process
/// had handed to the kernel before it exited are pages of the file itself, and may not have been
/// received yet. A change in place would change them too, and a client would receive bytes, mostly
/// zeros, that no damaged disk could have sent.
fn changed(path: &Path, change: impl FnOnce(&fs::File) -> io::Result<()>) -> io::Result<()> {
    let open = |path: &Path| fs::File::options().read(true).write(true).open(path);
    let copy = path.with_extension("changed");
    let copied = fs::copy(path, &copy);
    if copied.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::StorageFull) {
        let _ = fs::remove_file(&copy);
        let file = open(path)?;
        change(&file)?;
        return file.sync_all();
    }
    let done = copied.and_then(|_| open(&copy)).and_then(|file| {
        change(&file)?;
        file.sync_all()?;
        fs::rename(&copy, path)?;
        fs::File::open(path.parent().unwrap_or(path))?.sync_all()
    });
    if done.is_err() {
        let _ = fs::remove_file(&copy);
    }
    done
}

/// A copy of a data directory, to be restored later.
#[derive(Debug)]
pub struct Snapshot {
    copy: PathBuf,
    /// The newer data was deleted.
    emptied: bool,
}

impl Snapshot {
    /// Copies the directory while the node's process is stopped. Also returns the size of the copy.
    pub fn take(fault_id: u32, data: &Path) -> io::Result<(Snapshot, EvidenceItem)> {
        let begun = Instant::now();
        let copy = data.with_extension(format!("snapshot-{fault_id}"));
        let snapshot = Snapshot { copy, emptied: false };
        run("cp", &["-a", "--sparse=always", text(data)?, text(&snapshot.copy)?], "")?;
        let logs = sizes(&snapshot.copy)?;
        let copied = evidence!(
            "data_copied",
            "{logs} with {bytes} bytes copied in {took_ms:.0} ms",
            logs = Count(logs.len() as u64, "log file"),
            bytes = logs.values().sum::<u64>(),
            took_ms = milliseconds(begun.elapsed()),
        );
        Ok((snapshot, copied))
    }

    /// Replaces the newer data while no process of the node runs. Returns how the logs changed. May
    /// be called again after an error.
    pub fn restore(&mut self, data: &Path, disk: Option<&Disk>) -> io::Result<Vec<EvidenceItem>> {
        let (now, then) = (sizes(data)?, sizes(&self.copy)?);
        if !self.emptied {
            delete_data(data)?;
            self.emptied = true;
        }
        run("cp", &["-a", "--sparse=always", text(&self.copy.join("."))?, text(data)?], "")?;
        // Otherwise a later power loss empties files that the node had synced.
        disk.map_or(Ok(()), Disk::sync)?;
        let put = sizes(data)?;
        if put != then {
            return Err(io::Error::other("the restored data differs from the snapshot"));
        }
        fs::remove_dir_all(&self.copy)?;
        let lengths =
            now.iter().map(|(path, now)| (then.get(path).copied().unwrap_or(0), *now, path));
        let mut changed: Vec<(u64, u64, &String)> =
            lengths.filter(|(then, now, _)| then != now).collect();
        changed.sort_by_key(|(then, now, _)| std::cmp::Reverse(then.abs_diff(*now)));
        let restored = evidence!(
            "copy_restored",
            "the copy was put back; {logs_changed} changed",
            logs_changed = Count(changed.len() as u64, "log file"),
        );
        let changes = changed.into_iter().map(|(then, now, path)| length_changed(path, then, now));
        Ok([vec![restored], listed(changes.collect())].concat())
    }
}

impl Drop for Snapshot {
    fn drop(&mut self) {
        // A run that ends before the snapshot is restored leaves it behind. If this fails, it is
        // only a file in the run's directory.
        let _ = fs::remove_dir_all(&self.copy);
    }
}

/// The lengths of all log segments, except those of the metadata log.
fn sizes(data: &Path) -> io::Result<BTreeMap<String, u64>> {
    matching(data, &Pattern::new(".log").expect("short"))
}

fn text(path: &Path) -> io::Result<&str> {
    path.to_str().ok_or_else(|| io::Error::other(format!("{} is not UTF-8", path.display())))
}
