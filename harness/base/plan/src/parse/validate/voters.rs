//! Checks the metadata quorum of the target, and faults on its voters.

use super::{CONTROLLER_PREFIX, Validator};
use crate::fault::FaultName;
use crate::fault::voter::VoterFault;
use crate::parse::raw::RawPlan;
use crate::plan::*;
use model::fault::Role;

/// With this setting, a removed voter requests to be added again.
const AUTO_JOIN: &str = "controller.quorum.auto.join.enable";
const OBSERVERS_MAX: u32 = 9;

impl RawPlan {
    /// Fills in what faults on voters need, unless the plan sets it: a dynamic quorum, and an
    /// observer that can become a voter.
    pub(super) fn add_voter_defaults(&mut self, cluster: ClusterName) {
        let is_own = |given: Option<ClusterName>| given.unwrap_or_default() == cluster;
        let mut single = Vec::from_iter(self.fault.iter().filter(|fault| is_own(fault.cluster)));
        let mut recipes =
            Vec::from_iter(self.recipe.iter().filter(|recipe| is_own(recipe.cluster)));
        for mix in self.mix.iter().filter(|mix| is_own(mix.cluster)) {
            single.extend(&mix.fault);
            recipes.extend(&mix.recipe);
        }
        let mut faults: Vec<FaultName> = single.iter().map(|fault| fault.name).collect();
        for recipe in recipes {
            faults.extend(recipe.step.iter().flatten().filter_map(|step| step.fault));
        }
        let adds = faults.contains(&FaultName::AddVoter);
        let is_external = self.target.kind == Some(TargetKind::External);
        if !is_external && (adds || faults.contains(&FaultName::RemoveVoter)) {
            self.target.quorum.get_or_insert(Quorum::Dynamic);
            self.target.observers.get_or_insert(u32::from(adds));
        }
    }
}

impl Validator<'_> {
    /// Rejects observers in a static quorum, and too many of them. Caps their number.
    pub(super) fn limit_observers(&mut self, target: &mut Target) {
        if target.observers > 0 && target.quorum.is_static() {
            let message = "a static quorum has no observers: every controller is a voter";
            self.error("target.observers", message, "use quorum = \"dynamic\"");
        } else if target.observers > OBSERVERS_MAX {
            let message = format!("{} observers are out of range", target.observers);
            self.error("target.observers", message, format!("use 0 to {OBSERVERS_MAX}"));
        }
        target.observers = target.observers.min(OBSERVERS_MAX);
    }

    /// The controller that becomes a voter, or stops being one.
    pub(super) fn read_voter_target(
        &mut self,
        path: &str,
        fault: VoterFault,
        on: Option<&str>,
        plan: &Plan,
    ) -> Option<Role> {
        if !self.require_changeable_voters(path, fault, plan) {
            return None;
        }
        let on = match (fault, on) {
            (_, Some(on)) => on,
            (VoterFault::Add, None) => return Some(Role::ControllerObserver),
            (VoterFault::Remove, None) => {
                let help =
                    "add on = \"controller\", which is the active one, or \"controller-follower\"";
                self.error(path, "`on` is missing", help);
                return None;
            }
        };
        let path = &format!("{path}.on");
        let role = self.read_role(path, on, plan)?;
        if let Some(help) = help_for_wrong_target(fault, &role, plan) {
            self.error(path, format!("`{}` cannot target `{on}`", fault.name()), help);
            return None;
        }
        Some(role)
    }

    /// Rejects changes of voters that this cluster does not support. Returns whether this one is
    /// accepted.
    fn require_changeable_voters(&mut self, path: &str, fault: VoterFault, plan: &Plan) -> bool {
        let target = &plan.target;
        if target.quorum.is_static() {
            let message = "the voters of a static quorum cannot be changed";
            self.error(path, message, "use [target] quorum = \"dynamic\", or remove `quorum`");
            return false;
        }
        if fault == VoterFault::Add && target.observers == 0 {
            let message = "every controller is a voter already";
            self.error(path, message, "use [target] observers = 1, or remove `observers`");
            return false;
        }
        if fault == VoterFault::Remove && plan.controller_count() < 2 {
            let message = "the only voter cannot be removed";
            self.error(path, message, "use [target] controllers = 3");
            return false;
        }
        if target.properties.get(AUTO_JOIN).is_some_and(|value| value == "true") {
            let message =
                format!("with {AUTO_JOIN} every controller is added to the voters by itself");
            self.error(path, message, "remove it from [target.properties]");
            return false;
        }
        true
    }
}

/// The help for a role that the fault cannot target. `None`: the fault can target it.
fn help_for_wrong_target(fault: VoterFault, role: &Role, plan: &Plan) -> Option<&'static str> {
    let is_voter = |name: &str| match name.strip_prefix(CONTROLLER_PREFIX) {
        Some(number) => number.parse().is_ok_and(|n: u32| n <= plan.target.dedicated_voters()),
        None => plan.target.controllers == Controllers::Combined,
    };
    match fault {
        VoterFault::Add => match role {
            Role::ControllerObserver => None,
            Role::Node(name) if name.starts_with(CONTROLLER_PREFIX) && !is_voter(name) => None,
            Role::Node(_) => Some(
                "use a controller that is not a voter when the run begins: one of the `observers`",
            ),
            _ => Some("remove `on`, or use the name of one of the `observers`"),
        },
        VoterFault::Remove => match role {
            Role::Controller | Role::ControllerFollower => None,
            Role::Node(name) if is_voter(name) => None,
            Role::Node(_) => Some("use a controller that is a voter when the run begins"),
            _ => Some("use \"controller\", \"controller-follower\" or the name of a controller"),
        },
    }
}
