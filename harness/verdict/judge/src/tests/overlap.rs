//! Faults that do or do not overlap with writes.

use super::*;
use model::fault::Role;

/// A run with a single fault, from 20 s to 26 s.
fn single(name: &str, nodes: &[&str], role: Role) -> Run {
    let mut run = all(2);
    run.faults.clear();
    run.fault(name, nodes, 20_000, Destroys::Nothing).last_fault(|fault| fault.role = role)
}

/// `on_replicas`: the number of faults on a leader or an in-sync follower with sends in flight.
#[track_caller]
fn assert_overlap(run: Run, overlaps: bool, on_replicas: u64) {
    let judgement = run.judge();
    let real_test = part(&judgement, "real-test");
    assert_eq!(real_test.verdict == VerdictKind::Held, overlaps, "{}", real_test.because);
    assert_eq!(judgement.faults_with_sends_in_flight.values().sum::<u64>(), on_replicas);
}

#[test]
fn a_broker_must_lead_a_partition_or_be_in_sync() {
    let killed = |node: &str| single("kill", &[node], Role::One);
    assert_overlap(killed("n1"), true, 1);
    assert_overlap(killed("n3"), true, 1);
    assert_overlap(killed("n3").seen(10_000, 1, 1, &[1, 2]), false, 0);
    // It returns to the ISR before the end of the fault.
    let returned = killed("n3").seen(10_000, 1, 1, &[1, 2]).seen(24_000, 1, 1, &[1, 2, 3]);
    assert_overlap(returned, true, 1);
    let mut unobserved = killed("n1");
    unobserved.cluster.clear();
    assert_overlap(unobserved, false, 0);
}

#[test]
fn sends_must_be_in_flight_during_the_fault() {
    for (period, overlaps) in [
        ((1_000, 19_999), false),
        ((1_000, 20_000), true),
        ((26_000, 60_000), true),
        ((26_001, 60_000), false),
    ] {
        let mut run = single("kill", &["n1"], Role::Leader);
        run.facts.logs[0].in_flight_ms = vec![period];
        assert_overlap(run, overlaps, u64::from(overlaps));
    }
}

#[test]
fn faults_on_the_topic_count_for_the_partitions_that_they_change() {
    assert_overlap(single("change-config", &["queue"], Role::Topic), true, 0);
    assert_overlap(single("delete-records", &["queue-0"], Role::Partition), true, 0);
    assert_overlap(single("delete-records", &["queue-1"], Role::Partition), false, 0);
}

#[test]
fn faults_on_clients_and_dedicated_controllers_count_for_every_partition() {
    assert_overlap(single("kill-producer", &["p1"], Role::Producer), true, 0);
    assert_overlap(single("stall-consumer", &["m1"], Role::Member), true, 0);
    assert_overlap(single("kill", &["c1"], Role::Controller), true, 0);
}
