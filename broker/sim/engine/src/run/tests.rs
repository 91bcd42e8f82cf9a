//! When schedules fail, and when they must not.

use super::*;
use scenario::{ClusterEvent, FaultKind, FaultTarget, ScheduledFault};

fn one_broker(exceeds_promise: bool, kind: FaultKind) -> Scenario {
    let drawn = crate::search::swarm::draw(1);
    let mut scenario =
        Scenario { exceeds_promise, faults: vec![ScheduledFault::at(300, 100, kind)], ..drawn };
    scenario.cluster.brokers = 1;
    scenario.cluster.dedicated_controllers = 0;
    scenario.cluster.combined_controllers = 1;
    scenario.cluster.clock_drift_ppm.clear();
    scenario.phases.faults_ms = 1_000;
    scenario.phases.liveness_ms = 3_000;
    scenario.phases.left_out.clear();
    scenario.network.delay_us_mean = 200;
    for topic in &mut scenario.topics {
        topic.replication_factor = 1;
        topic.properties.insert("min.insync.replicas".to_owned(), "1".to_owned());
    }
    scenario
}

fn injected_faults(outcome: &Outcome) -> usize {
    outcome.timeline.iter().filter(|line| line.text.starts_with("fault ")).count()
}

#[test]
fn a_fault_is_injected_once_after_startup() {
    let outcome = run(&one_broker(false, FaultKind::ElectPreferred), true);
    assert_eq!(outcome.failure, None);
    assert_eq!(injected_faults(&outcome), 1);
    let up = outcome.timeline.iter().position(|line| line.text == "phase: Faults");
    let first = outcome.timeline.iter().position(|line| line.text.starts_with("fault "));
    assert!(up.is_some() && up < first);
}

#[test]
fn a_cluster_without_its_metadata_gets_no_verdict() {
    let outcome = run(&one_broker(true, FaultKind::Wipe { target: FaultTarget::Node(1) }), true);
    assert_eq!(injected_faults(&outcome), 1);
    assert_eq!(outcome.failure, None, "its topics were destroyed, which no promise covers");
    assert!(outcome.judgement.is_none());
}

#[test]
fn killing_the_active_controller_leaves_the_quorum_without_a_leader() {
    let outcome =
        run(&one_broker(false, FaultKind::Kill { target: FaultTarget::Controller }), false);
    assert_eq!(outcome.failure, None);
    assert_eq!(outcome.states.get("quorum: no leader"), Some(&1));
}

#[test]
fn a_healed_cluster_must_make_progress_in_time() {
    let mut scenario = one_broker(false, FaultKind::ElectPreferred);
    // No time to recover.
    scenario.phases.liveness_ms = 0;
    let outcome = run(&scenario, false);
    assert_eq!(outcome.failure.map(|failure| failure.check), Some("liveness".to_owned()));
}

#[test]
fn a_fault_waits_for_an_event_and_hits_its_node() {
    let kill = FaultKind::Kill { target: FaultTarget::Node(1) };
    let mut scenario = one_broker(false, kill);
    let stall = FaultKind::Stall { target: FaultTarget::Same };
    let waiting = |upon| ScheduledFault {
        upon: Some(upon),
        after_ms: 20,
        ..ScheduledFault::at(300, 50, stall.clone())
    };
    scenario.faults.push(waiting(ClusterEvent::ProcessStarted));
    scenario.faults.push(waiting(ClusterEvent::IsrShrunk));
    let outcome = run(&scenario, true);
    assert_eq!(outcome.failure, None);
    let at = |text: &str| {
        let line = outcome.timeline.iter().rfind(|line| line.text.contains(text));
        line.map(|line| line.at_ns / 1_000_000)
    };
    let started = at("process started").expect("it was killed");
    let stalled = at("stall").expect("it was started again");
    assert!((started + 20..started + 25).contains(&stalled), "{started} {stalled}");
    assert_eq!(injected_faults(&outcome), 2, "no replica left an ISR");
}
