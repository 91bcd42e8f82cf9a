//! Each event that drawn faults wait for occurs, so that they are injected.

use scenario::Scenario;
use sim::run::run;
use sim::search::swarm;
use std::collections::BTreeSet;

/// The names of the events that the schedule's faults wait for.
fn awaited(scenario: &Scenario) -> BTreeSet<String> {
    let names = scenario.faults.iter().filter_map(|fault| serde_json::to_value(fault.upon?).ok());
    names.filter_map(|name| name.as_str().map(str::to_owned)).collect()
}

#[test]
fn a_fault_is_injected_upon_each_event() {
    let schedules: Vec<Scenario> = (0..5_000).map(swarm::draw).collect();
    let mut missing: BTreeSet<String> = schedules.iter().flat_map(awaited).collect();
    for scenario in &schedules {
        if awaited(scenario).is_disjoint(&missing) {
            continue;
        }
        for line in run(scenario, true).timeline {
            if let Some((_, event)) = line.text.split_once(", upon ") {
                missing.remove(event);
            }
        }
    }
    assert_eq!(missing, BTreeSet::new());
}
