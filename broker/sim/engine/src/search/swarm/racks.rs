//! Lets the consumers of some schedules read from the followers in their racks (KIP-392). The draws
//! of other modules are not affected.

use super::Draw;
use scenario::{FaultKind, FaultTarget, Scenario, ScheduledFault};

const CHANCE_PERCENT: u64 = 12;

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "racks");
    if scenario.cluster.brokers > 1 && draw.feature(scenario, CHANCE_PERCENT) {
        place(&mut draw, scenario);
    }
}

/// Places most consumers in some rack. A rack can have several brokers, which then fail together.
fn place(draw: &mut Draw, scenario: &mut Scenario) {
    let mut racks = scenario.cluster.brokers;
    if racks > 2 && draw.percent(50) {
        racks = draw.of(&[2, 3]);
        scenario.cluster.racks = racks;
        lose_rack(draw, scenario);
    }
    place_consumers(draw, scenario, racks);
}

pub(super) fn place_consumers(draw: &mut Draw, scenario: &mut Scenario, racks: u16) {
    let copiers = scenario.copiers.iter_mut().map(|copier| &mut copier.consumer);
    for consumer in scenario.consumers.iter_mut().chain(copiers) {
        let rack = u16::try_from(draw.between(1, racks.into())).expect("few brokers");
        consumer.rack = draw.percent(80).then_some(rack);
    }
}

/// The first rack is never smaller than another one.
fn lose_rack(draw: &mut Draw, scenario: &mut Scenario) {
    let brokers = 1..=scenario.cluster.brokers;
    let nodes: Vec<u16> = brokers.filter(|broker| scenario.rack_of(*broker) == 1).collect();
    let (at_ms, for_ms) = (draw.between(0, scenario.phases.faults_ms), draw.scaled(300, 2_500));
    let kinds = match draw.percent(50) {
        true => vec![FaultKind::Partition { left: nodes }],
        false => {
            nodes.iter().map(|id| FaultKind::Kill { target: FaultTarget::Node(*id) }).collect()
        }
    };
    scenario.faults.extend(kinds.into_iter().map(|kind| ScheduledFault::at(at_ms, for_ms, kind)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consumers_read_from_followers_and_return_to_leaders() {
        let (mut read, mut returned) = (0, 0);
        for seed in 0..4 {
            let mut scenario = crate::search::swarm::broad(seed);
            place(&mut Draw::new(seed, "racks"), &mut scenario);
            let outcome = crate::run::run(&scenario, false);
            assert_eq!(outcome.failure, None, "seed {seed}");
            read += outcome.states.get("consumer: read from a follower").unwrap_or(&0);
            returned += outcome.states.get("consumer: returned to the leader").unwrap_or(&0);
        }
        assert!(read > 0 && returned > 0, "{read} {returned}");
    }
}
