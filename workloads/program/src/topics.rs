//! Creates the program's topics.

use admin::{Admin, AdminError};
use anyhow::{Context, Result};
use plan::{Plan, Program};
use running_time::{WaitError, wait_for};
use std::collections::BTreeMap;
use std::time::Duration;
use targets::topics;
use wire::Uuid;

/// The `min.insync.replicas` of the input. A program must go on getting records while the cluster
/// refuses its writes: that is when it drops them.
const INPUT_MIN_INSYNC_REPLICAS: u16 = 1;

/// Gives them the replicas of the plan's own topic, so that a role such as `leader` means the same
/// for all of them. Only the leaders of the input are spread, so that the program gets records
/// while the leader of its outputs fails. Returns their ids by name.
pub fn create(
    plan: &Plan,
    program: &Program,
    admin: &mut Admin,
    interrupted: &dyn Fn() -> bool,
) -> Result<BTreeMap<String, Uuid>> {
    let (limit, partitions) = (Duration::from_millis(plan.time.setup.0), plan.topic.partitions);
    let in_sync = |admin: &mut Admin, names: &[String]| {
        let what = "every partition has a leader and all its replicas in sync";
        wait_for(what, limit, interrupted, || topics::in_sync(admin, names, partitions))
    };
    let model = in_sync(admin, std::slice::from_ref(&plan.topic.name))?.remove(0);
    let common = Vec::from_iter(model.partitions.into_iter().map(|partition| partition.replicas));
    let names = Vec::from_iter(program.all_topics().map(String::from));
    for name in &names {
        // With compaction or a retention, a record could be missing without being lost.
        let mut topic =
            plan::Topic { properties: BTreeMap::new(), tiered: false, ..plan.topic.clone() };
        let mut placement = common.clone();
        if program.input_topic() == Some(name) {
            topic.min_insync_replicas = Some(INPUT_MIN_INSYNC_REPLICAS);
            for (partition, replicas) in placement.iter_mut().enumerate() {
                let leader = partition % replicas.len();
                replicas.rotate_left(leader);
            }
        }
        let mut new = topics::creation(&topic, name.clone());
        // A program may give its records any timestamp.
        new.settings.insert("retention.ms".into(), "-1".into());
        wait_for("the topic is created", limit, interrupted, || {
            match admin.create_topic_on(&new, &placement) {
                Ok(_) => Ok(()),
                // The response to an earlier request was lost.
                Err(AdminError::Broker { code, .. }) if code == "TOPIC_ALREADY_EXISTS" => Ok(()),
                Err(error) => Err(WaitError::from(error)),
            }
        })
        .with_context(|| format!("cannot create the topic {name}"))?;
    }
    if names.is_empty() {
        return Ok(BTreeMap::new());
    }
    Ok(in_sync(admin, &names)?.into_iter().map(|topic| (topic.name, topic.id)).collect())
}
