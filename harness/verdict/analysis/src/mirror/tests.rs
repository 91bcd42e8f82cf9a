use super::*;
use crate::stored::facts_of;
use VerdictKind::{Broken, Held, NotPromised, Unknown};
use mirror_checker::Kind;
use mirror_checker::report::{Finding, Report};
use serde_json::json;
use store::Store;
use store::run_record::RunRecord;
use tempfile::TempDir;

/// A run that was killed before its load started.
fn stored(site: Site) -> (TempDir, RunDir) {
    let store = tempfile::tempdir().unwrap();
    let run = Store::at(store.path()).create_run("plan", 1, 0).unwrap();
    run.write_json("run.json", &RunRecord { site: Some(site), ..RunRecord::default() }).unwrap();
    (store, run)
}

fn promise(name: &str, verdict: VerdictKind) -> Promise {
    let (promised, because) = (String::new(), "Reason.".into());
    Promise { name: name.into(), verdict, promised, because, count: 0, checks: Vec::new() }
}

/// A cluster without faults.
fn cluster(verdict: VerdictKind) -> Facts {
    let mut facts = facts_of(&stored(Site::B).1).unwrap();
    facts.verdict.verdict = verdict;
    facts.verdict.promises = vec![promise("durability", verdict), promise(REAL_TEST, Held)];
    facts
}

fn fault(node: &str, state: &str, destroys: &str) -> FaultRecord {
    let fault = json!({
        "id": 1, "name": "kill", "role": "one", "nodes": [node], "state": state,
        "destroys": destroys, "planned_ms": 1, "asked_ms": 1, "confirmed_ms": 2, "cleared_ms": 3,
        "parameters": {}, "evidence": [{"kind": "worker_copied", "text": ""}],
    });
    serde_json::from_value(fault).unwrap()
}

fn mirror(verdict: VerdictKind, of_b: VerdictKind) -> Mirror {
    let promises = vec![promise("mirror-records", verdict), promise("mirror-once", NotPromised)];
    Mirror {
        report: Report { promises, ..Report::default() },
        baseline_ms: 0,
        faults: vec![fault("w1", "cleared", "nothing")],
        b: Some(cluster(of_b)),
    }
}

#[test]
fn the_worst_part_decides() {
    for (of_a, of_b, of_mirror, expected, because) in [
        (Held, Held, Held, Held, "The mirror and both"),
        (Held, NotPromised, Held, NotPromised, "Cluster B"),
        (NotPromised, Held, Unknown, Unknown, "mirror-records"),
        (Unknown, Broken, Held, Broken, "cluster-b/durability"),
        (Broken, Held, Held, Broken, "durability"),
        (Held, Unknown, Broken, Broken, "mirror-records"),
    ] {
        let joint = judged(cluster(of_a), mirror(of_mirror, of_b), &[]).verdict;
        assert_eq!(joint.verdict, expected, "{because}");
        assert!(joint.because.starts_with(because), "{}", joint.because);
    }
}

#[test]
fn a_run_that_lacks_a_part_or_a_complete_fault_is_unknown() {
    let held = || mirror(Held, Held);
    let mut interrupted = cluster(Held);
    interrupted.verdict.promises[1].verdict = Unknown;
    for mirror in [
        Mirror { b: None, ..held() },
        Mirror { b: Some(interrupted), ..held() },
        Mirror { report: Report::default(), ..held() },
        Mirror { faults: Vec::new(), ..held() },
        Mirror { faults: vec![fault("w1", "not-returned", "nothing")], ..held() },
    ] {
        assert_eq!(judged(cluster(Held), mirror, &[]).verdict.verdict, Unknown);
    }
    assert_eq!(judged(cluster(Held), held(), &["a file".into()]).verdict.verdict, Unknown);
}

#[test]
fn a_fault_on_a_cluster_is_a_test_only_if_it_overlapped_with_writes() {
    for (overlapping_faults, expected) in [(0, Unknown), (1, Held)] {
        let mut b = Facts { overlapping_faults, ..cluster(Held) };
        b.verdict.injections = 1;
        let mirror = Mirror { faults: Vec::new(), b: Some(b), ..mirror(Held, Held) };
        assert_eq!(judged(cluster(Held), mirror, &[]).verdict.verdict, expected);
    }
}

#[test]
fn an_excused_loss_has_not_held_but_a_weaker_copy_has() {
    for (kind, expected) in [(Kind::LostCopy, NotPromised), (Kind::WeakerCopy, Held)] {
        let finding = json!({
            "kind": kind, "verdict": NotPromised, "site": "B", "topic": "t", "count": 1,
            "because": "",
        });
        let mut mirror = mirror(Held, Held);
        mirror.report.findings.push(serde_json::from_value::<Finding>(finding).unwrap());
        assert_eq!(judged(cluster(Held), mirror, &[]).verdict.verdict, expected);
    }
}

#[test]
fn a_mirror_that_needed_a_restart_has_not_held() {
    let mut mirror = mirror(Held, Held);
    mirror.report.promises.push(promise("mirror-catch-up", NotPromised));
    let summary = reports::text::run(&judged(cluster(Held), mirror, &[]));
    assert!(summary.contains("NOT PROMISED  The mirror did not recover by itself."), "{summary}");
}

#[test]
fn a_missing_or_truncated_history_is_named() {
    let (_store, run) = stored(Site::A);
    let because = || facts_of(&run).unwrap().verdict.because;
    assert!(because().contains("Cannot read mirror/history.jsonl"), "{}", because());
    assert!(because().contains("Cannot find mirror/faults.jsonl"));
    run.write(MIRROR_HISTORY, b"").unwrap();
    assert!(because().contains("ends before its final reads"));
    run.write(MIRROR_HISTORY, b"{\"at_").unwrap();
    assert!(because().contains("Cannot parse mirror/history.jsonl:1"));
}

#[test]
fn only_as_many_destroyed_replicas_as_the_topic_guarantees_excuse_a_loss() {
    let is_excused = |min_insync: &str, node, destroys| {
        let mut cluster = cluster(Held);
        cluster.loss_context.broker_ids.insert("n1".into(), 1);
        cluster.verdict.faults.push(fault(node, "cleared", destroys));
        let properties = [("min.insync.replicas".into(), min_insync.into())].into();
        let settings = Settings { replication_factor: 3, properties, ..Settings::default() };
        why_may_have_lost(&cluster, &settings).is_some()
    };
    assert!(is_excused("1", "n1", "disk"));
    assert!(!is_excused("2", "n1", "disk"));
    assert!(!is_excused("1", "n1", "nothing"));
    assert!(!is_excused("1", "c1", "disk"), "a controller has no replica");
}

#[test]
fn a_run_lasts_until_the_mirror_history_ends() {
    let (_store, run) = stored(Site::A);
    run.write(MIRROR_HISTORY, br#"{"at_ms": 9000, "event": "healed"}"#).unwrap();
    assert_eq!(facts_of(&run).unwrap().info.duration_ms, 9_000);
}
