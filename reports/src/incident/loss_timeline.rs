//! Describes what happened to lost records: a paragraph for people, and the rows of its table of
//! events.

use crate::formatting::{counted, duration, grouped};
use model::finding::{Finding, Kind};
use model::loss_timeline::{CopyFate, ElectedFrom, LogEvent, LossTimeline, Removal, ReplicaCopy};
use model::settings::Acks;

/// The whole loss timeline as a paragraph.
pub(crate) fn paragraph(timeline: &LossTimeline) -> String {
    let mut sentences = vec![acknowledged(timeline), removed(timeline)];
    let copies: Vec<String> = timeline.copies.iter().map(copy).collect();
    if !copies.is_empty() && timeline.first_offset.is_some() {
        sentences.push(format!("The replicas: {}.", copies.join("; ")));
    }
    sentences.join(" ")
}

/// `n2 acknowledged 200 records (offsets 1,000 to 1,199, acks=all) in leader epoch 3, …`
fn acknowledged(timeline: &LossTimeline) -> String {
    let records = counted(timeline.count, "record", "records");
    let mut known = Vec::new();
    match (timeline.first_offset, timeline.last_offset) {
        (Some(first), Some(last)) if first == last => {
            known.push(format!("offset {}", offset(first)))
        }
        (Some(first), Some(last)) => {
            known.push(format!("offsets {} to {}", offset(first), offset(last)));
        }
        _ => known.push("without an offset".to_string()),
    }
    known.extend(timeline.acks.map(|acks| format!("acks={}", acks.as_str())));
    let known = known.join(", ");
    let when = period(timeline.first_ack_ms, timeline.last_ack_ms);
    let Some(by) = &timeline.acknowledged_by else {
        let outcome =
            if timeline.acks == Some(Acks::None) { "reported as sent" } else { "acknowledged" };
        return format!("{records} ({known}) were {outcome} {when}.");
    };
    // Without files, a replaced leader that still acknowledges cannot be told from the new one.
    if timeline.removal.is_none() {
        return format!(
            "{records} ({known}) were acknowledged {when}, while the leader was {} with the ISR \
             {}.",
            by.leader,
            list(&by.isr)
        );
    }
    format!(
        "{} acknowledged {records} ({known}) in leader epoch {}, {when}, with the ISR {}.",
        by.leader,
        by.leader_epoch,
        list(&by.isr)
    )
}

pub(super) fn removed(timeline: &LossTimeline) -> String {
    match &timeline.removal {
        None => "What removed them from the log is not proven.".to_string(),
        Some(Removal::LogStart { log_start_offset }) => {
            format!("The log now begins after them, at offset {}.", offset(*log_start_offset))
        }
        Some(Removal::Aborted { marker_offset }) => {
            format!("The transaction marker at offset {} aborts them.", offset(*marker_offset))
        }
        Some(Removal::OtherRecords) => {
            "The log contains other records from the same leader epoch at these offsets."
                .to_string()
        }
        Some(Removal::SkippedSequences { offset: first, base_sequence }) => format!(
            "The leader accepted the sequence number {base_sequence} in a producer's first batch, \
             at offset {}, without the earlier ones (KAFKA-19880).",
            offset(*first)
        ),
        Some(Removal::Election { at_ms, leader, leader_epoch, log_end_offset, elected_from }) => {
            let when =
                at_ms.map_or_else(|| "Later".to_string(), |ms| format!("At {}", duration(ms)));
            let leader = leader.as_deref().unwrap_or("another leader");
            let from = match elected_from {
                None => "",
                Some(ElectedFrom::Isr) => " (from the ISR)",
                Some(ElectedFrom::Elr) => " (an eligible leader replica, KIP-966)",
                Some(ElectedFrom::Neither) => " (in neither the ISR nor the ELR)",
            };
            let end = offset(*log_end_offset);
            format!(
                "{when} the controller elected {leader}{from} for leader epoch {leader_epoch}; \
                 its log ended at offset {end}, without these records."
            )
        }
    }
}

fn copy(copy: &ReplicaCopy) -> String {
    let node = &copy.node;
    match &copy.fate {
        Some(known) => format!("{node} {}", fate(known)),
        None if copy.in_sync => format!("{node} was in sync"),
        None => format!("{node} was not in sync"),
    }
}

/// A fault on a node does not show that the node had the records.
pub(crate) fn fate(fate: &CopyFate) -> String {
    match fate {
        CopyFate::Kept => "still has them".into(),
        CopyFate::Truncated { at_ms, to_offset } => {
            format!("truncated its log to offset {} at {}", offset(*to_offset), duration(at_ms))
        }
        CopyFate::Destroyed { at_ms, fault, name } => {
            format!("lost data by fault {fault} ({name}) at {}", duration(at_ms))
        }
        CopyFate::Unassigned { at_ms } => {
            format!("was removed from the partition at {}", duration(at_ms))
        }
    }
}

/// `at 2.5 s`, or `from 2.5 s to 3.0 s`
pub(crate) fn period(first_ms: u64, last_ms: u64) -> String {
    match (duration(first_ms), duration(last_ms)) {
        (first, last) if first == last => format!("at {first}"),
        (first, last) => format!("from {first} to {last}"),
    }
}

/// The time and the description of each event.
pub(crate) fn rows(timeline: &LossTimeline) -> Vec<(String, String)> {
    timeline.events.iter().map(|event| (duration(event.at_ms()), described(event))).collect()
}

fn described(event: &LogEvent) -> String {
    match event {
        LogEvent::Partition { leader, leader_epoch, isr, elr, .. } => {
            let leader = leader.as_ref().map_or("no leader".to_string(), |l| format!("leader {l}"));
            let elr = if elr.is_empty() { String::new() } else { format!(", ELR {}", list(elr)) };
            format!("{leader}, leader epoch {leader_epoch}, ISR {}{elr}", list(isr))
        }
        LogEvent::Fault { fault, name, nodes, .. } => {
            format!("fault {fault}: {name} {}", nodes.join(" "))
        }
        LogEvent::EpochStart { node, leader_epoch, offset: end, .. } => {
            let end = offset(*end);
            format!("{node} began leader epoch {leader_epoch}; its log ended at offset {end}")
        }
        LogEvent::Truncated { node, from_offset, to_offset, .. } => {
            let from =
                from_offset.map_or(String::new(), |from| format!(" from offset {}", offset(from)));
            format!("{node} truncated its log{from} to offset {}", offset(*to_offset))
        }
    }
}

/// Whether the loss timeline is about records of this finding.
pub(crate) fn explains(timeline: &LossTimeline, finding: &Finding) -> bool {
    let offsets = |first: Option<i64>, last: Option<i64>| first.zip(last);
    let overlaps = match (
        offsets(timeline.first_offset, timeline.last_offset),
        offsets(finding.first_offset, finding.last_offset),
    ) {
        (Some(one), Some(two)) => one.0 <= two.1 && two.0 <= one.1,
        (one, two) => one == two,
    };
    finding.kind == Kind::LostWrite && timeline.log == finding.log && overlaps
}

pub(crate) fn offset(offset: i64) -> String {
    u64::try_from(offset).map_or_else(|_| offset.to_string(), grouped)
}

/// `n1, n2`
fn list(names: &[String]) -> String {
    if names.is_empty() { "(empty)".to_string() } else { names.join(", ") }
}
