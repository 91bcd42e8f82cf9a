//! An operator in some schedules, who changes settings during the faults. Half of these clusters
//! are secured, and in some of them clients have quotas, or replication or new connections are
//! throttled. The draws of other modules are not affected.

use super::Draw;
use scenario::{FaultKind, Operator, Producer, Scenario, ScheduledFault, Setting, VERIFICATION};

const CHANCE_PERCENT: u64 = 12;
/// With a reassignment, for which throttles exist.
const REASSIGNED_CHANCE_PERCENT: u64 = 25;
/// The size of a request with one record, without the record.
const REQUEST_BYTES: u64 = 150;

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "operator");
    let is_reassigned =
        scenario.faults.iter().any(|fault| matches!(fault.kind, FaultKind::Reassign { .. }));
    let chance = if is_reassigned { REASSIGNED_CHANCE_PERCENT } else { CHANCE_PERCENT };
    if scenario.exceeds_promise || !draw.feature(scenario, chance) {
        return;
    }
    let secured = draw.percent(50);
    add(&mut draw, scenario, secured);
    // Few settings, so that one is often set and deleted again.
    let all = Setting::all(scenario);
    for _ in 0..draw.between(1, 4) {
        let setting = draw.of(&all);
        set_and_delete(&mut draw, scenario, setting);
    }
    if draw.percent(30) {
        limit_clients(&mut draw, scenario);
    }
    if draw.percent(if is_reassigned { 70 } else { 20 }) {
        let bytes = draw.between(30, 300) * scenario.producers.iter().map(load).sum::<u64>() / 100;
        throttle_replication(scenario, bytes);
    }
    if let Some(operator) = &mut scenario.operator {
        operator.brokers_use_scram = secured && draw.percent(30);
    }
    if draw.percent(20) {
        limit_connections(&mut draw, scenario);
    }
    // Without verification, a late request of another client would leave a hanging transaction too
    // (KAFKA-14402).
    if draw.percent(40) && scenario.transactions().next().is_none() {
        scenario.cluster.properties.insert(VERIFICATION.to_owned(), "false".to_owned());
        set_and_delete(&mut draw, scenario, Setting::HangingTransaction);
    }
}

fn set_and_delete(draw: &mut Draw, scenario: &mut Scenario, setting: Setting) {
    let mut times: Vec<u64> =
        (0..draw.between(1, 4)).map(|_| draw.between(0, scenario.phases.faults_ms)).collect();
    times.sort_unstable();
    for (at_ms, set) in times.into_iter().zip([true, false].into_iter().cycle()) {
        change(scenario, at_ms, setting, set);
    }
}

pub(super) fn add(draw: &mut Draw, scenario: &mut Scenario, secured: bool) {
    scenario.exceeds_promise = false;
    let ask_every_ms = draw.scaled(20, 200);
    scenario.operator = Some(Operator { ask_every_ms, secured, ..Operator::default() });
    let mut set =
        |key: &str, value: String| scenario.cluster.properties.insert(key.to_owned(), value);
    if secured && draw.percent(50) {
        set("allow.everyone.if.no.acl.found", "true".to_owned());
    }
    if secured && draw.percent(40) {
        set("connections.max.reauth.ms", draw.between(2_000, 5_000).to_string());
    }
}

fn change(scenario: &mut Scenario, at_ms: u64, setting: Setting, set: bool) {
    scenario.faults.push(ScheduledFault::at(at_ms, 0, FaultKind::ChangeSetting { setting, set }));
}

/// Bytes a second.
fn load(producer: &Producer) -> u64 {
    (u64::from(producer.record_bytes) + REQUEST_BYTES) * 1_000_000 / producer.send_every_us
}

/// Quotas near the load for the first producer and consumer, measured over a second or two.
fn limit_clients(draw: &mut Draw, scenario: &mut Scenario) {
    scenario.cluster.properties.insert("quota.window.num".to_owned(), "2".to_owned());
    let load = load(&scenario.producers[0]);
    let quotas = ["p1", "c1"].map(|name| (name.to_owned(), draw.between(50, 200) * load / 100));
    let Some(operator) = &mut scenario.operator else { return };
    operator.quotas.extend(quotas);
    operator.request_percentage = draw.percent(50).then(|| draw.between(1, 4));
}

/// So few new connections a second that some wait after a restart or a reset, also those of
/// followers (KIP-612).
fn limit_connections(draw: &mut Draw, scenario: &mut Scenario) {
    scenario.cluster.properties.insert("quota.window.num".to_owned(), "2".to_owned());
    let Some(operator) = &mut scenario.operator else { return };
    let rate = draw.between(10, 40).to_string();
    operator.broker_settings.insert("max.connection.creation.rate".to_owned(), rate);
}

/// Limits the replication to followers that are not in sync, and moves between log directories, in
/// bytes a second (KIP-73).
pub(super) fn throttle_replication(scenario: &mut Scenario, bytes: u64) {
    let Some(operator) = &mut scenario.operator else { return };
    let of_moves = "replica.alter.log.dirs.io.max.bytes.per.second".to_owned();
    operator.broker_settings.insert(of_moves, bytes.to_string());
    for side in ["leader", "follower"] {
        let rate = format!("{side}.replication.throttled.rate");
        operator.broker_settings.insert(rate, bytes.to_string());
        for topic in &mut scenario.topics {
            topic
                .properties
                .insert(format!("{side}.replication.throttled.replicas"), "*".to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_follow_each_setting() {
        let mut scenario = crate::search::swarm::broad(0);
        scenario.faults.retain(|fault| !matches!(fault.kind, FaultKind::ChangeSetting { .. }));
        add(&mut Draw::new(0, "operator"), &mut scenario, true);
        scenario.cluster.properties.insert(VERIFICATION.to_owned(), "false".to_owned());
        let all = Setting::all(&scenario);
        all.iter().for_each(|setting| change(&mut scenario, 500, *setting, true));
        scenario.operator.iter_mut().for_each(|operator| operator.brokers_use_scram = true);
        assert_eq!(scenario.check(), Ok(()));
        let outcome = crate::run::run(&scenario, false);
        assert_eq!(outcome.failure, None);
        assert_eq!(outcome.states["operator: setting changed"], all.len() as u64);
        assert!(outcome.states["security: logged in"] > 0);
        assert!(outcome.states["quota: connection muted"] > 0);
        // And when each is deleted again.
        all.iter().for_each(|setting| change(&mut scenario, 1_500, *setting, false));
        let outcome = crate::run::run(&scenario, false);
        assert_eq!(outcome.failure, None);
        assert_eq!(outcome.states["operator: setting changed"], 2 * all.len() as u64);
    }

    #[test]
    #[ignore = "a long test"]
    fn clients_continue_under_limits_of_time_and_connections() {
        let mut scenario = crate::search::swarm::broad(0);
        scenario.faults.clear();
        let mut draw = Draw::new(0, "operator");
        add(&mut draw, &mut scenario, false);
        limit_connections(&mut draw, &mut scenario);
        let operator = scenario.operator.as_mut().expect("it was added");
        operator.broker_settings.insert("max.connection.creation.rate".into(), "5".into());
        operator.quotas = ["p1", "c1"].map(|name| (name.to_owned(), 1 << 40)).into();
        operator.request_percentage = Some(1);
        scenario.producers[0].send_every_us = 1_000;
        let outcome = crate::run::run(&scenario, false);
        assert_eq!(outcome.failure, None);
        assert!(outcome.states["quota: connection muted"] > 0);
        assert!(outcome.states["quota: connection held"] > 0);
    }
}
