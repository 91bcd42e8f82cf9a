//! The phases of an outage in which the cluster could serve the partition, and a client did not use
//! it yet.
//!
//! A history does not show what a client library waits for. So a time is the client's only if it
//! ended when a timeout of the client expired, or when the former leader was healed. A new leader
//! or a coordinator that is slow leaves its time unexplained.

use super::bar::Bar;
use super::settings::{Client, Timeout};
use super::{Evidence, Subject, TOLERANCE_MS, end_ms};
use crate::measure::{Assignment, OUTAGE_MS_MIN};
use model::fault::FaultRecord;
use model::outage_incident::{GoverningSetting, Operation, PhaseKind};
use plan::FaultName;
use plan::fault::{ProcessEffect, Resource};
use std::ops::Range;

type Explanation = (PhaseKind, Option<GoverningSetting>);

/// What the clients of a replaced leader get from it.
#[derive(Clone, Copy, PartialEq)]
enum FormerLeader {
    /// It closed their connections, or no leader was replaced during the outage.
    Closed,
    /// Their connections stay open, without responses.
    Silent,
    /// It responds, and does not know that it was replaced.
    Deposed,
}

pub(super) struct ClientPhases<'a> {
    evidence: &'a Evidence<'a>,
    subject: &'a Subject<'a>,
    client: Client<'a>,
}

impl<'a> ClientPhases<'a> {
    /// `None`: the history has no settings of such a client.
    pub fn new(evidence: &'a Evidence<'a>, subject: &'a Subject<'a>) -> Option<Self> {
        Some(ClientPhases {
            evidence,
            subject,
            client: Client::from_evidence(evidence, subject.operation)?,
        })
    }

    /// Claims the times that all other phases have left, as far as the client explains them.
    pub fn claim_recoveries(&self, bar: &mut Bar) {
        if self.subject.operation == Operation::Read {
            self.claim_times_without_writes(bar);
        }
        for time in bar.free() {
            if let Some((handshake, setting)) = self.handshake_wait(&time) {
                bar.claim(PhaseKind::RequestTimeout, handshake, Some(setting));
            }
        }
        for time in bar.free() {
            let before = bar.kind_before(time.start);
            let follows_phase = before.is_some_and(|kind| kind != PhaseKind::Unexplained);
            if let Some((kind, setting)) = self.explain_recovery(&time, follows_phase) {
                bar.claim(kind, time, setting);
            }
        }
    }

    /// Readers have nothing to read while writes stop, or go to a leader that loses them.
    fn claim_times_without_writes(&self, bar: &mut Bar) {
        let (log, partition) = (self.subject.gap.log, self.subject.partition());
        for gap in self.evidence.gaps.writes.iter().filter(|gap| gap.log == log) {
            bar.claim(PhaseKind::NoWrites, gap.from_ms..gap.to_ms, None);
        }
        let losses = self.evidence.facts.verdict.losses.iter();
        for loss in losses.filter(|loss| loss.partition == partition) {
            bar.claim(PhaseKind::NoWrites, loss.first_ack_ms..loss.last_ack_ms, None);
        }
    }

    /// Claims the times in which readers waited until their group had assigned the partition again.
    pub fn claim_rebalances(&self, bar: &mut Bar) {
        if self.subject.operation == Operation::Write {
            return;
        }
        let gap = self.subject.gap;
        let is_within = |assignment: &&Assignment| {
            assignment.log == gap.log && (gap.from_ms..=gap.to_ms).contains(&assignment.assigned_ms)
        };
        for assignment in self.evidence.gaps.assignments.iter().filter(is_within) {
            let waited_ms = assignment.assigned_ms - gap.from_ms;
            // The other members learn of the rebalance with their next heartbeat.
            let has_expired = |timeout: &Timeout| {
                (timeout.ms / 2..=timeout.ms * 3 / 2 + TOLERANCE_MS).contains(&waited_ms)
            };
            let timeouts = [
                self.client.group_session(self.evidence.facts),
                self.client.timeout("max.poll.interval.ms", 300_000),
            ];
            let candidates = timeouts.into_iter().flatten().filter(has_expired);
            let expired = candidates.min_by_key(|timeout| timeout.ms.abs_diff(waited_ms));
            // A member that gives up its partitions at once has not failed.
            let is_orderly =
                assignment.revoked_ms.is_some_and(|ms| ms < gap.from_ms + TOLERANCE_MS);
            let (from_ms, setting) = match expired {
                Some(timeout) if !is_orderly => (gap.from_ms, Some(timeout.setting)),
                _ => (assignment.revoked_ms.unwrap_or(gap.from_ms), None),
            };
            bar.claim(PhaseKind::Rebalance, from_ms..assignment.assigned_ms, setting);
        }
    }

    /// The last part of `time`, in which the client waited for a new connection to the silent
    /// former leader after its request had timed out. `None`: the times do not fit such a wait.
    fn handshake_wait(&self, time: &Range<u64>) -> Option<(Range<u64>, GoverningSetting)> {
        let fault = self.subject.fault?;
        let handshake = self.client.handshake_timeout()?;
        let timed_out_ms = self.subject.gap.from_ms + self.client.response_timeout()?.ms;
        let expiry_ms = timed_out_ms + handshake.ms;
        let latest_ms = expiry_ms.min(end_ms(fault)) + self.retry_ms_max();
        if self.former_leader(fault, time) != FormerLeader::Silent
            || time.end <= timed_out_ms + self.retry_ms_max()
            || time.end > latest_ms
        {
            return None;
        }
        let has_expired = time.end + OUTAGE_MS_MIN >= expiry_ms;
        let from_ms = timed_out_ms.max(time.end.saturating_sub(handshake.ms));
        (has_expired || self.is_ended_by_healing(fault, time))
            .then_some((from_ms..time.end, handshake.setting))
    }

    fn is_ended_by_healing(&self, fault: &FaultRecord, time: &Range<u64>) -> bool {
        self.subject.gap.is_open || fault.healed_ms.is_some_and(|healed_ms| time.end >= healed_ms)
    }

    /// Explains the `time` from when the partition was available until the client used it.
    /// `follows_phase`: an explained phase ends where it begins. `None`: it is unexplained.
    fn explain_recovery(&self, time: &Range<u64>, follows_phase: bool) -> Option<Explanation> {
        let length_ms = time.end - time.start;
        let former = self
            .subject
            .fault
            .map_or(FormerLeader::Closed, |fault| self.former_leader(fault, time));
        if !follows_phase && former == FormerLeader::Closed {
            return None;
        }
        if length_ms < OUTAGE_MS_MIN {
            return Some((PhaseKind::Retry, None));
        }
        if let Some(fault) = self.subject.fault
            && let Some(waiting) = self.explain_by_former_leader(fault, former, time)
        {
            return Some(waiting);
        }
        if length_ms > self.retry_ms_max() {
            return None;
        }
        // A lower backoff does not shorten a wait that is longer than the backoff.
        let governs = |backoff: &Timeout| {
            former == FormerLeader::Closed && length_ms <= with_jitter_ms(backoff) + OUTAGE_MS_MIN
        };
        let backoff = self.client.backoff().filter(governs);
        Some((PhaseKind::Retry, backoff.map(|backoff| backoff.setting)))
    }

    /// The longest wait for a retry.
    fn retry_ms_max(&self) -> u64 {
        self.client.backoff().as_ref().map_or(0, with_jitter_ms) + TOLERANCE_MS
    }

    fn former_leader(&self, fault: &FaultRecord, time: &Range<u64>) -> FormerLeader {
        let leader_at = |at_ms| self.subject.state_at(at_ms).map(|state| state.leader);
        // A client that made progress after the failover may have found the new leader long ago.
        let start_ms = fault.asked_ms.map(|asked_ms| asked_ms.max(self.subject.gap.from_ms));
        let is_replaced = start_ms.and_then(leader_at).is_some_and(|leader| {
            self.evidence.is_target(fault, leader) && leader_at(time.start) != Some(leader)
        });
        if !is_replaced {
            return FormerLeader::Closed;
        }
        let Some(name) = FaultName::parse(&fault.name) else { return FormerLeader::Closed };
        let peers = fault.parameters.get("peers").map(String::as_str);
        let cuts_clients = name == FaultName::Isolate || peers == Some("everyone");
        match (name.properties().process, name.properties().resource) {
            (ProcessEffect::Stalls, _) => FormerLeader::Silent,
            (_, Resource::Network) if cuts_clients => FormerLeader::Silent,
            (_, Resource::Network) => FormerLeader::Deposed,
            _ => FormerLeader::Closed,
        }
    }

    /// Explains `time` by a client that still used the former leader: it waited for a response, or
    /// had stale metadata.
    fn explain_by_former_leader(
        &self,
        fault: &FaultRecord,
        former: FormerLeader,
        time: &Range<u64>,
    ) -> Option<Explanation> {
        let over_ms = end_ms(fault).saturating_add(self.retry_ms_max());
        let has_outlasted_fault = time.end > over_ms
            && !(former == FormerLeader::Deposed && self.rejoins_isr(fault, time.end));
        if former == FormerLeader::Closed || has_outlasted_fault {
            return None;
        }
        let is_ended_by_healing = self.is_ended_by_healing(fault, time);
        // A deposed leader responds to a fetch, but cannot acknowledge a write with acks=all.
        let is_waiting =
            former == FormerLeader::Silent || self.subject.operation == Operation::Write;
        if is_waiting && let Some(timeout) = self.client.response_timeout() {
            let is_pending = time.end - self.subject.gap.from_ms < timeout.ms;
            if self.has_expired(&timeout, time) || is_ended_by_healing && is_pending {
                return Some((PhaseKind::RequestTimeout, Some(timeout.setting)));
            }
        }
        if former == FormerLeader::Silent {
            return is_ended_by_healing.then_some((PhaseKind::RequestTimeout, None));
        }
        let covers_time = |interval: &Timeout| time.end <= time.start + interval.ms + TOLERANCE_MS;
        let interval = self.client.metadata_interval().filter(covers_time);
        let was_refresh_due =
            interval.as_ref().is_some_and(|interval| time.start + interval.ms < over_ms);
        (is_ended_by_healing || was_refresh_due)
            .then(|| (PhaseKind::StaleLeader, interval.map(|interval| interval.setting)))
    }

    /// Whether a target of the fault returned to the ISR at about this time. A deposed leader keeps
    /// its clients until it has reconnected to the controller, which can take seconds after a cut.
    fn rejoins_isr(&self, fault: &FaultRecord, at_ms: u64) -> bool {
        let from_ms = at_ms.saturating_sub(self.retry_ms_max());
        self.subject.changes(from_ms, at_ms + TOLERANCE_MS).any(|(before, after)| {
            let mut added = after.isr.iter().filter(|id| !before.isr.contains(id));
            added.any(|id| self.evidence.is_target(fault, *id))
        })
    }

    /// Whether the time ended with one of the first two timeouts after the partition was available.
    /// Requests that timed out before that were sent to the former leader again.
    fn has_expired(&self, timeout: &Timeout, time: &Range<u64>) -> bool {
        let (sent_ms, period_ms) = (self.subject.gap.from_ms, timeout.ms.max(1));
        let first = (time.start - sent_ms).saturating_sub(TOLERANCE_MS) / period_ms + 1;
        (first..=first + 1).any(|count| {
            let expiry_ms = sent_ms + count * period_ms;
            (expiry_ms.saturating_sub(OUTAGE_MS_MIN)..=expiry_ms + self.retry_ms_max())
                .contains(&time.end)
        })
    }
}

/// Both libraries add up to 20 % to a backoff (KIP-580).
fn with_jitter_ms(backoff: &Timeout) -> u64 {
    backoff.ms * 6 / 5
}
