use super::*;
use VerdictKind::{Broken, Held, NotPromised, Unknown};
use serde_json::json;
use std::path::Path;

pub(super) fn gate(root: &Path) -> Gate {
    let store = Store::at(root);
    Gate {
        quarantine: Quarantine::for_cluster(&store, "id"),
        store,
        run: "plan, seed 1".into(),
        allows_repeated_failures: false,
        is_round: false,
        unsaved: OnceLock::new(),
    }
}

fn is_closed_after(events: impl FnOnce(&mut Gate)) -> bool {
    let root = tempfile::tempdir().unwrap();
    let mut gate = gate(root.path());
    events(&mut gate);
    gate.refusal().inspect(|why| assert!(why.contains("--lift-quarantine=id --store "))).is_some()
}

fn fault(target: &str, state: &str, evidence: &str) -> FaultRecord {
    let fields = json!({
        "id": 1, "name": "kill", "role": "one", "nodes": [target], "state": state,
        "destroys": "nothing", "planned_ms": 0, "evidence": [{"kind": evidence, "text": ""}],
        "parameters": {},
    });
    serde_json::from_value(fields).unwrap()
}

#[test]
fn a_loss_closes_the_gate_unless_it_is_excused_and_outside_of_an_exploration() {
    for (verdict, loss, is_round, closes) in [
        (Held, None, true, false),
        (Unknown, None, false, false),
        (Broken, None, false, true),
        (Unknown, Some(Unknown), false, true),
        (NotPromised, Some(NotPromised), false, false),
        (NotPromised, Some(NotPromised), true, true),
    ] {
        let is_closed = is_closed_after(|gate| {
            gate.is_round = is_round;
            gate.after_rulings(verdict, loss.map(|loss| (loss, String::new())).as_slice());
        });
        assert_eq!(is_closed, closes, "{verdict:?} {loss:?} {is_round}");
    }
}

#[test]
fn repeated_failures_excuse_only_a_broken_promise() {
    for has_recovered in [false, true] {
        let is_closed = is_closed_after(|gate| {
            gate.allows_repeated_failures = true;
            gate.after_rulings(Broken, &[]);
            gate.after_healing(has_recovered);
        });
        assert_eq!(is_closed, !has_recovered);
    }
}

#[test]
fn only_faults_on_nodes_close_the_gate() {
    let nodes = ["n1".to_string()];
    for (target, state, evidence, closes) in [
        ("n1", "cleared", "", false),
        ("n1", "confirmed", "refuted", true),
        ("n1", "not-confirmed", "", true),
        ("n1", "not-confirmed", "healed_before_confirmed", false),
        ("n1", "not-cleared", "", true),
        ("p1", "not-cleared", "", false),
    ] {
        let fault = fault(target, state, evidence);
        assert_eq!(is_closed_after(|gate| gate.after_fault(&fault, &nodes)), closes, "{fault:?}");
        let is_closed = is_closed_after(|gate| gate.after_failure("n2 failed", &[fault], &nodes));
        assert_eq!(is_closed, target == "n1");
    }
}
