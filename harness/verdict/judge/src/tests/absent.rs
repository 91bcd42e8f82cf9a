//! Nodes that do not return after a fault.

use super::*;
use model::evidence;

#[test]
fn a_node_that_does_not_return_breaks_liveness() {
    for run in [
        all(2).absent("n3", None),
        all(2).fault("power-loss", &["n3"], 30_000, Destroys::Unsynced).absent("n3", None),
        // A broker that is not a controller has no votes to lose.
        all(2).wiped("n3", 30_000).absent("n3", None),
        // The damaged disk is another node's.
        all(2).fault("bit-flip", &["n2"], 30_000, Destroys::Disk).absent("n3", None),
        // The fault without an effect has ended.
        all(2)
            .absent("n3", None)
            .fault("stall", &["n3"], 10_000, Destroys::Nothing)
            .last_fault(|fault| fault.state = FaultState::NotConfirmed),
    ] {
        let judgement = run.judge();
        let liveness = part(&judgement, "liveness");
        assert_eq!(liveness.verdict, VerdictKind::Broken, "{}", liveness.because);
        assert!(liveness.because.starts_with("not-returned: n3 did not return."));
        assert_eq!(judgement.verdict, VerdictKind::Broken);
    }
    // It is a result of the test, and no doubt about it.
    let judgement = all(2).absent("n3", None).judge();
    assert_eq!(part(&judgement, "real-test").verdict, VerdictKind::Held);
}

#[test]
fn a_node_that_the_harness_or_the_machine_kept_down_breaks_nothing() {
    let unknown = |run: Run, because: &str| {
        let judgement = run.judge();
        assert_eq!(part(&judgement, "liveness").verdict, VerdictKind::Unknown);
        assert!(part(&judgement, "liveness").because.contains(because));
        assert_eq!(part(&judgement, "real-test").verdict, VerdictKind::Unknown);
        assert_eq!(judgement.verdict, VerdictKind::Unknown);
    };
    let held = all(2).absent("n3", None).last_fault(|fault| {
        fault.state = FaultState::NotCleared;
        let failed = evidence!("heal_failed", "healing failed: {error}", error = "no space");
        fault.evidence.push(failed.on("n3"));
    });
    unknown(held, "fault 1 (kill) may still be active (n3: healing failed: no space)");
    let unseen = all(2).absent("n3", None);
    let unseen = unseen.last_fault(|fault| fault.state = FaultState::NotConfirmed);
    unknown(unseen, "fault 1 (kill) may still be active");
    unknown(all(2).absent("n3", Some("its disk was full")), "its disk was full");
}

#[test]
fn a_node_need_not_start_on_a_disk_that_no_crash_leaves_behind() {
    let refused = |run: Run| {
        let judgement = run.absent("n3", None).judge();
        let liveness = part(&judgement, "liveness");
        assert_eq!(liveness.verdict, VerdictKind::NotPromised, "{}", liveness.because);
        // The fault was not cleared, so the run is unknown.
        assert_eq!(part(&judgement, "real-test").verdict, VerdictKind::Unknown);
        assert_eq!(judgement.verdict, VerdictKind::Unknown);
    };
    for name in ["bit-flip", "truncate-tail", "old-snapshot"] {
        refused(all(2).fault(name, &["n3"], 30_000, Destroys::Disk));
    }
    refused(all(2).fault("bit-flip", &["n3"], 30_000, Destroys::Disk).fault(
        "kill",
        &["n3"],
        40_000,
        Destroys::Nothing,
    ));
    let mut voter = all(2).wiped("n3", 30_000);
    let (leader, voters) = (Some(1), vec![1, 2, 3]);
    voter.cluster.push(Observation::Quorum {
        at_ms: 0,
        leader,
        epoch: 1,
        voters,
        observers: vec![],
    });
    refused(voter);
}

#[test]
fn a_fault_without_absent_nodes_that_did_not_clear_is_a_doubt() {
    let run = all(2).last_fault(|fault| fault.state = FaultState::NotReturned);
    part_is(run, "real-test", VerdictKind::Unknown, "not cleared");
}
