//! The command or request for an action on a node, and its input.

use super::{HookTarget, HttpAction, NodeAction, SshAction};
use crate::undo::HealCommand;
use plan::external::{HttpRequest, Via};
use plan::link::Link;
use plan::target::Peer;
use plan::{Fault, FaultName};
use std::collections::BTreeMap;

/// Unknown host keys and questions for passwords are errors.
const SSH: &str =
    r#"ssh -o BatchMode=yes -o ConnectTimeout=10 $HIGHWATER_SSH_OPTIONS "$HIGHWATER_HOST""#;
/// Runs its input as root, on a host after a login.
pub(super) const ROOT_SHELL: &str = r#"SSH_PORT=${SSH_CONNECTION##* }; CLIENTS=${SSH_CONNECTION%% *}; [ "$(id -u)" = 0 ] || root="sudo -n"; \
exec $root env SSH_PORT="${SSH_PORT:-22}" CLIENTS="$CLIENTS" sh -s"#;
const CUT_SCRIPT: &str = include_str!("cut.sh");
const NODE_SCRIPT: &str = include_str!("node.sh");
const CONTAINER_SCRIPT: &str = include_str!("container.sh");
const POD_SCRIPT: &str = include_str!("pod.sh");
const IN_POD_SCRIPT: &str = include_str!("in_pod.sh");
/// The beginning of the names of all variables.
const PREFIX: &str = "HIGHWATER_";

/// A fault on one node, for its commands.
#[derive(Clone, Debug)]
pub struct Invocation {
    target: HookTarget,
    fault: Fault,
    /// For the user's own commands and requests.
    environment: BTreeMap<String, String>,
    /// For the scripts.
    variables: BTreeMap<&'static str, String>,
}

impl Invocation {
    /// `unique`: a text that no other fault has.
    pub fn new(
        target: HookTarget,
        node: &str,
        fault: Fault,
        peers: &[Peer],
        unique: &str,
    ) -> Invocation {
        let names: Vec<String> = peers.iter().map(Peer::to_string).collect();
        let healed_within = target.healed_within.as_secs().max(1).to_string();
        let mut environment = BTreeMap::from([
            (format!("{PREFIX}FAULT"), fault.to_string()),
            (format!("{PREFIX}FAULT_ID"), unique.to_string()),
            (format!("{PREFIX}NODE"), node.to_string()),
            (format!("{PREFIX}NODE_ID"), target.id.to_string()),
            (format!("{PREFIX}HOST"), target.host.clone()),
            (format!("{PREFIX}PEERS"), names.join(" ")),
            (format!("{PREFIX}HEALED_WITHIN_S"), healed_within.clone()),
        ]);
        for (name, value) in fault.parameters() {
            environment.insert(format!("{PREFIX}{}", name.to_ascii_uppercase()), value.to_string());
        }
        // A cut without peers would isolate the node, so that a peer without a known host stays in the list: the script rejects it.
        let host = |name: &String| match target.hosts.get(name) {
            Some(host) if !host.is_empty() => host.clone(),
            _ => name.clone(),
        };
        let hosts: Vec<String> = match fault {
            Fault::Isolate { .. } => Vec::new(),
            _ => names.iter().map(host).collect(),
        };
        let cut = fault.cut().unwrap_or_default();
        let mut variables = BTreeMap::from([
            ("fault", fault.to_string()),
            ("id", unique.to_string()),
            ("peers", hosts.join(" ")),
            ("direction", cut.direction.as_str().to_string()),
            ("how", cut.how.as_str().to_string()),
            ("connections", cut.connections.as_str().to_string()),
            ("healed_within_s", healed_within),
        ]);
        if let Fault::Link(Link::Loss { percent, .. }) = fault {
            variables.insert("percent", percent.to_string());
        }
        Invocation { target, fault, environment, variables }
    }

    /// What an action takes; `None`: nothing, because the other actions show its result.
    pub fn command(&self, action: &str) -> Option<NodeAction> {
        let mut environment = self.environment.clone();
        environment.insert(format!("{PREFIX}ACTION"), action.to_string());
        let mut variables = self.variables.clone();
        variables.insert("action", action.to_string());
        let directory = std::env::current_dir().ok();
        let directory = directory.and_then(|own| own.into_os_string().into_string().ok());
        let directory = directory.unwrap_or_default();
        let (command, input) = match &self.target.via {
            Via::Command { inject, probe, heal } => match action {
                "inject" => (inject.clone(), String::new()),
                "heal" => (heal.clone(), String::new()),
                _ => (probe.clone()?, String::new()),
            },
            Via::Http { inject, probe, heal, headers } => {
                let request = match action {
                    "inject" => inject,
                    "heal" => heal,
                    _ => probe.as_ref()?,
                };
                return Some(NodeAction::Request(HttpAction {
                    request: filled(request, &environment),
                    headers: headers.clone(),
                    directory,
                    timeout_ms: self.timeout_ms(),
                }));
            }
            Via::Ssh { unit, process, ssh_config, login, data } => {
                let given = |text: &Option<String>| text.clone().unwrap_or_default();
                variables.extend([("unit", given(unit)), ("process", given(process))]);
                variables.insert("data", given(data));
                let input = script(&variables, &[CUT_SCRIPT, NODE_SCRIPT]);
                if let Some(login) = login.clone() {
                    let (host, timeout_ms) = (self.target.host.clone(), self.timeout_ms());
                    let script = SshAction { host, login, directory, input, timeout_ms };
                    return Some(NodeAction::Ssh(script));
                }
                let options = ssh_config.as_ref().map(|file| format!("-F {file}"));
                environment.insert(format!("{PREFIX}SSH_OPTIONS"), options.unwrap_or_default());
                (format!("{SSH} {}", quoted(ROOT_SHELL)), input)
            }
            Via::Container { container, program } => {
                let both = [("container", container.clone()), ("program", program.clone())];
                variables.extend(both);
                if let Fault::Terminate { grace } = self.fault {
                    variables.insert("grace_s", grace.0.div_ceil(1000).to_string());
                }
                ("sh -s".to_string(), script(&variables, &[CONTAINER_SCRIPT]))
            }
            Via::Kubernetes { pod, namespace, container, process, program } => {
                let option = |name: &str, value: &Option<String>| match value {
                    Some(value) => format!(" --{name} {}", quoted(value)),
                    None => String::new(),
                };
                let kubectl = format!("{program}{}", option("namespace", namespace));
                if action != "clean" && self.ends_the_pod() {
                    // The command that deletes the pod ends when it is gone.
                    if action == "probe-effect" {
                        return None;
                    }
                    // A shell splits the variable without removing quotes, which names do not need.
                    variables
                        .extend([("kubectl", kubectl.replace('\'', "")), ("pod", pod.clone())]);
                    ("sh -s".to_string(), script(&variables, &[POD_SCRIPT]))
                } else {
                    variables.insert("process", process.clone());
                    let (pod, container) = (quoted(pod), option("container", container));
                    let command = format!("{kubectl} exec --stdin {pod}{container} -- sh -s");
                    (command, script(&variables, &[CUT_SCRIPT, IN_POD_SCRIPT]))
                }
            }
        };
        let timeout_ms = self.timeout_ms();
        Some(NodeAction::Command(HealCommand {
            command,
            directory,
            environment,
            input,
            timeout_ms,
        }))
    }

    fn timeout_ms(&self) -> u64 {
        self.target.timeout.as_millis() as u64
    }

    fn ends_the_pod(&self) -> bool {
        let name = self.fault.name();
        [FaultName::Kill, FaultName::Terminate, FaultName::CrashLoop].contains(&name)
    }
}

/// The request with the values of the variables: `{fault}` for `HIGHWATER_FAULT`.
fn filled(request: &HttpRequest, environment: &BTreeMap<String, String>) -> HttpRequest {
    let mut request = request.clone();
    for (name, value) in environment {
        let name = name.trim_start_matches(PREFIX).to_ascii_lowercase();
        // A body is JSON, where a text must not end early. Other values do not change.
        let quoted = serde_json::Value::from(value.as_str()).to_string();
        let escaped = &quoted[1..quoted.len() - 1];
        request.texts().for_each(|text| *text = text.replace(&format!("{{{name}}}"), escaped));
    }
    request
}

/// The scripts after their variables.
fn script(variables: &BTreeMap<&'static str, String>, scripts: &[&str]) -> String {
    let lines = variables.iter().map(|(name, value)| format!("{name}={}\n", quoted(value)));
    lines.chain(scripts.iter().map(|script| script.to_string())).collect()
}

fn quoted(value: &str) -> String {
    format!("'{}'", value.replace('\'', r"'\''"))
}
