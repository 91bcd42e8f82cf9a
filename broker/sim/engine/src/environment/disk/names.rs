//! The directory tree: the current entries, and those that a power loss would keep.
//!
//! Guarantee: Linux's rules and errors for creating, renaming and removing names.

mod unsynced;

use rustc_hash::FxHashSet;
use std::collections::BTreeMap;
use std::sync::Arc;
use unsynced::Change;

/// The inode of the data directory, which always exists.
pub const ROOT: u64 = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry {
    File(u64),
    Directory(u64),
}

impl Entry {
    pub fn inode(self) -> u64 {
        match self {
            Entry::File(inode) | Entry::Directory(inode) => inode,
        }
    }

    fn is_directory(self) -> bool {
        matches!(self, Entry::Directory(_))
    }
}

/// A name in a directory, whether or not it exists.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryName {
    pub directory: u64,
    pub name: Arc<str>,
}

/// Why an operation fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageError {
    NotFound,
    NoSpace,
    Other(&'static str),
}

const NOT_A_DIRECTORY: StorageError = StorageError::Other("not a directory");
const IS_A_DIRECTORY: StorageError = StorageError::Other("is a directory");

#[derive(Clone, Debug, Default)]
struct Directory {
    live: BTreeMap<Arc<str>, Entry>,
    durable: BTreeMap<Arc<str>, Entry>,
}

#[derive(Clone, Debug)]
pub struct Names {
    directories: BTreeMap<u64, Arc<Directory>>,
    /// Changes that no directory sync has covered, oldest first.
    unsynced: Vec<Change>,
    next_inode: u64,
    /// Names removed since the last sweep.
    pub removed: u32,
}

impl Names {
    pub fn new() -> Names {
        Names {
            directories: BTreeMap::from([(ROOT, Arc::default())]),
            unsynced: Vec::new(),
            next_inode: ROOT + 1,
            removed: 0,
        }
    }

    pub fn entry(&self, path: &str) -> Result<Entry, StorageError> {
        let mut at = Entry::Directory(ROOT);
        for name in parts(path) {
            let Entry::Directory(directory) = at else { return Err(NOT_A_DIRECTORY) };
            at = self.at(directory, name).ok_or(StorageError::NotFound)?;
        }
        Ok(at)
    }

    pub fn file(&self, path: &str) -> Result<u64, StorageError> {
        match self.entry(path)? {
            Entry::File(inode) => Ok(inode),
            Entry::Directory(_) => Err(IS_A_DIRECTORY),
        }
    }

    pub fn directory(&self, path: &str) -> Result<u64, StorageError> {
        match self.entry(path)? {
            Entry::Directory(inode) => Ok(inode),
            Entry::File(_) => Err(NOT_A_DIRECTORY),
        }
    }

    /// Splits a path into an existing directory and a name in it.
    pub fn entry_name(&self, path: &str) -> Result<EntryName, StorageError> {
        let path = path.trim_end_matches('/');
        let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
        if name.is_empty() || name == "." {
            return Err(StorageError::Other("the path is the data directory itself"));
        }
        Ok(EntryName { directory: self.directory(parent)?, name: name.into() })
    }

    pub fn entry_at(&self, entry_name: &EntryName) -> Option<Entry> {
        self.at(entry_name.directory, &entry_name.name)
    }

    fn at(&self, directory: u64, name: &str) -> Option<Entry> {
        self.live(directory).get(name).copied()
    }

    pub fn live(&self, directory: u64) -> &BTreeMap<Arc<str>, Entry> {
        &self.directories[&directory].live
    }

    fn live_mut(&mut self, directory: u64) -> &mut BTreeMap<Arc<str>, Entry> {
        let found = self.directories.get_mut(&directory).expect("a directory that has a name");
        &mut Arc::make_mut(found).live
    }

    pub fn make_file(&mut self, entry_name: EntryName) -> u64 {
        let inode = self.new_inode();
        self.link(entry_name, Entry::File(inode));
        inode
    }

    /// Creates a directory and its missing parents. Their names are not durable yet.
    pub fn make_directories(&mut self, path: &str) -> Result<(), StorageError> {
        let mut at = ROOT;
        for name in parts(path) {
            at = match self.at(at, name) {
                Some(Entry::Directory(inode)) => inode,
                Some(Entry::File(_)) => return Err(NOT_A_DIRECTORY),
                None => {
                    let inode = self.new_inode();
                    self.directories.insert(inode, Arc::default());
                    let entry_name = EntryName { directory: at, name: name.into() };
                    self.link(entry_name, Entry::Directory(inode));
                    inode
                }
            };
        }
        Ok(())
    }

    fn new_inode(&mut self) -> u64 {
        self.next_inode += 1;
        self.next_inode
    }

    fn link(&mut self, at: EntryName, entry: Entry) {
        let before = self.live_mut(at.directory).insert(at.name.clone(), entry);
        assert!(before.is_none(), "{at:?} is taken");
        self.changed(Change::Link { at, entry });
    }

    fn unlink(&mut self, at: EntryName) {
        let entry = self.live_mut(at.directory).remove(&at.name).expect("the name exists");
        self.removed += 1;
        self.changed(Change::Unlink { at, entry });
    }

    pub fn delete_file(&mut self, path: &str) -> Result<(), StorageError> {
        self.file(path)?;
        let entry_name = self.entry_name(path)?;
        self.unlink(entry_name);
        Ok(())
    }

    /// Removes a directory and its content. `may` decides for each file and each empty directory
    /// whether it is removed.
    pub fn delete_directory(
        &mut self,
        path: &str,
        may: &mut impl FnMut() -> bool,
    ) -> Result<(), StorageError> {
        let inode = self.directory(path)?;
        let is_empty = self.delete_inside(inode, may);
        // The data directory itself is emptied and kept.
        if is_empty && inode != ROOT {
            let entry_name = self.entry_name(path)?;
            self.unlink(entry_name);
        }
        Ok(())
    }

    fn delete_inside(&mut self, directory: u64, may: &mut impl FnMut() -> bool) -> bool {
        let mut is_empty = true;
        for (name, entry) in self.live(directory).clone() {
            let goes = match entry {
                Entry::File(_) => may(),
                Entry::Directory(inode) => self.delete_inside(inode, may) && may(),
            };
            if goes {
                self.unlink(EntryName { directory, name });
            }
            is_empty &= goes;
        }
        is_empty
    }

    pub fn rename(&mut self, from: &str, to: &str) -> Result<(), StorageError> {
        let (from, to) = (self.entry_name(from)?, self.entry_name(to)?);
        let entry = self.entry_at(&from).ok_or(StorageError::NotFound)?;
        let replaced = self.entry_at(&to);
        if replaced == Some(entry) {
            return Ok(());
        }
        if let Entry::Directory(inode) = entry
            && self.is_inside(to.directory, inode)
        {
            return Err(StorageError::Other("cannot move a directory into itself"));
        }
        match replaced {
            Some(Entry::File(_)) if entry.is_directory() => return Err(NOT_A_DIRECTORY),
            Some(Entry::Directory(_)) if !entry.is_directory() => return Err(IS_A_DIRECTORY),
            Some(Entry::Directory(inode)) if !self.live(inode).is_empty() => {
                return Err(StorageError::Other("directory not empty"));
            }
            _ => {}
        }
        self.live_mut(from.directory).remove(&from.name);
        self.live_mut(to.directory).insert(to.name.clone(), entry);
        self.removed += u32::from(replaced.is_some());
        self.changed(Change::Move { from, to, entry, replaced });
        Ok(())
    }

    /// Whether `directory` is `above` or one of its descendants.
    fn is_inside(&self, directory: u64, above: u64) -> bool {
        let entered = |entry: &Entry| match entry {
            Entry::Directory(inode) => self.is_inside(directory, *inode),
            Entry::File(_) => false,
        };
        directory == above || self.live(above).values().any(entered)
    }

    /// Visits every file with its path, in order of the names.
    pub fn each_file(&self, visit: &mut impl FnMut(&str, u64)) {
        self.each_file_in(ROOT, &mut String::new(), visit);
    }

    fn each_file_in(&self, directory: u64, path: &mut String, visit: &mut impl FnMut(&str, u64)) {
        let above = path.len();
        for (name, entry) in self.live(directory) {
            if above > 0 {
                path.push('/');
            }
            path.push_str(name);
            match entry {
                Entry::File(inode) => visit(path, *inode),
                Entry::Directory(inode) => self.each_file_in(*inode, path, visit),
            }
            path.truncate(above);
        }
    }

    /// Removes directories that are unreachable, now and after a power loss. Returns all reachable
    /// inodes.
    pub fn sweep(&mut self) -> FxHashSet<u64> {
        let mut kept = FxHashSet::default();
        let mut found = vec![Entry::Directory(ROOT)];
        found.extend(self.unsynced.iter().flat_map(Change::leads_to));
        while let Some(entry) = found.pop() {
            if !kept.insert(entry.inode()) {
                continue;
            }
            if let Entry::Directory(inode) = entry
                && let Some(directory) = self.directories.get(&inode)
            {
                found.extend(directory.live.values().chain(directory.durable.values()));
            }
        }
        self.directories.retain(|inode, _| kept.contains(inode));
        self.removed = 0;
        kept
    }

    /// Returns how many unsynced changes survived, and how many did not.
    pub fn power_loss(&mut self, survives: &mut impl FnMut() -> bool) -> (u64, u64) {
        let counts = self.resolve_unsynced(survives);
        for directory in self.directories.values_mut() {
            let directory = Arc::make_mut(directory);
            directory.live = directory.durable.clone();
        }
        counts
    }
}

fn parts(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|part| !part.is_empty() && *part != ".")
}

#[cfg(test)]
mod tests;
