//! When a fault is confirmed, and when the nemesis gives it up.

use super::*;

#[test]
fn a_fault_that_is_healed_before_its_confirmation_is_not_confirmed() {
    let text = "[time]\nrun = \"2s\"\nheal = \"1s\"\n\
        [[fault]]\nname = \"stall\"\non = \"leader\"\nfrom = \"1s\"\nfor = \"1s\"\n";
    let plan = plan(text);
    let mut cluster =
        FakeCluster::new(&plan, 1, Misbehavior { no_effect: true, ..Misbehavior::default() });
    cluster.run(&plan);
    let [record] = &cluster.nemesis.records()[..] else { panic!("one fault was planned") };
    assert!(record.healed_ms.unwrap() < record.asked_ms.unwrap() + 5_000, "before the time limit");
    assert_eq!(record.state, FaultState::NotConfirmed, "{record:#?}");
    assert!(record.confirmed_ms.is_none() && record.cleared_ms.is_some());
    assert_eq!(record.evidence.last().unwrap().kind, "healed_before_confirmed");
}

#[test]
fn a_fault_is_given_up_only_by_a_probe_that_began_after_the_time_limit() {
    let text = "[limits]\nrecovery_wait = \"0s\"\n\
        [[fault]]\nname = \"kill\"\non = \"n1\"\nfrom = \"1s\"\nfor = \"1s\"\n";
    let mut nemesis = FakeCluster::new(&plan(text), 1, Misbehavior::default()).nemesis;
    let (fault_id, node) = (1, "n1".to_string());
    let probe = Action::Probe { fault_id, node: node.clone(), expect: Expect::InEffect };
    let running = Event::Probing { fault_id, node: node.clone() };
    let unseen = Event::NotConfirmed { fault_id, node: node.clone(), reason: "why".to_string() };
    nemesis.on_event(0, Event::Begin);
    let requested = nemesis.on_event(1_000, Event::Tick);
    assert!(matches!(requested[..], [Action::Inject { .. }]), "{requested:?}");
    // The time limit counts from the end of the injection.
    let probe = std::slice::from_ref(&probe);
    assert_eq!(nemesis.on_event(9_000, Event::Done { fault_id, node }), probe);
    assert_eq!(nemesis.on_event(20_000, Event::Tick), [], "one probe at a time");
    // The first probe began before the time limit.
    assert_eq!(nemesis.on_event(20_010, unseen.clone()), probe);
    assert_eq!(nemesis.records()[0].state, FaultState::Asked);
    // A command on another machine has a time limit of its own.
    assert_eq!(nemesis.on_event(20_020, running), probe);
    assert_eq!(nemesis.records()[0].state, FaultState::Asked);
    let given_up = nemesis.on_event(20_030, unseen);
    assert!(matches!(given_up[..], [Action::Heal { .. }]), "{given_up:?}");
    assert_eq!(nemesis.records()[0].state, FaultState::NotConfirmed);
}

#[test]
fn the_time_limit_begins_when_the_commands_have_answered() {
    let text =
        "[limits]\nrecovery_wait = '0s'\n[[fault]]\nname = 'isolate'\non = 'n1'\nfrom = '1s'";
    let mut nemesis = FakeCluster::new(&plan(text), 1, Misbehavior::default()).nemesis;
    let (fault_id, node) = (1, "n1".to_string());
    let unseen = Event::NotConfirmed { fault_id, node: node.clone(), reason: "why".to_string() };
    nemesis.on_event(0, Event::Begin);
    nemesis.on_event(1_000, Event::Tick);
    nemesis.on_event(1_000, Event::Done { fault_id, node: node.clone() });
    nemesis.on_event(9_000, Event::Probing { fault_id, node });
    for (now_ms, state) in [
        (10_000, FaultState::Asked),
        (14_000, FaultState::Asked),
        (15_000, FaultState::NotConfirmed),
    ] {
        nemesis.on_event(now_ms, unseen.clone());
        assert_eq!(nemesis.records()[0].state, state, "at {now_ms} ms");
    }
}
