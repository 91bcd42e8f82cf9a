//! Measurements of bundled brokers on Linux. Each prints a table of docs/reference/performance.md.

pub mod disk_stall;
pub mod partitions;

use anyhow::{Context, Result};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Child;
use xshell::{Cmd, Shell, cmd};

/// A cluster with Kafka's default settings, which stops when it is dropped.
struct Cluster<'a> {
    bootstrap: String,
    /// The process of node 1.
    pid: String,
    _down: Deferred<'a>,
}

impl<'a> Cluster<'a> {
    fn up(sh: &'a Shell, highwater: &Path, store: &Path, options: &[String]) -> Result<Self> {
        let _down = Deferred(cmd!(sh, "{highwater} cluster down --store {store}"));
        let up = cmd!(sh, "{highwater} cluster up --kafka-defaults --json --store {store}");
        let state: Value = up.args(options).read()?.parse()?;
        let bootstrap = state["bootstrap"].as_str().context("the cluster has no address")?;
        let pid = state["nodes"]["n1"]["process"]["pid"].as_u64().context("node 1 has no pid")?;
        Ok(Cluster { bootstrap: bootstrap.into(), pid: pid.to_string(), _down })
    }

    /// A file in `/proc` about node 1.
    fn proc(&self, file: &str) -> PathBuf {
        ["/proc", &self.pid, file].iter().collect()
    }

    /// The number after `key` in a file in `/proc` about node 1.
    fn counter(&self, file: &str, key: &str) -> Result<u64> {
        let text = std::fs::read_to_string(self.proc(file)).unwrap_or_default();
        let value = text.split_whitespace().skip_while(|word| *word != key).nth(1);
        Ok(value.context("the broker has exited")?.parse()?)
    }

    fn resident_mib(&self) -> Result<u64> {
        Ok(self.counter("status", "VmRSS:")? >> 10)
    }
}

/// A command that runs when it is dropped.
struct Deferred<'a>(Cmd<'a>);

impl Drop for Deferred<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.0.read() {
            eprintln!("xtask: {error}");
        }
    }
}

/// A process that is killed when it is dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}
