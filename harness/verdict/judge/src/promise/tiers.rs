//! The promises of a run with tiered storage (KIP-405).
//!
//! Consumers see one log, so the other promises apply to both tiers. They say something about the
//! remote one only if it was read. Errors of historical reads and of searches break no promise:
//! old records need not be available while the store or a leader is not.

use crate::Inputs;
use crate::ruling::{broken_unless_lifted, judge_findings};
use model::fault::FaultRecord;
use model::finding::Kind;
use model::text::number;
use model::tiers::{HistoricalRead, LogTiers, TierFacts};
use model::verdict::{Promise, VerdictKind};

/// A read so soon after the last fault counts: a single fault may be too short for one, or make the
/// store unavailable.
const RESUMPTION_MS: u64 = 5_000;

/// `None`: no search was checked.
pub(crate) fn search(inputs: &Inputs) -> Option<Promise> {
    if inputs.facts.tiers.as_ref().is_none_or(|tiers| tiers.searches == 0) {
        return None;
    }
    Some(judge_findings(
        "search",
        "a search by time returns the first record with that timestamp or a later one, in \
         whichever tier it is",
        &[Kind::WrongOffsetForTime],
        inputs,
        |finding| broken_unless_lifted(finding, inputs),
    ))
}

/// The verdict is `held` or `unknown`. `None`: the run did not test tiered storage.
pub(crate) fn remote_reads(inputs: &Inputs) -> Option<Promise> {
    let tiers = inputs.facts.tiers.as_ref()?;
    let historical: u64 = tiers.reads.iter().map(|read| read.remote_records).sum();
    let proof = format!(
        "Historical readers received {} records that no replica had on its disk any more, and the \
         final readers {}.",
        number(historical),
        number(tiers.final_remote_records)
    );
    let doubt = why_unproven(tiers, inputs);
    Some(Promise {
        name: "remote-reads".into(),
        verdict: if doubt.is_some() { VerdictKind::Unknown } else { VerdictKind::Held },
        promised: "the replicas delete uploaded segments, and readers receive their records from \
                   the remote tier, between the first fault and 5 s after the last"
            .into(),
        because: doubt.map_or(proof, str::to_owned),
        count: doubt.is_some().into(),
        checks: Vec::new(),
    })
}

fn tiered(tiers: &TierFacts) -> impl Iterator<Item = &LogTiers> {
    tiers.logs.iter().filter(|log| log.is_tiered)
}

/// Why the run does not show that the remote tier was read during the faults.
fn why_unproven(tiers: &TierFacts, inputs: &Inputs) -> Option<&'static str> {
    let observed = || tiered(tiers).flat_map(|log| &log.offsets).map(|(_, offsets)| offsets);
    let faults = || inputs.faults.iter().filter(|fault| fault.confirmed_ms.is_some());
    let first_ms = faults().filter_map(|fault| fault.asked_ms).min().unwrap_or(0);
    let last_ms = faults().filter_map(|fault| fault.cleared_ms).max().unwrap_or(u64::MAX);
    let fault_period_ms = first_ms..=last_ms.saturating_add(RESUMPTION_MS);
    let mut received_ms = tiers.reads.iter().filter_map(|read| read.first_remote_ms);
    if observed().next().is_none() {
        Some(
            "No broker reported the local log start offset of a tiered topic. That needs \
             remote.storage.enable=true in force, and ListOffsets version 8 (Kafka 3.6).",
        )
    } else if observed().all(|offsets| offsets.remote_only() == 0) {
        Some(match observed().any(|offsets| offsets.last_uploaded.is_some()) {
            true => {
                "Segments were uploaded, but no record left the disks of all replicas. Make \
                 `time.run` longer than local.retention.ms and the brokers' \
                 log.retention.check.interval.ms (5 minutes by default)."
            }
            false => {
                "No upload was observed, and no record left the disks of all replicas. Write more \
                 than segment.bytes to each partition, increase `time.run`, or see the brokers' \
                 logs for errors of the store."
            }
        })
    } else if tiers.reads.first().is_some_and(|read| read.began_ms > last_ms) {
        Some("The remote tier was first read after the last fault; increase `time.baseline`.")
    } else if !received_ms.any(|at_ms| fault_period_ms.contains(&at_ms)) {
        Some(
            "Local segments were deleted, but no historical reader received a record from the \
             remote tier at the time of the faults; see their errors in the report, and the \
             brokers' logs.",
        )
    } else {
        None
    }
}

/// What a run that has read from the remote tier still says nothing about.
pub(crate) fn not_checked(inputs: &Inputs) -> Vec<String> {
    let tiers = inputs.facts.tiers.as_ref();
    let Some(tiers) = tiers.filter(|tiers| why_unproven(tiers, inputs).is_none()) else {
        return Vec::new();
    };
    let mut items = Vec::new();
    let mut unread = tiered(tiers).filter(|log| log.remote_records == 0);
    if let Some(log) = unread.next() {
        let more = match unread.count() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        items.push(format!("the remote tier of {}{more}: no record was read from it", log.name()));
    }
    for (is_committed, level) in [(true, "read_committed"), (false, "read_uncommitted")] {
        let is_remote_read = |read: &HistoricalRead| {
            read.is_read_committed == is_committed && read.remote_records > 0
        };
        if !tiers.reads.iter().any(is_remote_read) {
            items.push(format!("historical reads with {level}: none received a remote record"));
        }
    }
    let object_losses =
        || inputs.faults.iter().filter(|fault| fault.evidence_of("object_lost").is_some());
    let is_noticed = |fault: &FaultRecord| {
        let mut failed = tiers.reads.iter().filter(|read| !read.errors.is_empty());
        failed.any(|read| {
            fault.asked_ms.is_none_or(|asked_ms| asked_ms <= read.ended_ms)
                && fault.healed_ms.is_some_and(|healed_ms| read.began_ms <= healed_ms)
        })
    };
    let is_unnoticed = object_losses().next().is_some() && !object_losses().any(is_noticed);
    if is_unnoticed && inputs.count(Kind::PollSkip) == 0 {
        items.push(
            "whether readers skip a missing object: none reached it; let the fault last longer"
                .into(),
        );
    }
    if tiers.remote_searches == 0 {
        items.push(
            "searches by time in the remote tier: none was answered, or the topic has \
             LogAppendTime"
                .into(),
        );
    }
    if tiered(tiers).flat_map(|log| &log.offsets).all(|(_, offsets)| offsets.start == 0) {
        items.push("retention in the remote tier: it removed no record during the run".into());
    } else {
        let run_ms = inputs.facts.last_event_ms.cast_signed();
        // Each limit is tested alone: an age or a size of -1 reaches no limit.
        for (limit, age_ms, bytes) in [("time", run_ms, -1), ("size", -1, i64::MAX)] {
            if !inputs
                .topic_settings()
                .any(|settings| settings.is_tiered() && settings.may_expire(age_ms, bytes))
            {
                items.push(format!("retention by {limit}: the run does not reach such a limit"));
            }
        }
    }
    items
}
