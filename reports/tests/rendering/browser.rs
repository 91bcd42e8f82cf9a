//! Renders each kind of page, and runs the tests of `tests/browser` on them in Chromium.

use crate::synthetic::{SMALL, Size, facts};
use highwater_reports as reports;
use model::finding::{CheckVerdict, Counts};
use model::history::Phase;
use model::verdict::VerdictKind;
use reports::audit::{
    Audit, Certainty, Finding, KnownBug, KnownBugs, Named, Severity, Status, Step,
};
use reports::count::Count;
use reports::facts::Facts;
use reports::nights::{LossExplanation, Night, Nights};
use serde_json::json;
use std::path::Path;
use std::process::Command;

#[test]
fn the_pages_can_be_read_and_used_in_chromium() {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/browser");
    let is_installed = |program| Command::new(program).arg("--version").output().is_ok();
    if !(tests.join("node_modules").is_dir() && is_installed("node") && is_installed("chromium")) {
        return skipped::skip(
            "install chromium and Node.js, and run `npm ci --prefix reports/tests/browser`",
        );
    }
    let pages = tempfile::tempdir().expect("a directory");
    for (name, page) in [
        ("held.html", reports::html::render(&held_run())),
        ("lost.html", reports::html::render(&run_with_losses())),
        ("mirror.html", reports::html::render(&crate::mirror::drill())),
        ("program.html", reports::html::render(&crate::program::run_with_losses())),
        ("nights.html", reports::nights::render(&nights())),
        ("comparison.html", reports::compare::render(&crate::comparison::comparison("all"))),
        ("audit.html", reports::audit::render(&audit())),
    ] {
        std::fs::write(pages.path().join(name), page).expect("written");
    }
    let mut node = Command::new("node");
    node.arg(tests.join("pages.test.js")).current_dir(&pages).env("TMPDIR", pages.path());
    let output = node.output().expect("Node.js starts");
    let printed = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&printed));
}

fn audit() -> Audit {
    let finding = Finding {
        rule: "single-replica",
        severity: Severity::Loss,
        risk: "One lost disk loses all records of a partition.",
        cause: "replication factor 1".into(),
        names: vec!["orders".into()],
        partitions: 2,
        fix: vec![Step::Command("kafka-reassign-partitions.sh --execute ".repeat(5))],
        accepted: None,
        proof: None,
    };
    let bug = KnownBug {
        id: "compacted-divergence",
        title: "replicas diverge after compaction has removed the first batch of a leader epoch",
        certainty: Certainty::May,
        releases: "Apache Kafka: no fix is known; seen in 4.3.1".into(),
        conditions: "A leader fails with records that no other replica has.",
        topics: vec!["orders".into()],
        remedy: "No setting is known to prevent it.",
        sources: "docs/findings/compacted-divergence.md".into(),
        accepted: None,
        proof: None,
    };
    Audit {
        schema: reports::audit::SCHEMA,
        wall_ms: 0,
        cluster: "staging".into(),
        nodes: "3 brokers".into(),
        topics: 3,
        partitions: 6,
        status: Status::AtRisk,
        without: None,
        findings: vec![finding],
        known_bugs: KnownBugs { bugs: vec![bug], ..KnownBugs::default() },
        classes: Vec::new(),
        not_audited: vec![Named::plain("the controller quorum")],
        assumptions: vec!["Producers use acks=all.".into()],
    }
}

/// Ten seconds. It has few findings, because axe-core takes time for each element.
pub fn run_with_losses() -> Facts {
    let mut facts = facts(Size { buckets: 40, ..SMALL }, "events");
    facts.info.interrupted = false;
    facts.series.phases = vec![(Phase::Baseline, 0), (Phase::Faults, 600), (Phase::Done, 10_000)];
    facts.verdict.checks[0].findings.truncate(1);
    facts.metrics.scrape_gaps.truncate(2);
    facts
}

pub fn held_run() -> Facts {
    let mut facts = Facts { forensics: None, ..run_with_losses() };
    let verdict = &mut facts.verdict;
    verdict.verdict = VerdictKind::Held;
    verdict.counts = Counts { ok: 90_000, ok_read: 90_000, ..Counts::default() };
    verdict.promises.retain(|promise| promise.verdict == VerdictKind::Held);
    for check in &mut verdict.checks {
        (check.verdict, check.count, check.findings) = (CheckVerdict::Valid, 0, Vec::new());
    }
    verdict.absent.clear();
    verdict.defects.clear();
    verdict.losses.clear();
    facts
}

/// Eight nights of two plans, with every verdict. The last one lost records.
fn nights() -> Nights {
    let loss = LossExplanation::from_facts(&run_with_losses());
    let run = |cell: &str, verdict: &str, lost: u64| {
        let finding = json!({
            "fingerprint": format!("{cell}: lost-write"), "count": lost,
            "promised": verdict == "broken", "since_wall_ms": 0,
        });
        let run = json!({
            "cell": cell, "seed": 1, "duration_ms": 90_000, "verdict": verdict,
            "because": "a reason", "report": "report.html",
            "findings": (lost > 0).then_some(finding).as_slice(), "resolved": [], "changes": [],
            "faults": { "kill": 6 },
            "caveats": ["not checked: replicas"], "loss": loss.as_ref().filter(|_| lost > 0),
            "measures": {
                "availability": 0.99, "longest_outage_ms": 900, "latency_p50_ms": 5,
                "latency_p99_ms": 80, "lost": lost, "all_lost": Count::Known(lost)
            },
        });
        serde_json::from_value(run).expect("a run")
    };
    let results = [("held", 0), ("broken", 12), ("unknown", 0), ("not promised", 130)].repeat(2);
    let nights = (0..).zip(results).map(|(day, (verdict, lost))| Night {
        verdict: serde_json::from_value(verdict.into()).expect("a verdict"),
        duration_ms: Some(180_000),
        runs: vec![run("smoke", "held", 0), run("compare acks=1 min_insync=1", verdict, lost)],
        ..Night::begun(1_790_000_000_000 + day * 86_400_000)
    });
    Nights { nights: nights.collect(), ..Nights::empty() }
}
