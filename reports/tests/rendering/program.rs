//! The reports of a run with a program.

use super::HOSTILE;
use super::browser::held_run;
use highwater_reports::facts::Facts;
use highwater_reports::{html, markdown, text};
use model::verdict::{Promise, VerdictKind};
use program_checker::history::{Output, OutputKind, Setup};
use program_checker::report::{Backlog, Cause, Episode, FaultResult, Finding, Kind, Report};

/// As many faults as the shipped plan has. The program loses 1,217 records in the second.
fn run(words: &str) -> Facts {
    let result = |number: u64| FaultResult {
        episode: Episode {
            name: "restart-in-outage".into(),
            from_ms: number * 900,
            healed_ms: Some(number * 900 + 500),
            is_confirmed: number != 4,
        },
        accepted: 2_000,
        accepted_before_healing: 1_000,
        lost: if number == 1 { 1_217 } else { 0 },
        duplicates: 0,
        reordered: 0,
        resume_ms: Some(18_900),
        delay_max_ms: Some(20_000),
        exits: 0,
    };
    let loss = Finding {
        kind: Kind::Lost,
        cause: Some(Cause::NotSent),
        verdict: VerdictKind::Broken,
        excuse: None,
        output: words.into(),
        fault: Some(1),
        count: 1_217,
        ids: (858_718_040_001_135..).take(1_217).collect(),
        sent_ms: Some((900, 1_400)),
        committed_early: 0,
        at_ms: Some(1_500),
        log: vec![words.into()],
    };
    let report = Report {
        setup: Setup {
            command: format!("java -cp {} Billing", words.repeat(20)),
            instances: 1,
            input: words.into(),
            outputs: vec![Output { name: words.into(), kind: OutputKind::Topic }],
            ..Setup::default()
        },
        promises: Vec::new(),
        accepted: 22_000,
        dead_lettered: 0,
        is_complete: true,
        findings: vec![loss],
        faults: (0..11).map(result).collect(),
        clients: Vec::new(),
        exits: 0,
        backlog: Backlog { interval_ms: 1_000, records: (0..10).collect() },
    };
    let mut facts = Facts { program: Some(Box::new(report)), ..held_run() };
    facts.verdict.verdict = VerdictKind::Broken;
    facts
}

pub fn run_with_losses() -> Facts {
    run("invoices")
}

#[test]
fn each_format_has_the_loss_and_its_cause() {
    for render in [text::run, markdown::render, html::render] {
        let report = render(&run_with_losses());
        let words = Vec::from_iter(report.split_whitespace()).join(" ");
        for part in ["1,217 of 22,000 records were lost", "No request to", "not confirmed"] {
            assert!(words.contains(part), "{part}: {report}");
        }
    }
}

#[test]
fn the_output_of_a_program_is_escaped() {
    let facts = run(HOSTILE);
    assert!(!html::render(&facts).contains("<script>alert"));
    assert!(text::run(&facts).chars().all(|c| c == '\n' || !c.is_control()));
}

#[test]
fn a_promise_in_doubt_is_not_reported_as_no_loss() {
    let mut facts = run_with_losses();
    let report = facts.program.as_mut().expect("a program");
    report.findings.clear();
    report.promises.push(Promise {
        name: Kind::Lost.promise().into(),
        verdict: VerdictKind::Unknown,
        promised: String::new(),
        because: String::new(),
        count: 0,
        checks: Vec::new(),
    });
    assert!(text::run(&facts).contains("It is unknown whether any of 22,000 records was lost"));
}
