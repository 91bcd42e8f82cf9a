//! Two log directories on the nodes of some schedules, with replicas that move between them
//! (KIP-113). A failing disk then often takes only one directory offline (KIP-112). The draws of
//! other modules are not affected.

use super::{Draw, log};
use scenario::{FailingOp, FaultKind, FaultTarget, Scenario, ScheduledFault};

const CHANCE_PERCENT: u64 = 10;
pub(super) const LOG_DIRS: [&str; 2] = ["data", "data-2"];

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "log directories");
    if draw.feature(scenario, CHANCE_PERCENT) {
        move_replicas(&mut draw, scenario);
    }
}

pub(super) fn add_directory(scenario: &mut Scenario) {
    scenario.cluster.properties.insert("log.dirs".to_owned(), LOG_DIRS.join(","));
}

/// Some moves are interrupted.
fn move_replicas(draw: &mut Draw, scenario: &mut Scenario) {
    add_directory(scenario);
    for _ in 0..draw.between(1, 6) {
        let (topic, partition) = log(draw, scenario);
        let broker = u16::try_from(draw.between(1, scenario.cluster.brokers.into())).expect("few");
        let log_dir = draw.of(&LOG_DIRS).to_owned();
        let at_ms = draw.between(0, scenario.phases.faults_ms);
        let kind = FaultKind::MoveReplica { topic, partition, broker, log_dir };
        scenario.faults.push(ScheduledFault::at(at_ms, 0, kind));
        let target = FaultTarget::Node(broker);
        let kind = match draw.between(0, 7) {
            0 => FaultKind::Kill { target },
            1 => FaultKind::PowerLoss { target },
            2 => FaultKind::Shutdown { target },
            3 => FaultKind::DiskError { target, op: draw.of(&[FailingOp::Write, FailingOp::Sync]) },
            _ => continue,
        };
        scenario.faults.push(ScheduledFault::at(
            at_ms + draw.scaled(2, 200),
            draw.scaled(10, 500),
            kind,
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moved_replicas_keep_their_records() {
        let mut moved = 0;
        for seed in 0..3 {
            let mut scenario = crate::search::swarm::broad(seed);
            move_replicas(&mut Draw::new(seed, "log directories"), &mut scenario);
            let outcome = crate::run::run(&scenario, false);
            assert_eq!(outcome.failure, None, "seed {seed}");
            moved += outcome.states.get("log directory: replica moved").unwrap_or(&0);
        }
        assert!(moved > 0);
    }
}
