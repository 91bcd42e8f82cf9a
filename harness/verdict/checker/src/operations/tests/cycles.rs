//! Cycles of each kind, and histories that almost have one.

use super::history::*;
use crate::operations::Options;
use model::finding::{CheckVerdict, Edge, Kind};

const WRITES: &str =
    "0 invoke send [[:send 5 1] [:send 8 1]]\n 1 invoke send [[:send 5 2] [:send 8 2]]
    0 ok send [[:send 5 [0 1]] [:send 8 [1 1]]]\n 1 ok send [[:send 5 [1 2]] [:send 8 [0 2]]]
    2 invoke poll [[:poll]]\n 2 ok poll [[:poll {5 [[0 1] [1 2]], 8 [[0 2] [1 1]]}]]";

#[test]
fn writes_in_opposite_orders_are_g0() {
    let report = check(WRITES);
    assert_eq!(found(&report), [(Kind::G0, 1)]);
    assert_eq!(verdict(&report), CheckVerdict::Valid, "Kafka allows it");
    let finding = &check_of(&report, Kind::G0).findings[0];
    let edges: Vec<Edge> = finding.cycle.iter().map(|step| step.edge).collect();
    assert_eq!(edges, [Edge::WriteWrite, Edge::WriteWrite]);
    let text = &finding.because;
    assert!(
        text.contains(
            "1. Operation 2 (process 0) sent value 1 at offset 0 to key 5, \
             and operation 3 (process 1) sent the next record there, value 2 at offset 1."
        ),
        "{text}"
    );
    assert!(text.ends_with("value 1 at offset 1: a contradiction."), "{text}");
    assert_eq!(
        finding.evidence.iter().map(|step| step.index).collect::<Vec<_>>(),
        [Some(2), Some(3)]
    );
    assert_eq!(found(&check_with(WRITES, without_writes())), []);
}

#[test]
fn a_log_that_contradicts_process_order_is_g0_process() {
    // 1 before 2 by the log of 5, 2 before 3 by the log of 8, 3 before 1 by process 0.
    let report = check(
        "1 invoke txn [[:send 5 2] [:send 8 2]]\n 0 invoke send [[:send 8 3]]
        0 ok send [[:send 8 [1 3]]]\n 0 invoke send [[:send 5 1]]\n 0 ok send [[:send 5 [0 1]]]
        1 ok txn [[:send 5 [1 2]] [:send 8 [0 2]]]
        2 invoke poll [[:poll]]\n 2 ok poll [[:poll {5 [[0 1] [1 2]], 8 [[0 2] [1 3]]}]]",
    );
    assert_eq!(found(&report), [(Kind::G0Process, 1)]);
}

/// Value 1 was acknowledged before value 2 was sent, and follows it in the log.
const LATE: &str = "0 invoke send [[:send 5 1]]\n 0 ok send [[:send 5 [1 1]]]
    1 invoke send [[:send 5 2]]\n 1 ok send [[:send 5 [0 2]]]
    2 invoke poll [[:poll]]\n 2 ok poll [[:poll {5 [[0 2] [1 1]]}]]";

#[test]
fn a_log_that_contradicts_real_time_is_g0_realtime() {
    let report = check(LATE);
    assert_eq!(found(&report), [(Kind::G0Realtime, 1)]);
    let edges: Vec<Edge> = check_of(&report, Kind::G0Realtime).findings[0]
        .cycle
        .iter()
        .map(|step| step.edge)
        .collect();
    assert_eq!(edges, [Edge::Realtime, Edge::WriteWrite]);
    // Concurrent or indeterminate sends may be in any order.
    let overlapping = "1 invoke send [[:send 5 2]]\n".to_owned()
        + &LATE.replacen("1 invoke send [[:send 5 2]]", "", 1);
    clean(&overlapping);
    clean(&LATE.replacen("0 ok", "0 info", 1));
}

#[test]
fn real_time_order_spans_several_epochs() {
    let between =
        "3 invoke poll [[:poll]]\n 3 ok poll [[:poll {}]]\n 4 invoke poll [[:poll]]\n 4 ok poll \
         [[:poll {}]]
        1 invoke send [[:send 5 2]]";
    let report = check(&LATE.replacen("1 invoke send [[:send 5 2]]", between, 1));
    assert_eq!(found(&report), [(Kind::G0Realtime, 1)]);
    assert_eq!(
        check_of(&report, Kind::G0Realtime).findings[0].cycle.len(),
        2,
        "barriers are not operations"
    );
}

const READS: &str = "0 invoke txn [[:send 5 1] [:poll]]\n 1 invoke txn [[:send 8 2] [:poll]]
    0 ok txn [[:send 5 [0 1]] [:poll {8 [[0 2]]}]]\n 1 ok txn [[:send 8 [0 2]] [:poll {5 [[0 \
        1]]}]]";

#[test]
fn transactions_that_read_each_other_are_g1c() {
    let report = check_with(READS, without_writes());
    assert_eq!(found(&report), [(Kind::G1c, 1)]);
    assert_eq!(verdict(&report), CheckVerdict::Invalid);
    assert_eq!(
        verdict(&check(READS)),
        CheckVerdict::Valid,
        "allowed with write-write dependencies"
    );
    assert_eq!(found(&check(READS)), [(Kind::G1c, 1)]);
    assert_eq!(found(&check(&READS.replacen("8 [[0 2]]", "", 1))), [(Kind::Unseen, 1)]);
}

#[test]
fn a_cycle_of_a_write_and_a_read_needs_write_write_dependencies() {
    let lines = "0 invoke txn [[:send 5 1] [:send 8 3]]\n 1 invoke txn [[:poll] [:send 8 2]]
        0 ok txn [[:send 5 [0 1]] [:send 8 [2 3]]]\n 1 ok txn [[:poll {5 [[0 1]]}] [:send 8 [1 2]]]
        2 invoke poll [[:poll]]\n 2 ok poll [[:poll {8 [[1 2] [2 3]]}]]";
    assert_eq!(found(&check(lines)), [(Kind::G1c, 1)]);
    assert_eq!(found(&check_with(lines, without_writes())), []);
}

#[test]
fn a_read_before_the_send_is_g1c_process_or_g1c_realtime() {
    // Read by the process that sent it later: process order. Read by another process: real-time
    // order.
    let own = "0 invoke poll [[:poll]]\n 0 ok poll [[:poll {5 [[0 1]]}]]
        0 invoke send [[:send 5 1]]\n 0 ok send [[:send 5 [0 1]]]";
    assert_eq!(found(&check_with(own, without_writes())), [(Kind::G1cProcess, 1)]);
    let other = own.replacen("0 invoke", "3 invoke", 1).replacen("0 ok", "3 ok", 1);
    assert_eq!(found(&check_with(&other, without_writes())), [(Kind::G1cRealtime, 1)]);
    assert_eq!(found(&check(&other)), [(Kind::G1cRealtime, 1)]);
}

#[test]
fn each_component_is_reported_by_its_weakest_order() {
    // A G0 component does not hide a G0-realtime component.
    let both =
        format!("{WRITES}\n{}", LATE.replace("[:send 5", "[:send 11").replace("{5 ", "{11 "));
    assert_eq!(found(&check(&both)), [(Kind::G0, 1), (Kind::G0Realtime, 1)]);
}

#[test]
fn at_the_limit_of_the_search_the_kind_is_the_same() {
    for lines in [WRITES, LATE, READS] {
        let full = check(lines);
        let short = check_with(lines, Options { cycle_steps_max: 0, ..Options::default() });
        assert_eq!(found(&full), found(&short));
        let kind = found(&short)[0].0;
        let finding = &check_of(&short, kind).findings[0];
        assert!(finding.because.contains("may be a shorter one"));
        assert_eq!(finding.cycle.len(), check_of(&full, kind).findings[0].cycle.len());
    }
}

#[test]
fn a_phantom_does_not_interrupt_the_order_of_writes() {
    // Value 9 is between them and was never sent.
    let report = check(&LATE.replace("[0 2] [1 1]", "[0 2] [1 9] [2 1]").replace("[1 1]", "[2 1]"));
    assert_eq!(found(&report), [(Kind::Phantom, 1), (Kind::G0Realtime, 1)]);
}
