//! A cluster of local processes as a run uses it.

use super::{Local, NodeStatus, reap};
use crate::admin_client::AdminClient;
use crate::software::Roles;
use crate::{Cluster, ExcludedNodes, RequestedSettings};
use admin::{Bootstrap, NewTopic};
use anyhow::Result;
use console::Refused;
use inject::{Clients, Disk, Fuse, Nodes};
use plan::target::Topology;
use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Seek, SeekFrom};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// The most bytes that are read of a node's log since its last start.
const LOG_BYTES_MAX: u64 = 256 * 1024;

impl Cluster for Local {
    /// Formats all nodes, and starts every one except the spares, unless an earlier run has.
    fn make_ready(&mut self, _interrupted: &dyn Fn() -> bool) -> Result<()> {
        if self.nodes.iter().any(|node| node.child.is_some()) {
            return Ok(());
        }
        Local::format(self).map_err(|error| Refused::could_not_run(format!("{error:#}")))?;
        let names: Vec<String> = self.initial_members().map(String::from).collect();
        names.iter().try_for_each(|name| self.start(name).map(drop))
    }

    fn bootstrap(&self) -> Bootstrap {
        Bootstrap::plaintext(&Local::bootstrap(self))
    }

    fn topology(&self) -> Topology {
        let members_with = |has_role: fn(Roles) -> bool, status: NodeStatus| {
            let nodes = self.nodes.iter().filter(|node| node.status == status);
            nodes.filter(|node| has_role(node.roles)).map(|node| node.member.clone()).collect()
        };
        Topology {
            brokers: members_with(Roles::has_broker, NodeStatus::Member),
            controllers: members_with(Roles::has_controller, NodeStatus::Member),
            spares: members_with(Roles::has_broker, NodeStatus::Spare),
        }
    }

    fn brokers(&self) -> BTreeMap<String, i32> {
        let brokers = self.nodes.iter().filter(|node| node.roles.has_broker());
        brokers.map(|node| (node.member.name.clone(), node.member.id)).collect()
    }

    fn names(&self) -> Vec<String> {
        Local::names(self).map(String::from).collect()
    }

    fn enable_admin_faults(&mut self, topic: NewTopic) {
        let admin = AdminClient::new(topic, self.ids(), self.members(), &Cluster::bootstrap(self));
        self.admin_client = Some(admin);
        self.quorum_admin = self.new_quorum_admin();
    }

    fn set_clients(&mut self, clients: Box<dyn Clients>) {
        self.clients = Some(clients);
    }

    fn admin_client(&mut self) -> Option<&mut AdminClient> {
        self.admin_client.as_mut()
    }

    fn metrics(&self) -> Result<Vec<(String, SocketAddr)>, String> {
        if let Some(why) = self.software.missing_metrics() {
            return Err(why);
        }
        Ok(self.nodes.iter().map(|node| (node.member.name.clone(), node.metrics)).collect())
    }

    fn excluded(&self) -> ExcludedNodes {
        self.excluded.clone()
    }

    fn take_exited(&mut self) -> Vec<(String, String)> {
        let mut ended = Vec::new();
        let undo = self.undo.clone();
        for node in &mut self.nodes {
            if let Some(how) = reap(node) {
                if let Some(record) = node.undo.take() {
                    // If this fails, `doctor` looks for the process and does not find it.
                    let _ = undo.undone(record);
                }
                ended.push((node.member.name.clone(), how));
            }
        }
        ended
    }

    fn is_down(&self, node: &str) -> bool {
        self.pid(node).is_none()
    }

    fn log_since_start(&self, node: &str) -> String {
        let Some(node) = self.node(node) else { return String::new() };
        let read = || -> std::io::Result<Vec<u8>> {
            let mut log = fs::File::open(node.dir.join("broker.log"))?;
            let tail_from = log.metadata()?.len().saturating_sub(LOG_BYTES_MAX);
            log.seek(SeekFrom::Start(node.log_from.max(tail_from)))?;
            let mut text = Vec::new();
            log.read_to_end(&mut text)?;
            Ok(text)
        };
        String::from_utf8_lossy(&read().unwrap_or_default()).into_owned()
    }

    /// Spares are excluded: they are not running when the topic for clock readings is created.
    fn stamping_brokers(&self) -> Vec<i32> {
        if self.clocks.is_none() {
            return Vec::new();
        }
        self.member_brokers().map(|node| node.member.id).collect()
    }

    fn requested_settings(&self) -> Vec<RequestedSettings> {
        self.settings_of_brokers()
    }

    fn stopped_data_dir(&self, node: &str) -> Option<PathBuf> {
        self.is_down(node).then(|| self.data_dir(node))
    }

    fn stop(&mut self, grace: Duration) {
        self.stop_all(grace);
    }

    /// Removes the nodes' file systems and control groups. With `keep`, their data is copied to
    /// their directories first.
    fn remove(&mut self, keep: bool) {
        if let Some(store) = self.object_store.take().filter(|_| !keep) {
            // What cannot be deleted only takes space.
            let _ = store.delete_objects();
        }
        for node in &mut self.nodes {
            node.remove_control_group();
            if let Some(fuse) = &mut node.fuse {
                fuse.stop();
            }
            let disk = node.disk.take().filter(|_| keep);
            let kept = disk.map_or(Ok(()), Disk::keep);
            if let Err(error) = kept.and_then(|()| node.fuse.take().map_or(Ok(()), Fuse::keep)) {
                // The verdict does not depend on the data.
                tracing::warn!(node = node.member.name, %error, "cannot keep the node's data");
            }
        }
    }
}
