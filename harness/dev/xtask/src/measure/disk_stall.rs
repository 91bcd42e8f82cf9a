//! Measures the memory of a broker whose file system is frozen, while producers send with acks=0.

use super::{Cluster, Deferred, Process};
use crate::interrupt;
use crate::workspace::Highwater;
use anyhow::{Context, Result};
use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Instant;
use xshell::{Shell, cmd};

const RECORD_BYTES: usize = 100_000;
const WARM_UP_S: u64 = 5;
/// How long the broker may take to write what it has received.
const RECOVERY_S: u64 = 30;

#[derive(clap::Args)]
pub struct Args {
    /// Duration of the stall
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    stall: u64,
    /// Number of producers, each with a partition of its own
    #[arg(long, value_name = "N", default_value_t = 8)]
    connections: u32,
    /// Set a property of the broker
    #[arg(long, value_name = "KEY=VALUE")]
    property: Vec<String>,
    #[command(flatten)]
    highwater: Highwater,
}

pub fn run(sh: &Shell, args: Args) -> Result<()> {
    let highwater = args.highwater.path(sh)?;
    let work = tempfile::TempDir::with_prefix("highwater-stall-")?;
    let (image, disk) = (work.path().join("image"), sh.create_dir(work.path().join("disk"))?);
    cmd!(sh, "mkfs.ext4 -q {image} 24G").read()?;
    cmd!(sh, "mount -o loop {image} {disk}").read()?;
    // A killed broker uses the file system until its last write has ended.
    let _unmount = Deferred(cmd!(sh, "umount --lazy {disk}"));

    let mut options = vec!["--nodes=1".into(), "--property=auto.create.topics.enable=true".into()];
    options.push(format!("--property=num.partitions={}", args.connections));
    options.extend(args.property.iter().map(|pair| format!("--property={pair}")));
    let cluster = Cluster::up(sh, &highwater, &disk.join("store"), &options)?;
    let producers = (0..args.connections).map(|partition| produce(&cluster, partition));
    let producers = producers.collect::<Result<Vec<_>>>()?;

    println!("| disk | highest resident memory | written |\n|---|---|---|");
    measure_phase(&cluster, "before", WARM_UP_S)?;
    let thaw = Deferred(cmd!(sh, "fsfreeze --unfreeze {disk}"));
    cmd!(sh, "fsfreeze --freeze {disk}").read()?;
    measure_phase(&cluster, "stalled", args.stall)?;
    drop((producers, thaw));
    measure_phase(&cluster, "after, without producers", RECOVERY_S)?;
    measure_phase(&cluster, "at the end", 1)
}

/// Starts a producer that sends as fast as the broker reads.
fn produce(cluster: &Cluster, partition: u32) -> Result<Process> {
    let mut kcat = Command::new("kcat");
    kcat.args(["-P", "-E", "-b", &cluster.bootstrap, "-t", "stall", "-p", &partition.to_string()]);
    kcat.args(["-X", "acks=0", "-X", "queue.buffering.max.kbytes=16384"]);
    let mut child = kcat.stdin(Stdio::piped()).spawn().context("cannot start kcat")?;
    let mut input = child.stdin.take().expect("a pipe");
    let record = "x".repeat(RECORD_BYTES) + "\n";
    std::thread::spawn(move || while input.write_all(record.as_bytes()).is_ok() {});
    Ok(Process(child))
}

/// Watches the broker for this time, and prints the row of the table.
fn measure_phase(cluster: &Cluster, phase: &str, seconds: u64) -> Result<()> {
    let (began, before) = (Instant::now(), cluster.counter("io", "wchar:")?);
    let mut highest_mib = 0;
    while began.elapsed().as_secs() < seconds {
        highest_mib = cluster.resident_mib()?.max(highest_mib);
        interrupt::pause()?;
    }
    let written_mib = (cluster.counter("io", "wchar:")? - before) >> 20;
    println!("| {phase}, {seconds} s | {highest_mib} MiB | {written_mib} MiB |");
    Ok(())
}
