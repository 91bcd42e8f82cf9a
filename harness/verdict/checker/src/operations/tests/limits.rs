//! Cases in which Jepsen's checker throws, misses an anomaly or reports a false one.

use super::history::*;
use crate::operations::{Cleanup, OperationChecker, Options, number_of};
use model::finding::{CheckVerdict, Kind};
use model::operation::Names;

#[test]
fn a_value_without_a_send_does_not_stop_the_check() {
    let report = check(
        "0 invoke send [[:send 5 1]]\n 0 ok send [[:send 5 [0 1]]]
        1 invoke poll [[:poll]]\n 1 ok poll [[:poll {5 [[0 1] [1 77]], 8 [[0 1]]}]]",
    );
    assert_eq!(found(&report), [(Kind::Phantom, 2)]);
}

#[test]
fn a_polled_value_is_never_unseen() {
    clean(
        "0 invoke send [[:send 5 1]]\n 0 info send [[:send 5 1]]
        1 invoke poll [[:poll]]\n 1 ok poll [[:poll {5 [[0 1]]}]]",
    );
}

#[test]
fn a_history_without_dependencies_is_valid() {
    let timeouts = check("0 invoke send [[:send 5 1]]\n 0 info send [[:send 5 1]]");
    assert_eq!((found(&timeouts), verdict(&timeouts)), (vec![], CheckVerdict::Unknown));
    let reason = check_of(&timeouts, Kind::LostWrite).because.as_deref();
    assert_eq!(reason, Some("nothing was acknowledged and nothing was read"));
    let empty = check("0 invoke assign [5]\n 0 ok assign [5]");
    assert_eq!((found(&empty), verdict(&empty)), (vec![], CheckVerdict::Unknown));
}

#[test]
fn a_record_seen_only_by_a_failed_or_crashed_poll_is_read() {
    for stage in ["fail", "info"] {
        clean(&format!(
            "0 invoke send [[:send 5 1] [:send 5 2]]\n 0 ok send [[:send 5 [0 1]] [:send 5 [1 2]]]
            1 invoke poll [[:poll]]\n 1 {stage} poll [[:poll {{5 [[0 1]]}}]]
            2 invoke poll [[:poll]]\n 2 ok poll [[:poll {{5 [[1 2]]}}]]"
        ));
    }
}

const REMOVED: &str = "0 invoke send [[:send 5 1] [:send 5 2] [:send 5 3]]
    0 ok send [[:send 5 [0 1]] [:send 5 [1 2]] [:send 5 [2 3]]]
    1 invoke assign [5]\n 1 ok assign [5] :seek-to-beginning? true
    1 invoke poll [[:poll]]\n";

#[test]
fn cleanup_may_explain_lost_records_at_the_beginning_of_a_log() {
    let options = |cleanup| Options { cleanup: Some(cleanup), ..Options::default() };
    let tail = format!("{REMOVED} 1 ok poll [[:poll {{5 [[2 3]]}}]]");
    assert_eq!(check_of(&check(&tail), Kind::LostWrite).verdict, CheckVerdict::Invalid);
    for cleanup in [Cleanup::Delete, Cleanup::Compact] {
        let report = check_with(&tail, options(cleanup));
        assert_eq!(check_of(&report, Kind::LostWrite).verdict, CheckVerdict::Unknown);
        assert_eq!(check_of(&report, Kind::LostWrite).count, 2);
        assert_eq!(verdict(&report), CheckVerdict::Unknown);
    }
    // Retention removes the beginning of a log, not its middle.
    let middle = format!("{REMOVED} 1 ok poll [[:poll {{5 [[0 1] [2 3]]}}]]");
    let report = check_with(&middle, options(Cleanup::Delete));
    assert_eq!(check_of(&report, Kind::LostWrite).verdict, CheckVerdict::Invalid);
    let report = check_with(&middle, options(Cleanup::Compact));
    assert_eq!(verdict(&report), CheckVerdict::Unknown);
}

#[test]
fn a_reader_without_progress_is_stuck() {
    let empty = "1 invoke poll [[:poll]]\n 1 ok poll [[:poll {}]]\n";
    let others = "2 invoke poll [[:poll]]\n 2 ok poll [[:poll {5 [[0 1] [1 2] [2 3]]}]]\n";
    let reader = format!("{REMOVED} 1 ok poll [[:poll {{5 [[0 1]]}}]]\n{others}");
    let report = check(&format!("{reader}{}", empty.repeat(10)));
    assert_eq!(found(&report), [(Kind::Stuck, 2)].map(|(kind, _)| (kind, 1)));
    assert_eq!(
        because(&report, Kind::Stuck),
        "Process 1 is stuck after value 1 at offset 0 of key 5: its last 10 polls returned \
         nothing, although 2 later records (offsets 1 to 2) had been acknowledged before those \
         polls began."
    );
    clean(&format!("{reader}{}", empty.repeat(9)));
    // It made progress in the end; it crashed; it had read everything; it was assigned other keys.
    let after = format!("{reader}{}", empty.repeat(12));
    clean(&format!("{after} 1 invoke poll [[:poll]]\n 1 ok poll [[:poll {{5 [[1 2] [2 3]]}}]]"));
    clean(&format!("{after} 1 invoke crash nil\n 1 info crash nil"));
    clean(&format!(
        "{REMOVED} 1 ok poll [[:poll {{5 [[0 1] [1 2] [2 3]]}}]]\n{}",
        empty.repeat(12)
    ));
    clean(&format!("{after} 1 invoke assign [8]\n 1 ok assign [8]\n{}", empty.repeat(12)));
    // Records that were acknowledged after the polls had begun do not count.
    let late = "3 invoke send [[:send 5 4]]\n 3 ok send [[:send 5 [3 4]]]\n 4 invoke poll [[:poll]]
        4 ok poll [[:poll {5 [[3 4]]}]]\n";
    let all = format!("{REMOVED} 1 ok poll [[:poll {{5 [[0 1] [1 2] [2 3]]}}]]\n");
    clean(&format!("{all}{}{late}{}", empty.repeat(12), empty.repeat(9)));
    assert_eq!(found(&check(&format!("{all}{late}{}", empty.repeat(10)))), [(Kind::Stuck, 1)]);
}

#[test]
fn an_assignment_of_the_consumer_does_not_excuse_the_producer() {
    let report = check(
        "0 invoke send [[:send 5 1]]\n 0 ok send [[:send 5 [1 1]]]
        0 invoke assign [8]\n 0 ok assign [8]
        0 invoke send [[:send 5 2]]\n 0 ok send [[:send 5 [0 2]]]
        1 invoke poll [[:poll]]\n 1 ok poll [[:poll {5 [[0 2] [1 1]]}]]",
    );
    assert_eq!(check_of(&report, Kind::NonmonotonicSend).count, 1);
}

#[test]
fn high_offsets_cost_nothing() {
    let first = 1_000_000_000_000i64;
    let sent: Vec<String> = (0..3).map(|at| format!("[:send 5 [{} {at}]]", first + at)).collect();
    let read: Vec<String> = (0..3).map(|at| format!("[{} {at}]", first + at)).collect();
    clean(&format!(
        "0 invoke send [[:send 5 0] [:send 5 1] [:send 5 2]]\n 0 ok send [{}]
        1 invoke poll [[:poll]]\n 1 ok poll [[:poll {{5 [{}]}}]]",
        sent.join(" "),
        read.join(" ")
    ));
}

#[test]
fn keys_and_values_may_have_any_type() {
    let report = check(
        "0 invoke send [[:send :x \"a\"] [:send :x [1]]]
        0 ok send [[:send :x [0 \"a\"]] [:send :x [1 [1]]]]
        1 invoke poll [[:poll]]\n 1 ok poll [[:poll {:x [[1 [1]]]}]]",
    );
    assert_eq!(found(&report), [(Kind::LostWrite, 1), (Kind::Unseen, 1)]);
    assert!(because(&report, Kind::LostWrite).contains("key :x"), "{report:?}");
    assert!(because(&report, Kind::LostWrite).contains("value [1] at offset 1"));
}

#[test]
fn repeated_completions_and_completions_without_an_invocation() {
    let twice =
        "0 invoke send [[:send 5 1]]\n 0 ok send [[:send 5 [0 1]]]\n 0 ok send [[:send 5 [0 1]]]
        1 invoke poll [[:poll]]\n 1 ok poll [[:poll {5 [[0 1]]}]]\n 1 ok poll [[:poll {5 [[0 \
            1]]}]]";
    let report = check(twice);
    assert_eq!(found(&report), []);
    assert_eq!(
        report.warnings,
        ["the history contains 2 completions that only repeat an earlier one"]
    );
    // A late acknowledgement counts.
    let late =
        "0 invoke send [[:send 5 1]]\n 0 info send [[:send 5 1]]\n 0 ok send [[:send 5 [0 1]]]";
    assert_eq!(found(&check(late)), [(Kind::Unseen, 1)]);
    // Without invocations there is no real-time order.
    let alone = "0 ok send [[:send 5 [1 1]]]\n 1 ok send [[:send 5 [0 2]]]\n 2 ok poll [[:poll {5 \
                 [[0 2] [1 1]]}]]";
    assert_eq!(found(&check(alone)), []);
    assert_eq!(check(alone).warnings, ["the history contains 3 completions without an invocation"]);
}

#[test]
fn a_completion_without_a_value_uses_that_of_its_invocation() {
    clean(
        "0 invoke send [[:send 5 1]]\n 0 info send nil\n 1 invoke poll [[:poll]]\n 1 ok poll \
         [[:poll {5 [[0 1]]}]]",
    );
}

#[test]
fn in_a_truncated_history_unseen_is_unknown() {
    let (operations, names) =
        operations("0 invoke send [[:send 5 1]]\n 0 ok send [[:send 5 [0 1]]]");
    let mut checker = OperationChecker::new(Options::default());
    operations.iter().for_each(|operation| checker.feed(operation));
    checker.history_is_truncated("at byte 9");
    let report = checker.finish(&names);
    assert_eq!(check_of(&report, Kind::Unseen).verdict, CheckVerdict::Unknown);
    assert_eq!(verdict(&report), CheckVerdict::Unknown);
    let nothing = OperationChecker::new(Options::default()).finish(&Names::default());
    assert_eq!(verdict(&nothing), CheckVerdict::Unknown);
}

#[test]
fn findings_are_bounded_and_counts_are_exact() {
    let mut lines = String::new();
    for value in 0..50 {
        let offset = 2 * value;
        lines += &format!(
            "0 invoke send [[:send 5 {value}]]\n 0 ok send [[:send 5 [{offset} {value}]]]\n"
        );
        lines += &format!(
            "1 invoke poll [[:poll]]\n 1 ok poll [[:poll {{5 [[{} {value}]]}}]]\n",
            offset + 1
        );
    }
    let report = check_with(&lines, Options { findings_max: 3, ..Options::default() });
    assert_eq!(check_of(&report, Kind::Duplicate).count, 50);
    assert_eq!(check_of(&report, Kind::Duplicate).findings.len(), 3);
    assert_eq!(check_of(&report, Kind::PollSkip).count, 49);
    assert_eq!(check_of(&report, Kind::PollSkip).findings.len(), 3);
}

#[test]
fn retention_may_explain_a_skip_at_the_beginning_of_a_log() {
    let lines = format!(
        "2 invoke poll [[:poll]]\n 2 ok poll [[:poll {{5 [[0 1]]}}]]\n\
         {REMOVED} 1 ok poll [[:poll {{5 [[2 3]]}}]]
        2 invoke poll [[:poll]]\n 2 ok poll [[:poll {{5 [[2 3]]}}]]"
    );
    let lines =
        lines.replacen("2 invoke", "0 invoke send [[:send 5 0]]\n 0 info send nil\n 2 invoke", 1);
    assert_eq!(check_of(&check(&lines), Kind::PollSkip).verdict, CheckVerdict::Invalid);
    let delete = Options { cleanup: Some(Cleanup::Delete), ..Options::default() };
    assert_eq!(
        check_of(&check_with(&lines, delete.clone()), Kind::PollSkip).verdict,
        CheckVerdict::Unknown
    );
    // A later reader finds that the log still begins at offset 0.
    let later = format!(
        "{lines}\n 3 invoke assign [5]\n 3 ok assign [5] :seek-to-beginning? true
        3 invoke poll [[:poll]]\n 3 ok poll [[:poll {{5 [[0 1] [1 2] [2 3]]}}]]"
    );
    assert_eq!(
        check_of(&check_with(&later, delete), Kind::PollSkip).verdict,
        CheckVerdict::Invalid
    );
}

/// The keys of highwater's own histories exceed 32 bits if there are several topics.
#[test]
fn a_finding_has_its_key_even_if_that_exceeds_32_bits() {
    for key in [5, i64::from(u32::MAX) + 5, i64::MAX] {
        let report = check(&format!(
            "0 invoke send [[:send {key} 1]]\n 0 ok send [[:send {key} [0 1]]]
            0 invoke send [[:send {key} 2]]\n 0 ok send [[:send {key} [1 2]]]
            1 invoke poll [[:poll]]\n 1 ok poll [[:poll {{{key} [[1 2]]}}]]"
        ));
        assert_eq!(number_of(check_of(&report, Kind::LostWrite).findings[0].log), Some(key));
    }
    let named = check(
        "0 invoke send [[:send :a [0 1]]]\n 0 ok send [[:send :a [0 1]]]\n 0 invoke send [[:send \
         :a [1 2]]]
        0 ok send [[:send :a [1 2]]]\n 1 invoke poll [[:poll]]\n 1 ok poll [[:poll {:a [[1 2]]}]]",
    );
    let finding = &check_of(&named, Kind::LostWrite).findings[0];
    assert_eq!((number_of(finding.log), finding.topic.as_str()), (None, ":a"));
}

const SENT: &str = "0 invoke send [[:send 5 1]]\n 0 ok send [[:send 5 [0 1]]]
    1 invoke poll [[:poll]]\n 1 ok poll [[:poll {5 [[0 1]]}]]\n";

#[test]
fn no_finding_depends_on_operations_that_were_not_understood() {
    // Each of them may have sent the value 2, which was read.
    for (line, example) in [
        ("0 invoke send [[:put 5 2]]\n", "line 5: unknown :value [:put 5 2]"),
        ("0 invoke publish [[:send 5 2]]\n", "line 5: unknown :f :publish"),
        (":writer invoke send [[:send 5 2]]\n", "line 5: the :process :writer is no number"),
    ] {
        let report = check(&format!(
            "{SENT}{line} 1 invoke poll [[:poll]]\n 1 ok poll [[:poll {{5 [[1 2]]}}]]"
        ));
        let not_understood = report.not_understood.as_ref().expect(line);
        assert_eq!(
            (not_understood.count, &not_understood.examples[..]),
            (1, &[example.into()][..])
        );
        assert_eq!(not_understood.other_workload, None);
        assert_eq!(verdict(&report), CheckVerdict::Unknown, "{line}");
        assert_eq!(check_of(&report, Kind::Phantom).count, 0, "{line}");
    }
    // The reader may have been moved back.
    let moved =
        "1 invoke poll [[:poll]]\n 1 ok poll [[:poll {5 [[0 1]]}]] :rebalance-log {5 assigned}";
    let report = check(&format!("{SENT}{moved}"));
    let not_understood = report.not_understood.as_ref().expect("an unknown form");
    assert_eq!(not_understood.examples, ["line 6: unknown :rebalance-log {5 assigned}"]);
    assert_eq!(verdict(&report), CheckVerdict::Unknown);
    // Two reads that disagree prove an anomaly by themselves.
    let report = check(&format!(
        "{SENT} 0 invoke publish 7\n 2 invoke poll [[:poll]]\n 2 ok poll [[:poll {{5 [[0 9]]}}]]"
    ));
    assert_eq!(check_of(&report, Kind::InconsistentOffsets).verdict, CheckVerdict::Invalid);
}

#[test]
fn operations_of_the_nemesis_are_understood() {
    clean(&format!(
        "{SENT} :nemesis info kill [:n1]\n :nemesis info crash nil\n nil info log \"x\"
        2 invoke debug-topic-partitions [5]\n 2 ok debug-topic-partitions {{5 1}}"
    ));
}

#[test]
fn histories_of_other_workloads_are_named() {
    for (lines, model) in [
        (
            "0 invoke txn [[:append 1 2] [:r 1 nil]]\n 0 ok txn [[:append 1 2] [:r 1 [2]]]",
            "list-append",
        ),
        ("0 invoke txn [[:w 1 2]]\n 0 ok txn [[:w 1 2]]", "rw-register"),
        ("0 invoke transfer {:from 1}\n 0 invoke read nil\n 0 ok read {1 5}", "bank"),
        ("0 invoke read nil\n 0 ok read 5\n 1 invoke cas [1 2]", "cas-register"),
        ("0 invoke enqueue 1\n 0 ok enqueue 1", ":enqueue"),
    ] {
        let report = check(lines);
        assert_eq!(verdict(&report), CheckVerdict::Unknown);
        let not_understood = report.not_understood.expect("nothing was understood");
        let instead = not_understood.other_workload.unwrap_or_else(|| panic!("{lines}"));
        assert!(instead.contains(model.trim_matches(':')), "{instead}");
    }
}
