//! A node's `server.properties`: defaults of the software, the profile, the plan's properties, and
//! the node's identity and addresses.

use super::listeners::INTERNAL;
use super::{Local, Node};
use crate::RequestedSettings;
use crate::software::LISTENER;
use std::collections::BTreeMap;
use std::fmt::Write as _;

impl Local {
    /// The settings that do not depend on the node's identity. The plan overrides the profile, and
    /// the profile the defaults.
    fn requested_properties(&self, node: &Node) -> BTreeMap<String, String> {
        let mut properties: BTreeMap<String, String> = BTreeMap::new();
        let mut set = |name: &str, value: String| properties.insert(name.to_string(), value);
        let replicas = self.layout.brokers.min(3);
        set("offsets.topic.replication.factor", replicas.to_string());
        set("offsets.topic.num.partitions", "5".to_string());
        set("share.coordinator.state.topic.replication.factor", replicas.to_string());
        let min_isr = replicas.saturating_sub(1).max(1).to_string();
        set("share.coordinator.state.topic.min.isr", min_isr);
        set("share.coordinator.state.topic.num.partitions", "5".to_string());
        set("transaction.state.log.replication.factor", replicas.to_string());
        set("transaction.state.log.min.isr", replicas.saturating_sub(1).max(1).to_string());
        set("transaction.state.log.num.partitions", "5".to_string());
        set("default.replication.factor", replicas.to_string());
        // A client that still uses a deleted topic must not create it again.
        set("auto.create.topics.enable", "false".to_string());
        for (name, value) in self.software.defaults(self.layout.brokers) {
            set(name, value);
        }
        if self.layout.fast {
            for (name, value) in plan::Profile::Fast.properties() {
                set(name, (*value).to_string());
            }
        }
        for (name, value) in &self.layout.properties {
            set(name, value.clone());
        }
        let rack = self.layout.racks.iter().position(|rack| rack.contains(&node.member.name));
        if let Some(rack) = rack.filter(|_| node.roles.has_broker()) {
            set("broker.rack", format!("r{}", rack + 1));
        }
        properties
    }

    /// The node's identity and addresses, which a plan cannot override.
    fn own_properties(&self, node: &Node) -> BTreeMap<String, String> {
        let mut listeners = Vec::new();
        let as_broker = match node.roles.has_broker() {
            true => self.listeners(node),
            false => Vec::new(),
        };
        listeners.extend(
            as_broker.iter().map(|listener| format!("{}://{}", listener.name, listener.bound)),
        );
        if node.roles.has_controller() {
            listeners.push(format!("{LISTENER}://{}:{}", node.address, node.controller_port));
        }
        let mut properties: BTreeMap<String, String> = BTreeMap::new();
        let mut set = |name: &str, value: String| properties.insert(name.to_string(), value);
        set("process.roles", node.roles.as_str().to_string());
        set("node.id", node.member.id.to_string());
        let (quorum, value) = self.quorum_property();
        set(quorum, value);
        set("listeners", listeners.join(","));
        let advertised =
            as_broker.iter().map(|listener| format!("{}://{}", listener.name, listener.advertised));
        let advertised: Vec<String> = advertised.chain(self.advertised_controller(node)).collect();
        if !advertised.is_empty() {
            set("advertised.listeners", advertised.join(","));
        }
        if node.roles.has_broker() {
            let inter_broker = as_broker.last().map_or("PLAINTEXT", |listener| listener.name);
            set("inter.broker.listener.name", inter_broker.to_string());
        }
        set("controller.listener.names", LISTENER.to_string());
        let internal = match as_broker.iter().any(|listener| listener.name == INTERNAL) {
            true => format!(",{INTERNAL}:PLAINTEXT"),
            false => String::new(),
        };
        set(
            "listener.security.protocol.map",
            format!("PLAINTEXT:PLAINTEXT,{LISTENER}:PLAINTEXT{internal}"),
        );
        let log_dirs = node.log_dirs(&node.data(), self.layout.log_dirs);
        match log_dirs.as_slice() {
            // `log.dirs` would split a path that contains a comma.
            [data] => set("log.dir", data.display().to_string()),
            several => {
                let several: Vec<String> =
                    several.iter().map(|dir| dir.display().to_string()).collect();
                set("metadata.log.dir", several[0].clone());
                set("log.dirs", several.join(","))
            }
        };
        let id = &self.layout.cluster_id;
        for (name, value) in self.software.node_properties(node.member.id, id, node.metrics) {
            set(name, value);
        }
        properties
    }

    /// The entry of `advertised.listeners` for a controller's proxy. A quorum leader sends it to
    /// the other voters, also in a static quorum. Without it, they could bypass the proxy.
    fn advertised_controller(&self, node: &Node) -> Option<String> {
        let software = self.upgrade.as_ref().filter(|_| node.is_upgraded).unwrap_or(&self.software);
        let proxy = self.controller_proxy(node).filter(|_| software.advertises_controllers())?;
        Some(format!("{LISTENER}://{proxy}"))
    }

    /// The content of the node's `server.properties`.
    pub(super) fn properties(&self, node: &Node) -> String {
        let mut properties = self.requested_properties(node);
        properties.extend(self.own_properties(node));
        let mut text = String::from("# Generated by highwater for this run.\n");
        for (name, value) in properties {
            let _ = writeln!(text, "{name}={value}");
        }
        text
    }

    /// The settings that each broker of the cluster was started with.
    pub(super) fn settings_of_brokers(&self) -> Vec<RequestedSettings> {
        let requested = |node: &Node| RequestedSettings {
            node: node.member.name.clone(),
            id: node.member.id,
            settings: self.requested_properties(node),
            // Kafka also reports the node's id under this older name.
            own: self.own_properties(node).into_keys().chain(["broker.id".to_string()]).collect(),
        };
        self.member_brokers().map(requested).collect()
    }
}
