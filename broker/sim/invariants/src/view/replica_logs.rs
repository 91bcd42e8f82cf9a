//! The log of every replica as its node wrote it, batch by batch, reconstructed from the node's
//! storage operations.
//!
//! Guarantees: an entry is added when its append completes, and removed when a truncation or
//! deletion completes; only batch headers are parsed. Operations that are pending when a process
//! ends may or may not have been performed: the log's files are read when it is opened again.

mod entries;
mod moves;
mod replica_log;

pub use entries::Entry;
pub use moves::is_end_of_move;
pub use replica_log::ReplicaLog;

use super::Files;
use super::state::{LogId, METADATA};
use entries::{entries_of, read_segment};
use log::directories::{path_in, split};
use log::io::{FileId, IoOp, IoResult, Token};
use moves::Moves;
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;
use wire::Uuid;
use wire::names::is_internal_topic;

/// The directory of the metadata log.
const METADATA_DIR: &str = "__cluster_metadata-0";

enum Pending {
    Create {
        dir: usize,
        segment: i64,
    },
    Append(usize, Vec<Entry>),
    Truncate {
        dir: usize,
        segment: i64,
        len: u64,
    },
    DropSegment {
        dir: usize,
        segment: i64,
    },
    DropAll {
        dir: usize,
        /// The number of the log directory.
        directory: usize,
    },
    /// A future replica gets the name of its partition, in this log directory.
    Replace {
        future: usize,
        dir: usize,
        directory: usize,
    },
    /// A compacted segment gets its final name.
    Compacted {
        dir: usize,
        entries: Vec<Entry>,
    },
    /// A metadata snapshot up to this offset.
    Snapshot {
        end_offset: i64,
    },
    /// A sync of a segment, with the number of batches truncated before it.
    SyncFile {
        dir: usize,
        segment: i64,
        truncated_count: u64,
    },
    /// A sync of a directory, with the number of batches deleted before it.
    SyncNames {
        dir: usize,
        deleted_count: usize,
    },
}

impl Pending {
    /// The log whose batches the operation may change.
    fn dir(&self) -> Option<usize> {
        match self {
            Pending::Create { .. } | Pending::Snapshot { .. } | Pending::Replace { .. } => None,
            Pending::Append(dir, _)
            | Pending::Truncate { dir, .. }
            | Pending::DropSegment { dir, .. }
            | Pending::DropAll { dir, .. }
            | Pending::Compacted { dir, .. }
            | Pending::SyncFile { dir, .. }
            | Pending::SyncNames { dir, .. } => Some(*dir),
        }
    }
}

/// A truncation of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Truncation {
    pub id: LogId,
    pub end_offset: i64,
}

/// A segment that a compaction writes, until it has replaced others.
struct CompactedSegment {
    base: i64,
    file: FileId,
    entries: Vec<Entry>,
}

/// The logs of all replicas. See the module documentation.
#[derive(Default)]
pub struct ReplicaLogs {
    /// Interned directory names, addressed by index.
    dirs: Vec<String>,
    dir_numbers: FxHashMap<String, usize>,
    ids: Vec<Option<LogId>>,
    files: FxHashMap<(u16, FileId), (usize, i64)>,
    pending: FxHashMap<(u16, Token), Pending>,
    /// By node and directory: the segment that a compaction is writing.
    outputs: BTreeMap<(u16, usize), CompactedSegment>,
    copies: BTreeMap<(u16, usize), ReplicaLog>,
    /// By node: the end offset of its last metadata snapshot. Records below it need not be in the
    /// log.
    snapshots: FxHashMap<u16, i64>,
    numbers: FxHashMap<LogId, usize>,
    /// Deleted topics whose names other topics have now.
    replaced_topics: Vec<Uuid>,
    moves: Moves,
}

impl ReplicaLogs {
    fn dir_number(&mut self, dir: &str) -> usize {
        if let Some(number) = self.dir_numbers.get(dir) {
            return *number;
        }
        let number = self.dirs.len();
        self.dirs.push(dir.to_owned());
        self.ids.push(None);
        self.dir_numbers.insert(dir.to_owned(), number);
        if dir == METADATA_DIR {
            self.name(METADATA, dir);
        }
        number
    }

    /// Assigns a log to its directory.
    pub fn name(&mut self, id: LogId, dir: &str) {
        if self.numbers.contains_key(&id) {
            return;
        }
        let number = self.dir_number(dir);
        if let Some(slot) = self.ids.get_mut(number) {
            *slot = Some(id);
        }
        self.numbers.insert(id, number);
    }

    pub fn dir(&self, id: LogId) -> &str {
        let number = self.numbers.get(&id).copied().unwrap_or(usize::MAX);
        self.dirs.get(number).map_or("?", String::as_str)
    }

    /// The log in this directory.
    pub fn id_of(&self, dir: &str) -> Option<LogId> {
        let last_opened = self.ids.get(*self.dir_numbers.get(dir)?).copied().flatten()?;
        let is_current = |id: &LogId| !self.replaced_topics.contains(&id.topic_id);
        if is_current(&last_opened) {
            return Some(last_opened);
        }
        // A broker that lags can open the log of a deleted topic after another one has opened that
        // of its successor.
        let current = self.all_ids_of(dir).into_iter().find(is_current);
        current.inspect(|_| cov_mark::hit!(deleted_topic_opened_last)).or(Some(last_opened))
    }

    /// Another topic has the name of this one now.
    pub fn topic_replaced(&mut self, topic_id: Uuid) {
        self.replaced_topics.push(topic_id);
    }

    /// All logs that have had this directory, also those of deleted topics with the same name.
    pub fn all_ids_of(&self, dir: &str) -> Vec<LogId> {
        let number = self.dir_numbers.get(dir);
        let named = self.numbers.iter().filter(|(_, of_id)| Some(*of_id) == number);
        let mut ids: Vec<LogId> = named.map(|(id, _)| *id).collect();
        ids.sort_unstable();
        ids
    }

    pub fn copy(&self, node: u16, id: LogId) -> Option<&ReplicaLog> {
        self.copies.get(&(node, *self.numbers.get(&id)?))
    }

    #[cfg(test)]
    pub fn put(&mut self, node: u16, id: LogId, copy: ReplicaLog) {
        if id == METADATA {
            self.name(id, METADATA_DIR);
        }
        let number = self.numbers.get(&id).copied().expect("the log has a directory");
        self.copies.insert((node, number), copy);
    }

    /// A node submitted a storage operation.
    pub fn submitted(&mut self, node: u16, token: Token, op: &IoOp) {
        if self.is_compaction(node, token, op) {
            return;
        }
        let pending = match op {
            IoOp::Append { file, at, parts } => {
                let Some(&(dir, segment)) = self.files.get(&(node, *file)) else { return };
                let keep = self.dirs.get(dir).is_some_and(|dir| keeps_content(dir));
                Pending::Append(dir, entries_of(parts, segment, *at, keep))
            }
            IoOp::Open { file, path, create } => {
                let Some((dir, segment)) = self.segment_at(node, path) else { return };
                self.files.insert((node, *file), (dir, segment));
                if !create {
                    return;
                }
                Pending::Create { dir, segment }
            }
            IoOp::Close { file } => {
                // Pending operations on the file already know their segment.
                self.files.remove(&(node, *file));
                return;
            }
            IoOp::Truncate { file, len } => {
                let Some(&(dir, segment)) = self.files.get(&(node, *file)) else { return };
                Pending::Truncate { dir, segment, len: *len }
            }
            IoOp::Sync { file } => {
                let Some(&(dir, segment)) = self.files.get(&(node, *file)) else { return };
                let copy = self.copies.get(&(node, dir)).filter(|copy| !copy.truncated.is_empty());
                let Some(copy) = copy else { return };
                Pending::SyncFile { dir, segment, truncated_count: copy.truncated_count }
            }
            IoOp::Replace { path, .. } => {
                let Some(end_offset) = snapshot_of(path) else { return };
                Pending::Snapshot { end_offset }
            }
            IoOp::Rename { from, to } if is_end_of_move(from, to) => {
                self.begin_replacement(node, from, to)
            }
            IoOp::Rename { from: path, .. } | IoOp::Delete { path } | IoOp::DeleteDir { path } => {
                let (directory, name) = split(path);
                match (self.segment_at(node, path), self.dir_numbers.get(name)) {
                    (Some((dir, segment)), _) => Pending::DropSegment { dir, segment },
                    (None, Some(dir)) => Pending::DropAll { dir: *dir, directory },
                    (None, None) => return,
                }
            }
            IoOp::SyncDir { path } => {
                let Some(dir) = self.dir_at(node, path) else { return };
                let copy = self.copies.get(&(node, dir));
                Pending::SyncNames { dir, deleted_count: copy.map_or(0, ReplicaLog::deleted_count) }
            }
            _ => return,
        };
        self.pending.insert((node, token), pending);
    }

    /// The log and base offset of a segment's `.log` file.
    fn segment_at(&mut self, node: u16, path: &str) -> Option<(usize, i64)> {
        let (dir, base) = segment_of(path)?;
        Some((self.dir_at(node, dir)?, base))
    }

    /// Follows a compaction. The batches of the old segments stay in the copy until the new segment
    /// has its final name. Returns `false` for all other operations.
    fn is_compaction(&mut self, node: u16, token: Token, op: &IoOp) -> bool {
        match op {
            IoOp::Open { file, path, create: true } => {
                let Some((dir, base)) =
                    path.strip_suffix(".cleaned").and_then(|path| self.segment_at(node, path))
                else {
                    return false;
                };
                let output = CompactedSegment { base, file: *file, entries: Vec::new() };
                self.outputs.insert((node, dir), output);
            }
            IoOp::Append { file, at, parts } => {
                let outputs = self.outputs.iter_mut().filter(|((owner, _), _)| *owner == node);
                let mut outputs = outputs.map(|(_, output)| output);
                let Some(output) = outputs.find(|output| output.file == *file) else {
                    return false;
                };
                output.entries.extend(entries_of(parts, output.base, *at, false));
            }
            // Recovery finishes an interrupted replacement. What it reads then is in the copy once
            // the log is open.
            IoOp::Open { file, path, create: false } => {
                let Some((dir, base)) =
                    path.strip_suffix(".swap").and_then(|path| self.segment_at(node, path))
                else {
                    return false;
                };
                let output = CompactedSegment { base, file: *file, entries: Vec::new() };
                self.outputs.insert((node, dir), output);
            }
            IoOp::Delete { path } => {
                let output = path.strip_suffix(".cleaned");
                let Some((dir, _)) = self.segment_at(node, output.unwrap_or(path)) else {
                    return false;
                };
                if output.is_none() {
                    let is_replaced = self.outputs.contains_key(&(node, dir));
                    if is_replaced {
                        cov_mark::hit!(recovery_deletes_a_replaced_segment);
                    }
                    return is_replaced;
                }
                self.outputs.remove(&(node, dir));
            }
            IoOp::Rename { from, .. } => {
                let renamed = from.strip_suffix(".swap").unwrap_or(from);
                let Some((dir, _)) = self.segment_at(node, renamed) else { return false };
                if renamed == from {
                    // Nothing else deletes segments during a compaction.
                    return self.outputs.contains_key(&(node, dir));
                }
                let Some(output) = self.outputs.remove(&(node, dir)) else { return false };
                let pending = Pending::Compacted { dir, entries: output.entries };
                self.pending.insert((node, token), pending);
            }
            _ => return false,
        }
        true
    }

    /// A storage operation completed. Returns the truncation if it shortened a log.
    pub fn completed(&mut self, node: u16, token: Token, result: &IoResult) -> Option<Truncation> {
        let pending = self.pending.remove(&(node, token))?;
        let failed = matches!(result, IoResult::Failed(_));
        match pending {
            Pending::Snapshot { end_offset } if !failed => {
                self.snapshots.insert(node, end_offset);
            }
            Pending::Replace { future, dir, directory } if !failed => {
                self.replace(node, future, dir, directory);
            }
            Pending::DropAll { dir, directory } if !self.moves.removed((node, dir), directory) => {
                return None;
            }
            _ => {}
        }
        let dir = pending.dir()?;
        let copy = self.copies.entry((node, dir)).or_default();
        let before = copy.end_offset();
        let may_be_retention = matches!(pending, Pending::DropSegment { .. });
        // Truncating a segment keeps everything before it, even if a snapshot has replaced the
        // earlier segments.
        let begin = match &pending {
            Pending::Truncate { segment, .. } => *segment,
            _ => 0,
        };
        match pending {
            Pending::Create { .. } | Pending::Snapshot { .. } | Pending::Replace { .. } => {}
            // The write may be partial. The process ends now.
            Pending::Append(_, entries) if failed => copy.possible.extend(entries),
            _ if failed => {}
            Pending::Append(_, entries) => entries.into_iter().for_each(|e| copy.insert(e)),
            Pending::Truncate { segment, len, .. } => copy.truncate(segment, len),
            Pending::SyncFile { segment, truncated_count, .. } => {
                copy.file_synced(segment, truncated_count);
            }
            Pending::DropSegment { segment, .. } => copy.drop_segment(segment),
            Pending::DropAll { .. } => copy.deleted.append(&mut copy.entries),
            Pending::Compacted { entries, .. } => copy.compacted(entries),
            Pending::SyncNames { deleted_count, .. } => copy.names_synced(deleted_count),
        }
        let end_offset = copy.end_offset().max(begin);
        let id = self.ids.get(dir).copied().flatten()?;
        // Retention may delete the last segment, which is not a truncation.
        let is_cut = end_offset < before && !(may_be_retention && copy.entries.is_empty());
        is_cut.then_some(Truncation { id, end_offset })
    }

    /// The end offset of the node's last metadata snapshot.
    pub fn snapshot_end(&self, node: u16) -> i64 {
        self.snapshots.get(&node).copied().unwrap_or(0)
    }

    /// The disk was wiped or replaced: its snapshots are unknown.
    pub fn forget_snapshots(&mut self, node: u16) {
        self.snapshots.remove(&node);
    }

    /// A process ended: its pending operations may or may not have been performed.
    pub fn process_ended(&mut self, node: u16) {
        self.files.retain(|(owner, _), _| *owner != node);
        self.moves.process_ended(node);
        let mut gone: Vec<Token> =
            self.pending.keys().filter(|(owner, _)| *owner == node).map(|key| key.1).collect();
        gone.sort_unstable();
        let of_node = (node, 0)..=(node, usize::MAX);
        for (log, output) in self.outputs.extract_if(of_node, |_, _| true) {
            self.copies.entry(log).or_default().possible.extend(output.entries);
        }
        for token in gone {
            match self.pending.remove(&(node, token)) {
                Some(Pending::Append(dir, entries)) => {
                    self.copies.entry((node, dir)).or_default().possible.extend(entries);
                }
                Some(Pending::Compacted { dir, entries }) => {
                    self.copies.entry((node, dir)).or_default().possible.extend(entries);
                }
                Some(Pending::DropSegment { dir, segment }) => {
                    self.copies.entry((node, dir)).or_default().begin_drop(segment);
                }
                _ => {}
            }
        }
    }

    /// The node lost power: unsynced deletions and truncations may be undone.
    pub fn power_lost(&mut self, node: u16) {
        let copies = self.copies.iter_mut().filter(|((owner, _), _)| *owner == node);
        copies.for_each(|(_, copy)| copy.power_lost());
    }

    fn is_creating(&self, node: u16, number: usize, base: i64) -> bool {
        let is_its = |pending: &Pending| {
            matches!(
                pending,
                Pending::Create { dir, segment } if (*dir, *segment) == (number, base)
            )
        };
        self.pending.iter().any(|((owner, _), pending)| *owner == node && is_its(pending))
    }

    /// Reads a log from its files when it is opened again in a log directory, given the base offset
    /// and size of each segment. Returns a description of content that was never written.
    pub fn reopen(
        &mut self,
        node: u16,
        (id, directory): (LogId, usize),
        segments: impl Iterator<Item = (i64, u64)>,
        files: &dyn Files,
    ) -> Option<String> {
        let number = *self.numbers.get(&id)?;
        let dir = self.dirs.get(number)?.clone();
        self.take_name((node, number), id, directory);
        let mut entries = Vec::new();
        let (mut unexpected, mut is_damaged) = (None, false);
        for (segment, size) in segments {
            let path = path_in(directory, &format!("{dir}/{segment:020}.log"));
            let Some(content) = files.content(&path) else {
                if self.is_creating(node, number, segment) {
                    // The process opened the log and rolled a segment before this check; the file
                    // has no content yet.
                    continue;
                }
                unexpected.get_or_insert(format!("{path} is missing"));
                is_damaged |= size > 0;
                continue;
            };
            let whole = &content[..content.len().min(size as usize)];
            if let Err(reason) = read_segment(whole, segment, keeps_content(&dir), &mut entries) {
                unexpected.get_or_insert(format!("{path}: {reason}"));
                is_damaged = true;
            }
        }
        let copy = self.copies.entry((node, number)).or_default();
        if copy.entries.is_empty() && !entries.is_empty() && copy.deleted_before > 0 {
            cov_mark::hit!(power_loss_restores_a_deleted_log);
        }
        if let Some(unexpected_batch) = entries.iter().find(|entry| !copy.has_written(entry)) {
            unexpected.get_or_insert(format!(
                "the batch at offset {} of epoch {} (CRC {:08x}) was never written by this node",
                unexpected_batch.base_offset, unexpected_batch.leader_epoch, unexpected_batch.crc
            ));
        }
        *copy = ReplicaLog { entries, possible: Vec::new(), is_damaged, ..std::mem::take(copy) };
        unexpected
    }
}

/// Whether the records of a log matter, not only its batches.
fn keeps_content(dir: &str) -> bool {
    dir == METADATA_DIR || dir.rsplit_once('-').is_some_and(|(topic, _)| is_internal_topic(topic))
}

/// The directory and base offset of a segment's `.log` file.
fn segment_of(path: &str) -> Option<(&str, i64)> {
    let (dir, name) = path.rsplit_once('/')?;
    let digits = name.strip_suffix(".log")?;
    if digits.len() != 20 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some((dir, digits.parse().ok()?))
}

/// The end offset in a snapshot's name: 43 for
/// `__cluster_metadata-0/00000000000000000043-0000000002.checkpoint`.
fn snapshot_of(path: &str) -> Option<i64> {
    let name = path.strip_prefix(METADATA_DIR)?.strip_prefix('/')?.strip_suffix(".checkpoint")?;
    name.split_once('-')?.0.parse().ok()
}

#[cfg(test)]
mod tests;
