//! Checks replacements of brokers: the cluster's layout, their targets, and the number of spare
//! brokers.

use super::{BROKER_PREFIX, Validator};
use crate::fault::shape::Shape;
use crate::fault::{Fault, FaultName, Needs};
use crate::plan::*;
use model::fault::Role;

impl Validator<'_> {
    /// Rejects replacements that could never complete. `path`: the fault or the step.
    pub(super) fn check_replacement(&mut self, path: &str, on: &Role, plan: &Plan) {
        if plan.target.controllers == Controllers::Combined {
            self.error(
                path,
                "replacing a broker that is also a controller would remove its vote",
                "use dedicated controllers: [target] controllers = 3",
            );
        }
        if plan.topic.replication_factor < 2 {
            let message =
                "with one replica, the data of a replaced broker cannot be copied to the spare";
            self.error(path, message, "use [topic] replication_factor = 3");
        }
        let is_one_broker = match on {
            Role::Leader
            | Role::Follower
            | Role::Coordinator
            | Role::One
            | Role::Successor
            | Role::PreviousLeader => true,
            Role::Node(name) => name.starts_with(BROKER_PREFIX),
            _ => false,
        };
        if !is_one_broker {
            let message = format!("`{}` does not select a single replicated broker", role_name(on));
            let help = "use on = \"leader\", \"follower\", \"one\" or a name such as \"n2\"";
            self.error(&format!("{path}.on"), message, help);
        }
    }

    /// The number of spare brokers: that of the plan, or by default one if the plan replaces a
    /// broker.
    pub(super) fn read_spares(&mut self, given: Option<u32>, plan: &Plan) -> u32 {
        let is_replacement = |fault: Fault| fault.name() == FaultName::ReplaceBroker;
        let replacements = plan.times_at_most(is_replacement);
        let spares = given.unwrap_or(u32::from(replacements > 0));
        let nodes = plan.target.nodes;
        if replacements > spares.into() {
            let message = format!(
                "the plan replaces {replacements} brokers, but has only {spares} spare {}",
                if spares == 1 { "broker" } else { "brokers" }
            );
            let help = format!("use [target] spares = {replacements}, or a smaller `count`");
            self.error("target.spares", message, help);
        } else if spares >= nodes && spares > 0 {
            let message = format!("{spares} spare brokers for {nodes} brokers are too many");
            let help = "use fewer spares than nodes: clients bootstrap from the first brokers, \
                        and one of these must remain";
            self.error("target.spares", message, help);
        } else if spares > 0 && replacements == 0 {
            let message = "no fault of the plan uses the spare brokers";
            self.warn("target.spares", message, "remove `spares`, or add a `replace-broker` fault");
        }
        if replacements > 0 {
            self.check_replacement_conflicts(plan);
        }
        spares
    }

    /// Rejects faults that depend on the names of brokers or on their only replicas.
    fn check_replacement_conflicts(&mut self, plan: &Plan) {
        let help = "use two plans";
        if plan.needs().contains(&Needs::Clocks) {
            let message = "a plan with replace-broker cannot have faults on clocks: \
                           a broker reports its time through a partition that only it has";
            self.error("", message, help);
        }
        let by_racks = |fault| matches!(fault, Fault::Split { shape: Shape::Racks(_) });
        if plan.faults().any(by_racks) {
            let message = "a plan with replace-broker cannot have a split by racks: \
                           the spare broker is in none of these racks";
            self.error("", message, help);
        }
    }
}
