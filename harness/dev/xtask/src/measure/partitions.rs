//! Measures the creation of a topic, throughput, failover, restart, memory and open files, by the
//! number of partitions.

use super::{Cluster, Process};
use crate::interrupt;
use crate::workspace::{self, Highwater};
use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, setrlimit};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use xshell::{Cmd, Shell, cmd};

/// CreateTopics writes at most 10,000 metadata records at once, as in Kafka.
const PARTITIONS_AT_ONCE: usize = 5_000;
const REPLICAS: usize = 3;
const NO_LEADER: i64 = -1;
const TIMEOUT: Duration = Duration::from_mins(15);

#[derive(clap::Args)]
pub struct Args {
    /// Numbers of partitions, one for each row
    #[arg(default_values_t = [10, 100, 1_000, 10_000])]
    partitions: Vec<usize>,
    /// Records of 1 KiB in each of three rounds
    #[arg(long, default_value = "300000")]
    records: String,
    /// The directory of Apache Kafka, whose kafka-topics creates the topic
    #[arg(long, env = "HIGHWATER_KAFKA_HOME", value_name = "DIR")]
    kafka_home: PathBuf,
    #[command(flatten)]
    highwater: Highwater,
}

pub fn run(sh: &Shell, args: Args) -> Result<()> {
    let highwater = args.highwater.path(sh)?;
    // With the binary's package, the dependencies have the same features and are built only once.
    let client = workspace::build(sh, "-p highwater -p highwater-clients --example throughput")?;
    println!("| partitions | created | throughput | failover | restart | memory | open files |");
    println!("|---|---|---|---|---|---|---|");
    args.partitions.iter().try_for_each(|count| measure(sh, &args, &highwater, &client, *count))
}

fn measure(sh: &Shell, args: &Args, highwater: &Path, client: &Path, count: usize) -> Result<()> {
    // A broker has one open file for each partition, and those of some indexes.
    allow_open_files(count as u64 + 2_000)?;
    let store = tempfile::TempDir::with_prefix("highwater-partitions-")?;
    let cluster = Cluster::up(sh, highwater, store.path(), &["--nodes=3".into()])?;
    let (bootstrap, records) = (&cluster.bootstrap, &args.records);
    let status = cmd!(sh, "{highwater} cluster status --json --store").arg(store.path());
    let in_sync = |partition: &Value| {
        let isr_size = partition["isr"].as_array().map_or(0, Vec::len);
        isr_size >= REPLICAS && partition["leader"] != NO_LEADER
    };
    // The leader is neither node 1, which is killed, nor `NO_LEADER`.
    let has_other_leader =
        |partition: &Value| partition["leader"].as_i64().is_some_and(|leader| leader > 1);

    let began = Instant::now();
    create_topic(sh, &args.kafka_home, bootstrap, count)?;
    seconds_until(&status, count, in_sync)?;
    let creation = began.elapsed().as_secs_f64();
    let round = cmd!(sh, "{client} {bootstrap} t {records} 1024 all");
    let rates = [round.read()?, round.read()?, round.read()?].join("; ");
    let memory = cluster.resident_mib()?;
    let files = cluster.proc("fd").read_dir()?.count();

    // The command that restarts node 1 is read from its process, before that is killed.
    let mut broker = Command::new(highwater);
    broker.args(sh.read_file(cluster.proc("cmdline"))?.split_terminator('\0').skip(1));
    broker.current_dir(cluster.proc("cwd").read_link()?);
    kill_process(Pid::from_raw(cluster.pid.parse()?).context("invalid pid")?, Signal::KILL)?;
    let failover = seconds_until(&status, count, has_other_leader)?;
    let _restarted = Process(broker.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
    let restart = seconds_until(&status, count, in_sync)?;
    println!(
        "| {count} | {creation:.1} s | {rates} | {failover:.2} s | {restart:.1} s | {memory} MiB \
         | {files} |"
    );
    Ok(())
}

fn create_topic(sh: &Shell, kafka_home: &Path, bootstrap: &str, count: usize) -> Result<()> {
    let tool = kafka_home.join("bin/kafka-topics");
    let tool = if tool.exists() { tool } else { tool.with_extension("sh") };
    for existing in (0..count).step_by(PARTITIONS_AT_ONCE) {
        let create = "--create --replication-factor 3 --config min.insync.replicas=2";
        let action = if existing == 0 { create } else { "--alter" };
        let total = count.min(existing + PARTITIONS_AT_ONCE).to_string();
        let topics =
            cmd!(sh, "{tool} --bootstrap-server {bootstrap} --topic t --partitions {total}");
        topics.args(action.split(' ')).read()?;
    }
    Ok(())
}

/// The time until the topic has `count` partitions, and `holds` is true for each.
fn seconds_until(status: &Cmd, count: usize, holds: fn(&Value) -> bool) -> Result<f64> {
    let began = Instant::now();
    loop {
        let state: Value = status.read()?.parse()?;
        let topic =
            state["topics"].as_array().into_iter().flatten().find(|topic| topic["name"] == "t");
        let partitions = topic.and_then(|topic| topic["partitions"].as_array());
        if partitions.is_some_and(|all| all.len() == count && all.iter().all(holds)) {
            return Ok(began.elapsed().as_secs_f64());
        }
        ensure!(began.elapsed() < TIMEOUT, "the cluster did not recover within {TIMEOUT:?}");
        interrupt::pause()?;
    }
}

/// Raises the limit on open files, which the brokers inherit, to at least `count`. Only root can
/// raise it beyond the hard limit.
fn allow_open_files(count: u64) -> Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    // `None` means unlimited.
    let raised = |limit: Option<u64>| limit.map(|files| files.max(count));
    setrlimit(Resource::Nofile, Rlimit { current: raised(current), maximum: raised(maximum) })
        .with_context(|| format!("cannot allow {count} open files; raise `ulimit -Hn`"))
}
