//! Damage to the metadata log of a voter that is not running, and its repair by an operator.
//!
//! Only records are damaged that the voter knows to be committed. It must then refuse to start, and
//! change no file: otherwise the data of partitions could be lost because the metadata does not
//! name them any more.

use crate::environment::disk::Disk;
use bytes::Bytes;
use log::io::IoOp;
use model::random::Random;
use scenario::MetadataDamage;
use wire::batch::BatchView;

const DIRECTORY: &str = "__cluster_metadata-0";
/// JSON, with the field `committedOffset`.
const OFFSETS_FILE: &str = "cluster-metadata-offsets";
/// No checksum covers the leader epoch of a batch. The voter detects most changes of it, but not
/// all.
const LEADER_EPOCH: std::ops::Range<usize> = 12..16;

/// A batch in a segment.
struct Place {
    path: String,
    at: usize,
    len: usize,
}

/// A disk with a damaged metadata log.
#[derive(Debug)]
pub struct DamagedDisk {
    /// The files of the metadata log before the damage, with their paths.
    metadata: Vec<(String, Bytes)>,
    /// All files after it.
    files: Vec<(String, Bytes)>,
}

fn files(disk: &Disk, directory: &str) -> Vec<(String, Bytes)> {
    let paths = disk.paths().into_iter().filter(|path| path.starts_with(directory));
    paths.map(|path| (path.clone(), disk.content(&path).unwrap_or_default())).collect()
}

/// The batches between the newest snapshot and the committed offset that the voter has stored.
fn committed_batches(disk: &Disk, files: &[(String, Bytes)]) -> Vec<Place> {
    let stored = disk.content(OFFSETS_FILE).unwrap_or_default();
    let stored: serde_json::Value = serde_json::from_slice(&stored).unwrap_or_default();
    let committed = stored["committedOffset"].as_i64().unwrap_or(0);
    let snapshot_end = |(path, _): &(String, Bytes)| {
        let name = path.strip_suffix(".checkpoint")?.rsplit_once('/')?.1;
        name.split_once('-')?.0.parse::<i64>().ok()
    };
    let snapshot = files.iter().filter_map(snapshot_end).max().unwrap_or(0);
    let mut places = Vec::new();
    for (path, content) in files.iter().filter(|(path, _)| path.ends_with(".log")) {
        let mut at = 0;
        while let Ok(batch) = BatchView::new(&content[at..]) {
            if batch.base_offset() >= snapshot && batch.last_offset() < committed {
                places.push(Place { path: path.clone(), at, len: batch.size_bytes() });
            }
            at += batch.size_bytes();
        }
    }
    places
}

/// Damages the log. `None`: the node has no committed metadata outside of a snapshot, or is no
/// voter.
pub fn inflict(
    disk: &mut Disk,
    damage: MetadataDamage,
    random: &mut Random,
) -> Option<DamagedDisk> {
    let metadata = files(disk, DIRECTORY);
    let mut places = committed_batches(disk, &metadata);
    if places.is_empty() {
        return None;
    }
    let Place { path, at, len } = places.swap_remove(random.below(places.len() as u64) as usize);
    let mut content = metadata.iter().find(|(other, _)| *other == path)?.1.to_vec();
    let within = random.below(len as u64) as usize;
    match damage {
        MetadataDamage::FlippedBit => {
            let within = if LEADER_EPOCH.contains(&within) { within + 4 } else { within };
            content[at + within] ^= 1 << random.below(8);
            disk.operate(IoOp::Replace { path, data: content.into() });
        }
        MetadataDamage::ShorterLog => {
            let later =
                metadata.iter().filter(|(other, _)| other.ends_with(".log") && *other > path);
            for (path, _) in later {
                disk.operate(IoOp::Delete { path: path.clone() });
            }
            content.truncate(at + within);
            disk.operate(IoOp::Replace { path, data: content.into() });
        }
        MetadataDamage::MissingDirectory => {
            disk.operate(IoOp::DeleteDir { path: DIRECTORY.to_owned() });
        }
    }
    Some(DamagedDisk { metadata, files: files(disk, "") })
}

impl DamagedDisk {
    /// Returns the first file that changed since the damage.
    pub fn changed_file(&self, disk: &Disk) -> Option<String> {
        let now = files(disk, "");
        let differs = |(path, content): &&(String, Bytes)| {
            !self.files.iter().any(|(other, before)| other == path && before == content)
        };
        let added = now.iter().find(differs).map(|(path, _)| path.clone());
        let is_gone = |(path, _): &&(String, Bytes)| !now.iter().any(|(other, _)| other == path);
        added.or_else(|| self.files.iter().find(is_gone).map(|(path, _)| path.clone()))
    }

    /// Puts the files back, as from a backup.
    pub fn restore(&self, disk: &mut Disk) {
        let path = DIRECTORY.to_owned();
        disk.operate(IoOp::DeleteDir { path: path.clone() });
        disk.operate(IoOp::CreateDir { path });
        for (path, data) in &self.metadata {
            disk.operate(IoOp::Replace { path: path.clone(), data: data.clone() });
        }
    }
}

/// Deletes the metadata log, so that the voter fetches it from the others.
pub fn delete_log(disk: &mut Disk) {
    disk.operate(IoOp::DeleteDir { path: DIRECTORY.to_owned() });
    disk.operate(IoOp::Delete { path: OFFSETS_FILE.to_owned() });
    disk.operate(IoOp::SyncDir { path: String::new() });
}
