//! The log directories of this broker (KIP-112, KIP-858): their identities, the choice for a new
//! replica, and what happens when one fails.
//!
//! - A directory that fails takes its partitions offline until the next start. The heartbeats
//!   report it, and the controller elects other leaders. The broker stops if it was the directory
//!   of the metadata log, or the last one, or if a move to it was in its last step.
//! - A replica whose directory may be offline is not created again elsewhere, because its records
//!   would be missing there (KAFKA-16234). Nor is a log in another directory used, which a move may
//!   have left.
//! - An empty directory is formatted; one of another node or cluster stops the broker, and nothing
//!   in it is changed.

use std::collections::BTreeMap;

use log::checkpoint::{
    META_PROPERTIES_FILE, MetaProperties, format_meta_properties, parse_meta_properties,
};
use log::directories::{path_in, split};
use log::io::{DirEntry, IoOp, IoResult};
use metadata::config::{NodeConfig, derived_uuid};
use metadata::image::{TopicPartitionId, is_reserved_directory};
use request::{Context, Severity};
use uuid::Uuid;
use wire::names::parse_partition_dir_name;

use super::LogManager;
use super::directory::Task;
use crate::broker::Broker;
use crate::events::ReplicaEvent;
use crate::partition::Partition;

/// One log directory. Its number is its index among all of them.
#[derive(Debug, Default)]
pub(crate) struct LogDirectory {
    /// As clients name it.
    pub path: String,
    /// The directory of the metadata log may have nothing else.
    pub has_partitions: bool,
    pub is_online: bool,
    /// `None`: not read yet.
    pub id: Option<Uuid>,
    /// The last shutdown closed its logs cleanly.
    pub clean: bool,
    /// As the marker of that shutdown says; -1: none.
    pub previous_broker_epoch: i64,
}

/// The directories that AlterReplicaLogDirs chose for replicas that this broker does not have yet,
/// by topic name and partition.
pub(super) type PreferredDirectories = BTreeMap<(String, i32), usize>;

impl LogDirectory {
    pub fn is_usable(&self) -> bool {
        self.is_online && self.has_partitions
    }
}

impl LogManager {
    pub fn online_directories(&self) -> Vec<Uuid> {
        let online = self.log_dirs.iter().filter(|dir| dir.is_usable());
        let mut ids: Vec<Uuid> = online.filter_map(|dir| dir.id).collect();
        ids.sort_unstable();
        ids
    }

    pub fn cordoned_directories(&self, config: &NodeConfig) -> Vec<Uuid> {
        let cordoned =
            self.log_dirs.iter().filter(|dir| dir.is_usable() && config.is_cordoned(&dir.path));
        cordoned.filter_map(|dir| dir.id).collect()
    }

    /// The numbers of the directories that are online and have partitions.
    pub fn online_numbers(&self) -> Vec<usize> {
        (0..self.log_dirs.len()).filter(|number| self.log_dirs[*number].is_usable()).collect()
    }

    pub fn has_offline_directory(&self) -> bool {
        self.log_dirs.iter().any(|dir| !dir.is_online)
    }

    pub fn is_in_offline_directory(&self, partition: &Partition) -> bool {
        partition.directory.is_some_and(|number| !self.log_dirs[number].is_online)
    }

    /// A path as the broker's log names it: those in the first directory without that directory.
    pub(super) fn shown(&self, path: &str) -> String {
        match split(path) {
            (0, path) => path.to_owned(),
            (number, path) => format!("{}/{path}", self.log_dirs[number].path),
        }
    }

    pub(super) fn read_identity(&mut self, ctx: &mut Context<'_>, number: usize) {
        let op = IoOp::ReadFile { path: path_in(number, META_PROPERTIES_FILE) };
        self.directory_task(ctx, op, Task::ReadIdentity);
    }

    pub(super) fn identity_read(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &Broker,
        number: usize,
        result: &IoResult,
    ) {
        let IoResult::Data(data) = result else {
            let op = IoOp::List { dir: path_in(number, "") };
            return self.directory_task(ctx, op, Task::ListUnformatted);
        };
        let path = format!("{}/{META_PROPERTIES_FILE}", self.log_dirs[number].path);
        match parse_meta_properties(&String::from_utf8_lossy(data)) {
            Err(error) => ctx.fatal(format!(
                "cannot parse {path}: {error}; restore the file, or remove the directory from \
                 log.dirs"
            )),
            Ok(meta) if (&meta.cluster_id, meta.node_id) != (&self.cluster_id, broker.node_id) => {
                ctx.fatal(format!(
                    "{path}: the directory belongs to node {} of cluster {}, \
                     and not to node {} of cluster {}; correct log.dirs",
                    meta.node_id, meta.cluster_id, broker.node_id, self.cluster_id
                ));
            }
            Ok(meta) => self.identified(ctx, number, meta.directory_id),
        }
    }

    /// Formats a directory without `meta.properties`, unless it has partitions.
    pub(super) fn format_directory(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &Broker,
        number: usize,
        entries: &[DirEntry],
    ) {
        let path = &self.log_dirs[number].path;
        let is_partition = |entry: &&DirEntry| parse_partition_dir_name(&entry.name).is_some();
        if let Some(entry) = entries.iter().find(is_partition) {
            return ctx.fatal(format!(
                "the directory {path} contains {} but no {META_PROPERTIES_FILE}, so its cluster \
                 and node are unknown; restore that file, or remove the directory from log.dirs",
                entry.name
            ));
        }
        let (now, node_id) = (ctx.now, broker.node_id);
        let cluster_id = self.cluster_id.clone();
        let directory_id = derived_uuid(&format!(
            "directory|{cluster_id}|{node_id}|{number}|{}|{}",
            now.wall_ms, now.mono_ns
        ));
        ctx.log_line(Severity::Info, format!("formatting the log directory {path}"));
        let meta = MetaProperties { cluster_id, node_id, directory_id };
        let data = format_meta_properties(&meta).into();
        let op = IoOp::Replace { path: path_in(number, META_PROPERTIES_FILE), data };
        self.directory_task(ctx, op, Task::Format { directory_id });
    }

    pub(super) fn identified(&mut self, ctx: &mut Context<'_>, number: usize, id: Uuid) {
        self.log_dirs[number].id = Some(id);
        self.scan_directory(ctx, number);
    }

    /// The online directory that the metadata names for a replica.
    fn assigned_number(&self, broker: &Broker, partition: &Partition) -> Option<usize> {
        let assigned = partition.image.directory(broker.node_id)?;
        self.online_numbers().into_iter().find(|at| self.log_dirs[*at].id == Some(assigned))
    }

    /// Whether the metadata names a directory for the replica that may be one of those that are
    /// offline. Their ids can be unknown.
    pub(super) fn may_be_in_offline_directory(
        &self,
        broker: &Broker,
        partition: &Partition,
    ) -> bool {
        let assigned = partition.image.directory(broker.node_id);
        self.has_offline_directory()
            && assigned.is_some_and(|id| !is_reserved_directory(id))
            && self.assigned_number(broker, partition).is_none()
    }

    /// The directory in which to create a replica that this broker does not have.
    pub(super) fn directory_for_new(
        &mut self,
        broker: &Broker,
        config: &NodeConfig,
        id: TopicPartitionId,
    ) -> Option<usize> {
        let partition = broker.partitions.get(&id)?;
        let (online, assigned_number) =
            (self.online_numbers(), self.assigned_number(broker, partition));
        let preferred = self.preferred_dirs.remove(&(partition.topic.to_string(), id.partition));
        let is_cordoned = |number: &usize| config.is_cordoned(&self.log_dirs[*number].path);
        let preferred = preferred.filter(|number| online.contains(number) && !is_cordoned(number));
        preferred.or(assigned_number).or_else(|| match online[..] {
            [number] => Some(number),
            // An administrator can assign a replica to a broker whose directories are all cordoned.
            _ => online
                .into_iter()
                .min_by_key(|number| (is_cordoned(number), self.replicas_in(broker, *number))),
        })
    }

    /// Chooses the directory for a replica that this broker does not have yet.
    pub fn prefer_directory(&mut self, topic: &str, index: i32, number: usize) {
        self.preferred_dirs.insert((topic.to_owned(), index), number);
    }

    /// Counts those that move there, too, as Kafka does.
    fn replicas_in(&self, broker: &Broker, number: usize) -> usize {
        let is_here = |partition: &Partition| {
            let future = partition.future.as_ref().map(|future| future.directory);
            usize::from(partition.directory == Some(number)) + usize::from(future == Some(number))
        };
        let unclaimed = self.directory.unclaimed.keys().filter(|path| split(path).0 == number);
        broker.partitions.values().map(is_here).sum::<usize>() + unclaimed.count()
    }

    /// Returns the partitions with a current or future replica in the failed directory. `None`: it
    /// was offline already, or the broker stops.
    pub fn set_offline(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        number: usize,
        message: &str,
    ) -> Option<Vec<TopicPartitionId>> {
        if !self.log_dirs[number].is_online {
            return None;
        }
        let others = self.online_numbers().into_iter().filter(|other| *other != number).count();
        // The next start would use that copy, so the current log must not get further records.
        let ends_move =
            broker.partitions.values().any(|partition| partition.is_being_renamed_in(number));
        if ends_move && number != 0 {
            cov_mark::hit!(directory_fails_at_the_end_of_a_move);
        }
        if number == 0 || others == 0 || ends_move {
            ctx.fatal(format!("{message}; check the disk under log.dirs and restart the broker"));
            return None;
        }
        self.log_dirs[number].is_online = false;
        let path = &self.log_dirs[number].path;
        ctx.log_line(
            Severity::Error,
            format!(
                "{message}; the log directory {path} is offline until the next start: \
                 check its disk, or remove it from log.dirs"
            ),
        );
        if let Some(id) = self.log_dirs[number].id {
            broker.events.push(ReplicaEvent::DirectoryFailed { id });
        }
        let is_here = |partition: &&Partition| {
            let future = partition.future.as_ref().map(|future| future.directory);
            partition.directory == Some(number) || future == Some(number)
        };
        Some(broker.partitions.values().filter(is_here).map(|partition| partition.id).collect())
    }
}
