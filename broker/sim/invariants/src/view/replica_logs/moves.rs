//! Replicas that move between the log directories of their node.
//!
//! A log is known by the name of its directory. At the end of a move, two log directories have one
//! with this name for a while. The copy of the log then follows the new one, and what happens to
//! the old one is ignored. Two log directories also have the same name if a topic is created again
//! while one of them is offline.

use super::{Entry, LogId, Pending, ReplicaLogs};
use log::directories::split;
use rustc_hash::{FxHashMap, FxHashSet};

/// Node and interned name.
type Replica = (u16, usize);

#[derive(Default)]
pub(super) struct Moves {
    /// The number of the log directory in which each replica was last opened, or to which it has
    /// moved.
    homes: FxHashMap<Replica, usize>,
    /// The log of a future replica is being renamed, or was when its process ended.
    renaming: FxHashSet<Replica>,
    /// The log directory of a replaced log that is not deleted yet.
    replaced: FxHashMap<Replica, usize>,
    /// The log that was last opened with each name.
    owners: FxHashMap<Replica, LogId>,
    /// By node: the batches of logs whose name another topic has taken in another log directory.
    displaced: FxHashMap<(u16, LogId), Vec<Entry>>,
}

/// Whether this renaming gives a future replica the name of its partition.
pub fn is_end_of_move(from: &str, to: &str) -> bool {
    from.ends_with("-future") && to.ends_with(|last: char| last.is_ascii_digit())
}

impl Moves {
    fn opened(&mut self, replica: Replica, directory: usize) {
        self.homes.insert(replica, directory);
        self.renaming.remove(&replica);
    }

    pub fn process_ended(&mut self, node: u16) {
        self.replaced.retain(|(owner, _), _| *owner != node);
    }

    /// The directory of a replica was removed from this log directory. Returns whether it had its
    /// log.
    pub fn removed(&mut self, replica: Replica, directory: usize) -> bool {
        if self.replaced.get(&replica) == Some(&directory) {
            self.replaced.remove(&replica);
        }
        let is_home = self.homes.get(&replica).is_none_or(|home| *home == directory);
        if !self.renaming.contains(&replica) {
            return is_home;
        }
        if is_home {
            // The replica was deleted during the renaming, which therefore replaces no log.
            cov_mark::hit!(replica_deleted_while_its_move_ends);
            self.homes.remove(&replica);
        }
        false
    }
}

impl ReplicaLogs {
    /// The interned name of the directory with this path. `None`: its log was replaced.
    pub(super) fn dir_at(&mut self, node: u16, path: &str) -> Option<usize> {
        let (directory, name) = split(path);
        let dir = self.dir_number(name);
        (self.moves.replaced.get(&(node, dir)) != Some(&directory)).then_some(dir)
    }

    /// The node has opened this log. Its copy may be that of another topic with the same name,
    /// whose files are still there.
    pub(super) fn take_name(&mut self, replica: Replica, id: LogId, directory: usize) {
        let (node, copy) = (replica.0, self.copies.entry(replica).or_default());
        let is_elsewhere = self.moves.homes.get(&replica).is_some_and(|home| *home != directory);
        if let Some(former) = self.moves.owners.insert(replica, id)
            && former != id
            && is_elsewhere
        {
            let batches = copy.entries.drain(..).chain(copy.possible.drain(..));
            self.moves.displaced.insert((node, former), batches.collect());
        }
        if self.moves.displaced.get(&(node, id)).is_some_and(|batches| !batches.is_empty()) {
            cov_mark::hit!(displaced_log_opened_again);
        }
        copy.possible.extend(self.moves.displaced.remove(&(node, id)).unwrap_or_default());
        self.moves.opened(replica, directory);
    }

    /// The node is about to give a future replica the name of its partition.
    pub(super) fn begin_replacement(&mut self, node: u16, from: &str, to: &str) -> Pending {
        let (future, (directory, name)) = (self.dir_number(split(from).1), split(to));
        let dir = self.dir_number(name);
        self.moves.renaming.insert((node, dir));
        // It may have batches that retention or compaction has removed from the current log.
        let copied = self.copies.remove(&(node, future)).unwrap_or_default();
        let possible = &mut self.copies.entry((node, dir)).or_default().possible;
        possible.extend(copied.entries.into_iter().chain(copied.possible).chain(copied.deleted));
        Pending::Replace { future, dir, directory }
    }

    /// The files of the future replica are now those of the log.
    pub(super) fn replace(&mut self, node: u16, future: usize, dir: usize, directory: usize) {
        let replica = (node, dir);
        self.moves.replaced.extend(self.moves.homes.get(&replica).map(|home| (replica, *home)));
        self.moves.opened(replica, directory);
        self.outputs.remove(&replica);
        self.pending.retain(|(owner, _), pending| (*owner, pending.dir()) != (node, Some(dir)));
        self.files.retain(|(owner, _), (file_dir, _)| (*owner, *file_dir) != replica);
        let files = self
            .files
            .iter_mut()
            .filter(|((owner, _), (file_dir, _))| (*owner, *file_dir) == (node, future));
        files.for_each(|(_, (file_dir, _))| *file_dir = dir);
    }
}
