//! For each known finding, the traces that its mechanism leaves on the violation's partition.
//!
//! Each public function returns whether the run shows what its comment states, or `None` if the run
//! lacks the records to tell.

use crate::failure::evidence::*;
use model::cluster::PartitionState;
use model::fault::{Destroys, FaultRecord};
use model::finding::Kind;
use model::loss_timeline::{ElectedFrom, LogEvent, Removal};
use reports::Violation;
use std::ops::RangeInclusive;

/// Brokers, the observer and clients may record one event this far apart.
const SLACK_MS: u64 = 1_000;

/// The elected broker was in the ELR without interruption since a time when it was no replica.
pub fn removed_replica_elected(violation: &Violation, run: &Evidence) -> Option<bool> {
    let Removal::Election { leader, leader_epoch, elected_from: Some(ElectedFrom::Elr), .. } =
        violation.timeline?.removal.as_ref()?
    else {
        return Some(false);
    };
    let elected = run.brokers.get(leader.as_ref()?)?;
    let states = run.states(violation.partition?);
    let before = states_before(*leader_epoch, &states);
    let mut eligible = before.take_while(|state| state.elr.contains(elected));
    Some(eligible.any(|state| !state.replicas.contains(elected)))
}

/// The states before the election with this leader epoch, newest first.
fn states_before<'a>(
    leader_epoch: i32,
    states: &[&'a PartitionState],
) -> impl Iterator<Item = &'a PartitionState> {
    states.iter().copied().rev().skip_while(move |state| state.leader_epoch >= leader_epoch)
}

/// The ISR is empty, and the ELR has only brokers that are no replicas.
pub fn only_removed_replicas_eligible(violation: &Violation, run: &Evidence) -> Option<bool> {
    let last = run.states(violation.partition?).pop()?;
    let are_removed = last.elr.iter().all(|id| !last.replicas.contains(id));
    Some(last.isr.is_empty() && !last.elr.is_empty() && are_removed)
}

/// The elected broker was wiped while the proxy held a request to change an ISR, and joined the ISR
/// at its release.
pub fn wiped_during_isr_change(violation: &Violation, run: &Evidence) -> Option<bool> {
    let Removal::Election { leader: Some(elected), leader_epoch, .. } =
        violation.timeline?.removal.as_ref()?
    else {
        return Some(false);
    };
    let (id, states) = (run.brokers.get(elected)?, run.states(violation.partition?));
    let before = states_before(*leader_epoch, &states);
    let joined_ms =
        before.take_while(|state| state.isr.contains(id)).map(|state| state.at_ms).min()?;
    Some(held_requests(run, "alter-partition").any(|hold| {
        let mut wipes = run.confirmed("wipe").filter(|wipe| wipe.nodes.contains(elected));
        wipes.any(|wipe| (hold.confirmed_ms..hold.healed_ms).contains(&wipe.asked_ms))
            && hold.healed_ms.is_some_and(|at_ms| at_ms.abs_diff(joined_ms) <= SLACK_MS)
    }))
}

/// The elected broker lost data while it was in the ISR, and stayed there as its only member.
pub fn last_replica_destroyed(violation: &Violation, run: &Evidence) -> Option<bool> {
    let Removal::Election { leader: Some(elected), leader_epoch, at_ms, .. } =
        violation.timeline?.removal.as_ref()?
    else {
        return Some(false);
    };
    let (id, states) = (run.brokers.get(elected)?, run.states(violation.partition?));
    let before = states_before(*leader_epoch, &states);
    let in_sync = Vec::from_iter(before.take_while(|state| state.isr.contains(id)));
    // No broker may have been reachable to report the last change before the election.
    let after = states.iter().find(|state| state.leader_epoch == *leader_epoch);
    let is_alone = after.is_some_and(|state| state.isr == [*id])
        || in_sync.first().is_some_and(|state| state.isr == [*id]);
    let during_ms = in_sync.last()?.at_ms..=at_ms.unwrap_or(u64::MAX);
    Some(is_alone && has_lost_data(run, elected, during_ms))
}

/// The ISR and the ELR were empty, and the elected broker was the last leader and had lost data.
pub fn last_leader_destroyed(violation: &Violation, run: &Evidence) -> Option<bool> {
    let timeline = violation.timeline?;
    let Removal::Election { leader: Some(elected), leader_epoch: elected_epoch, at_ms, .. } =
        timeline.removal.as_ref()?
    else {
        return Some(false);
    };
    let (mut last_leader, mut has_no_eligible) = (None, false);
    for event in &timeline.events {
        if let LogEvent::Partition { leader, leader_epoch, isr, elr, .. } = event
            && leader_epoch < elected_epoch
        {
            last_leader = leader.as_ref().or(last_leader);
            has_no_eligible = isr.is_empty() && elr.is_empty();
        }
    }
    let before_ms = 0..=at_ms.unwrap_or(u64::MAX);
    Some(has_no_eligible && last_leader == Some(elected) && has_lost_data(run, elected, before_ms))
}

/// Whether a fault that destroys data was injected on this node within these times.
fn has_lost_data(run: &Evidence, node: &str, times_ms: RangeInclusive<u64>) -> bool {
    run.faults.iter().any(|fault| {
        fault.destroys != Destroys::Nothing
            && fault.nodes.iter().any(|target| target == node)
            && fault.asked_ms.is_some_and(|asked_ms| times_ms.contains(&asked_ms))
    })
}

/// The producer's first batch skips the sequence numbers of the lost records.
pub fn sequences_skipped(violation: &Violation, _: &Evidence) -> Option<bool> {
    Some(matches!(violation.timeline?.removal.as_ref()?, Removal::SkippedSequences { .. }))
}

/// The confirmed faults that held a request of this API.
fn held_requests<'a>(run: &'a Evidence<'a>, api: &str) -> impl Iterator<Item = &'a FaultRecord> {
    let has_api = move |fault: &&FaultRecord| {
        fault.parameters.get("api").is_some_and(|held_api| held_api == api)
    };
    run.confirmed("hold-request").filter(has_api)
}

/// Whether the held request had a response without an error.
fn was_accepted(hold: &FaultRecord) -> bool {
    hold.response_codes().any(|codes| codes.iter().all(|code| *code == 0))
}

/// A coordinator accepted a late EndTxn when the records were sent, and nothing removed them.
pub fn end_txn_released(violation: &Violation, run: &Evidence) -> Option<bool> {
    let finding = violation.finding?;
    let sends = finding.evidence.iter().filter(|step| step.what == "send").map(|step| step.at_ms);
    let times: Vec<u64> = sends.chain(finding.last_ack_ms).collect();
    let is_near = |released_ms: u64| times.iter().all(|at| at.abs_diff(released_ms) <= SLACK_MS);
    let mut releases = held_requests(run, "end-txn")
        .filter(|hold| was_accepted(hold))
        .filter_map(|fault| fault.healed_ms);
    let removal = violation.timeline.and_then(|timeline| timeline.removal.as_ref());
    let is_removed = matches!(removal, Some(Removal::Election { .. } | Removal::LogStart { .. }));
    Some(!times.is_empty() && !is_removed && releases.any(is_near))
}

/// A coordinator skipped a marker for the partition while the records' transaction could be open.
/// For a lost commit, that is a partition of `__consumer_offsets`.
pub fn marker_skipped(violation: &Violation, run: &Evidence) -> Option<bool> {
    /// The default of `transaction.timeout.ms`.
    const OPEN_MS_MAX: u64 = 60_000;
    let is_commit = violation.check == Some(Kind::LostCommit.as_str());
    let first_step = if is_commit { "commit" } else { "send" };
    let sent_ms = violation.finding?.evidence.iter().find(|step| step.what == first_step)?.at_ms;
    let skips = if is_commit {
        let is_of_offsets = |entry: &&LogEntry| {
            entry.text.contains(MARKER_SKIPPED) && entry.text.contains("__consumer_offsets-")
        };
        run.entries.iter().filter(is_of_offsets).collect()
    } else {
        run.logged(MARKER_SKIPPED, violation.partition?)
    };
    Some(skips.iter().any(|skip| (sent_ms..=sent_ms + OPEN_MS_MAX).contains(&skip.at_ms)))
}

/// The follower refused a batch that begins below the leader's log start offset.
pub fn batch_across_log_start(violation: &Violation, run: &Evidence) -> Option<bool> {
    let raises = run.logged(START_RAISED, violation.partition?);
    fetchers_failed(violation, run, |text| {
        let Some(first) = number_after(text, ". First offset ") else { return false };
        let Some(next) = number_after(text, " is less than the next offset ") else { return false };
        raises.iter().copied().filter_map(new_log_start).any(|start| first < start && start <= next)
    })
}

/// The follower's fetcher failed while it flushed an index.
pub fn index_sync_failed(violation: &Violation, run: &Evidence) -> Option<bool> {
    fetchers_failed(violation, run, |text| {
        text.contains("UncheckedIOException") && text.contains("AbstractIndex.flush")
    })
}

/// Whether every replica outside the ISR stopped fetching from the last leader with an error whose
/// text `is_expected` accepts.
fn fetchers_failed(
    violation: &Violation,
    run: &Evidence,
    is_expected: impl Fn(&str) -> bool,
) -> Option<bool> {
    let (states, errors) =
        (run.states(violation.partition?), run.logged(FETCHER_FAILED, violation.partition?));
    let last = states
        .last()
        .filter(|state| state.leader >= 0 && state.isr.len() < state.replicas.len())?;
    // A new leader restarts the fetchers.
    let since_ms =
        states.iter().rfind(|state| state.leader != last.leader).map_or(0, |state| state.at_ms);
    Some(last.replicas.iter().filter(|id| !last.isr.contains(id)).all(|id| {
        let error = errors.iter().rfind(|entry| entry.broker == *id);
        error.is_some_and(|error| error.at_ms >= since_ms && is_expected(&error.text))
    }))
}

/// Retention by size removed the records during an outage of the store with failed uploads.
pub fn deleted_after_failed_uploads(violation: &Violation, run: &Evidence) -> Option<bool> {
    deleted_by_size(violation, run, UPLOAD_FAILED)
}

/// Retention by size removed the records during an outage of the store, while segments below the
/// log start offset were left from a failed deletion.
pub fn deleted_after_failed_deletions(violation: &Violation, run: &Evidence) -> Option<bool> {
    deleted_by_size(violation, run, BELOW_START)
}

/// Whether retention by size moved the log start offset past the records during an outage of the
/// store, in which a broker also logged `message`.
fn deleted_by_size(violation: &Violation, run: &Evidence, message: &str) -> Option<bool> {
    let (finding, partition) = (violation.finding?, violation.partition?);
    let Removal::LogStart { .. } = violation.timeline?.removal.as_ref()? else {
        return Some(false);
    };
    let [raises, breaches, with_message] =
        [START_RAISED, OVER_SIZE, message].map(|message| run.logged(message, partition));
    let is_explained = |raised: &LogEntry| {
        breaches.iter().any(|breach| breach.at_ms.abs_diff(raised.at_ms) <= SLACK_MS)
            && run.confirmed("store-unavailable").any(|outage| {
                is_during(raised, outage)
                    && with_message.iter().any(|entry| is_during(entry, outage))
            })
    };
    Some([finding.first_offset?, finding.last_offset?].into_iter().all(|offset| {
        let passes = |raise: &&LogEntry| new_log_start(raise).is_some_and(|start| start > offset);
        raises.iter().copied().find(passes).is_some_and(is_explained)
    }))
}

/// Whether the entry was logged during the outage, or in the retention checks directly after it.
fn is_during(entry: &LogEntry, outage: &FaultRecord) -> bool {
    outage.asked_ms <= Some(entry.at_ms)
        && outage.cleared_ms.is_none_or(|cleared_ms| entry.at_ms <= cleared_ms + 5 * SLACK_MS)
}

/// Before the read, a replica began its log just behind the records, without any producer's state.
pub fn producer_snapshot_lost(violation: &Violation, run: &Evidence) -> Option<bool> {
    /// A finding does not have the offset of the abort marker, which must follow that beginning.
    const TRANSACTION_OFFSETS_MAX: i64 = 200;
    let (finding, partition) = (violation.finding?, violation.partition?);
    let within = finding.last_offset? + 1..=finding.first_offset? + TRANSACTION_OFFSETS_MAX;
    let reads =
        finding.evidence.iter().filter(|step| matches!(&*step.what, "polled" | "final read"));
    let read_ms = reads.map(|read| read.at_ms).min()?;
    let reloads = run.logged(RELOADED, partition);
    Some(run.logged(EMPTY_SNAPSHOT, partition).iter().any(|empty| {
        let precedes = |reload: &&LogEntry| {
            reload.broker == empty.broker
                && (reload.at_ms..reload.at_ms + SLACK_MS).contains(&empty.at_ms)
        };
        empty.at_ms < read_ms
            && number_after(&empty.text, " at offset ").is_some_and(|at| within.contains(&at))
            && reloads.iter().any(precedes)
    }))
}

/// The search skipped records. It was answered just after the log start offset had risen, while the
/// leader had an earlier one than a replica before it, or by a leader without the earlier epochs.
pub fn search_found_no_epoch(violation: &Violation, run: &Evidence) -> Option<bool> {
    const SEARCH_MS_MAX: u64 = 250;
    let answered_ms = violation
        .finding?
        .evidence
        .iter()
        .find(|step| step.what == model::finding::SKIPPED_BY_SEARCH)?
        .at_ms;
    if leader_lacks_remote_epochs(violation.partition?, answered_ms, run) {
        return Some(true);
    }
    let during = answered_ms.saturating_sub(SEARCH_MS_MAX)..=answered_ms;
    let raises = run.logged(START_RAISED, violation.partition?);
    if raises.iter().any(|raise| during.contains(&raise.at_ms)) {
        return Some(true);
    }
    let earlier = raises.iter().copied().filter(|raise| raise.at_ms < answered_ms);
    let Some(highest) = earlier.filter_map(new_log_start).max() else { return Some(false) };
    // Only a leader gives this reason.
    let is_by_leader = |raise: &LogEntry| raise.text.contains("due to segment deletion");
    let mut later = raises.iter().filter(|raise| raise.at_ms > answered_ms && is_by_leader(raise));
    Some(later.any(|raise| new_log_start(raise).is_some_and(|start| start <= highest)))
}

/// Whether the leader at this time had failed in its last attempt to build its replica from the
/// remote tier.
fn leader_lacks_remote_epochs(partition: (&str, u32), at_ms: u64, run: &Evidence) -> bool {
    let states = run.states(partition);
    let Some(state) = states.iter().rfind(|state| state.at_ms <= at_ms) else { return false };
    let last_ms = |message| {
        let entries = run.logged(message, partition).into_iter();
        let earlier = entries.filter(|entry| entry.broker == state.leader && entry.at_ms < at_ms);
        earlier.map(|entry| entry.at_ms).max()
    };
    last_ms(REBUILD_FAILED) > last_ms(RELOADED)
}

/// The offset in an entry with the message [`START_RAISED`].
fn new_log_start(raise: &LogEntry) -> Option<i64> {
    number_after(&raise.text, START_RAISED)
}

fn number_after(text: &str, words: &str) -> Option<i64> {
    let (_, rest) = text.split_once(words)?;
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// The records are intact, and their producer had addressed them to another partition.
pub fn sent_to_another_partition(violation: &Violation, _: &Evidence) -> Option<bool> {
    Some(violation.finding?.because.contains("(it was sent to "))
}

/// Before the translation, one of several workers had returned from a fault that outlasts a
/// session, without a restart.
pub fn replaced_worker_returned(violation: &Violation, run: &Evidence) -> Option<bool> {
    /// The shortest session that brokers accept by default.
    const SESSION_MS: u64 = 6_000;
    let (mirror, translated_ms) = (run.mirror?, violation.at_ms?);
    let has_returned = |fault: &FaultRecord| {
        let keeps_process = !["kill", "terminate", "crash-loop"].contains(&fault.name.as_str());
        let Some((from_ms, until_ms)) = fault.confirmed_ms.zip(fault.healed_ms) else {
            return false;
        };
        keeps_process && from_ms + SESSION_MS <= until_ms + SLACK_MS && until_ms <= translated_ms
    };
    Some(mirror.name.ends_with("workers") && mirror.faults.iter().any(has_returned))
}
