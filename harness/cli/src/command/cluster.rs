//! `highwater cluster up|status|down`: a cluster of bundled brokers that runs until `down`.

use crate::cli::{ClusterCommand, Property};
use crate::output::StoreArgs;
use admin::{Admin, Partition, QuorumState};
use anyhow::{Context, Result};
use console::{Interrupt, Refused};
use inject::{Process, UndoLog};
use running_time::wall_ms;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use store::{Store, replace_file};
use targets::local::{Layout, Local};
use targets::software::bundled::Bundled;
use targets::software::cluster_id;
use targets::startup::wait_for_brokers;

const SCHEMA: &str = "highwater/cluster/1";
const FILE: &str = "cluster.json";
const UP_WITHIN: Duration = Duration::from_secs(60);

/// The content of [`FILE`], which `up` writes for `status` and `down`.
#[derive(Debug, Serialize, Deserialize)]
struct State {
    schema: String,
    bootstrap: String,
    nodes: BTreeMap<String, NodeState>,
}

impl State {
    fn save(&self, dir: &Path) -> Result<()> {
        replace_file(&dir.join(FILE), &serde_json::to_vec_pretty(self)?)
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct NodeState {
    process: Process,
    broker_port: Option<u16>,
    controller_port: Option<u16>,
    directory: PathBuf,
}

pub fn cluster(command: ClusterCommand) -> Result<ExitCode> {
    match command {
        ClusterCommand::Up {
            nodes,
            controllers,
            log_dirs,
            json,
            properties,
            defect,
            kafka_defaults,
            store,
        } => {
            let properties = properties.into_iter().map(|Property { name, value }| (name, value));
            let properties = properties.collect();
            let defects: Vec<String> = defect.into_iter().collect();
            defects.iter().try_for_each(|name| super::run::require_known_defect(name))?;
            let wall_ms = wall_ms();
            let cluster_id = cluster_id(0, wall_ms);
            let software = Bundled::new(defects, wall_ms as u64)?;
            let fast = !kafka_defaults;
            let layout = Layout {
                brokers: nodes,
                controllers,
                spares: 0,
                observers: 0,
                dynamic_quorum: false,
                fast,
                properties,
                cluster_id,
                racks: Vec::new(),
                disks: false,
                log_dirs,
                fuse: false,
                groups: false,
                proxies: None,
                clocks: false,
            };
            up(layout, software, &store, json)
        }
        ClusterCommand::Status { json, store } => status(&store, json),
        ClusterCommand::Down { store } => down(&store),
    }
}

fn directory(store: &StoreArgs) -> PathBuf {
    store.root.join(".cluster")
}

/// Reads the state of the cluster. If none is up, the error ends with `advice`.
fn load(store: &StoreArgs, advice: &str) -> Result<State> {
    let path = directory(store).join(FILE);
    let text = fs::read(&path).map_err(|_| {
        Refused::could_not_run(format!("no cluster is up in {}{advice}", store.root.display()))
    })?;
    serde_json::from_slice(&text).with_context(|| format!("cannot parse {}", path.display()))
}

fn up(layout: Layout, software: Bundled, store: &StoreArgs, json: bool) -> Result<ExitCode> {
    let dir = directory(store);
    if dir.join(FILE).exists() {
        let why = format!(
            "a cluster is up in {}; `highwater cluster status` shows it, \
             `highwater cluster down` stops it",
            dir.display()
        );
        return Err(Refused::could_not_run(why).into());
    }
    // A failed attempt may have left files.
    let _ = fs::remove_dir_all(&dir);
    let undo_dir = Store::at(&store.root).undo_dir();
    let undo = UndoLog::create(&undo_dir).with_context(|| {
        format!(
            "cannot write undo records in {}; choose a writable directory with --store",
            undo_dir.display()
        )
    })?;
    let started = start(layout, software, &dir, undo.clone());
    // No undo record is needed: `down` finds the processes in cluster.json, and errors leave none.
    let finished = undo.finish();
    let state = started?;
    finished.context("cannot remove the undo records")?;
    let mut out = secrets::stdout();
    if json {
        serde_json::to_writer_pretty(&mut out, &state)?;
        writeln!(out)?;
    } else {
        writeln!(out, "bootstrap {}\ndown      highwater cluster down", state.bootstrap)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Starts the cluster and writes its state.
fn start(layout: Layout, software: Bundled, dir: &Path, undo: UndoLog) -> Result<State> {
    let wanted = layout.brokers as usize;
    let interrupt = Interrupt::install()?;
    let mut cluster = Local::prepare(layout, Box::new(software), None, dir, undo)?;
    let names: Vec<String> = cluster.names().map(String::from).collect();
    for name in &names {
        cluster.start(name)?;
    }
    let mut admin = Admin::plaintext(&cluster.bootstrap(), Duration::from_secs(2));
    wait_for_brokers(&mut cluster, &mut admin, wanted, UP_WITHIN, &|| interrupt.is_set())?;
    let state =
        State { schema: SCHEMA.into(), bootstrap: cluster.bootstrap(), nodes: nodes(&cluster)? };
    state.save(dir)?;
    cluster.detach();
    Ok(state)
}

fn nodes(cluster: &Local) -> Result<BTreeMap<String, NodeState>> {
    let mut nodes = BTreeMap::new();
    for name in cluster.names() {
        let process = inject::Nodes::pid(cluster, name).and_then(Process::find);
        let process = process.with_context(|| {
            format!("{name} exited while the cluster was starting; see its broker.log")
        })?;
        let (broker_port, controller_port) = cluster.ports(name).unwrap_or_default();
        let directory = cluster.node_dir(name).map(PathBuf::from).unwrap_or_default();
        let node = NodeState { process, broker_port, controller_port, directory };
        nodes.insert(name.to_string(), node);
    }
    Ok(nodes)
}

fn status(store: &StoreArgs, json: bool) -> Result<ExitCode> {
    let state = load(store, "; start one with `highwater cluster up`")?;
    let mut admin = Admin::plaintext(&state.bootstrap, Duration::from_secs(2));
    let topics = admin.cluster(None).map(|cluster| cluster.topics).unwrap_or_default();
    let quorum = admin.quorum();
    let mut out = secrets::stdout();
    if json {
        let nodes = BTreeMap::from_iter(state.nodes.iter().map(|(name, node)| {
            (name, json!({ "pid": node.process.pid, "alive": node.process.is_alive() }))
        }));
        let topics = Vec::from_iter(topics.iter().map(topic_json));
        let quorum = quorum.ok().map(|QuorumState { leader, epoch, voters, .. }| {
            json!({ "leader": leader, "epoch": epoch, "voters": voters })
        });
        let whole = json!({
            "bootstrap": state.bootstrap, "nodes": nodes, "topics": topics, "quorum": quorum
        });
        serde_json::to_writer_pretty(&mut out, &whole)?;
        writeln!(out)?;
        return Ok(ExitCode::SUCCESS);
    }
    writeln!(out, "bootstrap {}", state.bootstrap)?;
    for (name, node) in &state.nodes {
        let alive = if node.process.is_alive() { "up" } else { "DOWN" };
        let (pid, directory) = (node.process.pid, node.directory.display());
        writeln!(out, "{name:<4} {alive:<4} pid {pid:<8} {directory}")?;
    }
    match quorum {
        Ok(QuorumState { leader, epoch, voters, .. }) => {
            writeln!(out, "quorum leader {leader}, epoch {epoch}, voters {voters:?}")?
        }
        Err(error) => writeln!(out, "quorum unknown: {error}")?,
    }
    for topic in topics {
        for Partition { partition, leader, leader_epoch, isr, replicas, .. } in &topic.partitions {
            let leader = format!("leader {leader} epoch {leader_epoch}");
            writeln!(out, "{}-{partition} {leader} isr {isr:?} replicas {replicas:?}", topic.name)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn topic_json(topic: &admin::Topic) -> serde_json::Value {
    let partition =
        |Partition { partition, leader, leader_epoch, isr, replicas, .. }: &Partition| {
            json!({
                "partition": partition, "leader": leader, "leader_epoch": leader_epoch,
                "isr": isr, "replicas": replicas
            })
        };
    json!({
        "name": topic.name, "id": topic.id.to_string(),
        "partitions": topic.partitions.iter().map(partition).collect::<Vec<_>>()
    })
}

fn down(store: &StoreArgs) -> Result<ExitCode> {
    let state = load(store, "")?;
    // Brokers first: their controlled shutdown needs the controllers.
    let (brokers, controllers): (Vec<_>, Vec<_>) =
        state.nodes.iter().partition(|(_, node)| node.broker_port.is_some());
    for stage in [brokers, controllers] {
        for (_, node) in &stage {
            // A stopped process does not handle SIGTERM. The process may have exited already.
            let _ = node.process.resume();
            let _ = node.process.terminate();
        }
        for (name, node) in stage {
            if !node.process.wait_gone(Duration::from_secs(10)) {
                writeln!(
                    secrets::stderr(),
                    "{name} did not exit within 10 s after SIGTERM; sending SIGKILL"
                )?;
                node.process.kill()?;
                node.process.wait_gone(Duration::from_secs(10));
            }
        }
    }
    let dir = directory(store);
    fs::remove_dir_all(&dir).with_context(|| format!("cannot delete {}", dir.display()))?;
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_of_a_cluster_is_never_half_written() {
        let dir = tempfile::tempdir().expect("a directory");
        let save = |bootstrap: &str| {
            let (bootstrap, nodes) = (bootstrap.to_string(), BTreeMap::new());
            State { schema: SCHEMA.into(), bootstrap, nodes }.save(dir.path()).expect("written");
        };
        save("n1:9092");
        // Another name of the same file shows whether it is overwritten in place.
        let former = dir.path().join("former");
        fs::hard_link(dir.path().join(FILE), &former).expect("a link");
        save("n2:9092");
        assert!(fs::read_to_string(&former).expect("the file").contains("n1:9092"));
    }
}
