//! Findings after a request or response was held.

use super::*;
use VerdictKind::{Broken, Unknown};
use model::evidence;
use model::fault::LINKS_WITH;

/// The message is delivered 5 s after `at_ms`.
fn held(run: Run, name: &str, api: &str, at_ms: u64, error_code: i16) -> Run {
    run.fault(name, &["n1"], at_ms, Destroys::Nothing).last_fault(|fault| {
        fault
            .parameters
            .extend([("api".into(), api.into()), (LINKS_WITH.into(), "clients".into())]);
        fault.evidence = vec![
            evidence!("message_delivered", "delivered"),
            evidence!("late_request_answered", "answered", error_codes = vec![error_code]),
        ];
    })
}

#[test]
fn a_held_acknowledgement_may_be_older_than_the_destruction_of_its_copies() {
    let wiped = || all(1).seen(19_000, 1, 1, &[1]).wiped("n1", 30_000).seen(33_000, 1, 3, &[1]);
    let late = |run| held(run, "hold-response", "produce", 29_000, 0);
    is(wiped().lost(34_010, 34_010), Broken, "");
    is(late(wiped()).lost(34_010, 34_010), Unknown, "may have held their acknowledgement");
    is(late(wiped()).lost(34_010, 40_000), Broken, "");
    is(late(wiped()).last_fault(|hold| hold.evidence.clear()).lost(34_010, 34_010), Broken, "");
    is(late(all(1)).lost(34_010, 34_010), Broken, "no copy was destroyed");
}

#[test]
fn only_an_accepted_late_commit_can_explain_an_offset_that_moves_back() {
    // The findings are at 20 s.
    for (api, at_ms, error_code, verdict) in [
        ("offset-commit", 10_000, 0, Unknown),
        ("offset-commit", 10_000, 22, Broken),
        ("offset-commit", 18_000, 0, Broken),
        ("txn-offset-commit", 10_000, 0, Broken),
    ] {
        let run = held(all(2), "hold-request", api, at_ms, error_code);
        part_is(run.found(Kind::LostCommit, 1, None), "commits", verdict, "");
    }
    for (commits, verdict) in [("before", Unknown), ("in_transaction", Broken)] {
        let run = held(all(2), "hold-request", "offset-commit", 10_000, 0);
        part_is(
            run.found(Kind::Repeated, 1, None).with_outcome(commits),
            "processing",
            verdict,
            "",
        );
    }
}
