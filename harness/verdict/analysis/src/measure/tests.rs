use super::*;
use model::cluster::{Observation, PartitionState};
use model::fault::{Destroys, FaultState, Role};
use model::history::TopicRef;

const LOG: LogRef = LogRef { topic: TopicRef(0), partition: 0 };

fn at(ms: u64) -> Time {
    Time { mono_ns: ms * 1_000_000, wall_ms: 0 }
}

fn id(sequence: u64) -> RecordId {
    RecordId { session: Session(0), sequence }
}

/// Sends every 10 ms for `seconds`. `answer(intended_ms)` returns latency and outcome.
fn run(
    seconds: u64,
    answer: impl Fn(u64) -> Option<(u64, Outcome)>,
    faults: &[FaultRecord],
) -> Measured {
    let mut events = vec![(at(0), Event::Phase { phase: Phase::Baseline })];
    for sequence in 0..seconds * 100 {
        let ms = sequence * 10;
        events.push((
            at(ms),
            Event::Send { id: id(sequence), log: LOG, intended_mono_ns: ms * 1_000_000 },
        ));
        if let Some((latency, outcome)) = answer(ms) {
            events.push((at(ms + latency), Event::Sent { id: id(sequence), outcome, error: None }));
        }
    }
    if let Some(fault) = faults.first() {
        events.push((at(fault.planned_ms), Event::Phase { phase: Phase::Faults }));
    }
    events.push((at(seconds * 1000), Event::Phase { phase: Phase::Heal }));
    events.sort_by_key(|(time, _)| *time);
    let mut measure = Measure::new(1000);
    events.iter().for_each(|(time, event)| measure.feed(time, event));
    measure.finish(faults, &[])
}

fn ok(latency: u64) -> Option<(u64, Outcome)> {
    Some((latency, Outcome::Ok { offset: None }))
}

pub(crate) fn fault(asked_ms: u64) -> FaultRecord {
    FaultRecord {
        id: 1,
        name: "kill".into(),
        recipe: None,
        role: Role::Leader,
        partition: None,
        nodes: vec![],
        state: FaultState::Cleared,
        destroys: Destroys::Nothing,
        consequences: Vec::new(),
        planned_ms: asked_ms,
        asked_ms: Some(asked_ms),
        confirmed_ms: Some(asked_ms + 5),
        healed_ms: Some(asked_ms + 100),
        cleared_ms: Some(asked_ms + 200),
        for_ms: None,
        evidence: vec![],
        parameters: BTreeMap::new(),
        legs: vec![],
    }
}

#[test]
fn a_run_without_faults_is_fully_available() {
    let measured = run(20, |_| ok(3), &[]);
    assert_eq!(measured.availability.request, 1.0);
    assert_eq!(measured.availability.windowed, 1.0);
    assert_eq!(measured.availability.longest_outage_ms, 0);
    assert!((measured.availability.latency_p50_ms - 3.0).abs() < 0.1);
}

#[test]
fn a_pause_is_one_outage_and_its_late_sends_count() {
    // No acknowledgement between 5,000 and 7,000 ms. Sends of that time are acknowledged at
    // 7,000 ms.
    let measured = run(
        20,
        |ms| if (5000..7000).contains(&ms) { ok(7000 - ms) } else { ok(0) },
        &[fault(5000)],
    );
    assert_eq!(measured.availability.longest_outage_ms, 2000);
    assert_eq!(measured.availability.total_outage_ms, 2000);
    // A hundred sends took longer than a second.
    assert!((measured.availability.request - (1.0 - 100.0 / 2000.0)).abs() < 1e-9);
    let recovery = &measured.recoveries[0];
    assert_eq!((recovery.first_success_ms, recovery.pause_ms), (Some(2000), 2000));
    assert_eq!(recovery.recovery_time_ms, Some(1000));
    assert_eq!(measured.availability.outside_faults, 1.0);
}

#[test]
fn an_outage_that_does_not_end_lasts_until_the_end_of_the_load() {
    let measured = run(20, |ms| if ms < 12_000 { ok(0) } else { None }, &[fault(12_000)]);
    assert_eq!(measured.availability.longest_outage_ms, 8000);
    assert!((measured.availability.request - 0.6).abs() < 1e-9);
    assert_eq!(measured.recoveries[0].recovery_time_ms, None);
}

#[test]
fn failed_and_indeterminate_both_count_against_availability() {
    let measured = run(
        10,
        |ms| if ms % 20 == 0 { Some((1, Outcome::Fail)) } else { Some((1, Outcome::Info)) },
        &[],
    );
    assert_eq!(measured.availability.request, 0.0);
    assert_eq!(measured.availability.windowed, 0.0);
}

#[test]
fn a_recovery_that_was_not_reached_has_a_lower_bound() {
    let second = |at_ms| FaultRecord { id: 2, ..fault(at_ms) };
    let bounds = |faults: &[FaultRecord]| {
        // Sends from 5,000 to 7,500 ms fail.
        let answer = |ms| match (5_000..7_500).contains(&ms) {
            true => Some((1, Outcome::Fail)),
            false => ok(0),
        };
        let recovery = run(20, answer, faults).recoveries.remove(0);
        (recovery.recovery_time_ms, recovery.unrecovered_ms, recovery.next_fault_ms)
    };
    assert_eq!(bounds(&[fault(5_000)]), (Some(3_000), None, None));
    // The last bad second ends at 8,000 ms.
    assert_eq!(bounds(&[fault(5_000), second(12_000)]), (None, Some(3_000), Some(7_000)));
    assert_eq!(bounds(&[fault(5_000), second(7_000)]), (None, Some(2_000), Some(2_000)));
    // All seconds were good, but there were not ten of them.
    assert_eq!(bounds(&[fault(9_000), second(12_000)]), (None, None, Some(3_000)));
    assert_eq!(bounds(&[fault(11_000)]), (None, None, None));
}

#[test]
fn a_pause_is_attributed_to_the_fault_that_caused_it() {
    // The first delayed send is due just before the second fault, long after the end of the first
    // one.
    let answer = |ms| if (10_000..11_000).contains(&ms) { ok(11_000 - ms) } else { ok(0) };
    let second = FaultRecord { id: 2, ..fault(10_005) };
    let measured = run(20, answer, &[fault(5_000), second]);
    let pauses: Vec<u64> = measured.recoveries.iter().map(|r| r.pause_ms).collect();
    assert_eq!(pauses, [0, 995]);
    assert_eq!(measured.recoveries[0].first_success_ms, None);
}

#[test]
fn a_fault_without_detection_has_no_bad_sends() {
    // The second fault delays sends that were due just before it, long after the end of the first
    // one.
    let answer = |ms| if (9_500..11_000).contains(&ms) { ok(13_000 - ms) } else { ok(0) };
    let second = FaultRecord { id: 2, ..fault(10_000) };
    let measured = run(20, answer, &[fault(5_000), second]);
    let [first, second] = measured.recoveries.as_slice() else { panic!("two faults") };
    assert_eq!((first.detection_ms, first.bad_sends), (None, 0));
    assert_eq!((second.detection_ms, second.bad_sends), (Some(0), 100));
}

#[test]
fn bad_sends_of_an_outage_that_outlasts_its_fault_count() {
    // The fault ends after 200 ms, its outage after 4 s. Sends of the last second are acknowledged
    // in time.
    let answer = |ms| if (5_000..9_000).contains(&ms) { ok(9_000 - ms) } else { ok(0) };
    let measured = run(20, answer, &[fault(5_000)]);
    assert_eq!((measured.recoveries[0].pause_ms, measured.recoveries[0].bad_sends), (4_000, 300));
}

#[test]
fn a_load_that_is_slower_than_its_schedule_has_no_results() {
    // All sends were due before the start of the baseline.
    let mut measure = Measure::new(1000);
    let send = |sequence| Event::Send { id: id(sequence), log: LOG, intended_mono_ns: 0 };
    let sent = |sequence| {
        let outcome = Outcome::Ok { offset: None };
        Event::Sent { id: id(sequence), outcome, error: None }
    };
    measure.feed(&at(0), &send(0));
    measure.feed(&at(5_000), &Event::Phase { phase: Phase::Baseline });
    measure.feed(&at(6_000), &send(1));
    measure.feed(&at(7_000), &sent(0));
    measure.feed(&at(60_000), &sent(1));
    measure.feed(&at(60_000), &Event::Phase { phase: Phase::Heal });
    let measured = measure.finish(&[fault(20_000)], &[]);
    assert_eq!(measured.availability.longest_outage_ms, 0);
    assert_eq!(measured.availability.latency_max_ms, 0.0);
    assert_eq!(measured.recoveries[0].recovery_time_ms, None);
}

#[test]
fn sends_that_were_due_during_the_warm_up_are_not_measured() {
    let mut measure = Measure::new(1000);
    let mut send = |at_ms: u64, latency_ms: u64, sequence: u64| {
        let intended_mono_ns = at_ms * 1_000_000;
        measure.feed(&at(at_ms), &Event::Send { id: id(sequence), log: LOG, intended_mono_ns });
        let outcome = Outcome::Ok { offset: None };
        measure
            .feed(&at(at_ms + latency_ms), &Event::Sent { id: id(sequence), outcome, error: None });
        if sequence == 0 {
            measure.feed(&at(at_ms + latency_ms), &Event::Phase { phase: Phase::Baseline });
        }
    };
    send(0, 9_000, 0);
    send(10_000, 3, 1);
    let measured = measure.finish(&[], &[]);
    assert_eq!(measured.availability.request, 1.0);
    assert!(measured.availability.latency_max_ms < 4.0);
}

#[test]
fn the_service_says_what_was_not_measured() {
    let service = |event_ms| {
        let mut measure = Measure::new(1000);
        measure.feed(&at(1_000), &Event::HarnessPaused { for_ms: 7_000 });
        measure.feed(&at(5_000), &Event::Phase { phase: Phase::Baseline });
        measure.feed(&at(6_000), &Event::HarnessPaused { for_ms: 10_000 });
        measure.feed(&at(9_000), &Event::Phase { phase: Phase::Heal });
        let mut event = fault(event_ms);
        event.parameters.insert(model::fault::OBSERVED.into(), "true".into());
        measure.finish(&[event], &[]).service
    };
    assert_eq!(service(7_000).paused_ms, 10_000);
    assert_eq!([2_000, 7_000].map(|at_ms| service(at_ms).has_event_in_warm_up), [true, false]);
}

#[test]
fn the_intended_time_of_the_oldest_open_send_is_known() {
    let mut measure = Measure::new(1000);
    let send = |sequence, ms: u64| Event::Send { id: id(sequence), log: LOG, intended_mono_ns: ms };
    let sent = |sequence| Event::Sent { id: id(sequence), outcome: Outcome::Fail, error: None };
    for (event, oldest) in [
        (send(0, 10), Some(10)),
        (send(1, 20), Some(10)),
        (send(2, 30), Some(10)),
        (sent(1), Some(10)),
        (sent(0), Some(30)),
        (sent(2), None),
    ] {
        measure.feed(&at(0), &event);
        assert_eq!(measure.oldest_open_ns(), oldest);
    }
}

#[test]
fn a_restarted_baseline_discards_earlier_measurements() {
    let mut measure = Measure::new(1000);
    let send = |sequence, ms: u64| Event::Send {
        id: id(sequence),
        log: LOG,
        intended_mono_ns: ms * 1_000_000,
    };
    let sent = |sequence, outcome| Event::Sent { id: id(sequence), outcome, error: None };
    for (ms, event) in [
        (0, Event::Phase { phase: Phase::Baseline }),
        (0, send(0, 0)),
        (1, send(1, 1)),
        (3_000, sent(0, Outcome::Fail)),
        (4_000, Event::Phase { phase: Phase::Baseline }),
        (5_000, sent(1, Outcome::Info)),
        (6_000, send(2, 6_000)),
        (6_003, sent(2, Outcome::Ok { offset: None })),
        (7_000, Event::Phase { phase: Phase::Faults }),
        (8_000, Event::Phase { phase: Phase::Heal }),
    ] {
        measure.feed(&at(ms), &event);
        // Failed and indeterminate sends do not count.
        assert_eq!(measure.in_time_ns(), if ms > 6_002 { 6_000_000_000 } else { 0 }, "{ms}");
    }
    let measured = measure.finish(&[], &[]);
    assert!(measured.has_baseline);
    assert_eq!((measured.availability.baseline, measured.availability.request), (1.0, 1.0));
    assert_eq!(
        measured.series.phases,
        [(Phase::Baseline, 4_000), (Phase::Faults, 7_000), (Phase::Heal, 8_000)]
    );
    assert!(measured.availability.latency_max_ms < 4.0);
}

#[test]
fn sends_that_the_first_fault_interrupted_do_not_count_in_the_baseline() {
    // Sends that are due between 2.9 and 3 s are open when the fault begins, and get their
    // responses long after the deadline.
    let cut = |ms: u64| if (2_900..3_000).contains(&ms) { ok(5_000) } else { ok(3) };
    assert_eq!(run(6, cut, &[fault(3_100)]).availability.baseline, 1.0);
    // When this fault begins, they are already late.
    assert!(run(6, cut, &[fault(4_100)]).availability.baseline < 0.98);
    // Sends that failed before the fault count.
    let refused = |ms: u64| match ms {
        2_900..3_000 => Some((3, Outcome::Fail)),
        _ => ok(3),
    };
    assert!(run(6, refused, &[fault(3_100)]).availability.baseline < 0.98);
    for fault in [fault(500), fault(1_000)] {
        assert!(
            run(1, |_| None, &[fault]).availability.baseline.is_nan(),
            "every send was interrupted"
        );
    }
}

#[test]
fn copies_of_other_records_are_not_measured() {
    let mut measure = Measure::new(1000);
    let send = |sequence| Event::Send { id: id(sequence), log: LOG, intended_mono_ns: 0 };
    let sent = |sequence, outcome| Event::Sent { id: id(sequence), outcome, error: None };
    for (ms, event) in [
        (0, Event::Phase { phase: Phase::Baseline }),
        (0, send(0)),
        (1, sent(0, Outcome::Ok { offset: None })),
        (2, Event::Copied { id: id(1), log: LOG, offset: 0, count: None }),
        (2, send(1)),
        (3, sent(1, Outcome::Fail)),
        (9, Event::Phase { phase: Phase::Heal }),
    ] {
        measure.feed(&at(ms), &event);
    }
    assert_eq!((measure.late_ns(), measure.oldest_open_ns()), (0, None));
    assert_eq!(measure.finish(&[], &[]).availability.request, 1.0);
}

#[test]
fn isrs_may_fill_up_after_the_end_of_the_load_but_not_after_the_next_fault() {
    let seen = |at_ms, isr: &[i32]| {
        Observation::Partition(PartitionState {
            at_ms,
            topic: "queue".to_string(),
            partition: 0,
            leader: 1,
            leader_epoch: 0,
            replicas: vec![1, 2],
            isr: isr.to_vec(),
            elr: Vec::new(),
            offline: Vec::new(),
            recreated_id: None,
        })
    };
    let observations = [seen(1_000, &[1, 2]), seen(6_000, &[1]), seen(60_000, &[1, 2])];
    let isrs = |faults: &[FaultRecord]| -> Vec<(Option<u64>, Option<u64>)> {
        let mut measure = Measure::new(1000);
        measure.feed(&at(0), &Event::Phase { phase: Phase::Baseline });
        measure.feed(&at(20_000), &Event::Phase { phase: Phase::Heal });
        let measured = measure.finish(faults, &observations);
        let recoveries = measured.recoveries.iter();
        recoveries.map(|recovery| (recovery.full_isr_ms, recovery.incomplete_isr_ms)).collect()
    };
    assert_eq!(isrs(&[fault(5_000)]), [(Some(55_000), None)]);
    let second = FaultRecord { id: 2, ..fault(10_000) };
    assert_eq!(isrs(&[fault(5_000), second]), [(None, Some(5_000)), (Some(50_000), None)]);
}

/// One send each 10 ms to the partitions of `topics`, which follow each other, and further events.
fn sends(
    topics: &[(TopicRef, std::ops::Range<u64>)],
    answer: impl Fn(u64) -> Option<u64>,
    more: Vec<(Time, Event)>,
) -> Measured {
    let mut events = vec![(at(0), Event::Phase { phase: Phase::Baseline })];
    for (topic, times) in topics {
        for ms in times.clone().step_by(10) {
            let log = LogRef { topic: *topic, partition: 0 };
            events
                .push((at(ms), Event::Send { id: id(ms), log, intended_mono_ns: ms * 1_000_000 }));
            if let Some(answered_ms) = answer(ms) {
                let outcome = Outcome::Ok { offset: None };
                events.push((at(answered_ms), Event::Sent { id: id(ms), outcome, error: None }));
            }
        }
    }
    events.extend(more);
    events.sort_by_key(|(time, _)| *time);
    let mut measure = Measure::new(1000);
    events.iter().for_each(|(time, event)| measure.feed(time, event));
    measure.finish(&[], &[])
}

#[test]
fn a_deleted_topic_has_no_outage_after_its_deletion() {
    let (old, new) = (TopicRef(0), TopicRef(1));
    let deleted = vec![(at(5_400), Event::TopicDeleted { topic: old })];
    // The old topic stops to acknowledge 400 ms before its deletion, and producers send to it for
    // another two seconds.
    let topics = [(old, 0..7_400), (new, 7_400..60_000)];
    let measured = sends(&topics, |ms| (!(5_000..7_400).contains(&ms)).then_some(ms), deleted);
    assert_eq!(measured.availability.longest_outage_ms, 400);
    assert_eq!(measured.availability.total_outage_ms, 400);
}

#[test]
fn sends_that_a_pause_of_the_harness_delayed_are_not_measured() {
    let paused = |for_ms| vec![(at(5_000), Event::HarnessPaused { for_ms })];
    let topics = [(TopicRef(0), 0..20_000)];
    // The requests of half a second time out, and are sent again two seconds later.
    let answer = |ms| Some(if (4_500..5_000).contains(&ms) { ms + 2_000 } else { ms });
    let measured = sends(&topics, answer, paused(14_000));
    assert_eq!((measured.availability.request, measured.availability.baseline), (1.0, 1.0));
    let measured = sends(&topics, answer, paused(300));
    assert!(measured.availability.baseline < 1.0, "too short to delay a request by two seconds");
    // An outage that begins in the pause, and lasts longer.
    let outage = |ms| Some(if (4_900..15_000).contains(&ms) { 15_000 } else { ms });
    let measured = sends(&topics, outage, paused(14_000));
    assert!(measured.availability.baseline < 0.7, "{}", measured.availability.baseline);
    assert!(measured.availability.longest_outage_ms > 10_000);
}

#[test]
fn sends_that_were_late_before_a_pause_are_measured() {
    let paused = vec![(at(9_000), Event::HarnessPaused { for_ms: 1_500 })];
    let outage = |ms| (!(4_000..10_000).contains(&ms)).then_some(ms);
    let measured = sends(&[(TopicRef(0), 0..20_000)], outage, paused);
    // Of 20 s, those between 4 s and 7.8 s had no response; later ones are excused.
    let request = measured.availability.request;
    assert!((0.7..0.8).contains(&request), "{request}");
}

#[test]
fn the_latency_of_an_objective_counts_sends_without_an_acknowledgement_as_the_slowest() {
    // Of 1,000 sends, so many fail at once, and the next five are slow.
    let p99_ms = |failures: u64| {
        let answer = |ms| match ms / 10 {
            send if send < failures => Some((1, Outcome::Fail)),
            send if send < failures + 5 => ok(200),
            _ => ok(2),
        };
        run(10, answer, &[]).service.latency_p99_ms.map(f64::round)
    };
    assert_eq!([5, 6, 10, 11].map(p99_ms), [Some(2.0), Some(200.0), Some(200.0), None]);
}

#[test]
fn a_backlog_lasts_until_the_sends_of_the_outage_are_acknowledged() {
    // From 7,000 ms on, ten sends are acknowledged in the time of one, until none waits.
    let acknowledged_ms = |ms: u64| if ms < 5_000 { ms } else { ms.max(7_000 + (ms - 5_000) / 10) };
    let gaps = run(20, |ms| ok(acknowledged_ms(ms) - ms), &[]).gaps.writes;
    assert_eq!(
        Vec::from_iter(gaps.iter().map(|gap| (gap.to_ms, gap.drained_ms))),
        [(7_000, 7_199)]
    );
}

#[test]
fn an_outage_that_ends_after_the_load_is_open() {
    let is_open = |to_ms: u64| {
        let answer = |ms| if (7_000..to_ms).contains(&ms) { ok(to_ms - ms) } else { ok(0) };
        let measured = run(10, answer, &[]);
        assert_eq!(measured.gaps.writes[0].is_open, measured.service.has_open_outage);
        measured.service.has_open_outage
    };
    assert_eq!([9_000, 11_000].map(is_open), [false, true]);
}
