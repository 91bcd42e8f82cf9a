//! Gives some schedules a dynamic quorum (KIP-853), whose voters change or lose their disks. The
//! draws of other modules are not affected.

use super::Draw;
use crate::faults::budget::FaultBudget;
use scenario::{ClusterEvent, FaultKind, FaultTarget, Messages, Peers, Scenario, ScheduledFault};

const CHANCE_PERCENT: u64 = 10;

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "voters");
    // A voter that restores its metadata log needs all others, also one that is removed meanwhile.
    if scenario.exceeds_promise
        || restores_a_log(scenario)
        || !draw.feature(scenario, CHANCE_PERCENT)
    {
        return;
    }
    if may_lose_a_disk(scenario) && draw.percent(50) {
        replace_disks(&mut draw, scenario);
    } else {
        change(&mut draw, scenario);
    }
}

fn may_lose_a_disk(scenario: &Scenario) -> bool {
    scenario.voter_ids().count() >= 3
        && (scenario.cluster.dedicated_controllers > 0
            || FaultBudget::new(scenario).has_spare_copies())
}

fn restores_a_log(scenario: &Scenario) -> bool {
    scenario.faults.iter().any(|fault| matches!(fault.kind, FaultKind::DamagedMetadata { .. }))
}

fn make_dynamic(scenario: &mut Scenario) {
    scenario.exceeds_promise = false;
    scenario.cluster.dynamic_quorum = true;
    scenario.phases.left_out.clear();
}

fn any_voter(draw: &mut Draw) -> FaultTarget {
    let other = FaultTarget::Voter(draw.of(&[0, 1, 2]));
    draw.of(&[FaultTarget::Controller, other])
}

/// Voters lose their disks, and an administrator replaces them, or they join by themselves.
fn replace_disks(draw: &mut Draw, scenario: &mut Scenario) {
    make_dynamic(scenario);
    let joins = draw.percent(50).to_string();
    scenario.cluster.properties.insert("controller.quorum.auto.join.enable".to_owned(), joins);
    for _ in 0..draw.between(1, 3) {
        let (at_ms, for_ms) = (draw.between(0, scenario.phases.faults_ms), draw.scaled(10, 1_000));
        let kind = FaultKind::Wipe { target: any_voter(draw) };
        scenario.faults.push(ScheduledFault::at(at_ms, for_ms, kind));
        let returned_ms = at_ms + for_ms + draw.scaled(5, 500);
        disturb(draw, scenario, returned_ms);
    }
}

/// Bursts of additions and removals, some of them right after an election.
fn change(draw: &mut Draw, scenario: &mut Scenario) {
    make_dynamic(scenario);
    scenario.cluster.observers =
        draw.of(&[0, 1, 1, 2]).max(u16::from(scenario.voter_ids().count() == 1));
    for _ in 0..draw.between(1, 4) {
        let mut at_ms = draw.between(0, scenario.phases.faults_ms);
        disturb(draw, scenario, at_ms);
        for _ in 0..draw.between(1, 3) {
            let kind = addition_or_removal(draw);
            let upon = draw.percent(25).then_some(ClusterEvent::ControllerElected);
            scenario.faults.push(ScheduledFault { upon, ..ScheduledFault::at(at_ms, 0, kind) });
            at_ms += draw.scaled(1, 400);
        }
    }
    scenario.faults.sort_by_key(|fault| fault.at_ms);
}

pub(super) fn addition_or_removal(draw: &mut Draw) -> FaultKind {
    match draw.percent(50) {
        true => FaultKind::AddVoter { target: FaultTarget::Observer(draw.of(&[0, 1])) },
        false => FaultKind::RemoveVoter { target: any_voter(draw) },
    }
}

/// Faults around a change at this time: its record reaches few voters, and its leader fails; or its
/// request is lost or late.
fn disturb(draw: &mut Draw, scenario: &mut Scenario, at_ms: u64) {
    let messages = |api: &str, target, messages, delay_ms| Messages {
        api: api.to_owned(),
        target,
        peers: Peers::Nodes,
        messages,
        delay_ms,
    };
    let before_ms = at_ms.saturating_sub(draw.scaled(1, 200));
    let target = any_voter(draw);
    let api = draw.of(&["add-raft-voter", "remove-raft-voter"]);
    let kind = match draw.between(0, 6) {
        0 | 1 => FaultKind::LoseResponse(messages("fetch", Some(target), 0, 0)),
        2 => FaultKind::SlowDisk { target, factor: draw.u32(10, 500) },
        3 => {
            FaultKind::Cut { from: FaultTarget::Controller, to: target, one_way: draw.percent(50) }
        }
        4 => FaultKind::LoseResponse(messages(api, None, 1, 0)),
        5 => FaultKind::DelayApi(messages(api, None, 1, draw.scaled(50, 3_000))),
        _ => return,
    };
    scenario.faults.push(ScheduledFault::at(before_ms, draw.scaled(200, 2_000), kind));
    if draw.percent(60) {
        let target = FaultTarget::Controller;
        let kind = match draw.between(0, 4) {
            0 => FaultKind::Kill { target },
            1 => FaultKind::PowerLoss { target },
            2 => FaultKind::Stall { target },
            3 => FaultKind::Shutdown { target },
            _ => FaultKind::Isolate { target },
        };
        let after_ms = at_ms + draw.scaled(2, 300);
        scenario.faults.push(ScheduledFault::at(after_ms, draw.scaled(50, 2_000), kind));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How often the first suitable schedules reach the states, after `prepare`.
    fn reached<const N: usize>(
        prepare: fn(&mut Draw, &mut Scenario),
        states: [&str; N],
    ) -> [u64; N] {
        let is_plain = |scenario: &Scenario| {
            may_lose_a_disk(scenario)
                && !restores_a_log(scenario)
                && !scenario.cluster.dynamic_quorum
        };
        let scenarios = (0..).map(crate::search::swarm::broad).filter(is_plain);
        scenarios.take(5).fold([0; N], |sums, mut scenario| {
            prepare(&mut Draw::new(scenario.seed, "voters"), &mut scenario);
            let outcome = crate::run::run(&scenario, false);
            assert_eq!(outcome.failure, None, "seed {}", scenario.seed);
            std::array::from_fn(|at| sums[at] + outcome.states.get(states[at]).unwrap_or(&0))
        })
    }

    #[test]
    #[ignore = "a long test"]
    fn voters_are_added_and_removed() {
        let [added, removed] = reached(change, ["quorum: voter added", "quorum: voter removed"]);
        assert!(added > 0 && removed > 0, "{added} {removed}");
    }

    #[test]
    #[ignore = "a long test"]
    fn voters_return_with_new_disks() {
        assert_ne!(reached(replace_disks, ["quorum: disk replaced"]), [0]);
    }
}
