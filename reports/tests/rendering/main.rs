//! Tests of all renderers: hostile text is escaped, the page stays small for large runs, the same
//! facts give the same bytes, and an empty run is rendered too.

mod browser;
mod comparison;
mod incidents;
mod mirror;
mod outages;
mod program;
mod synthetic;
mod tiers;
mod timeline;

use highwater_reports as reports;
use model::cluster::Observation;
use model::fault::{FaultRecord, Leg};
use model::finding::CheckVerdict;
use model::verdict::{Availability, Recovery};
use reports::facts::{Facts, Metrics};
use synthetic::{LARGE, SMALL, Size, empty_run, facts, fault};

/// Text that could end a text node, an attribute, a comment, a script, a style or a CDATA section,
/// or send commands to a terminal.
const HOSTILE: &str = "</pre></title></style></svg><script>alert(1)</script><img \
                       src=\"http://x.test/a.png\" onerror='alert(2)'>&lt;]]>--><!-- \
                       \u{1b}[31m\u{0}\u{8}\u{7f} ${x} {{ x }} {% x %} | ` \\ é";
const REPORT_BYTES_MAX: usize = 2_000_000;

/// The tags and attribute names of a page in order. Text must not change them.
fn structure(page: &str) -> Vec<String> {
    let mut found = Vec::new();
    for part in page.split('<').skip(1) {
        let name = |c: char| c.is_ascii_alphanumeric() || "/!-".contains(c);
        let tag: String = part.chars().take_while(|c| name(*c)).collect();
        let inside = part.split('>').next().unwrap_or_default();
        let attributes: Vec<&str> =
            inside.split('"').step_by(2).filter(|words| words.trim_end().ends_with('=')).collect();
        found.push(format!("{tag} {}", attributes.concat()));
    }
    found
}

#[test]
fn hostile_text_is_escaped_in_the_page() {
    // The length of a fault's name decides its track in the timeline.
    let texts = [HOSTILE, &"x".repeat(HOSTILE.len())];
    let [hostile, plain] = texts.map(|text| reports::html::render(&facts(SMALL, text)));
    assert!(
        hostile.matches("<script").count() == 1
            && !hostile.contains("<img")
            && !hostile.contains("<!-- ")
    );
    assert!(hostile.contains("&lt;script&gt;") || hostile.contains("&#60;script&#62;"));
    let (hostile, plain) = (structure(&hostile), structure(&plain));
    for (number, (hostile, plain)) in hostile.iter().zip(&plain).enumerate() {
        assert_eq!(hostile, plain, "tag {number} of the page");
    }
    assert_eq!(hostile.len(), plain.len());
}

#[test]
fn every_format_names_the_scope_of_the_verdict() {
    let mut facts = facts(SMALL, "x");
    facts.verdict.tested = "min.insync.replicas=2".into();
    facts.verdict.weaker_defaults = vec!["min.insync.replicas=1".into()];
    facts.verdict.not_checked = vec!["replicas: refused".into()];
    for render in [
        reports::text::run,
        reports::html::render,
        reports::markdown::render,
        reports::junit::render,
    ] {
        let text = render(&facts);
        let mut lines = text.lines().filter(|line| !line.is_empty());
        let line = lines
            .find(|line| line.contains("Tested: min.insync.replicas=2"))
            .expect("the settings");
        assert!(line.contains("weaker (min.insync.replicas=1)"), "{line}");
        assert!(lines.next().is_some_and(|line| line.contains("replicas: refused")), "{text}");
    }
}

#[test]
fn the_page_loads_nothing_and_runs_only_its_own_script() {
    let page = reports::html::render(&facts(SMALL, "x"));
    assert!(page.contains("http-equiv=\"Content-Security-Policy\" content=\"default-src 'none';"));
    assert!(page.contains("; script-src 'sha256-") && page.matches("<script").count() == 1);
    for word in ["http://", "https://", "<link", "<iframe", "@import", " src=", "url("] {
        assert!(!page.contains(word), "the page holds {word}");
    }
}

#[test]
fn every_tag_is_closed() {
    for facts in [facts(SMALL, HOSTILE), facts(LARGE, "x"), empty_run()] {
        let mut open: Vec<String> = Vec::new();
        for part in reports::html::render(&facts).split('<').skip(1) {
            let inside = part.split('>').next().expect("a tag");
            let name = inside.split([' ', '\n']).next().expect("a name").to_string();
            let void = ["meta", "!DOCTYPE", "br", "img"].contains(&name.as_str());
            match name.strip_prefix('/') {
                Some(name) => assert_eq!(open.pop().as_deref(), Some(name)),
                None if void || inside.ends_with('/') => {}
                None => open.push(name),
            }
        }
        assert!(open.is_empty(), "left open: {open:?}");
    }
}

#[test]
fn the_page_of_a_large_run_stays_small() {
    for text in ["a log line of a broker that has a lot to say about its replicas", HOSTILE] {
        let page = reports::html::render(&facts(LARGE, text));
        assert!(page.len() < REPORT_BYTES_MAX, "{} bytes", page.len());
    }
}

/// A soak of days: a fault every few seconds, each with as much evidence as a fault can have, and
/// leaders that change all the time.
#[test]
fn the_page_of_a_soak_stays_small() {
    let size = Size { observations: 100_000, faults: 5000, ..LARGE };
    let mut facts = facts(size, "pid 4711 is dead: its start time changed");
    for fault in &mut facts.verdict.faults {
        fault.evidence = vec![fault.evidence[0].clone(); 100];
    }
    let page = reports::html::render(&facts);
    assert!(page.len() < REPORT_BYTES_MAX, "{} bytes", page.len());
    for words in [
        "Showing the 1,000 longest of 5,000 bands.",
        "300 of 5,000 faults as a table; all are in faults.jsonl",
        "; 90 more in faults.jsonl",
        "Showing the 300 with the longest outages, of 5,000 faults",
        "Showing the 2,500 longest of ",
        " states; all are in cluster.jsonl.",
    ] {
        assert!(page.contains(words), "{words}");
    }
}

#[test]
fn the_legend_has_the_leaders_of_the_run() {
    let mut facts = facts(SMALL, "x");
    for observation in &mut facts.observations {
        if let Observation::Partition(state) = observation {
            state.leader = if state.leader < 0 { -1 } else { 100 + state.leader };
        }
    }
    let page = text_of(&reports::html::render(&facts));
    assert!(page.contains("no leader broker 100 broker 101 broker 102 lost p0"), "{page}");
}

#[test]
fn the_page_says_what_it_leaves_out() {
    let page = reports::html::render(&facts(LARGE, "x"));
    assert!(page.contains("Showing 10 of 60 findings"));
    assert!(page.contains("Showing 32 of 64 partitions"));
    assert!(page.contains("300 faults as a table"));
}

#[test]
fn anomalies_that_kafka_allows_are_no_findings() {
    let mut facts = facts(SMALL, "x");
    let check = &mut facts.verdict.checks[0];
    let found = format!(" {}", check.name);
    assert!(reports::markdown::render(&facts).contains(&found));
    facts.verdict.checks[0].verdict = CheckVerdict::Valid;
    assert!(!reports::markdown::render(&facts).contains(&found));
    assert!(reports::findings::worst_findings(&facts.verdict).is_empty());
}

#[test]
fn a_fault_that_followed_its_role_has_a_band_for_each_leg() {
    let mut facts = facts(SMALL, "x");
    let leg = |node: &str, asked_ms, cleared_ms| Leg {
        nodes: vec![node.into()],
        peers: vec!["n3".into()],
        asked_ms,
        cleared_ms,
    };
    let legs = vec![leg("n1", 700, Some(800)), leg("n2", 800, Some(900)), leg("n1", 900, None)];
    let nodes = vec!["n1".into(), "n2".into()];
    facts.verdict.faults = vec![FaultRecord { nodes, legs, ..fault(1, "stall") }];
    let page = reports::html::render(&facts);
    assert_eq!(page.matches("class=\"fault stall\"").count(), 3);
}

#[test]
fn metrics_are_shown_if_there_are_any() {
    let mut facts = facts(SMALL, "x");
    let heading = "<b>Metrics</b>";
    let page = reports::html::render(&facts);
    assert!(page.contains(heading) && page.contains("would have fired"));
    assert!(page.contains("did not respond from"), "a missing response is not a zero");
    facts.metrics = Metrics { missing: Some("bring the <jar>".into()), ..Metrics::default() };
    let page = reports::html::render(&facts);
    assert!(!page.contains(heading) && page.contains("<b>No metrics:</b> bring the &lt;jar&gt;."));
    assert!(!page.contains("would have fired"));
    facts.metrics.missing = None;
    assert!(!reports::html::render(&facts).contains("etrics</b>"), "this run has no metrics");
}

/// The words of a page without its tags.
fn text_of(page: &str) -> String {
    let texts = page.split('<').filter_map(|part| part.split_once('>'));
    let words = texts.flat_map(|(_, text)| text.split_whitespace());
    words.collect::<Vec<_>>().join(" ").replace("&#62;", ">")
}

#[test]
fn outages_of_reads_and_metadata_are_in_every_report() {
    let facts = facts(SMALL, "x");
    let page = text_of(&reports::html::render(&facts));
    // The longest outage with its share, partition and faults.
    for words in
        ["read 75.00 % 8.4 s 700 ms x-0 x n2 (leader)", "reach the controller not measured"]
    {
        assert!(page.contains(words), "{words}: {page}");
    }
    for text in [reports::text::run(&facts), reports::markdown::render(&facts)] {
        assert!(text.contains("reads 8.4 s, metadata none"), "{text}");
    }
    let compared = reports::compare::render(&comparison::comparison("x"));
    assert!(compared.contains("<td>8.4 s</td><td>0 ms</td>"), "outages of reads and metadata");
}

#[test]
fn loss_windows_are_in_the_page() {
    let facts = facts(SMALL, "x");
    let page = text_of(&reports::html::render(&facts));
    assert!(page.contains("x-0 6,907 1.0 s to 4.3 s 3.3 s 3 1.1 s 2.6 s –"), "{page}");
}

#[test]
fn a_recovery_that_was_not_reached_is_shown_with_its_lower_bound() {
    let mut facts = facts(SMALL, "x");
    let mut shown = |recovery: Recovery| {
        facts.verdict.recoveries = vec![recovery];
        text_of(&reports::html::render(&facts))
    };
    let unrecovered = Recovery {
        unrecovered_ms: Some(5_000),
        incomplete_isr_ms: Some(6_200),
        next_fault_ms: Some(6_200),
        ..Recovery::default()
    };
    let page = shown(unrecovered.clone());
    assert!(page.contains("not recovered before the next fault: > 5.0 s"), "{page}");
    assert!(page.contains("not full before the next fault: > 6.2 s"), "{page}");
    let page = shown(Recovery { next_fault_ms: None, ..unrecovered });
    assert!(page.contains("not recovered before the end of the load: > 5.0 s"), "{page}");
    let page = shown(Recovery { recovery_time_ms: Some(3_000), ..Recovery::default() });
    assert!(!page.contains("not recovered"), "{page}");
}

#[test]
fn the_operations_near_a_finding_are_folded_below_it() {
    let page = reports::html::render(&facts(SMALL, "x"));
    let section = page.split("<h4>lost-write").nth(1).expect("a finding");
    let folded = section.split("<details><summary>Operations on the partition").nth(1);
    let text = text_of(folded.expect("operations"));
    assert!(text.contains("95 ms p1 send events-0 5 x yes"), "{text}");
    assert!(text.contains("7 further operations"), "{text}");
}

#[test]
fn facts_without_measured_outages_are_rendered() {
    let mut facts = facts(SMALL, "x");
    facts.verdict.availability = Availability { request: 0.5, ..Availability::default() };
    facts.verdict.losses.clear();
    facts.verdict.recoveries = vec![Recovery { fault: 1, ..Recovery::default() }];
    facts.nearby.clear();
    let stored = serde_json::to_value(&facts).expect("facts are data");
    for field in ["writes", "reads", "metadata", "controller"] {
        assert_eq!(stored["verdict"]["availability"].get(field), None, "{field}");
    }
    let read: Facts = serde_json::from_value(stored).expect("the facts can be read");
    let page = reports::html::render(&read);
    assert!(page.ends_with("</html>") && !page.contains("Loss windows"));
    assert!(!page.contains("not measured") && !page.contains("Operations on the partition"));
    assert!(!reports::text::run(&read).contains("longest of"));
}

#[test]
fn the_same_facts_give_the_same_bytes() {
    let (one, two) = (facts(SMALL, HOSTILE), facts(SMALL, HOSTILE));
    assert_eq!(reports::html::render(&one), reports::html::render(&two));
    assert_eq!(reports::junit::render(&one), reports::junit::render(&two));
    assert_eq!(reports::markdown::render(&one), reports::markdown::render(&two));
    assert_eq!(reports::text::run(&one), reports::text::run(&two));
}

#[test]
fn stored_facts_give_the_same_page() {
    let facts = facts(SMALL, HOSTILE);
    let stored = serde_json::to_string(&facts).expect("facts are data");
    let read: Facts = serde_json::from_str(&stored).expect("what was written can be read");
    assert_eq!(reports::html::render(&facts), reports::html::render(&read));
}

#[test]
fn the_log_of_a_node_that_did_not_return_is_in_every_report() {
    let mut facts = facts(SMALL, "x");
    facts.verdict.absent[0].lines = vec!["ERROR no meta.properties".to_string()];
    for report in
        [reports::html::render(&facts), reports::text::run(&facts), reports::junit::render(&facts)]
    {
        assert!(report.contains("ERROR no meta.properties"), "{report}");
    }
    let xml = reports::junit::render(&facts);
    let failure = xml.split("<error").nth(1).expect("liveness is unknown");
    assert!(
        failure.split("</error").next().is_some_and(|text| text.contains("no meta.properties"))
    );
}

#[test]
fn junit_has_a_failure_for_broken_and_an_error_for_unknown() {
    for text in [HOSTILE, "x", ""] {
        let xml = reports::junit::render(&facts(SMALL, text));
        let report = quick_junit::Report::deserialize_from_str(&xml)
            .unwrap_or_else(|error| panic!("not JUnit: {error}\n{xml}"));
        // Four promises and the run itself: broken and unknown must both turn a build red.
        assert_eq!((report.tests, report.failures, report.errors), (5, 2, 1));
        assert!(!xml.contains("<skipped"), "skipped would be green");
        assert!(xml.chars().all(|c| c >= ' ' || "\n\t\r".contains(c)), "not XML 1.0");
    }
}

#[test]
fn a_markdown_table_keeps_its_columns() {
    let summary = reports::markdown::render(&facts(SMALL, HOSTILE));
    let rows: Vec<&str> = summary.lines().filter(|line| line.starts_with("| ")).collect();
    assert_eq!(rows.len(), 1 + 4, "a head and four promises:\n{summary}");
    for row in rows {
        let bars = row.replace("\\\\", "").replace("\\|", "").matches('|').count();
        assert_eq!(bars, 4, "{row}");
    }
    // Text in the code span is not markup, and must not end the span.
    let (code, others): (Vec<&str>, Vec<&str>) =
        summary.lines().partition(|line| line.starts_with("Repeat: "));
    assert_eq!(code.concat().matches('`').count(), 2);
    assert!(others.iter().all(|line| !line.contains("<script") && !line.contains("<img")));
}

#[test]
fn text_for_a_terminal_has_no_control_characters() {
    let texts = [
        reports::text::run(&facts(SMALL, HOSTILE)),
        reports::compare::text(&comparison::comparison(HOSTILE)),
    ];
    for text in texts {
        assert!(text.chars().all(|c| c == '\n' || !c.is_control()), "{text:?}");
    }
}

#[test]
fn an_empty_run_is_rendered() {
    let facts = empty_run();
    let page = reports::html::render(&facts);
    assert!(page.contains("unknown") && page.ends_with("</html>"));
    assert!(!page.contains("NaN") && !page.contains(">inf"), "nothing to divide by");
    assert!(reports::text::run(&facts).contains("UNKNOWN"));
    assert!(!reports::text::run(&facts).contains("NaN"));
    assert!(reports::markdown::render(&facts).contains("| promise |"));
    let xml = reports::junit::render(&facts);
    let report = quick_junit::Report::deserialize_from_str(&xml).expect("JUnit");
    assert_eq!((report.tests, report.errors), (1, 1));
}

#[test]
fn only_a_build_that_is_not_optimised_says_so_beside_its_figures() {
    use reports::facts::{BUILD, NOT_OPTIMISED, SPEED_CAVEAT};
    for build in [None, Some("optimised"), Some(NOT_OPTIMISED)] {
        let entry = build.map(|build| (BUILD.to_string(), build.to_string()));
        let mut comparison = comparison::comparison("all");
        comparison.info.versions.extend(entry.clone());
        let renderers =
            [reports::compare::render, reports::compare::text, reports::compare::markdown];
        let mut outputs = renderers.map(|render| render(&comparison)).to_vec();
        for mut run in [facts(SMALL, "plain"), mirror::drill()] {
            run.info.versions.extend(entry.clone());
            let renderers = [reports::html::render, reports::text::run, reports::markdown::render];
            outputs.extend(renderers.map(|render| render(&run)));
            outputs.push(serde_json::json!(run.verdict_json()).to_string());
        }
        for output in outputs {
            assert_eq!(output.contains(SPEED_CAVEAT), build == Some(NOT_OPTIMISED), "{output}");
        }
    }
}
