//! A disk for each node: an ext4 file system in a file, whose power can be cut and whose space can
//! be filled.
//!
//! A power cut loses everything that had not reached the disk, by the kernel's own definition: ext4
//! is shut down without writing its journal (`EXT4_IOC_SHUTDOWN` with `NOLOGFLUSH`,
//! fs/ext4/ioctl.c), unmounted and mounted again, which replays the journal. Disks of several nodes
//! are not cut at the same instant; the evidence has the time of each cut.
//!
//! Nothing has to be undone after a crash of highwater: the mounts are in the run's own mount
//! namespace, and end with its processes.

mod full;

use super::program::run;
use model::evidence;
use model::evidence::EvidenceItem;
use running_time::Instant;
use rustix::io::Errno;
use rustix::mount::UnmountFlags;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Longer than a child process takes from fork to exec.
const BUSY_TIMEOUT: Duration = Duration::from_secs(3);

/// A file system in a file, mounted at the node's data directory.
#[derive(Debug)]
pub struct Disk {
    image: PathBuf,
    directory: PathBuf,
    /// The used bytes when the power was cut; `None`: it has power.
    bytes_at_cut: Option<u64>,
    /// The file that fills the disk.
    ballast: Option<File>,
    /// The faults that fill it.
    filled_by: BTreeSet<u32>,
}

impl Disk {
    /// Creates the image, which is sparse, and the directory, and mounts it there.
    ///
    /// # Errors
    /// The image exists already, or cannot be created, formatted or mounted.
    pub fn make(image: &Path, directory: &Path, bytes: u64) -> io::Result<Disk> {
        fs::create_dir_all(directory)?;
        File::create_new(image)?.set_len(bytes)?;
        let disk = Disk {
            image: image.to_path_buf(),
            directory: directory.to_path_buf(),
            bytes_at_cut: None,
            ballast: None,
            filled_by: BTreeSet::new(),
        };
        // No blocks reserved for root, and no lazy initialisation, which the kernel would write in
        // the background.
        run(
            "mkfs.ext4",
            &["-q", "-F", "-m", "0", "-E", "lazy_itable_init=0,lazy_journal_init=0", &text(image)?],
            "",
        )?;
        disk.mount()?;
        // Kafka expects every directory in its log directory to be a partition.
        let _ = fs::remove_dir(directory.join("lost+found"));
        // So that a power cut loses only writes of the node.
        disk.sync()?;
        Ok(disk)
    }

    /// Syncs the file system.
    ///
    /// # Errors
    /// The program `sync` fails.
    pub fn sync(&self) -> io::Result<()> {
        run("sync", &["--file-system", &text(&self.directory)?], "").map(|_| ())
    }

    /// Cuts the power: data that has not reached the disk is lost. Processes with open files there
    /// get errors from now on, and should be killed at once.
    pub(crate) fn cut(&mut self) -> io::Result<()> {
        let directory = File::open(&self.directory)?;
        let bytes = allocated(&self.directory)?;
        shutdown::without_journal(&directory)?;
        self.bytes_at_cut = Some(bytes);
        Ok(())
    }

    /// False from a power cut until the disk is mounted again.
    pub fn has_power(&self) -> bool {
        self.bytes_at_cut.is_none()
    }

    /// Restores the power: mounts the disk again, and returns how much data is left. Fails while a
    /// process has open files there.
    pub(crate) fn restore(&mut self) -> io::Result<EvidenceItem> {
        let not_cut = || io::Error::other("the power of this disk was never cut");
        let before = self.bytes_at_cut.ok_or_else(not_cut)?;
        // An open file keeps the disk mounted.
        self.ballast = None;
        if self.is_mounted()? {
            self.unmount()?;
        }
        self.mount()?;
        self.bytes_at_cut = None;
        self.refill()?;
        Ok(evidence!(
            "disk_remounted",
            "its disk was mounted again with {bytes} of {former_bytes} bytes",
            bytes = allocated(&self.directory)?,
            former_bytes = before,
        ))
    }

    /// Replaces the mount by a directory with the same files. No process may have open files there.
    ///
    /// # Errors
    /// The power cannot be restored, the files cannot be copied, or the disk is still in use.
    pub fn keep(mut self) -> io::Result<()> {
        if !self.has_power() {
            self.restore()?;
        }
        self.filled_by.clear();
        self.ballast = None;
        let copy = self.directory.with_extension("kept");
        let (from, to) = (text(&self.directory)?, text(&copy)?);
        run("cp", &["-a", "--sparse=always", &from, &to], "")?;
        self.unmount()?;
        fs::remove_dir(&self.directory)?;
        fs::rename(&copy, &self.directory)
    }

    fn mount(&self) -> io::Result<()> {
        run("mount", &["-o", "loop", &text(&self.image)?, &text(&self.directory)?], "").map(|_| ())
    }

    /// Retries while the disk is busy: a child process has the open files of this one between fork
    /// and exec.
    fn unmount(&self) -> io::Result<()> {
        let until = Instant::now() + BUSY_TIMEOUT;
        loop {
            match rustix::mount::unmount(&self.directory, UnmountFlags::empty()) {
                Err(Errno::BUSY) if Instant::now() < until => {
                    std::thread::park_timeout(Duration::from_millis(5));
                }
                Err(Errno::BUSY) => {
                    let directory = self.directory.display();
                    let why = "target is busy: a process has files open there";
                    return Err(io::Error::other(format!("cannot unmount {directory}: {why}")));
                }
                Err(error) => return Err(error.into()),
                Ok(()) => return Ok(()),
            }
        }
    }

    /// A mount point is on another device than its parent.
    fn is_mounted(&self) -> io::Result<bool> {
        let parent = self.directory.parent().unwrap_or(Path::new("/"));
        Ok(fs::symlink_metadata(&self.directory)?.dev() != fs::symlink_metadata(parent)?.dev())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Best effort: the mount ends with the run's namespace.
        if self.is_mounted().unwrap_or(false)
            && let Ok(directory) = text(&self.directory)
        {
            let _ = run("umount", &["--lazy", &directory], "");
        }
        let _ = fs::remove_file(&self.image);
    }
}

/// Whether disks can be created here, tried in a child process; otherwise why not.
///
/// # Errors
/// A trial disk cannot be created or mounted in `directory`. The message lists the requirements.
pub fn can_make(directory: &Path) -> Result<(), String> {
    let attempt = "set -e; cd \"$1\"; d=$(mktemp -d); trap 'rm -rf \"$d\"' EXIT; truncate -s 16M \
                   $d/i; mkfs.ext4 -q -F $d/i; mkdir $d/m; mount -o loop $d/i $d/m; umount $d/m";
    let Ok(directory) = text(directory) else {
        return Err("the path of the store is not UTF-8".to_string());
    };
    let arguments = ["--mount", "--", "sh", "-c", attempt, "sh", &directory];
    run("unshare", &arguments, "").map(|_| ()).map_err(|error| {
        format!(
            "{error}; a disk for each node needs root, loop devices, and the programs `mkfs.ext4`, \
             `mount`, `umount` and `unshare`"
        )
    })
}

/// The bytes that a file or directory uses on the disk.
fn allocated(path: &Path) -> io::Result<u64> {
    let metadata = fs::symlink_metadata(path)?;
    let mut bytes = metadata.blocks() * 512;
    if metadata.is_dir() {
        for entry in fs::read_dir(path)? {
            // A file may be deleted meanwhile.
            bytes += entry.and_then(|entry| allocated(&entry.path())).unwrap_or(0);
        }
    }
    Ok(bytes)
}

fn text(path: &Path) -> io::Result<String> {
    let words = || io::Error::other(format!("{} is not UTF-8", path.display()));
    path.to_str().map(str::to_string).ok_or_else(words)
}

/// No library has this request of ext4.
#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "an ioctl that no library wraps")]
mod shutdown {
    use rustix::ioctl::{Setter, ioctl, opcode};
    use std::fs::File;
    use std::io;

    /// `EXT4_IOC_SHUTDOWN`, `_IOR('X', 125, __u32)`: reads the argument, although its direction is
    /// "read from the kernel".
    const SHUTDOWN: rustix::ioctl::Opcode = opcode::read::<u32>(b'X', 125);
    /// `EXT4_GOING_FLAGS_NOLOGFLUSH`: does not write the journal.
    const NO_JOURNAL: u32 = 2;

    pub fn without_journal(directory: &File) -> io::Result<()> {
        // SAFETY: the request takes a pointer to a u32 that it only reads, which is what a Setter
        // hands it.
        unsafe {
            let request = Setter::<SHUTDOWN, u32>::new(NO_JOURNAL);
            Ok(ioctl(directory, request)?)
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod shutdown {
    use std::fs::File;
    use std::io;

    pub fn without_journal(_: &File) -> io::Result<()> {
        Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "cutting a disk's power needs Linux and ext4",
        ))
    }
}

#[cfg(test)]
mod tests;
