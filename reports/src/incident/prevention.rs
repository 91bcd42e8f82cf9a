//! What would have prevented an incident: the properties with which Kafka promises that it cannot
//! happen.

use super::loss::{Cause, Loss};
use crate::facts::Facts;
use model::fault::{Consequence, Destroys, FaultRecord};
use model::finding::{Finding, Kind};
use model::loss_timeline::CopyFate;
use model::settings::{Acks, Commits, DurabilityModel, TopicSettings};
use model::verdict::{Promise, VerdictKind};
use std::fmt;

const CLEAN_ELECTIONS: &str = "unclean.leader.election.enable=false";

#[derive(Clone, PartialEq)]
pub(crate) struct Prevention {
    /// `name=value`, with where to set it: `producer` or `topic`.
    pub properties: Vec<(String, &'static str)>,
    /// What the properties cost, or why there are none.
    pub note: String,
}

impl Prevention {
    pub fn note(note: impl Into<String>) -> Prevention {
        Prevention { properties: Vec::new(), note: note.into() }
    }

    /// For a broken promise.
    pub fn none_at_fault(facts: &Facts) -> Prevention {
        let is_refuted = |fault: &FaultRecord| fault.evidence_of("refuted").is_some();
        Prevention::note(match facts.verdict.defects.as_slice() {
            [] if facts.verdict.faults.iter().any(is_refuted) => {
                "First check what your commands did: a fault had an unexpected effect. The verdict \
                 assumes that they destroyed no more data than the plan says."
                    .into()
            }
            [] if facts.verdict.faults.iter().any(FaultRecord::is_observed) => {
                "These settings promise that this cannot happen. Check whether the maintenance \
                 changed settings or data; if not, report it as a bug."
                    .into()
            }
            [] if facts.info.driver().is_some() => format!(
                "No setting is at fault: these settings promise that this cannot happen. The cause \
                 may be in the cluster, in {}, or in its driver. If it also happens with \
                 --client librdkafka, report it as a bug of the cluster.",
                facts.info.versions[crate::facts::CLIENT]
            ),
            [] => "No setting is at fault: these settings promise that this cannot happen. \
                   Report it as a bug, with the run directory."
                .into(),
            defects => format!(
                "No setting is at fault: the broker ran with a seeded defect ({}).",
                defects.join(", ")
            ),
        })
    }

    fn set_on_producer(&mut self, facts: &Facts, name: &str, value: &str) {
        self.set(format!("{}={value}", facts.info.user_name(name)), "producer");
    }

    pub fn set(&mut self, property: impl Into<String>, place: &'static str) {
        let entry = (property.into(), place);
        if !self.properties.contains(&entry) {
            self.properties.push(entry);
        }
    }
}

/// Properties are in backticks.
impl fmt::Display for Prevention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let each: Vec<String> = self
            .properties
            .iter()
            .map(|(property, place)| format!("`{property}` ({place})"))
            .collect();
        if !each.is_empty() {
            write!(f, "Set {}. ", each.join(", "))?;
        }
        f.write_str(&self.note)
    }
}

pub(super) fn for_losses(
    facts: &Facts,
    verdict: VerdictKind,
    cause: Cause,
    losses: &[Loss],
) -> Prevention {
    if verdict == VerdictKind::Broken
        && cause == Cause::Inferred
        && losses.iter().all(Loss::is_proven)
    {
        let mut prevention = Prevention::note(
            "The client then infers no acknowledgement, but each batch waits for the previous one. \
             This avoids a bug: the tested settings promise that the records survive.",
        );
        prevention.set_on_producer(facts, "max.in.flight.requests.per.connection", "1");
        return prevention;
    }
    if verdict == VerdictKind::Broken {
        return Prevention::none_at_fault(facts);
    }
    let mut prevention = Prevention::note("No setting is known that would have prevented it.");
    if cause == Cause::Unacknowledged
        || losses.iter().any(|loss| loss.main().acks == Some(Acks::Leader))
    {
        prevention.set_on_producer(facts, "acks", "all");
        prevention.note = "Each write then waits for the in-sync replicas.".into();
    }
    let topic = losses.first().and_then(|loss| facts.topics.get(&loss.main().topic));
    let Some(topic) = topic.filter(|_| facts.loss_context.durability == DurabilityModel::Isr)
    else {
        return prevention;
    };
    let mut faults = losses.iter().flat_map(|loss| loss.faults(facts));
    // Without files or acknowledgements, no copy is known to be destroyed. Waiting for an empty
    // replica does not help even then.
    let has_lost_disk = faults.clone().any(|fault| fault.destroys == Destroys::Disk);
    if cause == Cause::Destroyed || has_lost_disk && topic.min_insync_replicas < 2 {
        against_destruction(&mut prevention, facts, topic, losses);
    } else if !has_lost_disk && faults.any(|fault| fault.has(Consequence::UncleanElection)) {
        prevention.note =
            "Wait for an in-sync replica instead of requesting an unclean election.".into();
    } else if cause == Cause::UncleanElection && topic.unclean_leader_election {
        prevention.set(CLEAN_ELECTIONS, "topic");
        prevention.note =
            "The partition is then unavailable until an in-sync replica returns.".into();
    } else if cause == Cause::UncleanElection && !has_lost_disk {
        if topic.min_insync_replicas < 2 {
            prevention.set("min.insync.replicas=2", "topic");
        }
        prevention.note =
            "The topic forbids unclean elections. Check whether an operator forced or \
                           allowed one, and whether the last in-sync replica lost its data."
                .into();
    }
    // Otherwise the other properties promise nothing.
    if topic.unclean_leader_election && !prevention.properties.is_empty() {
        prevention.set(CLEAN_ELECTIONS, "topic");
    }
    prevention
}

/// An acknowledgement must guarantee one copy more than the faults destroy.
fn against_destruction(
    prevention: &mut Prevention,
    facts: &Facts,
    topic: &TopicSettings,
    losses: &[Loss],
) {
    let (mut destroyed, mut only_unsynced) = (1, true);
    for loss in losses {
        let has_destroyed = |fault: &&FaultRecord| {
            loss.fates().any(|(_, fate)| {
                matches!(
                    fate,
                    Some(CopyFate::Destroyed { fault: id, .. }) if *id == fault.id
                )
            })
        };
        let faults: Vec<&FaultRecord> = facts.verdict.faults.iter().filter(has_destroyed).collect();
        let hit = loss
            .main()
            .copies
            .iter()
            .filter(|copy| faults.iter().any(|fault| fault.nodes.contains(&copy.node)));
        destroyed = hit.count().max(destroyed);
        only_unsynced &=
            !faults.is_empty() && faults.iter().all(|fault| fault.destroys == Destroys::Unsynced);
    }
    let (needed, factor) = (destroyed + 1, usize::from(topic.replication_factor));
    if only_unsynced && needed >= factor {
        prevention.set("flush.messages=1", "topic");
        prevention.note = "Each write then waits for fsync.".into();
    } else if destroyed >= factor && factor > 1 {
        *prevention = Prevention::note(
            "No setting survives the destruction of every replica; only a copy elsewhere does.",
        );
    } else if needed > usize::from(topic.min_insync_replicas).min(factor)
        || prevention.properties.is_empty()
    {
        prevention.set(format!("min.insync.replicas={needed}"), "topic");
        prevention.note =
            format!("Writes then fail while fewer than {needed} replicas are in sync.");
        if factor <= needed {
            prevention.note += &format!(" Use a replication factor of {}.", needed + 1);
        }
        if losses.iter().any(|loss| {
            loss.main().acknowledged_by.as_ref().is_some_and(|by| by.isr.len() < needed)
        }) {
            prevention.note += " Kafka also needs eligible leader replicas (KIP-966).";
        }
    }
}

pub(super) fn for_finding(
    facts: &Facts,
    verdict: VerdictKind,
    finding: &Finding,
    promise: Option<&Promise>,
) -> Prevention {
    let commits = |when: Commits| finding.outcome.as_deref() == Some(when.as_str());
    match finding.kind {
        _ if verdict == VerdictKind::Broken => Prevention::none_at_fault(facts),
        Kind::Unseen => Prevention::note(
            "Not known until the partitions can be read. If they were still recovering, \
             raise time.settle and time.check in the plan.",
        ),
        Kind::Duplicate | Kind::Reordered
            if facts.producers.iter().all(|producer| !producer.idempotence) =>
        {
            let mut prevention =
                Prevention::note("Brokers then discard retried batches, and keep their order.");
            if facts.producers.iter().any(|producer| producer.acks != Acks::All) {
                prevention.set_on_producer(facts, "acks", "all");
            }
            prevention.set_on_producer(facts, "enable.idempotence", "true");
            prevention
        }
        Kind::Skipped if commits(Commits::Before) => {
            Prevention::note("Commit offsets after processing the records.")
        }
        Kind::Repeated if commits(Commits::After) || commits(Commits::Automatic) => {
            Prevention::note(
                "Commit offsets in one transaction with the output (transactional.id).",
            )
        }
        _ => Prevention::note(format!(
            "No setting is known that would have prevented it. {}",
            promise.map_or("", |promise| &promise.because)
        )),
    }
}
