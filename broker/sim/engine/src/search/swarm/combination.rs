//! Sequences of faults that have broken replicated systems and that independent random faults
//! hardly ever produce.

use super::{Draw, log};
use scenario::{FaultKind, FaultTarget, Scenario, ScheduledFault};

pub(super) fn draw(
    draw: &mut Draw,
    scenario: &Scenario,
    at_ms: u64,
    faults: &mut Vec<ScheduledFault>,
) {
    let (topic, partition) = log(draw, scenario);
    let leader = FaultTarget::Leader(topic, partition);
    let follower = |nth| FaultTarget::Follower(topic, partition, nth);
    let mut add = |after_ms: u64, for_ms: u64, kind: FaultKind| {
        faults.push(ScheduledFault::at(at_ms + after_ms, for_ms, kind));
    };
    match draw.between(0, 9) {
        // The leader loses its followers and then dies: detects acknowledgements before the ISR has
        // the records.
        0 => {
            let starved_ms = draw.between(200, 700);
            add(0, starved_ms + 300, FaultKind::Stall { target: follower(0) });
            add(0, starved_ms + 300, FaultKind::Stall { target: follower(1) });
            add(starved_ms, draw.between(500, 2_000), FaultKind::Kill { target: leader });
        }
        // Two leader changes before a follower has fetched in between (KIP-101, KIP-279).
        1 => {
            let apart_ms = draw.scaled(20, 900);
            add(0, draw.scaled(100, 1_500), FaultKind::Kill { target: leader.clone() });
            add(apart_ms, draw.scaled(100, 1_500), FaultKind::Kill { target: leader });
        }
        // A leader is cut off from the controller and does not learn that it was replaced.
        2 => {
            let cut_ms = draw.between(700, 2_500);
            add(
                0,
                cut_ms,
                FaultKind::Cut {
                    from: leader.clone(),
                    to: FaultTarget::Controller,
                    one_way: false,
                },
            );
            add(
                draw.between(0, 300),
                cut_ms,
                FaultKind::Cut { from: leader, to: follower(0), one_way: false },
            );
        }
        // The same by a long pause; then it is elected again.
        3 => {
            let pause_ms = draw.between(650, 2_000);
            add(0, pause_ms, FaultKind::Stall { target: leader.clone() });
            add(
                pause_ms + draw.between(0, 400),
                draw.between(300, 1_500),
                FaultKind::Kill { target: leader },
            );
        }
        // The ISR shrinks to the leader, which fails while the followers return.
        4 => {
            let starved_ms = draw.between(900, 2_200);
            let are_killed = draw.percent(50);
            for target in [follower(0), follower(1)] {
                let kill = FaultKind::Kill { target: target.clone() };
                add(0, starved_ms, if are_killed { kill } else { FaultKind::Stall { target } });
            }
            let kind = match draw.between(0, 3) {
                0 => FaultKind::PowerLoss { target: leader },
                1 => FaultKind::Wipe { target: leader },
                _ => FaultKind::Kill { target: leader },
            };
            add(starved_ms - draw.between(0, 300), draw.between(300, 2_000), kind);
        }
        // A follower that has just rejoined the ISR becomes leader.
        5 => {
            add(0, draw.scaled(100, 1_500), FaultKind::Kill { target: follower(0) });
            let after_ms = draw.between(300, 2_500);
            add(after_ms, draw.scaled(100, 1_500), FaultKind::Kill { target: leader.clone() });
            add(
                after_ms + draw.scaled(20, 600),
                draw.scaled(100, 1_000),
                FaultKind::Kill { target: leader },
            );
        }
        // The controller fails during a leader election.
        6 => {
            add(0, draw.scaled(100, 1_500), FaultKind::Kill { target: leader });
            add(
                draw.scaled(1, 400),
                draw.scaled(100, 1_500),
                FaultKind::Kill { target: FaultTarget::Controller },
            );
        }
        // Voters lose unsynced state right after they voted.
        7 => {
            add(0, draw.scaled(100, 1_500), FaultKind::Stall { target: FaultTarget::Controller });
            add(
                draw.between(200, 900),
                draw.scaled(20, 300),
                FaultKind::PowerLoss { target: FaultTarget::Voter(0) },
            );
            add(
                draw.between(200, 1_200),
                draw.scaled(20, 300),
                FaultKind::PowerLoss { target: FaultTarget::Voter(1) },
            );
        }
        // Producers retry batches that the new leader already has (KIP-98).
        8 => {
            let cut_ms = draw.between(50, 600);
            add(
                0,
                cut_ms,
                FaultKind::SlowNetwork {
                    target: leader.clone(),
                    delay_us_mean: draw.scaled(5_000, 100_000),
                },
            );
            add(
                draw.between(0, cut_ms),
                draw.scaled(100, 1_500),
                FaultKind::Kill { target: leader },
            );
        }
        // Rolling restarts with less time between them than is recommended.
        _ => {
            let apart_ms = draw.scaled(100, 1_500);
            for (step, node) in scenario.node_ids().enumerate() {
                let target = FaultTarget::Node(node);
                let kind = if draw.percent(70) {
                    FaultKind::Shutdown { target }
                } else {
                    FaultKind::Kill { target }
                };
                add(step as u64 * apart_ms, draw.scaled(20, 500), kind);
            }
        }
    }
}
