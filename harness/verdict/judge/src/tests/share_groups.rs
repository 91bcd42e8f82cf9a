//! The promises about share groups.

use super::*;
use model::fault::LINKS_WITH;
use model::finding::{Evidence, NEAR_DELIVERY_LIMIT};

/// A finding whose records were sent at 30 s, with further steps: what, when, and by which broker.
fn found(run: Run, kind: Kind, steps: &[(&str, u64, i32)]) -> Run {
    let mut run = run.found(kind, 2, None);
    let check = run.checks.iter_mut().find(|check| check.name == kind.as_str());
    let step = |&(what, at_ms, broker): &(&str, u64, i32)| Evidence {
        at_ms,
        what: what.into(),
        session: 1,
        id: None,
        offset: None,
        index: None,
        broker: Some(broker),
    };
    check.expect("every kind is checked").findings[0].evidence =
        [("send", 30_000, 1)].iter().chain(steps).map(step).collect();
    run
}

#[test]
fn a_skipped_record_breaks_the_promise_unless_its_deliveries_may_have_been_used_up() {
    let skipped = || found(all(2), Kind::ShareNotProcessed, &[]);
    part_is(skipped(), "delivery", VerdictKind::Broken, "2 share-not-processed");
    let near = skipped().with_outcome(NEAR_DELIVERY_LIMIT);
    part_is(near, "delivery", VerdictKind::Unknown, "near their limit");
    for (peer, at_ms, verdict) in [
        ("clients", 31_000, VerdictKind::Unknown),
        ("clients", 10_000, VerdictKind::Broken),
        ("n2", 31_000, VerdictKind::Broken),
    ] {
        let run = skipped().fault("lose-response", &["n1"], at_ms, Destroys::Nothing);
        let run =
            run.last_fault(|fault| fault.parameters.extend([(LINKS_WITH.into(), peer.into())]));
        part_is(run, "delivery", verdict, "2 share-not-processed");
    }
    let destroyed = skipped().fault("power-loss", &["n3"], 40_000, Destroys::Unsynced);
    part_is(destroyed, "delivery", VerdictKind::Unknown, "faults destroyed copies");
}

#[test]
fn only_a_replaced_leader_may_deliver_a_confirmed_record() {
    let isr = &[1, 2, 3];
    let again = |run, confirming, delivering| {
        let steps = [("confirmed", 30_500, confirming), ("delivered", 32_000, delivering)];
        found(run, Kind::ShareDeliveredAgain, &steps)
    };
    let is = |run, verdict| part_is(run, "acknowledgements", verdict, "2 share-delivered-again");
    // Broker 1 leads at first.
    let replaced_at = |at_ms| all(2).seen(at_ms, 2, 2, isr);
    is(again(replaced_at(30_600), 1, 2), VerdictKind::Broken);
    is(again(replaced_at(30_200), 2, 2), VerdictKind::Broken);
    is(again(replaced_at(30_200), 2, 1), VerdictKind::NotPromised);
    is(again(replaced_at(30_200).seen(31_800, 3, 3, isr), 2, 3), VerdictKind::Broken);
    // The former leader has followed its successor, and then leads again.
    let followed = all(2).seen(30_100, 2, 2, &[2, 3]).seen(30_400, 2, 2, isr);
    is(again(followed.seen(31_800, 1, 3, isr), 2, 1), VerdictKind::Broken);
    // The observer missed a leader.
    is(again(all(2).seen(30_200, 2, 3, isr), 2, 3), VerdictKind::NotPromised);
    // The observer was late.
    is(again(replaced_at(31_000), 2, 1), VerdictKind::NotPromised);
    is(again(replaced_at(30_100).seen(30_700, 1, 3, isr), 1, 2), VerdictKind::NotPromised);
}
