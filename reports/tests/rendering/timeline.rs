//! What the timeline says about lost records.

use crate::synthetic::{SMALL, empty_run, facts};
use model::finding::{CheckVerdict, Counts};
use model::outages::LossWindow;

fn lane(facts: &highwater_reports::facts::Facts, id: &str) -> String {
    let page = highwater_reports::html::render(facts);
    let (_, rest) = page.split_once(&format!("id=\"lane-{id}\"")).expect("the lane");
    crate::text_of(rest.split_once("</figure>").expect("its end").0)
}

#[test]
fn records_that_are_missing_with_acks_0_are_drawn_as_lost() {
    let mut facts = facts(SMALL, "x");
    let verdict = &mut facts.verdict;
    (verdict.checks[0].verdict, verdict.checks[0].count) = (CheckVerdict::Valid, 0);
    verdict.counts = Counts {
        unacknowledged: 1000,
        unacknowledged_read: 294,
        unacknowledged_missing: 706,
        ..Counts::default()
    };
    // The first window overlaps with the next two. The last two are too close to be drawn apart.
    let windows =
        [(400, 0, 900), (100, 100, 200), (50, 800, 1000), (120, 5000, 5010), (30, 5020, 5030)];
    let window = |(count, first_ack_ms, last_ack_ms)| LossWindow {
        count,
        first_ack_ms,
        last_ack_ms,
        ..LossWindow::default()
    };
    verdict.losses = windows.map(window).into();
    let lost = lane(&facts, "lost");
    assert!(lost.starts_with("Lost records 706 of 1,000 sent with acks=0"), "{lost}");
    assert!(lost.ends_with("550 lost 150 lost The times of 6 of them are not shown."), "{lost}");
    assert!(!lane(&facts, "availability").contains("99.99 %"), "nothing was acknowledged");
}

#[test]
fn what_was_not_measured_is_unknown() {
    assert_eq!(lane(&empty_run(), "lost"), "Lost records unknown");
    assert!(lane(&empty_run(), "availability").starts_with("Availability unknown"));
}
