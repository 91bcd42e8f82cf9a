//! A FUSE file system between a node and its data, which injects I/O errors and delays.
//!
//! ```text
//!   broker ── data/ ── kernel ── threads of highwater ── backing/
//! ```
//!
//! Without a fault, all operations pass through unchanged, including shared memory maps. A fault
//! also affects files that are open already. Faults can overlap and end in any order. Reads that
//! the kernel serves from its page cache are never affected, as with a real disk.
//!
//! Nothing has to be undone after a crash of highwater: the node's operations fail then, and the
//! mount ends with the run's mount namespace.

mod backing;
mod filesystem;
mod inodes;
mod probe;
mod rules;
mod unsynced_writes;

pub use probe::{Probe, Probed};
pub use rules::{OperationKind, Outcome, Rule, Rules, Tally};

use super::namespace::separate_mounts;
use super::open_files;
use backing::Backing;
use filesystem::PassThrough;
use fuser::{Config, MountOption, SessionACL};
use model::evidence::EvidenceItem;
use model::random::Random;
use plan::fault::files::Pattern;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

/// Threads for one node's operations.
const THREADS: usize = 3;

/// The data directory of one node, with its files in another directory.
pub struct Fuse {
    backing: PathBuf,
    directory: PathBuf,
    probe: PathBuf,
    rules: Arc<Rules>,
    mounted: Option<Mounted>,
}

struct Mounted {
    shared: Arc<Backing>,
    _session: fuser::BackgroundSession,
}

impl std::fmt::Debug for Fuse {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Fuse").field("directory", &self.directory).finish_non_exhaustive()
    }
}

impl Fuse {
    /// Mounts `backing` at `directory`. Both are created if they do not exist.
    ///
    /// # Errors
    /// The directories or the probes' file cannot be created, or the mount fails.
    pub fn make(backing: &Path, directory: &Path) -> io::Result<Fuse> {
        fs::create_dir_all(backing)?;
        fs::create_dir_all(directory)?;
        // Every file that the kernel knows is open in this process, and twice if the node has it
        // open.
        open_files::raise_limit();
        let probe = backing.with_extension("probe");
        fs::write(&probe, [0; 512])?;
        let mut fuse = Fuse {
            backing: backing.to_path_buf(),
            directory: directory.to_path_buf(),
            probe,
            rules: Arc::default(),
            mounted: None,
        };
        fuse.mount()?;
        Ok(fuse)
    }

    /// Mounts it again after [`Fuse::unmount`], with the same rules.
    ///
    /// # Errors
    /// The backing directory cannot be opened, or the mount fails.
    pub fn mount(&mut self) -> io::Result<()> {
        if self.is_mounted() {
            return Ok(());
        }
        let shared = Backing::new(&self.backing, self.probe.clone(), self.rules.clone())?;
        let shared = Arc::new(shared);
        let mut options = Config::default();
        options.mount_options = vec![
            MountOption::FSName("highwater".to_string()),
            MountOption::DefaultPermissions,
            MountOption::NoAtime,
        ];
        options.acl = SessionACL::All;
        options.n_threads = Some(THREADS);
        options.clone_fd = true;
        let session = fuser::spawn_mount(PassThrough(shared.clone()), &self.directory, &options)?;
        self.mounted = Some(Mounted { shared, _session: session });
        Ok(())
    }

    /// Whether this value has mounted it, and not unmounted it since. The kernel is not asked.
    pub fn is_mounted(&self) -> bool {
        self.mounted.is_some()
    }

    /// Unmounts it and closes all files in the backing directory, so that its disk can be unmounted
    /// once the node has closed its files.
    pub fn unmount(&mut self) {
        // fuser unmounts lazily, and waits up to 5 s for open files. A mount that stays ends with
        // the run's namespace, and its threads with it.
        self.mounted = None;
    }

    /// The rules of its faults. A change applies to all later operations.
    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// The directory with the files, to be changed only while no process of the node runs.
    pub fn backing(&self) -> &Path {
        &self.backing
    }

    /// The file that probes use, below the mount.
    pub fn probe_path(&self) -> PathBuf {
        self.directory.join(backing::PROBE_FILE)
    }

    /// Tears the newest unsynced write of each matching file, after the node's process has exited.
    /// Returns the changes.
    ///
    /// # Errors
    /// The file system is not mounted, or a file cannot be changed.
    pub fn tear(&self, path: &Pattern, seed: u64) -> io::Result<Vec<EvidenceItem>> {
        let Some(Mounted { shared, .. }) = &self.mounted else {
            return Err(io::Error::other("its file system is not mounted"));
        };
        let mut random = Random::for_faults(seed, "torn sectors");
        let root = shared.inodes.root();
        shared.unsynced.tear(&root, &|name| path.matches(name), &mut |below| random.below(below))
    }

    /// Unmounts it for good. Operations on open files fail.
    pub fn stop(&mut self) {
        self.end();
    }

    /// Replaces the mount by the directory with the files. No process may have open files there.
    ///
    /// # Errors
    /// The mount point cannot be removed, or the backing directory cannot be renamed.
    pub fn keep(mut self) -> io::Result<()> {
        self.end();
        // A probe that ran while nothing was mounted has created this file.
        let _ = fs::remove_file(self.probe_path());
        fs::remove_dir(&self.directory)?;
        fs::rename(&self.backing, &self.directory)
    }

    fn end(&mut self) {
        self.unmount();
        let _ = fs::remove_file(&self.probe);
    }
}

impl Drop for Fuse {
    fn drop(&mut self) {
        self.end();
    }
}

/// Whether such a file system can be mounted here, tried in a mount namespace of its own; otherwise
/// why not.
///
/// # Errors
/// A trial mount in `directory` fails. The message lists the requirements.
pub fn can_make(directory: &Path) -> Result<(), String> {
    let test = directory.join(format!("highwater-fuse-{}", std::process::id()));
    let attempt = || -> io::Result<()> {
        separate_mounts()?;
        let fuse = Fuse::make(&test.join("backing"), &test.join("data"))?;
        drop(fuse);
        Ok(())
    };
    let tried = std::thread::scope(|scope| scope.spawn(attempt).join());
    let _ = fs::remove_dir_all(&test);
    let tried = tried.unwrap_or_else(|_| Err(io::Error::other("a thread panicked")));
    tried.map_err(|error| {
        format!("{error}; a FUSE file system for each node needs Linux, root and /dev/fuse")
    })
}

#[cfg(test)]
mod tests;
