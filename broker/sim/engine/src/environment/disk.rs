//! A simulated disk with its kernel: completes storage operations after a delay, and loses unsynced
//! data on a power loss.
//!
//! Guarantees exactly what [`log::io`] requires, and no more: operations on one file complete in
//! order, all others in any order. A kill keeps the page cache and leaves any part of the pending
//! operations. A power loss keeps what `Sync`, `SyncDir`, `CreateDir` and `Replace` made durable,
//! and a random part of the rest: sectors (`file`) and directory entries (`names`).
//!
//! Stricter than the contract, as all known file systems are: a rename survives as a whole or not
//! at all, and a durable name always refers to a file that exists. Not simulated: writeback before
//! a power loss (drawn at the loss instead), permissions, links, torn reads.

mod content;
mod file;
mod interrupted;
mod names;
mod perform;
mod queue;

use bytes::Bytes;
use file::{File, PowerLossModel};
use log::io::{FileId, IoOp, IoResult, Token};
use model::random::Random;
use names::{Entry, Names};
use queue::Queue;
use rustc_hash::FxHashMap;
use scenario::FailingOp;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Unreachable files are removed after this many deleted names.
const SWEEP_AFTER: u32 = 64;

/// The disk and its page cache. Copies share all data until one changes.
#[derive(Clone, Debug)]
struct State {
    names: Names,
    files: BTreeMap<u64, Arc<File>>,
}

impl State {
    fn empty() -> State {
        State { names: Names::new(), files: BTreeMap::new() }
    }
}

/// The state of a disk at one moment, page cache included.
#[derive(Clone, Debug)]
pub struct Snapshot(State);

#[derive(Debug)]
struct OpenFile {
    inode: u64,
    path: String,
    failed: bool,
}

/// Draws what crashes and failed operations leave behind.
#[derive(Debug)]
struct CrashOutcomes {
    random: Random,
}

impl CrashOutcomes {
    /// How many bytes of a failed write were written; often none.
    fn prefix(&mut self, len: u64) -> u64 {
        match self.random.below(3) {
            0 => 0,
            _ => self.random.below(len + 1),
        }
    }
}

/// Counters since the disk was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    pub ops: u64,
    pub bytes_written: u64,
    pub syncs: u64,
    /// Operations that took up to `stall_ms_max` longer.
    pub stalls: u64,
    pub writes_failed: u64,
    pub reads_failed: u64,
    pub syncs_failed: u64,
    pub no_space: u64,
    /// Partial writes after a kill, and files that kept some unsynced sectors and lost others in a
    /// power loss.
    pub torn_writes: u64,
    pub sectors_kept: u64,
    pub sectors_lost: u64,
    /// Bytes by which power losses shortened files.
    pub bytes_cut: u64,
    pub names_kept: u64,
    pub names_lost: u64,
    pub bits_rotted: u64,
}

#[derive(Debug)]
pub struct Disk {
    model: PowerLossModel,
    queue: Queue,
    crashes: CrashOutcomes,
    state: State,
    open: FxHashMap<FileId, OpenFile>,
    /// How many of the next operations fail, by [`FailingOp`].
    failing: [u32; 3],
    full: bool,
    stats: Stats,
}

impl Disk {
    pub fn new(settings: scenario::Disk, mut random: Random) -> Disk {
        let sector_bytes = settings.sector_bytes;
        let is_sector = sector_bytes.is_power_of_two() && (64..=4096).contains(&sector_bytes);
        assert!(is_sector, "a sector has 512 or 4096 bytes, not {sector_bytes}");
        let crashes = CrashOutcomes { random: Random::new(random.next(), "fate") };
        Disk {
            model: PowerLossModel {
                survives_percent: settings.unsynced_survives_percent,
                sector_bytes,
            },
            queue: Queue::new(settings, Random::new(random.next(), "delays")),
            crashes,
            state: State::empty(),
            open: FxHashMap::default(),
            failing: [0; 3],
            full: false,
            stats: Stats::default(),
        }
    }

    pub fn submit(&mut self, now_ns: u64, token: Token, op: IoOp) {
        self.queue.push(now_ns, token, op);
    }

    /// When the next operation completes.
    pub fn next_ns(&self) -> Option<u64> {
        self.queue.next_ns()
    }

    /// Performs all operations that are due by `now_ns`, and returns their results in order of
    /// completion.
    pub fn advance(&mut self, now_ns: u64, out: &mut Vec<(Token, IoResult)>) {
        while let Some((token, op)) = self.queue.pop(now_ns) {
            self.stats.ops += 1;
            out.push((token, self.perform(op)));
        }
    }

    /// The number of pending operations.
    #[cfg(test)]
    pub(crate) fn in_process_ops(&self) -> usize {
        self.queue.len()
    }

    /// The process was killed. The kernel closes its files and keeps their pages.
    pub fn kill(&mut self) {
        self.interrupt_pending();
        self.sweep();
    }

    /// The machine loses power; includes [`Disk::kill`].
    pub(crate) fn power_loss(&mut self) {
        self.kill();
        let Disk { model, crashes, state, stats, .. } = self;
        let (kept, lost) = state.names.power_loss(&mut || model.survives(&mut crashes.random));
        stats.names_kept += kept;
        stats.names_lost += lost;
        self.sweep();
        let Disk { model, crashes, state, stats, .. } = self;
        for file in state.files.values_mut().filter(|file| file.is_unsynced()) {
            let effect = Arc::make_mut(file).power_loss(*model, &mut crashes.random);
            stats.sectors_kept += effect.sectors_kept;
            stats.sectors_lost += effect.sectors_lost;
            stats.bytes_cut += effect.bytes_cut;
            stats.torn_writes += u64::from(effect.sectors_kept > 0 && effect.sectors_lost > 0);
        }
    }

    /// Empties the disk. No process may be using it.
    pub(crate) fn wipe(&mut self) {
        self.assert_unused();
        self.state = State::empty();
    }

    pub(crate) fn snapshot(&self) -> Snapshot {
        Snapshot(self.state.clone())
    }

    /// Restores a snapshot, including what was unsynced then. No process may be using the disk.
    pub(crate) fn restore(&mut self, snapshot: &Snapshot) {
        self.assert_unused();
        self.state = snapshot.0.clone();
        self.sweep();
    }

    fn assert_unused(&self) {
        assert!(self.open.is_empty() && self.queue.len() == 0, "a process is using this disk");
    }

    /// Makes the next operation of a kind fail. A failed sync drops the dirty pages of its file.
    pub(crate) fn fail_next(&mut self, op: FailingOp) {
        self.failing[op as usize] += 1;
    }

    /// Whether an error of [`Disk::fail_next`] still waits for its operation.
    pub(crate) fn will_fail(&self, op: FailingOp) -> bool {
        self.failing[op as usize] > 0
    }

    /// Sets whether the disk is full: then no file can be created or grow.
    pub(crate) fn set_full(&mut self, full: bool) {
        self.full = full;
    }

    /// Whether an error is pending that the process has not got yet.
    pub(crate) fn is_failing(&self) -> bool {
        self.full || self.failing.iter().any(|count| *count > 0)
    }

    /// Makes new operations this many times slower. `None`: normal speed, also for pending
    /// operations.
    pub(crate) fn slow(&mut self, now_ns: u64, factor: Option<u32>) {
        self.queue.slow(now_ns, factor);
    }

    /// Ends all faults and random stalls. Damaged data stays damaged.
    pub(crate) fn heal(&mut self, now_ns: u64) {
        self.queue.heal(now_ns);
        self.failing = [0; 3];
        self.full = false;
    }

    /// Performs an operation on a path at once, as an operator does while no process uses the disk.
    /// Injected errors do not affect it.
    pub(crate) fn operate(&mut self, op: IoOp) {
        self.assert_unused();
        let failing = std::mem::take(&mut self.failing);
        let full = std::mem::take(&mut self.full);
        let result = self.perform(op);
        assert!(!matches!(result, IoResult::Failed(_)), "{result:?}");
        (self.failing, self.full) = (failing, full);
    }

    /// Flips one bit of a `.log` file, in a synced page without newer writes. Never in the leader
    /// epoch of a batch: no checksum of Kafka covers it, so that the broker could not detect the
    /// change. Returns path and position, or `None` without such a page.
    pub(crate) fn rot(&mut self, random: &mut Random) -> Option<(String, u64)> {
        let mut pages: Vec<(u64, u32)> = Vec::new();
        let mut paths: Vec<(u64, String)> = Vec::new();
        self.state.names.each_file(&mut |path, inode| {
            if path.ends_with(".log") {
                pages.extend(self.state.files[&inode].clean_pages().map(|page| (inode, page)));
                paths.push((inode, path.to_owned()));
            }
        });
        if pages.is_empty() {
            return None;
        }
        let (inode, page) = pages[random.below(pages.len() as u64) as usize];
        let file = self.file_mut(inode);
        let start = u64::from(page) * content::PAGE_BYTES as u64;
        let drawn = start + random.below((file.len() - start).min(content::PAGE_BYTES as u64));
        let at = match is_in_leader_epoch(&file.cached().read(0, drawn), drawn) {
            // Use the field behind it, or, at the end of a page, the one before it.
            true if (drawn + 4) / content::PAGE_BYTES as u64 == u64::from(page) => drawn + 4,
            true => drawn - 4,
            false => drawn,
        };
        file.rot(at, random.below(8) as u8);
        self.stats.bits_rotted += 1;
        paths.into_iter().find(|(number, _)| *number == inode).map(|(_, path)| (path, at))
    }

    /// The content of a file as a reader sees it now.
    pub fn content(&self, path: &str) -> Option<Bytes> {
        Some(self.named_file(path)?.cached().read(0, u64::MAX))
    }

    /// The durable content of a file, whether or not its name is durable.
    #[cfg(test)]
    pub(crate) fn durable_content(&self, path: &str) -> Option<Bytes> {
        Some(self.named_file(path)?.durable().read(0, u64::MAX))
    }

    fn named_file(&self, path: &str) -> Option<&File> {
        match self.state.names.entry(path).ok()? {
            Entry::File(inode) => Some(&self.state.files[&inode]),
            Entry::Directory(_) => None,
        }
    }

    /// The paths of all files, in order within each directory.
    pub fn paths(&self) -> Vec<String> {
        let mut paths = Vec::new();
        self.state.names.each_file(&mut |path, _| paths.push(path.to_owned()));
        paths
    }

    /// The number of unsynced bytes in files that have a name.
    #[cfg(test)]
    pub(crate) fn unsynced_bytes(&self) -> u64 {
        let mut sum = 0;
        self.state.names.each_file(&mut |_, inode| {
            sum += self.state.files[&inode].unsynced_bytes();
        });
        sum
    }

    pub(crate) fn stats(&self) -> Stats {
        Stats { stalls: self.queue.stalls, ..self.stats }
    }

    fn sweep_if_due(&mut self) {
        if self.state.names.removed >= SWEEP_AFTER {
            self.sweep();
        }
    }

    /// Removes files and directories that are not open and that no name refers to, now or after a
    /// power loss.
    fn sweep(&mut self) {
        let mut kept = self.state.names.sweep();
        kept.extend(self.open.values().map(|open| open.inode));
        self.state.files.retain(|inode, _| kept.contains(inode));
    }
}

/// Whether a byte of a log belongs to a batch's leader epoch. `before`: the log up to that byte.
fn is_in_leader_epoch(before: &[u8], at: u64) -> bool {
    plan::fault::files::is_in_leader_epoch(at, |offset| {
        let offset = usize::try_from(offset).ok()?;
        Some(i32::from_be_bytes(before.get(offset..offset + 4)?.try_into().expect("four bytes")))
    })
}

#[cfg(test)]
mod tests;
