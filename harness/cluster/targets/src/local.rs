//! A cluster of processes on this machine. Each node has its own directory, ports and log; if the
//! plan's faults need it, also its own network namespace, disk, control group or clock.
//!
//! Guarantees: every process is in the undo records before it starts, and `Local::stop_all` ends
//! it however the run ends. Each node is in its own process group, so that Ctrl-C reaches only the
//! harness.

pub(crate) mod clocks;
mod cluster;
pub mod isolation;
mod listeners;
pub(crate) mod node_resources;
mod nodes;
mod ports;
mod properties;
mod quorum;
mod quorum_admin;
mod spares;

use super::admin_client::AdminClient;
use crate::software::{Roles, Software};
use crate::{Cluster, ExcludedNodes};
use anyhow::{Context, Result, bail};
use clocks::{Clocks, TimeSource};
use inject::{
    Clients, ControlGroup, Disk, Fuse, NetworkNamespaces, ObjectStore, Process, Proxies, UndoLog,
};
pub use listeners::ProxyLayout;
use plan::fault::files::log_dir;
use plan::target::Member;
pub use ports::Ports;
use quorum_admin::QuorumAdminClient;
use running_time::Instant;
use spares::{NodeSpec, NodeStatus};
use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Describes the cluster to create.
#[derive(Clone, Debug)]
pub struct Layout {
    pub brokers: u32,
    /// Number of dedicated controllers; 0: every broker is also a controller.
    pub controllers: u32,
    /// Number of further controllers, which are not voters at the start.
    pub observers: u32,
    /// The voters are part of the quorum's state and can change (KIP-853).
    pub dynamic_quorum: bool,
    /// Number of brokers `s1`, … that are formatted and not started. Their ids come after all
    /// others.
    pub spares: u32,
    /// The nodes get the properties of [`plan::Profile::Fast`].
    pub fast: bool,
    /// Broker properties that override the defaults and the profile.
    pub properties: BTreeMap<String, String>,
    pub cluster_id: String,
    /// The nodes of each rack; empty: there are no racks.
    pub racks: Vec<Vec<String>>,
    /// Number of log directories of each broker, all on the same disk.
    pub log_dirs: u32,
    /// Each node has its data on its own file system.
    pub disks: bool,
    /// Each node accesses its data through a file system that can fail.
    pub fuse: bool,
    /// Each node has a control group.
    pub groups: bool,
    pub proxies: Option<ProxyLayout>,
    /// Each node has its own wall clock.
    pub clocks: bool,
}

/// Ports of each node in its own network namespace.
const BROKER_PORT: u16 = 9092;
const CONTROLLER_PORT: u16 = 9093;
const METRICS_PORT: u16 = 9404;

/// The ports that are reserved for each node, besides those of its proxies.
const PORTS_PER_NODE: usize = 4;

/// One process of the cluster.
struct Node {
    member: Member,
    status: NodeStatus,
    roles: Roles,
    address: Ipv4Addr,
    broker_port: u16,
    controller_port: u16,
    /// Port of the listener between brokers, if there is one.
    internal_port: u16,
    /// Address for `GET /metrics`, if the software supports it.
    metrics: SocketAddr,
    dir: PathBuf,
    child: Option<Child>,
    /// It runs the version that the plan upgrades to.
    is_upgraded: bool,
    /// The file system of its data.
    disk: Option<Disk>,
    /// The file system that can fail. The data itself is in `backing` then.
    fuse: Option<Fuse>,
    /// The control group of its processes.
    group: Option<ControlGroup>,
    /// The undo record of the running process.
    undo: Option<u64>,
    /// Length of its log file when it was last started.
    log_from: u64,
}

/// The nodes of a cluster on this machine. Their processes are killed when it is dropped.
pub struct Local {
    layout: Layout,
    software: Box<dyn Software>,
    /// The version that `upgrade` faults start.
    upgrade: Option<Box<dyn Software>>,
    nodes: Vec<Node>,
    /// Reserved until the cluster is dropped.
    _ports: Ports,
    /// The nodes' network namespaces; `None`: they use the machine's loopback interface.
    namespaces: Option<NetworkNamespaces>,
    /// The nodes' proxies, if the plan's faults need them.
    proxies: Option<Proxies>,
    /// The nodes' clocks, if the plan's faults need them.
    clocks: Option<Clocks>,
    /// The brokers' remote tier, if the plan's topic is tiered.
    pub(crate) object_store: Option<ObjectStore>,
    /// For faults on the topic.
    admin_client: Option<AdminClient>,
    /// For faults on the voters of a dynamic quorum.
    quorum_admin: Option<QuorumAdminClient>,
    /// For faults on clients.
    clients: Option<Box<dyn Clients>>,
    /// Nodes that are not part of the cluster and are not asked for metrics.
    excluded: ExcludedNodes,
    undo: UndoLog,
}

impl Local {
    /// Reserves ports and writes every node's `server.properties` to `dir/<node>/`. Starts no
    /// process.
    ///
    /// # Errors
    /// A file, port, proxy, network namespace, disk or control group cannot be created.
    pub fn prepare(
        layout: Layout,
        software: Box<dyn Software>,
        mut namespaces: Option<NetworkNamespaces>,
        dir: &Path,
        undo: UndoLog,
    ) -> Result<Local> {
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        let dir = dir.canonicalize().with_context(|| format!("cannot find {}", dir.display()))?;
        let count = layout.brokers + layout.controllers + layout.observers + layout.spares;
        let with_proxies = PORTS_PER_NODE + listeners::PROXIES_MAX as usize;
        let held = Ports::choose(with_proxies * count as usize)?;
        let ports = held.numbers.clone();
        let (node_ports, proxy_ports) = ports.split_at(PORTS_PER_NODE * count as usize);
        let (ports_by_node, _) = node_ports.as_chunks::<PORTS_PER_NODE>();
        let mut nodes = Vec::new();
        for (index, reserved) in (0..count).zip(ports_by_node) {
            let NodeSpec { name, roles, status } = spares::node_spec(&layout, index);
            let [broker, controller, internal_port, metrics] = *reserved;
            let (address, broker_port, controller_port, metrics_port) = match &mut namespaces {
                None => (Ipv4Addr::LOCALHOST, broker, controller, metrics),
                Some(namespaces) => {
                    let joined = namespaces.add_node(&name, index + 1);
                    let address = joined
                        .with_context(|| format!("cannot create a network namespace for {name}"))?;
                    (address, BROKER_PORT, CONTROLLER_PORT, METRICS_PORT)
                }
            };
            let dir = dir.join(&name);
            let data = dir.join(if layout.fuse { "backing" } else { "data" });
            let disk = match layout.disks {
                true => Some(node_resources::create_disk(&dir, &data)?),
                false => None,
            };
            let fuse = match layout.fuse {
                true => {
                    let served = Fuse::make(&data, &dir.join("data"));
                    Some(served.with_context(|| {
                        format!("cannot mount a FUSE file system over {}", data.display())
                    })?)
                }
                false => None,
            };
            let group = match layout.groups {
                true => Some(node_resources::create_control_group(
                    &format!("{}-{name}", layout.cluster_id),
                    &undo,
                )?),
                false => None,
            };
            nodes.push(Node {
                dir,
                member: Member { id: index as i32 + 1, name },
                status,
                roles,
                address,
                broker_port,
                controller_port,
                internal_port,
                metrics: SocketAddr::from((address, metrics_port)),
                child: None,
                is_upgraded: false,
                disk,
                fuse,
                group,
                undo: None,
                log_from: 0,
            });
        }
        let mut cluster = Local {
            layout,
            software,
            upgrade: None,
            nodes,
            _ports: held,
            namespaces,
            proxies: None,
            clocks: None,
            object_store: None,
            admin_client: None,
            quorum_admin: None,
            clients: None,
            excluded: ExcludedNodes::default(),
            undo,
        };
        if let Some(layout) = cluster.layout.proxies {
            cluster.proxies = Some(cluster.start_proxies(layout, proxy_ports)?);
        }
        let spares = cluster.topology().spares;
        spares.iter().for_each(|spare| cluster.excluded.exclude(&spare.name));
        for node in &cluster.nodes {
            fs::create_dir_all(&node.dir)
                .with_context(|| format!("cannot create {}", node.dir.display()))?;
            fs::write(node.config(), cluster.properties(node)).with_context(|| {
                format!("cannot write in {}; is the disk full?", node.dir.display())
            })?;
        }
        if cluster.layout.clocks {
            let nodes = cluster.time_sources();
            cluster.clocks = Some(Clocks::prepare(&dir, nodes, cluster.software.as_ref())?);
        }
        Ok(cluster)
    }

    /// Sets the version that `upgrade` faults start.
    pub(crate) fn set_upgrade(&mut self, software: Box<dyn Software>) {
        self.upgrade = Some(software);
    }

    /// How each node reports its time. Each broker has its own partition, and is asked at its own
    /// listener and not at a proxy.
    fn time_sources(&self) -> Vec<(String, TimeSource)> {
        let mut partitions = 0..;
        let source = |node: &Node| match node.roles.has_broker() {
            true => {
                let at = SocketAddr::from((node.address, node.broker_port));
                let partition = partitions.next().unwrap_or_default();
                (node.member.name.clone(), TimeSource::Broker { at, partition })
            }
            false => {
                let at = SocketAddr::from((node.address, node.controller_port));
                (node.member.name.clone(), TimeSource::Controller { at, id: node.member.id })
            }
        };
        self.nodes.iter().map(source).collect()
    }

    /// The names of all nodes, including spares.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.nodes.iter().map(|node| node.member.name.as_str())
    }

    /// The advertised `host:port` of every broker of the cluster, separated by commas.
    pub fn bootstrap(&self) -> String {
        let for_clients =
            |node: &Node| self.listeners(node).first().map(|first| first.advertised.to_string());
        self.member_brokers().filter_map(for_clients).collect::<Vec<_>>().join(",")
    }

    /// The brokers that currently belong to the cluster.
    fn member_brokers(&self) -> impl Iterator<Item = &Node> {
        let members = self.nodes.iter().filter(|node| node.status == NodeStatus::Member);
        members.filter(|node| node.roles.has_broker())
    }

    /// A node's directory, with its `server.properties`, `broker.log` and `data`.
    pub fn node_dir(&self, node: &str) -> Option<&Path> {
        self.node(node).map(|node| node.dir.as_path())
    }

    /// The ids of the brokers that currently belong to the cluster.
    fn members(&self) -> BTreeMap<String, i32> {
        self.topology().brokers.into_iter().map(|member| (member.name, member.id)).collect()
    }

    /// The ids of all nodes by name.
    fn ids(&self) -> BTreeMap<String, i32> {
        self.nodes.iter().map(|node| (node.member.name.clone(), node.member.id)).collect()
    }

    /// The ports of a node's listeners as a broker and as a controller, if it has these roles.
    pub fn ports(&self, node: &str) -> Option<(Option<u16>, Option<u16>)> {
        let node = self.node(node)?;
        let broker = node.roles.has_broker().then_some(node.broker_port);
        let controller = node.roles.has_controller().then_some(node.controller_port);
        Some((broker, controller))
    }

    /// Starts a node, unless it is running already. Returns its process id.
    ///
    /// # Errors
    /// The node is unknown or replaced, its disk is not mounted, or its process cannot be started.
    pub fn start(&mut self, name: &str) -> Result<u32> {
        let undo = self.undo.clone();
        let Some(node) = self.nodes.iter_mut().find(|node| node.member.name == name) else {
            bail!("there is no node {name}");
        };
        reap(node);
        if let Some(child) = &node.child {
            return Ok(child.id());
        }
        if !node.has_its_data() {
            bail!("the disk of {name} is not mounted: its power is cut, or mounting it failed");
        }
        if node.status == NodeStatus::Replaced {
            bail!("{name} was replaced and cannot be started again");
        }
        let log = fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(node.dir.join("broker.log"))
            .with_context(|| format!("cannot open the log of {name} in {}", node.dir.display()))?;
        node.log_from = log.metadata().map_or(0, |log| log.len());
        let config = node.config();
        let software = match &self.upgrade {
            Some(upgrade) if node.is_upgraded => upgrade.as_ref(),
            _ => self.software.as_ref(),
        };
        // The command line contains an absolute path in the run's directory, which identifies the
        // process.
        let record = undo.starting(name, &software.command_marker(&config))?;
        let mut command = software.command(&config, node.metrics);
        if let Some(clocks) = &self.clocks {
            clocks.apply_to(name, &mut command);
        }
        if let Some(namespaces) = &self.namespaces {
            command = in_namespace(namespaces, name, &command)?;
        }
        if let Some(proxies) = &self.proxies {
            proxies.node_starts(node.member.id);
        }
        let child = command
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0)
            .spawn()
            .with_context(|| format!("cannot start {:?} for {name}", command.get_program()))?;
        let pid = child.id();
        node.child = Some(child);
        undo.started(record, pid)?;
        node.undo = Some(record);
        if let Some(group) = &node.group {
            // It runs outside the group for a few milliseconds; the resources that it uses until
            // then are not counted.
            group
                .add_process(pid)
                .with_context(|| format!("cannot move {name} to its control group"))?;
        }
        Ok(pid)
    }

    /// Sends SIGTERM to all nodes, and SIGKILL to those that still run after `grace`. SIGCONT comes
    /// first, because a stopped process does not handle SIGTERM.
    pub(crate) fn stop_all(&mut self, grace: Duration) {
        let grace = if self.software.shuts_down_gracefully() { grace } else { Duration::ZERO };
        let deadline = Instant::now() + grace;
        // Brokers first: their controlled shutdown needs the controllers.
        let (brokers, controllers): (Vec<_>, Vec<_>) =
            self.nodes.iter_mut().partition(|node| node.roles.has_broker());
        for mut stage in [brokers, controllers] {
            for node in &mut stage {
                reap(node);
                let Some(process) = node.child.as_ref().and_then(|child| Process::find(child.id()))
                else {
                    continue;
                };
                // The process may exit at this moment.
                let _ = process.resume();
                let _ = process.terminate();
            }
            for node in &mut stage {
                let Some(child) = &mut node.child else { continue };
                while Instant::now() < deadline && matches!(child.try_wait(), Ok(None)) {
                    std::thread::park_timeout(Duration::from_millis(10));
                }
                let _ = child.kill();
                let _ = child.wait();
                node.child = None;
            }
        }
    }

    /// Drops this value without stopping the processes.
    pub fn detach(mut self) {
        for node in &mut self.nodes {
            node.child = None;
        }
    }

    fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.member.name == name)
    }

    fn node_mut(&mut self, name: &str) -> Option<&mut Node> {
        self.nodes.iter_mut().find(|node| node.member.name == name)
    }
}

impl Node {
    fn config(&self) -> PathBuf {
        self.dir.join("server.properties")
    }

    fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Its log directories in `data`; with a single one that is `data` itself.
    fn log_dirs(&self, data: &Path, count: u32) -> Vec<PathBuf> {
        match (count, self.roles.has_broker()) {
            (2.., true) => (1..=count).map(|number| data.join(log_dir(number))).collect(),
            _ => vec![data.to_path_buf()],
        }
    }

    /// Whether its file systems are mounted. Without them the directory is empty, and the node
    /// would start without its data.
    fn has_its_data(&self) -> bool {
        self.disk.as_ref().is_none_or(Disk::has_power)
            && self.fuse.as_ref().is_none_or(Fuse::is_mounted)
    }

    /// Removes its control group, if it has one. All of its processes must have exited.
    fn remove_control_group(&mut self) {
        if let Some(Err(error)) = self.group.take().map(ControlGroup::remove) {
            tracing::warn!(
                node = self.member.name,
                %error,
                "cannot remove the node's control group; remove it with `highwater doctor --clean`"
            );
        }
    }
}

impl Drop for Local {
    fn drop(&mut self) {
        // The run may have failed: its processes and control groups are removed in any case.
        self.stop_all(Duration::ZERO);
        self.nodes.iter_mut().for_each(Node::remove_control_group);
    }
}

/// The same command in the node's network namespace.
fn in_namespace(namespaces: &NetworkNamespaces, node: &str, command: &Command) -> Result<Command> {
    let mut inside = namespaces
        .command(node, command.get_program())
        .with_context(|| format!("{node} has no network namespace"))?;
    inside.args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => inside.env(name, value),
            None => inside.env_remove(name),
        };
    }
    Ok(inside)
}

/// Reaps the node's process if it has exited. Returns the exit status.
fn reap(node: &mut Node) -> Option<String> {
    let Ok(Some(status)) = node.child.as_mut()?.try_wait() else { return None };
    node.child = None;
    Some(status.to_string())
}
