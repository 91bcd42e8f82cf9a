//! The promises to producers and readers: integrity, agreement, idempotence, order and reading.

use crate::Inputs;
use crate::coverage::{Acknowledged, acknowledged, coverage};
use crate::ruling::{Ruling, broken_unless_lifted, judge_findings};
use crate::timeline::{SLACK_MS, Timeline};
use model::cluster::PartitionState;
use model::facts::ProducerFacts;
use model::finding::{Finding, Kind};
use model::settings::{Acks, ProducerSettings};
use model::verdict::{Promise, VerdictKind};
use std::collections::BTreeMap;

pub(crate) fn integrity(inputs: &Inputs) -> Promise {
    judge_findings(
        "integrity",
        "readers receive every record exactly as it was sent, and no record that was not sent, \
         whatever the faults",
        &[Kind::Corrupted, Kind::Phantom],
        inputs,
        |_| Ruling::Broken,
    )
}

/// What is promised to producers with the required settings, and to those without them.
struct Promised {
    with: &'static str,
    without: &'static str,
}

/// Judges a promise that depends on the producer's settings. `applies` says whether it is made for
/// these settings: for the records of a finding, or with `None` in general.
fn for_producers(
    name: &str,
    promised: Promised,
    kind: Kind,
    inputs: &Inputs,
    applies: impl Fn(&ProducerSettings, Option<&Finding>) -> bool,
) -> Promise {
    let Promised { with, without } = promised;
    let applies_to_any =
        inputs.facts.producers.iter().any(|producer| applies(&producer.settings, None));
    let rule = |finding: &Finding| match inputs.producer(finding) {
        None => Ruling::Unknown("the history does not contain the producer's settings".into()),
        Some(producer) if !applies(&producer.settings, Some(finding)) => {
            Ruling::NotCovered(without.into())
        }
        Some(producer) => idempotence_ruling(finding, producer, inputs),
    };
    let promised = if applies_to_any { with } else { without };
    let mut promise = judge_findings(name, promised, &[kind], inputs, rule);
    if !applies_to_any && promise.verdict == VerdictKind::Held {
        promise.verdict = VerdictKind::NotPromised;
        promise.because = format!("{} These settings do not promise it.", promise.because);
    }
    promise
}

/// Rules on a duplicate or reordered record of a producer to which the promise applies.
fn idempotence_ruling(finding: &Finding, producer: &ProducerFacts, inputs: &Inputs) -> Ruling {
    // For example, librdkafka's issue 4953.
    if finding.outcome.as_deref() == Some("new epoch") {
        return Ruling::NotCovered(
            "the client library started a new producer epoch before it sent the records again, \
             and brokers detect duplicates only within one epoch (KIP-98)"
                .into(),
        );
    }
    if inputs.was_deleted(finding.log) {
        return Ruling::Unknown(
            "only the log segments show whether the broker or the client library caused it, \
             and they were deleted with their topic on request"
                .into(),
        );
    }
    // A log that lost records has also lost the state of their producers, and accepts records that
    // are sent again as new ones.
    let sends = acknowledged(finding, inputs).map(|sends| since_first_copy(sends, finding));
    match loss_ruling(finding, sends, inputs) {
        Ruling::Broken if may_have_new_epoch(producer, finding) => Ruling::Unknown(
            "the client library had given up a send after its timeout and then starts a new \
             producer epoch, in which brokers accept records that are sent again (KIP-98); \
             only the log segments show whether the broker or the client caused it"
                .into(),
        ),
        Ruling::Broken if has_unread_epochs(producer, finding, inputs) => Ruling::Unknown(
            "librdkafka may have sent the records again in a new producer epoch (its issue 4953), \
             and the batches that would show it were deleted, compacted or not readable; repeat \
             the run with --set workload.in_flight=1"
                .into(),
        ),
        ruling => ruling,
    }
}

/// Whether a duplicate may come from a new producer epoch that only its batches would show, and
/// these were not read. With several requests in flight, librdkafka can start a new epoch even
/// without a failed send.
fn has_unread_epochs(producer: &ProducerFacts, finding: &Finding, inputs: &Inputs) -> bool {
    let was_read = inputs.replicas.iter().flat_map(|report| &report.logs).any(|log| {
        log.log == finding.log
            && log.not_compared.is_none()
            && finding.first_offset.is_some_and(|offset| log.from <= offset)
    });
    finding.kind == Kind::Duplicate
        && producer.settings.library.starts_with("librdkafka")
        && producer.settings.in_flight_requests_max > 1
        && !was_read
}

/// Moves the time of a finding's records to when their first copies were seen: if a log is
/// destroyed after a record was read and before it was acknowledged, only the second copy is
/// acknowledged.
fn since_first_copy(sends: Acknowledged, finding: &Finding) -> Acknowledged {
    let mut first_seen = BTreeMap::new();
    for step in finding.evidence.iter().filter(|step| step.what != "send") {
        let at_ms = first_seen.entry(step.id).or_insert(step.at_ms);
        *at_ms = step.at_ms.min(*at_ms);
    }
    let first_ms = first_seen.values().min().copied().unwrap_or(sends.first_ms);
    let last_ms = first_seen.values().max().copied().unwrap_or(sends.last_ms);
    Acknowledged { first_ms, last_ms, ..sends }
}

/// Whether the producer may have started a new epoch before all records of the finding got a
/// response. Until then the library may send them again.
fn may_have_new_epoch(producer: &ProducerFacts, finding: &Finding) -> bool {
    let producer_steps = finding.evidence.iter().filter(|step| step.what != "polled");
    let last_ms = producer_steps.map(|step| step.at_ms).chain(finding.last_ack_ms).max();
    producer
        .timed_out_ms
        .is_some_and(|timed_out_ms| last_ms.is_none_or(|last| timed_out_ms <= last))
}

pub(crate) fn idempotence(inputs: &Inputs) -> Promise {
    for_producers(
        "idempotence",
        Promised {
            with: "with idempotence, no record is in a partition twice",
            without: "without idempotence a record may be written twice, even without retries: a \
                      client sends a batch again if its leader had appended it, was replaced and \
                      returned NOT_LEADER_OR_FOLLOWER",
        },
        Kind::Duplicate,
        inputs,
        // `retries == 0` is not enough: librdkafka does not count a retry after a response that
        // makes it look for the leader (rd_kafka_handle_Produce_error), and Kafka sends this
        // response for an appended batch if leadership moves before the ISR has the batch
        // (DelayedProduce).
        |settings, _| settings.idempotence,
    )
}

pub(crate) fn order(inputs: &Inputs) -> Promise {
    for_producers(
        "order",
        Promised {
            with: "with idempotence, or with acknowledgements, one request in flight and no \
                   retries, the records of a session are in the order in which they were sent",
            without: "without idempotence, records may be reordered by retries, by several \
                      requests in flight, with acks=0, or by a request that arrives after its \
                      timeout",
        },
        Kind::Reordered,
        inputs,
        |settings, finding| {
            // A request that timed out may still be in the socket of a stalled broker, which
            // processes it after the next request, sent on another connection.
            let timed_out = finding.is_some_and(|found| found.outcome.as_deref() == Some("info"));
            // With acks=0 the client does not wait: a request on a broken connection may arrive
            // after the next one.
            let one_by_one = settings.in_flight_requests_max == 1
                && settings.retries == 0
                && settings.acks != Acks::None;
            settings.idempotence || (one_by_one && !timed_out)
        },
    )
}

pub(crate) fn agreement(inputs: &Inputs) -> Promise {
    judge_findings(
        "agreement",
        "all readers and acknowledgements agree about the record at an offset",
        &[Kind::InconsistentOffsets],
        inputs,
        |finding| match finding.outcome.as_deref() {
            // The record may have been truncated and overwritten, or lost at its acknowledged
            // offset and written again: this is a loss. The record that was acknowledged first is
            // the one that was lost.
            Some("overwritten") => {
                let sends = acknowledged(finding, inputs);
                let lost = sends.map(|sends| Acknowledged { last_ms: sends.first_ms, ..sends });
                loss_ruling(finding, lost, inputs)
            }
            Some("ok") => loss_ruling(finding, acknowledged(finding, inputs), inputs),
            _ => Ruling::Broken,
        },
    )
}

/// Whether the promise of durability covered the records of a finding that follows from a loss.
fn loss_ruling(finding: &Finding, sends: Option<Acknowledged>, inputs: &Inputs) -> Ruling {
    match (inputs.log(finding.log), sends) {
        (Some(log), Some(sends)) => coverage(log, sends, inputs).into(),
        _ => Ruling::Unknown("the history does not contain the producer's settings".into()),
    }
}

pub(crate) fn reading(inputs: &Inputs) -> Promise {
    let mut kinds = vec![Kind::PollSkip, Kind::NonmonotonicPoll, Kind::Reappeared];
    // These checks exist only with transactions.
    let within = [Kind::IntPollSkip, Kind::IntNonmonotonicPoll];
    kinds.extend(within.into_iter().filter(|kind| inputs.check(*kind).is_some()));
    judge_findings(
        "reading",
        "a reader receives every record of a partition once and in order, \
         unless its own seeks explain a gap",
        &kinds,
        inputs,
        |finding| match broken_unless_lifted(finding, inputs) {
            Ruling::Broken if may_have_moved_itself(finding, inputs) => Ruling::Unknown(
                "after a new leader epoch, librdkafka may move a group member back to the end of \
                 an earlier epoch without reporting it; repeat the run with --client java"
                    .into(),
            ),
            ruling => ruling,
        },
    )
}

/// Whether librdkafka may have moved the reader back by itself. It validates its position in each
/// new leader epoch, and has been seen to find a truncation where there was none
/// (docs/reference/outcomes.md).
fn may_have_moved_itself(finding: &Finding, inputs: &Inputs) -> bool {
    let (Some(poll), Some(log)) = (finding.evidence.first(), inputs.log(finding.log)) else {
        return false;
    };
    let is_earlier_new_epoch = |[before, after]: &[&PartitionState; 2]| {
        after.leader_epoch > before.leader_epoch && after.at_ms <= poll.at_ms + SLACK_MS
    };
    finding.kind == Kind::NonmonotonicPoll
        && inputs.facts.self_resetting_readers.contains(&poll.session)
        && Timeline::new(log, inputs).states.array_windows().any(is_earlier_new_epoch)
}
