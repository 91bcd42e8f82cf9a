//! The page and the texts of a comparison.

use super::{HOSTILE, SMALL, facts, structure};
use highwater_reports::compare::year::{
    Assumptions, Bounds, Course, End, Failure, FailureCost, Figure, SettingYear, SloResult, Year,
};
use highwater_reports::compare::{
    Cell, Column, Comparison, Cost, LoadStep, Outcome, SCHEMA, Setting, Trial, markdown, render,
    text,
};
use highwater_reports::count::Count;
use highwater_reports::facts::MirrorFigures;
use model::outage_incident::{GoverningSetting, OutagePhase, PhaseKind, Place};
use model::premise::Basis;
use model::verdict::VerdictKind::{self, Broken, Held, NotPromised, Unknown};

fn cell(verdict: VerdictKind, outcome: Outcome, lost: [Count; 3], because: &str) -> Cell {
    let trial = |lost: Count| Trial {
        verdict,
        because: because.to_string(),
        outcome,
        reported: 90_000,
        lost,
        duplicates: Count::Known(0),
        outage_ms: (verdict != Unknown).then_some(1_200 + lost.lower_bound()),
        read_outage_ms: Some(8_400),
        mirror: None,
        program: None,
        longest_phase: None,
        metadata_outage_ms: Some(0),
        course: Some(Course {
            records_per_s: 100.0,
            fault_ms: 84_000,
            longest_fault_ms: 85_000,
            downtime_ms: 1_200,
            outage_end: End::WithFailover,
            loss_end: if lost.lower_bound() > 1_200 { End::Persistent } else { End::Independent },
            needed_operator: false,
        }),
        report: "cells/a/report.html".to_string(),
    };
    Cell { trials: lost.map(trial).to_vec(), missing: None }
}

fn year(words: &str) -> Year {
    let (name, column, per_year) = (words.into(), words.into(), Bounds::between(2.0, 6.0));
    let assumptions = Assumptions {
        records_per_s: 5_000,
        slo_percent: Some(99.999),
        operator_s: None,
        failures: vec![Failure { name, column, per_year, lasts_s: None }],
    };
    let (downtime_s, lost) = (Figure::AtLeast(Bounds::between(300.0, 900.0)), Figure::Unknown);
    let failures = vec![FailureCost { downtime_s, lost, remarks: vec![words.into()] }];
    let slo = Some(SloResult::Unknown);
    let settings = vec![SettingYear { downtime_s, nines: None, lost, slo, failures }; 6];
    Year { assumptions, settings, notes: vec![words.into()] }
}

/// Six settings and four columns, with every kind of cell except a broken one. The last setting is
/// recommended.
pub fn comparison(words: &str) -> Comparison {
    let (none, some) = ([Count::Known(0); 3], [1_100, 12_400, 1_234].map(Count::Known));
    let kinds = [
        cell(NotPromised, Outcome::TailLost, some, words),
        cell(NotPromised, Outcome::NeedsOperator, some, words),
        cell(NotPromised, Outcome::NoLoss, none, words),
        cell(Unknown, Outcome::Unknown, [Count::Known(0), Count::Unknown, Count::Known(0)], words),
        Cell { trials: Vec::new(), missing: Some(words.to_string()) },
        cell(Held, Outcome::NoLoss, none, words),
    ];
    let samples = |least: f64| [least, least * 1.1, least * 1.2].into_iter().collect();
    let step = |rate_per_s, is_sustained| LoadStep {
        rate_per_s,
        latency_p50_ms: samples(9.0),
        latency_p99_ms: samples(150.0),
        is_sustained,
        is_machine_busy: Some(false),
    };
    let setting = |(number, cell): (u8, Cell)| Setting {
        label: format!("acks={words} min_insync_replicas={number}"),
        properties: [("producer".into(), [("acks".into(), words.into())].into())].into(),
        replication_factor: Some(3),
        is_present: false,
        cost: Cost {
            latency_p50_ms: samples(number.into()),
            latency_p99_ms: samples(20.0),
            throughput_per_s: samples(1e5 - f64::from(number)),
            rate_per_s: Some(60),
            steps: vec![step(50_000, true), step(200_000, false)],
            round_trip_ms: Some(2.3),
            missing: None,
        },
        cells: vec![cell; 4],
    };
    Comparison {
        schema: SCHEMA.to_string(),
        info: facts(SMALL, words).info,
        trials: 3,
        columns: vec![
            Column {
                name: words.to_string(),
                about: words.to_string(),
                steps: vec![words.to_string()],
                delay_ms: Some(100)
            };
            4
        ],
        settings: (1..).zip(kinds).map(setting).collect(),
        recommended: Some(5),
        year: Some(year(words)),
        has_short_timeouts: false,
        has_bundled_brokers: false,
        was_overloaded: false,
        method: vec![words.to_string()],
        warnings: vec![words.to_string()],
    }
}

#[test]
fn hostile_text_is_escaped() {
    let plain = render(&comparison("x"));
    assert_eq!(structure(&render(&comparison(HOSTILE))), structure(&plain));
    assert!(plain.contains("Content-Security-Policy"));
    for word in ["http://", "https://", "<script", "<link", " src=", "url("] {
        assert!(!plain.contains(word), "the page holds {word}");
    }
    assert!(plain.contains("href=\"cells/a/report.html\""), "each cell links to its run");
    assert_eq!(plain, render(&comparison("x")));
}

#[test]
fn an_empty_comparison_is_rendered() {
    let empty =
        Comparison { settings: Vec::new(), recommended: None, year: None, ..comparison("") };
    for output in [render(&empty), text(&empty), markdown(&empty)] {
        assert!(output.contains("No setting can be recommended") && !output.contains("NaN"));
    }
}

#[test]
fn the_tables_fit_a_terminal_and_show_no_unknown_count_as_zero() {
    let text = text(&comparison("all"));
    let (tables, answer) = text.split_once("Use acks=all").expect("a recommendation");
    assert!(tables.lines().all(|line| line.chars().count() <= 100), "{tables}");
    for row in [
        "=1  1,234 (1,100–12,400)",
        "=3  0 not promised",
        "=4  ? unknown",
        "=5  not run",
        "=6  0 held",
    ] {
        assert!(tables.contains(row), "{row} is not in\n{tables}");
    }
    assert!(
        answer
            .contains("6.6 ms, against 1.1 ms with setting A; no setting has a better throughput"),
        "{answer}"
    );
}

#[test]
fn one_trial_decides_against_a_cell() {
    for verdict in [NotPromised, Unknown, Broken] {
        let mut comparison = comparison("all");
        comparison.settings[5].cells[0].trials[1].verdict = verdict;
        assert_eq!(comparison.settings[5].cells[0].verdict(), Some(verdict));
        assert!(!render(&comparison).contains("advice held"));
    }
}

#[test]
fn a_property_explains_a_loss_only_if_a_setting_without_it_held() {
    let mut comparison = comparison("1");
    let why = "acks=1 waits for no follower";
    assert!(!text(&comparison).contains(why));
    comparison.settings[5].properties.clear();
    assert!(text(&comparison).contains(why));
    comparison.settings.pop();
    assert!(!text(&comparison).contains(why));
}

#[test]
fn a_recommendation_hides_neither_duplicates_nor_that_it_cannot_spare_a_broker() {
    let mut comparison = comparison("all");
    let setting = &mut comparison.settings[5];
    setting.properties.insert("topic".into(), [("min.insync.replicas".into(), "3".into())].into());
    setting.cells[0].trials[0].duplicates = Count::Known(5);
    for output in [text(&comparison), render(&comparison)] {
        assert!(
            output.contains("held, duplicates")
                && output.contains("no write while one replica is down")
        );
    }
}

#[test]
fn every_format_has_the_year_with_its_assumptions_and_marks_what_is_unknown() {
    let comparison = comparison("all");
    for output in [text(&comparison), markdown(&comparison), render(&comparison)] {
        for part in ["≥10 min", "(5 min–?)", "≤4.7", "all: 2 to 6 a year", "allows 5.26 min"]
        {
            assert!(output.contains(part), "{part} is not in\n{output}");
        }
    }
}

#[test]
fn a_comparison_that_ended_early_names_the_trials_that_it_has() {
    let mut stopped = comparison("all");
    assert!(text(&stopped).contains("the median and the range of 3 trials."));
    stopped.settings[0].cells[0].trials.truncate(2);
    assert!(text(&stopped).contains("the range of 2 to 3 trials; 3 were planned."));
    let cells = stopped.settings.iter_mut().flat_map(|setting| &mut setting.cells);
    cells.for_each(|cell| cell.trials.truncate(1));
    for report in [text(&stopped), render(&stopped)] {
        assert!(report.contains("is that of 1 trial; 3 were planned."));
    }
}

#[test]
fn the_figures_of_a_mirror_replace_the_cost_without_faults() {
    let mut mirrored = comparison("all");
    for (rpo, setting) in (1..).zip(&mut mirrored.settings) {
        let figures = MirrorFigures { rpo_records: Some(rpo * 10), ..MirrorFigures::default() };
        setting.cells[0].trials.iter_mut().for_each(|trial| trial.mirror = Some(figures));
    }
    for report in [text(&mirrored), render(&mirrored), markdown(&mirrored)] {
        assert!(report.contains("RPO in records") && !report.contains("RTO"), "{report}");
        assert!(!report.contains("k/s") && !report.contains("It lost none"), "{report}");
    }
    assert!(text(&mirrored).contains("Its cost: RPO in records 60, against 10 with setting A."));
}

#[test]
fn every_format_has_the_lost_seconds_their_end_and_what_provoked_them() {
    let comparison = comparison("all");
    for output in [text(&comparison), markdown(&comparison), render(&comparison)] {
        for part in ["12 s", "84 s", "loss: whole fault in 2 of 3", "by 100 ms", "is 2.3 ms"] {
            assert!(output.contains(part), "{part} is not in\n{output}");
        }
    }
}

#[test]
fn a_rate_that_the_machine_or_the_user_has_limited_is_not_that_of_the_setting() {
    let mut comparison = comparison("all");
    comparison.settings[..2]
        .iter_mut()
        .for_each(|row| row.cost.throughput_per_s = Default::default());
    comparison.settings[0].cost.steps[1].is_machine_busy = Some(true);
    comparison.settings[1].cost.steps.pop();
    for output in [text(&comparison), markdown(&comparison), render(&comparison)] {
        assert_eq!(output.matches("CPU-bound").count(), 2, "the cell and its explanation");
        assert!(output.contains("≥50k/s") && !output.contains("better throughput"), "{output}");
    }
}

#[test]
fn a_loss_in_one_of_three_trials_is_not_shown_as_none() {
    let mut comparison = comparison("all");
    let rare = cell(NotPromised, Outcome::TailLost, [0, 7, 0].map(Count::Known), "");
    comparison.settings[0].cells[0] = rare;
    assert!(render(&comparison).contains("<b>0–7 lost</b>"));
    assert!(markdown(&comparison).contains("**0–7 records lost**"));
}

/// Gives the recommended setting an outage in this column, in which it waits for the former leader.
fn wait_for_former_leader(comparison: &mut Comparison, column: usize, outage_ms: u64) {
    let setting = GoverningSetting {
        place: Place::Producer,
        name: "socket.timeout.ms".into(),
        value: "60000".into(),
        basis: Basis::LibraryDefault,
    };
    let trial = &mut comparison.settings[5].cells[column].trials[0];
    trial.outage_ms = Some(outage_ms);
    trial.longest_phase = Some(OutagePhase {
        kind: PhaseKind::RequestTimeout,
        from_ms: 9_000,
        to_ms: outage_ms,
        setting: Some(setting),
    });
}

#[test]
fn the_recommendation_names_a_value_that_shortens_its_longest_outage() {
    let mut comparison = comparison("all");
    assert!(!text(&comparison).contains("Try "));
    wait_for_former_leader(&mut comparison, 1, 61_000);
    let advice = format!("Try socket.timeout.ms=10000 for {}.", comparison.columns[1].name);
    for output in [text(&comparison), render(&comparison)] {
        assert!(output.contains(&advice), "{output}");
    }
}

#[test]
fn the_recommendation_names_all_faults_whose_outages_are_about_the_longest() {
    let mut comparison = comparison("all");
    let outages = [("kill", 30_000), ("stall", 60_400), ("split", 61_000)];
    for (column, (name, outage_ms)) in outages.into_iter().enumerate() {
        comparison.columns[column].name = name.into();
        wait_for_former_leader(&mut comparison, column, outage_ms);
    }
    let page = render(&comparison);
    assert!(page.contains("stop for 61 s in stall and split (because of the producer"), "{page}");
    assert!(page.contains("Try socket.timeout.ms=10000 for stall, split."), "{page}");
}

#[test]
fn a_column_whose_faults_differ_in_length_has_their_range() {
    let mut comparison = comparison("all");
    assert!(text(&comparison).contains(", for 84 s"));
    let cells = comparison.settings.iter_mut().flat_map(|setting| &mut setting.cells);
    let courses = cells.flat_map(|cell| &mut cell.trials).flat_map(|trial| &mut trial.course);
    courses.for_each(|course| course.fault_ms = 15_000);
    for output in [text(&comparison), markdown(&comparison), render(&comparison)] {
        assert!(output.contains("15–85 s"), "{output}");
    }
}

#[test]
fn a_recommendation_from_one_trial_says_that_outages_did_not_decide_it() {
    let mut comparison = comparison("all");
    comparison.settings[4].cells = comparison.settings[5].cells.clone();
    assert!(!text(&comparison).contains("were not compared"));
    let cells = comparison.settings.iter_mut().flat_map(|setting| &mut setting.cells);
    cells.for_each(|cell| cell.trials.truncate(1));
    assert!(text(&comparison).contains("were not compared: that needs 3 trials."));
}

#[test]
fn the_latency_of_bundled_brokers_is_not_passed_off_as_kafkas() {
    let mut comparison = comparison("all");
    let caveat = "On Apache Kafka, acks=all";
    assert!(!render(&comparison).contains(caveat));
    comparison.has_bundled_brokers = true;
    for output in [render(&comparison), text(&comparison), markdown(&comparison)] {
        assert!(output.contains(caveat), "{output}");
    }
}
