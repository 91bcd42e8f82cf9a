//! Lost records, with each setting of acks.

use super::*;
use model::fault::Leg;

#[test]
fn killed_and_stalled_nodes_lose_no_record_with_acks_all() {
    for minimum in [1, 2, 3, 5] {
        let moved = all(minimum).seen(20_100, 2, 2, &[2, 3]).seen(26_000, 2, 2, &[1, 2, 3]);
        is(moved.lost(10_000, 15_000), VerdictKind::Broken, "killed or stalled nodes lose no");
    }
}

#[test]
fn destroyed_copies_within_the_promise_of_acks_all() {
    // An acknowledgement guarantees two copies, and one is destroyed.
    let shrunk = || all(2).seen(19_000, 1, 1, &[1]).wiped("n1", 30_000);
    is(
        shrunk().lost(10_000, 15_000),
        VerdictKind::Broken,
        "12 records were lost, although they had to",
    );
    is(shrunk(), VerdictKind::Held, "All 1,000");
    // Only one copy is guaranteed, but others were in sync when it was destroyed.
    let others = all(1).wiped("n1", 30_000).seen(30_100, 2, 2, &[2, 3]);
    is(
        others.lost(10_000, 15_000),
        VerdictKind::Broken,
        "a clean election could have made it the leader",
    );
}

#[test]
fn destroyed_copies_beyond_the_promise_of_acks_all() {
    // The last in-sync replica's disk, with min.insync.replicas 1.
    let shrunk = || all(1).seen(19_000, 1, 1, &[1]).wiped("n1", 30_000).seen(36_000, 1, 3, &[1]);
    let because = "the copies on broker 1 were destroyed (at 30.050 s), while an acknowledgement \
                   guarantees only one";
    is(shrunk().lost(20_000, 25_000), VerdictKind::NotPromised, because);
    is(shrunk().lost(10_000, 15_000), VerdictKind::NotPromised, because);
    is(shrunk(), VerdictKind::NotPromised, "but the promise did not cover all faults");
    // Acknowledged after the wipe.
    is(shrunk().lost(50_000, 51_000), VerdictKind::Broken, "");
    // Both guaranteed copies are destroyed, and the first broker had no time to copy the log again.
    let both = || all(2).seen(10_000, 1, 1, &[1, 2]).wiped("n1", 30_000).wiped("n2", 30_500);
    is(both().lost(20_000, 25_000), VerdictKind::NotPromised, "the copies on broker 1 and 2");
    // The first broker had copied the whole log again.
    let restored = all(2)
        .seen(10_000, 1, 1, &[1, 2])
        .wiped("n1", 30_000)
        .seen(30_100, 2, 2, &[2])
        .seen(35_000, 2, 2, &[1, 2])
        .wiped("n2", 40_000)
        .seen(40_100, 1, 3, &[1]);
    is(restored.lost(20_000, 25_000), VerdictKind::Broken, "");
    // All replicas at once.
    let every = all(3).fault("wipe", &["n1", "n2", "n3"], 30_000, Destroys::Disk);
    is(every.lost(20_000, 25_000), VerdictKind::NotPromised, "no other replica was in sync");
}

#[test]
fn a_copy_is_restored_if_it_is_in_sync_after_a_later_acknowledgement() {
    // The wipe of n2 is over at 16 s, and the observer has missed that it left the ISR.
    let wiped = || all(2).wiped("n2", 10_000);
    let then_leader = |run: Run| run.seen_with(29_000, 1, 1, &[1], &[2]).wiped("n1", 30_000);
    let restored = || then_leader(wiped().replicated(17_000, 17_100));
    is(restored(), VerdictKind::Held, "All 1,000");
    is(restored().lost(5_000, 6_000), VerdictKind::Broken, "");
    // It has left before the wipe was confirmed, and returns long after the acknowledgement.
    let left = || wiped().seen(10_020, 1, 1, &[1, 3]).replicated(17_000, 17_100);
    is(then_leader(left().seen(25_000, 1, 1, &[1, 2, 3])), VerdictKind::Held, "All 1,000");

    // Until its session expires, a broker stays in the ISR without its copy.
    for unproved in [
        wiped(),
        wiped().replicated(9_000, 17_100),
        wiped().replicated(17_000, 28_500),
        wiped().replicated(17_000, 17_100).blind(17_050),
        left(),
    ] {
        let run = then_leader(unproved).lost(5_000, 6_000);
        is(run, VerdictKind::NotPromised, "the copies on broker 1 and 2");
    }
}

#[test]
fn an_acknowledgement_without_an_offset_needs_the_copies_since_the_send() {
    let shrunk = || all(1).seen(19_000, 1, 1, &[1]).wiped("n1", 30_000).seen(36_000, 1, 3, &[1]);
    let because = "the copies on broker 1 were destroyed (at 30.050 s)";
    is(shrunk().lost(38_000, 38_000).without_offset(23_000), VerdictKind::NotPromised, because);
    // Sent after the wipe.
    is(shrunk().lost(50_000, 51_000).without_offset(49_000), VerdictKind::Broken, "");
    // No copy was destroyed.
    let kept = all(1).seen(19_000, 1, 1, &[1]);
    is(kept.lost(38_000, 38_000).without_offset(23_000), VerdictKind::Broken, "no copy was");
}

#[test]
fn an_eligible_replica_counts_like_one_in_sync() {
    let run = all(1).seen_with(19_000, 1, 1, &[1], &[2]).wiped("n1", 30_000);
    is(run.lost(20_000, 25_000), VerdictKind::Broken, "");
}

#[test]
fn min_insync_replicas_above_the_replication_factor_counts_as_the_factor() {
    let judgement = all(5).judge();
    assert!(judgement.promise.contains("a value above the replication factor counts as the"));
    let two = all(5).fault("wipe", &["n1", "n2"], 30_000, Destroys::Disk);
    is(two.lost(20_000, 25_000), VerdictKind::Broken, "");
    let single = all(2)
        .topic(|topic| topic.replication_factor = 1)
        .seen(500, 1, 1, &[1])
        .wiped("n1", 30_000);
    is(single.lost(20_000, 25_000), VerdictKind::NotPromised, "guarantees only one");
}

#[test]
fn a_power_loss_destroys_copies_that_were_not_synced() {
    let cut = |flush: i64| {
        let cut = all(1).topic(|topic| topic.flush_messages = flush).seen(19_000, 1, 1, &[1]);
        cut.fault("power-loss", &["n1"], 30_000, Destroys::Unsynced).lost(20_000, 25_000)
    };
    is(cut(i64::MAX), VerdictKind::NotPromised, "were destroyed");
    is(cut(1), VerdictKind::Broken, "no copy was destroyed");
}

#[test]
fn an_old_snapshot_loses_only_records_that_are_newer_than_it() {
    // Copied at 30 s, restored from 35 s to 36 s, on the only in-sync replica.
    let put_back = || {
        let shrunk = all(1).seen(19_000, 1, 1, &[1]);
        shrunk.fault("old-snapshot", &["n1"], 30_000, Destroys::Newer)
    };
    let because = "the copies on broker 1 were destroyed (at 36.000 s), while an acknowledgement \
                   guarantees only one";
    is(put_back().lost(31_000, 34_000), VerdictKind::NotPromised, because);
    is(put_back().lost(30_000, 35_500), VerdictKind::NotPromised, because);
    // The copy contains the records that were acknowledged before.
    is(
        put_back().lost(20_000, 25_000),
        VerdictKind::Broken,
        "12 records were lost, although they had to",
    );
    is(put_back().lost(20_000, 33_000), VerdictKind::Broken, "had to survive");
    // Records that were acknowledged after the copy was restored.
    is(put_back().lost(40_000, 41_000), VerdictKind::Broken, "had to survive");
    is(put_back(), VerdictKind::Held, "All 1,000");
    // Other replicas were in sync.
    let others = all(1).fault("old-snapshot", &["n1"], 30_000, Destroys::Newer);
    is(
        others.seen(36_100, 2, 2, &[2, 3]).lost(31_000, 34_000),
        VerdictKind::Broken,
        "could have made it",
    );
    // The copy was not restored.
    let still = put_back().last_fault(|fault| (fault.healed_ms, fault.cleared_ms) = (None, None));
    is(still.lost(20_000, 25_000), VerdictKind::Broken, "had to survive");
}

#[test]
fn damaged_files_destroy_a_copy_and_a_failed_sync_destroys_what_was_not_synced() {
    for name in ["bit-flip", "truncate-tail"] {
        let wiped_run =
            || all(1).fault(name, &["n1"], 30_000, Destroys::Disk).seen(30_100, 2, 2, &[2, 3]);
        is(
            wiped_run().lost(20_000, 25_000),
            VerdictKind::Broken,
            "a clean election could have made it the leader",
        );
        let alone = all(1).seen(19_000, 1, 1, &[1]).fault(name, &["n1"], 30_000, Destroys::Disk);
        is(alone.lost(20_000, 25_000), VerdictKind::NotPromised, "were destroyed");
    }
    for name in ["fsync-error", "torn-write"] {
        let failed = |flush: i64| {
            let failed = all(1).topic(|topic| topic.flush_messages = flush);
            let failed = failed.seen(19_000, 1, 1, &[1]);
            failed.fault(name, &["n1"], 30_000, Destroys::Unsynced).lost(20_000, 25_000)
        };
        is(failed(i64::MAX), VerdictKind::NotPromised, "were destroyed");
        // Each acknowledgement waits for a successful sync.
        is(failed(1), VerdictKind::Broken, "no copy was destroyed");
    }
    for name in ["io-error", "slow", "full"] {
        let run = all(1).seen(19_000, 1, 1, &[1]).fault(name, &["n1"], 30_000, Destroys::Nothing);
        is(run.lost(20_000, 25_000), VerdictKind::Broken, "no copy was destroyed");
    }
}

#[test]
fn a_wipe_that_was_not_confirmed_makes_a_loss_unknown() {
    let run = all(1).seen(19_000, 1, 1, &[1]).wiped("n1", 30_000).last_fault(|fault| {
        fault.confirmed_ms = None;
        fault.state = FaultState::NotConfirmed;
    });
    is(
        run.lost(20_000, 25_000),
        VerdictKind::Unknown,
        "a fault was not confirmed; if it took effect",
    );
    let mut not_observed = all(1).wiped("n1", 30_000).lost(20_000, 25_000);
    not_observed.cluster.clear();
    is(not_observed, VerdictKind::Unknown, "the observer did not see the ISR");
}

#[test]
fn an_unclean_election_lifts_the_promise_only_if_it_happened() {
    let allowed = || all(2).topic(|topic| topic.unclean_leader_election = true);
    let unclean =
        || allowed().seen(19_000, 1, 1, &[1]).seen(21_000, -1, 2, &[1]).seen(22_000, 3, 3, &[3]);
    is(
        unclean().lost(10_000, 20_000),
        VerdictKind::NotPromised,
        "an unclean election at 22.000 s made broker 3 the leader",
    );
    is(unclean(), VerdictKind::NotPromised, "unclean election");
    // Acknowledged by the old leader, which did not know yet that it was replaced.
    is(unclean().lost(24_000, 25_000), VerdictKind::NotPromised, "unclean election");
    // Acknowledged when the ISR was full again.
    let whole_again = || unclean().seen(30_000, 3, 3, &[1, 2, 3]);
    is(whole_again().lost(40_000, 41_000), VerdictKind::Broken, "");
    // Allowed, but the election was clean.
    let clean = allowed().seen(21_000, 2, 2, &[2, 3]);
    is(clean.lost(10_000, 20_000), VerdictKind::Broken, "");
    // The election was unclean, although the settings did not allow it.
    let forbidden = all(2).seen(19_000, 1, 1, &[1]).seen(22_000, 3, 2, &[3]);
    is(forbidden.lost(10_000, 20_000), VerdictKind::Broken, "");
    // Some elections were not observed.
    let unseen = allowed().seen(22_000, 2, 4, &[2]);
    is(unseen.lost(10_000, 20_000), VerdictKind::Unknown, "may have happened unobserved");
    let blind = allowed().blind(20_000).seen(22_000, 2, 2, &[2]);
    is(blind.lost(10_000, 20_000), VerdictKind::Unknown, "may have happened unobserved");
    // The unchanged leader epoch shows that there was none.
    let same_epoch = allowed().blind(20_000).seen(22_000, 1, 1, &[1, 2]);
    is(same_epoch.lost(10_000, 20_000), VerdictKind::Broken, "");
}

#[test]
fn with_acks_1_a_record_survives_as_long_as_its_leader_keeps_it() {
    is(leader(), VerdictKind::Held, "All 1,000");
    is(leader().lost(10_000, 15_000), VerdictKind::Broken, "leadership did not move");
    let moved = || leader().seen(21_000, 2, 2, &[2, 3]);
    let because = "leadership moved from broker 1 to 2 at 21.000 s";
    is(moved().lost(10_000, 20_500), VerdictKind::NotPromised, because);
    is(moved(), VerdictKind::NotPromised, because);
    // Acknowledged by the new leader, long after the election.
    is(moved().lost(40_000, 41_000), VerdictKind::Broken, "leadership did not move");
    // Without a leader for some time, and then with the same one.
    let back = leader().seen(20_500, -1, 2, &[1]).seen(26_000, 1, 3, &[1]);
    is(back.lost(10_000, 15_000), VerdictKind::Broken, "");
    let its_disk = leader().seen(20_500, -1, 2, &[1]).wiped("n1", 20_600).seen(28_000, 1, 3, &[1]);
    is(
        its_disk.lost(10_000, 15_000),
        VerdictKind::NotPromised,
        "the copy on the leader, broker 1, was destroyed",
    );
    is(leader().wiped("n2", 30_000).lost(10_000, 15_000), VerdictKind::Broken, "");
}

#[test]
fn with_acks_1_a_replaced_leader_may_continue_to_acknowledge() {
    let stalled =
        leader().fault("stall", &["n1"], 30_000, Destroys::Nothing).seen(31_500, 2, 2, &[2, 3]);
    is(
        stalled.lost(36_100, 36_200),
        VerdictKind::NotPromised,
        "broker 1 was replaced as leader at 31.500 s, while a fault kept it from learning so",
    );
    // The fault cuts off the controller, and the leader is on the other side.
    let cut = || leader().fault("cut", &["c1"], 30_000, Destroys::Nothing);
    is(cut().seen(31_500, 2, 2, &[2, 3]).lost(36_100, 36_200), VerdictKind::Broken, "");
    for cut_from in ["n3 n1", "c1: n1 n3; c2: n3", "c1: n3 n1; c2: n3"] {
        let mut from_leader = cut().seen(31_500, 2, 2, &[2, 3]).lost(36_100, 36_200);
        let cut_fault = from_leader.faults.last_mut().expect("the cut");
        cut_fault.parameters.insert("cut_from".into(), cut_from.into());
        is(from_leader, VerdictKind::NotPromised, "a fault kept it from learning so");
    }
    // A fault that follows its role releases a node that has lost the role.
    let leg = |node: &str, asked_ms, cleared_ms| Leg {
        nodes: vec![node.to_string()],
        peers: Vec::new(),
        asked_ms,
        cleared_ms,
    };
    let follows = |legs: [Leg; 2]| {
        let held = leader().fault("stall", &["n1", "n2"], 10_000, Destroys::Nothing);
        let held = held.last_fault(|fault| {
            (fault.healed_ms, fault.cleared_ms) = (Some(44_000), Some(45_000));
            fault.legs = legs.into();
        });
        held.seen(11_500, 2, 2, &[2, 3]).lost(40_000, 41_000)
    };
    let let_go = [leg("n1", 10_000, Some(12_000)), leg("n2", 12_000, None)];
    is(follows(let_go), VerdictKind::Broken, "leadership did not move");
    let not_let_go = [leg("n2", 10_000, Some(39_000)), leg("n1", 39_000, None)];
    is(follows(not_let_go), VerdictKind::NotPromised, "a fault kept it from learning so");
}

#[test]
fn with_acks_1_an_unobserved_leadership_makes_a_loss_unknown() {
    is(
        leader().blind(20_000).lost(10_000, 15_000),
        VerdictKind::Unknown,
        "while the observer got no response",
    );
    is(
        leader().seen(21_000, 1, 3, &[1, 2, 3]).lost(10_000, 15_000),
        VerdictKind::Unknown,
        "may have moved and returned",
    );
    let mut never = leader().lost(10_000, 15_000);
    never.cluster.clear();
    is(never, VerdictKind::Unknown, "the observer did not see the partition's leaders");
}

#[test]
fn with_acks_0_missing_records_are_counted_and_not_promised() {
    let mut run = Run::new(Acks::None, 2);
    run.counts.unacknowledged_missing = 37;
    let judgement = run.judge();
    assert_eq!(part(&judgement, "durability").count, 37);
    assert_eq!(judgement.promise, "acks=0 promises nothing");
    is(run, VerdictKind::NotPromised, "37 of 1,000 records sent are missing");
    is(Run::new(Acks::None, 2), VerdictKind::NotPromised, "0 of 1,000");
}

#[test]
fn durability_covers_indeterminate_records_that_were_read() {
    let info = |run: Run| run.found(Kind::ReadThenLost, 3, None).with_outcome("info");
    is(info(all(2)), VerdictKind::Broken, "3 records were lost, although they had to survive");
    is(info(leader().seen(21_000, 2, 2, &[2])), VerdictKind::NotPromised, "leadership moved");
    let ok = leader().seen(21_000, 2, 2, &[2]).lost(10_000, 11_000);
    let ok = ok.found(Kind::ReadThenLost, 12, Some((10_000, 11_000)));
    is(ok, VerdictKind::NotPromised, "12 acknowledged records were lost");
}

#[test]
fn a_single_lost_record_is_named_in_the_singular() {
    let with_loss = |run: Run| run.found(Kind::LostWrite, 1, Some((10_000, 11_000)));
    let moved = || leader().seen(21_000, 2, 2, &[2]);
    is(with_loss(all(2)), VerdictKind::Broken, "1 record was lost, although it had to survive");
    let sentence = "1 acknowledged record was lost, and it did not have to survive";
    is(with_loss(moved()), VerdictKind::NotPromised, sentence);
    let sentence = "1 record was lost, and it is unknown whether it had to survive";
    is(with_hidden_losses(with_loss(moved()), 1), VerdictKind::Unknown, sentence);
}

/// The checker limits the number of findings, and not the counts.
fn with_hidden_losses(mut run: Run, count: u64) -> Run {
    let lost = run.checks.iter_mut().find(|check| check.name == Kind::LostWrite.as_str());
    lost.expect("a check").count += count;
    run
}

#[test]
fn losses_beyond_the_limit_of_findings_are_unknown() {
    let lost = || leader().seen(21_000, 2, 2, &[2]).lost(10_000, 11_000);
    is(with_hidden_losses(lost(), 8), VerdictKind::Unknown, "8 records were lost");
    let others = lost().found(Kind::ReadThenLost, 12, None).with_outcome("info");
    is(with_hidden_losses(others, 8), VerdictKind::Unknown, "8 records were lost");
    let broken = with_hidden_losses(all(2).lost(10_000, 15_000), 8);
    let sentence = "8 more were lost, and it is unknown whether they had to survive";
    is(broken, VerdictKind::Broken, sentence);
}

#[test]
fn a_broken_promise_counts_more_than_losses_that_were_not_promised() {
    let run = leader().seen(21_000, 2, 2, &[2, 3]).lost(10_000, 15_000).lost(50_000, 51_000);
    is(run, VerdictKind::Broken, "12 records were lost, although they had to survive");
}

#[test]
fn without_complete_final_reads_a_record_may_be_lost_or_late() {
    let unseen = all(2).unknown(Kind::LostWrite).found(Kind::Unseen, 5, Some((1_000, 2_000)));
    is(unseen, VerdictKind::Unknown, "5 acknowledged records were never read");
    is(
        all(2).unknown(Kind::LostWrite),
        VerdictKind::Unknown,
        "has no result: the final reads are not complete",
    );
    let mut unchecked = all(2);
    unchecked.checks.remove(0);
    is(unchecked, VerdictKind::Unknown, "The check lost-write did not run");
}

#[test]
fn a_topic_that_vanished_in_a_fault_is_a_loss() {
    let vanished = |mut run: Run, last_ms: u64| {
        (run.facts.logs[0].has_vanished, run.facts.logs[0].last_ok_ms) = (true, Some(last_ms));
        run.lost(1_000, last_ms)
    };
    is(vanished(all(2), 19_990), VerdictKind::Broken, "the topic vanished in fault 1 (kill)");
    is(vanished(leader().seen(21_000, 2, 2, &[2]), 19_990), VerdictKind::Broken, "vanished");
    is(vanished(all(2), 10_000), VerdictKind::Unknown, "another client");
    is(vanished(all(2), 40_000), VerdictKind::Unknown, "another client");
    is(vanished(all(2).wiped("c1", 20_000), 19_990), VerdictKind::Unknown, "metadata");
    let mut stopped = vanished(all(2), 21_000);
    stopped.facts.harness_pauses.push(HarnessPause { until_ms: 21_000, length_ms: 60_000 });
    is(stopped, VerdictKind::Unknown, "another run");
}

#[test]
fn an_excused_loss_hides_no_other_missing_records() {
    let unclean = || {
        let run = all(1).topic(|topic| topic.unclean_leader_election = true);
        run.seen(10_000, 1, 1, &[1]).seen(21_000, 2, 2, &[2]).seen(25_000, 2, 2, &[1, 2, 3])
    };
    is(unclean().lost(15_000, 20_000), VerdictKind::NotPromised, "unclean");
    is(unclean().lost(15_000, 40_000), VerdictKind::Unknown, "full again");
    let mut run = unclean().lost(15_000, 20_000);
    run.counts.ok_undecided = 5;
    is(run, VerdictKind::Unknown, "5 more are missing");
}

#[test]
fn a_reason_names_no_in_sync_replica_that_did_not_exist() {
    let alone = || all(2).seen(19_000, 1, 1, &[1]).wiped("n1", 30_000).lost(10_000, 15_000);
    is(alone(), VerdictKind::Broken, "guarantees 2 in-sync copies, and fewer");
    let mut unobserved = alone();
    unobserved.cluster.clear();
    is(unobserved, VerdictKind::Broken, "guarantees 2 in-sync copies, and fewer");
    let unconfirmed = alone().last_fault(|fault| fault.confirmed_ms = None);
    is(unconfirmed, VerdictKind::Broken, "guarantees 2 in-sync copies, and fewer");
}

#[test]
fn with_acks_1_a_reason_tells_the_leader_from_its_followers() {
    let lost = |run: Run| run.lost(10_000, 15_000);
    is(lost(leader().wiped("n2", 30_000)), VerdictKind::Broken, "the leader's copy was not");
    let both = leader().fault("wipe", &["n1", "n2"], 30_000, Destroys::Disk);
    is(lost(both), VerdictKind::NotPromised, "the leader, broker 1, was");
    let again = leader().seen(20_500, -1, 2, &[]).seen(26_000, 1, 4, &[1]);
    is(lost(again), VerdictKind::NotPromised, "broker 1 was elected again");
}

#[test]
fn indeterminate_records_are_not_called_acknowledged() {
    let run = leader().seen(21_000, 2, 2, &[2]).found(Kind::ReadThenLost, 3, None);
    let run = run.with_outcome("info").lost(10_000, 11_000);
    is(run, VerdictKind::NotPromised, "12 acknowledged records and 3 indeterminate");
}

#[test]
fn each_loss_has_its_own_verdict() {
    let run = leader().seen(21_000, 2, 2, &[2, 3]).lost(10_000, 15_000).lost(50_000, 51_000);
    let verdicts: Vec<_> = run.judge().lost_writes.into_iter().map(|ruling| ruling.0).collect();
    assert_eq!(verdicts, [VerdictKind::NotPromised, VerdictKind::Broken]);
}
