//! The command or request for an action on a node, and its input.

use super::scripts::Variables;
use super::{HealCommand, HookTarget, HttpAction, NodeAction, SshAction};
use plan::Fault;
use plan::external::{HttpRequest, Via};
use plan::shell::quoted;
use plan::target::Peer;
use std::collections::BTreeMap;

/// Unknown host keys and questions for passwords are errors.
const SSH: &str =
    r#"ssh -o BatchMode=yes -o ConnectTimeout=10 $HIGHWATER_SSH_OPTIONS "$HIGHWATER_HOST""#;
/// Runs its input as root, on a host after a login.
pub(super) const ROOT_SHELL: &str = r#"SSH_PORT=${SSH_CONNECTION##* }; CLIENTS=${SSH_CONNECTION%% *}; [ "$(id -u)" = 0 ] || root="sudo -n"; \
exec $root env SSH_PORT="${SSH_PORT:-22}" CLIENTS="$CLIENTS" sh -s"#;
/// The beginning of the names of all variables.
const PREFIX: &str = "HIGHWATER_";

/// A fault on one node, for its commands.
#[derive(Clone, Debug)]
pub struct Invocation {
    target: HookTarget,
    /// For the user's own commands and requests.
    environment: BTreeMap<String, String>,
    /// For the scripts.
    variables: Variables,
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
            (format!("{PREFIX}HEALED_WITHIN_S"), healed_within),
        ]);
        for (name, value) in fault.parameters() {
            environment.insert(format!("{PREFIX}{}", name.to_ascii_uppercase()), value.to_string());
        }
        let variables = Variables::new(&target, fault, peers, unique);
        Invocation { target, environment, variables }
    }

    /// What an action takes; `None`: nothing, because the other actions show its result.
    pub fn command(&self, action: &str) -> Option<NodeAction> {
        let mut environment = self.environment.clone();
        environment.insert(format!("{PREFIX}ACTION"), action.to_string());
        let input = self.variables.script(&self.target.via, action);
        let directory = std::env::current_dir().ok();
        let directory = directory.and_then(|own| own.into_os_string().into_string().ok());
        let directory = directory.unwrap_or_default();
        let command = match &self.target.via {
            Via::Command { inject, probe, heal } => match action {
                "inject" => inject.clone(),
                "heal" => heal.clone(),
                _ => probe.clone()?,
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
            Via::Ssh { ssh_config, login, .. } => {
                if let Some(login) = login.clone() {
                    let (host, timeout_ms) = (self.target.host.clone(), self.timeout_ms());
                    let script = SshAction { host, login, directory, input, timeout_ms };
                    return Some(NodeAction::Ssh(script));
                }
                let options = ssh_config.as_ref().map(|file| format!("-F {file}"));
                environment.insert(format!("{PREFIX}SSH_OPTIONS"), options.unwrap_or_default());
                format!("{SSH} {}", quoted(ROOT_SHELL))
            }
            Via::Container { .. } | Via::Kubernetes { .. } => "sh -s".to_string(),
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

    /// Tells an injection that has not acted yet to do nothing. Only that for a pod makes several
    /// requests first, during which the run may notice a rolling update.
    pub fn withdrawal(&self) -> Option<NodeAction> {
        matches!(self.target.via, Via::Kubernetes { .. }).then(|| self.command("withdraw"))?
    }

    fn timeout_ms(&self) -> u64 {
        self.target.timeout.as_millis() as u64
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
