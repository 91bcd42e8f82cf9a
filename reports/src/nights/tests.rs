use super::*;

const DAY_MS: i64 = 86_400_000;

fn run(lost: u64, p99_ms: f64) -> NightRun {
    let finding = NightFinding {
        fingerprint: "smoke: lost-write".to_string(),
        count: lost,
        promised: true,
        since_wall_ms: 0,
        ticket: None,
        accepted: None,
    };
    NightRun {
        lost_in_rounds: None,
        omits_earlier_failures: false,
        cell: "smoke".to_string(),
        seed: 1,
        duration_ms: 60_000,
        verdict: if lost > 0 { VerdictKind::Broken } else { VerdictKind::Held },
        because: "because".to_string(),
        objectives: Vec::new(),
        loss: None,
        caveats: Vec::new(),
        report: Some("runs/smoke/1/report.html".to_string()),
        findings: if lost > 0 { vec![finding] } else { Vec::new() },
        resolved: Vec::new(),
        measures: Some(Measures {
            availability: 0.999,
            longest_outage_ms: 300,
            latency_p50_ms: 5.0,
            latency_p99_ms: p99_ms,
            lost,
            all_lost: Count::Known(lost),
            mirror: None,
            is_unoptimised: false,
        }),
        faults: BTreeMap::from([("kill".to_string(), 6), ("stall".to_string(), 1)]),
        changes: Vec::new(),
    }
}

/// Ten nights: a loss in the sixth, a slow cluster in the eighth, and the ninth was killed before a
/// run had ended.
fn ten_nights() -> Nights {
    let mut nights = Nights::empty();
    for number in 1..=10 {
        let started_wall_ms = 1_790_000_000_000 + number * DAY_MS;
        let noise = (number * 7 % 5) as f64;
        let mut run = match number {
            6 => run(12, 50.0 + noise),
            8 => run(0, 150.0),
            _ => run(0, 50.0 + noise),
        };
        nights.compare(&mut run, started_wall_ms);
        nights.nights.push(Night {
            verdict: if number == 9 { VerdictKind::Unknown } else { run.verdict },
            duration_ms: (number != 9).then_some(70_000),
            controls: vec![Control { defect: "x".to_string(), schedules: 3, found: true }],
            runs: if number == 9 { Vec::new() } else { vec![run] },
            running: (number == 9).then(|| "smoke".to_string()),
            ..Night::begun(started_wall_ms)
        });
    }
    nights
}

#[test]
fn a_loss_is_new_once_and_three_clean_runs_do_not_resolve_it() {
    let nights = ten_nights().nights;
    let new: Vec<usize> = nights.iter().map(|night| night.new_findings().count()).collect();
    assert_eq!(new, [0, 0, 0, 0, 0, 1, 0, 0, 0, 0]);
    let resolved = |night: &Night| night.runs.iter().map(|run| run.resolved.len()).sum();
    let resolved: Vec<usize> = nights.iter().map(resolved).collect();
    assert_eq!(resolved, [0; 10]);
}

#[test]
fn only_the_slow_night_is_outside_of_the_noise() {
    let changed = |night: &Night| night.runs.iter().flat_map(|run| run.changes.clone()).collect();
    let changes: Vec<Vec<String>> = ten_nights().nights.iter().map(changed).collect();
    for (number, changes) in (1..).zip(changes) {
        match number {
            8 => assert_eq!(changes, ["p99 latency 150 ms instead of 52 ms"]),
            _ => assert!(changes.is_empty(), "night {number}: {changes:?}"),
        }
    }
}

#[test]
fn a_loss_of_every_night_has_changed_if_it_is_much_larger() {
    let mut nights = Nights::empty();
    for (started_wall_ms, lost) in (1..).zip([90, 120, 100, 80, 110, 130, 5_000]) {
        let mut run = run(lost, 50.0);
        nights.compare(&mut run, started_wall_ms);
        let expected = (lost == 5_000).then_some("lost records 5,000 instead of 105");
        assert_eq!(run.changes, expected.as_slice());
        nights.nights.push(Night { runs: vec![run], ..Night::begun(started_wall_ms) });
    }
}

#[test]
fn an_rpo_or_an_rto_beyond_the_noise_is_a_change() {
    let mut nights = Nights::empty();
    let usual = [(0, 4_000), (3, 4_200), (0, 3_900), (0, 4_000), (0, 4_000), (20, 4_600)];
    for (started_wall_ms, (rpo, rto_ms)) in (1..).zip(usual.into_iter().chain([(900, 30_000)])) {
        let mut run = run(0, 50.0);
        let (rpo_records, consumer_rto_ms) = (Some(rpo), Some(rto_ms));
        run.measures.as_mut().unwrap().mirror =
            Some(MirrorFigures { rpo_records, consumer_rto_ms, ..MirrorFigures::default() });
        nights.compare(&mut run, started_wall_ms);
        assert_eq!(run.changes.is_empty(), rpo < 900);
        nights.nights.push(Night { runs: vec![run], ..Night::begun(started_wall_ms) });
    }
    let (text, page) = (text(&nights), render(&nights));
    for part in ["RPO of 900 records", "records 900 instead of 0", "RTO 30.0 s instead of 4.0 s"] {
        assert!(text.contains(part), "{text}");
    }
    assert!(page.contains("consumer RTO by night") && !page.contains("producer RTO by night"));
}

/// The loss was in the sixth night; three whole ones followed.
#[test]
fn repeated_faults_without_a_loss_bound_its_probability() {
    let bounds = bounds::for_cell(&ten_nights(), "smoke");
    let bounds: Vec<_> =
        bounds.iter().map(|bound| (&*bound.fault, bound.repeated, bound.share())).collect();
    // 1 - 0.05^(1/18) = 0.1533; two stalls exclude almost nothing.
    assert_eq!(bounds, [("kill", 18, "15.40 %".to_string())]);
}

#[test]
fn the_trend_shows_the_noise_and_marks_the_night_outside_of_it() {
    let page = render(&ten_nights());
    assert_eq!(page.matches("class=\"band\"").count(), 4, "none for losses, which are rare");
    let marks = page.split("class=\"marked\"").skip(1);
    let values: Vec<_> =
        marks.filter_map(|mark| mark.split_once("</title>")?.0.rsplit(": ").next()).collect();
    assert_eq!(values, ["12", "150 ms"], "the loss, and the slow night");
}

#[test]
fn a_finding_that_stays_keeps_its_first_night_and_an_unknown_run_resolves_nothing() {
    // The unknown run could not start, or was interrupted.
    for has_measures in [false, true] {
        let mut nights = Nights::empty();
        for (started_wall_ms, lost, verdict) in
            [(1, 5, VerdictKind::Broken), (2, 0, VerdictKind::Unknown), (3, 6, VerdictKind::Broken)]
        {
            let mut run = NightRun { verdict, ..run(lost, 5.0) };
            run.measures = run.measures.filter(|_| has_measures || lost > 0);
            nights.compare(&mut run, started_wall_ms);
            assert!(run.resolved.is_empty());
            nights.nights.push(Night { runs: vec![run], ..Night::begun(started_wall_ms) });
        }
        assert_eq!(nights.nights[2].runs[0].findings[0].since_wall_ms, 1);
    }
}

#[test]
fn the_page_and_the_summary_name_what_needs_attention() {
    let mut nights = ten_nights();
    nights.nights.truncate(6);
    let page = render(&nights);
    for text in [
        "smoke: lost-write",
        "12 lost",
        "runs/smoke/1/report.html",
        "<svg",
        "broken 1 of 6 runs",
        "In 6 nights, 6 of 6 were found",
    ] {
        assert!(page.contains(text), "{text}");
    }
    let summary = markdown(&nights);
    assert!(summary.starts_with("**broken** · "), "{summary}");
    assert!(summary.contains("- **new**: smoke: lost-write (12, a broken promise)"), "{summary}");
    assert!(junit(&nights.nights[5]).contains("<failure"));
    assert!(render(&Nights::empty()).contains("There is no night yet."));
}

#[test]
fn a_killed_night_is_visible() {
    let mut nights = ten_nights();
    let summary = markdown(&nights);
    let date = crate::formatting::date(nights.nights[8].started_wall_ms);
    let line = format!("- the night of {date} did not end: highwater was killed during smoke\n");
    assert!(summary.contains(&line), "{summary}");
    let page = render(&nights);
    assert!(page.contains(" ×</span>") && page.contains("not ended"), "{page}");
    // A run that had ended before does not make it a good night.
    nights.nights[8].runs = vec![run(0, 50.0)];
    assert!(junit(&nights.nights[8]).contains("highwater was killed"));
}

/// Nights that differ as the same cluster does on a busy machine.
#[test]
fn after_a_few_nights_ordinary_noise_is_no_change() {
    let mut nights = Nights::empty();
    for (number, p99_ms) in (1..).zip([50.0, 52.0, 51.0, 54.0, 49.0, 63.0, 58.0]) {
        let mut run = run(0, p99_ms);
        if number % 2 == 0 {
            // A little shorter than the shortest outage that is measured.
            run.measures.as_mut().expect("measures").longest_outage_ms = 0;
        }
        nights.compare(&mut run, number);
        assert!(run.changes.is_empty(), "night {number}: {:?}", run.changes);
        nights.nights.push(Night { runs: vec![run], ..Night::begun(number) });
    }
}

/// Adds a night with this run, and returns its summary.
fn add_night(nights: &mut Nights, mut run: NightRun) -> String {
    let started_wall_ms = nights.nights.len() as i64;
    nights.compare(&mut run, started_wall_ms);
    nights.nights.push(Night {
        duration_ms: Some(1),
        runs: vec![run],
        ..Night::begun(started_wall_ms)
    });
    nights.carry_over();
    markdown(nights)
}

#[test]
fn a_broken_promise_counts_until_its_plan_has_a_new_result() {
    let mut nights = Nights::empty();
    add_night(&mut nights, run(12, 5.0));
    let other = NightRun { cell: "easy".to_string(), ..run(0, 5.0) };
    for run in [other, NightRun { verdict: VerdictKind::Unknown, ..run(0, 5.0) }] {
        let summary = add_night(&mut nights, run);
        assert!(
            nights.open_findings()[0].is_broken() && summary.contains("0 new · 1 open"),
            "{summary}"
        );
        assert!(summary.contains("not tested tonight: smoke: lost-write (12"), "{summary}");
        assert!(junit(nights.nights.last().expect("a night")).contains("<failure"));
        assert!(render(&nights).contains("smoke: lost-write"));
    }
    let summary = add_night(&mut nights, run(0, 5.0));
    assert!(!nights.open_findings()[0].is_broken() && summary.contains("1 open"), "{summary}");
    assert!(summary.contains("not seen tonight (1 of 5 clean runs, seed 1 repeated)"), "{summary}");
}

#[test]
fn a_finding_is_resolved_only_after_its_seed_was_repeated() {
    let mut nights = Nights::empty();
    add_night(&mut nights, NightRun { seed: 7, ..run(12, 5.0) });
    for _ in 0..8 {
        assert!(add_night(&mut nights, run(0, 5.0)).contains("seed 7 not repeated yet"));
    }
    assert_eq!((nights.seed_to_repeat("smoke"), nights.seed_to_repeat("easy")), (Some(7), None));
    let summary = add_night(&mut nights, NightRun { seed: 7, ..run(0, 5.0) });
    assert!(summary.contains("0 open\n- resolved: smoke: lost-write"), "{summary}");
    assert_eq!(nights.seed_to_repeat("smoke"), None);
}

#[test]
fn a_rare_finding_needs_more_clean_runs() {
    for (losses, needed) in
        [(&[1, 1, 1][..], 3), (&[1], 5), (&[1, 0, 0, 0, 1], 8), (&[1, 0, 0, 0, 0, 0, 0, 1], 12)]
    {
        let mut nights = Nights::empty();
        losses.iter().for_each(|lost| drop(add_night(&mut nights, run(*lost, 5.0))));
        let resolved = (1..40).find(|_| add_night(&mut nights, run(0, 5.0)).contains("resolved"));
        assert_eq!(resolved, Some(needed), "{losses:?}");
    }
}

#[test]
fn a_night_that_was_killed_before_its_first_run_does_not_pass_in_ci() {
    assert!(junit(&Night::begun(1)).contains("<error"));
}

#[test]
fn the_summary_names_what_was_not_checked() {
    let run = NightRun { caveats: vec!["not checked: replicas".into()], ..run(0, 5.0) };
    let summary = add_night(&mut Nights::empty(), run);
    assert!(summary.contains("- not checked: replicas"), "{summary}");
}

#[test]
fn a_caveat_of_some_runs_names_them() {
    let mut nights = night_with(VerdictKind::Held, 0, Count::Known(0));
    nights.nights[0].runs[1].caveats.push("not checked: replicas".into());
    let summary = markdown(&nights);
    assert!(summary.contains("- weak: not checked: replicas"), "{summary}");
}

/// One night with a run that held, and with this one.
fn night_with(verdict: VerdictKind, acknowledged: u64, all_lost: Count) -> Nights {
    let held = run(0, 5.0);
    let measures = held.measures.map(|rest| Measures { lost: acknowledged, all_lost, ..rest });
    let faults = BTreeMap::from([("kill".to_string(), 100)]);
    let other = NightRun { cell: "weak".into(), verdict, measures, faults, ..held.clone() };
    let night = Night { verdict, duration_ms: Some(1), runs: vec![held, other], ..Night::begun(1) };
    Nights { nights: vec![night], ..Nights::empty() }
}

#[test]
fn losses_without_a_promise_are_in_every_headline() {
    for (acknowledged, all_lost, records) in [
        (130, Count::Known(130), "130 acknowledged records"),
        (130, Count::AtLeast(130), "at least 130 acknowledged records"),
        (0, Count::Known(706), "706 records sent with acks=0"),
        (130, Count::Known(836), "836 records (130 acknowledged)"),
    ] {
        let nights = night_with(VerdictKind::NotPromised, acknowledged, all_lost);
        let headline = format!("{records} lost in 1 of 2 runs");
        assert!(markdown(&nights).starts_with(&format!("**not promised** · {headline} · ")));
        assert!(text(&nights).starts_with(&format!("NOT PROMISED  {headline}\n")));
        let page = render(&nights);
        assert!(page.contains(&headline) && page.contains("\"verdict not-promised lost\""));
        assert!(!page.contains("30 nights"));
        assert!(bounds::for_cell(&nights, "weak").is_empty());
    }
    let clean = night_with(VerdictKind::NotPromised, 0, Count::Known(0));
    assert!(text(&clean).starts_with("NOT PROMISED  no record lost in 2 runs\n"));
}

#[test]
fn an_unknown_number_of_losses_is_not_zero() {
    for (verdict, all_lost) in
        [(VerdictKind::Unknown, Count::Unknown), (VerdictKind::Broken, Count::Unknown)]
    {
        let nights = night_with(verdict, 0, all_lost);
        assert!(markdown(&nights).contains("losses unknown in 1 of 2 runs"));
        let losses = &trend::for_cell(&nights, "weak").expect("it has measures").charts[0];
        assert_eq!(losses.last, "unknown");
        assert!(!losses.svg.contains("<path"), "{}", losses.svg);
        assert!(bounds::for_cell(&nights, "weak").is_empty());
    }
}

#[test]
fn a_loss_on_either_cluster_or_in_a_copy_counts_in_later_nights() {
    let is_loss = |check| {
        let fingerprint = format!("mirror-failover: {check}");
        NightFinding {
            fingerprint,
            count: 1,
            promised: false,
            since_wall_ms: 0,
            ticket: None,
            accepted: None,
        }
        .is_loss()
    };
    assert!(["lost-write", "cluster-b/lost-write", "lost-copy"].into_iter().all(is_loss));
    assert!(is_loss("durability: lost-write (leader change) [id]"));
    assert!(!is_loss("weaker-copy"));
}

#[test]
fn an_exploration_that_has_not_repeated_a_failure_is_no_clean_run() {
    let mut open = OpenFinding {
        cell: "smoke".into(),
        finding: run(1, 50.0).findings.remove(0),
        seed: 1,
        clean_runs: 0,
        clean_runs_needed: 1,
        is_seed_repeated: false,
    };
    open.count(&NightRun { omits_earlier_failures: true, ..run(0, 50.0) });
    assert!(open.is_broken());
    open.count(&run(0, 50.0));
    assert!(open.is_resolved());
}

#[test]
fn a_trend_counts_the_nights_of_a_build_that_is_not_optimised() {
    let mut nights = night_with(VerdictKind::Held, 0, Count::Known(0));
    assert!(!render(&nights).contains("not optimised"));
    nights.nights[0].runs[0].measures.as_mut().unwrap().is_unoptimised = true;
    assert!(render(&nights).contains("1 with a build of highwater that is not optimised"));
}
