use super::history::*;
use crate::Checker;

#[test]
fn lag_is_what_was_read_from_the_source_and_not_yet_from_the_copy() {
    let history = History::new().live(SOURCE, &[0]).at(100).live(COPY, &[0]);
    let history = history.at(500).live(SOURCE, &[0, 1]).at(1500).live(SOURCE, &[0, 1, 2]);
    let history = history.at(2500).live(COPY, &[0, 1]).at(3200).live(COPY, &[0, 1, 2]);
    let flow = &history.finally(&[0, 1, 2], &[0, 1, 2]).check().flows[0];
    let lag: Vec<_> = flow.lag.iter().map(|lag| (lag.records, lag.age_ms)).collect();
    assert_eq!(lag, [(0, 0), (1, 500), (2, 1500), (1, 1500), (0, 0)]);
    assert_eq!(flow.delay.map(|delay| (delay.p50_ms, delay.max_ms)), Some((1700, 2000)));
}

#[test]
fn findings_are_limited_and_counts_are_exact() {
    let source: Vec<u64> = (0..=200).collect();
    let report = History::new().finally(&source, &Vec::from_iter((0..=200).step_by(2))).check();
    assert_eq!((report.findings.len(), report.promises[0].count), (12, 100));
}

#[test]
fn an_hour_at_1000_records_a_second_is_checked() {
    assert_eq!(size_of::<crate::log::Row>(), 24);
    let mut checker = Checker::default();
    let mut feed = |second: i64, event| checker.feed(Entry { at_ms: second as u64 * 1000, event });
    let (source, copy, group) = (SOURCE.topic, COPY.topic, || String::from("g"));
    feed(0, Event::Topic { topic: source, site: Site::A, name: "t".into() });
    feed(0, Event::Topic { topic: copy, site: Site::B, name: "A.t".into() });
    feed(0, Event::Flow { source, copy, claims: Claims::default() });
    feed(0, Event::Group { group: group(), kind: GroupKind::Current });
    for second in 0..3600 {
        let offset = second * 1000;
        let records = rows(offset, &Vec::from_iter((offset as u64..).take(1000)));
        for log in [SOURCE, COPY] {
            feed(second, Event::Read { log, pass: Pass::Live, records: records.clone() });
        }
        feed(second, Event::Commit { group: group(), offsets: vec![(SOURCE, offset)] });
        feed(second, Event::GroupOffset { group: group(), log: COPY, offset: offset / 2 });
    }
    let report = checker.finish(&|_, _| None);
    assert_eq!((report.flows[0].copied, report.groups[0].translations), (3_600_000, 3600));
    assert_eq!(report.findings, []);
}
