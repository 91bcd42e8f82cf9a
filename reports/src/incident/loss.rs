//! The records of one log that were lost together, the election that they were lost in, and their
//! cause.

use super::loss_timeline::explains;
use crate::facts::Facts;
use model::cluster::{Observation, PartitionState};
use model::fault::FaultRecord;
use model::finding::{Finding, Kind};
use model::loss_timeline::{CopyFate, ElectedFrom, LossTimeline, Removal};
use model::settings::Acks;
use model::verdict::VerdictKind;
use std::cmp::Reverse;

/// The observer and the clients may see an event this far apart.
const SLACK_MS: u64 = 1_000;
/// An election follows a fault within this time: the default session timeout is 9 s, and 18 s with
/// ZooKeeper.
const NEAR_MS: u64 = 30_000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    /// acks=0
    Unacknowledged,
    /// A fault destroyed data of the old leader or of the new one.
    Destroyed,
    UncleanElection,
    /// An election that is not known to be unclean.
    LeaderChange,
    LogStart,
    Overwritten,
    Aborted,
    /// No acknowledgement had an offset, so no broker is known to have appended the records.
    Inferred,
    /// The evidence shows none of the above.
    Unexplained,
    /// The records have no loss timeline.
    Untraced,
}

#[derive(Clone)]
pub(super) struct Election {
    pub at_ms: Option<u64>,
    pub leader: String,
    pub leader_epoch: i32,
    pub from: Option<ElectedFrom>,
    /// Where the new leader's log ended. `None`: only the observer saw the election, which does not
    /// prove that it removed the records.
    pub log_end_offset: Option<i64>,
}

pub(super) struct Loss<'a> {
    /// Never empty. The first one has the best evidence.
    pub parts: Vec<&'a LossTimeline>,
    pub election: Option<Election>,
    pub verdict: VerdictKind,
    /// The judge's reason for the verdict.
    pub ruling: Option<&'a str>,
}

/// The losses of a run: proven ones first, then the largest.
pub(super) fn losses(facts: &Facts) -> Vec<Loss<'_>> {
    let mut parts: Vec<&LossTimeline> =
        facts.forensics.iter().flat_map(|all| &all.biographies).collect();
    parts.sort_by_key(|part| {
        Reverse((part.removal.is_some(), part.first_offset.is_some(), part.last_ack_ms))
    });
    let mut losses: Vec<Loss> = Vec::new();
    for part in parts {
        let (verdict, ruling) = ruling(facts, part);
        let next = Loss { parts: vec![part], election: election(facts, part), verdict, ruling };
        let key = |loss: &Loss| {
            let epoch = loss.election.as_ref()?.leader_epoch;
            Some((loss.main().log, loss.main().acks, epoch, loss.verdict))
        };
        match losses.iter_mut().find(|loss| key(loss).is_some() && key(loss) == key(&next)) {
            Some(loss) => loss.parts.push(part),
            None => losses.push(next),
        }
    }
    losses.sort_by_key(|loss| Reverse((loss.is_proven(), loss.count())));
    losses
}

/// The judge's worst verdict on the findings with these records.
fn ruling<'a>(facts: &'a Facts, part: &LossTimeline) -> (VerdictKind, Option<&'a str>) {
    if part.acks == Some(Acks::None) {
        return (VerdictKind::NotPromised, None);
    }
    let lost = facts.verdict.checks.iter().filter(|check| check.name == Kind::LostWrite.as_str());
    let ruled = lost.flat_map(|check| &check.findings).zip(&facts.loss_context.rulings);
    match ruled.filter(|(finding, _)| explains(part, finding)).map(|(_, ruling)| ruling).max() {
        Some((verdict, why)) => (*verdict, Some(why)),
        None => (super::durability(facts), None),
    }
}

fn election(facts: &Facts, part: &LossTimeline) -> Option<Election> {
    match &part.removal {
        Some(Removal::Election { at_ms, leader, leader_epoch, log_end_offset, elected_from }) => {
            Some(Election {
                at_ms: *at_ms,
                leader: leader.clone().unwrap_or_else(|| "another broker".into()),
                leader_epoch: *leader_epoch,
                from: *elected_from,
                log_end_offset: Some(*log_end_offset),
            })
        }
        Some(_) => None,
        None => nearest_election(observed_elections(facts, part), part),
    }
}

/// The observed election that can have removed the records.
fn nearest_election(elections: Vec<(u64, Election)>, part: &LossTimeline) -> Option<Election> {
    let is_replicated = part.acks == Some(Acks::All);
    // A replaced leader accepts writes without acks=all, and librdkafka infers acknowledgements
    // without an offset after an election.
    let may_precede = !is_replicated || part.first_offset.is_none();
    let ranked = elections.into_iter().filter_map(|(at_ms, election)| {
        let follows = at_ms + SLACK_MS >= part.last_ack_ms;
        let distance_ms = at_ms.abs_diff(part.last_ack_ms);
        let is_unclean = election.from == Some(ElectedFrom::Neither);
        // An unclean election can remove records of any age.
        let is_possible =
            (follows && is_unclean) || (distance_ms <= NEAR_MS && (follows || may_precede));
        is_possible.then_some(((is_replicated && !is_unclean, distance_ms), election))
    });
    ranked.min_by_key(|(rank, _)| *rank).map(|(_, election)| election)
}

fn observed_elections(facts: &Facts, part: &LossTimeline) -> Vec<(u64, Election)> {
    let states = facts.observations.iter().filter_map(|observation| match observation {
        Observation::Partition(state)
            if state.topic == part.topic && state.partition == part.log.partition =>
        {
            Some(state)
        }
        _ => None,
    });
    let states: Vec<&PartitionState> = states.collect();
    let elections = states.windows(2).filter_map(|pair| {
        let (before, after) = (pair[0], pair[1]);
        if after.leader < 0
            || after.leader == before.leader
            || after.recreated_id != before.recreated_id
        {
            return None;
        }
        let from = match after.leader {
            leader if before.isr.contains(&leader) => Some(ElectedFrom::Isr),
            leader if before.elr.contains(&leader) => Some(ElectedFrom::Elr),
            // An unclean election removes the former leader from the ISR. So a state was missed, as
            // when a preferred leader rejoins the ISR and is elected at once.
            _ if after.isr.contains(&before.leader) => None,
            _ => Some(ElectedFrom::Neither),
        };
        let named = facts.loss_context.broker_ids.iter().find(|(_, id)| **id == after.leader);
        let election = Election {
            at_ms: Some(after.at_ms),
            leader: named
                .map_or_else(|| format!("broker {}", after.leader), |(name, _)| name.clone()),
            leader_epoch: after.leader_epoch,
            from,
            log_end_offset: None,
        };
        Some((after.at_ms, election))
    });
    elections.collect()
}

impl<'a> Loss<'a> {
    pub fn main(&self) -> &'a LossTimeline {
        self.parts[0]
    }

    pub fn count(&self) -> u64 {
        self.parts.iter().map(|part| part.count).sum()
    }

    /// The records whose acknowledgements had an offset.
    pub fn count_with_offsets(&self) -> u64 {
        self.parts.iter().filter(|part| part.first_offset.is_some()).map(|part| part.count).sum()
    }

    /// `topic-partition`
    pub fn partition(&self) -> String {
        format!("{}-{}", self.main().topic, self.main().log.partition)
    }

    pub fn offsets(&self) -> Option<(i64, i64)> {
        let first = self.parts.iter().filter_map(|part| part.first_offset).min();
        first.zip(self.parts.iter().filter_map(|part| part.last_offset).max())
    }

    /// The first and the last acknowledgement: of those with an offset, if there are any.
    pub fn times_ms(&self) -> (u64, u64) {
        let has_offset = self.main().first_offset.is_some();
        let parts = self.parts.iter().filter(|part| part.first_offset.is_some() == has_offset);
        parts.fold((u64::MAX, 0), |(first, last), part| {
            (first.min(part.first_ack_ms), last.max(part.last_ack_ms))
        })
    }

    /// Whether the nodes' files show what removed the records.
    pub fn is_proven(&self) -> bool {
        self.main().removal.is_some()
    }

    pub fn is_elected(&self, node: &str) -> bool {
        self.election.as_ref().is_some_and(|election| election.leader == node)
    }

    pub fn election_ms(&self) -> Option<u64> {
        self.election.as_ref()?.at_ms
    }

    /// What happened to each replica's copy, the leader's first. A fault after the election says
    /// nothing about the loss.
    pub fn fates(&self) -> impl Iterator<Item = (&'a str, Option<&'a CopyFate>)> {
        let is_late = |fate: &CopyFate| match fate {
            CopyFate::Destroyed { at_ms, .. } | CopyFate::Unassigned { at_ms } => {
                self.election_ms().is_some_and(|election_ms| *at_ms > election_ms)
            }
            CopyFate::Kept | CopyFate::Truncated { .. } => false,
        };
        self.main().copies.iter().map(move |replica| {
            let copies = self.parts.iter().flat_map(|&part| &part.copies);
            let mut fates = copies
                .filter(|copy| copy.node == replica.node)
                .filter_map(|copy| copy.fate.as_ref());
            (replica.node.as_str(), fates.find(|fate| !is_late(fate)))
        })
    }

    /// The old or new leader whose data a fault destroyed, and the id of that fault.
    pub fn destroyed_leader(&self) -> Option<(&'a str, u32)> {
        self.fates().enumerate().find_map(|(index, (node, fate))| match fate? {
            CopyFate::Destroyed { fault, .. } if index == 0 || self.is_elected(node) => {
                Some((node, *fault))
            }
            _ => None,
        })
    }

    pub fn cause(&self) -> Cause {
        match (&self.main().removal, &self.election) {
            _ if self.main().acks == Some(Acks::None) => Cause::Unacknowledged,
            (Some(Removal::LogStart { .. }), _) => Cause::LogStart,
            (Some(Removal::OtherRecords), _) => Cause::Overwritten,
            (Some(Removal::Aborted { .. }), _) => Cause::Aborted,
            _ if self.destroyed_leader().is_some() => Cause::Destroyed,
            (_, Some(Election { from: Some(ElectedFrom::Neither), .. })) => Cause::UncleanElection,
            _ if self.offsets().is_none() && self.main().acks == Some(Acks::All) => Cause::Inferred,
            (_, Some(_)) => Cause::LeaderChange,
            (_, None) => Cause::Unexplained,
        }
    }

    /// The confirmed faults on the log or its replicas that were in effect between the last
    /// acknowledgement and the election, oldest first.
    pub fn faults<'f>(&self, facts: &'f Facts) -> Vec<&'f FaultRecord> {
        let (_, last_ms) = self.times_ms();
        let election_ms = self.election_ms().unwrap_or(last_ms);
        let from_ms = last_ms.min(election_ms).saturating_sub(SLACK_MS);
        let (main, partition) = (self.main(), self.partition());
        let is_target = |side: &str| {
            side == partition
                || side == main.topic
                || main.copies.iter().any(|copy| copy.node == side)
        };
        let faults = facts.verdict.faults.iter().filter(|fault| {
            fault.confirmed_ms.is_some()
                && fault.asked_ms <= Some(last_ms.max(election_ms))
                && fault.cleared_ms.is_none_or(|cleared_ms| cleared_ms >= from_ms)
                && fault.sides().any(is_target)
        });
        let mut faults: Vec<&FaultRecord> = faults.collect();
        faults.sort_by_key(|fault| fault.asked_ms);
        faults
    }

    pub fn contains(&self, finding: &Finding) -> bool {
        self.parts.iter().any(|part| explains(part, finding))
    }

    /// Whether a finding is what clients see of a truncated log: of such a kind, and at offsets
    /// that were assigned twice.
    pub fn has_symptom(&self, finding: &Finding) -> bool {
        use Kind::ReadThenLost;
        if !is_symptom_of_truncation(finding.kind) || finding.log != self.main().log {
            return false;
        }
        let Some((first, last)) = self.offsets() else {
            return finding.kind == ReadThenLost;
        };
        let first =
            self.election.as_ref().and_then(|election| election.log_end_offset).unwrap_or(first);
        let last = last.saturating_add_unsigned(self.count() - self.count_with_offsets());
        // The next records may have been read, while their acknowledgements were lost with the
        // leader.
        let last = last.saturating_add((finding.kind == ReadThenLost).into());
        finding
            .first_offset
            .zip(finding.last_offset)
            .is_some_and(|(from, to)| from <= last && first <= to)
    }
}

pub(super) fn is_symptom_of_truncation(kind: Kind) -> bool {
    use Kind::*;
    matches!(
        kind,
        ReadThenLost
            | InconsistentOffsets
            | Reappeared
            | PollSkip
            | IntPollSkip
            | IntNonmonotonicPoll
            | NonmonotonicPoll
            | Duplicate
            | Reordered
    )
}
