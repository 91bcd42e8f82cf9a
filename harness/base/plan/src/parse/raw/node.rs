//! The keys of `[[target.node]]`.

use super::RawClientProperty;
use crate::external::{HttpRequest, NodeIds};
use crate::units::Millis;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Node")]
pub struct RawNode {
    /// The node; `"*"`: all without an entry of their own.
    /// Default: `"*"`
    pub id: Option<RawNodeIds>,
    /// How faults reach the node. Without it, they are refused.
    /// Default: `"command"` or `"http"` if there is `inject`
    pub via: Option<ViaKind>,
    /// The name of its host. `{id}` in a text of the entry stands for the node's id, except in
    /// `login`, `headers` and `debug_image`.
    pub host: Option<String>,
    /// Where the node serves `GET /metrics` [with Kafka's names](broker.md#metrics).
    pub metrics: Option<String>,
    /// `command`, `http`: a shell command or a request that injects a fault.
    /// Required.
    pub inject: Option<RawAction>,
    /// `command`, `http`: succeeds if the fault is in effect, or over. Without it, only faults that
    /// [the protocol shows](confirmation.md) are possible.
    pub probe: Option<RawAction>,
    /// `command`, `http`: the same to end it.
    /// Required.
    pub heal: Option<RawAction>,
    /// After this time an action is ended, and has failed.
    /// Default: `"30s"`
    pub timeout: Option<Millis>,
    /// `ssh`: the broker's systemd unit.
    /// Default: `"kafka.service"`
    pub unit: Option<String>,
    /// `ssh`, instead of `unit`, and `kubernetes`: a part of the broker's command line. A
    /// supervisor has to restart it after a kill.
    /// Default: absent; `"kafka.Kafka"`
    pub process: Option<String>,
    /// `ssh` with `process`: there is such a supervisor. Otherwise faults that can end the process
    /// are refused.
    /// Default: `false`
    pub supervised: Option<bool>,
    /// `ssh`: a configuration file with users, ports, keys and jump hosts.
    /// Default: that of `ssh`
    pub ssh_config: Option<String>,
    /// `ssh`, instead of `ssh_config`: highwater [logs in itself](#logins-without-the-program-ssh).
    pub login: Option<RawLogin>,
    /// `ssh`: the broker's log directory, whose disk the fault `full` may fill.
    pub data: Option<String>,
    /// `container`: its name. `kubernetes`: the container with the broker.
    /// Default: required; with `kubernetes`, the pod's first one
    pub container: Option<String>,
    /// `container`: `docker` or `podman`. `kubernetes`: the program with its options, such as
    /// `"kubectl --context staging"`.
    /// Default: `"docker"`; `"kubectl"`
    pub program: Option<String>,
    /// `kubernetes`: the broker's pod.
    /// Required.
    pub pod: Option<String>,
    /// `kubernetes`: the namespace of the pod.
    /// Default: that of `kubectl`
    pub namespace: Option<String>,
    /// `container`, `kubernetes`: an image with `nft` or `iptables`, for [cuts without
    /// root](hosts.md#kubernetes) in the broker's container.
    pub debug_image: Option<String>,
    /// `http`: headers of every request. Secrets must be references, as in `[target.client]`.
    #[serde(default)]
    pub headers: BTreeMap<String, RawClientProperty>,
}

#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Login")]
pub struct RawLogin {
    /// Root, or a user who may use `sudo -n`.
    /// Required.
    pub user: String,
    /// The port of the SSH server.
    /// Default: 22
    pub port: Option<std::num::NonZeroU16>,
    /// A [reference](security.md#targetclient) to a private key without a passphrase.
    /// Default: the keys of the SSH agent
    pub key: Option<RawClientProperty>,
    /// The keys of the hosts. Names may be hashed; patterns and `@cert-authority` make no host
    /// known.
    /// Default: `~/.ssh/known_hosts`
    pub known_hosts: Option<String>,
}

/// An action on a node in the user's own words.
#[derive(Clone, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected a shell command, or a request with `url` and optionally `method`, \
                 `body` and `status`"
)]
pub enum RawAction {
    Command(String),
    Request(HttpRequest),
}

/// The value of `via`, without its parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViaKind {
    Command,
    Ssh,
    Container,
    Kubernetes,
    Http,
}

impl ViaKind {
    pub fn as_str(self) -> &'static str {
        match self {
            ViaKind::Command => "command",
            ViaKind::Ssh => "ssh",
            ViaKind::Container => "container",
            ViaKind::Kubernetes => "kubernetes",
            ViaKind::Http => "http",
        }
    }
}

/// A node's id, or `"*"`.
#[derive(Clone)]
pub struct RawNodeIds(pub NodeIds);
