//! Orders of faults that are dangerous for any replicated state. "The leader" is that of the
//! episode's subject: of a partition, of the quorum, or a coordinator.

use super::episode::Episode;
use scenario::{ClusterEvent, FaultKind, FaultTarget};

type Pattern = fn(&mut Episode<'_>);

/// With their weights.
const PATTERNS: &[(usize, Pattern)] = &[
    (3, crash_with_unreplicated_state),
    (3, replace_a_running_leader),
    (2, fail_over_twice),
    (2, stop_all_replicas),
    (3, stop_again_while_starting),
    (3, leave_and_rejoin),
    (2, miss_operations),
    (3, interrupt_operations),
    (6, disturb_requests),
    (1, cut_off_clients),
    (1, move_clocks),
];

pub(super) fn draw(episode: &mut Episode<'_>) {
    episode.draw.weighted(PATTERNS)(episode);
}

/// The leader crashes with changes that no follower has.
fn crash_with_unreplicated_state(episode: &mut Episode<'_>) {
    let alone_ms = episode.draw.scaled(100, 1_000);
    episode.stop_replication(alone_ms + 50);
    if episode.draw.percent(50) {
        // The followers stay in the ISR.
        episode.add(alone_ms + 50, FaultKind::LoseRequest(episode.of_leader("alter-partition")));
    }
    episode.maybe_operate();
    episode.wait(alone_ms * 3 / 4);
    episode.maybe_administer();
    episode.wait(alone_ms / 4);
    let down_ms = episode.draw.scaled(100, 1_500);
    episode.crash(episode.leader(), down_ms);
    episode.wait_up_to(400);
    episode.maybe_operate();
}

/// The leader is replaced while it serves its clients, and may be elected again.
fn replace_a_running_leader(episode: &mut Episode<'_>) {
    let for_ms = episode.beyond_session_ms();
    if episode.draw.percent(70) {
        for follower in episode.followers() {
            episode.cut(episode.leader(), follower, for_ms);
        }
    }
    if episode.draw.percent(50) {
        // It learns of its successor at once.
        episode.add(for_ms, FaultKind::LoseRequest(episode.of_leader("broker-heartbeat")));
    } else {
        episode.cut(episode.leader(), FaultTarget::Controller, for_ms);
    }
    episode.maybe_operate();
    let returned_ms = for_ms + episode.draw.between(100, 800);
    // Its successor leads, and it does not know that yet.
    episode.wait(for_ms - 50);
    episode.maybe_administer();
    episode.wait(returned_ms - for_ms + 50);
    match episode.draw.percent(60) {
        true => episode.add(0, FaultKind::ElectPreferred),
        false => episode.stop(episode.leader(), 300),
    }
}

/// Two leaders in a row have changes that few replicas get (KIP-279; Raft paper, figure 8).
fn fail_over_twice(episode: &mut Episode<'_>) {
    let [one, other] = episode.followers();
    let (behind_ms, down_ms) = (episode.draw.between(50, 300), episode.beyond_session_ms() + 500);
    episode.cut(episode.leader(), one.clone(), behind_ms + 100);
    if episode.draw.percent(70) {
        episode.cut(one, other, behind_ms + down_ms);
    }
    episode.maybe_operate();
    episode.wait(behind_ms);
    episode.crash(episode.leader(), down_ms);
    let (led_ms, down_ms) = (episode.draw.between(50, down_ms), episode.draw.scaled(100, 900));
    episode.wait(led_ms);
    episode.maybe_administer();
    episode.crash(episode.leader(), down_ms);
}

/// The followers stop, and then mostly the leader too. They return in any order (KIP-966).
fn stop_all_replicas(episode: &mut Episode<'_>) {
    episode.maybe_operate();
    for target in episode.followers() {
        let down_ms = episode.draw.between(200, 2_000);
        match episode.draw.percent(70) {
            true => episode.add(down_ms, FaultKind::Kill { target }),
            false => episode.silence(target, down_ms),
        }
        episode.wait_up_to(400);
    }
    if episode.draw.percent(50) {
        // Until the ISR is below its minimum, and the followers are eligible leader replicas.
        episode.wait(episode.timeouts.session_ms);
        episode.maybe_operate();
        episode.wait_up_to(400);
    }
    if episode.draw.percent(80) {
        let down_ms = episode.draw.scaled(50, 2_500);
        episode.stop(episode.leader(), down_ms);
    }
    episode.maybe_operate();
}

/// A node stops again and again, each time soon after its start. It may not reach the others.
fn stop_again_while_starting(episode: &mut Episode<'_>) {
    let mut target = episode.any_replica();
    if episode.draw.percent(30) {
        let for_ms = episode.draw.between(300, 1_200);
        episode.add(for_ms, FaultKind::Isolate { target: target.clone() });
    }
    for _ in 0..episode.draw.between(1, 3) {
        let target = std::mem::replace(&mut target, FaultTarget::Same);
        // A controlled shutdown ends with a restart after 300 ms.
        match episode.draw.percent(50) {
            true => episode.add(300, FaultKind::Shutdown { target }),
            false => episode.crash(target, 300),
        }
        episode.maybe_administer();
        episode.wait(290);
        episode.wait_for(ClusterEvent::ProcessStarted);
        episode.wait_up_to(500);
    }
    // The node may have appended records again.
    let running_ms = episode.draw.of(&[0, 200, 1_000]);
    episode.wait(running_ms);
    episode.add(200, FaultKind::PowerLoss { target });
}

/// A follower leaves the ISR and returns, while requests to change the ISR are lost or late. It may
/// fail again before they arrive (KIP-497, KIP-903).
fn leave_and_rejoin(episode: &mut Episode<'_>) {
    let [follower, _] = episode.followers();
    let timeouts = episode.timeouts;
    let absent_ms = timeouts.session_ms.min(timeouts.lag_ms * 3 / 2) + 300;
    let isr_changes = episode.of_leader("alter-partition");
    if episode.draw.percent(30) {
        episode.disturb(isr_changes.clone(), absent_ms);
    }
    episode.silence(follower.clone(), absent_ms);
    episode.wait(absent_ms);
    episode.maybe_administer();
    let returned_ms = episode.draw.between(100, 500);
    episode.disturb(isr_changes, returned_ms);
    episode.wait(returned_ms);
    episode.maybe_administer();
    if episode.draw.percent(60) {
        episode.cut(episode.leader(), follower.clone(), 2 * absent_ms);
    }
    let again_ms = episode.draw.of(&[50, absent_ms]);
    episode.silence(follower, again_ms);
    if episode.draw.percent(40) {
        episode.wait_for(ClusterEvent::IsrExpanded);
        episode.crash(episode.leader(), 500);
    }
}

/// A node is absent during many operations, and may have to load a snapshot or reset its log.
fn miss_operations(episode: &mut Episode<'_>) {
    episode.operate();
    episode.wait(200);
    let (target, absent_ms) = (episode.any_replica(), episode.draw.between(800, 2_500));
    episode.silence(target, absent_ms);
    let operations = episode.draw.scaled(2, 12);
    for _ in 0..operations {
        episode.operate();
        episode.wait(absent_ms / operations);
    }
}

/// Nodes stop during operations, or soon after them.
fn interrupt_operations(episode: &mut Episode<'_>) {
    for _ in 0..episode.draw.between(1, 4) {
        episode.operate();
        episode.wait_up_to(300);
        let targets = [episode.leader(), episode.any_replica(), FaultTarget::Controller];
        let target = targets[episode.draw.of(&[0, 0, 1, 1, 2])].clone();
        let down_ms = episode.draw.scaled(20, 600);
        episode.stop(target, down_ms);
        let pause_ms = episode.draw.between(100, 600);
        episode.wait(down_ms + pause_ms);
    }
}

/// The subject's own requests are lost or late, during operations or before a failover.
fn disturb_requests(episode: &mut Episode<'_>) {
    for _ in 0..episode.draw.between(1, 4) {
        episode.maybe_operate();
        episode.wait_up_to(400);
        let (messages, for_ms) = (episode.of_subject(), episode.draw.between(300, 1_200));
        episode.disturb(messages, for_ms);
        episode.wait(for_ms / 2);
    }
    if episode.draw.percent(40) {
        episode.crash(episode.leader(), 500);
    }
}

/// Half of the clients reach no node, until their sessions and transactions may have expired.
fn cut_off_clients(episode: &mut Episode<'_>) {
    let for_ms = episode.draw.between(800, 2_500);
    episode.add(for_ms, FaultKind::Partition { left: episode.scenario.node_ids().collect() });
    episode.maybe_operate();
}

/// The wall clocks of the replicas jump together.
fn move_clocks(episode: &mut Episode<'_>) {
    let by_ms = episode.draw.scaled(500, 20_000).cast_signed() * episode.draw.of(&[-1, 1]);
    for target in episode.followers().into_iter().chain([episode.leader()]) {
        episode.add(0, FaultKind::ClockJump { target, by_ms });
    }
    episode.maybe_operate();
}
