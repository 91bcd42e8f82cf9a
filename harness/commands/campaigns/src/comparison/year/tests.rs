//! The rules of the estimate, on trials with round numbers.

use super::*;
use reports::compare::year::{Bounds, Course, End};
use reports::compare::{Outcome, Trial};
use reports::count::Count;

const CRASHES: &str = "failures.crashes = { per_year = 10 }";
const LONG_CRASHES: &str = "failures.crashes = { per_year = 10, lasts = '104s' }";

/// Three trials at 100 records/s, in which a fault of 4 s caused 1, 2 and 6 s of downtime. The
/// assumptions have ten times that rate.
fn year(lines: &str, change: impl FnOnce(&mut Vec<Trial>)) -> SettingYear {
    let trial = |downtime_ms| Trial {
        verdict: VerdictKind::Held,
        because: String::new(),
        outcome: Outcome::NoLoss,
        reported: 1_000,
        lost: Count::Known(0),
        duplicates: Count::Known(0),
        outage_ms: Some(downtime_ms),
        read_outage_ms: None,
        mirror: None,
        program: None,
        longest_phase: None,
        metadata_outage_ms: None,
        course: Some(Course {
            records_per_s: 100.0,
            fault_ms: 4_000,
            longest_fault_ms: 4_000,
            downtime_ms,
            outage_end: End::Independent,
            loss_end: End::Independent,
            needed_operator: false,
        }),
        report: String::new(),
    };
    let mut trials = [1_000, 2_000, 6_000].map(trial).to_vec();
    change(&mut trials);
    let setting = Setting { cells: vec![Cell { trials, missing: None }], ..Setting::default() };
    let columns = [Column { name: "broker-kill".into(), ..Column::default() }];
    let assumptions = assumptions::parse(&format!("rate = '1000/s'\nslo = '99.999 %'\n{lines}"));
    setting_year(&setting, &columns, &assumptions.expect("valid"))
}

fn courses(change: impl Fn(&mut Course)) -> impl FnOnce(&mut Vec<Trial>) {
    move |trials| trials.iter_mut().flat_map(|trial| &mut trial.course).for_each(change)
}

fn known(min: f64, mean: f64, max: f64) -> Figure {
    Figure::Known(Bounds { min, mean, max })
}

#[test]
fn a_failover_costs_the_same_however_long_the_failure_lasts() {
    let year = year("failures.crashes = { per_year = '5..15', lasts = '1h' }", |_| {});
    assert_eq!((year.downtime_s, year.lost), (known(5.0, 30.0, 90.0), known(0.0, 0.0, 0.0)));
    assert_eq!((year.slo, year.nines.map(f64::floor)), (Some(SloResult::Met), Some(6.0)));
}

#[test]
fn an_outage_that_lasted_until_the_healing_scales_with_the_failure() {
    for (end, downtime_s, slo) in [
        (End::WithFault, known(1_010.0, 1_030.0, 1_060.0), SloResult::Missed),
        (End::Persistent, known(10.0, 1_030.0, 1_060.0), SloResult::AtRisk),
        (End::Unclear, known(10.0, 30.0, 1_060.0), SloResult::AtRisk),
    ] {
        let year_with = |lines| year(lines, courses(|course| course.outage_end = end));
        assert_eq!(
            (year_with(LONG_CRASHES).downtime_s, year_with(LONG_CRASHES).slo),
            (downtime_s, Some(slo))
        );
        assert_eq!(year_with(CRASHES).slo, Some(SloResult::Unknown));
    }
}

#[test]
fn a_failure_that_is_shorter_than_the_fault_costs_less_unless_the_failover_ends_it() {
    let short = "failures.crashes = { per_year = 10, lasts = '2s' }";
    let year_with = |end| year(short, courses(move |course| course.outage_end = end)).downtime_s;
    assert_eq!([End::AfterFailover, End::WithFault].map(year_with), [known(5.0, 15.0, 60.0); 2]);
    assert_eq!(year_with(End::WithFailover), known(10.0, 30.0, 60.0));
}

#[test]
fn an_operator_takes_the_stated_time() {
    let year_with =
        |lines: &str| year(lines, courses(|course| course.needed_operator = true)).downtime_s;
    assert_eq!(year_with(&format!("operator = '1m'\n{CRASHES}")), known(610.0, 630.0, 660.0));
    assert!(!year_with(CRASHES).is_known());
}

#[test]
fn a_loss_scales_with_the_rate_and_if_it_continued_with_the_failure() {
    let year_with = |end, outcome| {
        let change = |trials: &mut Vec<Trial>| {
            trials.truncate(1);
            (trials[0].lost, trials[0].outcome) = (Count::Known(100), outcome);
            courses(|course| course.loss_end = end)(trials);
        };
        year(LONG_CRASHES, change).lost
    };
    assert_eq!(year_with(End::Independent, Outcome::TailLost), Figure::Known(Bounds::exactly(1e4)));
    assert_eq!(year_with(End::WithFault, Outcome::TailLost), Figure::Known(Bounds::exactly(26e4)));
    assert_eq!(
        year_with(End::Independent, Outcome::LogLost),
        Figure::AtLeast(Bounds::exactly(1e4))
    );
}

#[test]
fn what_is_unknown_is_not_zero_and_meets_no_slo() {
    let unmeasured = year(&format!("{CRASHES}\nfailures.splits.per_year = 0.1"), |_| {});
    let both = [unmeasured, year(CRASHES, Vec::clear), year(CRASHES, |all| all[0].course = None)];
    let losses = [
        year(CRASHES, |trials| trials[0].lost = Count::Unknown),
        year(CRASHES, |trials| trials[0].verdict = VerdictKind::NotPromised),
    ];
    let downtimes = [
        year(CRASHES, |trials| trials[0].outage_ms = None),
        year(CRASHES, |trials| trials.truncate(2)),
        year(LONG_CRASHES, courses(|course| course.outage_end = End::NotObserved)),
    ];
    both.iter().chain(&losses).for_each(|year| assert_eq!(year.lost, Figure::Unknown));
    both.iter().chain(&downtimes).for_each(|year| assert_eq!(year.slo, Some(SloResult::Unknown)));
}

#[test]
fn outages_that_are_too_short_to_be_recorded_are_in_the_range() {
    let year = year(CRASHES, courses(|course| course.downtime_ms = 0));
    assert_eq!(year.downtime_s, known(0.0, 0.0, 2.5));
}

#[test]
fn invalid_assumptions_are_named() {
    for (lines, expected) in [
        ("[failures]", "is empty"),
        ("failures.crashes = 4", "line 2: invalid type"),
        ("failures.crashes = { per_year = 1, last = '1s' }", "`lasts`"),
        ("failures.crash.per_year = 1", "failures.crash: name the `column`"),
        ("failures.crashes.per_year = nan", "`per_year`"),
        ("failures.crashes.per_year = -1", "`per_year`"),
        ("failures.crashes.per_year = '6..2'", "`per_year`"),
        ("slo = 0.999\nfailures.crashes.per_year = 1", "slo: "),
    ] {
        let why = assumptions::parse(&format!("rate = '1/s'\n{lines}")).expect_err(lines);
        assert!(why.contains(expected), "{why}");
    }
}
