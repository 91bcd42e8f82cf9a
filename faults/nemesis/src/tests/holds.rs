//! Holds in recipes, and the waits after which they are released.

use super::*;

fn recipe(steps: &str) -> Plan {
    let head = "[[recipe]]\nname = 'r'\ndamage = 'any'\nfrom = '1s'";
    let plan = plan(&format!("{DEDICATED}[time]\nrun = '90s'\n{head}\nstep = [{steps}]"));
    assert_eq!(plan::load("resolved", &plan.to_toml(), &[]).unwrap().plan, plan);
    plan
}

const TWO_HOLDS: &str = "
    { id = 'first', do = 'hold-request', on = 'controller', api = 'alter-partition' },
    { do = 'hold-response', on = 'leader' },
    { wait = 'held', step = 'first', timeout = '50s' },";

#[test]
fn a_hold_stays_armed_during_later_steps_and_is_not_confirmed_without_a_message() {
    let plan = recipe(TWO_HOLDS);
    let mut cluster =
        FakeCluster::new(&plan, 1, Misbehavior { no_effect: true, ..Misbehavior::default() });
    cluster.run(&plan);
    for record in cluster.nemesis.records() {
        assert_eq!((record.state, record.confirmed_ms), (FaultState::NotConfirmed, None));
        assert!(record.healed_ms.unwrap() >= record.asked_ms.unwrap() + 50_000, "{record:#?}");
    }
}

#[test]
fn the_wait_for_a_hold_ends_with_its_confirmation() {
    let record = &ran(&recipe(TWO_HOLDS), 1).nemesis.records()[0];
    assert_eq!(record.state, FaultState::Cleared);
    assert!(record.healed_ms.unwrap() < record.confirmed_ms.unwrap() + 1_000, "{record:#?}");
}

#[test]
fn a_recipe_waits_for_changes_since_a_step() {
    let returns = "{ wait = 'fenced', step = 'k' }, { heal = 'k' },";
    for (on, before, wait, is_reached) in [
        ("leader", "", "'leader-changed', since", true),
        ("follower", "", "'leader-changed', since", false),
        ("leader", returns, "'controller-changed', since", false),
        ("follower", "", "'isr-changed', since", true),
        ("follower", returns, "'isr-changed', since", true),
        ("follower", returns, "'unfenced', step", true),
        ("follower", "{ wait = 'fenced', step = 'k' },", "'unfenced', step", false),
    ] {
        let steps =
            format!("{{ id = 'k', do = 'kill', on = '{on}' }}, {before} {{ wait = {wait} = 'k' }}");
        let record = &ran(&recipe(&steps), 1).nemesis.records()[0];
        assert_eq!(!kinds(record).contains(&"recipe_abandoned"), is_reached, "{steps}");
    }
}
