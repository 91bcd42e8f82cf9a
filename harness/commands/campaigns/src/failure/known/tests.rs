//! Each known finding with its traces, and with one of them missing.

use super::*;
use crate::failure::{distinct, evidence};
use model::cluster::Observation;
use model::fault::{Destroys, FaultRecord};
use model::finding::Finding;
use model::loss_timeline::LossTimeline;
use serde_json::{Value, from_value, json};

type Nodes = &'static [&'static str];

/// A run with one finding at the offsets 10 to 12 of `t-1`, sent at 5 s and read at 9 s.
#[derive(Clone, Copy)]
struct Case {
    release: Option<[u32; 3]>,
    client: &'static str,
    check: &'static str,
    /// Another check that reports the records' transaction, on another partition.
    also: Option<&'static str>,
    removal: &'static str,
    /// Its name, and its end.
    fault: (&'static str, u64),
    api: &'static str,
    /// Of the response to the held request.
    error_code: i16,
    leader: i32,
    /// Replicas, ISR and ELR.
    states: &'static [[&'static [i32]; 3]],
    /// Leader, ISR and ELR, as the metadata log has them before the removal.
    changes: &'static [(Option<&'static str>, Nodes, Nodes)],
    /// Of broker 2, at 5 s.
    log: &'static [&'static str],
}

const LOSS: Case = Case {
    release: Some([4, 3, 1]),
    client: "librdkafka 2.16.0",
    check: "lost-write",
    also: None,
    removal: "null",
    fault: ("kill", 5_000),
    api: "end-txn",
    error_code: 0,
    leader: 1,
    states: &[[&[1, 2, 3], &[1, 3], &[]]],
    changes: &[],
    log: &[],
};
const ELECTION: &str = r#"{"what": "election", "leader": "n2", "leader_epoch": 1,
    "log_end_offset": 0, "elected_from": "elr"}"#;
const RAISED: &str = "[UnifiedLog partition=t-1, dir=d] Incremented log start offset to 20 due to";

impl Case {
    /// The known finding of each failure, if the finding is on each of these partitions.
    fn on(self, partitions: &[u32]) -> Vec<String> {
        let operation = |what, at_ms| json!({"what": what, "at_ms": at_ms, "session": 1});
        let events = Value::from_iter(self.changes.iter().map(|(leader, isr, elr)| {
            json!({
                "event": "partition", "at_ms": 0, "leader": leader, "leader_epoch": 0, "isr": isr,
                "elr": elr,
            })
        }));
        // The fields of a finding, a loss timeline and a fault.
        let fields = json!({
            "kind": self.check, "log": {"topic": 0, "partition": 1}, "topic": "t", "count": 3,
            "first_offset": 10, "last_offset": 12, "first_ack_ms": 5_000, "last_ack_ms": 5_000,
            "because": "", "ids": [], "evidence": [], "copies": [],
            "events": events, "removal": self.removal.parse::<Value>().unwrap(),
            "id": 1, "name": self.fault.0, "role": "one", "nodes": [], "state": "cleared",
            "destroys": "nothing", "planned_ms": 0, "asked_ms": 0, "confirmed_ms": 0,
            "healed_ms": self.fault.1, "parameters": {"api": self.api},
        });
        let search = operation(model::finding::SKIPPED_BY_SEARCH, 5_042);
        let (send, abort) = (operation("send", 5_000), operation("fail", 6_000));
        let (read, commit) = (operation("polled", 9_000), operation("commit", 5_000));
        let operations = from_value(json!([send, search, abort, read, commit]));
        let finding =
            Finding { evidence: operations.unwrap(), ..from_value(fields.clone()).unwrap() };
        let timeline: LossTimeline = from_value(fields.clone()).unwrap();
        let answer = json!([{"kind": "", "text": "", "error_codes": [self.error_code]}]);
        let fault =
            FaultRecord { evidence: from_value(answer).unwrap(), ..from_value(fields).unwrap() };
        let wipe = FaultRecord {
            name: "wipe".into(),
            nodes: vec!["n2".into()],
            destroys: Destroys::Disk,
            ..fault.clone()
        };
        let faults = [fault, wipe];
        let states = self.states.iter().map(|[replicas, isr, elr]| {
            json!({
                "observed": "partition", "at_ms": 0, "topic": "t", "partition": 1,
                "leader": self.leader, "leader_epoch": 0, "replicas": replicas, "isr": isr,
                "elr": elr, "offline": [],
            })
        });
        let observations: Vec<Observation> = from_value(states.collect()).unwrap();
        let log = [&[""], self.log].concat().join("\n1970-01-01T00:00:05.000Z INFO ");
        let time = forensics::RunTime { started_wall_ms: 0, pauses: &[] };
        let run = Evidence {
            release: self.release,
            is_bundled_without_defects: false,
            client: self.client,
            workload: "transactions",
            is_compacted: true,
            is_tiered: true,
            faults: &faults,
            observations: &observations,
            brokers: [("n2".into(), 2)].into(),
            entries: evidence::parse(log.as_bytes(), 2, &time),
            ..Evidence::default()
        };
        let violations = partitions.iter().map(|number| Violation {
            check: Some(self.check),
            partition: Some(("t", *number)),
            finding: Some(&finding),
            timeline: Some(&timeline),
            ..Violation::default()
        });
        let other = self.also.map(|check| Violation {
            check: Some(check),
            partition: Some(("t", 0)),
            finding: Some(&finding),
            ..Violation::default()
        });
        let failures = distinct(&Vec::from_iter(violations.chain(other)), &run);
        failures
            .into_iter()
            .map(|failure| failure.signature.known.unwrap_or("new".into()))
            .collect()
    }

    #[track_caller]
    fn is(self, id: &str) {
        assert_eq!(self.on(&[1]), [id]);
        assert_eq!(Case { release: None, ..self }.on(&[1]), ["new"], "of another broker");
    }
}

#[test]
fn an_election_from_the_elr_is_known_only_of_a_removed_replica() {
    const STATES: &[[&[i32]; 3]] = &[
        [&[1], &[1], &[2]],
        [&[1, 2], &[1], &[2]],
        [&[1, 2], &[1, 2], &[]],
        [&[1, 2], &[1], &[2]],
    ];
    let case = Case { removal: ELECTION, fault: ("reassign", 0), states: &STATES[..2], ..LOSS };
    case.is("reassigned-partition");
    Case { states: STATES, ..case }.is("new");
    Case { release: Some([3, 9, 1]), ..case }.is("new");
    assert_eq!(case.on(&[1, 2, 3]), ["reassigned-partition", "new"], "it hides no other loss");
}

#[test]
fn a_partition_without_a_leader_is_known_only_if_it_waits_for_removed_replicas() {
    let case = Case { check: "never-recovered", fault: ("reassign", 0), ..LOSS };
    Case { states: &[[&[2], &[], &[1]]], ..case }.is("leaderless-partition");
    Case { states: &[[&[2], &[], &[1, 2]]], ..case }.is("new");
    Case { states: &[[&[2], &[], &[]]], ..case }.is("new");
}

#[test]
fn a_late_end_txn_explains_only_the_records_of_its_moment() {
    let case = Case { fault: ("hold-request", 5_020), ..LOSS };
    case.is("late-end-txn");
    Case { error_code: 47, ..case }.is("new");
    Case { fault: ("hold-request", 8_000), ..case }.is("new");
    Case { removal: ELECTION, ..case }.is("new");
    Case { client: "java 4.3.1", ..case }.is("new");
}

#[test]
fn a_skipped_marker_explains_only_its_partition() {
    let log = &["Couldn't find leader endpoint for partitions Set(t-1) while trying to send"];
    let case = Case { check: "G1a", log, ..LOSS };
    assert_eq!(case.on(&[1, 2]), ["skipped-markers", "new"]);
    Case { check: "poll-skip", ..case }.is("skipped-markers");
    Case { release: Some([4, 1, 0]), ..case }.is("new");
}

#[test]
fn a_skipped_marker_explains_a_lost_commit_only_in_the_topic_of_offsets() {
    let case = Case { check: "lost-commit", ..LOSS };
    let log = &["Couldn't find leader endpoint for partitions Set(__consumer_offsets-2) while"];
    Case { log, ..case }.is("skipped-markers");
    Case { log: &["Couldn't find leader endpoint for partitions Set(t-1) while"], ..case }
        .is("new");
}

#[test]
fn a_lost_commit_explains_only_the_repetition_of_the_records_below_it() {
    let at = |kind: &str, offset: i64| -> Finding {
        let fields = json!({
            "kind": kind, "log": {"topic": 0, "partition": 1}, "topic": "t", "count": 1,
            "first_offset": offset, "last_offset": offset, "because": "", "ids": [], "evidence": [],
        });
        from_value(fields).unwrap()
    };
    let commit = at("lost-commit", 27);
    let lost =
        Violation { check: Some("lost-commit"), finding: Some(&commit), ..Violation::default() };
    for (offset, is_explained) in [(26, true), (27, false)] {
        let again = at("repeated", offset);
        let repeated =
            Violation { check: Some("repeated"), finding: Some(&again), ..Violation::default() };
        assert_eq!(is_repeated_after_lost_commit(&repeated, &lost), is_explained);
    }
}

#[test]
fn a_late_isr_change_is_known_only_before_its_fix_and_if_it_added_the_broker() {
    let case = Case { fault: ("hold-request", 500), api: "alter-partition", ..LOSS };
    let case = Case { removal: ELECTION, states: &[[&[1, 2], &[1, 2], &[]]], ..case };
    case.is("new");
    let case = Case { release: Some([3, 3, 2]), ..case };
    case.is("late-alter-partition");
    Case { fault: ("hold-request", 5_000), ..case }.is("new");
}

#[test]
fn a_wiped_leader_is_known_only_as_the_last_in_sync_replica_and_without_an_elr() {
    let case = Case { removal: ELECTION, states: &[[&[1, 2], &[2], &[]]], ..LOSS };
    case.is("new");
    let case = Case { release: Some([3, 9, 1]), ..case };
    case.is("last-replica-standing");
    Case { states: &[[&[1, 2], &[1, 2], &[]]], ..case }.is("new");
}

#[test]
fn a_wiped_broker_is_known_as_the_last_leader_only_if_no_replica_was_eligible() {
    let case = Case { removal: ELECTION, ..LOSS };
    let case = Case { changes: &[(Some("n2"), &["n2"], &["n1"]), (None, &[], &[])], ..case };
    case.is("last-known-leader");
    Case { release: Some([3, 9, 1]), ..case }.is("new");
    Case { changes: &[(Some("n2"), &["n2"], &[]), (None, &[], &["n1"])], ..case }.is("new");
    Case { changes: &[(Some("n1"), &["n1"], &["n2"]), (None, &[], &[])], ..case }.is("new");
}

#[test]
fn an_inferred_acknowledgement_is_known_by_the_skipped_sequence_numbers() {
    let removal = r#"{"what": "skipped-sequences", "offset": 7, "base_sequence": 3}"#;
    Case { removal, ..LOSS }.is("first-batch");
}

#[test]
fn a_failed_node_is_known_by_its_error_and_its_exception() {
    let known = |release, error: &str, trace| {
        let violation = Violation {
            check: Some(crate::failure::NOT_RETURNED),
            cause: crate::failure::exception(trace),
            summary: error.into(),
            ..Violation::default()
        };
        let run = Evidence { release: Some(release), ..Evidence::default() };
        recognise(&violation, &run).map(|known| known.id)
    };
    let (error, trace) = ("Error while flushing log", "java.nio.file.NoSuchFileException: /t-8");
    assert_eq!(known([3, 3, 2], error, trace), Some("flush-after-removal"));
    assert_eq!(known([3, 6, 0], error, trace), None);
    assert_eq!(known([3, 3, 2], error, "java.io.IOException: No space left"), None);
    assert_eq!(known([3, 3, 2], "Error while deleting segments", trace), None);
}

#[test]
fn a_stopped_follower_is_known_by_its_error() {
    const ERRORS: &[&str] = &[
        RAISED,
        "Unexpected error occurred while processing data for partition t-1 at offset 20\n\
         Unexpected offset in append to t-1. First offset 19 is less than the next offset 20.",
        "Unexpected error occurred while processing data for partition t-1 at offset 20\n\
         java.io.UncheckedIOException\n\tat log.AbstractIndex.flush(AbstractIndex.java)",
    ];
    let case = Case { check: "never-recovered", fault: ("delete-records", 0), ..LOSS };
    Case { log: &ERRORS[..2], ..case }.is("stuck-follower");
    Case { log: &ERRORS[1..2], ..case }.is("new");
    let case = Case { fault: ("fsync-error", 0), log: ERRORS, ..case };
    case.is("failed-index-sync");
    Case { states: &[[&[1, 2, 3], &[1], &[]]], ..case }.is("new");
}

#[test]
fn bugs_of_tiered_storage_are_known_by_the_lines_of_their_partition() {
    const LINES: &[&str] = &[
        "[partition=id:t-1] About to delete remote log segment due to log-start-offset 5 breach",
        "[partition=id:t-1] About to delete remote log segment due to retention size 1 breach",
        RAISED,
        "[partition=id:t-1] Error occurred while copying log segments",
        "[partition=t-1] Reloading the producer state snapshots",
        "[partition=t-1] Wrote producer snapshot at offset 30 with 0 producer ids",
    ];
    let removal = r#"{"what": "log-start", "log_start_offset": 20}"#;
    let case = Case { removal, fault: ("store-unavailable", 0), log: LINES, ..LOSS };
    Case { fault: ("kill", 0), ..case }.is("new");
    Case { log: &LINES[1..], release: Some([3, 8, 0]), ..case }.is("failed-uploads-counted");
    for (check, id, missing) in [
        ("lost-write", "tiered-retention", 1),
        ("wrong-offset-for-time", "tiered-search", 3),
        ("G1a", "tiered-aborted-reads", 5),
    ] {
        assert_eq!(Case { check, ..case }.on(&[1, 11]), [id, "new"]);
        Case { check, log: &LINES[missing..], ..case }.is("new");
    }
}

#[test]
fn a_wrong_search_is_known_while_the_leader_has_an_earlier_log_start_offset() {
    const LINES: &[&str] = &[
        "\n1970-01-01T00:00:01.000Z INFO t-1 Incremented log start offset to 20 due to",
        "\n1970-01-01T00:00:08.000Z INFO t-1 Incremented log start offset to 20 due to leader",
        "\n1970-01-01T00:00:09.000Z INFO t-1 Incremented log start offset to 30 due to \
         segment deletion",
        "\n1970-01-01T00:00:09.000Z INFO t-1 Incremented log start offset to 20 due to \
         segment deletion",
    ];
    let case = Case { check: "wrong-offset-for-time", log: LINES, ..LOSS };
    case.is("tiered-search");
    Case { log: &LINES[..3], ..case }.is("new");
    Case { log: &LINES[1..], ..case }.is("new");
}

#[test]
fn a_wrong_search_is_known_if_the_leader_could_not_build_its_replica_from_the_remote_tier() {
    const LINES: &[&str] = &[
        "\n1970-01-01T00:00:01.000Z ERROR Error building remote log auxiliary state for t-1",
        "[partition=t-1] Reloading the producer state snapshots",
    ];
    let case = Case { check: "wrong-offset-for-time", leader: 2, log: &LINES[..1], ..LOSS };
    case.is("tiered-search");
    Case { leader: 1, ..case }.is("new");
    Case { log: LINES, ..case }.is("new");
}

#[test]
fn a_torn_transaction_belongs_to_the_known_bug_that_shows_its_aborted_records() {
    const LINES: &[&str] = &[
        "[partition=t-1] Reloading the producer state snapshots",
        "[partition=t-1] Wrote producer snapshot at offset 30 with 0 producer ids",
    ];
    for other in ["torn-transaction", "stale-epoch-write"] {
        let case = Case { check: "G1a", also: Some(other), log: LINES, ..LOSS };
        assert_eq!(case.on(&[1]), ["tiered-aborted-reads"]);
        assert_eq!(case.on(&[11]), ["new", "new"]);
    }
}

#[test]
fn a_symptom_alone_is_not_a_known_finding() {
    Kind::all().for_each(|kind| Case { check: kind.as_str(), ..LOSS }.is("new"));
}

#[test]
fn a_record_in_another_partition_is_known_only_of_an_affected_java_client() {
    let known = |client, whence: &str| {
        let fields = json!({
            "kind": "phantom", "log": {"topic": 0, "partition": 1}, "topic": "t", "count": 1,
            "because": format!("sequence 1 of session 1 ({whence})."), "ids": [], "evidence": [],
        });
        let finding: Finding = from_value(fields).unwrap();
        let violation =
            Violation { check: Some("phantom"), finding: Some(&finding), ..Violation::default() };
        let run = Evidence { client, has_indeterminate_sends: true, ..Evidence::default() };
        recognise(&violation, &run).map(|bug| bug.id)
    };
    assert_eq!(known("kafka-clients 3.9.1", "it was sent to t-b-0"), Some("reused-buffer"));
    assert_eq!(known("kafka-clients 3.9.1", "no client sent it there"), None);
    assert_eq!(known("kafka-clients 3.9.2", "it was sent to t-b-0"), None);
    assert_eq!(known("librdkafka 2.16.0", "it was sent to t-b-0"), None);
}

#[test]
fn a_loss_is_part_of_a_reused_buffer_only_if_a_misdirected_record_has_its_offset() {
    let finding = |kind, partition, offset| -> Finding {
        let fields = json!({
            "kind": kind, "log": {"topic": 0, "partition": partition}, "topic": "t", "count": 1,
            "first_offset": offset, "last_offset": offset, "because": "(it was sent to t-b-0)",
            "ids": [], "evidence": [],
        });
        from_value(fields).unwrap()
    };
    let client = "kafka-clients 3.9.1";
    let run = Evidence { client, has_indeterminate_sends: true, ..Evidence::default() };
    let failures = |cause, partition, offset| {
        let findings = [finding("lost-write", partition, offset), finding("phantom", 1, 9)];
        let mut violations = findings.each_ref().map(|finding| Violation {
            check: Some(finding.kind.as_str()),
            finding: Some(finding),
            ..Violation::default()
        });
        violations[0].cause = Some(cause);
        distinct(&violations, &run).len()
    };
    assert_eq!(failures("overwritten", 1, 9), 1);
    assert_eq!(failures("overwritten", 1, 10), 2);
    assert_eq!(failures("overwritten", 2, 9), 2);
    assert_eq!(failures("leader change", 1, 9), 2);
}

#[test]
fn an_unsafe_translation_is_known_only_after_a_replaced_worker_has_returned() {
    let is_known = |name, has_duplicates, fault: &str, healed_ms: u64| {
        let fields = json!({
            "id": 1, "name": fault, "role": "one", "nodes": ["w1"], "state": "cleared",
            "destroys": "nothing", "planned_ms": 0, "confirmed_ms": 0, "healed_ms": healed_ms,
            "evidence": [], "parameters": {},
        });
        let faults = &[from_value(fields).unwrap()];
        let mirror = Some(evidence::MirrorEvidence { name, has_duplicates, faults });
        let (check, at_ms) = (Some("unsafe-translation"), Some(20_000));
        let violation = Violation { check, at_ms, ..Violation::default() };
        recognise(&violation, &Evidence { mirror, ..Evidence::default() }).is_some()
    };
    let two = "MirrorMaker 4.3.1, 2 workers";
    assert!(is_known(two, true, "stall", 10_000));
    assert!(!is_known(two, false, "stall", 10_000) && !is_known(two, true, "kill", 10_000));
    assert!(!is_known(two, true, "stall", 2_000) && !is_known(two, true, "stall", 30_000));
    assert!(!is_known("MirrorMaker 4.3.1, 1 worker", true, "stall", 10_000));
}

#[test]
fn a_missing_translation_is_similar_to_a_known_bug_only_before_its_fix() {
    let violation = Violation { check: Some("missing-translation"), ..Violation::default() };
    let similar_with = |name| {
        let mirror = Some(evidence::MirrorEvidence { name, has_duplicates: false, faults: &[] });
        let run = Evidence { mirror, ..Evidence::default() };
        assert!(recognise(&violation, &run).is_none());
        Vec::from_iter(similar(&violation, &run).map(|bug| bug.id))
    };
    assert_eq!(similar_with("MirrorMaker 3.7.0, 2 workers"), ["restarted-checkpoints"]);
    assert_eq!(similar_with("MirrorMaker 3.7.1, 2 workers"), [""; 0]);
}

#[test]
fn the_catalogue_and_the_reference_have_every_known_finding() {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let reference = std::fs::read_to_string(root.join("docs/reference/known-findings.md")).unwrap();
    for known in KNOWN {
        assert!(reference.contains(&format!("`{}`", known.id)), "{}", known.id);
        assert!(known_bugs::by_id(known.id).is_some(), "{}", known.id);
    }
}
