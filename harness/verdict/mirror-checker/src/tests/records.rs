use super::history::*;

fn exactly_once() -> History {
    let batches = Event::Batches { log: COPY, transactional: 2, plain: 0 };
    History::claiming(|claims| claims.exactly_once = true).with(batches)
}

#[test]
fn a_missing_record_is_a_gap_and_a_transaction_marker_is_not() {
    History::new().finally(&[0, 1, 2, 3], &[0, 3]).finds(&[(Kind::Gap, 2, Broken)]);
    History::new().finally(&[0, 1], &[1]).finds(&[(Kind::Gap, 1, Broken)]);
    History::new().finally(&[0, HOLE, 1, 2, HOLE], &[0, 1, HOLE, 2]).finds(&[]);
}

#[test]
fn truncation_of_the_source_excuses_only_the_gap_at_its_offsets() {
    let history = History::new().live(SOURCE, &[0, 1]).finally(&[0, 2, 3, 4, 5], &[0, 1, 3, 5]);
    history.finds(&[
        (Kind::Gap, 1, Broken),
        (Kind::Gap, 1, Broken),
        (Kind::LostSource, 1, Broken),
        (Kind::Orphan, 1, Broken),
    ]);
    let excused = [
        (Kind::Gap, 1, Unknown),
        (Kind::Gap, 1, NotPromised),
        (Kind::LostSource, 1, NotPromised),
        (Kind::Orphan, 1, NotPromised),
    ];
    history.lossy(Site::A).finds(&excused);
}

#[test]
fn a_lost_copy_is_excused_only_by_the_faults_of_the_target() {
    let history = History::new().live(COPY, &[0, 1]).finally(&[0, 1, 2], &[0, 2]);
    history.clone().lossy(Site::A).finds(&[(Kind::LostCopy, 1, Broken)]);
    history.clone().lossy(Site::B).finds(&[(Kind::LostCopy, 1, NotPromised)]);
    assert_eq!(history.lossy(Site::B).verdict("mirror-completeness"), Some(NotPromised));
    History::new().lossy(Site::B).finally(&[0, 1, 2], &[0, 2]).finds(&[(Kind::Gap, 1, Unknown)]);
}

#[test]
fn a_copy_that_arrives_after_the_final_read_is_not_lost() {
    History::new().finally(&[0, 1], &[0, 1]).live(COPY, &[0, 1, 2]).finds(&[]);
}

#[test]
fn records_that_the_source_has_removed_are_compared_as_they_were_read() {
    let with = |copy| {
        let history = History::new().live(SOURCE, &[0, 1, 2, 3]).settled(true);
        history.read(COPY, Pass::Final, 0, copy).read(SOURCE, Pass::Final, 2, &[2, 3])
    };
    with(&[0, 1, 2, 3]).finds(&[]);
    with(&[0, 2, 3]).finds(&[(Kind::Gap, 1, Unknown)]);
    with(&[0, 3]).finds(&[(Kind::Gap, 2, Broken)]);
}

#[test]
fn retention_of_the_copy_hides_only_what_was_not_read() {
    let with = |live, rest| {
        let history = History::new().set(COPY, settings(&[("retention.ms", "1000")]));
        let history = history.live(COPY, live).settled(true);
        history.read(COPY, Pass::Final, 2, rest).read(SOURCE, Pass::Final, 0, &[0, 1, 2, 3, 4])
    };
    with(&[0, 1], &[2, 3, 4]).finds(&[]);
    with(&[0, 2], &[3, 4]).finds(&[(Kind::Gap, 1, Broken)]);
    with(&[0], &[2, 4]).finds(&[(Kind::Gap, 1, Broken), (Kind::Gap, 1, Unknown)]);
}

#[test]
fn only_retention_explains_that_a_copy_has_removed_records() {
    for (limit, verdict) in [
        (("retention.ms", "1000"), Held),
        (("retention.ms", "604800000"), Unknown),
        (("retention.ms", "-1"), Unknown),
        (("retention.bytes", "10000000000"), Unknown),
    ] {
        let history = History::new().set(COPY, settings(&[limit]));
        let history = history.live(COPY, &[0, 1]).settled(true).read(COPY, Pass::Final, 1, &[1]);
        let history = history.read(SOURCE, Pass::Final, 0, &[0, 1]);
        assert_eq!(history.verdict("mirror-completeness"), Some(verdict), "{limit:?}");
    }
}

#[test]
fn compaction_is_not_loss() {
    let history = History::new().set(COPY, settings(&[("cleanup.policy", "compact")]));
    history.clone().live(COPY, &[0, 1]).finally(&[0, 1], &[HOLE, 1]).finds(&[]);
    history.finally(&[0, 1], &[HOLE, 1]).finds(&[(Kind::Gap, 1, Unknown)]);
}

#[test]
fn a_recreated_topic_cannot_be_compared() {
    let history = History::new().with(Event::Recreated { topic: SOURCE.topic });
    history.finally(&[2, 3], &[0, 3]).finds(&[(Kind::Gap, 1, Unknown), (Kind::Orphan, 1, Unknown)]);
}

#[test]
fn a_swap_is_reordering_and_a_rewind_or_a_second_task_is_not() {
    History::new().finally(&[0, 1, 2], &[0, 2, 1]).finds(&[(Kind::Reordered, 1, Broken)]);
    History::new().finally(&[0, 1, 2, 3], &[0, 1, 2, 1, 2, 3]).finds(&[]);
    History::new().finally(&[0, 1, 2, 3], &[0, 1, 0, 2, 1, 3]).finds(&[]);
    History::new().finally(&[0, 2, 1], &[0, 2, 1]).finds(&[]);
}

#[test]
fn a_changed_or_misplaced_record_counts_unless_the_source_has_it_so() {
    let misplaced = Seen::Misplaced { id: id(1), sent_to: LogRef { partition: 4, ..SOURCE } };
    for (seen, kind) in [(Seen::Corrupted(id(1)), Kind::Changed), (misplaced, Kind::Misplaced)] {
        let records = vec![(1, seen)];
        let read = |log| Event::Read { log, pass: Pass::Final, records: records.clone() };
        History::new().finally(&[0, 1], &[0]).with(read(COPY)).finds(&[(kind, 1, Broken)]);
        History::new().finally(&[0], &[0]).with(read(COPY)).with(read(SOURCE)).finds(&[]);
    }
}

#[test]
fn a_record_without_a_source_is_an_orphan_unless_it_may_be_aborted() {
    History::new().finally(&[0, 2], &[0, 1, 2]).finds(&[(Kind::Orphan, 1, Broken)]);
    History::new().finally(&[0, HOLE, 2], &[0, 1, 2]).finds(&[(Kind::Orphan, 1, Unknown)]);
}

#[test]
fn duplicates_break_exactly_once_unless_the_source_has_them() {
    exactly_once().finally(&[0, 1], &[0, 0, 1]).finds(&[(Kind::Duplicate, 1, Broken)]);
    exactly_once().finally(&[0, 0, 1], &[0, 0, 1]).finds(&[]);
    let aborted = exactly_once().finally(&[0, 1], &[HOLE, 0, 1]);
    aborted.read(COPY, Pass::Uncommitted, 0, &[0, 0, 1]).finds(&[]);
    exactly_once().live(COPY, &[0]).live(COPY, &[0, 1]).finally(&[0, 1], &[0, 1]).finds(&[]);
    let at_least_once = History::new().finally(&[0, 1], &[0, 0, 1]);
    assert_eq!(at_least_once.verdict("mirror-exactly-once"), Some(NotPromised));
    assert_eq!(at_least_once.check().flows[0].duplicates, 1);
}

#[test]
fn exactly_once_needs_transactions_on_the_target() {
    let history = History::claiming(|claims| claims.exactly_once = true).finally(&[0], &[0]);
    assert_eq!(history.verdict("mirror-exactly-once"), Some(Unknown));
    let plain = Event::Batches { log: COPY, transactional: 0, plain: 1 };
    history.with(plain).finds(&[(Kind::NotTransactional, 1, Broken)]);
}

#[test]
fn aborted_records_must_be_left_out_with_read_committed() {
    let with = |history: History, copy| {
        history.finally(&[0, HOLE, 2], copy).read(SOURCE, Pass::Uncommitted, 0, &[0, 1, 2])
    };
    let isolated = || History::claiming(|claims| claims.read_committed = true);
    with(isolated(), &[0, 1, 2]).finds(&[(Kind::Aborted, 1, Broken)]);
    with(History::new(), &[0, 1, 2]).finds(&[(Kind::Aborted, 1, NotPromised)]);
    with(isolated(), &[0, 2]).finds(&[]);
    assert_eq!(with(isolated(), &[0, 2]).verdict("mirror-isolation"), Some(Held));
    let untested = isolated().finally(&[0], &[0]);
    assert_eq!(
        (untested.verdict("mirror-isolation"), untested.check().not_checked.len()),
        (None, 1)
    );
}

#[test]
fn a_mirror_is_behind_only_if_it_had_the_chance_to_catch_up() {
    let history = History::new().finally(&[0, 1, 2], &[0]);
    history.finds(&[(Kind::Behind, 2, Broken)]);
    history.clone().settled(false).finds(&[(Kind::Behind, 2, Unknown)]);
    history.without(|event| *event == Event::Healed).finds(&[(Kind::Behind, 2, Unknown)]);
}

#[test]
fn nothing_is_held_that_was_not_observed() {
    let whole = || History::new().finally(&[0], &[0]);
    for history in [
        History::default(),
        History::new().finally(&[], &[]),
        whole().without(|event| matches!(event, Event::Settled { .. })),
        whole().without(|event| matches!(event, Event::Topic { site: Site::B, .. })),
        whole().without(|event| matches!(event, Event::ReadToEnd { log: SOURCE, .. })),
        whole().without(|event| matches!(event, Event::ReadToEnd { log: COPY, .. })),
        whole().without(|event| matches!(event, Event::Listed { .. })),
        whole().set(SOURCE, Settings { partitions: 2, ..settings(&[]) }),
    ] {
        assert_eq!(history.check().verdict(), Unknown);
    }
}

#[test]
fn a_record_without_a_stamp_is_an_orphan_unless_the_source_has_one_too() {
    let foreign = |log, offset| Event::Read {
        log,
        pass: Pass::Final,
        records: vec![(offset, Seen::Foreign)],
    };
    let history = History::new().finally(&[0], &[0]).with(foreign(COPY, 1));
    history.finds(&[(Kind::Orphan, 1, Broken)]);
    let history = history.with(foreign(SOURCE, 1));
    history.finds(&[]);
    history.with(foreign(COPY, 2)).finds(&[(Kind::Orphan, 1, Unknown)]);
}

#[test]
fn a_source_must_keep_records_that_were_not_copied() {
    let history = History::new().live(SOURCE, &[0, 1]).finally(&[0, 2], &[0, 2]);
    history.finds(&[(Kind::LostSource, 1, Broken)]);
    history.lossy(Site::A).finds(&[(Kind::LostSource, 1, NotPromised)]);
}

#[test]
fn a_truncated_history_has_neither_held_nor_broken_a_promise() {
    let log = [0, 1, 2];
    let whole = History::new().live(SOURCE, &log).live(COPY, &log).finally(&log, &log);
    assert_eq!(whole.check().verdict(), Held);
    whole.truncations().for_each(|part| assert_eq!(part.check().verdict(), Unknown));
}
