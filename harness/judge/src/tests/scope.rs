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
fn a_reassignment_that_changes_the_number_of_replicas_is_named() {
    let reassigned = |first: &[i32], last: &[i32]| {
        let run = all(2).seen(20_000, 1, 0, &[1]).on_replicas(first);
        let run = run.seen(30_000, 1, 0, &[1]).on_replicas(last);
        let judgement = run.seen(40_000, 1, 0, last).on_replicas(last).judge();
        let changes = judgement.premises.iter().filter(|premise| premise.subject == "queue-0");
        let changes = Vec::from_iter(changes.map(|one| (one.at_ms, one.value.parse::<u8>().ok())));
        (format!("{} {}", judgement.tested, judgement.promise), changes)
    };
    for (first, last, tested, promised, change) in [
        (&[1][..], &[1, 2, 3][..], "1/3", 1, Some((20_000, 1))),
        (&[1, 2, 3], &[1, 2, 3, 4], "3/4", 3, Some((30_000, 4))),
        (&[1, 2, 3, 4], &[1, 2, 4], "3", 3, None),
        (&[], &[1, 2, 3], "3", 3, None),
    ] {
        let (text, changes) = reassigned(first, last);
        assert!(text.contains(&format!("replication factor {tested},")), "{text}");
        assert!(text.contains(&format!("replication factor {promised} and")), "{text}");
        assert_eq!(changes, Vec::from_iter(change.map(|(ms, count)| (Some(ms), Some(count)))));
    }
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
