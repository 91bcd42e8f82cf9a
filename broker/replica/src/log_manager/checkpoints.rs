//! The checkpoint files of each log directory: high watermarks, recovery points, log start offsets,
//! and how far logs are compacted.
//!
//! Each file is replaced as a whole, by one write at a time, and only if an offset changed. A
//! truncated log accepts appends again only after the checkpoints no longer exceed it: a recovery
//! point above the log end offset or a log start offset above the log would make the next start
//! discard records, and compaction would skip new records at offsets that were compacted before.
//! For the same reason a topic whose name a deleted topic had gets its directories only after the
//! files, which identify partitions by name, have no offsets of that topic any more. Otherwise
//! checkpoints lag by their intervals, and their readers must allow for that.

use std::collections::BTreeSet;

use bytes::Bytes;
use log::checkpoint::{OffsetCheckpoint, format_offsets};
use log::directories::{path_in, split};
use log::io::{IoOp, Token};
use metadata::config::NodeConfig;
use metadata::image::TopicPartitionId;
use request::{Context, IoOwner};
use wire::names::parse_partition_dir_name;

use super::LogManager;
use crate::broker::Broker;
use crate::partition::checkpoint_kind::{CHECKPOINT_KINDS, CheckpointKind};
use crate::partition::{Partition, Stage};

#[derive(Debug, Default)]
struct CheckpointFile {
    interval_ms: u64,
    next_ms: Option<u64>,
    in_flight: Option<Token>,
    /// A write was requested before the interval has passed.
    requested: bool,
    /// The content of the last write since the start, completed or not.
    written: Option<OffsetCheckpoint>,
    /// What the file holds until the write in progress has completed.
    before: Option<OffsetCheckpoint>,
    /// Truncated partitions that wait for the next write (`waiting`) and for the current one
    /// (`in_flight_for`).
    waiting: Vec<TopicPartitionId>,
    in_flight_for: Vec<TopicPartitionId>,
}

/// The checkpoints of one log directory.
#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    files: [CheckpointFile; CHECKPOINT_KINDS.len()],
    /// The content at the start; used for logs that are not open yet.
    pub loaded: [OffsetCheckpoint; CHECKPOINT_KINDS.len()],
    /// The partitions in `loaded` that belong to deleted topics.
    outdated: BTreeSet<(String, i32)>,
}

impl Checkpoints {
    pub fn new(now_ms: u64, config: &NodeConfig) -> Checkpoints {
        let mut checkpoints = Checkpoints::default();
        let intervals = [
            config.replica_high_watermark_checkpoint_interval_ms,
            config.log_flush_offset_checkpoint_interval_ms,
            config.log_flush_start_offset_checkpoint_interval_ms,
        ];
        for (file, interval_ms) in checkpoints.files.iter_mut().zip(intervals) {
            file.interval_ms = u64::try_from(interval_ms).unwrap_or(1).max(1);
            file.next_ms = Some(now_ms + file.interval_ms);
        }
        checkpoints
    }

    pub fn deadline_ms(&self) -> Option<u64> {
        self.files.iter().filter_map(|file| file.next_ms).min()
    }

    pub fn loaded(&self, kind: CheckpointKind, topic: &str, partition: i32) -> Option<i64> {
        let key = (topic.to_owned(), partition);
        self.loaded[kind as usize].get(&key).copied().filter(|_| !self.outdated.contains(&key))
    }

    /// A partition gets a new directory, so all offsets under its name belong to a deleted topic.
    /// Returns whether no file can contain them any more; otherwise all files are written again.
    pub fn discard(&mut self, topic: &str, partition: i32) -> bool {
        let key = (topic.to_owned(), partition);
        let mut is_absent = true;
        for (file, loaded) in self.files.iter_mut().zip(&self.loaded) {
            let newest = file.written.as_ref().unwrap_or(loaded);
            let on_disk = match file.in_flight {
                Some(_) => file.before.as_ref().unwrap_or(loaded),
                None => newest,
            };
            if newest.contains_key(&key) {
                file.requested = true;
            }
            is_absent &= !newest.contains_key(&key) && !on_disk.contains_key(&key);
        }
        // Logs that are not open yet are checkpointed with their offsets at the start.
        if !is_absent || self.loaded.iter().any(|loaded| loaded.contains_key(&key)) {
            self.outdated.insert(key);
        }
        is_absent
    }

    /// Makes a truncated partition wait until its recovery point is written, and its other offsets
    /// if they have decreased.
    fn hold_until_written(&mut self, partition: &Partition) {
        let key = (partition.topic.to_string(), partition.id.partition);
        for kind in
            [CheckpointKind::RecoveryPoint, CheckpointKind::LogStart, CheckpointKind::Compaction]
        {
            let file = &mut self.files[kind as usize];
            let written = file.written.as_ref().unwrap_or(&self.loaded[kind as usize]);
            let offset = partition.log.as_ref().and_then(|log| kind.offset_of(log));
            if kind == CheckpointKind::RecoveryPoint || written.get(&key).copied() > offset {
                file.requested = true;
                file.waiting.push(partition.id);
            }
        }
    }

    pub fn request(&mut self, kind: CheckpointKind) {
        self.files[kind as usize].requested = true;
    }

    fn is_held(&self, id: TopicPartitionId) -> bool {
        self.files.iter().any(|file| file.waiting.contains(&id) || file.in_flight_for.contains(&id))
    }

    fn request_all(&mut self) {
        for file in &mut self.files {
            file.requested = true;
        }
    }

    pub fn all_written(&self) -> bool {
        self.files.iter().all(|file| file.in_flight.is_none() && !file.requested)
    }
}

fn checkpointed_offset(
    checkpoints: &Checkpoints,
    kind: CheckpointKind,
    partition: &Partition,
) -> Option<i64> {
    match (partition.stage, &partition.log) {
        (Stage::Deleting | Stage::SettingAside, _) => None,
        (Stage::Online | Stage::Closing | Stage::Closed, Some(log)) => kind.offset_of(log),
        _ => checkpoints.loaded(kind, &partition.topic, partition.id.partition),
    }
}

impl Partition {
    /// Whether the log can be in this log directory. Until it is found, each directory keeps its
    /// checkpoints of the partition.
    fn may_be_in(&self, number: usize) -> bool {
        self.directory.is_none_or(|directory| directory == number)
    }
}

impl LogManager {
    /// Makes a truncated partition wait until the checkpoints no longer exceed its log.
    pub fn hold_truncated(&mut self, broker: &mut Broker, id: TopicPartitionId) {
        if let Some(partition) = broker.partitions.get_mut(&id) {
            if let Some(number) = partition.directory {
                self.checkpoints[number].hold_until_written(partition);
            }
            partition.future_may_diverge();
        }
    }

    /// Writes the checkpoints that are due or were requested.
    pub fn write_due_checkpoints(&mut self, ctx: &mut Context<'_>, broker: &mut Broker) {
        let now_ms = ctx.now.mono_ms();
        let is_ready = self.directory.is_ready();
        for number in self.online_numbers() {
            for kind in CHECKPOINT_KINDS {
                let file = &mut self.checkpoints[number].files[kind as usize];
                let due = file.next_ms.is_some_and(|at_ms| at_ms <= now_ms);
                if due {
                    file.next_ms = Some(now_ms + file.interval_ms);
                    file.requested = true;
                }
                if file.requested && file.in_flight.is_none() && is_ready {
                    self.write_checkpoint(ctx, broker, number, kind);
                }
            }
        }
    }

    pub(super) fn checkpoints_deadline_ms(&self) -> Option<u64> {
        let online = self.checkpoints.iter().zip(&self.log_dirs).filter(|(_, dir)| dir.is_usable());
        online.filter_map(|(checkpoints, _)| checkpoints.deadline_ms()).min()
    }

    /// Writes all checkpoints regardless of their intervals; used at shutdown.
    pub fn write_all_checkpoints(&mut self, ctx: &mut Context<'_>, broker: &mut Broker) {
        self.checkpoints.iter_mut().for_each(Checkpoints::request_all);
        self.write_due_checkpoints(ctx, broker);
    }

    /// The offsets of the logs that no partition uses yet. Before the registration, the metadata
    /// may just not have named them, and a write must not drop what the last process has saved.
    fn of_unclaimed(
        &self,
        broker: &Broker,
        number: usize,
        kind: CheckpointKind,
    ) -> OffsetCheckpoint {
        if broker.registered {
            return OffsetCheckpoint::new();
        }
        let loaded = |path: &String| {
            let (directory, name) = split(path);
            let (topic, partition) =
                parse_partition_dir_name(name).filter(|_| directory == number)?;
            let offset = self.checkpoints[number].loaded(kind, topic, partition)?;
            Some(((topic.to_owned(), partition), offset))
        };
        self.directory.unclaimed.keys().filter_map(loaded).collect()
    }

    /// Whether the last write has all current offsets.
    fn is_checkpoint_current(&self, broker: &Broker, number: usize, kind: CheckpointKind) -> bool {
        let checkpoints = &self.checkpoints[number];
        let written = checkpoints.files[kind as usize].written.as_ref();
        let loaded = &checkpoints.loaded[kind as usize];
        let missing = (kind == CheckpointKind::Compaction && loaded.is_empty()).then_some(loaded);
        let Some(written) = written.or(missing) else { return false };
        let mut count = 0;
        let mut here = broker.partitions.values().filter(|partition| partition.may_be_in(number));
        let is_current = here.all(|partition| {
            let offset = checkpointed_offset(checkpoints, kind, partition);
            count += usize::from(offset.is_some());
            offset == partition.checkpointed[kind as usize]
        });
        // A partition that waits for its directory is counted twice, which only causes a write.
        is_current && count + self.of_unclaimed(broker, number, kind).len() == written.len()
    }

    fn write_checkpoint(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        number: usize,
        kind: CheckpointKind,
    ) {
        let file = &mut self.checkpoints[number].files[kind as usize];
        file.requested = false;
        if file.waiting.is_empty() && self.is_checkpoint_current(broker, number, kind) {
            return;
        }
        let mut offsets = self.of_unclaimed(broker, number, kind);
        let checkpoints = &mut self.checkpoints[number];
        for partition in
            broker.partitions.values_mut().filter(|partition| partition.may_be_in(number))
        {
            let offset = checkpointed_offset(checkpoints, kind, partition);
            partition.checkpointed[kind as usize] = offset;
            if let Some(offset) = offset {
                offsets.insert((partition.topic.to_string(), partition.id.partition), offset);
            }
        }
        let file = &mut checkpoints.files[kind as usize];
        let data = Bytes::from(format_offsets(&offsets).into_bytes());
        let op = IoOp::Replace { path: path_in(number, kind.file()), data };
        file.before = file.written.replace(offsets);
        file.in_flight_for.append(&mut file.waiting);
        file.in_flight = Some(ctx.io.submit(op));
        ctx.claim_io(IoOwner::Checkpoint(kind.file()));
    }

    /// The log directory and the file that this operation writes.
    pub fn checkpoint_of(&self, token: Token) -> Option<(usize, CheckpointKind)> {
        let all =
            (0..self.checkpoints.len()).flat_map(|at| CHECKPOINT_KINDS.map(|kind| (at, kind)));
        let is_written = |(number, kind): &(usize, CheckpointKind)| {
            self.checkpoints[*number].files[*kind as usize].in_flight == Some(token)
        };
        all.into_iter().find(is_written)
    }

    /// Returns the truncated partitions that wait for no other checkpoint.
    pub fn checkpoint_written(
        &mut self,
        number: usize,
        kind: CheckpointKind,
    ) -> Vec<TopicPartitionId> {
        let checkpoints = &mut self.checkpoints[number];
        let file = &mut checkpoints.files[kind as usize];
        file.in_flight = None;
        file.before = None;
        let mut released = std::mem::take(&mut file.in_flight_for);
        released.retain(|id| !checkpoints.is_held(*id));
        released
    }

    /// Whether new logs in this directory may wait for checkpoints without their names.
    pub fn has_discarded_offsets(&self, number: usize) -> bool {
        !self.checkpoints[number].outdated.is_empty()
    }
}
