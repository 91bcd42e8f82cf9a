//! The summary of the last night for a chat and for a terminal, and its results for CI.

use super::{Night, NightFinding, Nights, OpenFinding};
use crate::formatting::{date, grouped};
use crate::objectives;
use model::objective::ObjectiveStatus;
use model::verdict::VerdictKind;
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};
use std::collections::BTreeMap;

/// `summary.md` of the last night: one line, then what needs attention.
pub fn markdown(nights: &Nights) -> String {
    let Some((night, earlier)) = nights.nights.split_last() else { return String::new() };
    let (verdict, items) = (night.verdict.as_str(), items(night, earlier, "**new**"));
    format!("**{verdict}** · {} · {}\n{items}", night.headline(), night.byline())
}

/// The same for a terminal.
pub fn text(nights: &Nights) -> String {
    let Some((night, earlier)) = nights.nights.split_last() else { return String::new() };
    let (verdict, items) = (night.verdict.as_str().to_uppercase(), items(night, earlier, "new"));
    crate::text::printable(&format!("{verdict}  {}\n{}\n{items}", night.headline(), night.byline()))
}

/// The list of what needs attention. `new_label` begins the line of a new finding.
fn items(night: &Night, earlier: &[Night], new_label: &str) -> String {
    let mut items: Vec<String> =
        night.notable_runs().map(|run| format!("{} {}", run.cell, run.outcome())).collect();
    for run in &night.runs {
        let mirror = run.measures.and_then(|measures| measures.mirror);
        items.extend(
            mirror.map(|figures| format!("{}: {}", run.cell, crate::mirror::one_line(&figures))),
        );
        if run.lost_in_rounds.is_some() && run.verdict != VerdictKind::Unknown {
            items.push(format!("{}: {}", run.cell, run.because));
        }
        let is_new = |finding: &&NightFinding| finding.since_wall_ms == night.started_wall_ms;
        let (new, ongoing): (Vec<_>, Vec<_>) = run.findings.iter().partition(is_new);
        items.extend(new.iter().map(|finding| format!("{new_label}: {}", line(finding))));
        items.extend(
            ongoing.iter().map(|o| format!("since {}: {}", date(o.since_wall_ms), line(o))),
        );
        items.extend(run.resolved.iter().map(|finding| format!("resolved: {}", line(finding))));
    }
    items.extend(night.open.iter().map(open_line));
    for audit in &night.audits {
        items.push(format!("audit of {}: {}", audit.cluster, audit.headline));
        items.extend(audit.changes.iter().map(|change| format!("changed: {change}")));
    }
    items.extend(remarks(night, earlier));
    items.iter().map(|item| ["- ", &item.replace('\n', " "), "\n"].concat()).collect()
}

/// What needs attention besides the findings. `earlier`: the nights before, oldest first.
pub(super) fn remarks(night: &Night, earlier: &[Night]) -> Vec<String> {
    let mut remarks = Vec::new();
    remarks.extend(night.error.iter().map(|why| format!("the night could not run: {why}")));
    for run in &night.runs {
        let unmet = run.objectives.iter().filter(|result| result.status != ObjectiveStatus::Met);
        remarks.extend(unmet.map(|result| format!("{}: {}", run.cell, objectives::line(result))));
    }
    remarks.extend(
        night
            .dismissed
            .iter()
            .map(|finding| format!("closed: {finding} (accepted, and its plan is gone)")),
    );
    if let Some(killed) = earlier.last().filter(|night| !night.has_ended()) {
        let run = killed.running.as_ref().map(|cell| format!(" during {cell}"));
        remarks.push(format!(
            "the night of {} did not end: highwater was killed{}",
            date(killed.started_wall_ms),
            run.unwrap_or_default()
        ));
    }
    for control in night.controls.iter().filter(|control| !control.found) {
        remarks.push(format!(
            "the seeded defect {} was not found, so this night proves nothing",
            control.defect
        ));
    }
    for run in &night.runs {
        remarks.extend(run.changes.iter().map(|change| format!("{}: {change}", run.cell)));
    }
    let unknown =
        Vec::from_iter(night.runs.iter().filter(|run| run.verdict == VerdictKind::Unknown));
    for alike in unknown.chunk_by(|run, next| run.because == next.because) {
        let cells = Vec::from_iter(alike.iter().map(|run| run.cell.as_str())).join(", ");
        remarks.push(format!("{cells}: unknown, {}", alike[0].because));
    }
    remarks.extend(caveats(night));
    let not_run = night.not_run.iter();
    remarks.extend(
        not_run.map(|skipped| format!("{} did not run: {}", skipped.cell, skipped.because)),
    );
    remarks
}

/// Each caveat once. One that applies only to some runs names their cells.
fn caveats(night: &Night) -> Vec<String> {
    let mut cells_by_caveat: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for run in &night.runs {
        for caveat in &run.caveats {
            cells_by_caveat.entry(caveat).or_default().push(&run.cell);
        }
    }
    let line = |(caveat, cells): (&str, Vec<&str>)| {
        if cells.len() == night.runs.len() {
            return caveat.to_string();
        }
        format!("{}: {caveat}", cells.join(", "))
    };
    cells_by_caveat.into_iter().map(line).collect()
}

fn open_line(open: &OpenFinding) -> String {
    format!(
        "{}: {}, since {}",
        open.status(),
        line(&open.finding),
        date(open.finding.since_wall_ms)
    )
}

fn line(finding: &NightFinding) -> String {
    let promised = if finding.promised { "a broken promise" } else { "not promised" };
    let remarks: String = finding.remarks().iter().map(|remark| format!(", {remark}")).collect();
    format!("{} ({}, {promised}{remarks})", finding.fingerprint, grouped(finding.count))
}

/// Why the night does not pass, even if none of its runs has failed.
fn incomplete(night: &Night) -> Option<&str> {
    match &night.error {
        Some(why) => Some(why),
        None if !night.has_ended() => Some("it is in progress, or highwater was killed"),
        None => night.runs.is_empty().then_some("no plan has run"),
    }
}

/// `junit.xml`: a test case for each run, each objective and each control.
pub fn junit(night: &Night) -> String {
    let mut suite = TestSuite::new("nightly");
    for control in &night.controls {
        let mut status = TestCaseStatus::success();
        if !control.found {
            status = TestCaseStatus::non_success(NonSuccessKind::Error);
            status.set_message(format!("not found in {} schedules", control.schedules));
        }
        let mut case = TestCase::new(control.defect.clone(), status);
        case.set_classname("controls");
        suite.add_test_case(case);
    }
    for run in &night.runs {
        let mut status = match run.verdict {
            VerdictKind::Held | VerdictKind::NotPromised => TestCaseStatus::success(),
            VerdictKind::Broken if run.is_accepted() => TestCaseStatus::skipped(),
            VerdictKind::Broken => TestCaseStatus::non_success(NonSuccessKind::Failure),
            VerdictKind::Unknown => TestCaseStatus::non_success(NonSuccessKind::Error),
        };
        if matches!(run.verdict, VerdictKind::Broken | VerdictKind::Unknown) {
            status.set_message(run.because.clone());
        }
        let mut case = TestCase::new(run.cell.clone(), status);
        case.set_classname("runs");
        case.set_system_out(format!("{}: {}", run.verdict.as_str(), run.because));
        suite.add_test_case(case);
        for result in &run.objectives {
            let name = format!("{}: {}", run.cell, result.name);
            suite.add_test_case(objectives::test_case(name, result));
        }
    }
    for open in night.open.iter().filter(|open| open.is_broken()) {
        let mut status = match open.finding.accepted {
            Some(_) => TestCaseStatus::skipped(),
            None => TestCaseStatus::non_success(NonSuccessKind::Failure),
        };
        status.set_message(open_line(open));
        let mut case = TestCase::new(open.finding.fingerprint.clone(), status);
        case.set_classname("open findings");
        suite.add_test_case(case);
    }
    if let Some(why) = incomplete(night) {
        let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
        status.set_message(why);
        let mut case = TestCase::new(night.running.as_deref().unwrap_or("night"), status);
        case.set_classname("runs");
        suite.add_test_case(case);
    }
    for skipped in &night.not_run {
        let mut status = match skipped.is_error {
            true => TestCaseStatus::non_success(NonSuccessKind::Error),
            false => TestCaseStatus::skipped(),
        };
        status.set_message(skipped.because.clone());
        let mut case = TestCase::new(skipped.cell.clone(), status);
        case.set_classname("runs");
        suite.add_test_case(case);
    }
    let mut report = Report::new("highwater nightly");
    report.add_test_suite(suite);
    report.to_string().expect("writing into a string does not fail")
}
