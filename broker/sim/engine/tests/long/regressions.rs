//! Schedules that once failed, or that reveal a seeded defect. The first lines of each file
//! describe the bug.
//!
//! Each schedule must hold, and must reach the state in which its bug occurred: after a change of
//! timing, it could otherwise hold without testing anything.

use Evidence::{Defect, FailsWithOneEpoch, Finding, Line, Mark, Ruling, Shows};
use model::finding::Kind;
use scenario::Scenario;
use sim::run::{Outcome, run};
use std::collections::BTreeSet;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/long/regressions");

/// Any change of the broker shifts the times of messages, so that a schedule may need another seed.
const SEEDS: u64 = 60;

/// What shows that a schedule has reached its state.
#[derive(Clone, Copy)]
enum Evidence {
    /// The schedule fails with this seeded defect.
    Defect(&'static str),
    /// The schedule fails this check without an epoch for each transaction: a known weakness of
    /// Kafka's protocol before KIP-890, which the checks must report.
    FailsWithOneEpoch(&'static str),
    /// A line of the timeline contains this text.
    Line(&'static str),
    /// The checker reports such a finding, which does not fail the schedule.
    Finding(Kind),
    /// The judge's reason for its verdict on this promise contains this text.
    Ruling(&'static str, &'static str),
    /// The outcome meets this condition.
    Shows(fn(&Outcome) -> bool),
    /// Calls its argument, and panics unless that hits a coverage mark. See `mark!`.
    Mark(fn(&mut dyn FnMut())),
}

/// The schedule executes the `cov_mark::hit!` with this name.
macro_rules! mark {
    ($name:ident) => {
        Mark(|run| {
            cov_mark::check!($name);
            run();
        })
    };
}

/// A test for each schedule. The name of its file has hyphens for the underscores.
macro_rules! schedules {
    ($($name:ident: $($evidence:expr),+;)*) => {
        const NAMES: &[&str] = &[$(stringify!($name)),*];
        $(
            #[test]
            fn $name() {
                holds_and_reaches_its_state(stringify!($name), &[$($evidence),+]);
            }
        )*
    };
}

schedules! {
    acknowledged_copy_deleted_and_late_copy_read: mark!(acknowledged_copy_removed_before_any_read);
    batches_larger_than_a_fetch: mark!(follower_waits_behind_a_large_batch);
    clean_shutdown_marker_with_unopened_logs: Defect("marker-before-recovery");
    committed_after_a_wipe_by_a_replaced_leader: mark!(replaced_leader_counts_a_destroyed_copy);
    compaction_interrupted_at_the_end_of_a_log: mark!(recovery_deletes_a_replaced_segment);
    damaged_leader_commits_alone: mark!(damaged_leader_commits_alone);
    deleted_records_return_after_a_crash: Finding(Kind::Reappeared), Finding(Kind::PollSkip);
    deleted_records_return_after_a_share_group: mark!(deleted_records_return_behind_a_share_group);
    deleted_topic_in_an_offline_directory: mark!(displaced_log_opened_again);
    deleted_topic_opened_late: mark!(deleted_topic_opened_last);
    deleted_topic_returns_with_old_metadata: mark!(reused_topic_name_read_after_a_loss_of_metadata);
    directory_fails_at_the_end_of_a_move: mark!(directory_fails_at_the_end_of_a_move);
    directory_of_a_follower_fails_at_the_end_of_a_move: mark!(directory_fails_at_the_end_of_a_move);
    divergence_below_the_log_start: Shows(resets_a_log_that_diverges_in_deleted_records);
    divergence_inside_the_first_batch: Shows(resets_a_log_that_diverges_in_deleted_records);
    epoch_starts_in_a_compacted_gap: mark!(first_batch_of_an_epoch_compacted);
    fetch_across_an_election: mark!(fetch_began_before_the_election);
    first_controller_restores_its_log: mark!(only_configured_voter_restores_its_log);
    follower_appends_and_closes: mark!(follower_appends_and_closes_in_one_step);
    follower_joins_the_isr_after_a_power_loss: mark!(synced_copy_joins_the_isr_after_a_fault);
    kill_during_a_log_reset: mark!(process_ends_during_a_log_reset);
    last_delivery_not_received: mark!(last_delivery_neither_stored_nor_received);
    last_lock_expires_before_a_snapshot: mark!(last_delivery_not_stored);
    late_acknowledgement_in_the_next_share_session: mark!(acknowledgement_refused_after_a_late_one);
    late_commit_of_a_share_group: mark!(record_committed_after_its_timeout);
    late_copy_of_a_rejected_isr_change: Defect("late-isr-change");
    late_copy_of_a_share_state: Defect("late-share-state");
    late_end_txn: FailsWithOneEpoch("isolation");
    late_fetch_of_a_former_process: mark!(late_fetch_before_the_next_registration);
    late_responses_to_a_producer: Defect("duplicate-at-log-end");
    late_txn_offset_commit: FailsWithOneEpoch("committed-offset-lost");
    late_write_to_a_recreated_topic: mark!(share_group_reads_a_write_to_the_former_topic);
    leader_commits_after_an_unclean_election: mark!(commit_after_an_unclean_election);
    leader_commits_while_it_closes: mark!(leader_commits_and_closes_in_one_step);
    log_directory_fails_while_a_partition_is_created: mark!(duplicate_directory_without_a_log);
    log_start_beyond_leader_log_end: mark!(truncation_below_the_log_start);
    log_start_lost_with_a_truncation: mark!(truncation_with_a_new_log_start);
    loss_in_a_topic_that_is_created_again:
        Finding(Kind::InconsistentOffsets),
        Line("recreate-topic");
    lost_records_above_a_log_start: mark!(lost_records_above_a_log_start);
    metadata_bit_rot_after_recovery: Line("cannot apply committed records from offset 0: CRC");
    metadata_damage_deletes_partitions:
        Shows(|outcome| refusing_nodes(outcome, "CRC mismatch") == 1),
        Shows(|outcome| refusing_nodes(outcome, "the file only") == 1),
        Shows(|outcome| refusing_nodes(outcome, "is missing") == 1);
    move_of_a_log_emptied_by_retention:
        mark!(moved_log_lacks_a_producer),
        mark!(duplicate_after_a_loss_of_producer_state);
    only_controller_isolated: Ruling("durability", "a fault kept it from learning so");
    overwritten_before_a_deletion: Ruling("agreement", "were destroyed"), Line("recreate-topic");
    partition_affects_both_sides: Ruling("durability", "a fault kept it from learning so");
    partition_removed_and_given_back:
        mark!(open_log_removed_before_the_registration),
        mark!(partition_given_back_before_the_registration);
    power_loss_after_delete_records:
        mark!(producer_state_of_deleted_records_destroyed),
        mark!(duplicate_after_a_loss_of_producer_state);
    power_loss_after_the_start_that_follows_a_clean_stop: Defect("unsynced-marker-deletion");
    power_loss_of_the_leader_after_kills:
        Defect("first-report-wins"),
        Defect("last-leader-unasked");
    power_loss_undoes_a_deletion: mark!(power_loss_restores_a_deleted_log);
    power_loss_while_a_replica_is_deleted: mark!(deletion_of_a_replica_interrupted);
    // The fault budget refuses the power loss.
    power_loss_with_unsynced_share_state:
        Line("fault 2: kill"),
        Shows(|outcome| lines(outcome, "fault 3: power-loss").count() == 0);
    producer_state_lost_behind_retention:
        Line("the leader's log starts later"),
        mark!(duplicate_after_a_loss_of_producer_state);
    reassigned_to_a_wiped_broker: mark!(future_sole_replica_damaged), Finding(Kind::LostWrite);
    records_deleted_by_name_on_a_stalled_leader: mark!(records_of_a_deleted_topic_deleted);
    records_return_behind_a_share_group: mark!(deleted_records_return_behind_a_share_group);
    repeated_initialization_of_a_share_partition: mark!(share_partition_initialized_again);
    replaced_leader_leads_again_while_producers_wait: Defect("keep-waiting-producers");
    replica_deleted_and_added_at_once: mark!(replica_deleted_and_added_at_once);
    replica_deleted_while_its_move_ends: mark!(replica_deleted_while_its_move_ends);
    request_for_an_isr_change_is_lost: Defect("unanswered-isr-change");
    responses_lost_before_a_failover: Defect("forget-producer-state");
    retention_in_the_last_step_of_a_log: mark!(log_start_moved_between_processes);
    retention_of_a_segment_with_new_records: Defect("retention-by-oldest-record");
    retention_shorter_than_transactions: mark!(consumer_starts_without_a_record);
    retention_without_a_leader: mark!(records_deleted_before_the_election);
    retry_after_deletion_and_move:
        mark!(moved_log_lacks_a_producer),
        mark!(retry_of_a_deleted_batch);
    retry_behind_a_flipped_bit: mark!(acknowledged_behind_a_flipped_bit);
    retry_of_a_deleted_batch:
        mark!(producer_state_rebuilt_from_deleted_batches),
        mark!(retry_of_a_deleted_batch);
    share_fetch_outlives_its_session: mark!(share_fetch_outlives_its_session);
    share_leader_fenced_by_the_coordinator: mark!(replaced_leader_refuses_an_acknowledgement);
    share_session_replaced_by_a_late_request: mark!(lock_outside_the_closed_share_session);
    silent_broker_before_controller_failover: Defect("sessions-lost-in-failover");
    snapshot_restored_while_joining_the_isr:
        mark!(destroyed_copy_joins_the_isr),
        Finding(Kind::LostWrite);
    stale_voter_log_counted_as_copy:
        mark!(voter_log_as_long_but_older),
        Shows(|outcome| outcome.states.contains_key("quorum: metadata destroyed"));
    static_member_restarts_during_a_request: mark!(restart_due_during_a_request);
    static_member_upgrades_during_a_rebalance:
        mark!(upgrade_during_a_rebalance_without_assignments);
    sync_fails_during_a_stall: mark!(leader_commits_after_a_failed_sync);
    sync_fails_long_after_the_fault:
        mark!(sync_fails_long_after_the_fault),
        Finding(Kind::LostWrite);
    third_batch_accepted_as_first: mark!(later_batch_refused_as_first);
    throttled_follower_lags_before_the_faults: mark!(throttled_follower_lags_before_the_faults);
    transaction_in_a_new_partition: mark!(transactional_write_waits_for_its_log);
    two_voters_with_damaged_metadata:
        Shows(|outcome| refusing_nodes(outcome, "it had records") == 3);
    wiped_leader_after_retention: mark!(loss_extends_to_deleted_records), Finding(Kind::LostWrite);
    wiped_leader_after_retention_and_a_loss:
        mark!(loss_extends_to_deleted_records),
        Finding(Kind::LostWrite);
    wiped_voter_elects_two_leaders: mark!(two_quorum_leaders_in_one_epoch);
}

#[test]
fn every_schedule_is_in_the_table() {
    for entry in fs::read_dir(DIRECTORY).expect("a directory") {
        let file = entry.expect("an entry").file_name();
        let is_listed = NAMES.iter().any(|name| file == *file_name(name));
        assert!(is_listed, "add {} to the table in {}", file.display(), file!());
    }
}

fn file_name(test: &str) -> String {
    format!("{}.toml", test.replace('_', "-"))
}

/// Tries the stored seed, and the following ones until one reaches the state. With
/// `HIGHWATER_UPDATE=1`, stores that seed.
#[allow(clippy::disallowed_methods, reason = "it reads and writes files of the repository")]
fn holds_and_reaches_its_state(name: &str, evidence: &[Evidence]) {
    let path = format!("{DIRECTORY}/{}", file_name(name));
    let text = fs::read_to_string(&path).expect("a schedule");
    assert!(text.starts_with("# "), "{path} does not describe the bug");
    let stored: Scenario = toml::from_str(&text).expect("a schedule");
    assert_eq!(stored.check(), Ok(()), "{path}");
    let found = (stored.seed..stored.seed + SEEDS).find(|&seed| {
        let scenario = Scenario { seed, ..stored.clone() };
        let (outcome, has_hit_marks) = run_with_marks(&scenario, evidence);
        assert_eq!(outcome.failure, None, "{path} with seed {seed}");
        has_hit_marks && evidence.iter().all(|evidence| evidence.is_present(&scenario, &outcome))
    });
    let Some(seed) = found else {
        panic!("{path} reaches its state with none of {SEEDS} seeds; adjust its faults");
    };
    if seed == stored.seed {
        return;
    }
    eprintln!("{path} needs seed {seed}; HIGHWATER_UPDATE=1 stores it");
    if std::env::var_os("HIGHWATER_UPDATE").is_some() {
        let [old, new] = [stored.seed, seed].map(|seed| format!("\nseed = {seed}\n"));
        fs::write(&path, text.replace(&old, &new)).expect("a writable file");
    }
}

/// Runs the schedule once. Also returns whether it has hit all marks of the evidence.
fn run_with_marks(scenario: &Scenario, evidence: &[Evidence]) -> (Outcome, bool) {
    match evidence {
        [] => (run(scenario, true), true),
        [Mark(check), rest @ ..] => {
            let mut result = None;
            let mut run_rest = || result = Some(run_with_marks(scenario, rest));
            let is_hit = catch_unwind(AssertUnwindSafe(|| check(&mut run_rest))).is_ok();
            let (outcome, has_hit_rest) = result.expect("the simulation does not panic");
            (outcome, is_hit && has_hit_rest)
        }
        [_, rest @ ..] => run_with_marks(scenario, rest),
    }
}

impl Evidence {
    fn is_present(self, scenario: &Scenario, outcome: &Outcome) -> bool {
        match self {
            Defect(name) => {
                let defects = vec![name.to_owned()];
                run(&Scenario { defects, ..scenario.clone() }, false).failure.is_some()
            }
            FailsWithOneEpoch(check) => {
                let failure = run(&with_one_epoch(scenario.clone()), false).failure;
                failure.is_some_and(|failure| failure.check == check)
            }
            Line(text) => lines(outcome, text).next().is_some(),
            Finding(kind) => {
                let mut findings = outcome.checks.iter().flat_map(|check| &check.findings);
                findings.any(|finding| finding.kind == kind)
            }
            Ruling(name, text) => {
                let mut promises = outcome.judgement.iter().flat_map(|judged| &judged.promises);
                promises.any(|promise| promise.name == name && promise.because.contains(text))
            }
            Shows(condition) => condition(outcome),
            // Checked during the run.
            Mark(_) => true,
        }
    }
}

fn with_one_epoch(mut scenario: Scenario) -> Scenario {
    let producers = scenario.producers.iter_mut().flat_map(|producer| &mut producer.transactions);
    let copiers = scenario.copiers.iter_mut().map(|copier| &mut copier.transactions);
    producers.chain(copiers).for_each(|transactions| transactions.epoch_per_transaction = false);
    scenario
}

/// The lines of the timeline that contain this text, with their nodes.
fn lines<'a>(outcome: &'a Outcome, text: &'a str) -> impl Iterator<Item = (u16, &'a str)> {
    let all = outcome.timeline.iter().map(|event| (event.host, event.text.as_str()));
    all.filter(move |(_, line)| line.contains(text))
}

/// How many nodes refused to start for this reason.
fn refusing_nodes(outcome: &Outcome, reason: &str) -> usize {
    let refusals = lines(outcome, "Not starting").filter(|(_, line)| line.contains(reason));
    refusals.map(|(node, _)| node).collect::<BTreeSet<_>>().len()
}

fn resets_a_log_that_diverges_in_deleted_records(outcome: &Outcome) -> bool {
    let mut resets = lines(outcome, "it may diverge below the log start offset");
    resets.any(|(_, line)| !line.contains("to offset 0:"))
}
