//! Sends the connections of a local process through proxies of its own, with a preload library.
//!
//! The process and its servers keep their addresses, so TLS works from end to end, and other
//! clients of these servers are not affected. A connection to an address without a route is direct.

use super::proxies::Proxies;
use proxy::UsedBy;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/redirect.so"));

/// The preload library, as a file.
#[derive(Debug)]
pub struct Redirector(PathBuf);

impl Redirector {
    /// `directory`: an absolute path.
    ///
    /// # Errors
    /// The system is not Linux, the path has a blank or a colon, or the file cannot be written.
    pub fn create_in(directory: &Path) -> io::Result<Redirector> {
        if cfg!(not(target_os = "linux")) {
            return Err(io::Error::other("redirecting connections needs Linux"));
        }
        let path = directory.join("redirect.so");
        if path.to_string_lossy().contains([':', ' ']) {
            return Err(io::Error::other(format!(
                "LD_PRELOAD does not support blanks and colons in {}; choose another directory \
                 with --store",
                path.display()
            )));
        }
        fs::write(&path, LIBRARY).map(|()| Redirector(path))
    }

    /// Makes the command use the routes that are [`UsedBy::Only`] this id.
    pub fn apply(&self, proxies: &Proxies, id: i32, command: &mut Command) {
        let routes =
            proxies.proxy.routes().iter().filter(|route| route.used_by == UsedBy::Only(id));
        let entries = routes.map(|route| format!("{}={}", route.upstream, route.listen.port()));
        let mut preloaded = self.0.clone().into_os_string();
        if let Some(others) = env::var_os("LD_PRELOAD") {
            preloaded.extend([":".into(), others]);
        }
        command.env("LD_PRELOAD", preloaded);
        command.env("HIGHWATER_REDIRECTS", Vec::from_iter(entries).join(","));
    }
}

impl Drop for Redirector {
    fn drop(&mut self) {
        // It would only take space in the store.
        let _ = fs::remove_file(&self.0);
    }
}
