//! The comparison of replicas.

use super::run::Run;
use super::*;
use model::history::{LogRef, TopicRef};
use model::replicas::{LogReplicas, ReplicaDifference, ReplicaReport};

/// A run whose three replicas were compared: n2 and n3 with n1.
pub(super) fn compared(differs: Option<&str>, not_compared: Option<&str>) -> Run {
    let difference = |other: &str| ReplicaDifference {
        nodes: ["n1".into(), other.into()],
        first_offset: 7,
        last_offset: 9,
        offsets: 3,
        what: format!("n1 has a batch, {other} has no further batch"),
    };
    let log = LogReplicas {
        log: LogRef { topic: TopicRef(0), partition: 0 },
        topic: "queue".into(),
        nodes: vec!["n1".into(), "n2".into(), "n3".into()],
        from: 0,
        to: 1000,
        producer_epochs: Vec::new(),
        differences: differs.map(difference).into_iter().collect(),
        not_compared: not_compared.map(str::to_string),
    };
    Run { replicas: Some(ReplicaReport { logs: vec![log], omitted: Vec::new() }), ..all(2) }
}

#[test]
fn in_sync_replicas_are_identical() {
    part_is(compared(None, None), "replicas", VerdictKind::Held, "identical to their leader's");
    let mut trimmed = compared(None, None);
    trimmed.replicas.as_mut().unwrap().logs[0].from = 1;
    part_is(trimmed, "replicas", VerdictKind::Held, "from the highest log start offset on");
    let mut partial = compared(None, None);
    partial.replicas.as_mut().unwrap().omitted.push(("queue-1".into(), "refused".into()));
    part_is(partial, "replicas", VerdictKind::Held, "that could be compared");
    part_is(
        compared(Some("n2"), None),
        "replicas",
        VerdictKind::Broken,
        "3 offsets: n1 has a batch",
    );
    part_is(compared(None, Some("no file")), "replicas", VerdictKind::Unknown, "queue-0: no file");
    // A difference counts even if another replica was not compared.
    part_is(compared(Some("n2"), Some("no file")), "replicas", VerdictKind::Broken, "3 offsets");
    // Without a comparison there is no such promise.
    assert!(all(2).judge().promises.iter().all(|promise| promise.name != "replicas"));
}

#[test]
fn flipped_bits_are_not_repaired_by_replication() {
    let flipped =
        |node: &str| compared(Some("n2"), None).fault("bit-flip", &[node], 30_000, Destroys::Disk);
    part_is(flipped("n2"), "replicas", VerdictKind::NotPromised, "flipped");
    part_is(flipped("n1"), "replicas", VerdictKind::NotPromised, "flipped");
    part_is(flipped("n3"), "replicas", VerdictKind::Broken, "3 offsets");
    // An emptied replica copies the log from its leader.
    let wiped = compared(Some("n2"), None).wiped("n2", 30_000);
    part_is(wiped, "replicas", VerdictKind::Broken, "3 offsets");
}

#[test]
fn a_duplicate_of_librdkafka_breaks_idempotence_only_if_its_batches_were_read() {
    let duplicate = |run: Run| {
        run.producer(|producer| producer.library = "librdkafka 2.16.0".into()).found(
            Kind::Duplicate,
            1,
            Some((10_000, 10_000)),
        )
    };
    part_is(duplicate(compared(None, None)), "idempotence", VerdictKind::Broken, "1 duplicate");
    let mut trimmed = compared(None, None);
    trimmed.replicas.iter_mut().for_each(|report| report.logs[0].from = 8);
    for run in [trimmed, compared(None, Some("no file")), all(2)] {
        part_is(duplicate(run), "idempotence", VerdictKind::Unknown, "4953");
    }
    let one_request = duplicate(all(2)).producer(|producer| producer.in_flight_requests_max = 1);
    part_is(one_request, "idempotence", VerdictKind::Broken, "1 duplicate");
}
