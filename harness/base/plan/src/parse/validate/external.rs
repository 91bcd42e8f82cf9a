//! Checks the target `external`: a cluster that highwater did not start.

use super::{Validator, is_name_character};
use crate::external::{ClientProperty, NodeAccess, is_of_security, is_secret};
use crate::fault::{Fault, Resource};
use crate::parse::raw::{RawClientProperty, RawFault, RawTarget};
use crate::plan::*;
use crate::units::Millis;
use model::fault::Role;
use std::collections::{BTreeMap, BTreeSet};

/// The default of `recovery`. ZooKeeper keeps a killed broker's registration for 18 s, and the
/// kubelet delays a fifth restart by 80 s.
pub(super) const RECOVERY: Millis = Millis(180_000);

impl Validator<'_> {
    /// Rejects keys that describe clusters of the other kinds.
    pub(super) fn check_external_keys(&mut self, raw: &RawTarget) {
        let is_external = raw.kind == Some(TargetKind::External);
        let external_keys = [
            ("prefix", raw.prefix.is_some()),
            ("bootstrap", raw.bootstrap.is_some()),
            ("damaged", raw.damaged.is_some()),
            ("unavailable", raw.unavailable.is_some()),
            ("recovery", raw.recovery.is_some()),
            ("durability", raw.durability.is_some()),
            ("default_replication_factor", raw.default_replication_factor.is_some()),
            ("client", !raw.client.is_empty()),
            ("command_config", raw.command_config.is_some()),
            ("node", !raw.node.is_empty()),
        ];
        // A printed plan has `defects = []` for every kind of target.
        let defects = raw.defects.as_ref().is_some_and(|given| !given.is_empty());
        let local_keys = [
            ("defects", defects),
            ("kafka_home", raw.kafka_home.is_some()),
            ("heap", raw.heap.is_some()),
            ("upgrade_to", raw.upgrade_to.is_some()),
            ("log_dirs", raw.log_dirs.is_some()),
            ("spares", raw.spares.is_some()),
            ("quorum", raw.quorum.is_some()),
            ("cuts", raw.cuts.is_some()),
            ("round_trip", raw.round_trip.is_some()),
            ("observers", raw.observers.is_some()),
            ("properties", !raw.properties.is_empty()),
        ];
        let (wrong, message, help) = match is_external {
            true => (
                local_keys.as_slice(),
                "describes a cluster that highwater starts",
                "remove it: an external cluster is as its operators configured it",
            ),
            false => (
                external_keys.as_slice(),
                "describes a cluster that highwater did not start",
                "set kind = \"external\", or remove it",
            ),
        };
        for (key, _) in wrong.iter().filter(|(_, is_given)| *is_given) {
            self.error(&format!("target.{key}"), format!("`{key}` {message}"), help);
        }
        if is_external && raw.bootstrap.as_ref().is_none_or(Vec::is_empty) {
            let help = "add the addresses of some brokers: bootstrap = [\"kafka-1:9092\"]";
            self.error("target.bootstrap", "`bootstrap` is missing", help);
        }
        for address in raw.bootstrap.iter().flatten() {
            if !is_address(address) {
                let message = format!("`{address}` is not an address");
                self.error("target.bootstrap", message, "use host:port, such as \"kafka-1:9092\"");
            }
        }
    }

    /// The faults to inject, with their positions in the file. The plan gets a note on optional
    /// ones that are left out.
    pub(super) fn select_faults(
        &mut self,
        faults: impl Iterator<Item = (usize, RawFault)>,
        has_optional: bool,
        plan: &mut Plan,
    ) -> Vec<(usize, RawFault)> {
        let (mut selected, mut names) = (Vec::new(), BTreeSet::new());
        for (at, mut fault) in faults {
            if fault.optional.take() == Some(true) && !has_optional {
                names.insert(fault.name.as_str());
            } else {
                selected.push((at, fault));
            }
        }
        if !names.is_empty() {
            let what = format!("the plan's optional faults ({})", Vec::from_iter(names).join(", "));
            let help = "to inject them, set optional_faults = true in [target]";
            self.warn("", format!("{what} are left out"), help);
            plan.left_out = Some(format!("{what}; {help}"));
        }
        selected
    }

    pub(super) fn read_client_properties(
        &mut self,
        raw: BTreeMap<String, RawClientProperty>,
    ) -> BTreeMap<String, ClientProperty> {
        let mut properties = BTreeMap::new();
        for (name, value) in raw {
            let path = format!("target.client.{name}");
            if !is_of_security(&name) {
                let message = format!("`{name}` is not a property of TLS or SASL");
                self.error(&path, message, "set it in [workload.properties]");
            }
            let Some(property) = self.read_reference_or_text(&path, value) else { continue };
            if name == "sasl.jaas.config" && matches!(property, ClientProperty::Text(_)) {
                let message =
                    "`sasl.jaas.config` contains secrets, and plans are stored with every run";
                let help = "remove it, and name the file of Kafka's tools: command_config = \
                            \"client.properties\" in [target], or --command-config";
                self.error("target.client", message, help);
            } else if is_secret(&name) {
                self.require_reference("target.client", &format!("`{name}`"), &property);
            }
            properties.insert(name, property);
        }
        properties
    }

    /// Rejects properties of TLS and SASL among those of the workload: these are stored in the
    /// history, and the admin client does not use them.
    pub(super) fn reject_security_properties(&mut self, workload: &BTreeMap<String, String>) {
        for name in workload.keys().filter(|name| is_of_security(name)) {
            let message = format!("`{name}` is a property of TLS or SASL");
            self.error("workload.properties", message, "set it in [target.client]");
        }
    }

    /// Rejects a secret that is in the plan's text. `path` must not be that of the secret itself,
    /// because the error prints the line at `path`.
    pub(super) fn require_reference(&mut self, path: &str, name: &str, secret: &ClientProperty) {
        if matches!(secret, ClientProperty::Text(_)) {
            let message = format!("{name} is a secret, and plans are stored with every run");
            let help = "use { env = \"NAME\" }, { file = \"PATH\" } or { command = \"COMMAND\" }, \
                        and change the secret if the plan was shared";
            self.error(path, message, help);
        }
    }

    pub(super) fn read_reference_or_text(
        &mut self,
        path: &str,
        value: RawClientProperty,
    ) -> Option<ClientProperty> {
        let reference = match value {
            RawClientProperty::Value(value) => return Some(ClientProperty::Text(value.0)),
            RawClientProperty::Reference(reference) => reference,
        };
        match (reference.env, reference.file, reference.command) {
            (Some(env), None, None) => Some(ClientProperty::Env { env }),
            (None, Some(file), None) => Some(ClientProperty::File { file }),
            (None, None, Some(command)) => Some(ClientProperty::Command { command }),
            _ => {
                let message = "a reference names either a variable, a file or a command";
                let help =
                    "use { env = \"NAME\" }, { file = \"PATH\" } or { command = \"COMMAND\" }";
                self.error(path, message, help);
                None
            }
        }
    }

    pub(super) fn read_prefix(&mut self, prefix: Option<String>) -> String {
        let prefix = prefix.unwrap_or_default();
        if !prefix.chars().all(is_name_character) || prefix.len() > 100 {
            let help = "use letters, digits, `-`, `_` and `.`, at most 100 characters";
            self.error("target.prefix", format!("no topic name can begin with `{prefix}`"), help);
        }
        prefix
    }

    /// Rejects faults that this target cannot have. `path`: the fault or the step.
    pub(super) fn check_fault_on_external(
        &mut self,
        path: &str,
        fault: Fault,
        on: &Role,
        plan: &Plan,
    ) {
        if plan.target.kind != TargetKind::External {
            return;
        }
        // A node's name is one letter, followed by its id.
        let named_id = match on {
            Role::Node(name) => name.get(1..).and_then(|id| id.parse::<i32>().ok()),
            _ => None,
        };
        let is_reached =
            |id| NodeAccess::find(&plan.target.node, id).is_some_and(|access| access.via.is_some());
        match fault.resource() {
            Resource::Topic | Resource::Store | Resource::Clients => {}
            _ if fault == Fault::ReplaceBroker => {
                let message = "highwater cannot start a spare broker of an external cluster";
                self.error(path, message, "use [target] kind = \"kafka\"");
            }
            Resource::Quorum => {
                let message =
                    format!("`{fault}` is not supported on a cluster that highwater did not start");
                self.error(path, message, "use [target] kind = \"kafka\"");
            }
            _ if !plan.target.node.iter().any(|node| node.via.is_some()) => {
                let message = format!(
                    "`{fault}` acts on a node, and the plan does not say how to reach the nodes"
                );
                let help = "add [[target.node]], which `highwater init` writes; without access to \
                            the nodes, use `highwater watch` during a restart or an upgrade, or \
                            faults on topics and clients";
                self.error(path, message, help);
            }
            _ => {
                if let Some(id) = named_id.filter(|id| !is_reached(*id)) {
                    let message = format!("the plan does not allow faults on node {id}");
                    let help = format!("add [[target.node]] with id = {id} and `via`");
                    self.error(&format!("{path}.on"), message, help);
                }
            }
        }
    }

    /// Rejects a plan or recipe that may harm more brokers at the same time than the owner of the
    /// cluster allows.
    pub(super) fn require_consent(&mut self, path: &str, what: &str, brokers: usize, plan: &Plan) {
        let brokers = brokers.min(plan.target.nodes as usize);
        let allowed = plan.target.damaged_max();
        if self.knows_cluster && brokers > allowed {
            let message = format!(
                "{what} may harm {brokers} brokers at the same time, and the cluster allows \
                 {allowed}"
            );
            let help = format!(
                "other topics would be unavailable then, and could lose records; to allow that, \
                 set damaged = {brokers} in the cluster's [target]"
            );
            self.error(path, message, help);
        }
    }

    /// The help for a fault that needs dedicated controllers. `None`: the cluster has them, or may
    /// have them. `local`: the help for a cluster that highwater starts.
    pub(super) fn help_if_controllers_combined(
        &self,
        plan: &Plan,
        local: &'static str,
    ) -> Option<&'static str> {
        let help = match plan.target.kind {
            TargetKind::External => {
                "use another fault, or a cluster with dedicated controllers; if the cluster does \
                 not report its voters, and keeps its metadata outside the brokers, \
                 say so with controllers = 3 in its [target]"
            }
            TargetKind::Bundled | TargetKind::Kafka => local,
        };
        (self.knows_cluster && plan.target.controllers == Controllers::Combined).then_some(help)
    }
}

/// Whether the text is one `host:port`.
fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let has_port = port.parse::<u16>().is_ok_and(|port| port > 0);
    !host.is_empty() && has_port && !text.contains([',', '/', ' '])
}

/// The help for a cluster that is too small. `key`: what a plan that starts its own cluster sets.
pub(super) fn larger_cluster(plan: &Plan, key: &str) -> String {
    match plan.target.kind {
        TargetKind::External => "use another fault, or a larger cluster".to_string(),
        TargetKind::Bundled | TargetKind::Kafka => format!("use [target] {key}"),
    }
}
