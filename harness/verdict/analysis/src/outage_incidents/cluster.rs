//! The phases of an outage in which the cluster could not serve the partition.
//!
//! They follow from what the observer saw. A broker that leaves the ISR has failed, and the time
//! from its fault until then is that of the detection.

use super::bar::Bar;
use super::settings::{self, Timeout};
use super::{Evidence, Subject, TOLERANCE_MS, end_ms};
use model::cluster::{DescribeRequest, Observation, PartitionState};
use model::fault::FaultRecord;
use model::outage_incident::{GoverningSetting, Operation, PhaseKind, Place};
use model::premise::Basis;
use model::settings::{Acks, TopicSettings};
use plan::FaultName;
use plan::fault::{ProcessEffect, Resource};
use std::ops::Range;

pub(super) struct ClusterPhases<'a> {
    evidence: &'a Evidence<'a>,
    subject: &'a Subject<'a>,
    /// The operation waits for the in-sync followers, and not only for the leader.
    needs_followers: bool,
    bar: &'a mut Bar,
}

impl<'a> ClusterPhases<'a> {
    pub fn new(evidence: &'a Evidence<'a>, subject: &'a Subject<'a>, bar: &'a mut Bar) -> Self {
        let acks_all = evidence.facts.producers.iter().any(|producer| producer.acks == Acks::All);
        // Readers get only what is below the high watermark.
        let needs_followers = acks_all || subject.operation == Operation::Read;
        ClusterPhases { evidence, subject, needs_followers, bar }
    }

    /// Claims what the observer's records show.
    pub fn claim_observed(&mut self) {
        self.claim_unobserved();
        self.claim_unavailable_states();
        self.claim_detections();
    }

    fn observations(&self) -> &[Observation] {
        &self.evidence.facts.observations
    }

    /// Claims the times in which the state of the partition is not known: no broker responded to
    /// requests for metadata, or the observer could not read the state.
    fn claim_unobserved(&mut self) {
        let (mut no_broker_ms, mut blind_ms, mut times) = (None, None, Vec::new());
        for observation in self.observations() {
            match *observation {
                Observation::Describe { at_ms, request: DescribeRequest::Topics, answered } => {
                    if !answered {
                        no_broker_ms.get_or_insert(at_ms);
                        continue;
                    }
                    times.extend(no_broker_ms.take().map(|ms| (PhaseKind::NoBroker, ms..at_ms)));
                    times.extend(blind_ms.take().map(|ms| (PhaseKind::Unexplained, ms..at_ms)));
                }
                Observation::Blind { at_ms, .. } => blind_ms = blind_ms.or(Some(at_ms)),
                Observation::Partition(PartitionState { at_ms, .. })
                | Observation::Brokers { at_ms, .. }
                | Observation::Quorum { at_ms, .. } => {
                    times.extend(blind_ms.take().map(|ms| (PhaseKind::Unexplained, ms..at_ms)));
                }
                _ => {}
            }
        }
        times.extend(no_broker_ms.map(|ms| (PhaseKind::NoBroker, ms..u64::MAX)));
        times.extend(blind_ms.map(|ms| (PhaseKind::Unexplained, ms..u64::MAX)));
        times.retain(|(_, time)| time.end.saturating_sub(time.start) > TOLERANCE_MS);
        // `NoBroker` claims first, so that it takes precedence over `Unexplained`.
        times.sort_by_key(|(kind, _)| *kind != PhaseKind::NoBroker);
        times.into_iter().for_each(|(kind, time)| self.bar.claim(kind, time, None));
    }

    /// Claims the times without a leader, or with too few in-sync replicas for the settings in
    /// force.
    fn claim_unavailable_states(&mut self) {
        let Subject { states, topic, gap, .. } = self.subject;
        let ends = states.iter().skip(1).map(|next| next.at_ms).chain([u64::MAX]);
        for (state, to_ms) in states.iter().zip(ends) {
            if state.at_ms >= gap.to_ms || to_ms <= gap.from_ms {
                continue;
            }
            for (index, (changed_ms, settings)) in topic.settings.iter().enumerate() {
                // The first settings also apply before they were read.
                let from_ms = if index == 0 { state.at_ms } else { state.at_ms.max(*changed_ms) };
                let next_ms = topic.settings.get(index + 1).map_or(u64::MAX, |(at_ms, _)| *at_ms);
                self.claim_if_unavailable(state, settings, from_ms..to_ms.min(next_ms));
            }
        }
    }

    fn claim_if_unavailable(
        &mut self,
        state: &PartitionState,
        settings: &TopicSettings,
        time: Range<u64>,
    ) {
        let min_insync = settings.min_insync_replicas;
        if state.leader < 0 {
            let setting = self.forbidden_election(state, settings);
            self.bar.claim(PhaseKind::NoLeader, time, setting);
        } else if self.needs_followers && state.isr.len() < min_insync.into() {
            let setting = topic_setting(settings, "min.insync.replicas", min_insync.to_string());
            self.bar.claim(PhaseKind::TooFewReplicas, time, Some(setting));
        }
    }

    /// The setting that keeps the controller from electing a replica that runs, and is not in sync.
    fn forbidden_election(
        &self,
        state: &PartitionState,
        settings: &TopicSettings,
    ) -> Option<GoverningSetting> {
        let alive = self.alive_at(state.at_ms + TOLERANCE_MS)?;
        let is_candidate =
            |id: &i32| alive.contains(id) && !state.isr.contains(id) && !state.elr.contains(id);
        (!settings.unclean_leader_election && state.replicas.iter().any(is_candidate))
            .then(|| topic_setting(settings, "unclean.leader.election.enable", "false".into()))
    }

    /// The brokers that were not fenced.
    fn alive_at(&self, until_ms: u64) -> Option<&[i32]> {
        self.observations().iter().rev().find_map(|observation| match observation {
            Observation::Brokers { at_ms, alive, .. } if *at_ms <= until_ms => Some(&alive[..]),
            _ => None,
        })
    }

    fn controller_at(&self, until_ms: u64) -> Option<i32> {
        self.observations().iter().rev().find_map(|observation| match observation {
            Observation::Quorum { at_ms, leader, .. } if *at_ms <= until_ms => *leader,
            _ => None,
        })
    }

    /// Claims the time until each failed broker left the ISR.
    fn claim_detections(&mut self) {
        let (subject, gap) = (self.subject, self.subject.gap);
        // Clients may learn of a change before the observer does.
        for (before, after) in subject.changes(gap.from_ms, gap.to_ms + TOLERANCE_MS) {
            // A reassignment removes replicas that have not failed.
            if before.isr.iter().any(|id| !after.replicas.contains(id)) {
                continue;
            }
            // The last member of an ISR may stay in it.
            let has_left = |id: &i32| !after.isr.contains(id) || after.leader < 0;
            if before.leader >= 0 && has_left(&before.leader) {
                self.claim_detection(PhaseKind::LeaderDetection, before.leader, after.at_ms);
                continue;
            }
            if !self.needs_followers {
                continue;
            }
            let follower = before.isr.iter().find(|id| !after.isr.contains(id));
            let Some(&follower) = follower else { continue };
            let alive = self.alive_at(after.at_ms + TOLERANCE_MS);
            let kind = match alive.is_some_and(|alive| !alive.contains(&follower)) {
                true => PhaseKind::FollowerDetection,
                false => PhaseKind::FollowerLag,
            };
            self.claim_detection(kind, follower, after.at_ms);
        }
    }

    /// Claims the time from the failure of a broker until the cluster had noticed it.
    fn claim_detection(&mut self, kind: PhaseKind, broker: i32, noticed_ms: u64) {
        let (evidence, outage_from_ms) = (self.evidence, self.subject.gap.from_ms);
        let involves = |fault: &&FaultRecord| {
            fault.sides().any(|node| evidence.broker_id(node) == Some(broker))
        };
        let faults = evidence.faults_between(outage_from_ms, noticed_ms).filter(involves);
        let fault = faults.max_by_key(|fault| (evidence.is_target(fault, broker), fault.asked_ms));
        let failed_ms = fault.and_then(|fault| fault.asked_ms).unwrap_or(outage_from_ms);
        // A command may take seconds, and a client may notice a failure late.
        let mut failure =
            Failure { earliest_ms: failed_ms, latest_ms: failed_ms.max(outage_from_ms) };
        if kind == PhaseKind::FollowerLag {
            let lag = settings::node_timeout(evidence.facts, Place::Broker, LAG_TIME, 30_000);
            // The leader checks its followers at half of this interval.
            let setting = failure.setting_if_expired(lag, noticed_ms, |lag_ms| lag_ms * 3 / 2);
            return self.bar.claim(kind, failure.latest_ms..noticed_ms, setting);
        }
        let mut election_ms = 0;
        if self.controller_at(failure.latest_ms) == Some(broker) {
            election_ms = self.claim_controller_election(broker, &mut failure, noticed_ms);
        }
        // The controller checks the sessions at an eighth of their length.
        let longest = |session_ms| session_ms * 9 / 8 + election_ms;
        let session = settings::broker_session(evidence.facts);
        let setting = failure.setting_if_expired(session, noticed_ms, longest);
        self.bar.claim(kind, failure.latest_ms..noticed_ms, setting);
    }

    /// Claims the election that replaced a failed controller, and moves `failure` to its end,
    /// because a new controller restarts every session. Returns the time to allow for the election
    /// in addition: 0 if it was observed, and otherwise its longest possible duration.
    fn claim_controller_election(
        &mut self,
        former: i32,
        failure: &mut Failure,
        noticed_ms: u64,
    ) -> u64 {
        let timeout =
            settings::node_timeout(self.evidence.facts, Place::Controller, FETCH_TIME, 2_000);
        // A vote may be split once.
        let longest_ms = timeout.as_ref().map_or(0, |timeout| 2 * timeout.ms);
        let elected_ms = self.observations().iter().find_map(|observation| match *observation {
            Observation::Quorum { at_ms, leader: Some(leader), .. } if leader != former => {
                Some(at_ms).filter(|at_ms| *at_ms > failure.latest_ms)
            }
            _ => None,
        });
        let limit_ms = noticed_ms.min(failure.latest_ms + longest_ms + TOLERANCE_MS);
        let Some(elected_ms) = elected_ms.filter(|at_ms| *at_ms <= limit_ms) else {
            return longest_ms;
        };
        let setting = failure.setting_if_expired(timeout, elected_ms, |_| longest_ms);
        self.bar.claim(PhaseKind::ControllerElection, failure.latest_ms..elected_ms, setting);
        *failure = Failure { earliest_ms: elected_ms, latest_ms: elected_ms };
        0
    }

    /// Claims the time of each fault on a replica that the partition needed, and that stayed in the
    /// ISR.
    pub fn claim_undetected_faults(&mut self) {
        let (evidence, subject) = (self.evidence, self.subject);
        for fault in evidence.faults_between(subject.gap.from_ms, subject.gap.to_ms) {
            let time = fault.asked_ms.unwrap_or(0)..end_ms(fault);
            let Some(state) = subject.state_at(time.start) else { continue };
            let needed = state.isr.iter().filter(|id| self.needs_followers || **id == state.leader);
            let is_hit = needed.copied().any(|id| evidence.is_target(fault, id));
            let mut changes = subject.changes(time.start, time.end.saturating_add(TOLERANCE_MS));
            let has_reacted = changes.any(|(before, after)| {
                after.leader != before.leader || after.isr.len() < before.isr.len()
            });
            if is_hit && !has_reacted && fault.confirmed_ms.is_some() && !fault.is_observed() {
                let setting = self.outlasting_session(fault, &time);
                self.bar.claim(PhaseKind::Undetected, time, setting);
            }
        }
    }

    /// The setting of the brokers' session timeout, if the fault stopped the heartbeats for a
    /// shorter time than that.
    fn outlasting_session(
        &self,
        fault: &FaultRecord,
        time: &Range<u64>,
    ) -> Option<GoverningSetting> {
        let name = FaultName::parse(&fault.name)?;
        let controller = self.controller_at(time.start);
        let is_controller = |node: &str| {
            self.evidence.controllers.iter().any(|(own, id)| own == node && Some(*id) == controller)
        };
        let stops_heartbeats = name.properties().process != ProcessEffect::Runs
            || name.properties().resource == Resource::Network && fault.sides().any(is_controller);
        let session = settings::broker_session(self.evidence.facts)?;
        let is_shorter = time.end.saturating_sub(time.start) <= session.ms + TOLERANCE_MS;
        (stops_heartbeats && is_shorter).then_some(session.setting)
    }
}

const LAG_TIME: &str = "replica.lag.time.max.ms";
const FETCH_TIME: &str = "controller.quorum.fetch.timeout.ms";

/// The bounds of the time at which a node failed.
struct Failure {
    earliest_ms: u64,
    latest_ms: u64,
}

impl Failure {
    /// The timeout's setting, if it can have expired at `noticed_ms`. It counts from the last
    /// heartbeat, which precedes the failure. `longest_ms` maps its value to the longest time until
    /// its expiry is noticed.
    fn setting_if_expired(
        &self,
        timeout: Option<Timeout>,
        noticed_ms: u64,
        longest_ms: impl Fn(u64) -> u64,
    ) -> Option<GoverningSetting> {
        let Timeout { ms, setting } = timeout?;
        let expiry_ms = self.earliest_ms + ms / 2..=self.latest_ms + longest_ms(ms) + TOLERANCE_MS;
        expiry_ms.contains(&noticed_ms).then_some(setting)
    }
}

fn topic_setting(settings: &TopicSettings, name: &str, value: String) -> GoverningSetting {
    let is_reported = settings.properties.contains_key(name);
    let basis = if is_reported { Basis::Reported } else { Basis::Assumed };
    GoverningSetting { place: Place::Topic, name: name.into(), value, basis }
}
