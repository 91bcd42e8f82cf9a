//! Tentative recipes, and the keys with which steps name exact partitions and followers.

use super::*;

fn text(steps: &str) -> String {
    format!("[[recipe]]\nname = 'r'\ntentative = true\npartition = 1\nstep = [{steps}]")
}

#[test]
fn a_step_beyond_the_limits_is_skipped_and_followers_stay_those_of_the_beginning() {
    let steps = "{ id = 'a', do = 'kill', on = 'leader' }, { do = 'kill', on = 'followers' },
        { heal = 'a' }, { wait = 'cleared', step = 'a' },
        { do = 'stall', on = 'follower', pick = 'first' },
        { do = 'delete-records', on = 'topic', of = [0, 2] }";
    let cluster = ran(&with_recipe(&text(steps)), 1);
    let records = cluster.nemesis.records();
    let nodes = Vec::from_iter(records.iter().map(|record| record.nodes.join(" ")));
    assert_eq!(nodes, ["n2", "", "n3", "highwater-0 highwater-2"]);
    assert_eq!((records[1].state, cluster.damaged_max), (FaultState::NotInjected, 1));
    assert!(records[1].parameters.contains_key("tentative"));
}

#[test]
fn a_step_whose_turn_never_came_is_not_excused() {
    let steps = "{ wait = 'time', for = '1h' }, { do = 'kill', on = 'leader' }";
    let record = ran(&with_recipe(&text(steps)), 1).nemesis.records().remove(0);
    assert!(
        record.state == FaultState::NotInjected && !record.parameters.contains_key("tentative")
    );
}

#[test]
fn partitions_that_a_step_cannot_have_are_rejected() {
    for (partitions, step, expected) in [
        (1, "{ do = 'kill', on = 'leader' }", "no partition 1"),
        (3, "{ do = 'delete-records', on = 'topic', of = [3] }", "no partition 3"),
        (3, "{ do = 'delete-records', on = 'topic', of = [] }", "`of` selects"),
        (3, "{ do = 'kill', on = 'leader', of = [0] }", "`of` selects"),
    ] {
        let text =
            format!("schema = 1\nname = 'p'\ntopic.partitions = {partitions}\n{}", text(step));
        let error = plan::load("p", &text, &[]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn the_end_of_a_change_of_the_topic_is_probed_only_after_the_nodes_have_returned() {
    let steps = "{ id = 'a', do = 'reassign', replicas = 1 }, { do = 'kill', on = 'n1' },
        { heal = 'a' }, { wait = 'time', for = '3s' }";
    let records = ran(&with_recipe(&text(steps)), 1).nemesis.records();
    assert!(records[0].healed_ms < records[1].healed_ms);
    assert!(records[0].cleared_ms >= records[1].cleared_ms);
}
