//! The answer of a run with a program: whether it kept its promise, and if not, in which fault.

use super::{Answer, DO_NOT_RELY, REPEAT};
use crate::count::Count;
use crate::facts::Facts;
use crate::formatting::{counted, grouped};
use crate::incident::{Incident, Prevention};
use crate::program;
use model::verdict::VerdictKind::{Broken, Held, NotPromised, Unknown};
use program_checker::report::{Kind, Report};

pub(super) fn answer(facts: &Facts, report: &Report, incidents: &[Incident]) -> Answer {
    let verdict = &facts.verdict;
    let worst = incidents.first().filter(|worst| worst.verdict == verdict.verdict);
    let (why, change) = match (verdict.verdict, worst) {
        (Held, _) => (verdict.because.clone(), Prevention::note("Nothing for these faults.")),
        (Unknown, _) => (verdict.because.clone(), Prevention::note(REPEAT)),
        (_, Some(worst)) => (format!("{}. {}", worst.title, worst.why), worst.prevention.clone()),
        (Broken, None) => (verdict.because.clone(), Prevention::none_at_fault(facts)),
        (NotPromised, None) => (verdict.because.clone(), Prevention::note(DO_NOT_RELY)),
    };
    let order = if report.setup.is_ordered { ", in order" } else { "" };
    Answer {
        has_losses: facts.lost().lower_bound() > 0,
        headline: headline(report),
        why,
        change,
        promise: format!("The program promises {}{order}.", report.setup.delivery.words()),
    }
}

fn headline(report: &Report) -> String {
    let records = counted(report.accepted, "record", "records");
    let were = |count| if count == 1 { "was" } else { "were" };
    let mut text = match program::count(report, Kind::Lost) {
        Count::Known(0) => format!("None of {records} was lost"),
        Count::Known(lost) => format!("{} of {records} {} lost", grouped(lost), were(lost)),
        Count::AtLeast(lost) => {
            format!("At least {} of {records} {} lost", grouped(lost), were(lost))
        }
        Count::Unknown => format!("It is unknown whether any of {records} was lost"),
    };
    if report.findings.iter().any(|finding| finding.kind == Kind::Stuck) {
        text += "; the program is stuck";
    }
    if let count @ 1.. = report.count(Kind::Duplicate) {
        text += &format!("; the outputs have {}", counted(count, "duplicate", "duplicates"));
    }
    if let count @ 1.. = report.count(Kind::Reordered) {
        text += &format!("; {} out of order", counted(count, "record is", "records are"));
    }
    text + "."
}
