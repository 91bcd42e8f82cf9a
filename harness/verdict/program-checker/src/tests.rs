use crate::history::{
    Client, Entry, Event, FoundCopy, Output, OutputKind, Phase, Position, Response, Setup, Write,
};
use crate::observed::Observed;
use crate::report::{Cause, Episode, Kind, Report};
use crate::{Circumstances, check};
use model::program::Delivery;
use model::settings::Acks;
use model::verdict::VerdictKind::{self, Broken, Held, NotPromised, Unknown};

const FAULT_MS: u64 = 5;

/// Four records of one key in an input topic, a fault, and then the events of the test.
#[derive(Clone)]
struct History {
    entries: Vec<Entry>,
    circumstances: Circumstances,
}

fn copy(record: u32, offset: usize) -> FoundCopy {
    let position = Position { partition: 0, offset: offset as i64, index: 0 };
    FoundCopy { record, position, times: 1 }
}

impl History {
    fn new(delivery: Delivery) -> History {
        let outputs = [("out", OutputKind::Topic), ("dead", OutputKind::DeadLetterTopic)];
        let setup = Setup {
            delivery,
            is_ordered: true,
            keys: 1,
            first_id: 100,
            is_input_topic: true,
            outputs: outputs.map(|(name, kind)| Output { name: name.into(), kind }).into(),
            patience_ms: 1_000,
            ..Setup::default()
        };
        let episode =
            Episode { from_ms: FAULT_MS, healed_ms: Some(FAULT_MS), ..Episode::default() };
        let circumstances = Circumstances {
            episodes: vec![episode],
            has_cluster_recovered: true,
            ..Circumstances::default()
        };
        let history = History { entries: Vec::new(), circumstances };
        let history = history.with(Event::Setup(setup)).with(Event::Phase { phase: Phase::Load });
        (0..4).fold(history, |history, record| {
            history.with(Event::Send { record, key: 0 }).with(Event::Sent { record, error: None })
        })
    }

    fn with(mut self, event: Event) -> History {
        self.entries.push(Entry { at_ms: self.entries.len() as u64, event });
        self
    }

    fn produced(self, record: u32, acks: Acks, response: Response) -> History {
        let write = Write { acks, is_transactional: false, response };
        self.with(Event::Produced { output: 0, records: vec![record], write })
    }

    fn committed(self, offset: i64) -> History {
        self.with(Event::Client { client: Client::Committer { group: "g".into() } })
            .with(Event::Committed { partition: 0, offset })
            .with(Event::Offsets { group: "g".into(), offsets: vec![(0, offset)] })
    }

    fn read(self, output: Option<usize>, records: &[u32]) -> History {
        let records = records.iter().enumerate().map(|(offset, record)| copy(*record, offset));
        self.with(Event::Read { output, records: records.collect() })
            .with(Event::ReadToEnd { output })
    }

    fn ending(self, input: &[u32], output: &[u32], dead_letters: &[u32]) -> History {
        let history = self.with(Event::Arrived { output: 0, records: output.into() });
        history
            .with(Event::Drained)
            .read(None, input)
            .read(Some(0), output)
            .read(Some(1), dead_letters)
    }

    fn finally(self, output: &[u32]) -> Report {
        self.ending(&[0, 1, 2, 3], output, &[]).check()
    }

    /// Changes what the final read of the output has found.
    fn with_copies(mut self, change: impl Fn(&mut Vec<FoundCopy>)) -> History {
        for entry in &mut self.entries {
            if let Event::Read { output: Some(0), records } = &mut entry.event {
                change(records);
            }
        }
        self
    }

    fn observed(&self) -> Observed {
        let mut observed = Observed::default();
        for entry in &self.entries {
            let line = serde_json::to_string(entry).unwrap();
            observed.add(serde_json::from_str(&line).unwrap());
        }
        observed
    }

    fn check(&self) -> Report {
        check(&self.observed(), &self.circumstances)
    }
}

fn verdict(report: &Report) -> VerdictKind {
    VerdictKind::worst(report.promises.iter().map(|promise| promise.verdict))
}

#[test]
fn each_promise_forbids_its_anomalies() {
    use Delivery::{AtLeastOnce, AtMostOnce, ExactlyOnce};
    for (output, expected) in [
        (&[0, 1, 2, 3][..], [Held, Held, Held]),
        (&[0, 2, 3], [Broken, Broken, Held]),
        (&[0, 1, 2, 1, 2, 3], [Held, Broken, Broken]),
        (&[0, 2, 1, 3], [Broken, Broken, Broken]),
        (&[0, 1], [Broken, Broken, Broken]),
    ] {
        let actual = [AtLeastOnce, ExactlyOnce, AtMostOnce]
            .map(|delivery| verdict(&History::new(delivery).finally(output)));
        assert_eq!(actual, expected, "{output:?}");
    }
}

#[test]
fn a_record_is_lost_only_if_the_program_has_moved_past_it() {
    let kinds = |report: Report| [Kind::Lost, Kind::Stuck].map(|kind| report.count(kind));
    let history = History::new(Delivery::AtLeastOnce);
    assert_eq!(kinds(history.clone().finally(&[0, 2])), [1, 1]);
    assert_eq!(kinds(history.clone().committed(4).finally(&[0, 2])), [2, 0]);
    // A restart would process it again.
    assert_eq!(kinds(history.committed(1).finally(&[0, 2, 3])), [0, 1]);
}

#[test]
fn the_proxy_shows_where_a_record_was_lost() {
    let refused = || Response::Error("NOT_ENOUGH_REPLICAS".into());
    let history = || History::new(Delivery::AtLeastOnce);
    for (history, cause) in [
        (history(), Cause::NotSent),
        (history().produced(1, Acks::None, Response::Missing), Cause::Unacknowledged),
        (
            history().produced(1, Acks::All, refused()),
            Cause::NotRetried { error: Some("NOT_ENOUGH_REPLICAS".into()) },
        ),
        (
            history().produced(1, Acks::All, refused()).with(Event::Stopped { status: "9".into() }),
            Cause::Interrupted { status: "9".into() },
        ),
        (
            history().produced(1, Acks::Leader, Response::Acknowledged),
            Cause::LostAfterAcknowledgement { acks: Acks::Leader },
        ),
    ] {
        let report = history.finally(&[0, 2, 3]);
        let [finding] = &report.findings[..] else { panic!("{report:?}") };
        assert_eq!((&finding.cause, &finding.ids[..]), (&Some(cause), &[101][..]));
        assert_eq!((finding.verdict, report.faults[0].lost), (Broken, 1));
    }
}

#[test]
fn a_commit_is_early_only_before_the_acknowledgement() {
    let early = |history: History| history.finally(&[0, 2, 3]).findings[0].committed_early;
    let acknowledged = |history: History| history.produced(1, Acks::Leader, Response::Acknowledged);
    let history = History::new(Delivery::AtLeastOnce);
    assert_eq!(early(acknowledged(history.clone().committed(4))), 1);
    assert_eq!(early(acknowledged(history).committed(4)), 0);
}

#[test]
fn the_program_is_not_blamed_for_its_input_or_its_dead_letters() {
    let history = History::new(Delivery::ExactlyOnce);
    let repeated = history.clone().ending(&[0, 1, 1, 2, 3], &[0, 1, 1, 2, 3], &[]);
    assert_eq!(verdict(&repeated.check()), Held);
    let report = history.clone().ending(&[0, 1, 2, 3], &[0, 2, 3], &[1]).check();
    assert_eq!((verdict(&report), report.dead_lettered), (Held, 1));

    let mut lost = history.ending(&[0, 2, 3], &[0, 2, 3], &[]);
    assert_eq!(lost.check().findings[0].cause, Some(Cause::InputLost));
    lost.circumstances.may_lose_input = Some("a disk was wiped".into());
    assert_eq!(verdict(&lost.check()), NotPromised);
}

#[test]
fn without_any_event_of_its_end_a_history_is_unknown() {
    for output in [&[0, 1, 2, 3][..], &[0, 2, 3]] {
        let whole = History::new(Delivery::ExactlyOnce).ending(&[0, 1, 2, 3], output, &[]);
        for (index, entry) in whole.entries.iter().enumerate() {
            if matches!(entry.event, Event::Drained | Event::ReadToEnd { .. }) {
                let mut part = whole.clone();
                part.entries.remove(index);
                assert_eq!(verdict(&part.check()), Unknown, "{entry:?}");
            }
        }
    }
    assert_eq!(verdict(&check(&Observed::default(), &Circumstances::default())), Unknown);
}

#[test]
fn a_program_is_not_stuck_on_a_cluster_that_has_not_recovered() {
    let mut history = History::new(Delivery::AtLeastOnce).ending(&[0, 1, 2, 3], &[0, 1], &[]);
    history.circumstances.has_cluster_recovered = false;
    assert_eq!(verdict(&history.check()), Unknown);
}

#[test]
fn only_earlier_records_are_progress() {
    let mut history = History::new(Delivery::AtLeastOnce);
    for (at_ms, record) in [(500, 0), (900, 3)] {
        let event = Event::Arrived { output: 0, records: vec![record] };
        history.entries.push(Entry { at_ms, event });
    }
    let observed = history.observed();
    assert!(!observed.is_idle(FAULT_MS, 1_499) && observed.is_idle(FAULT_MS, 1_500));
    assert_eq!((observed.resumed_ms(501), observed.resumed_ms(901)), (Some(900), None));
}

#[test]
fn a_gap_is_open_until_it_is_filled_or_committed_or_old() {
    let arrived = |history: History, record| {
        history.with(Event::Arrived { output: 0, records: vec![record] })
    };
    let is_open =
        |history: History, now_ms| history.observed().may_commit_past_gap(FAULT_MS, now_ms);
    let gap = arrived(History::new(Delivery::AtLeastOnce), 1);
    assert!(is_open(gap.clone(), 1_000));
    assert!(!is_open(gap.clone(), 2_000));
    assert!(!is_open(gap.clone().committed(2), 1_000));
    assert!(!is_open(arrived(gap, 0), 1_000));
}

const ALL: &[u32] = &[0, 1, 2, 3];

#[test]
fn a_batch_hides_neither_its_order_nor_a_duplicate() {
    let history = || History::new(Delivery::ExactlyOnce);
    let in_one_record = |copies: &mut Vec<FoundCopy>| {
        for (index, copy) in (0..).zip(copies) {
            (copy.position.offset, copy.position.index, copy.times) = (0, index, 2);
        }
    };
    let batch = |output| history().ending(ALL, output, &[]).with_copies(in_one_record);
    assert_eq!(verdict(&batch(ALL).check()), Held);
    assert_eq!(batch(&[0, 2, 1, 3]).check().count(Kind::Reordered), 1);
    assert_eq!(verdict(&batch(ALL).with_copies(|copies| copies[1].times = 4).check()), Unknown);
}

#[test]
fn a_dead_letter_that_was_also_delivered_is_a_duplicate() {
    let history = History::new(Delivery::ExactlyOnce);
    for (output, dead_letters) in [(ALL, &[1][..]), (&[0, 2, 3], &[1, 1])] {
        let report = history.clone().ending(ALL, output, dead_letters).check();
        assert_eq!((verdict(&report), report.count(Kind::Duplicate)), (Broken, 1));
    }
}

#[test]
fn a_program_that_writes_only_dead_letters_is_stuck() {
    let history = History::new(Delivery::AtLeastOnce);
    let history = history.with(Event::Arrived { output: 1, records: ALL.into() });
    let report = history.ending(ALL, &[], ALL).check();
    assert_eq!((report.findings[0].kind, report.faults[0].resume_ms), (Kind::Stuck, None));
}

#[test]
fn a_program_that_resumes_and_then_stops_is_stuck_even_if_it_may_lose_records() {
    let history = History::new(Delivery::AtMostOnce)
        .committed(4)
        .with(Event::Arrived { output: 0, records: vec![0] })
        .with(Event::Phase { phase: Phase::Probing });
    assert_eq!(verdict(&history.clone().finally(&[0])), Broken);
    assert_eq!(verdict(&history.finally(&[0, 3])), Held);
}

#[test]
fn a_sink_that_is_empty_after_the_shutdown_was_not_read() {
    let mut history = History::new(Delivery::AtLeastOnce).ending(ALL, ALL, &[]);
    let Event::Setup(setup) = &mut history.entries[0].event else { panic!("no setup") };
    setup.outputs[0].kind = OutputKind::Sink;
    assert_eq!(verdict(&history.clone().with_copies(Vec::clear).check()), Unknown);
    assert_eq!(verdict(&history.with_copies(|copies| copies.truncate(1)).check()), Broken);
}

#[test]
fn a_record_needs_as_many_copies_as_those_of_the_baseline() {
    let mut history = History::new(Delivery::AtLeastOnce);
    history.entries[1].event = Event::Phase { phase: Phase::Baseline };
    let history = history
        .with(Event::Arrived { output: 0, records: vec![0, 0, 1, 1, 2] })
        .with(Event::Phase { phase: Phase::Load });
    let whole = history.clone().finally(&[0, 0, 1, 1, 2, 2, 3, 3]);
    assert_eq!((verdict(&whole), whole.count(Kind::Duplicate)), (Held, 0));
    assert_eq!(verdict(&history.finally(&[0, 0, 1, 1, 2, 3, 3])), Unknown);
}

#[test]
fn a_record_that_need_not_arrive_must_not_be_repeated() {
    let history = History::new(Delivery::ExactlyOnce)
        .with(Event::Phase { phase: Phase::Probing })
        .with(Event::Send { record: 4, key: 0 });
    assert_eq!(verdict(&history.clone().finally(ALL)), Held);
    assert_eq!(verdict(&history.finally(&[0, 1, 2, 3, 4, 4])), Broken);
}

#[test]
fn a_program_catches_up_only_while_it_delivers_old_records() {
    let is_catching_up = |at_ms, now_ms| {
        let mut history = History::new(Delivery::AtLeastOnce);
        history
            .entries
            .push(Entry { at_ms, event: Event::Arrived { output: 0, records: vec![0] } });
        history.observed().is_catching_up(now_ms)
    };
    assert!(is_catching_up(20_000, 21_000));
    assert!(!is_catching_up(20_000, 30_000) && !is_catching_up(1_000, 2_000));
}
