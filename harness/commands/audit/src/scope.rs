//! Says what an audit is about: the nodes, what was not audited, and what no client can see.

use crate::snapshot::{Application, Quorum, Snapshot, UNCLEAN};
use model::settings::Isolation;
use reports::audit::Named;
use reports::formatting::counted;
use targets::application::Translation;

/// Describes the nodes: `6 brokers in 3 racks · 3 voters`.
pub(crate) fn nodes(snapshot: &Snapshot) -> String {
    let brokers = counted(snapshot.brokers.len() as u64, "broker", "brokers");
    let racks = match snapshot.rack_count() {
        0 => String::new(),
        count => format!(" in {}", counted(count as u64, "rack", "racks")),
    };
    let quorum = match &snapshot.quorum {
        Quorum::Kraft(voters) => counted(voters.len() as u64, "voter", "voters"),
        Quorum::ZooKeeper => "ZooKeeper".into(),
        Quorum::Unreachable(_) => "no controller responds".into(),
        Quorum::Unknown => "voters unknown".into(),
    };
    format!("{brokers}{racks} · {quorum}")
}

pub(crate) fn not_audited(snapshot: &Snapshot) -> Vec<Named> {
    let down = snapshot.brokers.keys().filter(|id| snapshot.is_down(**id));
    let names: Vec<String> = down.map(|id| format!("broker {id}")).collect();
    let text = "down, so its defaults and its rack are not known".to_string();
    let down = (!names.is_empty()).then_some(Named { text, names });
    snapshot.gaps.iter().cloned().chain(down).collect()
}

pub(crate) fn assumptions(snapshot: &Snapshot, application: &Application) -> Vec<String> {
    let mut all = vec![producer_assumption(application), consumer_assumption(application)];
    if snapshot.rack_count() < 2 {
        all.push(
            "Brokers fail independently. They report fewer than two racks, \
             so the rules about racks do not apply."
                .into(),
        );
    }
    all.extend(quorum_assumption(snapshot));
    let partitions = snapshot.topics.iter().flat_map(|topic| &topic.partitions);
    let moving = partitions
        .filter(|partition| partition.adding.len() + partition.removing.len() > 0)
        .count();
    if moving > 0 {
        let moving = counted(moving as u64, "partition", "partitions");
        all.push(format!("The reassignment of {moving} completes. The new replicas were audited."));
    }
    all
}

fn producer_assumption(application: &Application) -> String {
    let Some((file, producer)) = &application.producer else {
        return "Producers use acks=all and idempotence. The cluster does not show that; \
                supply their settings with --producer-config."
            .into();
    };
    let (acks, notes) = (producer.acks.as_str(), translation_notes(&producer.translation));
    format!("All producers use {file} (acks={acks}), and handle failed sends.{notes}")
}

fn consumer_assumption(application: &Application) -> String {
    let Some((file, consumer)) = &application.consumer else {
        return "Consumers commit after processing, and skip no offsets. The cluster does not show \
                that; supply their settings with --consumer-config.".into();
    };
    let commits = match consumer.auto_commit {
        true => "process each record before its offset is committed automatically",
        false => "commit after processing",
    };
    let may_read_aborted =
        application.producer.is_none() && consumer.isolation == Isolation::ReadUncommitted;
    let transactions = if may_read_aborted { " No producer uses transactions." } else { "" };
    let notes = translation_notes(&consumer.translation);
    format!("All consumers use {file}, and {commits}.{transactions}{notes}")
}

/// Sentences about a client's file: which of its library's defaults were assumed, and which of its
/// properties were not audited. Each begins with a space.
fn translation_notes(translation: &Translation) -> String {
    let assumed: Vec<String> = translation.assumed.iter().map(ToString::to_string).collect();
    let unused = translation.unused.iter().filter(|property| property.may_matter);
    let unused = Vec::from_iter(unused.map(|property| property.name.clone()));
    let from = format!("From {}", translation.library.defaults());
    let parts = [
        (from.as_str(), assumed.join(", ")),
        ("Not audited", unused.join(", ")),
        ("Note", translation.remarks.join("; ")),
    ];
    let parts = parts.iter().filter(|(_, items)| !items.is_empty());
    parts.map(|(label, items)| format!(" {label}: {items}.")).collect()
}

fn quorum_assumption(snapshot: &Snapshot) -> Option<String> {
    let voters = match &snapshot.quorum {
        Quorum::Kraft(voters) => voters,
        Quorum::ZooKeeper => {
            return Some("ZooKeeper stays available. Brokers do not report its state.".into());
        }
        Quorum::Unreachable(_) => {
            return Some(
                "Leaders, ISRs and live brokers are as a controller last set them.".into(),
            );
        }
        Quorum::Unknown => {
            return Some("The controllers stay available. The cluster did not report them.".into());
        }
    };
    let racks = match voters.keys().all(|id| snapshot.racks.contains_key(id)) {
        true => "",
        false => ", and are in different racks",
    };
    let has_dedicated_controllers = voters.keys().any(|id| !snapshot.brokers.contains_key(id));
    has_dedicated_controllers.then(|| {
        format!(
            "The dedicated controllers have the brokers' {UNCLEAN} and \
             default.replication.factor{racks}. Theirs apply, but brokers do not report them."
        )
    })
}
