//! A cluster that highwater did not start: its addresses, what it demands of clients, and how to
//! act on its nodes.

use crate::units::Millis;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;

/// Whether this is a property of TLS or SASL, which clients and administration share. All others
/// belong to the workload.
pub fn is_of_security(name: &str) -> bool {
    ["security.", "ssl.", "sasl.", "enable.ssl.", "https."]
        .iter()
        .any(|start| name.starts_with(start))
}

/// Whether the value of this property of a client must not be in a plan.
pub fn is_secret(name: &str) -> bool {
    let ends = [".password", ".passphrase", ".secret", ".token", ".key", ".key.pem", ".config"];
    ends.iter().any(|end| name.ends_with(end))
}

/// A value that may be a secret. Secrets are references, so that no plan, record or report contains
/// them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ClientProperty {
    Text(String),
    /// The value of an environment variable.
    Env {
        env: String,
    },
    /// The content of a file, without the line break at its end.
    File {
        file: String,
    },
    /// What a shell command prints, without the line break at its end.
    Command {
        command: String,
    },
}

/// An entry of `[[target.node]]`. `{id}` in its texts stands for the node's id, except in
/// `login`, `headers` and `debug_image`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeAccess {
    pub id: NodeIds,
    pub host: String,
    /// The address of its `GET /metrics`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metrics: Option<String>,
    /// The time after which a command that acts on the node is killed, and has failed.
    pub timeout: Millis,
    /// The user states that a supervisor restarts a broker that has no systemd unit.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub supervised: bool,
    /// How faults reach the node. Without it, the node must not be harmed.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub via: Option<Via>,
}

/// How faults reach a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "via", rename_all = "kebab-case")]
pub enum Via {
    /// The user's own commands, which a shell runs on this machine.
    Command {
        inject: String,
        /// Shows whether the fault is in effect, or over; without it, the exit codes of the others
        /// do.
        #[serde(skip_serializing_if = "Option::is_none")]
        probe: Option<String>,
        heal: String,
    },
    /// A root shell on the node's host.
    Ssh {
        /// The broker's systemd unit.
        #[serde(skip_serializing_if = "Option::is_none")]
        unit: Option<String>,
        /// Without a unit: a part of the broker's command line. A supervisor has to restart the
        /// broker.
        #[serde(skip_serializing_if = "Option::is_none")]
        process: Option<String>,
        /// A configuration file of `ssh`: users, ports, keys, jump hosts.
        #[serde(skip_serializing_if = "Option::is_none")]
        ssh_config: Option<String>,
        /// Instead of `ssh_config`: highwater logs in itself, without the program `ssh`.
        #[serde(skip_serializing_if = "Option::is_none")]
        login: Option<SshLogin>,
        /// A directory on the broker's disk, which may be filled.
        #[serde(skip_serializing_if = "Option::is_none")]
        data: Option<String>,
    },
    /// A container on this machine, or wherever the program connects to.
    Container {
        container: String,
        /// `docker` or `podman`
        program: String,
        /// An image with `nft` or `iptables`, for the helper containers that make cuts.
        #[serde(skip_serializing_if = "Option::is_none")]
        debug_image: Option<String>,
    },
    /// A pod of Kubernetes.
    Kubernetes {
        pod: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        namespace: Option<String>,
        /// The container with the broker; without it, the pod's default one.
        #[serde(skip_serializing_if = "Option::is_none")]
        container: Option<String>,
        /// A part of the broker's command line.
        process: String,
        /// `kubectl`, with options such as `--context staging`.
        program: String,
        /// An image with `nft` or `iptables`, for an ephemeral container that makes cuts.
        #[serde(skip_serializing_if = "Option::is_none")]
        debug_image: Option<String>,
    },
    /// Requests to an agent, or to a service that injects faults.
    Http {
        inject: HttpRequest,
        /// Shows whether the fault is in effect, or over; without it, the responses to the others
        /// do.
        #[serde(skip_serializing_if = "Option::is_none")]
        probe: Option<HttpRequest>,
        heal: HttpRequest,
        /// The headers of every request.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        headers: BTreeMap<String, ClientProperty>,
    },
}

/// How the built-in SSH client logs in. Undo records contain it too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SshLogin {
    pub user: String,
    pub port: u16,
    /// A reference to a private key without a passphrase. `None`: the keys of the SSH agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<ClientProperty>,
    /// The file with the keys of the hosts. `None`: `~/.ssh/known_hosts`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_hosts: Option<String>,
}

/// An HTTP request. Undo records contain it too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpRequest {
    /// The HTTP method.
    /// Default: `"POST"`
    #[serde(default = "post")]
    pub method: String,
    /// `http://…` or `https://…`; no secret, because it is in the plan.
    /// Required.
    pub url: String,
    /// Sent as JSON, unless `headers` has a `Content-Type`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// The status codes that mean success.
    /// Default: 200 to 299
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub status: Vec<u16>,
}

fn post() -> String {
    "POST".to_string()
}

impl HttpRequest {
    /// The texts that may contain placeholders.
    pub fn texts(&mut self) -> impl Iterator<Item = &mut String> {
        [&mut self.url].into_iter().chain(&mut self.body)
    }
}

/// The nodes of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeIds {
    /// Every node without an entry of its own.
    Others,
    One(i32),
}

impl Serialize for NodeIds {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            NodeIds::Others => to.serialize_str("*"),
            NodeIds::One(id) => to.serialize_i32(*id),
        }
    }
}

impl NodeAccess {
    /// The entry for a node.
    pub fn find(entries: &[NodeAccess], id: i32) -> Option<&NodeAccess> {
        let entry_for = |ids: NodeIds| entries.iter().find(|entry| entry.id == ids);
        entry_for(NodeIds::One(id)).or_else(|| entry_for(NodeIds::Others))
    }

    /// The entry for a node, with its id instead of `{id}`.
    pub fn for_node(entries: &[NodeAccess], id: i32) -> Option<NodeAccess> {
        let mut entry = NodeAccess::find(entries, id)?.clone();
        let set = |text: &mut String| *text = text.replace("{id}", &id.to_string());
        set(&mut entry.host);
        entry.metrics.iter_mut().for_each(set);
        match &mut entry.via {
            None => {}
            Some(Via::Command { inject, probe, heal }) => {
                [inject, heal].into_iter().chain(probe).for_each(set);
            }
            Some(Via::Ssh { unit, process, ssh_config, data, login: _ }) => {
                unit.iter_mut().chain(process).chain(ssh_config).chain(data).for_each(set);
            }
            Some(Via::Container { container, program, debug_image: _ }) => {
                [container, program].into_iter().for_each(set);
            }
            Some(Via::Kubernetes {
                pod,
                namespace,
                container,
                process,
                program,
                debug_image: _,
            }) => {
                let texts = [pod, process, program].into_iter().chain(namespace).chain(container);
                texts.for_each(set);
            }
            Some(Via::Http { inject, probe, heal, headers: _ }) => {
                let requests = [inject, heal].into_iter().chain(probe);
                requests.flat_map(HttpRequest::texts).for_each(set);
            }
        }
        Some(entry)
    }
}
