use super::history::*;

impl History {
    fn attempt(self, group: &str, log: LogRef, offset: i64) -> History {
        self.with(Event::Group { group: group.into(), kind: GroupKind::Lagging })
            .with(Event::Commit { group: group.into(), offsets: vec![(log, offset)] })
    }

    fn commit(self, offset: i64) -> History {
        let committed = Event::Committed { group: "g".into(), offsets: vec![(SOURCE, offset)] };
        self.attempt("g", SOURCE, offset).with(committed)
    }

    fn checkpoint(self, source_offset: i64, offset: i64) -> History {
        self.with(Event::Checkpoint { group: "g".into(), log: COPY, source_offset, offset })
    }

    fn synced(self, group: &str, offset: i64) -> History {
        self.with(Event::GroupOffset { group: group.into(), log: COPY, offset })
    }

    fn copied(self, count: u64) -> History {
        let log: Vec<u64> = (0..count).collect();
        self.live(COPY, &log).finally(&log, &log)
    }
}

fn translating() -> History {
    History::claiming(|claims| claims.checkpoints = true)
}

const SKIPS_ONE: &[(Kind, u64, VerdictKind)] = &[(Kind::UnsafeTranslation, 1, Broken)];

#[test]
fn every_translation_must_be_safe_and_may_be_low() {
    let with = |offset| translating().commit(2).checkpoint(2, offset).commit(5).checkpoint(5, 5);
    with(3).copied(5).finds(SKIPS_ONE);
    with(2).copied(5).finds(&[]);
    let group = &with(0).copied(5).check().groups[0];
    assert_eq!(
        (group.most_read_again, group.read_again, group.skipped),
        (Some(2), Some(0), Some(0))
    );
}

#[test]
fn a_checkpoint_cannot_claim_more_than_the_group_committed() {
    translating().commit(2).checkpoint(3, 3).copied(5).finds(SKIPS_ONE);
}

/// KAFKA-12468
#[test]
fn a_translation_beyond_the_end_is_unsafe_and_one_after_a_marker_is_not() {
    let with = |copy| translating().commit(3).checkpoint(3, 3).finally(&[0, 1, HOLE], copy);
    with(&[0, 1]).finds(SKIPS_ONE);
    with(&[0, 1, HOLE]).finds(&[]);
}

#[test]
fn a_group_offset_may_follow_an_indeterminate_commit_but_not_precede_it() {
    let history = || History::new().commit(2);
    history().attempt("g", SOURCE, 3).synced("g", 3).copied(5).finds(&[]);
    history().synced("g", 3).commit(3).copied(5).finds(SKIPS_ONE);
    history().attempt("g", COPY, 3).synced("g", 3).copied(5).finds(&[]);
}

#[test]
fn a_translation_into_a_repetition_is_safe_only_if_that_is_complete() {
    let with = |source, copy| translating().commit(1).checkpoint(1, 4).finally(source, copy);
    with(&[0, 1, 2, 3], &[0, 1, 2, 0, 1, 2, 3]).finds(&[]);
    with(&[0, 1, 2, 3], &[0, 1, 2, 0, 1, 3]).finds(SKIPS_ONE);
    with(&[0, 1, 2], &[0, 1, 2, 0, 1]).finds(&[(Kind::UnsafeTranslation, 1, Unknown)]);
}

#[test]
fn a_translation_may_skip_aborted_records() {
    let history = translating().commit(1).checkpoint(1, 2).finally(&[0, HOLE, 2], &[0, 1, 2]);
    let history = history.read(SOURCE, Pass::Uncommitted, 0, &[0, 1, 2]);
    history.finds(&[(Kind::Aborted, 1, NotPromised)]);
}

#[test]
fn an_acknowledged_commit_needs_each_claimed_translation() {
    let missing = [(Kind::MissingTranslation, 2, Broken)];
    translating().commit(2).copied(5).finds(&missing);
    let syncing = History::claiming(|claims| claims.group_offsets = true);
    syncing.commit(2).checkpoint(2, 2).copied(5).finds(&missing);
    History::new().commit(2).copied(5).finds(&[]);
    let report = translating().attempt("g", SOURCE, 2).copied(5).check();
    assert_eq!((report.findings.len(), report.verdict()), (0, Unknown));
    assert_eq!(report.groups[0].skipped, None);
}

/// KAFKA-15906
#[test]
fn a_group_at_the_end_reads_nothing_again_unless_a_fault_followed_the_last_copy() {
    let history = translating().commit(150).checkpoint(150, 102).copied(150);
    history.finds(&[(Kind::StaleTranslation, 48, Broken)]);
    history.clone().settled(false).finds(&[(Kind::StaleTranslation, 48, Unknown)]);
    history.at(2).with(Event::Healed).finds(&[]);
}

#[test]
fn a_lagging_group_may_read_a_multiple_of_its_lag_again() {
    let with = |offset| translating().commit(offset).checkpoint(offset, 1).copied(1000);
    let with_sync = |offset| with(offset).attempt("h", SOURCE, 500).synced("h", 500);
    with_sync(990).finds(&[(Kind::StaleTranslation, 989, Broken)]);
    with_sync(700).finds(&[]);
    with(990).finds(&[(Kind::StaleTranslation, 989, Unknown)]);
    with(990).checkpoint(990, 500).finds(&[]);
}

#[test]
fn the_backlog_of_the_mirrors_start_is_not_measured() {
    let started = translating().live(SOURCE, &[0, 1, 2]).at(9).commit(3).checkpoint(3, 0);
    let later = started.live(SOURCE, &[0, 1, 2, 3, 4]).commit(5).checkpoint(5, 4).checkpoint(5, 5);
    assert_eq!(later.copied(5).check().groups[0].most_read_again, Some(1));
}
