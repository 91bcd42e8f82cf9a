//! The reports of a run with two clusters and a mirror.

use super::browser::{held_run, run_with_losses};
use super::{HOSTILE, LARGE, REPORT_BYTES_MAX, SMALL, facts};
use highwater_reports::facts::{Facts, Mirror};
use highwater_reports::{html, junit, markdown, text};
use mirror_checker::Kind;
use mirror_checker::history::{Claims, Departure};
use model::verdict::{Verdict, VerdictKind};
use serde_json::json;

/// Both clusters, and the workers' faults, are those of `cluster`.
fn mirrored(cluster: Facts, words: &str, seconds: u64) -> Facts {
    let lag = |at: u64| json!({ "at_ms": at * 1000, "records": at % 7, "age_ms": 20 });
    let flow = json!({
        "from": "A", "source": words, "copy": words, "claims": Claims::default(),
        "records": 900, "copied": 900, "duplicates": 6,
        "delay": { "p50_ms": 13, "p99_ms": 80, "max_ms": 2500 },
        "lag": Vec::from_iter((0..seconds).map(lag)),
    });
    let finding = json!({
        "kind": Kind::Aborted, "verdict": "not promised", "site": "B", "topic": words,
        "count": 6, "at_ms": 3000, "because": words,
    });
    let report = json!({
        "promises": [], "not_checked": [], "findings": [finding, finding], "flows": [flow, flow],
        "groups": [{ "name": words, "kind": "idle", "copy": words, "translations": 3 }],
        "moves": [{
            "from": "A", "departure": "killed", "left_ms": 2000, "moved_ms": 3000,
            "rpo": { "records": 31, "ms": 310, "acknowledged": 2000, "copied_later": 31 },
            "producer_rto_ms": 1200, "consumer_rto_ms": 4400, "read_again": 150, "skipped": 0,
        }],
    });
    let report = serde_json::from_value(report).expect("a report");
    let (faults, b) = (cluster.verdict.faults.clone(), Some(cluster.clone()));
    Facts { mirror: Some(Box::new(Mirror { report, baseline_ms: 500, faults, b })), ..cluster }
}

pub fn drill() -> Facts {
    mirrored(held_run(), "events", 10)
}

fn changed(verdict: VerdictKind, change: impl FnOnce(&mut Mirror)) -> Facts {
    let mut facts = drill();
    facts.verdict.verdict = verdict;
    change(facts.mirror.as_mut().expect("a mirror"));
    facts
}

#[track_caller]
fn all_formats_have(facts: &Facts, parts: &[&str]) {
    for render in [text::run, markdown::render, junit::render, html::render] {
        let report = render(facts);
        parts.iter().for_each(|part| assert!(report.contains(part), "{part}: {report}"));
    }
}

#[test]
fn a_drill_that_held_has_its_cost_in_the_headline() {
    let headline =
        "B lacked 31 of 2,000 acknowledged records. The clients resumed on B after 4.4 s";
    let advice = "A.consumer.isolation.level=read_committed";
    all_formats_have(&drill(), &[headline, "31 records, 310 ms", "2.5 s and 12 records", advice]);
    assert!(junit::render(&drill()).contains(r#"name="mirror.rpo_ms" value="310""#));
}

#[test]
fn advice_has_the_alias_of_the_users_file() {
    let mut facts = drill();
    facts.info.user_names.insert("A".into(), "east".into());
    all_formats_have(&facts, &["east.consumer.isolation.level=read_committed"]);
}

#[test]
fn the_timeline_has_all_parts_from_the_baseline_on() {
    let page = html::render(&drill());
    for part in ["--from:500;", "lane-drill", "Lag from A to B", ">B n1<", "Availability of B"] {
        assert!(page.contains(part), "{part}");
    }
}

#[test]
fn what_was_not_measured_is_not_zero() {
    let abandoned = changed(VerdictKind::Held, |mirror| {
        mirror.report.moves[0].departure = Departure::Abandoned;
        mirror.report.moves[0].consumer_rto_ms = None;
    });
    all_formats_have(&abandoned, &["the clients left A", "a lower bound", "The RTO is unknown."]);
    let empty = changed(VerdictKind::Unknown, |mirror| {
        *mirror =
            Mirror { report: Default::default(), faults: Vec::new(), b: None, baseline_ms: 0 };
    });
    all_formats_have(&empty, &["does not show whether a failover is safe"]);
    assert_eq!(empty.mirror.expect("a mirror").figures(), Default::default());
}

#[test]
fn the_headline_names_the_part_that_broke() {
    let skipping = changed(VerdictKind::Broken, |mirror| {
        let finding = &mut mirror.report.findings[1];
        (finding.kind, finding.verdict) = (Kind::UnsafeTranslation, VerdictKind::Broken);
        mirror.report.groups[0].skipped = Some(502);
    });
    all_formats_have(&skipping, &["A group that resumed", "502 records", "Do not fail over"]);
    let losing = changed(VerdictKind::Broken, |mirror| mirror.b = Some(run_with_losses()));
    all_formats_have(&losing, &["were lost. Cluster B broke", "is in cluster-b/report.html"]);
}

#[test]
fn what_a_source_lost_is_counted_once() {
    let lost = |b: Facts| {
        let facts = changed(VerdictKind::Broken, |mirror| {
            mirror.report.findings.truncate(1);
            let finding = &mut mirror.report.findings[0];
            (finding.kind, finding.count, mirror.b) = (Kind::LostSource, 7, Some(b));
        });
        facts.lost().lower_bound()
    };
    assert_eq!(lost(drill().mirror.unwrap().b.unwrap()), 7);
    assert_eq!(lost(run_with_losses()), run_with_losses().lost().lower_bound());
}

#[test]
fn verdict_json_has_the_figures_and_is_still_a_verdict() {
    let json = json!(drill().verdict_json());
    assert_eq!(json["mirror"]["figures"]["rpo_records"], 31);
    assert_eq!(serde_json::from_value::<Verdict>(json).expect("a verdict"), drill().verdict);
    assert_eq!(json!(held_run().verdict_json()), json!(held_run().verdict));
}

#[test]
fn the_page_escapes_hostile_text_and_stays_small() {
    let page = html::render(&mirrored(facts(SMALL, HOSTILE), HOSTILE, 10));
    assert!(page.matches("<script").count() == 1 && !page.contains("<img"));
    assert!(html::render(&mirrored(facts(LARGE, "events"), "t", 7_200)).len() < REPORT_BYTES_MAX);
}
