//! A shipped plan finds known bugs in old releases of MirrorMaker, and not in a fixed one.

use crate::sandbox::{KAFKA, Sandbox};
use serde_json::Value;

/// The findings that break a promise. `None`: the release cannot be fetched, and the calling test
/// counts as skipped.
#[track_caller]
fn broken_findings(release: &str, exit_code: i32) -> Option<Vec<Value>> {
    // The workers need as much of the machine as a cluster of Apache Kafka.
    let sandbox = Sandbox::on(KAFKA);
    let output =
        sandbox.run(["run", "mirror-failover", "--mirror-maker", release, "--seed", "5", "--json"]);
    if output.err.contains("cannot fetch MirrorMaker") {
        skipped::skip(&output.err);
        return None;
    }
    let verdict = output.code(exit_code).json();
    sandbox.assert_nothing_left();
    let findings = verdict["mirror"]["findings"].as_array().expect("a list");
    Some(findings.iter().filter(|finding| finding["verdict"] == "broken").cloned().collect())
}

fn has(findings: &[Value], kind: &str) -> bool {
    findings.iter().any(|finding| finding["kind"] == kind)
}

/// KAFKA-12468
#[test]
fn with_apache_kafka_3_4_0_groups_would_skip_records() {
    let Some(findings) = broken_findings("3.4.0", 1) else { return };
    assert!(has(&findings, "unsafe-translation"), "{findings:#?}");
}

/// KAFKA-15906
#[test]
fn with_apache_kafka_3_6_2_groups_would_read_records_again_and_skip_none() {
    let Some(findings) = broken_findings("3.6.2", 1) else { return };
    assert!(has(&findings, "stale-translation"), "{findings:#?}");
    assert!(!has(&findings, "unsafe-translation"), "{findings:#?}");
}

#[test]
fn with_apache_kafka_4_3_1_translations_are_safe_and_complete() {
    let Some(findings) = broken_findings("4.3.1", 0) else { return };
    assert!(findings.is_empty(), "{findings:#?}");
}
