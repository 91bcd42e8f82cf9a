//! Partition directories: finding them at startup, creating and deleting them.
//!
//! - What happens to directories that no partition uses is decided in [`super::stray`], when the
//!   metadata is known to include this broker's registration. A deleted directory is renamed first,
//!   so that a crash leaves no incomplete directory under its old name.
//! - The clean shutdown marker of each log directory is durably removed before anything is written
//!   there ([`super::shutdown`]).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use log::checkpoint::{
    CLEAN_SHUTDOWN_FILE, PARTITION_METADATA_FILE, format_partition_metadata, parse_clean_shutdown,
    parse_offsets, parse_partition_metadata,
};
use log::directories::{path_in, split};
use log::io::{DirEntry, IoError, IoErrorKind, IoOp, IoResult, Token};
use metadata::defect::Defect;
use metadata::image::TopicPartitionId;
use request::{Context, IoOwner, Severity};
use uuid::Uuid;
use wire::names::{
    CLUSTER_METADATA_TOPIC, RenamedDir, parse_partition_dir_name, parse_renamed_dir_name,
};

use super::LogManager;
use super::moves::{MoveEvent, open_future};
use super::stray::{Content, content_without_id};
use crate::broker::Broker;
use crate::events::ReplicaEvent;
use crate::partition::checkpoint_kind::{CHECKPOINT_KINDS, CheckpointKind};
use crate::partition::{Partition, Stage};

#[derive(Clone, Debug)]
pub(crate) enum Task {
    /// Creates a log directory if it does not exist.
    CreateLogDirectory,
    ReadIdentity,
    /// Lists a log directory without `meta.properties`.
    ListUnformatted,
    Format {
        directory_id: Uuid,
    },
    List,
    ReadCleanShutdown,
    ReadCheckpoint(CheckpointKind),
    ReadMetadata {
        dir: String,
    },
    /// Lists a directory without a readable topic id.
    ListUnidentified {
        dir: String,
    },
    /// Lists a directory whose partition has one in another log directory too.
    ListDuplicate {
        dir: String,
    },
    /// Deletes the clean shutdown marker; `SyncRoot` then makes that durable.
    DeleteCleanShutdown,
    SyncRoot,
    MakeDir {
        id: TopicPartitionId,
        dir: String,
    },
    WriteMetadata {
        id: TopicPartitionId,
        dir: String,
    },
    /// Renames a directory that no partition uses. If it is to be deleted, that follows.
    Rename {
        dir: String,
        renamed: String,
        why: RenamedDir,
        /// The offline partition that then starts with a new directory.
        replaced: Option<TopicPartitionId>,
    },
    /// Makes the new name durable. Otherwise a power loss could undo the renaming, but not the
    /// deletion of some files.
    SyncRenamed {
        renamed: String,
    },
    DeleteRenamed,
    /// Gives the directory of a future replica the partition's name `to`; `SyncFuture` then makes
    /// that durable.
    RenameFuture {
        id: TopicPartitionId,
        to: String,
    },
    SyncFuture {
        id: TopicPartitionId,
        to: String,
    },
    /// The same for a future replica whose partition has no other log.
    PromoteFuture {
        id: TopicPartitionId,
        to: String,
    },
    SyncPromoted {
        id: TopicPartitionId,
        to: String,
    },
    /// Reads the free space for a DescribeLogDirs request.
    ReadSpace {
        request: u64,
    },
    WriteCleanShutdown,
}

/// How far the startup is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Scan {
    #[default]
    Reading,
    RemovingMarkers,
    Ready,
}

#[derive(Debug, Default)]
pub(super) struct Directory {
    /// With the number of the log directory.
    tasks: BTreeMap<Token, (usize, Task)>,
    /// Directories that no partition uses yet.
    pub(crate) unclaimed: BTreeMap<String, Content>,
    /// Directories in use. A partition of a deleted topic uses its directory until that is deleted.
    pub(crate) used: BTreeMap<String, TopicPartitionId>,
    /// The directories of future replicas that an earlier process left, with their topics.
    pub(crate) futures: BTreeMap<String, Uuid>,
    /// Partitions that a committed record removed from this broker before its registration, and
    /// that it has not got again.
    pub(crate) removed: BTreeSet<TopicPartitionId>,
    /// Directories that are being renamed.
    pub(crate) renaming: BTreeSet<String>,
    /// Directories that are being created for partitions that were removed meanwhile.
    pub(crate) abandoned: BTreeSet<String>,
    scan: Scan,
}

impl Directory {
    pub fn is_ready(&self) -> bool {
        self.scan == Scan::Ready
    }

    /// Whether the path is being renamed, or is in use by another partition, so that it will be
    /// free later.
    pub(crate) fn is_busy(&self, path: &str, id: TopicPartitionId) -> bool {
        self.used.get(path).is_some_and(|user| *user != id)
            || self.renaming.contains(path)
            || self.abandoned.contains(path)
    }

    pub(crate) fn is_writing_markers(&self) -> bool {
        self.tasks.values().any(|(_, task)| matches!(task, Task::WriteCleanShutdown))
    }
}

impl LogManager {
    /// Reads a log directory and its checkpoints.
    pub(super) fn scan_directory(&mut self, ctx: &mut Context<'_>, number: usize) {
        self.directory_task(ctx, IoOp::List { dir: path_in(number, "") }, Task::List);
        let clean = IoOp::ReadFile { path: path_in(number, CLEAN_SHUTDOWN_FILE) };
        self.directory_task(ctx, clean, Task::ReadCleanShutdown);
        for kind in CHECKPOINT_KINDS.into_iter().filter(|kind| *kind != CheckpointKind::Compaction)
        {
            let op = IoOp::ReadFile { path: path_in(number, kind.file()) };
            self.directory_task(ctx, op, Task::ReadCheckpoint(kind));
        }
    }

    pub(super) fn directory_task(&mut self, ctx: &mut Context<'_>, op: IoOp, task: Task) {
        let number = op.path().map_or(0, |path| split(path).0);
        let token = ctx.io.submit(op);
        ctx.claim_io(IoOwner::Replicas);
        self.directory.tasks.insert(token, (number, task));
    }

    /// The purpose of a completed operation, with the number of its log directory.
    pub fn take_task(&mut self, token: Token) -> Option<(usize, Task)> {
        self.directory.tasks.remove(&token)
    }

    /// Reads the free space of a log directory for a DescribeLogDirs request.
    pub fn read_space(&mut self, ctx: &mut Context<'_>, number: usize, request: u64) {
        let op = IoOp::Space { dir: path_in(number, "") };
        self.directory_task(ctx, op, Task::ReadSpace { request });
    }

    #[must_use]
    pub fn directory_task_done(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        number: usize,
        task: Task,
        result: IoResult,
    ) -> Option<MoveEvent> {
        match task {
            Task::CreateLogDirectory => self.read_identity(ctx, number),
            Task::ReadIdentity => self.identity_read(ctx, broker, number, &result),
            Task::ListUnformatted => {
                if let IoResult::Listed(entries) = result {
                    self.format_directory(ctx, broker, number, &entries);
                }
            }
            Task::Format { directory_id } => self.identified(ctx, number, directory_id),
            Task::List => {
                if let IoResult::Listed(entries) = result {
                    self.process_listing(ctx, number, entries);
                }
            }
            Task::ReadCleanShutdown => {
                if let IoResult::Data(data) = &result {
                    let epoch = parse_clean_shutdown(&String::from_utf8_lossy(data));
                    self.log_dirs[number].clean = true;
                    self.log_dirs[number].previous_broker_epoch = epoch.unwrap_or(-1);
                }
            }
            Task::ReadCheckpoint(kind) => {
                if let IoResult::Data(data) = &result {
                    match parse_offsets(&String::from_utf8_lossy(data)) {
                        Ok(offsets) => self.checkpoints[number].loaded[kind as usize] = offsets,
                        Err(error) => {
                            let file = self.shown(&path_in(number, kind.file()));
                            let line = format!("ignoring {file}: cannot parse it: {error}");
                            ctx.log_line(Severity::Warn, line);
                        }
                    }
                }
            }
            Task::ReadMetadata { dir } => {
                let topic_id = match &result {
                    IoResult::Data(data) => {
                        parse_partition_metadata(&String::from_utf8_lossy(data)).ok()
                    }
                    _ => None,
                };
                match topic_id {
                    Some(id) if is_future(&dir) => {
                        self.directory.futures.insert(dir, id);
                    }
                    Some(id) => {
                        self.directory.unclaimed.insert(dir.clone(), Content::Topic(id));
                        self.list_duplicates(ctx, &dir, id);
                    }
                    None => {
                        let op = IoOp::List { dir: dir.clone() };
                        self.directory_task(ctx, op, Task::ListUnidentified { dir });
                    }
                }
            }
            Task::ListUnidentified { dir } => {
                let IoResult::Listed(entries) = result else { return None };
                match content_without_id(&entries) {
                    Content::Empty if is_future(&dir) => self.delete_directory(ctx, dir),
                    _ if is_future(&dir) => {}
                    content => {
                        self.directory.unclaimed.insert(dir, content);
                    }
                }
            }
            Task::ListDuplicate { dir } => {
                let IoResult::Listed(entries) = result else { return None };
                if content_without_id(&entries) == Content::Empty {
                    cov_mark::hit!(duplicate_directory_without_a_log);
                    self.directory.unclaimed.insert(dir, Content::Empty);
                }
            }
            Task::DeleteCleanShutdown if broker.has(Defect::UnsyncedMarkerDeletion) => {}
            Task::DeleteCleanShutdown => {
                let op = IoOp::SyncDir { path: path_in(number, "") };
                self.directory_task(ctx, op, Task::SyncRoot);
            }
            Task::SyncRoot => {}
            Task::MakeDir { dir, .. } | Task::WriteMetadata { dir, .. }
                if self.directory.abandoned.remove(&dir) =>
            {
                if is_future(&dir) {
                    self.delete_directory(ctx, dir);
                    return Some(MoveEvent::Unblocked);
                }
                self.directory.unclaimed.insert(dir.clone(), Content::Empty);
                self.clear_directory(ctx, broker, &dir);
            }
            Task::MakeDir { id, dir } => {
                let path = format!("{dir}/{PARTITION_METADATA_FILE}");
                let data = Bytes::from(format_partition_metadata(id.topic_id).into_bytes());
                let op = IoOp::Replace { path, data };
                self.directory_task(ctx, op, Task::WriteMetadata { id, dir });
            }
            Task::WriteMetadata { id, dir } if is_future(&dir) => {
                open_future(ctx, broker, id, true)
            }
            Task::WriteMetadata { id, .. } => {
                if broker.partitions.get(&id).is_some_and(|p| p.stage == Stage::Opening) {
                    self.open_log(ctx, broker, id, true);
                }
            }
            Task::Rename { dir, renamed, why, replaced } => {
                self.directory.renaming.remove(&dir);
                if let Some(partition) = replaced.and_then(|id| broker.partitions.get_mut(&id)) {
                    broker.stages.change(partition, Stage::Waiting);
                }
                if why == RenamedDir::Deleted {
                    self.delete_renamed(ctx, renamed);
                }
                self.open_waiting(ctx, broker);
            }
            Task::SyncRenamed { renamed } => self.delete_directory(ctx, renamed),
            Task::DeleteRenamed | Task::ReadSpace { .. } => {}
            Task::RenameFuture { id, to } => {
                let op = IoOp::SyncDir { path: path_in(number, "") };
                self.directory_task(ctx, op, Task::SyncFuture { id, to });
            }
            Task::SyncFuture { id, to } => return Some(MoveEvent::Renamed { id, to }),
            Task::PromoteFuture { id, to } => {
                let op = IoOp::SyncDir { path: path_in(number, "") };
                self.directory_task(ctx, op, Task::SyncPromoted { id, to });
            }
            Task::SyncPromoted { id, to } => {
                self.directory.renaming.remove(&to);
                self.directory.unclaimed.insert(to, Content::Topic(id.topic_id));
                self.open_waiting(ctx, broker);
            }
            Task::WriteCleanShutdown => self.continue_shutdown(ctx, broker),
        }
        None
    }

    /// Deletes a directory that was renamed for its deletion, once its new name is durable.
    fn delete_renamed(&mut self, ctx: &mut Context<'_>, renamed: String) {
        let op = IoOp::SyncDir { path: path_in(split(&renamed).0, "") };
        self.directory_task(ctx, op, Task::SyncRenamed { renamed });
    }

    /// Deletes a directory whose name no partition can have.
    pub(super) fn delete_directory(&mut self, ctx: &mut Context<'_>, path: String) {
        self.directory_task(ctx, IoOp::DeleteDir { path }, Task::DeleteRenamed);
    }

    fn process_listing(&mut self, ctx: &mut Context<'_>, number: usize, entries: Vec<DirEntry>) {
        let compaction = CheckpointKind::Compaction;
        if entries.iter().any(|entry| entry.name == compaction.file()) {
            let op = IoOp::ReadFile { path: path_in(number, compaction.file()) };
            self.directory_task(ctx, op, Task::ReadCheckpoint(compaction));
        }
        for entry in entries.into_iter().filter(|entry| entry.is_dir) {
            let dir = path_in(number, &entry.name);
            let is_log = match parse_renamed_dir_name(&entry.name) {
                // The deletion of a partition was interrupted.
                Some(RenamedDir::Deleted) => {
                    cov_mark::hit!(deletion_of_a_replica_interrupted);
                    self.delete_renamed(ctx, dir.clone());
                    false
                }
                Some(RenamedDir::Stray) => {
                    let line = format!(
                        "{} was set aside earlier and is kept; delete it when you do not need its \
                         data",
                        self.shown(&dir)
                    );
                    ctx.log_line(Severity::Info, line);
                    false
                }
                Some(RenamedDir::Future) => true,
                None => parse_partition_dir_name(&entry.name)
                    .is_some_and(|(topic, _)| topic != CLUSTER_METADATA_TOPIC),
            };
            if is_log {
                let path = format!("{dir}/{PARTITION_METADATA_FILE}");
                self.directory_task(ctx, IoOp::ReadFile { path }, Task::ReadMetadata { dir });
            }
        }
    }

    /// If a log directory fails while a partition is created in it, another one gets the partition.
    /// What is left in the first one has the topic's id, but no log.
    fn list_duplicates(&mut self, ctx: &mut Context<'_>, dir: &str, topic_id: Uuid) {
        let paths = self.online_numbers().into_iter().map(|number| path_in(number, split(dir).1));
        let is_own =
            |path: &String| self.directory.unclaimed.get(path) == Some(&Content::Topic(topic_id));
        let found: Vec<String> = paths.filter(is_own).collect();
        if found.len() > 1 {
            for dir in found {
                self.directory_task(
                    ctx,
                    IoOp::List { dir: dir.clone() },
                    Task::ListDuplicate { dir },
                );
            }
        }
    }

    /// Deletes the clean shutdown markers once everything has been read at startup.
    pub fn finish_directory_scan(&mut self, ctx: &mut Context<'_>, broker: &mut Broker) {
        let is_needed = |(_, task): &(usize, Task)| !matches!(task, Task::DeleteRenamed);
        if self.directory.is_ready() || self.directory.tasks.values().any(is_needed) {
            return;
        }
        if self.directory.scan == Scan::RemovingMarkers {
            return self.directory_ready(ctx, broker);
        }
        self.directory.scan = Scan::RemovingMarkers;
        for number in self.online_numbers() {
            let op = IoOp::Delete { path: path_in(number, CLEAN_SHUTDOWN_FILE) };
            self.directory_task(ctx, op, Task::DeleteCleanShutdown);
        }
    }

    fn directory_ready(&mut self, ctx: &mut Context<'_>, broker: &mut Broker) {
        self.directory.scan = Scan::Ready;
        let partitions = self.directory.unclaimed.len();
        let online = self.online_numbers();
        let clean = online.iter().all(|number| self.log_dirs[*number].clean);
        let shutdown = match (clean, partitions) {
            (true, _) => "; the last shutdown was clean",
            // The first start, or nothing to recover.
            (false, 0) => "",
            (false, _) => "; the last shutdown was not clean",
        };
        ctx.log_line(
            Severity::Info,
            format!("found {partitions} partitions in the data directory{shutdown}"),
        );
        // As in Kafka, the last shutdown was clean only if it was in every directory.
        let mut epochs = online.iter().map(|number| self.log_dirs[*number].previous_broker_epoch);
        let epoch = epochs.next().filter(|first| epochs.all(|epoch| epoch == *first));
        let previous_broker_epoch = epoch.filter(|_| !self.has_offline_directory()).unwrap_or(-1);
        broker.events.push(ReplicaEvent::Started { previous_broker_epoch });
        self.open_waiting(ctx, broker);
    }

    /// Removes a partition that has no open log. It starts again if it was added meanwhile.
    pub fn forget_partition(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        id: TopicPartitionId,
    ) {
        if let Some(partition) = broker.partitions.remove(&id) {
            broker.stages.remove(&partition);
            self.release_directory(&partition.dir, id);
            if partition.is_hosted_again {
                let Partition { topic, image, log_config, min_insync_replicas, .. } = partition;
                let again = Partition::new(id, topic, image, log_config, min_insync_replicas);
                broker.stages.add(&again);
                broker.partitions.insert(id, again);
            }
        }
        broker.recheck_unopened(id);
        self.open_waiting(ctx, broker);
    }

    /// Frees the name of a directory, unless another partition uses it.
    pub fn release_directory(&mut self, dir: &str, id: TopicPartitionId) {
        if self.directory.used.get(dir) == Some(&id) {
            self.directory.used.remove(dir);
        }
    }

    #[cfg(test)]
    pub fn is_used(&self, dir: &str) -> bool {
        self.directory.used.contains_key(dir)
    }
}

pub(crate) fn is_tolerated(task: &Task, error: &IoError) -> bool {
    let may_be_missing = matches!(
        task,
        Task::ReadIdentity
            | Task::ReadCleanShutdown
            | Task::ReadCheckpoint(_)
            | Task::ReadMetadata { .. }
    );
    may_be_missing && error.kind == IoErrorKind::NotFound
}

/// Whether the directory is that of a future replica.
fn is_future(dir: &str) -> bool {
    parse_renamed_dir_name(split(dir).1) == Some(RenamedDir::Future)
}
