//! Judges constructed runs, and checks verdicts and reasons.

mod absent;
mod changes;
mod durability;
mod late_messages;
mod models;
mod obligations;
mod overlap;
mod replicas;
mod run;
mod scope;
mod share_groups;
mod tiers;

use super::*;
use model::cluster::Observation;
use model::facts::{HarnessPause, HistoryFacts};
use model::fault::{Destroys, FaultState};
use model::finding::{Counts, Kind};
use model::history::Phase;
use model::replicas::ReplicaReport;
use model::settings::{Acks, DurabilityModel};
use model::unrecovered_log::UnrecoveredLog;
use run::Run;

fn unrecovered(topic: &str, partition: u32, leader: i32) -> UnrecoveredLog {
    UnrecoveredLog {
        partition: Some((topic.to_string(), partition)),
        leader: Some(leader),
        because: format!("{topic}-{partition}: leader {leader}"),
    }
}

fn part<'a>(judgement: &'a Judgement, name: &str) -> &'a Promise {
    judgement.promises.iter().find(|promise| promise.name == name).expect("every part is judged")
}

/// Checks the verdict of the run and of durability, and a part of its reason.
#[track_caller]
fn is(run: Run, verdict: VerdictKind, because: &str) {
    let judgement = run.judge();
    let durability = part(&judgement, "durability");
    assert_eq!((judgement.verdict, durability.verdict), (verdict, verdict), "{judgement:#?}");
    assert!(durability.because.contains(because), "{}", durability.because);
}

/// Checks the verdict of one promise and a part of its reason. If it is broken or unknown, so is
/// the run.
#[track_caller]
fn part_is(run: Run, name: &str, verdict: VerdictKind, because: &str) {
    let judgement = run.judge();
    let promise = part(&judgement, name);
    assert_eq!(promise.verdict, verdict, "{judgement:#?}");
    assert!(promise.because.contains(because), "{}", promise.because);
    let outweighs =
        |verdict: VerdictKind| matches!(verdict, VerdictKind::Broken | VerdictKind::Unknown);
    assert!(!outweighs(verdict) || judgement.verdict == verdict, "{judgement:#?}");
    assert!(outweighs(verdict) || !outweighs(judgement.verdict), "{judgement:#?}");
}

fn all(min_insync_replicas: u16) -> Run {
    Run::new(Acks::All, min_insync_replicas)
}

fn leader() -> Run {
    Run::new(Acks::Leader, 1)
}

#[test]
fn all_promises_of_a_run_without_findings_are_held() {
    let judgement = all(2).judge();
    for promise in &judgement.promises {
        assert_eq!(promise.verdict, VerdictKind::Held, "{promise:?}");
    }
    assert_eq!(judgement.verdict, VerdictKind::Held);
    assert_eq!(judgement.because, "All 1,000 acknowledged records were read back.");
    assert_eq!(
        judgement.promise,
        "acks=all with replication factor 3 and min.insync.replicas 2: an acknowledged write \
         survives any number of killed, stalled and partitioned nodes and the destruction of any \
         one in-sync copy, if all leader elections are clean"
    );
    assert_eq!(judgement.faults_with_sends_in_flight, BTreeMap::from([("kill".to_string(), 1)]));
}

#[test]
fn promises_that_do_not_depend_on_the_settings() {
    for (kind, name) in [
        (Kind::Corrupted, "integrity"),
        (Kind::Phantom, "integrity"),
        (Kind::Resurrected, "isolation"),
        (Kind::InconsistentOffsets, "agreement"),
        (Kind::PollSkip, "reading"),
        (Kind::NonmonotonicPoll, "reading"),
        (Kind::Reappeared, "reading"),
    ] {
        part_is(all(2).found(kind, 2, None), name, VerdictKind::Broken, "It was seen.");
        part_is(Run::new(Acks::None, 1).found(kind, 2, None), name, VerdictKind::Broken, "Found 2");
        part_is(all(2).unknown(kind), name, VerdictKind::Unknown, "has no result");
    }
}

#[test]
fn after_a_new_leader_epoch_librdkafka_may_have_moved_a_member_back() {
    let reading = |kind, epoch_ms, session, verdict| {
        let mut run = all(2).seen(epoch_ms, 2, 2, &[1, 2, 3]).found(kind, 1, None);
        run.facts.self_resetting_readers.insert(session);
        assert_eq!(part(&run.judge(), "reading").verdict, verdict, "{kind:?} {epoch_ms} {session}");
    };
    // Session 9 polled at 20 s.
    reading(Kind::NonmonotonicPoll, 19_000, 9, VerdictKind::Unknown);
    reading(Kind::NonmonotonicPoll, 30_000, 9, VerdictKind::Broken);
    reading(Kind::NonmonotonicPoll, 19_000, 8, VerdictKind::Broken);
    reading(Kind::PollSkip, 19_000, 9, VerdictKind::Broken);
}

#[test]
fn readers_of_a_log_with_a_lifted_promise_may_miss_records() {
    let wiped = || all(1).seen(19_000, 1, 1, &[1]).wiped("n1", 30_000);
    for kind in [Kind::PollSkip, Kind::NonmonotonicPoll, Kind::Reappeared] {
        let run = wiped().found(kind, 2, None);
        part_is(run, "reading", VerdictKind::NotPromised, "were destroyed");
    }
    let perhaps = wiped().last_fault(|fault| {
        (fault.confirmed_ms, fault.state) = (None, FaultState::NotConfirmed);
    });
    let perhaps = perhaps.found(Kind::PollSkip, 2, None);
    part_is(perhaps, "reading", VerdictKind::Unknown, "a fault was not confirmed");
    let overwritten = wiped().found(Kind::InconsistentOffsets, 1, Some((20_000, 20_000)));
    part_is(
        overwritten.with_outcome("overwritten"),
        "agreement",
        VerdictKind::NotPromised,
        "were destroyed",
    );
    let overwritten = all(2).found(Kind::InconsistentOffsets, 1, Some((20_000, 20_000)));
    part_is(
        overwritten.with_outcome("overwritten"),
        "agreement",
        VerdictKind::Broken,
        "It was seen.",
    );
    // Acknowledged at one offset and read at another: lost at the first one, and written again.
    for idempotence in [true, false] {
        let run = wiped().producer(|settings| settings.idempotence = idempotence);
        let run = run.found(Kind::InconsistentOffsets, 1, Some((20_000, 20_000)));
        part_is(run.with_outcome("ok"), "agreement", VerdictKind::NotPromised, "were destroyed");
        let run = all(2).producer(|settings| settings.idempotence = idempotence);
        let run = run.found(Kind::InconsistentOffsets, 1, Some((20_000, 20_000)));
        part_is(run.with_outcome("ok"), "agreement", VerdictKind::Broken, "It was seen.");
    }
    // Two readers that disagree always break the promise.
    let differ = wiped().found(Kind::InconsistentOffsets, 1, None);
    part_is(differ, "agreement", VerdictKind::Broken, "It was seen.");
}

#[test]
fn a_log_that_lost_records_also_lost_the_state_of_their_producers() {
    let wiped = || all(1).seen(19_000, 1, 1, &[1]).wiped("n1", 30_000);
    for (kind, name) in [(Kind::Duplicate, "idempotence"), (Kind::Reordered, "order")] {
        let before = wiped().found(kind, 2, Some((20_000, 20_000)));
        part_is(before, name, VerdictKind::NotPromised, "were destroyed");
        // The evidence contains a read at 20 s, before the log was wiped; only the record that was
        // sent again was acknowledged.
        let across = wiped().found(kind, 2, Some((40_000, 40_000)));
        part_is(across, name, VerdictKind::NotPromised, "were destroyed");
        let after = wiped().found(kind, 2, Some((40_000, 40_000))).read_at(41_000);
        part_is(after, name, VerdictKind::Broken, "2 ");
        let whole = all(2).found(kind, 2, Some((20_000, 20_000)));
        part_is(whole, name, VerdictKind::Broken, "2 ");
    }
}

#[test]
fn after_a_timeout_the_client_library_may_have_started_a_new_epoch() {
    for (kind, name) in [(Kind::Duplicate, "idempotence"), (Kind::Reordered, "order")] {
        let run =
            |timed_out_ms| all(2).found(kind, 2, Some((20_000, 20_000))).timed_out(timed_out_ms);
        part_is(run(15_000), name, VerdictKind::Unknown, "new producer epoch");
        part_is(run(25_000), name, VerdictKind::Broken, "2 ");
    }
}

#[test]
fn without_the_segments_of_a_deleted_topic_the_cause_is_unknown() {
    for (kind, name) in [(Kind::Duplicate, "idempotence"), (Kind::Reordered, "order")] {
        let mut run = all(2).found(kind, 2, Some((20_000, 20_000)));
        run.facts.topics[0].deleted_ms = Some(40_000);
        part_is(run, name, VerdictKind::Unknown, "deleted with their topic");
    }
}

#[test]
fn records_sent_again_in_a_new_epoch_are_not_covered() {
    let run = || all(2).found(Kind::Duplicate, 2, Some((20_000, 20_000)));
    part_is(
        run().with_outcome("new epoch"),
        "idempotence",
        VerdictKind::NotPromised,
        "new producer epoch",
    );
    part_is(run().with_outcome("ok"), "idempotence", VerdictKind::Broken, "2 ");
}

#[test]
fn duplicates_and_order_depend_on_the_producers_settings() {
    for (idempotence, retries, in_flight, duplicate, reordered) in [
        (true, 10, 5, VerdictKind::Broken, VerdictKind::Broken),
        (false, 10, 5, VerdictKind::NotPromised, VerdictKind::NotPromised),
        // librdkafka sends a batch again after NOT_LEADER_OR_FOLLOWER, and does not count that as a
        // retry.
        (false, 0, 1, VerdictKind::NotPromised, VerdictKind::Broken),
        (false, 0, 5, VerdictKind::NotPromised, VerdictKind::NotPromised),
        (false, 10, 1, VerdictKind::NotPromised, VerdictKind::NotPromised),
    ] {
        let run = |kind: Kind| {
            let run = all(2).producer(|settings| {
                settings.idempotence = idempotence;
                settings.retries = retries;
                settings.in_flight_requests_max = in_flight;
            });
            run.found(kind, 4, Some((1_000, 1_000)))
        };
        part_is(run(Kind::Duplicate), "idempotence", duplicate, "4 duplicate");
        part_is(run(Kind::Reordered), "order", reordered, "4 reordered");
    }
    // The late record had timed out.
    let late = all(2).producer(|settings| {
        (settings.idempotence, settings.retries, settings.in_flight_requests_max) = (false, 0, 1);
    });
    let late = late.found(Kind::Reordered, 4, Some((1_000, 1_000))).with_outcome("info");
    part_is(late, "order", VerdictKind::NotPromised, "4 reordered");
    // The client did not wait for acknowledgements.
    let unacknowledged = all(2).producer(|settings| {
        (settings.idempotence, settings.retries, settings.in_flight_requests_max) = (false, 0, 1);
        settings.acks = Acks::None;
    });
    let unacknowledged = unacknowledged.found(Kind::Reordered, 4, Some((1_000, 1_000)));
    part_is(unacknowledged, "order", VerdictKind::NotPromised, "4 reordered");
    // A promise that does not apply does not change the verdict of the run.
    let judgement = all(2).producer(|settings| settings.idempotence = false).judge();
    assert_eq!(part(&judgement, "idempotence").verdict, VerdictKind::NotPromised);
    assert_eq!(judgement.verdict, VerdictKind::Held);
}

#[test]
fn a_log_that_does_not_recover_breaks_liveness() {
    let mut run = all(2);
    run.liveness.never_recovered = vec![unrecovered("queue", 0, -1)];
    part_is(run, "liveness", VerdictKind::Broken, "queue-0: leader -1");
    // An excused node excuses no other log.
    let mut run = all(2).absent("n3", Some("its disk was full"));
    run.liveness.never_recovered = vec![unrecovered("queue", 0, -1)];
    part_is(run, "liveness", VerdictKind::Broken, "queue-0: leader -1");
    let mut run = all(2);
    run.liveness.measured = false;
    part_is(run, "liveness", VerdictKind::Unknown, "before the cluster's recovery was checked");
}

#[test]
fn a_replica_that_falls_behind_before_any_fault_leaves_liveness_unknown() {
    let prevented = |mut run: Run| {
        for fault in &mut run.faults {
            (fault.asked_ms, fault.confirmed_ms) = (None, None);
            fault.state = FaultState::NotInjected;
        }
        run.liveness.never_recovered = vec![unrecovered("queue", 0, 1)];
        run
    };
    part_is(prevented(all(2)), "liveness", VerdictKind::Unknown, "no fault was injected");
    let exited = prevented(all(2).absent("n3", None));
    part_is(exited, "liveness", VerdictKind::Broken, "n3 did not return");
}

#[test]
fn a_leader_that_was_not_seen_to_return_leaves_liveness_unknown() {
    for (leader, verdict) in [(1, VerdictKind::Unknown), (2, VerdictKind::Broken)] {
        let mut run = all(2).wiped("n1", 30_000).last_fault(|fault| {
            (fault.cleared_ms, fault.state) = (None, FaultState::NotReturned);
        });
        run.liveness.never_recovered = vec![unrecovered("queue", 0, leader)];
        part_is(run, "liveness", verdict, &format!("queue-0: leader {leader}"));
    }
}

#[test]
fn a_log_without_any_in_sync_copy_needs_an_operator() {
    let run = |min_insync_replicas: u16, isr: &[i32], leader: i32| {
        let run = all(min_insync_replicas).seen(19_000, 1, 1, isr).wiped("n1", 30_000);
        let mut run = run.seen(31_000, leader, 2, &[]);
        run.liveness.never_recovered = vec![unrecovered("queue", 0, leader)];
        run
    };
    part_is(
        run(1, &[1], -1),
        "liveness",
        VerdictKind::NotPromised,
        "only an operator can elect a leader",
    );
    let perhaps = run(1, &[1], -1).last_fault(|fault| {
        (fault.confirmed_ms, fault.state) = (None, FaultState::NotConfirmed);
    });
    part_is(perhaps, "liveness", VerdictKind::Unknown, "a fault was not confirmed");
    // Another copy was in sync; the log has a leader; or unclean elections are allowed.
    part_is(run(2, &[1, 2, 3], -1), "liveness", VerdictKind::Broken, "queue-0: leader -1");
    part_is(run(1, &[1], 2), "liveness", VerdictKind::Broken, "queue-0: leader 2");
    let unclean = run(1, &[1], -1).topic(|settings| settings.unclean_leader_election = true);
    part_is(unclean, "liveness", VerdictKind::Broken, "queue-0: leader -1");
    let mut others = run(1, &[1], -1);
    others.liveness.never_recovered.push(unrecovered("__consumer_offsets", 3, -1));
    part_is(others, "liveness", VerdictKind::Broken, "consumer_offsets-3");
}

#[test]
fn a_pause_of_the_harness_never_breaks_liveness_and_hides_no_longer_outage() {
    let run = |paused_until_ms: u64, length_ms: u64| {
        let mut run = all(2);
        run.liveness.never_recovered = vec![unrecovered("queue", 0, -1)];
        run.facts.phases = vec![(60_000, Phase::Settle), (105_000, Phase::CatchUp)];
        run.facts.harness_pauses = vec![HarnessPause { until_ms: paused_until_ms, length_ms }];
        run
    };
    // The limit is 30 s, and after a pause longer by the pause.
    part_is(run(61_001, 14_000), "liveness", VerdictKind::Unknown, "did not run for 14.000 s");
    part_is(run(61_000, 14_000), "liveness", VerdictKind::Broken, "queue-0: leader -1");
    part_is(run(59_000, 14_000), "liveness", VerdictKind::Broken, "queue-0: leader -1");
    part_is(run(80_000, 300), "liveness", VerdictKind::Broken, "queue-0: leader -1");
    let mut absent = run(80_000, 14_000).absent("n3", None);
    absent.liveness.never_recovered.clear();
    part_is(absent, "liveness", VerdictKind::Unknown, "n3 did not return");
}

#[test]
fn a_cluster_that_never_worked_does_not_show_how_it_recovers() {
    for (baseline, verdict) in
        [(0.4, VerdictKind::Unknown), (f64::NAN, VerdictKind::Unknown), (1.0, VerdictKind::Broken)]
    {
        let mut run = all(2).absent("n3", None);
        run.baseline = Some(baseline);
        part_is(run, "liveness", verdict, "n3 did not return");
    }
    let mut run = all(2).absent("n3", None);
    (run.baseline, run.interrupted, run.faults) = (None, Some("interrupted by SIGINT"), Vec::new());
    part_is(run, "liveness", VerdictKind::Unknown, "before it had seen the cluster healthy");
}

#[test]
fn a_stuck_reader_breaks_liveness() {
    part_is(all(2).found(Kind::Stuck, 4, None), "liveness", VerdictKind::Broken, "Found 4 stuck.");
    let mut throttled = all(2).found(Kind::Stuck, 4, None);
    throttled.liveness.throttled_ms = 40_000;
    part_is(throttled, "liveness", VerdictKind::Unknown, "a quota delayed consumers");
}

#[test]
fn a_tentative_step_without_an_effect_is_neither_a_doubt_nor_a_test() {
    let with_step = |state| {
        let mut run = all(2);
        let mut step = run.faults[0].clone();
        (step.id, step.state, step.confirmed_ms) = (99, state, None);
        step.parameters.insert("tentative".into(), "true".into());
        run.faults.push(step);
        run
    };
    let unknown = |run: Run, why: &str| part_is(run, "real-test", VerdictKind::Unknown, why);
    for state in [FaultState::NotInjected, FaultState::NotConfirmed] {
        part_is(with_step(state), "real-test", VerdictKind::Held, "confirmed effect: 1");
        let mut alone = with_step(state);
        alone.faults.retain(|fault| fault.id == 99);
        unknown(alone, "No fault overlapped");
    }
    let unconfirmed = || with_step(FaultState::NotConfirmed);
    unknown(unconfirmed().last_fault(|step| step.cleared_ms = None), "not confirmed");
    unknown(unconfirmed().last_fault(|step| step.destroys = Destroys::Disk), "not confirmed");
    let without_file = |nodes: usize| {
        unconfirmed().last_fault(|step| {
            (step.destroys, step.nodes) = (Destroys::Unsynced, vec!["n1".into(); nodes]);
            step.evidence[0].kind = "nothing_to_act_on".into();
        })
    };
    part_is(without_file(1), "real-test", VerdictKind::Held, "confirmed effect: 1");
    unknown(without_file(2), "not confirmed");
    let refuted = |step: &mut model::fault::FaultRecord| step.evidence[0].kind = "refuted".into();
    unknown(unconfirmed().last_fault(refuted), "not confirmed");
    unknown(with_step(FaultState::NotCleared), "not cleared");
}

#[test]
fn a_run_that_tested_nothing_is_unknown() {
    let real = |run: Run, because: &str| part_is(run, "real-test", VerdictKind::Unknown, because);
    let mut none = all(2);
    none.faults.clear();
    real(none, "No fault overlapped with writes");
    for (state, because) in [
        (FaultState::NotInjected, "not injected"),
        (FaultState::NotConfirmed, "not confirmed (pid 1 is dead)"),
        (FaultState::NotCleared, "not cleared"),
        (FaultState::Planned, "not due"),
        (FaultState::Asked, "injected, but not confirmed"),
    ] {
        real(all(2).last_fault(|fault| fault.state = state), because);
    }
    let mut nothing = all(2);
    nothing.facts.logs[0].ok = 0;
    real(nothing, "No write was acknowledged");
    for (baseline, because) in [
        (None, "no baseline"),
        (Some(0.9985), "only 99.85 %"),
        (Some(f64::NAN), "No send of the baseline"),
    ] {
        let mut run = all(2);
        run.baseline = baseline;
        real(run, because);
    }
    let mut interrupted = all(2);
    interrupted.interrupted = Some("interrupted by SIGINT");
    real(interrupted, "The run ended early: interrupted by SIGINT");
    let mut cut = all(2);
    cut.facts.cut = Some("its last block was not written to the end".into());
    real(cut, "The history is truncated");
}

#[test]
fn a_proven_violation_counts_even_if_a_probe_failed() {
    let run = all(2).last_fault(|fault| fault.state = FaultState::NotCleared).lost(10_000, 15_000);
    let judgement = run.judge();
    assert_eq!(judgement.verdict, VerdictKind::Broken);
    assert!(
        judgement.because.starts_with("durability: 12 records were lost"),
        "{}",
        judgement.because
    );
    // A loss that was not promised leaves the run unknown.
    let doubt = leader().seen(21_000, 2, 2, &[2]).lost(10_000, 15_000);
    let doubt = doubt.last_fault(|fault| fault.state = FaultState::NotCleared).judge();
    assert_eq!(doubt.verdict, VerdictKind::Unknown);
    assert!(doubt.because.starts_with("real-test: "), "{}", doubt.because);
}

#[test]
fn a_run_with_a_failed_driver_is_neither_held_nor_broken() {
    for mut run in [all(2), all(2).lost(10_000, 15_000), all(2).found(Kind::Stuck, 4, None)] {
        run.driver_failures.push("the driver of p1 exited".into());
        let judgement = run.judge();
        assert_eq!(judgement.verdict, VerdictKind::Unknown);
        assert_eq!(judgement.because, "real-test: The driver of p1 exited.");
        assert!(judgement.lost_writes.iter().all(|(verdict, _)| *verdict == VerdictKind::Unknown));
    }
}

#[test]
fn a_cluster_with_a_mirror_needs_no_fault_of_its_own() {
    let mut run = Run::new(Acks::All, 2);
    run.faults.clear();
    assert_eq!(run.judge().verdict, VerdictKind::Unknown);
    run.has_mirror = true;
    assert_eq!(run.judge().verdict, VerdictKind::Held);
}

#[test]
fn empty_inputs_cause_no_panic() {
    let judgement = judge(Inputs {
        expected: Expected::default(),
        has_mirror: false,
        driver_failures: &[],
        durability: DurabilityModel::Isr,
        checks: &[],
        counts: &Counts::default(),
        facts: &HistoryFacts::default(),
        faults: &[],
        replicas: None,
        cluster: &[],
        brokers: &BTreeMap::new(),
        baseline: None,
        liveness: &Liveness::default(),
        interrupted: None,
    });
    assert_eq!(judgement.verdict, VerdictKind::Unknown);
}

#[test]
fn records_of_aborted_and_open_transactions_are_never_read() {
    for kind in [Kind::G1a, Kind::G1b, Kind::PrecommittedRead] {
        part_is(all(2).found(kind, 3, None), "isolation", VerdictKind::Broken, kind.as_str());
    }
    let mut without = all(2);
    without.checks.retain(|check| check.name != "torn-transaction" && check.name != "G1a");
    part_is(without, "isolation", VerdictKind::Held, "No resurrected records.");
}

#[test]
fn write_cycles_are_allowed_and_circular_information_flow_is_not() {
    for kind in [Kind::G0, Kind::G0Process, Kind::G0Realtime] {
        part_is(all(2).found(kind, 3, None), "isolation", VerdictKind::Held, "No resurrected, ");
    }
    for kind in [Kind::G1c, Kind::G1cProcess, Kind::G1cRealtime] {
        let found = format!("1 {}", kind.as_str());
        part_is(all(2).found(kind, 1, None), "isolation", VerdictKind::Broken, &found);
    }
}

#[test]
fn a_torn_transaction_breaks_atomicity_unless_its_records_were_not_covered() {
    let torn = || all(2).found(Kind::TornTransaction, 1, Some((10_000, 10_000)));
    part_is(torn(), "atomicity", VerdictKind::Broken, "1 torn-transaction");
    let destroyed = torn().fault("wipe", &["n1", "n2", "n3"], 20_000, Destroys::Disk);
    part_is(destroyed, "atomicity", VerdictKind::NotPromised, "which the promise does not cover");
    let fenced = all(2).found(Kind::StaleEpochWrite, 1, None);
    part_is(fenced, "atomicity", VerdictKind::Broken, "1 stale-epoch-write");
}

#[test]
fn the_promise_of_processing_depends_on_when_a_group_commits() {
    let found = |kind, commits: &str| all(2).found(kind, 2, None).with_outcome(commits);
    for (commits, skips, repeats) in [
        ("before", VerdictKind::NotPromised, VerdictKind::Broken),
        ("after", VerdictKind::Broken, VerdictKind::NotPromised),
        ("automatic", VerdictKind::Broken, VerdictKind::NotPromised),
        ("in_transaction", VerdictKind::Broken, VerdictKind::Broken),
        ("some time", VerdictKind::Unknown, VerdictKind::Unknown),
    ] {
        part_is(found(Kind::Skipped, commits), "processing", skips, "2 skipped");
        part_is(found(Kind::Repeated, commits), "processing", repeats, "2 repeated");
    }
}

#[test]
fn an_acknowledged_offset_commit_is_kept() {
    for kind in [Kind::LostCommit, Kind::CommitRegression] {
        part_is(all(2).found(kind, 1, None), "commits", VerdictKind::Broken, kind.as_str());
    }
    let lost = all(2).found(Kind::LostCommit, 1, None);
    let destroyed = lost.fault("power-loss", &["n1"], 20_000, Destroys::Unsynced);
    part_is(destroyed, "commits", VerdictKind::Unknown, "faults destroyed copies");
    let lost = all(2).found(Kind::LostCommit, 1, None).wiped("n1", 20_000);
    let unconfirmed = lost.last_fault(|fault| {
        (fault.confirmed_ms, fault.state) = (None, FaultState::NotConfirmed);
    });
    part_is(unconfirmed, "commits", VerdictKind::Unknown, "faults destroyed copies");
    // Without committed offsets from the coordinator, nothing was tested.
    let unasked = all(2).unknown(Kind::LostCommit);
    part_is(unasked, "commits", VerdictKind::Unknown, "lost-commit has no result");
}

#[test]
fn a_wrong_state_breaks_the_promise_unless_the_changelog_may_be_destroyed() {
    let wrong = || all(2).found(Kind::WrongState, 1, None);
    part_is(wrong(), "state", VerdictKind::Broken, "wrong-state");
    let destroyed = wrong().fault("power-loss", &["n1"], 20_000, Destroys::Unsynced);
    part_is(destroyed, "state", VerdictKind::Unknown, "the group's changelog");
}
