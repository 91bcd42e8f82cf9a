//! Decides whether acknowledged records had to survive the faults that followed.
//!
//! The promise of durability *covers* records that had to survive. An event that excuses their
//! loss, such as an unclean election, *lifts* the promise.

pub(crate) mod majority;
mod vanished;

use crate::premises::{MIN_INSYNC, is_assumed};
use crate::text::{list, seconds};
use crate::timeline::{Destruction, Election, LeaderChange, SLACK_MS, Timeline, settings_between};
use crate::{Inputs, guarantee, late_messages, other_actors};
use model::facts::{LogFacts, TopicFacts};
use model::fault::{Consequence, FaultRecord};
use model::finding::Finding;
use model::settings::{Acks, DurabilityModel};
use model::verdict::VerdictKind;
use std::collections::BTreeSet;

/// Whether the promise of durability covered records. The texts are reasons.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Coverage {
    /// They had to survive.
    Covered(String),
    /// They did not have to survive.
    NotCovered(String),
    Unknown(String),
}

impl Coverage {
    /// The verdict on a loss of these records, with its reason.
    pub(crate) fn ruling(self) -> (VerdictKind, String) {
        match self {
            Coverage::Covered(why) => (VerdictKind::Broken, why),
            Coverage::NotCovered(why) => (VerdictKind::NotPromised, why),
            Coverage::Unknown(why) => (VerdictKind::Unknown, why),
        }
    }
}

/// Records of one log that were acknowledged from `first_ms` to `last_ms`.
#[derive(Clone, Copy)]
pub(crate) struct Acknowledged {
    pub(crate) acks: Acks,
    pub(crate) first_ms: u64,
    pub(crate) last_ms: u64,
}

/// Whether these records had to survive all faults since their acknowledgement.
pub(crate) fn coverage(log: &LogFacts, sends: Acknowledged, inputs: &Inputs) -> Coverage {
    let coverage = coverage_since(log, sends, inputs);
    if !matches!(coverage, Coverage::Covered(_)) {
        return coverage;
    }
    if let Some(why) = other_actors::why_in_doubt(log, sends.first_ms, inputs) {
        return Coverage::Unknown(why);
    }
    // If a fault held the response, the leader had acknowledged the records earlier.
    for (fault, held_ms) in late_messages::before_acknowledgement(sends.last_ms, inputs) {
        let earlier =
            Acknowledged { first_ms: sends.first_ms.min(held_ms), last_ms: held_ms, ..sends };
        if let Coverage::NotCovered(why) | Coverage::Unknown(why) =
            coverage_since(log, earlier, inputs)
        {
            return Coverage::Unknown(format!(
                "fault {fault} may have held their acknowledgement since {}; if so, {why}",
                seconds(held_ms)
            ));
        }
    }
    coverage
}

/// Whether the records had to survive, if the leader sent the acknowledgements at these times.
fn coverage_since(log: &LogFacts, sends: Acknowledged, inputs: &Inputs) -> Coverage {
    let timeline = Timeline::new(log, inputs);
    let topic = inputs.topic(log.log);
    let coverage = match (sends.acks, inputs.durability) {
        (Acks::None, _) => Coverage::NotCovered("acks=0 promises nothing".into()),
        (_, DurabilityModel::SharedStorage) => {
            Coverage::Covered("no fault on a broker destroys records in shared storage".into())
        }
        (Acks::Leader, _) => coverage_with_acks_1(&timeline, topic, sends),
        (Acks::All, DurabilityModel::Isr) => {
            coverage_with_acks_all(&timeline, log, topic, sends, inputs)
        }
        (Acks::All, DurabilityModel::Majority) => majority::coverage(&timeline, topic, sends),
    };
    if log.has_vanished { vanished::coverage(coverage, inputs) } else { coverage }
}

/// acks=1: a record survives as long as its leader keeps its log and its leadership.
fn coverage_with_acks_1(
    timeline: &Timeline,
    topic: Option<&TopicFacts>,
    sends: Acknowledged,
) -> Coverage {
    let changes = timeline.leader_changes();
    let is_certain =
        |change: &&LeaderChange| change.election != Election::Unseen || change.from != change.to;
    let is_later = |change: &&LeaderChange| change.at_ms.saturating_add(SLACK_MS) >= sends.last_ms;
    let certain_changes = || changes.iter().filter(is_certain);
    // A new leader is the better reason than a replaced leader that may still have acknowledged.
    if let Some(change) = certain_changes().find(is_later) {
        let what = match change.from == change.to {
            true => format!("broker {} was elected again from outside the ISR", change.to),
            false => format!("leadership moved from broker {} to {}", change.from, change.to),
        };
        return Coverage::NotCovered(format!(
            "{what} at {}, and with acks=1 only the leader is sure to have a record",
            seconds(change.at_ms)
        ));
    }
    let was_held_back = |change: &&LeaderChange| timeline.was_held_back(change.from, sends.last_ms);
    if let Some(change) = certain_changes().find(was_held_back) {
        return Coverage::NotCovered(format!(
            "broker {} was replaced as leader at {}, while a fault kept it from learning so: \
             with acks=1 it may have continued to acknowledge",
            change.from,
            seconds(change.at_ms)
        ));
    }
    let destroyed = timeline.destructions(topic, sends.first_ms, sends.last_ms);
    let leaders = timeline.leaders(sends.first_ms, sends.last_ms);
    let may_hit_leader = |destruction: &&Destruction| {
        leaders.is_empty() || !destruction.brokers.is_disjoint(&leaders)
    };
    if let Some(destruction) = destroyed.iter().find(may_hit_leader) {
        let brokers = list(&destruction.brokers);
        let at = seconds(destruction.at_ms);
        if !destruction.is_confirmed {
            return Coverage::Unknown(format!(
                "the copy on broker {brokers} may have been destroyed at {at}; \
                 the fault was not confirmed"
            ));
        }
        let whose = match leaders.is_empty() {
            true => format!("broker {brokers}, which may have been the leader"),
            false => format!("the leader, broker {}", list(&(&destruction.brokers & &leaders))),
        };
        return Coverage::NotCovered(format!(
            "the copy on {whose}, was destroyed at {at}, and with acks=1 there may be no other"
        ));
    }
    if !timeline.is_known() {
        return Coverage::Unknown("the observer did not see the partition's leaders".into());
    }
    if timeline.was_unobserved_after(sends.first_ms) {
        return Coverage::Unknown(
            "leadership may have moved while the observer got no response".into(),
        );
    }
    if let Some(change) = changes.iter().find(is_later) {
        return Coverage::Unknown(format!(
            "leadership may have moved and returned before {}: there was more than one election \
             between two observations",
            seconds(change.at_ms)
        ));
    }
    Coverage::Covered("leadership did not move, and the leader's copy was not destroyed".into())
}

/// acks=all: a record survives as long as one replica that had acknowledged it keeps its copy, and
/// all elections are clean.
fn coverage_with_acks_all(
    timeline: &Timeline,
    log: &LogFacts,
    topic: Option<&TopicFacts>,
    sends: Acknowledged,
    inputs: &Inputs,
) -> Coverage {
    let by_election = lifted_by_elections(timeline, log, topic, sends, inputs);
    if let Some(Coverage::NotCovered(why)) = &by_election {
        return Coverage::NotCovered(why.clone());
    }
    let destructions = timeline.destructions(topic, sends.first_ms, sends.last_ms);
    let confirmed: Vec<_> =
        destructions.iter().filter(|destruction| destruction.is_confirmed).cloned().collect();
    match lifted_by_destructions(timeline, topic, sends, &confirmed) {
        Some(Coverage::NotCovered(why)) if is_assumed(MIN_INSYNC, inputs) => {
            return Coverage::Unknown(format!(
                "the cluster does not report {MIN_INSYNC}; if it is 1, {why}"
            ));
        }
        Some(by_destruction) => return by_destruction,
        None => {}
    }
    if confirmed.len() < destructions.len()
        && let Some(Coverage::NotCovered(why) | Coverage::Unknown(why)) =
            lifted_by_destructions(timeline, topic, sends, &destructions)
    {
        return Coverage::Unknown(format!("a fault was not confirmed; if it took effect, {why}"));
    }
    if let Some(unknown) = by_election {
        return unknown;
    }
    Coverage::Covered(why_covered(timeline, topic, sends, &destructions, inputs))
}

/// Whether unclean elections lift the promise; `None`: they do not.
fn lifted_by_elections(
    timeline: &Timeline,
    log: &LogFacts,
    topic: Option<&TopicFacts>,
    sends: Acknowledged,
    inputs: &Inputs,
) -> Option<Coverage> {
    let mut why_unknown = None;
    for change in timeline.leader_changes() {
        if change.election == Election::Clean || !unclean_allowed(log, topic, change, inputs) {
            continue;
        }
        // An unclean election lifts the promise for all records until every ISR is full again.
        let restored_ms = timeline.full_after(change.at_ms).unwrap_or(u64::MAX);
        if sends.first_ms > restored_ms {
            continue;
        }
        let at = seconds(change.at_ms);
        if sends.last_ms > restored_ms.saturating_add(SLACK_MS) {
            why_unknown = Some(format!(
                "an unclean election at {at} does not explain the records that were acknowledged \
                 after the ISR was full again"
            ));
            continue;
        }
        if change.election == Election::Unclean {
            return Some(Coverage::NotCovered(format!(
                "an unclean election at {at} made broker {} the leader, which was not in sync when \
                 last observed",
                change.to
            )));
        }
        why_unknown = Some(format!(
            "an unclean election was allowed, and may have happened unobserved before {at}"
        ));
    }
    why_unknown.map(Coverage::Unknown)
}

/// Why records with acks=all had to survive these destructions.
fn why_covered(
    timeline: &Timeline,
    topic: Option<&TopicFacts>,
    sends: Acknowledged,
    destructions: &[Destruction],
    inputs: &Inputs,
) -> String {
    if destructions.is_empty() {
        let why = if inputs.has_other_actors() {
            "an in-sync replica was the leader at all times; what others did to disks is not known"
        } else {
            "no copy was destroyed, and killed or stalled nodes lose no acknowledged record"
        };
        return why.into();
    }
    if timeline.left_no_intact_replica(destructions) == Some(false) {
        return "the faults left an in-sync or eligible replica intact, and a clean election could \
                have made it the leader"
            .into();
    }
    // The ISR may have shrunk to the destroyed replicas after the acknowledgement.
    match topic.map_or(1, |topic| effective_minimum(timeline, topic, sends)) {
        1 => "no copy was destroyed on a replica that was in sync at the acknowledgement".into(),
        minimum => format!(
            "an acknowledgement guarantees {minimum} in-sync copies, \
             and fewer of them were destroyed"
        ),
    }
}

/// Whether destroyed copies lift the promise; `None`: they do not.
fn lifted_by_destructions(
    timeline: &Timeline,
    topic: Option<&TopicFacts>,
    sends: Acknowledged,
    destructions: &[Destruction],
) -> Option<Coverage> {
    let brokers: BTreeSet<i32> =
        destructions.iter().flat_map(|destruction| destruction.brokers.iter().copied()).collect();
    if brokers.is_empty() {
        return None;
    }
    let acknowledged_by = timeline.in_sync(sends.first_ms, sends.last_ms);
    let destroyed_in_sync = match &acknowledged_by {
        Some(in_sync) => brokers.intersection(in_sync).count(),
        None => brokers.len(),
    };
    let minimum = topic.map(|topic| effective_minimum(timeline, topic, sends)).unwrap_or(1);
    if destroyed_in_sync < minimum {
        return None;
    }
    let at = destructions
        .iter()
        .map(|destruction| seconds(destruction.at_ms))
        .collect::<Vec<_>>()
        .join(", ");
    let what = format!(
        "the copies on broker {} were destroyed (at {at}), while an acknowledgement guarantees {}",
        list(&brokers),
        if minimum == 1 { "only one".to_string() } else { format!("no more than {minimum}") }
    );
    match timeline.left_no_intact_replica(destructions) {
        Some(true) => {
            Some(Coverage::NotCovered(format!("{what}, and no other replica was in sync")))
        }
        Some(false) => None,
        None => Some(Coverage::Unknown(format!("{what}, and the observer did not see the ISR"))),
    }
}

/// The number of copies that an acknowledgement with acks=all guarantees: min.insync.replicas, and
/// no more than there are replicas. Brokers may apply a change of the setting before or after it is
/// recorded.
fn effective_minimum(timeline: &Timeline, topic: &TopicFacts, sends: Acknowledged) -> usize {
    let (from_ms, to_ms) =
        (sends.first_ms.saturating_sub(SLACK_MS), sends.last_ms.saturating_add(SLACK_MS));
    // A reassignment may have removed replicas.
    let fewest = timeline.fewest_replicas(sends.first_ms, sends.last_ms).unwrap_or(usize::MAX);
    let copies = settings_between(topic, from_ms, to_ms).map(|settings| {
        let replicas = fewest.min(settings.replication_factor.into());
        guarantee::copies(DurabilityModel::Isr, replicas, settings.min_insync_replicas.into())
    });
    copies.min().unwrap_or(1)
}

/// Whether the settings allowed an unclean election, or a fault requested one for this log.
fn unclean_allowed(
    log: &LogFacts,
    topic: Option<&TopicFacts>,
    change: LeaderChange,
    inputs: &Inputs,
) -> bool {
    let at_ms = change.at_ms;
    // The observer may see the election before the change of the setting is recorded, or after it
    // was restored.
    let (from_ms, to_ms) = (at_ms.saturating_sub(SLACK_MS), at_ms.saturating_add(SLACK_MS));
    let by_setting = topic.is_some_and(|topic| {
        settings_between(topic, from_ms, to_ms).any(|settings| settings.unclean_leader_election)
    });
    let name = format!("{}-{}", log.topic, log.log.partition);
    let requests_it = |fault: &FaultRecord| {
        // The request is done once the log has a leader. Without an observation of that, it may
        // still take effect.
        let over_ms = fault.confirmed_ms.map_or(u64::MAX, |seen| seen.saturating_add(SLACK_MS));
        fault.has(Consequence::UncleanElection)
            && fault.nodes.contains(&name)
            && fault.asked_ms.is_some_and(|requested| requested <= at_ms)
            && change.since_ms <= over_ms
    };
    by_setting || inputs.faults.iter().any(requests_it)
}

/// Whether the promise for acks=all covered all records of a log.
pub(crate) fn coverage_of_all(log: &LogFacts, inputs: &Inputs) -> Coverage {
    let first_ms = log.first_ok_ms.unwrap_or(0);
    coverage(log, Acknowledged { acks: Acks::All, first_ms, last_ms: first_ms }, inputs)
}

/// The acks of a finding's records, and when they were acknowledged.
pub(crate) fn acknowledged(finding: &Finding, inputs: &Inputs) -> Option<Acknowledged> {
    let producer = inputs.producer(finding)?;
    let seen = || finding.evidence.iter().map(|step| step.at_ms);
    // librdkafka infers an acknowledgement without an offset from that of a later record. This is
    // valid as long as the leader has the state of the producer, which is destroyed with its copy.
    // So the copies must have survived since the record was sent.
    let inferred = finding.last_sent_ms;
    let first_ms = inferred.or(finding.first_ack_ms).or_else(|| seen().min()).unwrap_or(0);
    let last_ms = inferred.or(finding.last_ack_ms).or_else(|| seen().max()).unwrap_or(first_ms);
    Some(Acknowledged { acks: producer.settings.acks, first_ms, last_ms })
}
