//! Checks the faults on MirrorMaker's worker processes, and on their links to the clusters.

use super::Validator;
use crate::fault::{FaultName, Resource};
use crate::parse::raw::{RawParameters, RawPlan, RawRecipe, RawTarget};
use crate::plan::*;
use crate::units::Millis;
use model::fault::Role;

/// The conditions that do not depend on a partition.
const WAITS: [&str; 3] = ["time", "cleared", "held"];

impl Validator<'_> {
    /// Builds the plan for the faults on the workers: that of cluster `a`, with the workers as its
    /// nodes. `workers`: their number, or `None` if the user runs the mirror.
    pub(super) fn read_plan_of_workers(
        &mut self,
        raw: RawPlan,
        workers: Option<u32>,
        a: &Plan,
    ) -> Plan {
        let nodes = workers.unwrap_or(1);
        let target = self.read_target(RawTarget::default());
        let mut plan = Plan {
            target: Target { nodes, cuts: Some(crate::fault::CutMechanism::Proxy), ..target },
            // Workers have no data and no ISRs: all of them may fail, at any time.
            limits: Limits {
                damaged: Damaged::AtMost(nodes),
                recovery_wait: Millis(0),
                ..a.limits
            },
            matrix: Default::default(),
            left_out: None,
            ..a.without_faults()
        };
        let has_optional = true;
        self.add_entries(raw.fault, raw.recipe, raw.mix, has_optional, &mut plan);
        if workers.is_none() && plan.faults().next().is_some() {
            let what = "faults on the mirror's workers and links: highwater did not start them";
            self.warn("", format!("the run leaves out the {what}"), "");
            return Plan { left_out: Some(what.to_string()), ..plan.without_faults() };
        }
        plan
    }

    /// Whether this validator checks the part of the plan for a mirror's workers.
    pub(super) fn is_of_workers(&self) -> bool {
        self.cluster == ClusterName::Mirror
    }

    /// Rejects faults that workers cannot have. Returns whether this one is accepted.
    pub(super) fn require_worker_fault(&mut self, path: &str, name: FaultName) -> bool {
        use FaultName::{CrashLoop, Cut, Flap, Isolate, Kill, Stall, Stutter, Terminate};
        let applies = |name: &FaultName| {
            matches!(name, Kill | Terminate | Stall | Stutter | CrashLoop | Cut | Flap | Isolate)
                || matches!(name.properties().resource, Resource::Links | Resource::Limits)
        };
        if applies(&name) {
            return true;
        }
        let names = FaultName::ALL.into_iter().filter(applies).map(FaultName::as_str);
        let names = Vec::from_iter(names);
        let message = format!("`{name}` does not apply to a mirror's workers");
        self.error(&format!("{path}.name"), message, format!("use one of {}", names.join(", ")));
        false
    }

    /// Rejects a recipe that refers to a partition, as every shipped one does. Returns whether this
    /// one is accepted.
    pub(super) fn require_no_partition(&mut self, path: &str, raw: &RawRecipe) -> bool {
        let mut waits = raw.step.iter().flatten().filter_map(|step| step.wait.as_deref());
        if raw.step.is_some() && raw.partition.is_none() && waits.all(|wait| WAITS.contains(&wait))
        {
            return true;
        }
        let help = format!(
            "use steps of your own, no `partition`, and only these waits: {}",
            WAITS.join(", ")
        );
        self.error(path, "the recipe runs on a partition, and workers have none", help);
        false
    }

    pub(super) fn read_worker_role(&mut self, path: &str, text: &str, plan: &Plan) -> Option<Role> {
        let named = (1..=plan.target.nodes).map(|number| Role::Node(format!("w{number}")));
        let roles = [Role::One, Role::Minority, Role::Majority, Role::All].into_iter().chain(named);
        let found = roles.clone().find(|role| role_name(role) == text);
        if found.is_none() {
            let names = Vec::from_iter(roles.map(|role| role_name(&role))).join(", ");
            self.error(path, format!("`{text}` selects no worker"), format!("use one of {names}"));
        }
        found
    }

    /// Reads the clusters on the other side of a worker's links; by default both.
    pub(super) fn read_worker_peers(
        &mut self,
        path: &str,
        raw: &mut RawParameters,
    ) -> Option<Peers> {
        let Some(text) = raw.peers.take() else { return Some(Peers::Clusters) };
        let all = [Peers::Cluster(Site::A), Peers::Cluster(Site::B), Peers::Clusters];
        let found = all.into_iter().find(|peers| peers.to_string() == text);
        if found.is_none() {
            let help = "use peers = \"A\", \"B\" or \"clusters\"";
            self.error(&format!("{path}.peers"), format!("`{text}` is no peer of a worker"), help);
        }
        found
    }
}
