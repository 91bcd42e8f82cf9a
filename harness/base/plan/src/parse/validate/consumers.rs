//! Checks the protocol and the racks of a workload's consumers.

use super::Validator;
use crate::plan::{Consumers, Target, TargetKind, WorkloadName};
use model::settings::GroupProtocol;

const SELECTOR: &str = "replica.selector.class";

impl Validator<'_> {
    /// Accepts `classic`, and the newer protocol of the workload: `streams` or `consumer`.
    pub(super) fn read_group_protocol(
        &mut self,
        given: Option<GroupProtocol>,
        name: WorkloadName,
    ) -> Option<GroupProtocol> {
        let is_streams = name.consumers() == Consumers::Streams;
        let own = if is_streams { GroupProtocol::Streams } else { GroupProtocol::Consumer };
        if let Some(other) = given.filter(|given| ![own, GroupProtocol::Classic].contains(given)) {
            let message = format!(
                "the workload `{}` cannot use the protocol `{}`",
                name.as_str(),
                other.as_str()
            );
            self.error(
                "workload.group_protocol",
                message,
                format!("use \"{}\" or \"classic\"", own.as_str()),
            );
        }
        given.or(is_streams.then_some(own))
    }

    /// Rejects unknown racks, and brokers without a replica selector. In both cases consumers would
    /// read from the leaders, and the run would not show it.
    pub(super) fn check_consumer_racks(&mut self, racks: &[String], target: &Target) {
        if racks.is_empty() || target.kind == TargetKind::External {
            return;
        }
        let path = "workload.consumer_racks";
        let count = target.racks.as_ref().map_or(0, Vec::len);
        let known: Vec<String> = (1..=count).map(|number| format!("r{number}")).collect();
        if let Some(unknown) = racks.iter().find(|rack| !known.contains(rack)) {
            let help = match count {
                0 => "add `racks` to [target]; they are named r1, r2, …".to_owned(),
                _ => format!("use {}", known.join(", ")),
            };
            self.error(path, format!("the target has no rack `{unknown}`"), help);
        } else if !target.properties.contains_key(SELECTOR) {
            let help = format!(
                "add \"{SELECTOR}\" = \"org.apache.kafka.common.replica.RackAwareReplicaSelector\" \
                 to [target.properties]"
            );
            self.error(path, "the brokers would send no consumer to a follower", help);
        }
    }
}
