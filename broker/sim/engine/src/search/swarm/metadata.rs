//! Damages the metadata log of a voter in a few schedules. The draws of other modules are not
//! affected.

use super::Draw;
use scenario::{FaultKind, FaultTarget, MetadataDamage, Scenario, ScheduledFault};

const CHANCE_PERCENT: u64 = 8;

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "metadata damage");
    if !draw.feature(scenario, CHANCE_PERCENT) {
        return;
    }
    for _ in 0..draw.between(1, 3) {
        let target = match draw.between(0, 2) {
            0 => FaultTarget::Controller,
            nth => FaultTarget::Voter(u16::from(nth == 1)),
        };
        let damage = draw.of(&[
            MetadataDamage::FlippedBit,
            MetadataDamage::ShorterLog,
            MetadataDamage::MissingDirectory,
        ]);
        let at_ms = draw.between(0, scenario.phases.faults_ms);
        let kind = FaultKind::DamagedMetadata { target, damage };
        scenario.faults.push(ScheduledFault::at(at_ms, draw.scaled(100, 2_500), kind));
    }
}
