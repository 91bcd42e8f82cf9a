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
        let changes =
            Vec::from_iter(changes.map(|change| (change.at_ms, change.value.parse::<u8>().ok())));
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

#[test]
fn a_setting_is_listed_again_only_when_it_changes() {
    let mut run = all(2);
    let changes = [(5_000, 2), (6_000, 1), (7_000, 1), (8_000, 2)];
    run.facts.topics[0].settings.extend(changes.map(|(ms, min)| (ms, run::settings(3, min))));
    let premises = run.judge().premises;
    let listed = |name| {
        let all = premises.iter().filter(|premise| premise.name == name);
        Vec::from_iter(all.map(|premise| premise.value.as_str()))
    };
    assert_eq!(listed("min.insync.replicas"), ["2", "1", "2"]);
    assert_eq!(listed("replication factor"), ["3"]);
}

#[test]
fn nothing_was_tested_without_a_producer() {
    let mut run = all(2);
    run.facts.producers.clear();
    assert_eq!(run.judge().tested, "");
}

#[test]
fn a_majority_that_caches_writes_is_named() {
    let [synced, cached] = ["false", "true"].map(|caches| {
        let property = ("write.caching".into(), caches.into());
        let mut run = all(2).topic(|topic| topic.properties.extend([property.clone()]));
        run.durability = DurabilityModel::Majority;
        run.judge()
    });
    assert!(synced.tested.ends_with("with fsync"), "{}", synced.tested);
    assert!(cached.tested.ends_with("without fsync"), "{}", cached.tested);
    assert_eq!([synced, cached].map(|run| run.promise.contains("a power loss")), [true, false]);
}

#[test]
fn offsets_that_not_every_replica_has_are_named() {
    let not_checked = |from| {
        let mut run = super::replicas::compared(None, None);
        run.facts.logs[0].start = Some(5);
        run.replicas.as_mut().unwrap().logs[0].from = from;
        let mut items = run.judge().not_checked;
        items.retain(|item| !item.contains("failover"));
        items
    };
    assert_eq!(not_checked(5), [""; 0]);
    assert_eq!(
        not_checked(12),
        ["replicas at the 7 oldest offsets: not every replica has them any more"]
    );
    let without_logs = Run { replicas: Some(ReplicaReport::default()), ..all(2) };
    assert!(without_logs.judge().not_checked.concat().contains("the end of no log is known"));
}
