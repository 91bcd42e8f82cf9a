use super::check_release;
use crate::snapshot::{Quorum, Snapshot};
use crate::tests::{sound, topic, with_default};
use crate::{Accepted, Commands, Question, answer};
use reports::audit::{Audit, Certainty, Named, Status};
use targets::application::ProducerConfig;

const KAFKA_3_8: i16 = 20;
const KAFKA_4_2: i16 = 29;
const KAFKA_4_3: i16 = 30;

fn at_level(level: i16) -> Snapshot {
    let mut snapshot = sound();
    snapshot.brokers.values_mut().for_each(|broker| broker.metadata_level = Some(level));
    snapshot
}

fn audit(snapshot: &Snapshot, question: &Question) -> Audit {
    answer(snapshot, question, &Commands::default()).audit
}

/// Without the bugs that nearly every cluster may have.
fn ids(snapshot: &Snapshot) -> Vec<&'static str> {
    let bugs = audit(snapshot, &Question::default()).known_bugs.bugs;
    let ids = bugs.iter().map(|bug| bug.id);
    let common = ["first-batch", "reused-buffer", "forgotten-isr-change", "last-known-leader"];
    ids.filter(|id| !common.contains(id)).collect()
}

fn stated(release: &str) -> Question {
    Question { release: Some(release.parse().unwrap()), ..Question::default() }
}

#[test]
fn a_bug_needs_its_release_and_its_features() {
    let tiered = ("remote.storage.enable", "true");
    for (level, name, settings, expected) in [
        (KAFKA_4_3, "plain", &[][..], &[][..]),
        (KAFKA_4_3, "__transaction_state", &[], &["skipped-markers", "late-end-txn"]),
        (KAFKA_4_2, "__transaction_state", &[], &["late-end-txn"]),
        (KAFKA_4_3, "table", &[("cleanup.policy", "compact,delete")], &["compacted-divergence"]),
        (KAFKA_4_3, "cold", &[tiered, ("retention.bytes", "-1")], &["tiered-search"]),
        (
            KAFKA_4_3,
            "cold",
            &[tiered, ("retention.bytes", "9")],
            &["tiered-retention", "tiered-search"],
        ),
        (
            KAFKA_4_3,
            "A.checkpoints.internal",
            &[],
            &["stalled-mirror-worker", "translated-markers"],
        ),
    ] {
        let mut snapshot = at_level(level);
        snapshot.topics.push(topic(name, &[1, 2, 3], settings));
        assert_eq!(ids(&snapshot), [&["reassigned-partition"], expected].concat(), "{name}");
    }
    let old = Snapshot { has_elr: None, ..at_level(KAFKA_3_8) };
    let old = with_default(old, &[2], "log.dirs", "/a,/b");
    assert_eq!(ids(&old), ["last-replica-standing", "interrupted-move"]);
    assert_eq!(ids(&Snapshot { quorum: Quorum::ZooKeeper, ..old }), ["last-replica-standing"]);
}

#[test]
fn what_was_not_read_excludes_no_bug() {
    let hidden = Snapshot { gaps: vec![Named::plain("the settings")], ..at_level(KAFKA_4_3) };
    assert!(["skipped-markers", "tiered-retention"].iter().all(|id| ids(&hidden).contains(id)));
    let unread = Snapshot { has_unread_features: true, has_elr: None, ..sound() };
    assert_eq!(
        ids(&unread),
        ["reassigned-partition", "last-replica-standing", "late-alter-partition"]
    );
}

#[test]
fn one_broker_of_another_release_counts_and_contradicts_a_stated_one() {
    let mut snapshot = at_level(KAFKA_4_2);
    snapshot.topics.push(topic("__transaction_state", &[1, 2, 3], &[]));
    assert_eq!(check_release(&snapshot, "4.2.1".parse().unwrap()), Ok(()));
    snapshot.brokers.get_mut(&6).unwrap().metadata_level = Some(KAFKA_4_3);
    assert!(ids(&snapshot).contains(&"skipped-markers"));
    let error = check_release(&snapshot, "4.2.1".parse().unwrap()).unwrap_err();
    assert_eq!(error, "the brokers report Apache Kafka 4.2.x and 4.3.x");
}

#[test]
fn other_software_contradicts_every_stated_release() {
    let release = "4.3.1".parse().unwrap();
    let bundled = with_default(at_level(KAFKA_4_3), &[1], "highwater.validate", "deep");
    let error = check_release(&bundled, release).unwrap_err();
    assert_eq!(error, "the brokers report another implementation than Apache Kafka");
    assert_eq!(check_release(&sound(), release), Ok(()), "a proxy may hide the features");
}

#[test]
fn a_new_release_without_elr_has_the_bug_that_elr_fixes() {
    let upgraded = Snapshot { has_elr: Some(false), ..at_level(KAFKA_4_3) };
    assert!(ids(&upgraded).contains(&"last-replica-standing"));
}

#[test]
fn only_a_cluster_with_elr_elects_a_last_known_leader() {
    for has_elr in [true, false] {
        let snapshot = Snapshot { has_elr: Some(has_elr), ..at_level(KAFKA_4_3) };
        let bugs = audit(&snapshot, &Question::default()).known_bugs.bugs;
        assert_eq!(bugs.iter().any(|bug| bug.id == "last-known-leader"), has_elr);
    }
}

#[test]
fn a_producer_with_one_request_in_flight_loses_no_first_batch() {
    for (in_flight, expected) in [(1, false), (2, true)] {
        let text = format!("request.required.acks=all\nmax.in.flight={in_flight}");
        let mut question = Question::default();
        question.application.producer = Some(("p".into(), ProducerConfig::parse(&text).unwrap()));
        let bugs = audit(&at_level(KAFKA_4_3), &question).known_bugs.bugs;
        assert_eq!(bugs.iter().any(|bug| bug.id == "first-batch"), expected);
    }
}

#[test]
fn only_a_stated_release_in_which_a_bug_was_seen_has_it() {
    for (question, expected) in [
        (Question::default(), Certainty::May),
        (stated("4.3.1"), Certainty::Has),
        (stated("4.3.0"), Certainty::Probably),
        (stated("4.3.9"), Certainty::May),
    ] {
        let known = audit(&at_level(KAFKA_4_3), &question).known_bugs;
        assert_eq!((known.bugs[0].id, known.bugs[0].certainty), ("reassigned-partition", expected));
    }
}

#[test]
fn known_bugs_fail_an_audit_only_on_request_and_unknown_software_then_never_passes() {
    let all = "[[risk]]\nmatch = 'known-bug: *'\nreason = 'r'\nuntil = 2999-01-01";
    let bundled = with_default(at_level(KAFKA_4_3), &[1], "highwater.validate", "deep");
    for (snapshot, if_accepted) in [
        (at_level(KAFKA_4_3), Status::Passed),
        (at_level(99), Status::Unknown),
        (sound(), Status::Unknown),
        (bundled, Status::Unknown),
    ] {
        let strict = Question { fails_on_known_bugs: true, ..Question::default() };
        assert_eq!(audit(&snapshot, &Question::default()).status, Status::Passed);
        assert_eq!(audit(&snapshot, &strict).status, Status::AtRisk);
        let accepting = Question { accepted: Accepted::parse(all, 0).unwrap(), ..strict };
        assert_eq!(audit(&snapshot, &accepting).status, if_accepted);
    }
}

#[test]
fn the_plans_of_the_catalogue_are_valid_with_their_remedies() {
    for shown in known_bugs::ALL.iter().filter_map(|bug| bug.plan) {
        let overrides = [("target.kind", "kafka")].into_iter().chain(shown.remedy);
        let overrides =
            Vec::from_iter(overrides.map(|(key, text)| plan::Override::parse(key, text)));
        plan::load("twin", shown.text, &overrides).unwrap_or_else(|error| panic!("{error}"));
    }
}
