//! Partition directories that the metadata does not know: deleted if a committed record removed the
//! partition, otherwise set aside.
//!
//! A topic can be absent from the metadata although it was not deleted: the metadata may be
//! damaged, old, or those of another cluster. So absence alone never deletes data. As in Kafka
//! (`LogManager.isStrayKraftReplica`), such a directory is renamed to
//! `topic-partition.UNIQUEID-stray`. Unlike Kafka, which sets aside every unknown directory at a
//! start, this broker also learns of deletions that were committed while it was down, as long as
//! their records are in the metadata log. Stray directories are never deleted automatically.
//!
//! After a start, this broker learns of earlier metadata first: a partition may have been taken
//! from it and given back. So directories are cleared only when the metadata include the broker's
//! registration.

use std::collections::BTreeMap;

use log::directories::split;
use log::io::{DirEntry, IoOp};
use metadata::config::derived_uuid;
use metadata::image::TopicPartitionId;
use request::{Context, Severity};
use uuid::Uuid;
use wire::names::{RenamedDir, parse_partition_dir_name, renamed_dir_name};

use super::LogManager;
use super::directory::Task;
use crate::broker::Broker;
use crate::partition::Partition;

/// The content of a partition directory that no partition uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Topic(Uuid),
    /// No file but `partition.metadata`: the process ended while it created the directory.
    Empty,
    /// Files without a readable topic id.
    Unidentified,
}

/// Interprets a directory without a readable topic id.
pub(super) fn content_without_id(entries: &[DirEntry]) -> Content {
    let is_metadata = |entry: &DirEntry| entry.name.starts_with("partition.metadata");
    if entries.iter().all(is_metadata) { Content::Empty } else { Content::Unidentified }
}

impl LogManager {
    /// Remembers a removal until the directories found at the start have been compared with the
    /// metadata.
    pub fn note_removed(&mut self, broker: &Broker, id: TopicPartitionId) {
        if !broker.registered {
            self.directory.removed.insert(id);
        }
    }

    /// The partition is assigned to this broker, so an earlier removal no longer applies.
    pub fn note_hosted(&mut self, id: TopicPartitionId) {
        if self.directory.removed.remove(&id) {
            cov_mark::hit!(partition_given_back_before_the_registration);
        }
    }

    /// Has a directory deleted as soon as its creation has completed.
    pub fn abandon_directory(&mut self, dir: &str) {
        self.directory.abandoned.insert(dir.to_owned());
    }

    /// The directory has a closed log of this topic, which no partition uses.
    pub fn unclaim_directory(&mut self, dir: &str, topic_id: Uuid) {
        self.directory.unclaimed.insert(dir.to_owned(), Content::Topic(topic_id));
    }

    /// Deletes or sets aside the directories that belong to no partition in the metadata.
    pub fn clear_unknown_directories(&mut self, ctx: &mut Context<'_>, broker: &Broker) {
        if !self.directory.is_ready() || !broker.registered {
            return;
        }
        // A deleted topic and its successor have the same names.
        let mut hosted: BTreeMap<&str, Vec<&Partition>> = BTreeMap::new();
        for partition in broker.partitions.values() {
            hosted.entry(&partition.name).or_default().push(partition);
        }
        // A partition that has found its log in one log directory does not use its name in another
        // one.
        let is_unknown = |path: &&String| {
            let mut named = hosted.get(split(path).1).into_iter().flatten();
            named.all(|partition| partition.directory.is_some() && partition.dir != **path)
        };
        let unknown: Vec<String> =
            self.directory.unclaimed.keys().filter(is_unknown).cloned().collect();
        for dir in unknown {
            self.clear_directory(ctx, broker, &dir);
        }
        self.clear_unknown_futures(ctx, broker);
    }

    /// Deletes or sets aside a directory that its partition does not use. Its name is free when the
    /// renaming has completed.
    pub fn clear_directory(&mut self, ctx: &mut Context<'_>, broker: &Broker, dir: &str) {
        let Some(content) = self.directory.unclaimed.remove(dir) else { return };
        let name = split(dir).1;
        let partition = parse_partition_dir_name(name).map_or(0, |(_, partition)| partition);
        let is_removed =
            |topic_id| self.directory.removed.contains(&TopicPartitionId { topic_id, partition });
        let reason = match content {
            Content::Empty => "it is empty",
            Content::Topic(topic_id) if is_removed(topic_id) => {
                "the partition was deleted or reassigned"
            }
            Content::Topic(topic_id) => {
                let id = TopicPartitionId { topic_id, partition };
                let why = match broker.metadata.topic_name(topic_id) {
                    Some(_) if broker.partitions.contains_key(&id) => {
                        "the metadata names another log directory for this partition".to_owned()
                    }
                    Some(_) => "this broker is not a replica of the partition".to_owned(),
                    None => format!("the metadata has no topic with id {topic_id}"),
                };
                return self.set_aside(ctx, dir, &why);
            }
            Content::Unidentified => {
                return self.set_aside(ctx, dir, "it has no readable partition.metadata");
            }
        };
        ctx.log_line(Severity::Info, format!("deleting {}: {reason}", self.shown(dir)));
        self.rename(ctx, dir, RenamedDir::Deleted, None);
    }

    fn set_aside(&mut self, ctx: &mut Context<'_>, dir: &str, why: &str) {
        let renamed = self.rename(ctx, dir, RenamedDir::Stray, None);
        let (dir, renamed) = (self.shown(dir), self.shown(&renamed));
        ctx.log_line(
            Severity::Warn,
            format!(
                "{dir}: {why}; its data is set aside in {renamed}, which is kept until you delete \
                 it"
            ),
        );
    }

    /// Starts to rename a directory, and returns its new name. `replaced`: the offline partition
    /// that then starts with a new directory.
    pub(super) fn rename(
        &mut self,
        ctx: &mut Context<'_>,
        dir: &str,
        why: RenamedDir,
        replaced: Option<TopicPartitionId>,
    ) -> String {
        // Unique, because the same partition can be set aside more than once.
        let unique_id = derived_uuid(&format!("{dir}|{}|{}", ctx.now.wall_ms, ctx.now.mono_ns));
        let renamed = renamed_dir_name(dir, unique_id, why);
        self.directory.renaming.insert(dir.to_owned());
        let op = IoOp::Rename { from: dir.to_owned(), to: renamed.clone() };
        let (dir, renamed_to) = (dir.to_owned(), renamed.clone());
        self.directory_task(ctx, op, Task::Rename { dir, renamed: renamed_to, why, replaced });
        renamed
    }
}
