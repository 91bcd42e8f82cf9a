//! A server of Debian's PostgreSQL that listens only at a socket in its own directory.

use super::installed::run;
use crate::sandbox::NOBODY;
use std::fs;
use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt;
use std::process::Command;
use tempfile::TempDir;

const RELEASES: &str = "/usr/lib/postgresql";

pub struct Postgres(TempDir);

impl Postgres {
    pub fn start() -> Postgres {
        // The path of a socket has at most 107 bytes, and the server's user must reach it.
        let server = Postgres(tempfile::tempdir_in("/tmp").expect("a directory"));
        if rustix::process::geteuid().is_root() {
            chown(server.0.path(), Some(NOBODY), None).expect("root can change the owner");
        }
        run(server.command("initdb").args(["--auth=trust", "--username=postgres", "--no-sync"]));
        let options = format!("-k {} -c listen_addresses=", server.0.path().display());
        run(server.command("pg_ctl").args(["start", "--log=log", "-o", &options]));
        server
    }

    pub fn url(&self) -> String {
        format!("postgresql://postgres@/postgres?host={}", self.0.path().display())
    }

    pub fn query(&self, query: &str) -> Vec<u8> {
        run(self.command("psql").args([&self.url(), "-Atc", query]))
    }

    fn command(&self, name: &str) -> Command {
        let releases = fs::read_dir(RELEASES).expect("PostgreSQL is installed").flatten();
        let release = releases.map(|release| release.path()).max().expect("a release");
        let mut command = Command::new(release.join("bin").join(name));
        command.current_dir(self.0.path()).env("PGDATA", "data");
        // PostgreSQL refuses to run as root.
        if rustix::process::geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // The test runner reports a server that is left.
        let _ = self.command("pg_ctl").args(["stop", "--mode=immediate"]).output();
    }
}
