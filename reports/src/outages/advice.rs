//! What would shorten a phase of an outage, what that risks, and the comparison that tests it.

use crate::facts::Facts;
use crate::incident::Prevention;
use model::outage_incident::{GoverningSetting, OutagePhase, PhaseKind, Place};

/// Two of Kafka's default intervals between heartbeats, and a margin.
const BROKER_SESSION_MS_MIN: u64 = 4_500;
/// Kafka's default. Its elections take about as long again.
const QUORUM_FETCH_MS: u64 = 2_000;
/// The default of Kafka before 2.5.
const FOLLOWER_LAG_MS: u64 = 10_000;
/// Above the default session of a broker: an earlier retry would find the same leader.
const RESPONSE_MS: u64 = 10_000;
const METADATA_INTERVAL_MS: u64 = 5_000;
/// The default of the clients before Kafka 3.0 (KIP-735).
const GROUP_SESSION_MS: u64 = 10_000;

pub(crate) struct Advice {
    /// The setting, and its risk.
    pub change: Prevention,
    /// Compares the present value with the new one under the run's faults.
    pub command: Option<String>,
}

impl Advice {
    /// `outage_ms`: the length of the whole outage.
    pub fn for_phase(facts: &Facts, phase: &OutagePhase, outage_ms: u64) -> Advice {
        let Some(setting) = &phase.setting else {
            return Advice::note(without_setting(phase.kind));
        };
        let name = user_name(facts, setting);
        let Proposal { value: proposed, risk } =
            match Proposal::for_setting(phase.kind, setting, &name, outage_ms) {
                Ok(proposal) => proposal,
                Err(note) => return Advice::note(note),
            };
        let present = &setting.value;
        let mut change = Prevention::note(risk);
        change.set(format!("{name}={proposed}"), setting.place.as_str());
        // If the two do not differ, a comparison recommends the last one.
        let command =
            facts.info.compare.as_ref().zip(axis(facts, setting)).map(|(compare, axis)| {
                format!("{compare} --set 'matrix.{axis}=[{proposed},{present}]'")
            });
        Advice { change, command }
    }

    fn note(note: impl Into<String>) -> Advice {
        Advice { change: Prevention::note(note), command: None }
    }
}

/// A value of a setting that would shorten its phase.
pub(crate) struct Proposal {
    pub value: u64,
    risk: &'static str,
}

impl Proposal {
    /// `name`: the user's name of the setting. The error is a sentence that says why no value is
    /// proposed.
    pub fn for_setting(
        kind: PhaseKind,
        setting: &GoverningSetting,
        name: &str,
        outage_ms: u64,
    ) -> Result<Proposal, String> {
        let present: u64 = setting.value.parse().unwrap_or(0);
        let (proposed, risk) = match kind {
            PhaseKind::LeaderDetection | PhaseKind::FollowerDetection => (
                (present / 2).max(BROKER_SESSION_MS_MIN),
                "A broker that pauses for longer than that loses its leaderships.",
            ),
            PhaseKind::ControllerElection => {
                (QUORUM_FETCH_MS, "A controller that pauses for longer than that is replaced.")
            }
            PhaseKind::FollowerLag => (
                FOLLOWER_LAG_MS,
                "A follower that lags for longer than that leaves the ISR, also under high load.",
            ),
            PhaseKind::RequestTimeout => (
                RESPONSE_MS,
                "Requests that take longer are then sent again. Without idempotence, that can \
                 duplicate records.",
            ),
            PhaseKind::StaleLeader => {
                (METADATA_INTERVAL_MS, "Each client then requests metadata at that interval.")
            }
            // The others have lower limits that depend on further settings.
            PhaseKind::Rebalance if setting.name != "session.timeout.ms" => {
                return Err(format!(
                    "A lower {} replaces a failed member sooner, and also one that only pauses.",
                    setting.name
                ));
            }
            PhaseKind::Rebalance => (
                GROUP_SESSION_MS,
                "A member that pauses for longer than that loses its partitions.",
            ),
            PhaseKind::TooFewReplicas if present > 2 => {
                (present - 1, "An acknowledged record then has one copy less.")
            }
            PhaseKind::TooFewReplicas => {
                return Err(
                    "Raise the replication factor. With a lower min.insync.replicas, a single \
                     copy would be acknowledged, and one lost disk would lose it."
                        .into(),
                );
            }
            PhaseKind::NoLeader => {
                return Err(
                    "Restore an in-sync replica sooner. An unclean election ends such an outage \
                     at once, but loses acknowledged records."
                        .into(),
                );
            }
            _ => return Err(without_setting(kind).into()),
        };
        if proposed >= present {
            return Err(format!("{name} is short already."));
        }
        if proposed >= outage_ms {
            return Err(format!("The outage was shorter than a reasonable {name}."));
        }
        Ok(Proposal { value: proposed, risk })
    }
}

fn without_setting(kind: PhaseKind) -> &'static str {
    match kind {
        PhaseKind::NoBroker | PhaseKind::NoLeader => {
            "No timeout shortens that: it lasts until a broker with the data is available."
        }
        PhaseKind::Undetected => "A longer fault shows whether the cluster ends such an outage.",
        PhaseKind::Retry => "No setting would make this much shorter.",
        PhaseKind::NoWrites => "It ends with the outage, or the loss, of the writes.",
        _ => "No known setting agrees with that time; the nodes' logs may show the cause.",
    }
}

pub(super) fn user_name(facts: &Facts, setting: &GoverningSetting) -> String {
    match setting.place {
        Place::Producer => facts.info.user_name(&setting.name),
        _ => setting.name.clone(),
    }
}

/// The key of a plan for this setting. `None`: a plan cannot change it.
fn axis(facts: &Facts, setting: &GoverningSetting) -> Option<String> {
    match (setting.place, setting.name.as_str()) {
        (Place::Topic, _) => Some("min_insync_replicas".into()),
        (Place::Controller | Place::Broker, name) if !facts.info.is_external => {
            Some(format!("target.properties.{name}"))
        }
        // Plans have librdkafka's names.
        (Place::Producer, "metadata.max.age.ms") => {
            Some("workload.properties.topic.metadata.refresh.interval.ms".into())
        }
        (Place::Producer, name) => Some(format!("workload.properties.{name}")),
        (Place::Controller | Place::Broker | Place::Consumer, _) => None,
    }
}
