//! The promise of liveness: the cluster recovers after all faults are healed.

use crate::BASELINE_MIN;
use crate::Inputs;
use crate::absent::{may_still_hold, ruling};
use crate::coverage::{Coverage, coverage_of_all};
use crate::ruling::{Ruling, names_of};
use crate::text::seconds;
use model::cluster::Observation;
use model::fault::{FaultRecord, FaultState};
use model::finding::Kind;
use model::history::Phase;
use model::text::number;
use model::unrecovered_log::UnrecoveredLog;
use model::unrecovered_node::UnrecoveredNode;
use model::verdict::{Promise, Unrecovered, VerdictKind};

/// Collects a verdict on each node, log and reader that did not recover. The worst one decides.
pub(crate) fn liveness(inputs: &Inputs) -> Promise {
    let liveness = inputs.liveness;
    let stuck_count = inputs.count(Kind::Stuck);
    let mut found: Vec<(VerdictKind, String)> = Vec::new();
    found.extend(liveness.absent.iter().map(|absent| judge_absent_node(absent, inputs)));
    found.extend(judge_unrecovered_logs(inputs));
    make_unknown(&mut found, why_too_short(inputs).or_else(|| why_unhealthy_before(inputs)));
    if let Some(finding) = inputs.findings(Kind::Stuck).next() {
        let because = format!("Found {} stuck. {}", number(stuck_count), finding.because);
        let mut stuck = [(VerdictKind::Broken, because)];
        // Delays add up: a broker also throttles the empty response after a delay.
        if liveness.throttled_ms > 0 {
            let time = seconds(liveness.throttled_ms);
            make_unknown(&mut stuck, Some(format!("a quota delayed consumers for up to {time}")));
        }
        // The readers may need a node whose absence is not the cluster's failure.
        let excused = liveness.absent.iter().find(|absent| absent.excuse.is_some());
        make_unknown(&mut stuck, excused.map(|absent| format!("{} did not return", absent.node)));
        found.extend(stuck);
    }
    make_unknown(&mut found, why_not_healed(inputs));
    found.extend(liveness.unrecovered_others.iter().map(|why| {
        (VerdictKind::Unknown, format!("highwater did not see a complete recovery: {why}."))
    }));
    let recovered = "Every node returned, every partition has a leader and a full ISR, \
                     and its readers made progress.";
    found.push(match liveness.measured {
        true => (VerdictKind::Held, recovered.into()),
        false => (
            VerdictKind::Unknown,
            "The run ended before the cluster's recovery was checked.".into(),
        ),
    });
    let verdict = VerdictKind::worst(found.iter().map(|(verdict, _)| *verdict));
    let deciding = found.into_iter().filter(|(ruling, _)| *ruling == verdict);
    let because = Vec::from_iter(deciding.map(|(_, because)| because)).join(" ");
    Promise {
        name: "liveness".into(),
        verdict,
        promised: format!(
            "within {} s after all faults are healed, every node returns, \
             every partition has a leader and a full ISR, and its readers make progress",
            liveness.deadline_ms.div_ceil(1000)
        ),
        because,
        count: (liveness.never_recovered.len() + liveness.absent.len()) as u64 + stuck_count,
        checks: names_of(&[Kind::Stuck]),
    }
}

/// The nodes and the logs that break the promise.
pub(crate) fn violations(inputs: &Inputs) -> Unrecovered {
    if why_too_short(inputs).or(why_unhealthy_before(inputs)).or(why_not_healed(inputs)).is_some() {
        return Unrecovered::default();
    }
    let mut nodes = inputs.liveness.absent.clone();
    nodes.retain(|node| matches!(ruling(node, inputs), Ruling::Broken));
    let mut logs = inputs.liveness.never_recovered.clone();
    logs.retain(|log| {
        matches!(coverage_if_leaderless(log, inputs), None | Some(Coverage::Covered(_)))
    });
    Unrecovered { nodes: nodes.into_iter().map(|node| node.node).collect(), logs }
}

/// If there is a reason for doubt, makes each broken verdict unknown, and appends the reason.
fn make_unknown(found: &mut [(VerdictKind, String)], why: Option<String>) {
    let Some(why) = why else { return };
    for (verdict, because) in found.iter_mut().filter(|(ruling, _)| *ruling == VerdictKind::Broken)
    {
        (*verdict, *because) = (VerdictKind::Unknown, format!("{because} But {why}."));
    }
}

/// Why the cluster may still be harmed. The promise applies only after highwater has undone all
/// that it did.
fn why_not_healed(inputs: &Inputs) -> Option<String> {
    if inputs.has_other_actors() {
        return Some(
            "highwater cannot know whether others have ended their work on the cluster".into(),
        );
    }
    let is_on_node = |fault: &&FaultRecord| fault.sides().any(|on| inputs.brokers.contains_key(on));
    // A fault's mechanism may have restored such a broker at an address that its followers cannot
    // reach.
    let leads_unrecovered_log = |node: &String| {
        let mut leaders = inputs.liveness.never_recovered.iter().filter_map(|log| log.leader);
        leaders.any(|leader| inputs.node_id(node) == Some(leader))
            && inputs.liveness.absent.iter().all(|absent| absent.node != *node)
    };
    let active = inputs.faults.iter().filter(is_on_node).find(|fault| {
        may_still_hold(fault)
            || fault.state == FaultState::NotReturned
                && fault.nodes.iter().any(leads_unrecovered_log)
    });
    active.map(|fault| format!("fault {} ({}) may still be active", fault.id, fault.name))
}

fn judge_absent_node(absent: &UnrecoveredNode, inputs: &Inputs) -> (VerdictKind, String) {
    let observed = format!("not-returned: {}", absent.because);
    match ruling(absent, inputs) {
        Ruling::Broken => (VerdictKind::Broken, format!("{observed}.")),
        Ruling::NotCovered(why) => (
            VerdictKind::NotPromised,
            format!("{observed}. The promise does not cover this: {why}."),
        ),
        Ruling::Unknown(why) => (
            VerdictKind::Unknown,
            format!("{observed}. The cause may be outside the cluster: {why}."),
        ),
    }
}

/// Why the cluster did not have the whole time to recover: the harness paused, which also stops its
/// proxies and file systems. After that, the limit is longer by the pause. `None`: it had the time.
fn why_too_short(inputs: &Inputs) -> Option<String> {
    let phases = &inputs.facts.phases;
    let (healed_ms, _) = phases.iter().rfind(|(_, phase)| *phase == Phase::Settle)?;
    let checked = phases.iter().find(|(at_ms, phase)| *phase > Phase::Settle && at_ms >= healed_ms);
    let checked_ms = checked.map_or(inputs.facts.last_event_ms, |(at_ms, _)| *at_ms);
    let within = |until_ms: u64| (*healed_ms..=checked_ms).contains(&until_ms);
    let mut pauses = inputs.facts.harness_pauses.iter();
    let pause = pauses.rfind(|pause| pause.is_disturbing() && within(pause.until_ms))?;
    let left_ms = checked_ms - pause.until_ms;
    (left_ms < inputs.liveness.deadline_ms.saturating_add(pause.length_ms)).then(|| {
        format!(
            "highwater itself did not run for {}, and the cluster had only {} after that",
            seconds(pause.length_ms),
            seconds(left_ms)
        )
    })
}

/// Why the cluster may have been unhealthy even without faults. Such a cluster, for example on a
/// machine that is too busy, does not show how it recovers.
fn why_unhealthy_before(inputs: &Inputs) -> Option<String> {
    let has_faults = inputs.faults.iter().any(|fault| fault.asked_ms.is_some());
    if inputs.baseline.is_none() && inputs.interrupted.is_some() && !has_faults {
        return Some("the run ended before it had seen the cluster healthy".to_string());
    }
    // NaN: no send of the baseline was answered.
    if inputs.baseline.is_some_and(|share| share.is_nan() || share < BASELINE_MIN) {
        return Some("the cluster was not healthy before the first fault either".to_string());
    }
    // A node that has exited has a ruling of its own.
    if !has_faults && !inputs.faults.is_empty() && inputs.liveness.absent.is_empty() {
        return Some("no fault was injected, so the cause may be outside the cluster".to_string());
    }
    None
}

fn judge_unrecovered_logs(inputs: &Inputs) -> Option<(VerdictKind, String)> {
    let never = &inputs.liveness.never_recovered;
    if never.is_empty() {
        return None;
    }
    let shown = never.iter().take(3).map(|log| log.because.as_str()).collect::<Vec<_>>().join("; ");
    let more = never.len().saturating_sub(3);
    let more = if more > 0 { format!("; and {more} more") } else { String::new() };
    let found = format!("never-recovered: {shown}{more}.");
    let (mut excuse, mut doubt) = (None, None);
    for unrecovered in never {
        match coverage_if_leaderless(unrecovered, inputs) {
            None | Some(Coverage::Covered(_)) => return Some((VerdictKind::Broken, found)),
            Some(Coverage::NotCovered(why)) => excuse = excuse.or(Some(why)),
            Some(Coverage::Unknown(why)) => doubt = doubt.or(Some(why)),
        }
    }
    let operator = "With unclean.leader.election.enable = false only an operator can elect a \
                    leader, by an unclean election";
    Some(match (doubt, excuse) {
        (Some(why), _) => (
            VerdictKind::Unknown,
            format!("{found} {operator}, if all in-sync copies were destroyed: {why}."),
        ),
        (None, why) => {
            (VerdictKind::NotPromised, format!("{found} {operator}: {}.", why.unwrap_or_default()))
        }
    })
}

/// For a log without a leader that may not elect one uncleanly: whether its records had to survive.
/// If not, every in-sync copy was destroyed, and the log waits for an operator. `None`: an unclean
/// election is allowed, or the log has a leader and lacks something else.
fn coverage_if_leaderless(never: &UnrecoveredLog, inputs: &Inputs) -> Option<Coverage> {
    let (name, number) = never.partition.as_ref()?;
    let log =
        inputs.facts.logs.iter().find(|log| log.topic == *name && log.log.partition == *number)?;
    let topic = inputs.topic(log.log)?;
    let is_unclean = topic.settings.last().is_none_or(|(_, set)| set.unclean_leader_election);
    let leader = inputs.cluster.iter().rev().find_map(|seen| match seen {
        Observation::Partition(state)
            if state.topic == log.topic && state.partition == log.log.partition =>
        {
            Some(state.leader)
        }
        _ => None,
    })?;
    if is_unclean || leader >= 0 {
        return None;
    }
    Some(coverage_of_all(log, inputs))
}
