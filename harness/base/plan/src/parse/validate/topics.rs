//! Checks faults on the topic: their parameters, whether they affect the whole topic or a
//! partition, and what the target supports.

use super::ranges::PARTITIONS;
use super::{BROKER_PREFIX, CONTROLLER_PREFIX, Validator};
use crate::fault::topic::{
    CONFIG_TEXT_BYTES_MAX, ConfigText, NodeList, Oldest, Replicas, TopicFault,
};
use crate::fault::{Fault, FaultName};
use crate::parse::raw::RawParameters;
use crate::plan::*;
use model::fault::Role;

/// The most partitions that one fault adds.
const ADDED_MAX: u64 = 1000;
const PERCENT_DEFAULT: u64 = 50;

impl Validator<'_> {
    pub(super) fn read_topic_fault(
        &mut self,
        path: &str,
        name: FaultName,
        raw: &mut RawParameters,
        plan: &Plan,
    ) -> Option<TopicFault> {
        let topic = &plan.topic.name;
        let is_a_node = |prefix| {
            topic.strip_prefix(prefix).is_some_and(|number: &str| number.parse::<u32>().is_ok())
        };
        if is_a_node(BROKER_PREFIX) || is_a_node(CONTROLLER_PREFIX) {
            let message = format!(
                "the topic `{topic}` has the name of a node, so reports would be ambiguous"
            );
            self.error("topic.name", message, "use another name for the topic");
        }
        match name {
            FaultName::ChangeConfig => {
                let key = raw.key.take();
                let value = raw.value.take().map(|value| value.0);
                let key = self.read_config_text(path, "key", key, "min.insync.replicas");
                let value = self.read_config_text(path, "value", value, "1");
                Some(TopicFault::ChangeConfig { key: key?, value: value? })
            }
            FaultName::Reassign => {
                let cancel = raw.cancel.take().unwrap_or(false);
                self.read_replicas(path, raw, plan).map(|to| TopicFault::Reassign { to, cancel })
            }
            FaultName::DeleteRecords => {
                self.require_delete_policy(path, plan);
                self.read_oldest(path, raw).map(|which| TopicFault::DeleteRecords { which })
            }
            FaultName::AddPartitions => self.read_added_partitions(path, raw, plan),
            FaultName::TransferLeadership => {
                if plan.topic.replication_factor < 2 {
                    let message =
                        "a partition with one replica has no other replica that could lead it";
                    self.error(path, message, "use [topic] replication_factor = 3");
                }
                Some(TopicFault::TransferLeadership)
            }
            FaultName::DeleteAndRecreateTopic => {
                self.require_queue_workload(
                    path,
                    plan,
                    "does not support a topic that is deleted and recreated",
                );
                Some(TopicFault::Recreate)
            }
            FaultName::ElectUnclean => Some(TopicFault::ElectUnclean),
            _ => Some(TopicFault::ElectPreferred),
        }
    }

    /// Rejects topics that refuse DeleteRecords.
    fn require_delete_policy(&mut self, path: &str, plan: &Plan) {
        let policy = plan.topic.properties.get("cleanup.policy");
        if policy.is_some_and(|policy| !policy.contains("delete")) {
            let message = "brokers do not delete records of a topic that is only compacted \
                           (POLICY_VIOLATION)";
            let help = "use cleanup.policy = \"compact,delete\", or remove it";
            self.error(path, message, help);
        }
    }

    fn read_oldest(&mut self, path: &str, raw: &mut RawParameters) -> Option<Oldest> {
        match (raw.percent.take(), raw.keep.take()) {
            (None, Some(keep)) => Some(Oldest::AllBut(keep)),
            (percent, None) => {
                let given = percent.unwrap_or(PERCENT_DEFAULT);
                let fits = u8::try_from(given).ok().filter(|n| (1..=100).contains(n));
                if fits.is_none() {
                    let message = format!("{given} percent of the records is out of range");
                    self.error(&format!("{path}.percent"), message, "use 1 to 100");
                }
                fits.map(Oldest::Percent)
            }
            (Some(_), Some(_)) => {
                let message = "`percent` and `keep` exclude each other";
                self.error(path, message, "use either percent = 50, or keep = 100");
                None
            }
        }
    }

    /// Rejects all workloads but `queue`. `limitation`: what the clients of the others do not
    /// support.
    fn require_queue_workload(&mut self, path: &str, plan: &Plan, limitation: &str) {
        if plan.workload.name != WorkloadName::Queue {
            let message = format!("the workload `{}` {limitation}", plan.workload.name.as_str());
            self.error(path, message, "use [workload] name = \"queue\"");
        }
    }

    fn read_added_partitions(
        &mut self,
        path: &str,
        raw: &mut RawParameters,
        plan: &Plan,
    ) -> Option<TopicFault> {
        self.require_queue_workload(
            path,
            plan,
            "does not use partitions that are added during the run",
        );
        let given = raw.partitions.take().unwrap_or(1);
        let fits = u16::try_from(given).ok().filter(|n| (1..=ADDED_MAX).contains(&u64::from(*n)));
        if fits.is_none() {
            let message = format!("{given} added partitions are out of range");
            self.error(&format!("{path}.partitions"), message, format!("use 1 to {ADDED_MAX}"));
        }
        fits.map(|count| TopicFault::AddPartitions { count })
    }

    /// Rejects faults and recipes that together add more partitions than a topic may have. Mixes do
    /// not count: how often they select an entry depends on the seed.
    pub(super) fn check_total_partitions(&mut self, plan: &Plan) {
        let added_by = |fault: Fault, trigger: &Recurrence| match fault {
            Fault::Topic(TopicFault::AddPartitions { count }) => {
                u64::from(count) * u64::from(trigger.count)
            }
            _ => 0,
        };
        let mut added: u64 =
            plan.faults.iter().map(|planned| added_by(planned.fault, &planned.trigger)).sum();
        for recipe in &plan.recipes {
            added += recipe.faults().map(|fault| added_by(fault, &recipe.trigger)).sum::<u64>();
        }
        let total = u64::from(plan.topic.partitions) + added;
        if added > 0 && total > PARTITIONS.most {
            let message = format!("the topic would get {total} partitions");
            let help = format!("use at most {} in total: fewer, or less often", PARTITIONS.most);
            self.error("topic.partitions", message, help);
        }
    }

    /// A required text. `example`: a value for the help.
    fn read_config_text(
        &mut self,
        path: &str,
        key: &str,
        given: Option<String>,
        example: &str,
    ) -> Option<ConfigText> {
        let Some(given) = given.filter(|text| !text.is_empty()) else {
            let help = format!("add {key} = \"{example}\"");
            self.error(path, format!("`{key}` is missing"), help);
            return None;
        };
        let text = ConfigText::new(&given);
        if text.is_none() {
            let message = format!("`{key}` has {} bytes", given.len());
            let help = format!("use at most {CONFIG_TEXT_BYTES_MAX}");
            self.error(&format!("{path}.{key}"), message, help);
        }
        text
    }

    fn read_replicas(
        &mut self,
        path: &str,
        raw: &mut RawParameters,
        plan: &Plan,
    ) -> Option<Replicas> {
        let nodes = plan.target.nodes;
        match (raw.to.take(), raw.replicas.take()) {
            (Some(names), None) => {
                let known = |name: &String| {
                    let number =
                        name.strip_prefix(BROKER_PREFIX).and_then(|n| n.parse::<u32>().ok());
                    // Only an external cluster itself knows its ids.
                    plan.target.kind == TargetKind::External
                        || number.is_some_and(|n| (1..=nodes).contains(&n))
                };
                if let Some(unknown) = names.iter().find(|name| !known(name)) {
                    let message = format!("there is no broker `{unknown}`");
                    self.error(&format!("{path}.to"), message, format!("use n1 to n{nodes}"));
                    return None;
                }
                let list = NodeList::new(&names);
                if list.is_none() {
                    let message = "`to` must name at least one broker, and none of them twice";
                    let help = "use a list such as to = [\"n2\", \"n3\"]";
                    self.error(&format!("{path}.to"), message, help);
                }
                list.map(Replicas::Nodes)
            }
            (None, Some(count)) => {
                let fits =
                    u8::try_from(count).ok().filter(|n| (1..=nodes).contains(&u32::from(*n)));
                if fits.is_none() {
                    let message = format!("{count} replicas on {nodes} brokers are out of range");
                    self.error(&format!("{path}.replicas"), message, format!("use 1 to {nodes}"));
                }
                fits.map(Replicas::Count)
            }
            _ => {
                let help = "use either replicas = 1, or to = [\"n2\", \"n3\"]";
                self.error(path, "`reassign` needs one of `replicas` and `to`", help);
                None
            }
        }
    }

    /// Reads the target: the whole topic, or one partition. The first of `roles` is the default.
    pub(super) fn read_topic_target(
        &mut self,
        path: &str,
        fault: TopicFault,
        on: Option<&str>,
    ) -> Option<Role> {
        let roles = match fault {
            TopicFault::ChangeConfig { .. }
            | TopicFault::AddPartitions { .. }
            | TopicFault::Recreate => [Role::Topic].as_slice(),
            TopicFault::ElectPreferred | TopicFault::ElectUnclean => {
                &[Role::Topic, Role::Partition]
            }
            TopicFault::Reassign { .. }
            | TopicFault::DeleteRecords { .. }
            | TopicFault::TransferLeadership => &[Role::Partition, Role::Topic],
        };
        self.read_role_among(path, fault.name(), on, roles, "the topic")
    }
}
