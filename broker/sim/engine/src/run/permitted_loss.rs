//! Removes findings that the broker is not responsible for: consequences of committed records of
//! which faults destroyed every eligible copy beyond the [`crate::faults::budget`], and duplicates
//! after a replica lost its producer state behind retention, which Kafka's design does not prevent.
//!
//! Guarantees: findings are removed only for logs that lost such records, from the first lost
//! offset on, and only for records sent before the loss. Phantoms, corruption and records that
//! certainly failed are never removed.
//!
//! Consequences of a loss: new records take the lost offsets, so that acknowledgements and readers
//! disagree, and a reader beyond the new log end misses them. The log also loses its producer
//! state: a retry of an unacknowledged batch is appended a second time, and any first batch of a
//! producer is accepted, even if an earlier one is still in flight.

use invariants::PermittedLoss;
use model::finding::{Check, CheckVerdict, Finding, Kind};
use model::history::LogRef;

/// The checks without findings that a permitted loss explains.
pub(super) fn without_permitted_losses(
    checks: &[Check],
    permitted_loss: impl Fn(LogRef) -> Option<PermittedLoss>,
) -> Vec<Check> {
    let is_permitted = |finding: &Finding| {
        permitted_loss(finding.log)
            .is_some_and(|permitted_loss| is_explained_by(finding, permitted_loss))
    };
    checks.iter().map(|check| without(check, is_permitted)).collect()
}

/// The checks without duplicates that a replica appended because it lacked the producer state of
/// the first copy. `state_lost_below`: below which offset a replica lacks that state. The invariant
/// `no-duplicates` finds other duplicates that this removes, batch by batch.
pub(super) fn without_permitted_duplicates(
    checks: &[Check],
    state_lost_below: impl Fn(LogRef) -> i64,
) -> Vec<Check> {
    let is_permitted = |finding: &Finding| {
        let below = state_lost_below(finding.log);
        finding.kind == Kind::Duplicate && finding.first_offset.is_some_and(|offset| offset < below)
    };
    checks.iter().map(|check| without(check, is_permitted)).collect()
}

/// The checks without readers that missed records which a DeleteRecords request had deleted, and
/// which returned: as in Kafka, a broker that crashes may have saved only the earlier log start
/// offset.
pub(super) fn without_returned_records(
    checks: &[Check],
    deleted_below: impl Fn(LogRef) -> i64,
) -> Vec<Check> {
    let is_permitted = |finding: &Finding| {
        let below = deleted_below(finding.log);
        matches!(finding.kind, Kind::PollSkip | Kind::Reappeared)
            && finding.last_offset.is_some_and(|offset| offset < below)
    };
    checks.iter().map(|check| without(check, is_permitted)).collect()
}

fn without(check: &Check, is_permitted: impl Fn(&Finding) -> bool) -> Check {
    let (permitted, findings): (Vec<Finding>, _) =
        check.findings.iter().cloned().partition(is_permitted);
    let permitted: u64 = permitted.iter().map(|finding| finding.count).sum();
    let count = check.count.saturating_sub(permitted);
    let is_clean = check.verdict == CheckVerdict::Invalid && count == 0;
    let verdict = if is_clean { CheckVerdict::Valid } else { check.verdict };
    Check { count, verdict, findings, ..check.clone() }
}

fn is_explained_by(finding: &Finding, permitted_loss: PermittedLoss) -> bool {
    if finding.first_offset.is_some_and(|offset| offset < permitted_loss.from_offset) {
        return false;
    }
    let until_ms = permitted_loss.until_ns / 1_000_000;
    let mut sent = finding.evidence.iter().filter(|step| step.what == "send");
    match finding.kind {
        Kind::Corrupted | Kind::Phantom | Kind::Resurrected => false,
        Kind::LostWrite | Kind::ReadThenLost | Kind::Duplicate => {
            sent.all(|step| step.at_ms <= until_ms)
        }
        // The record that is out of order was in flight when the log lost its producer state.
        Kind::Reordered => sent.any(|step| step.at_ms <= until_ms),
        Kind::Unseen
        | Kind::Reappeared
        | Kind::InconsistentOffsets
        | Kind::PollSkip
        | Kind::NonmonotonicPoll => true,
        // Model clients have no transactions, and their commits are not in the history.
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::finding::Evidence;
    use model::history::TopicRef;

    const PERMITTED: PermittedLoss = PermittedLoss { from_offset: 10, until_ns: 2_000_000_000 };

    fn finding(kind: Kind, partition: u32, offset: Option<i64>, sent_ms: &[u64]) -> Finding {
        let step = |at_ms: &u64| {
            let what = "send".to_owned();
            Evidence {
                index: None,
                at_ms: *at_ms,
                what,
                session: 0,
                id: None,
                offset: None,
                broker: None,
            }
        };
        Finding {
            cycle: Vec::new(),
            kind,
            log: LogRef { topic: TopicRef(0), partition },
            topic: "t0".to_owned(),
            count: 3,
            first_offset: offset,
            last_offset: offset,
            ids: Vec::new(),
            outcome: None,
            first_ack_ms: None,
            last_ack_ms: None,
            last_sent_ms: None,
            because: String::new(),
            evidence: sent_ms.iter().map(step).collect(),
        }
    }

    fn check(finding: Finding) -> Check {
        Check {
            name: finding.kind.as_str().to_owned(),
            verdict: CheckVerdict::Invalid,
            count: finding.count,
            because: None,
            findings: vec![finding],
        }
    }

    /// The verdict, count and number of findings that remain of a check after a loss in `t0-1`.
    fn remaining(finding: Finding) -> (CheckVerdict, u64, usize) {
        let checks = without_permitted_losses(&[check(finding)], |log| {
            (log.partition == 1).then_some(PERMITTED)
        });
        (checks[0].verdict, checks[0].count, checks[0].findings.len())
    }

    const NONE: (CheckVerdict, u64, usize) = (CheckVerdict::Valid, 0, 0);
    const ALL: (CheckVerdict, u64, usize) = (CheckVerdict::Invalid, 3, 1);

    #[test]
    fn a_permitted_loss_covers_later_offsets_and_earlier_sends() {
        for kind in [Kind::LostWrite, Kind::ReadThenLost, Kind::Duplicate, Kind::Reordered] {
            assert_eq!(remaining(finding(kind, 1, Some(10), &[2_000])), NONE);
            assert_eq!(remaining(finding(kind, 1, None, &[2_000])), NONE, "unknown offset");
            assert_eq!(remaining(finding(kind, 0, Some(10), &[2_000])), ALL, "another log");
            assert_eq!(
                remaining(finding(kind, 1, Some(9), &[2_000])),
                ALL,
                "below the lost records"
            );
            assert_eq!(remaining(finding(kind, 1, Some(10), &[2_001])), ALL, "sent after the loss");
        }
        assert_eq!(remaining(finding(Kind::LostWrite, 1, Some(10), &[1_000, 2_001])), ALL);
        assert_eq!(remaining(finding(Kind::Reordered, 1, Some(10), &[1_000, 2_001])), NONE);
    }

    #[test]
    fn a_permitted_loss_covers_reads_of_replaced_offsets() {
        for kind in [Kind::PollSkip, Kind::InconsistentOffsets, Kind::NonmonotonicPoll] {
            assert_eq!(remaining(finding(kind, 1, Some(12), &[5_000])), NONE);
            assert_eq!(remaining(finding(kind, 1, Some(9), &[1_000])), ALL);
        }
    }

    #[test]
    fn duplicates_are_permitted_below_lost_producer_state() {
        for (kind, offset, below, is_left) in [
            (Kind::Duplicate, 3, 4, false),
            (Kind::Duplicate, 4, 4, true),
            (Kind::Duplicate, 3, 0, true),
            (Kind::LostWrite, 3, 4, true),
        ] {
            let checks = [check(finding(kind, 1, Some(offset), &[2_000]))];
            let remaining =
                without_permitted_duplicates(
                    &checks,
                    |log| if log.partition == 1 { below } else { 0 },
                );
            assert_eq!(
                remaining[0].findings.len(),
                usize::from(is_left),
                "{kind:?} {offset} {below}"
            );
        }
    }

    #[test]
    fn deleted_records_may_return() {
        for (kind, offset, is_left) in [
            (Kind::PollSkip, 3, false),
            (Kind::Reappeared, 3, false),
            (Kind::PollSkip, 4, true),
            (Kind::LostWrite, 3, true),
        ] {
            let checks = [check(finding(kind, 1, Some(offset), &[]))];
            let remaining = without_returned_records(&checks, |_| 4);
            assert_eq!(remaining[0].findings.len(), usize::from(is_left), "{kind:?} {offset}");
        }
    }

    #[test]
    fn phantoms_and_corruption_are_never_permitted() {
        for kind in [Kind::Corrupted, Kind::Phantom, Kind::Resurrected] {
            assert_eq!(remaining(finding(kind, 1, Some(12), &[1_000])), ALL);
        }
    }
}
