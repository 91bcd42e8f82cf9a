use super::history::*;

#[test]
fn a_copy_of_a_copy_is_a_loop_and_one_of_the_other_clusters_topic_is_not() {
    let with = |name: &str| {
        let listed = Event::Listed { site: Site::A, topics: vec![name.into()] };
        History::new().finally(&[0], &[0]).with(listed)
    };
    with("B.A.t").finds(&[(Kind::Loop, 1, Broken)]);
    with("B.t").finds(&[]);
}

#[test]
fn with_identical_names_circulating_records_are_a_loop_and_retries_are_not() {
    let with = |log| History::named("t", Claims::default()).finally(log, log);
    with(&[0, 1, 0, 1, 0, 1, 2]).finds(&[(Kind::Loop, 2, Broken)]);
    with(&[0, 1, 1, 1, 2]).finds(&[]);
}

#[test]
fn settings_arrive_unless_they_are_excluded_or_defaults() {
    let with = |source| {
        let history = History::claiming(|claims| claims.settings = true).finally(&[0], &[0]);
        history.set(SOURCE, source).set(COPY, settings(&[("retention.ms", "1")]))
    };
    let longer = settings(&[("retention.ms", "2")]);
    with(longer.clone()).finds(&[(Kind::Setting, 1, Broken)]);
    with(longer.clone()).settled(false).finds(&[(Kind::Setting, 1, Unknown)]);
    with(Settings { partitions: 2, ..settings(&[]) }).finds(&[(Kind::Setting, 1, Broken)]);
    with(Settings { overridden: Vec::new(), ..longer }).finds(&[]);
    with(settings(&[("retention.ms", "1"), ("message.timestamp.type", "CreateTime")])).finds(&[]);
}

#[test]
fn a_weaker_copy_is_reported_and_a_stronger_one_is_not() {
    let settings_with = |replication_factor, min_isr, unclean| Settings {
        replication_factor,
        ..settings(&[("min.insync.replicas", min_isr), ("unclean.leader.election.enable", unclean)])
    };
    let with =
        |source, copy| History::new().finally(&[0], &[0]).set(SOURCE, source).set(COPY, copy);
    with(settings_with(3, "2", "false"), settings_with(2, "1", "true")).finds(&[(
        Kind::WeakerCopy,
        3,
        NotPromised,
    )]);
    with(settings_with(2, "1", "true"), settings_with(3, "2", "false")).finds(&[]);
}

#[test]
fn acls_arrive_without_the_permission_to_write() {
    let acls = |log: LogRef, acls: &[(&str, bool)]| {
        let acls = acls.iter().map(|&(operation, allow)| Acl {
            principal: "User:a".into(),
            host: "*".into(),
            operation: operation.into(),
            allow,
        });
        Event::Acls { topic: log.topic, acls: acls.collect() }
    };
    let history = History::claiming(|claims| claims.acls = true).finally(&[0], &[0]);
    let history = history.with(acls(SOURCE, &[("ALL", true), ("WRITE", true), ("ALL", false)]));
    assert_eq!(history.verdict("mirror-acls"), None);
    let with = |copy| history.clone().with(acls(COPY, copy));
    assert_eq!(with(&[("READ", true), ("ALL", false)]).verdict("mirror-acls"), Some(Held));
    with(&[("READ", true)]).finds(&[(Kind::Acl, 1, Broken)]);
    with(&[("READ", true), ("ALL", false), ("WRITE", true)]).finds(&[(Kind::Acl, 1, Broken)]);
}

#[test]
fn acls_need_no_topic() {
    let (source, copy) = (TopicRef(2), TopicRef(3));
    let history = History::claiming(|claims| claims.settings = true)
        .with(Event::Topic { topic: source, site: Site::A, name: "n".into() })
        .with(Event::Topic { topic: copy, site: Site::B, name: "A.n".into() })
        .with(Event::Flow { source, copy, claims: Claims { acls: true, ..Claims::default() } });
    let report = history.finally(&[0], &[0]).check();
    assert_eq!((report.verdict(), report.flows.len(), report.not_checked.len()), (Held, 1, 1));
}

#[test]
fn settings_that_were_not_described_at_the_end_are_unknown() {
    let history = History::claiming(|claims| claims.settings = true).finally(&[0], &[0]);
    assert_eq!(history.verdict("mirror-settings"), Some(Held));
    let history = history.with(Event::SettingsUnread { why: "timed out".into() });
    assert_eq!(history.verdict("mirror-settings"), Some(Unknown));
}

#[test]
fn synced_offsets_do_not_stand_for_checkpoints_that_were_not_read() {
    let group = || "g".to_string();
    let history = History::new()
        .with(Event::Group { group: group(), kind: crate::history::GroupKind::Current })
        .with(Event::Commit { group: group(), offsets: vec![(SOURCE, 1)] })
        .with(Event::GroupOffset { group: group(), log: COPY, offset: 1 })
        .finally(&[0], &[0]);
    assert_eq!(history.verdict("mirror-translation"), Some(Held));
    let history = history.with(Event::CheckpointsUnread { why: "not authorized".into() });
    assert_eq!(history.verdict("mirror-translation"), Some(Unknown));
}

#[test]
fn a_mirror_that_needed_a_restart_has_not_caught_up_by_itself() {
    let history = History::new().with(Event::Restarted { why: "a task failed".into() });
    assert_eq!(history.finally(&[0], &[0]).verdict("mirror-catch-up"), Some(NotPromised));
}
