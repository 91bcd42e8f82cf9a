//! Checks the sources of an application's settings, and the replica placement of a topic.

use super::Validator;
use crate::plan::{Plan, TargetKind, Topic};

impl Validator<'_> {
    pub(super) fn check_application(&mut self, plan: &Plan) {
        if plan.application.sources.topic.is_some() && plan.target.kind != TargetKind::External {
            let message = "a cluster that highwater starts has no existing topic";
            self.error("application.topic", message, "add --bootstrap HOST:PORT or --cluster FILE");
        }
        for axis in plan.matrix.keys().filter(|axis| axis.starts_with("application")) {
            let help = "use one plan for each application";
            self.error("matrix", format!("`{axis}` cannot be an axis"), help);
        }
    }

    pub(super) fn check_placement(&mut self, plan: &Plan) {
        let Topic { replicas, partitions, replication_factor: factor, .. } = &plan.topic;
        if replicas.is_empty() {
            return;
        }
        let nodes = plan.target.nodes;
        let unknown = replicas.iter().flatten().find(|id| !(1..=nodes as i32).contains(id));
        if let Some(id) = unknown.filter(|_| plan.target.kind != TargetKind::External) {
            let message = format!("there is no broker with the id {id}");
            self.error("topic.replicas", message, format!("use 1 to {nodes}"));
        } else if replicas.len() != *partitions as usize
            || replicas.iter().any(|brokers| brokers.len() != usize::from(*factor))
        {
            let message = "`replicas` does not match `partitions` and `replication_factor`";
            let help = format!("use {partitions} lists of {factor} broker ids");
            self.error("topic.replicas", message, help);
        }
    }
}
