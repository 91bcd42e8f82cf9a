//! What a verdict says about its settings and its limits.

use super::*;

#[test]
fn every_value_that_was_in_force_is_named() {
    let mut run = all(2);
    run.facts.topics[0].settings.push((5_000, run::settings(3, 1)));
    assert_eq!(
        run.judge().tested,
        "acks=all, replication factor 3, min.insync.replicas=1/2, clean elections"
    );
}

#[test]
fn what_was_not_checked_is_named() {
    let run = all(2).topic(|topic| topic.properties.clear());
    let mut run = run.topic(|topic| topic.cleanup_policy = "compact".into());
    run.counts.ok_removed_unread = 7;
    run.replicas = Some(ReplicaReport {
        logs: Vec::new(),
        omitted: vec![("queue-0".into(), "refused".into())],
    });
    let judgement = run.judge();
    assert_eq!(judgement.verdict, VerdictKind::Held);
    let text = judgement.not_checked.join("\n");
    for part in [
        "replicas of queue-0: refused",
        "7 acknowledged",
        "compact",
        "min.insync.replicas: the cluster does not",
    ] {
        assert!(text.contains(part), "{text}");
    }
}
