//! Translates a scenario into a plan for real processes, with its faults as one recipe.
//!
//! The plan has the same faults in the same order, and settings that Apache Kafka accepts too. It
//! is an approximation: it has one topic, one kind of client, the timeouts of the profile `fast`,
//! and no seeded defect. It need not fail where the scenario does.

mod steps;

use crate::schedule::{GroupProtocol, Scenario, Topic};
use toml::{Table, Value, toml};

/// Enough for every order of three replicas, because faults may name brokers.
const PARTITIONS: u32 = 6;
const TOPIC_KEYS: [&str; 4] =
    ["cleanup.policy", "min.cleanable.dirty.ratio", "retention.ms", "segment.ms"];

/// The text of the plan, or why there is none. It may leave out less than a third of the faults,
/// and then says so in comments.
pub fn plan(name: &str, scenario: &Scenario) -> Result<String, String> {
    if let Ok(whole) = with_all_faults(name, scenario) {
        return Ok(whole);
    }
    let (mut kept, mut left_out) =
        (Scenario { faults: Vec::new(), ..scenario.clone() }, Vec::new());
    for fault in &scenario.faults {
        kept.faults.push(fault.clone());
        if let Err(why) = with_all_faults(name, &kept) {
            kept.faults.pop();
            left_out.push(why);
        }
    }
    if !left_out.is_empty() && 3 * left_out.len() >= scenario.faults.len() {
        return Err(left_out.remove(0));
    }
    let comments = left_out.iter().map(|why| format!("# A fault is left out: {why}.\n"));
    Ok(comments.chain([with_all_faults(name, &kept)?]).collect())
}

fn with_all_faults(name: &str, scenario: &Scenario) -> Result<String, String> {
    let producer = scenario.producers.first();
    let of_load = scenario.topics.get(producer.map_or(0, |producer| producer.topic));
    let (steps, run_ms) = steps::from_scenario(scenario)?;
    let cluster = &scenario.cluster;
    let voters = scenario.voter_ids().count() as u32;
    let mut plan = toml! {
        schema = 1
        name = (name)
        topic = (of_load.map(topic).unwrap_or_default())
        workload = (workload(scenario))
        [target]
        nodes = (cluster.brokers)
        profile = "fast"
        [time]
        run = (plan::Millis(run_ms.next_multiple_of(1_000)).to_string())
        heal = "1m"
        [limits]
        damaged = (voters.max(cluster.brokers.into()))
        [[recipe]]
        name = (name)
        from = "1s"
        tentative = true
        step = (steps)
    };
    let checked = |plan: &Table| {
        let text = plan::print::readable(plan);
        let loaded = plan::load(name, &text, &[]);
        loaded.map(|_| text).map_err(|error| error.problems[0].message.clone())
    };
    // Some faults need dedicated controllers.
    if cluster.dedicated_controllers > 0 || checked(&plan).is_err() {
        let target = plan["target"].as_table_mut().expect("it was written above");
        target.insert("controllers".into(), voters.into());
    }
    checked(&plan)
}

fn topic(topic: &Topic) -> Table {
    let given = |key: &str| topic.properties.get(key).map(String::as_str);
    let mut properties = topic.properties.clone();
    properties.retain(|key, _| TOPIC_KEYS.contains(&key.as_str()));
    // Kafka 4 refuses segments as small as those of the simulation.
    if given("segment.bytes").is_some() {
        properties.entry("segment.ms".into()).or_insert("1000".into());
    }
    let min_insync: u16 =
        given("min.insync.replicas").and_then(|value| value.parse().ok()).unwrap_or(1);
    let mut table = toml! {
        partitions = (PARTITIONS)
        replication_factor = (topic.replication_factor)
        min_insync_replicas = (min_insync)
    };
    if given("flush.messages") == Some("1") {
        table.insert("flush".into(), "every-batch".into());
    }
    if !properties.is_empty() {
        table.insert("properties".into(), properties.into());
    }
    table
}

fn workload(scenario: &Scenario) -> Table {
    let member = scenario.consumers.iter().find(|consumer| consumer.group.is_some());
    let name = match member {
        _ if !scenario.copiers.is_empty() => "exactly-once",
        _ if !scenario.share_consumers.is_empty() => "share-groups",
        _ if scenario.producers.iter().any(|producer| producer.transactions.is_some()) => {
            "transactions"
        }
        Some(_) => "groups",
        None => "queue",
    };
    let mut table = toml! {
        name = (name)
        rate = "300/s"
        record_bytes = "128B"
    };
    if name == "groups"
        && member.is_some_and(|consumer| consumer.protocol != GroupProtocol::Classic)
    {
        table.insert("group_protocol".into(), Value::from("consumer"));
    }
    table
}
