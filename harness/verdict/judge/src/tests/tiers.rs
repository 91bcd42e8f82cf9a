//! The proof of reads from the remote tier, and searches by time.

use super::*;
use model::tiers::{HistoricalRead, LogTiers, TierFacts, TierOffsets};

/// A run that has read from the remote tier before, during and after its fault, with this change.
fn tiered(change: impl FnOnce(&mut TierFacts)) -> Run {
    let mut run = all(2);
    let offsets = TierOffsets { local_start: 50, end: 90, ..Default::default() };
    let log = LogTiers {
        log: run.facts.logs[0].log,
        topic: "queue".into(),
        is_tiered: true,
        offsets: vec![(900, offsets)],
        remote_records: 40,
    };
    let read = |at_ms| HistoricalRead {
        began_ms: at_ms,
        remote_records: 20,
        first_remote_ms: Some(at_ms),
        errors: ["Unknown".to_owned()].into(),
        ..Default::default()
    };
    let reads = vec![read(1_000), read(run.faults[0].asked_ms.expect("a fault")), read(80_000)];
    change(run.facts.tiers.insert(TierFacts { logs: vec![log], reads, ..Default::default() }));
    run
}

#[test]
fn a_tiered_run_is_unknown_without_reads_from_the_remote_tier() {
    part_is(tiered(|_| {}), "remote-reads", VerdictKind::Held, "received 60 records");
    let unknown = |change: fn(&mut TierFacts), why| {
        part_is(tiered(change), "remote-reads", VerdictKind::Unknown, why)
    };
    unknown(|tiers| tiers.logs.clear(), "No broker reported");
    unknown(|tiers| tiers.logs[0].is_tiered = false, "No broker reported");
    unknown(|tiers| tiers.logs[0].offsets[0].1.start = 50, "No upload");
    unknown(|tiers| drop(tiers.reads.remove(1)), "at the time of the faults");
    unknown(|tiers| drop(tiers.reads.drain(..2)), "after the last fault");
}

#[test]
fn what_a_tiered_run_did_not_reach_is_named() {
    let lost = model::evidence!("object_lost", "it is missing");
    let named =
        tiered(|_| {}).last_fault(|fault| fault.evidence.push(lost)).judge().not_checked.join("\n");
    for part in [
        "a missing object",
        "with read_committed",
        "searches by time",
        "retention in the remote tier",
    ] {
        assert!(named.contains(part), "{named}");
    }
    let trimmed = tiered(|tiers| tiers.logs[0].offsets[0].1.start = 9).topic(|topic| {
        topic.retention_bytes = 1_000;
        topic.properties.insert("remote.storage.enable".into(), "true".into());
    });
    let named = trimmed.judge().not_checked.join("\n");
    assert!(named.contains("retention by time") && !named.contains("retention by size"), "{named}");
}

#[test]
fn a_wrong_answer_of_a_search_breaks_a_promise() {
    let run = || tiered(|tiers| tiers.searches = 1);
    part_is(run(), "search", VerdictKind::Held, "No wrong-offset-for-time");
    part_is(
        run().found(Kind::WrongOffsetForTime, 1, None),
        "search",
        VerdictKind::Broken,
        "Found 1",
    );
}
