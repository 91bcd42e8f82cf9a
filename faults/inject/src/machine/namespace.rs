//! Creates Linux namespaces, and runs functions in them.
//!
//! Only `separate`, [`separate_mounts`] and `move_into` move the calling thread. Everything
//! else happens on threads that end before the call returns. On other systems every call fails.

use super::program::run;
use proxy::on_a_thread;
use std::fs::File;
use std::io::{self};

/// Runs a function in a network namespace.
///
/// # Errors
/// The namespace cannot be entered, or the function fails or panics.
pub fn within<T: Send>(
    namespace: &File,
    act: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    on_a_thread(|| {
        system::move_into(namespace)?;
        act()
    })
}

/// Moves this thread, and the threads that it starts from now on, into a network namespace.
pub(crate) fn move_into(namespace: &File) -> io::Result<()> {
    system::move_into(namespace)
}

/// Creates a network namespace with its loopback interface up.
///
/// # Errors
/// The kernel refuses the namespace, or the program `ip` fails.
pub fn create() -> io::Result<File> {
    let namespace = on_a_thread(system::unshare_and_open)?;
    within(&namespace, || run("ip", &["link", "set", "lo", "up"], ""))?;
    Ok(namespace)
}

/// Moves this thread, and the threads that it starts from now on, into new network and mount
/// namespaces. Returns the network namespace.
pub(crate) fn separate() -> io::Result<File> {
    system::separate()
}

/// Moves this thread, and the threads that it starts from now on, into a new mount namespace. File
/// systems mounted there are invisible to other processes, and are unmounted with the last process
/// in the namespace.
///
/// # Errors
/// The kernel refuses the namespace, for example to a user without privileges.
pub fn separate_mounts() -> io::Result<()> {
    system::separate_mounts()
}

#[cfg(target_os = "linux")]
mod system {
    use rustix::io::Errno;
    use rustix::mount::{MountPropagationFlags, mount_change};
    use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space};
    use std::fs::File;
    use std::io;
    use std::os::fd::AsFd;

    const OWN: &str = "/proc/thread-self/ns/net";
    const REMEDY: &str = "run as root, or allow user namespaces \
        (sysctl user.max_user_namespaces, kernel.unprivileged_userns_clone, \
        kernel.apparmor_restrict_unprivileged_userns)";

    #[allow(deprecated, reason = "its successor is unsafe because of flags that are not used here")]
    fn unshare(flags: UnshareFlags) -> rustix::io::Result<()> {
        rustix::thread::unshare(flags)
    }

    pub fn move_into(namespace: &File) -> io::Result<()> {
        let kind = Some(LinkNameSpaceType::Network);
        Ok(move_into_link_name_space(namespace.as_fd(), kind)?)
    }

    pub fn unshare_and_open() -> io::Result<File> {
        unshare(UnshareFlags::NEWNET)?;
        File::open(OWN)
    }

    pub fn separate() -> io::Result<File> {
        let apart = UnshareFlags::NEWNET | UnshareFlags::NEWNS;
        match unshare(apart) {
            Ok(()) => {}
            Err(Errno::PERM) => separate_as_user(apart)?,
            Err(error) => return Err(explained(error)),
        }
        keep_mounts()?;
        File::open(OWN)
    }

    pub fn separate_mounts() -> io::Result<()> {
        unshare(UnshareFlags::NEWNS).map_err(explained)?;
        keep_mounts()
    }

    /// Keeps mounts from propagating to the machine's namespace.
    fn keep_mounts() -> io::Result<()> {
        let private = MountPropagationFlags::PRIVATE | MountPropagationFlags::REC;
        Ok(mount_change("/", private)?)
    }

    /// Without privileges: with a user namespace in which this user is root.
    fn separate_as_user(apart: UnshareFlags) -> io::Result<()> {
        let user = rustix::process::geteuid().as_raw();
        let group = rustix::process::getegid().as_raw();
        unshare(apart | UnshareFlags::NEWUSER).map_err(explained)?;
        std::fs::write("/proc/self/setgroups", "deny")?;
        std::fs::write("/proc/self/uid_map", format!("0 {user} 1"))?;
        std::fs::write("/proc/self/gid_map", format!("0 {group} 1"))
    }

    fn explained(error: Errno) -> io::Error {
        let why = match error {
            Errno::INVAL => {
                "namespaces can only be created before another thread is started, \
                 and by a kernel that supports them"
            }
            Errno::PERM => "this user may not create namespaces",
            Errno::NOSPC => "the limit on namespaces is reached",
            _ => "cannot create namespaces",
        };
        io::Error::new(io::Error::from(error).kind(), format!("{why} ({error}): {REMEDY}"))
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use std::fs::File;
    use std::io;

    fn unsupported<T>() -> io::Result<T> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "network namespaces need Linux"))
    }

    pub fn move_into(_: &File) -> io::Result<()> {
        unsupported()
    }

    pub fn unshare_and_open() -> io::Result<File> {
        unsupported()
    }

    pub fn separate() -> io::Result<File> {
        unsupported()
    }

    pub fn separate_mounts() -> io::Result<()> {
        unsupported()
    }
}
