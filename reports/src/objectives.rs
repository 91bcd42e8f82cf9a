//! The results of objectives, in the same words for runs and for nights.

use crate::formatting::counted;
use model::objective::{ObjectiveResult, ObjectiveStatus};
use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus};

/// `longest_outage missed: writes stopped for 9.4 s (limit 5 s)`
pub(crate) fn line(result: &ObjectiveResult) -> String {
    format!("{} {}: {}", result.name, result.status.as_str(), result.because)
}

/// `1 of 3 objectives missed`, with the worst status. `None`: there are no objectives.
pub(crate) fn summary<'a>(all: impl IntoIterator<Item = &'a ObjectiveResult>) -> Option<String> {
    let statuses = Vec::from_iter(all.into_iter().map(|result| result.status));
    let worst = *statuses.iter().max()?;
    let count = statuses.iter().filter(|status| **status == worst).count();
    let part = if count < statuses.len() { format!("{count} of ") } else { String::new() };
    let objectives = counted(statuses.len() as u64, "objective", "objectives");
    Some(format!("{part}{objectives} {}", worst.as_str()))
}

/// The CSS class that colours a status.
pub(crate) fn class_of(result: &ObjectiveResult) -> &'static str {
    match result.status {
        ObjectiveStatus::Met => "w-held",
        ObjectiveStatus::Unknown => "w-unknown",
        ObjectiveStatus::Missed => "w-broken",
    }
}

/// As for a promise, an unknown result is an error.
pub(crate) fn test_case(name: String, result: &ObjectiveResult) -> TestCase {
    let mut status = match result.status {
        ObjectiveStatus::Met => TestCaseStatus::success(),
        ObjectiveStatus::Unknown => TestCaseStatus::non_success(NonSuccessKind::Error),
        ObjectiveStatus::Missed => TestCaseStatus::non_success(NonSuccessKind::Failure),
    };
    if result.status != ObjectiveStatus::Met {
        status.set_message(result.because.clone());
    }
    let mut case = TestCase::new(name, status);
    case.set_classname("objectives");
    case.set_system_out(line(result));
    case
}
