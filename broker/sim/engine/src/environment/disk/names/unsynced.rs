//! Unsynced changes of directory entries, and which of them survive a power loss.
//!
//! Guarantee: each change survives as a whole or not at all, and only together with those that it
//! depends on: earlier changes of the same names; for a removed directory, the removal of its
//! content; for a directory moved to another parent, earlier such moves, because the tree could
//! have loops otherwise. Any such subset may survive: the contract guarantees no order between
//! names. Syncing a directory makes all changes in it durable, with their dependencies, and no
//! others.

use super::{Directory, Entry, EntryName, Names};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Beyond this number the older half becomes durable, as a journal is written eventually.
const UNSYNCED_MAX: usize = 256;

#[derive(Clone, Debug)]
pub enum Change {
    Link { at: EntryName, entry: Entry },
    Unlink { at: EntryName, entry: Entry },
    Move { from: EntryName, to: EntryName, entry: Entry, replaced: Option<Entry> },
}

impl Change {
    fn entry_names(&self) -> impl Iterator<Item = &EntryName> {
        let (first, second) = match self {
            Change::Link { at, .. } | Change::Unlink { at, .. } => (at, None),
            Change::Move { from, to, .. } => (from, Some(to)),
        };
        std::iter::once(first).chain(second)
    }

    /// The directory that this change removed, which therefore must be empty.
    fn emptied(&self) -> Option<u64> {
        match self {
            Change::Unlink { entry: Entry::Directory(inode), .. }
            | Change::Move { replaced: Some(Entry::Directory(inode)), .. } => Some(*inode),
            _ => None,
        }
    }

    fn moves_between_directories(&self) -> bool {
        match self {
            Change::Move { from, to, entry, .. } => {
                entry.is_directory() && from.directory != to.directory
            }
            _ => false,
        }
    }

    pub fn leads_to(&self) -> impl Iterator<Item = Entry> {
        let (entry, replaced) = match self {
            Change::Link { entry, .. } | Change::Unlink { entry, .. } => (*entry, None),
            Change::Move { entry, replaced, .. } => (*entry, *replaced),
        };
        let directories =
            self.entry_names().map(|entry_name| Entry::Directory(entry_name.directory));
        directories.chain(std::iter::once(entry)).chain(replaced)
    }
}

/// Summarises some changes, to find changes that depend on them or that they depend on.
#[derive(Default)]
struct Dependencies {
    entry_names: BTreeSet<EntryName>,
    directories: BTreeSet<u64>,
    emptied: BTreeSet<u64>,
    moves_between_directories: bool,
}

impl Dependencies {
    fn add(&mut self, change: &Change) {
        for entry_name in change.entry_names() {
            self.directories.insert(entry_name.directory);
            self.entry_names.insert(entry_name.clone());
        }
        self.emptied.extend(change.emptied());
        self.moves_between_directories |= change.moves_between_directories();
    }

    fn overlaps(&self, change: &Change) -> bool {
        change.entry_names().any(|entry_name| self.entry_names.contains(entry_name))
            || (self.moves_between_directories && change.moves_between_directories())
    }

    /// Whether a later change depends on one of these.
    fn block(&self, later: &Change) -> bool {
        self.overlaps(later)
            || later.emptied().is_some_and(|inode| self.directories.contains(&inode))
    }

    /// Whether one of these depends on an earlier change.
    fn depend_on(&self, earlier: &Change) -> bool {
        self.overlaps(earlier)
            || earlier.entry_names().any(|entry_name| self.emptied.contains(&entry_name.directory))
    }
}

impl Names {
    pub(super) fn changed(&mut self, change: Change) {
        if self.unsynced.len() == UNSYNCED_MAX {
            for change in self.unsynced.drain(..UNSYNCED_MAX / 2).collect::<Vec<_>>() {
                self.make_durable(change);
            }
        }
        self.unsynced.push(change);
    }

    /// Makes all changes in a directory durable.
    pub fn sync(&mut self, directory: u64) {
        self.sync_where(|change| {
            change.entry_names().any(|entry_name| entry_name.directory == directory)
        });
    }

    /// Makes all changes of one name durable.
    pub fn sync_name(&mut self, wanted: &EntryName) {
        self.sync_where(|change| change.entry_names().any(|entry_name| entry_name == wanted));
    }

    fn sync_where(&mut self, wanted: impl Fn(&Change) -> bool) {
        // From the last to the first, because a change depends on earlier ones.
        let mut dependencies = Dependencies::default();
        let mut covered = Vec::new();
        for (index, change) in self.unsynced.iter().enumerate().rev() {
            if wanted(change) || dependencies.depend_on(change) {
                dependencies.add(change);
                covered.push(index);
            }
        }
        if covered.is_empty() {
            return;
        }
        for (index, change) in std::mem::take(&mut self.unsynced).into_iter().enumerate() {
            if covered.last() == Some(&index) {
                covered.pop();
                self.make_durable(change);
            } else {
                self.unsynced.push(change);
            }
        }
    }

    /// Draws for each change whether it survives. Returns how many did and did not.
    pub(super) fn resolve_unsynced(&mut self, survives: &mut impl FnMut() -> bool) -> (u64, u64) {
        let mut lost = Dependencies::default();
        let mut counts = (0, 0);
        for change in std::mem::take(&mut self.unsynced) {
            if !lost.block(&change) && survives() {
                self.make_durable(change);
                counts.0 += 1;
            } else {
                lost.add(&change);
                counts.1 += 1;
            }
        }
        counts
    }

    fn make_durable(&mut self, change: Change) {
        match change {
            Change::Link { at, entry } => {
                self.durable_mut(at.directory).insert(at.name, entry);
            }
            Change::Unlink { at, .. } => {
                self.durable_mut(at.directory).remove(&at.name);
            }
            Change::Move { from, to, entry, .. } => {
                self.durable_mut(from.directory).remove(&from.name);
                self.durable_mut(to.directory).insert(to.name, entry);
            }
        }
    }

    fn durable_mut(&mut self, directory: u64) -> &mut std::collections::BTreeMap<Arc<str>, Entry> {
        let found: &mut Arc<Directory> =
            self.directories.get_mut(&directory).expect("the changed directory exists");
        &mut Arc::make_mut(found).durable
    }
}
