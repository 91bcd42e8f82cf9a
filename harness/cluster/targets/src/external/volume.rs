//! How much a run writes to the disks of a cluster that others use too.

use crate::topics;
use admin::{Admin, Bootstrap, Broker};
use plan::Plan;
use reports::formatting::grouped;
use std::time::Duration;

/// The records per second of a plan without a limit: more than librdkafka sends on one machine.
const RATE_MAX: u64 = 500_000;
/// A run may fill at most this part of a broker's free space: half of it.
const PART_MAX: u64 = 2;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The most records that a run of the plan sends.
pub fn records_max(plan: &Plan) -> u64 {
    // After the last fault, the load continues for up to `heal` until writes resume.
    let time = &plan.time;
    let planned_ms = time.warm_up.0 + time.baseline.0 + time.run.0;
    let seconds = (planned_ms + plan.overtime_ms() + time.heal.0).div_ceil(1_000);
    plan.workload.rate.per_second.unwrap_or(RATE_MAX).saturating_mul(seconds)
}

/// The most bytes that a run of the plan writes to each broker, without the overhead of Kafka's
/// format.
pub fn bytes_max(plan: &Plan, brokers: usize) -> u64 {
    // A group may copy each record into a second topic.
    let copies = topics::names(plan).len() as u64 / u64::from(plan.workload.topics);
    let records = records_max(plan).saturating_mul(copies);
    let bytes = records.saturating_mul(plan.workload.record_bytes.most.0);
    let even = bytes.saturating_mul(plan.topic.replication_factor.into()) / brokers.max(1) as u64;
    plan.topic.share_of_fullest_broker(bytes).unwrap_or(even)
}

/// The load in words.
pub fn text(bytes: u64) -> String {
    format!("a run writes up to {} MiB to each broker", grouped(bytes >> 20))
}

/// Checks that every broker has enough space, and describes the load and the least free space. All
/// are asked at the same time; those that do not report it count as large enough. `lower`: the
/// setting for less load that the error suggests.
///
/// # Errors
/// The run could fill more than half of a broker's free space.
pub fn check(
    bytes: u64,
    bootstrap: &Bootstrap,
    brokers: &[Broker],
    lower: &str,
) -> Result<String, String> {
    let free: Vec<Option<u64>> = std::thread::scope(|scope| {
        let ask = |broker: &Broker| {
            let address = broker.address();
            scope.spawn(move || {
                Admin::new(bootstrap, REQUEST_TIMEOUT).free_bytes(&address).unwrap_or(None)
            })
        };
        let asked: Vec<_> = brokers.iter().map(ask).collect();
        asked.into_iter().map(|thread| thread.join().expect("no panic")).collect()
    });
    let known = brokers.iter().zip(free).filter_map(|(broker, free)| Some((free?, broker.id)));
    let Some((free, id)) = known.min() else { return Ok(text(bytes)) };
    let text = format!("{}; n{id} has {} MiB free", text(bytes), grouped(free >> 20));
    match bytes <= free / PART_MAX {
        true => Ok(text),
        false => Err(format!(
            "{text}, of which a run may use half; lower the load, for example with --set {lower}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_share_the_rate_and_records_count_with_their_largest_size() {
        let text = plan::shipped::plan("application-load").expect("it is shipped").text;
        let plan = plan::load("plan", text, &[]).expect("a valid plan").plan;
        assert_eq!(topics::names(&plan), ["highwater", "highwater-b", "highwater-c"]);
        assert_eq!(bytes_max(&plan, 3), records_max(&plan) * 32 * 1024);
    }
}
