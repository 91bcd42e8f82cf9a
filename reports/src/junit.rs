//! `junit.xml`: one test case for each promise and each objective. Broken or missed is a failure.
//! Unknown is an error, not skipped, because skipped tests do not fail a build. Not promised is
//! passed, with the numbers in the text. The figures of a mirror are properties of the suite.

use crate::facts::Facts;
use crate::{objectives, text};
use model::verdict::{Promise, VerdictKind};
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

/// The run as JUnit XML. The test case `run` has the overall verdict.
pub fn render(facts: &Facts) -> String {
    let mut suite = TestSuite::new(facts.info.plan.clone());
    for promise in &facts.verdict.promises {
        // The message names the nodes that did not return; their logs show why.
        let logs = match promise.name.as_str() {
            "liveness" => text::logs_of_missing_nodes(&facts.verdict, usize::MAX),
            _ => String::new(),
        };
        suite.add_test_case(case(promise, &logs));
    }
    let whole = Promise {
        name: "run".into(),
        verdict: facts.verdict.verdict,
        promised: facts.verdict.promise.clone(),
        because: facts.verdict.because.clone(),
        count: 0,
        checks: Vec::new(),
    };
    suite.add_test_case(case(&whole, ""));
    for result in &facts.verdict.objectives {
        suite.add_test_case(objectives::test_case(result.name.clone(), result));
    }
    let figures = serde_json::json!(facts.mirror.as_ref().map(|mirror| mirror.figures()));
    for (name, value) in
        figures.as_object().into_iter().flatten().filter(|(_, figure)| !figure.is_null())
    {
        suite.add_property((format!("mirror.{name}"), value.to_string()));
    }
    suite.set_system_out(text::run(facts));
    let mut report = Report::new("highwater");
    report.add_test_suite(suite);
    report.to_string().expect("writing into a string does not fail")
}

fn case(promise: &Promise, logs: &str) -> TestCase {
    let mut status = match promise.verdict {
        VerdictKind::Held | VerdictKind::NotPromised => TestCaseStatus::success(),
        VerdictKind::Broken => TestCaseStatus::non_success(NonSuccessKind::Failure),
        VerdictKind::Unknown => TestCaseStatus::non_success(NonSuccessKind::Error),
    };
    if matches!(promise.verdict, VerdictKind::Broken | VerdictKind::Unknown) {
        status.set_message(promise.because.clone());
        let found = format!("promised: {}\nfound: {}", promise.promised, promise.because);
        let description = if logs.is_empty() { found } else { format!("{found}\n{logs}") };
        status.set_description(description);
    }
    let mut case = TestCase::new(promise.name.clone(), status);
    case.set_classname("promises");
    case.set_system_out(format!("{}: {}", promise.verdict.as_str(), promise.because));
    case
}
