//! The loss of a whole cluster.

use super::*;

#[test]
fn a_cluster_is_lost_with_its_controllers_and_between_its_other_faults() {
    let plan = plan(
        "[target]\ncontrollers = 1\n[limits]\ndamaged = 3\n\
         [[fault]]\nname = \"stall\"\non = \"n1\"\nfrom = \"0s\"\nfor = \"3s\"\n\
         [[fault]]\nname = \"isolate\"\non = \"n2\"\nfrom = \"2s\"\n",
    );
    let mut cluster = FakeCluster::new(&plan, 1, Misbehavior::default());
    cluster.nemesis.plan_outage(1_000, Fault::Kill, None);
    cluster.begin();
    cluster.tick_for(1_000);
    cluster.nemesis.begin_outage();
    cluster.tick_for(30_000);
    assert_eq!(cluster.nemesis.outage_state(), Some(FaultState::Confirmed));
    cluster.nemesis.end_outage(cluster.now_ms);
    assert!(!cluster.nemesis.serves_after_outage());
    cluster.tick_for(30_000);
    assert!(cluster.nemesis.serves_after_outage());
    let [before, after, loss] = &cluster.nemesis.records()[..] else { panic!("three faults") };
    assert_eq!(loss.nodes, ["c1", "n1", "n2", "n3"]);
    assert_eq!(loss.state, FaultState::Cleared);
    assert!(before.cleared_ms <= loss.asked_ms && loss.cleared_ms <= after.asked_ms);
}
