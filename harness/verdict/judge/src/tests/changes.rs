//! Runs in which an administrator changed settings, replicas or brokers, or requested an election.

use super::*;
use model::history::TopicRef;

/// Changes the log's replicas and its ISR.
fn replicas(mut run: Run, at_ms: u64, replicas: &[i32], isr: &[i32]) -> Run {
    run = run.seen(at_ms, 1, 1, isr);
    if let Some(Observation::Partition(state)) = run.cluster.last_mut() {
        state.replicas = replicas.to_vec();
    }
    run
}

#[test]
fn the_settings_at_the_time_of_acknowledgement_decide() {
    let changed = || {
        let mut run = all(2).seen(9_000, 1, 1, &[1]);
        run.facts.topics[0].settings.push((10_000, run::settings(3, 1)));
        run.facts.topics[0].settings.push((20_000, run::settings(3, 2)));
        run.wiped("n1", 30_000)
    };
    is(changed().lost(12_000, 15_000), VerdictKind::NotPromised, "guarantees only one");
    is(changed().lost(9_500, 9_600), VerdictKind::NotPromised, "guarantees only one");
    is(changed().lost(22_000, 25_000), VerdictKind::Broken, "");
}

#[test]
fn a_record_acknowledged_by_a_single_replica_depends_on_it() {
    let single_copy = || replicas(all(2), 10_000, &[1], &[1]);
    is(single_copy().lost(15_000, 16_000), VerdictKind::Broken, "killed or stalled nodes lose no");
    is(
        single_copy().wiped("n1", 30_000).lost(20_000, 25_000),
        VerdictKind::NotPromised,
        "guarantees only one",
    );
    // Acknowledged by three replicas, of which a reassignment removed two.
    let because = "the copies on broker 1 and 2 and 3 were destroyed";
    is(single_copy().wiped("n1", 30_000).lost(5_000, 6_000), VerdictKind::NotPromised, because);
    // The removal of replicas alone loses nothing.
    is(single_copy().lost(5_000, 6_000), VerdictKind::Broken, "eligible replica intact");
    // The new replicas had copied the whole log before the first one was lost.
    let back = || replicas(single_copy(), 27_000, &[1, 2, 3], &[1, 2, 3]).wiped("n1", 40_000);
    is(back().lost(20_000, 25_000), VerdictKind::Broken, "");
    is(back().lost(5_000, 6_000), VerdictKind::Broken, "");
    // The new replicas were not in sync yet.
    let not_yet = replicas(single_copy(), 27_000, &[1, 2, 3], &[1]).wiped("n1", 40_000);
    is(not_yet.lost(20_000, 25_000), VerdictKind::NotPromised, "no other replica was in sync");
}

#[test]
fn replicas_that_a_reassignment_removed_may_be_alone_in_the_isr_soon_after_their_return() {
    let alone = || replicas(all(2), 10_000, &[1], &[1]);
    let back = || replicas(alone(), 10_400, &[1, 2, 3], &[1, 2, 3]);
    let leader_ended = || back().seen(11_000, 2, 2, &[2, 3]);
    is(leader_ended(), VerdictKind::Held, "All 1,000");
    is(leader_ended().lost(5_000, 6_000), VerdictKind::Broken, "eligible replica intact");
    // All replicas were replaced; the old ones were in sync until then.
    let moved = replicas(all(2), 10_000, &[2, 3], &[2, 3]);
    let moved = replicas(moved, 11_000, &[1], &[1]);
    is(moved.lost(5_000, 6_000), VerdictKind::Broken, "eligible replica intact");
}

#[test]
fn a_replaced_broker_loses_its_copy_when_it_is_killed_and_not_when_its_replacement_is_ready() {
    let replaced = |run: Run| {
        run.fault("replace-broker", &["n3"], 30_000, Destroys::Disk)
            .last_fault(|fault| fault.confirmed_ms = Some(80_000))
    };
    // Broker 2 lost its copy too, and copied the whole log again before it was alone.
    let back = replaced(all(2))
        .seen(30_100, 1, 1, &[1, 2])
        .wiped("n2", 40_000)
        .seen(40_100, 1, 1, &[1])
        .seen(45_000, 1, 1, &[1, 2])
        .seen(50_000, 2, 2, &[2]);
    is(back.lost(20_000, 25_000), VerdictKind::Broken, "eligible replica intact");
    let alone = replaced(all(1).seen(26_000, 3, 2, &[3]));
    is(alone.lost(20_000, 25_000), VerdictKind::NotPromised, "no other replica was in sync");
}

#[test]
fn a_requested_unclean_election_lifts_the_promise_only_for_its_log_and_time() {
    let requested = |log: &str, at_ms| {
        all(2).seen(19_000, 1, 1, &[1]).fault("elect-unclean", &[log], at_ms, Destroys::Nothing)
    };
    let unclean = |run: Run| run.seen(22_000, 3, 2, &[3]).lost(10_000, 20_000);
    is(unclean(requested("queue-0", 21_000)), VerdictKind::NotPromised, "unclean election");
    is(unclean(requested("queue-1", 21_000)), VerdictKind::Broken, "");
    is(unclean(requested("queue-0", 2_000)), VerdictKind::Broken, "");
    // The observer may have missed the time of the election.
    is(
        unclean(requested("queue-0", 2_000).blind(3_000)),
        VerdictKind::NotPromised,
        "unclean election",
    );
    let not_seen = requested("queue-0", 2_000).last_fault(|fault| fault.confirmed_ms = None);
    let judgement = unclean(not_seen).judge();
    assert_eq!(part(&judgement, "durability").verdict, VerdictKind::NotPromised);
    assert_eq!(judgement.verdict, VerdictKind::Unknown, "the fault is not confirmed");
}

#[test]
fn faults_on_a_deleted_topic_do_not_affect_the_recreated_one() {
    let made_anew = || {
        // Broker 1 was alone in the ISR and lost its disk; then the topic was deleted.
        let mut run = all(1).seen(19_000, 1, 1, &[1]).wiped("n1", 30_000);
        run.facts.topics[0].deleted_ms = Some(40_000);
        let mut topic = run.facts.topics[0].clone();
        (topic.topic, topic.topic_id, topic.deleted_ms) = (TopicRef(1), [1; 16], None);
        run.facts.topics.push(topic);
        let mut log = run.facts.logs[0].clone();
        (log.log.topic, log.first_ok_ms) = (TopicRef(1), Some(42_000));
        run.facts.producers[0].ok += log.ok;
        run.facts.logs.push(log);
        let mut run = replicas(run, 41_000, &[2, 3], &[2, 3]);
        if let Some(Observation::Partition(state)) = run.cluster.last_mut() {
            (state.leader, state.leader_epoch, state.recreated_id) = (2, 0, Some([1; 16]));
        }
        run
    };
    is(made_anew(), VerdictKind::Held, "All 1,000");
    let mut lost = made_anew().lost(45_000, 46_000);
    let findings = lost.checks.iter_mut().flat_map(|check| &mut check.findings);
    findings.for_each(|finding| finding.log.topic = TopicRef(1));
    is(lost, VerdictKind::Broken, "no copy was destroyed");
}
