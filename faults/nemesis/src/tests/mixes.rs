//! Which faults of mixes overlap.

use super::*;

const STALL: &str = "name = 'stall'";
const ISOLATE: &str = "name = 'isolate'";
const FAIL_API: &str = "name = 'fail-api', error = 'NOT_LEADER_OR_FOLLOWER'";

/// A mix with one entry, which lasts 3 s on n1.
fn mix(entry: &str, from: &str, every: &str, count: u32) -> String {
    format!(
        "[[mix]]\nfrom = '{from}'\nevery = '{every}'\ncount = {count}\nnone = 0\n\
         fault = [{{ {entry}, on = 'n1', for = '3s' }}]\n"
    )
}

/// The records of a plan's two faults, if both are overdue when the first may begin.
fn overdue(text: &str, seed: u64) -> [FaultRecord; 2] {
    let plan = plan(text);
    // So that most confirmations take several ticks.
    let misbehavior = Misbehavior { probe_failure_percent: 70, ..Misbehavior::default() };
    let mut cluster = FakeCluster::new(&plan, seed, misbehavior);
    cluster.run_late(&plan, 10_000);
    let records = cluster.nemesis.records();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
    records.try_into().expect("two faults were planned")
}

fn overdue_of_two_mixes(first: &str, second: &str, seed: u64) -> [FaultRecord; 2] {
    overdue(&(mix(first, "1s", "5s", 1) + &mix(second, "6s", "5s", 1)), seed)
}

#[test]
fn overdue_faults_of_one_mix_overlap_only_if_they_do_in_the_schedule() {
    for (every, overlap) in [("2s", true), ("5s", false)] {
        let [first, second] = overdue(&mix(ISOLATE, "1s", every, 2), 1);
        assert_eq!(second.asked_ms < first.cleared_ms, overlap, "every {every}");
    }
}

#[test]
fn a_node_gets_a_second_fault_when_the_first_is_confirmed() {
    let runs = Vec::from_iter((0..8).map(|seed| overdue_of_two_mixes(FAIL_API, STALL, seed)));
    assert!(runs.iter().any(|[first, _]| first.asked_ms < first.confirmed_ms));
    for [first, second] in runs {
        assert_eq!(second.asked_ms, first.confirmed_ms);
    }
}

#[test]
fn a_fault_that_needs_traffic_waits_until_its_node_has_no_other_fault() {
    for (entry, overlap) in [(FAIL_API, false), (ISOLATE, true)] {
        let [first, second] = overdue_of_two_mixes(STALL, entry, 1);
        assert_eq!(second.asked_ms < first.cleared_ms, overlap, "{entry}");
    }
}
