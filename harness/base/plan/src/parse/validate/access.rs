//! Checks `[[target.node]]`: how faults reach the nodes of a cluster that highwater did not start.

use super::Validator;
use crate::external::{ClientProperty, HttpRequest, NodeAccess, NodeIds, SshLogin, Via};
use crate::parse::raw::{RawAction, RawClientProperty, RawLogin, RawNode, ViaKind};
use crate::units::Millis;
use std::collections::BTreeMap;

const COMMAND_TIMEOUT_DEFAULT: Millis = Millis(30_000);
const SSH_PORT_DEFAULT: u16 = 22;
const UNIT_DEFAULT: &str = "kafka.service";
/// The main class of Apache Kafka's broker.
const PROCESS_DEFAULT: &str = "kafka.Kafka";
const METHODS: [&str; 6] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"];
/// Parts of the names of headers whose values must not be in a plan.
const SECRET_HEADERS: [&str; 5] = ["authorization", "cookie", "key", "secret", "token"];
const REQUEST_OR_COMMAND: [ViaKind; 2] = [ViaKind::Command, ViaKind::Http];

/// A key of `[[target.node]]`, whether an entry has it, and the values of `via` that it belongs to.
type Key = (&'static str, bool, &'static [ViaKind]);

fn keys(node: &RawNode) -> [Key; 15] {
    use ViaKind::{Container, Http, Kubernetes, Ssh};
    [
        ("inject", node.inject.is_some(), &REQUEST_OR_COMMAND),
        ("probe", node.probe.is_some(), &REQUEST_OR_COMMAND),
        ("heal", node.heal.is_some(), &REQUEST_OR_COMMAND),
        ("headers", !node.headers.is_empty(), &[Http]),
        ("unit", node.unit.is_some(), &[Ssh]),
        ("process", node.process.is_some(), &[Ssh, Kubernetes]),
        ("supervised", node.supervised.is_some(), &[Ssh]),
        ("ssh_config", node.ssh_config.is_some(), &[Ssh]),
        ("login", node.login.is_some(), &[Ssh]),
        ("data", node.data.is_some(), &[Ssh]),
        ("container", node.container.is_some(), &[Container, Kubernetes]),
        ("program", node.program.is_some(), &[Container, Kubernetes]),
        ("pod", node.pod.is_some(), &[Kubernetes]),
        ("debug_image", node.debug_image.is_some(), &[Container, Kubernetes]),
        ("namespace", node.namespace.is_some(), &[Kubernetes]),
    ]
}

impl Validator<'_> {
    pub(super) fn read_node_access(&mut self, raw: Vec<RawNode>) -> Vec<NodeAccess> {
        let mut entries: Vec<NodeAccess> = Vec::new();
        for (at, node) in raw.into_iter().enumerate() {
            let path = format!("target.node.{at}");
            let id = node.id.as_ref().map_or(NodeIds::Others, |id| id.0);
            if entries.iter().any(|entry| entry.id == id) {
                let message = "two entries are for the same nodes";
                self.error(&path, message, "use one entry for each `id`, and one with id = \"*\"");
            }
            entries.push(NodeAccess {
                id,
                host: node.host.clone().unwrap_or_default(),
                metrics: node.metrics.clone(),
                timeout: node.timeout.unwrap_or(COMMAND_TIMEOUT_DEFAULT),
                supervised: node.supervised.unwrap_or(false),
                via: self.read_via(&path, node),
            });
        }
        entries
    }

    /// How faults reach the nodes of an entry; `None`: not at all.
    fn read_via(&mut self, path: &str, node: RawNode) -> Option<Via> {
        let kind = node.via.or_else(|| {
            node.inject.as_ref().map(|inject| match inject {
                RawAction::Command(_) => ViaKind::Command,
                RawAction::Request(_) => ViaKind::Http,
            })
        });
        for (name, is_given, kinds) in keys(&node) {
            if is_given && kind.is_none_or(|kind| !kinds.contains(&kind)) {
                let kinds: Vec<String> =
                    kinds.iter().map(|via| format!("\"{}\"", via.as_str())).collect();
                let help = format!("set via = {}, or remove `{name}`", kinds.join(" or "));
                self.error(path, format!("`{name}` does not apply here"), help);
            }
        }
        Some(match kind? {
            ViaKind::Command => self.read_commands(path, node),
            ViaKind::Ssh => self.read_ssh(path, node),
            ViaKind::Container => {
                let help = "add the container's name: container = \"kafka-{id}\"";
                let container = self.require_text(path, "container", node.container, help);
                let program = node.program.unwrap_or_else(|| "docker".to_string());
                Via::Container { container, program, debug_image: node.debug_image }
            }
            ViaKind::Kubernetes => {
                let help = "add the pod's name: pod = \"kafka-{id}\"";
                Via::Kubernetes {
                    pod: self.require_text(path, "pod", node.pod, help),
                    namespace: node.namespace,
                    debug_image: node.debug_image,
                    container: node.container,
                    process: node.process.unwrap_or_else(|| PROCESS_DEFAULT.to_string()),
                    program: node.program.unwrap_or_else(|| "kubectl".to_string()),
                }
            }
            ViaKind::Http => self.read_requests(path, node),
        })
    }

    fn require_text(&mut self, path: &str, key: &str, value: Option<String>, help: &str) -> String {
        if value.as_ref().is_none_or(|value| value.trim().is_empty()) {
            self.error(path, format!("`{key}` is missing"), help);
        }
        value.unwrap_or_default()
    }

    fn read_ssh(&mut self, path: &str, node: RawNode) -> Via {
        self.require_text(
            path,
            "host",
            node.host,
            "add the name of the host: host = \"kafka-{id}\"",
        );
        let unit = match &node.process {
            None => Some(node.unit.unwrap_or_else(|| UNIT_DEFAULT.to_string())),
            Some(_) => node.unit,
        };
        if unit.is_some() && node.process.is_some() {
            let message = "`unit` and `process` exclude each other";
            self.error(path, message, "remove `process` if systemd runs the broker");
        }
        if node.login.is_some() && node.ssh_config.is_some() {
            let message = "`login` and `ssh_config` exclude each other";
            self.error(
                path,
                message,
                "remove `login` to use the program `ssh`, for example with a jump host",
            );
        }
        let login = node.login.map(|login| self.read_login(path, login));
        Via::Ssh {
            unit,
            process: node.process,
            ssh_config: node.ssh_config,
            login,
            data: node.data,
        }
    }

    fn read_login(&mut self, path: &str, raw: RawLogin) -> SshLogin {
        let key = raw.key.and_then(|key| self.read_reference_or_text(path, key));
        if let Some(key) = &key {
            self.require_reference("target", "the `key` of `login`", key);
        }
        let port = raw.port.map_or(SSH_PORT_DEFAULT, Into::into);
        SshLogin { user: raw.user, port, key, known_hosts: raw.known_hosts }
    }

    fn read_commands(&mut self, path: &str, node: RawNode) -> Via {
        let mut command = |key: &str, action: Option<RawAction>| match action {
            Some(RawAction::Request(_)) => {
                let help = "use a shell command, or set via = \"http\"";
                self.error(path, format!("`{key}` is a request"), help);
                None
            }
            Some(RawAction::Command(command)) => Some(command),
            None => None,
        };
        let (inject, heal) = (command("inject", node.inject), command("heal", node.heal));
        let probe = command("probe", node.probe);
        let help = "add a shell command, which finds the fault in HIGHWATER_FAULT";
        Via::Command {
            inject: self.require_text(path, "inject", inject, help),
            probe,
            heal: self.require_text(path, "heal", heal, help),
        }
    }

    fn read_requests(&mut self, path: &str, node: RawNode) -> Via {
        // Stands in for a missing request, whose error rejects the plan.
        let placeholder = || HttpRequest {
            method: "GET".to_string(),
            url: String::new(),
            body: None,
            status: Vec::new(),
        };
        let inject = self.read_request(path, "inject", node.inject);
        let heal = self.read_request(path, "heal", node.heal);
        for (key, request) in [("inject", &inject), ("heal", &heal)] {
            if request.is_none() {
                let help = format!("add {key} = {{ url = \"http://{{host}}:8080/{{fault}}\" }}");
                self.error(path, format!("`{key}` is missing"), help);
            }
        }
        Via::Http {
            inject: inject.unwrap_or_else(placeholder),
            probe: self.read_request(path, "probe", node.probe),
            heal: heal.unwrap_or_else(placeholder),
            headers: self.read_headers(path, node.headers),
        }
    }

    fn read_request(
        &mut self,
        path: &str,
        key: &str,
        action: Option<RawAction>,
    ) -> Option<HttpRequest> {
        let request = match action? {
            RawAction::Request(request) => request,
            RawAction::Command(_) => {
                let help = "use { url = \"…\" }, or set via = \"command\"";
                self.error(path, format!("`{key}` is a shell command"), help);
                return None;
            }
        };
        if !METHODS.contains(&request.method.as_str()) {
            let message = format!("`{key}`: unknown method `{}`", request.method);
            self.error(path, message, format!("use one of {}", METHODS.join(", ")));
        }
        if !["http://", "https://"].iter().any(|scheme| request.url.starts_with(scheme)) {
            let message = format!("`{key}`: `{}` is not a URL", request.url);
            self.error(path, message, "use http:// or https://");
        }
        if request.status.iter().any(|status| !(100..600).contains(status)) {
            self.error(path, format!("`{key}`: `status` is not valid"), "use codes such as [200]");
        }
        Some(request)
    }

    fn read_headers(
        &mut self,
        path: &str,
        raw: BTreeMap<String, RawClientProperty>,
    ) -> BTreeMap<String, ClientProperty> {
        let mut headers = BTreeMap::new();
        for (name, value) in raw {
            let Some(value) = self.read_reference_or_text(path, value) else { continue };
            if SECRET_HEADERS.iter().any(|part| name.to_ascii_lowercase().contains(part)) {
                self.require_reference("target", &format!("the header `{name}`"), &value);
            }
            headers.insert(name, value);
        }
        headers
    }
}
