//! Puts files of other software into the data directories of a few schedules. The draws of other
//! modules are not affected.

use super::Draw;
use scenario::{FaultKind, FaultTarget, Scenario, ScheduledFault};

const CHANCE_PERCENT: u64 = 5;

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "foreign files");
    if !draw.feature(scenario, CHANCE_PERCENT) {
        return;
    }
    for _ in 0..draw.between(1, 2) {
        let node = draw.between(1, scenario.cluster.brokers.into());
        let target = FaultTarget::Node(u16::try_from(node).expect("few nodes"));
        let at_ms = draw.between(0, scenario.phases.faults_ms);
        let kind = FaultKind::ForeignFiles { target };
        scenario.faults.push(ScheduledFault::at(at_ms, draw.scaled(50, 1_000), kind));
    }
}
