//! The APIs that a run needs from a cluster that highwater did not start.
//!
//! Old releases of Apache Kafka and other implementations of the protocol lack some of them. They
//! are checked before the run changes anything.

use admin::{Admin, AdminError, Api, Bootstrap};
use model::settings::GroupProtocol;
use plan::{Consumers, FaultName, Plan};
use std::collections::BTreeSet;

/// For the lock, the run's topics, and the observation of the cluster.
const OF_EVERY_RUN: [Api; 6] = [
    Api::METADATA,
    Api::DESCRIBE_CONFIGS,
    Api::LIST_OFFSETS,
    Api::PRODUCE,
    Api::CREATE_TOPICS,
    Api::DELETE_TOPICS,
];

/// An API, and what needs it.
pub type NeededApi = (Api, &'static str);

/// The APIs that a run of the plan needs. `has_group`: the workload has a consumer group.
pub fn needed(plan: &Plan, has_group: bool) -> Vec<NeededApi> {
    let mut needed: Vec<NeededApi> = OF_EVERY_RUN.map(|api| (api, "every run")).to_vec();
    if has_group {
        needed.push((Api::DELETE_GROUPS, "the workload's consumer group"));
    }
    if plan.workload.name.consumers() == Consumers::ShareGroup {
        let apis = [Api::DESCRIBE_SHARE_GROUP_OFFSETS, Api::INCREMENTAL_ALTER_CONFIGS];
        needed.extend(apis.map(|api| (api, "the workload's share group")));
    }
    needed.extend(match plan.workload.group_protocol {
        Some(GroupProtocol::Consumer) => {
            Some((Api::CONSUMER_GROUP_HEARTBEAT, "group_protocol = \"consumer\""))
        }
        Some(GroupProtocol::Streams) => {
            Some((Api::STREAMS_GROUP_HEARTBEAT, "group_protocol = \"streams\""))
        }
        Some(GroupProtocol::Classic) | None => None,
    });
    let faults: BTreeSet<FaultName> = plan.faults().map(|fault| fault.name()).collect();
    for fault in faults {
        needed.extend(needed_by(fault).iter().map(|api| (*api, fault.as_str())));
    }
    needed
}

/// The APIs that a fault uses in addition to those of every run.
fn needed_by(fault: FaultName) -> &'static [Api] {
    match fault {
        FaultName::ElectPreferred | FaultName::ElectUnclean => &[Api::ELECT_LEADERS],
        FaultName::ChangeConfig => &[Api::INCREMENTAL_ALTER_CONFIGS],
        FaultName::Reassign => {
            &[Api::ALTER_PARTITION_REASSIGNMENTS, Api::LIST_PARTITION_REASSIGNMENTS]
        }
        FaultName::TransferLeadership => &[Api::ALTER_PARTITION_REASSIGNMENTS, Api::ELECT_LEADERS],
        FaultName::DeleteRecords => &[Api::DELETE_RECORDS],
        FaultName::AddPartitions => &[Api::CREATE_PARTITIONS],
        FaultName::DeleteAndRecreateTopic => {
            &[Api::METADATA_WITH_TOPIC_IDS, Api::DELETE_TOPICS_BY_ID]
        }
        _ => &[],
    }
}

/// Returns why the run cannot begin, if the cluster lacks an API.
pub fn missing(bootstrap: &Bootstrap, needed: &[NeededApi]) -> Result<Option<String>, AdminError> {
    let mut admin = Admin::new(bootstrap, super::REQUEST_TIMEOUT);
    let mut missing = Vec::new();
    for (api, by) in needed {
        match admin.require(*api) {
            Err(error @ AdminError::Unsupported { .. }) => {
                missing.push(format!("{error}, which {by} needs"));
            }
            result => result?,
        }
    }
    Ok((!missing.is_empty()).then(|| {
        format!(
            "{}\nnothing on the cluster was changed; docs/reference/kafka-releases.md lists what \
             works with each release",
            missing.join("\n")
        )
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use plan::fault::Resource;

    #[test]
    fn every_fault_on_a_topic_names_its_apis() {
        let of_topics =
            FaultName::ALL.into_iter().filter(|name| name.resource() == Resource::Topic);
        let without: Vec<FaultName> =
            of_topics.filter(|fault| needed_by(*fault).is_empty()).collect();
        assert_eq!(without, []);
    }
}
