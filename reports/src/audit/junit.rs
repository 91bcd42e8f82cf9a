//! An audit for CI. A risk is a failure, an accepted one is skipped, and what was not audited is an
//! error. With `--without`, its answer is the only test case, as it alone decides the exit code.

use super::text::{self, NAMES_MAX};
use super::{Audit, Status};
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

/// The audit as JUnit XML, with one test suite.
pub fn junit(audit: &Audit) -> String {
    let mut suite = TestSuite::new(format!("audit of {}", audit.cluster));
    suite.add_test_cases(match &audit.without {
        Some(answer) => vec![case("without", status_of(answer.status), text::maintenance(answer))],
        None => cases(audit),
    });
    let mut report = Report::new("highwater audit");
    report.add_test_suite(suite);
    report.to_string().expect("writing into a string does not fail")
}

fn cases(audit: &Audit) -> Vec<TestCase> {
    let findings = audit.findings.iter().map(|finding| {
        let status = status_of_risk(&finding.accepted);
        case(&format!("{}: {}", finding.rule, finding.cause), status, text::finding(finding))
    });
    let gaps = (1..).zip(&audit.not_audited).map(|(number, gap)| {
        case(&format!("not audited {number}"), status_of(Status::Unknown), gap.line(NAMES_MAX))
    });
    let bugs = audit.known_bugs.bugs.iter().filter(|_| audit.known_bugs.fails_audit).map(|bug| {
        case(&format!("known-bug: {}", bug.id), status_of_risk(&bug.accepted), text::known_bug(bug))
    });
    let whole = case("cluster", status_of(audit.status), audit.headline());
    findings.chain(bugs).chain(gaps).chain([whole]).collect()
}

fn status_of_risk(accepted: &Option<String>) -> TestCaseStatus {
    match accepted {
        Some(_) => TestCaseStatus::skipped(),
        None => status_of(Status::AtRisk),
    }
}

fn status_of(status: Status) -> TestCaseStatus {
    match status {
        Status::Passed => TestCaseStatus::success(),
        Status::Unknown => TestCaseStatus::non_success(NonSuccessKind::Error),
        Status::AtRisk => TestCaseStatus::non_success(NonSuccessKind::Failure),
    }
}

fn case(name: &str, mut status: TestCaseStatus, text: String) -> TestCase {
    status.set_message(text.lines().next().unwrap_or_default());
    status.set_description(text);
    let mut case = TestCase::new(name, status);
    case.set_classname("audit");
    case
}
