use super::history::*;
use crate::report::Rpo;

impl History {
    fn written(self, log: LogRef, records: &[u64]) -> History {
        let ids: Vec<_> = records.iter().copied().map(id).collect();
        self.with(Event::Send { log, ids: ids.clone() }).with(Event::Acknowledged { log, ids })
    }

    fn processed(self, log: LogRef, start: usize, records: &[u64]) -> History {
        self.with(Event::Processed { log, records: rows(start as i64, &records[start..]) })
    }
}

/// With identical names. A is lost when the group has processed 0 and 1, and B has 0 to 2. The send
/// of 5 is indeterminate.
fn failover(resumed_at: usize) -> History {
    let before = History::named("t", Claims::default()).written(SOURCE, &[0, 1, 2]);
    let before = before.processed(SOURCE, 0, &[0, 1]).at(700).written(SOURCE, &[3]);
    let lost = before.at(1000).with(Event::Leaving { from: Site::A, departure: Departure::Killed });
    let lost =
        lost.at(1001).written(SOURCE, &[4]).with(Event::Send { log: SOURCE, ids: vec![id(5)] });
    let moved = lost.at(2000).with(Event::Moving { to: Site::B }).at(2100).written(COPY, &[10]);
    let moved = moved.at(5000).processed(COPY, resumed_at, &[0, 1, 2, 10]);
    moved.with(Event::CopyEnd { log: COPY, end: 4 }).with(Event::Returning { site: Site::A })
}

fn ended(history: History) -> History {
    let history = history.with(Event::DrillEnded { drained: true });
    history.finally(&[0, 1, 2, 3, 4, 5, 20], &[0, 1, 2, 10, 3, 4, 5, 20])
}

#[test]
fn records_that_were_not_copied_in_time_are_the_rpo_and_not_skipped() {
    let history = ended(failover(1));
    history.finds(&[]);
    let step = &history.check().moves[0];
    assert_eq!(step.rpo, Some(Rpo { records: 2, ms: 300, acknowledged: 5, copied_later: 2 }));
    assert_eq!((step.producer_rto_ms, step.consumer_rto_ms), (Some(1100), Some(4000)));
    assert_eq!((step.read_again, step.skipped), (Some(1), Some(0)));
}

#[test]
fn a_group_that_resumes_too_far_skips_records() {
    ended(failover(3)).finds(&[(Kind::Skipped, 1, Broken)]);
}

#[test]
fn the_move_back_may_skip_only_what_was_processed_on_either_cluster() {
    let with = |resumed_at| {
        let leaving = Event::Leaving { from: Site::B, departure: Departure::Planned };
        let moved = failover(2).at(6000).with(leaving).with(Event::Moving { to: Site::A }).at(6500);
        ended(moved.written(SOURCE, &[20]).processed(SOURCE, resumed_at, &[0, 1, 2, 3, 4, 5, 20]))
    };
    with(3).finds(&[]);
    with(4).finds(&[(Kind::Skipped, 1, Broken)]);
    let moves = with(2).check().moves;
    assert_eq!(moves[0].rpo.map(|rpo| rpo.records), Some(2));
    let back = &moves[1];
    assert_eq!((back.rpo, back.read_again, back.producer_rto_ms), (None, Some(1), Some(500)));
}

#[test]
fn a_drill_with_a_missing_step_is_unknown() {
    let steps: [fn(&Event) -> bool; 5] = [
        |event| matches!(event, Event::Moving { .. }),
        |event| matches!(event, Event::CopyEnd { .. }),
        |event| matches!(event, Event::Acknowledged { log: COPY, .. }),
        |event| matches!(event, Event::Processed { log: COPY, .. }),
        |event| matches!(event, Event::DrillEnded { .. }),
    ];
    for step in steps {
        assert_eq!(ended(failover(2)).without(step).verdict("failover"), Some(Unknown));
    }
    assert_eq!(ended(failover(2).written(COPY, &[11])).verdict("failover"), Some(Unknown));
}

#[test]
fn what_the_group_drains_after_the_producers_have_moved_back_is_read_again() {
    let leaving = Event::Leaving { from: Site::B, departure: Departure::Planned };
    let moved = failover(2).at(6000).with(leaving).with(Event::Moving { to: Site::A }).at(6100);
    let drained = moved.written(SOURCE, &[20]).processed(COPY, 4, &[0, 1, 2, 10, 3, 4]).at(7000);
    let report = ended(drained.processed(SOURCE, 2, &[0, 1, 2, 3, 4, 5, 20])).check();
    assert_eq!((report.moves[1].read_again, report.moves[1].producer_rto_ms), (Some(3), Some(100)));
}

#[test]
fn the_lost_cluster_must_return_with_what_it_acknowledged_and_may_lack_the_rest() {
    let with =
        |source, copy| failover(2).with(Event::DrillEnded { drained: true }).finally(source, copy);
    with(&[0, 1, 2, 3], &[0, 1, 2, 10, 3]).finds(&[(Kind::LostSource, 1, Broken)]);
    with(&[0, 1, 2, 3, 4], &[0, 1, 2, 10, 3, 4]).finds(&[]);
}
