//! The evidence in the record of a fault.

use super::*;

#[test]
fn a_failed_attempt_to_heal_is_evidence_only_if_it_was_the_last_one() {
    let plan = plan("[[fault]]\nname = \"kill\"\non = \"n1\"\nfrom = \"1s\"\nfor = \"1s\"\n");
    let mut repeated = 0;
    for seed in 0..40 {
        let mut cluster = FakeCluster::new(
            &plan,
            seed,
            Misbehavior { action_failure_percent: 50, ..Misbehavior::default() },
        );
        cluster.run(&plan);
        let record = cluster.nemesis.records().remove(0);
        if record.state == FaultState::Cleared {
            assert_eq!(record.evidence.len(), 2, "{:?}", record.evidence);
            let is_heal = |(_, action): &&(u64, Action)| matches!(action, Action::Heal { .. });
            repeated += cluster.actions.iter().filter(is_heal).count() - 1;
        }
    }
    assert!(repeated > 0);
    let mut cluster = FakeCluster::new(
        &plan,
        1,
        Misbehavior { action_failure_percent: 100, ..Misbehavior::default() },
    );
    cluster.run(&plan);
    let record = cluster.nemesis.records().remove(0);
    assert_eq!(kinds(&record), ["injection_failed", "not_cleared", "heal_failed"]);
    assert_eq!(
        (record.evidence[0].node.as_deref(), &record.evidence[0].fields["error"]),
        (Some("n1"), &"no".into())
    );
}

#[test]
fn a_fault_that_is_not_confirmed_has_the_reason_of_the_last_probe() {
    let text = "[time]\nheal = \"1s\"\n\
        [[fault]]\nname = \"stall\"\non = \"n1\"\nfrom = \"1s\"\nfor = \"1s\"\n";
    let cluster = {
        let plan = plan(text);
        let mut cluster =
            FakeCluster::new(&plan, 1, Misbehavior { no_effect: true, ..Misbehavior::default() });
        cluster.run(&plan);
        cluster
    };
    let records = cluster.nemesis.records();
    assert_eq!(kinds(&records[0])[0], "not_confirmed", "{records:#?}");
    let item = &records[0].evidence[0];
    assert_eq!((item.node.as_deref(), &item.fields["within_ms"]), (Some("n1"), &5_000.into()));
    assert_eq!(item.fields["reason"], "in effect: false");
}
