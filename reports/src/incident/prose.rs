//! The title, the cause and the paragraph of an incident with lost records.

use super::loss::{Cause, Election, Loss};
use super::loss_timeline;
use super::loss_timeline::{offset, period};
use crate::facts::Facts;
use crate::formatting::{counted, duration, grouped};
use model::fault::FaultRecord;
use model::loss_timeline::ElectedFrom;
use model::settings::Acks;
use model::verdict::VerdictKind;
use std::collections::{BTreeMap, BTreeSet};

/// The most faults in a sentence.
const FAULTS_MAX: usize = 3;

pub(super) fn title(cause: Cause, lost: u64, losses: &[Loss]) -> String {
    let link = if losses.iter().any(Loss::is_proven) { "in" } else { "near" };
    let how = match (cause, losses.len()) {
        (Cause::Unacknowledged, _) => "with acks=0, although reported as sent".into(),
        (Cause::Destroyed, _) => "after a fault destroyed a leader's data".into(),
        (Cause::UncleanElection, 1) => format!("{link} an unclean leader election"),
        (Cause::UncleanElection, count) => format!("{link} {count} unclean leader elections"),
        (Cause::LeaderChange, 1) => format!("{link} a leader election"),
        (Cause::LeaderChange, count) => format!("{link} {count} leader elections"),
        (Cause::LogStart, _) => "below the log start offset".into(),
        (Cause::Overwritten, _) => "without an election".into(),
        (Cause::Aborted, _) => "to the abort of a committed transaction".into(),
        (Cause::Inferred, _) => "after an acknowledgement without an offset".into(),
        (Cause::Unexplained, _) => "for an unknown reason".into(),
        (Cause::Untraced, _) => "that were not traced".into(),
    };
    format!("{} lost {how}", counted(lost, "record", "records"))
}

pub(super) fn why(facts: &Facts, cause: Cause, losses: &[Loss]) -> String {
    let Some(loss) = losses.first() else { return without_election(cause).into() };
    let text = match (cause, &loss.election, loss.destroyed_leader()) {
        (Cause::Unacknowledged, ..) => {
            let faults = losses.iter().flat_map(|loss| loss.faults(facts));
            let names: BTreeSet<&str> = faults.map(|fault| fault.name.as_str()).collect();
            return match Vec::from_iter(names).join(", ").as_str() {
                "" => without_election(cause).into(),
                names => format!("{} Faults at that time: {names}.", without_election(cause)),
            };
        }
        (Cause::Inferred, ..) if loss.is_proven() => {
            format!("{} {}", loss_timeline::removed(loss.main()), without_election(cause))
        }
        (Cause::Inferred, ..) => without_election(cause).into(),
        (Cause::Destroyed, election, Some((node, id))) => {
            let is_alone = loss.main().acknowledged_by.as_ref().is_some_and(|by| by.isr == [node]);
            let role = if is_alone { ", the only in-sync replica" } else { "" };
            let known = facts.verdict.faults.iter().find(|record| record.id == id);
            let name = known.map_or_else(|| id.to_string(), fault);
            let whose = match known.is_some_and(|record| record.nodes.len() > 1) {
                true => "these nodes".into(),
                false => format!("{node}{role}"),
            };
            let then = election.as_ref().map(|election| format!(" Then {}.", elected(election)));
            format!("A fault ({name}) destroyed data on {whose}.{}", then.unwrap_or_default())
        }
        (_, Some(election), _) => {
            let after = loss
                .faults(facts)
                .last()
                .map_or("Then".into(), |record| format!("After a fault ({})", fault(record)));
            let before = match (cause, loss.main().acks) {
                (Cause::UncleanElection, _) => "An unclean leader election.",
                (_, Some(Acks::Leader)) => {
                    "With acks=1 the leader does not wait for its followers."
                }
                _ => "The records did not survive a leader election.",
            };
            format!("{before} {after} {}.", elected(election))
        }
        _ => return without_election(cause).into(),
    };
    match (loss.is_proven(), losses.len()) {
        (false, _) => format!("Probable cause: {text}"),
        (true, 1) => text,
        (true, count) => format!("{text} The total includes {count} such losses."),
    }
}

fn without_election(cause: Cause) -> &'static str {
    match cause {
        Cause::Unacknowledged => {
            "With acks=0 the producer does not wait for the broker, so it cannot notice a failed \
             write and retry it."
        }
        Cause::LogStart => {
            "The log start offset moved past the records, and neither retention nor a request \
             explains that."
        }
        Cause::Overwritten => {
            "The log has other records of the same leader epoch at their offsets."
        }
        Cause::Aborted => {
            "The records are in the log, but their producer's next transaction marker is an abort, \
             so read_committed consumers skip them."
        }
        Cause::Inferred => {
            "The client inferred from the acknowledgement of a later batch that the records were \
             written."
        }
        Cause::Untraced => "What happened to these records was not determined.",
        _ => "The evidence does not show what removed the records.",
    }
}

/// `the controller elected n2, which was not in sync and lacked the records`
fn elected(election: &Election) -> String {
    let which = match (election.from, election.log_end_offset.is_some()) {
        (Some(ElectedFrom::Neither), true) => "was not in sync and lacked the records",
        (Some(ElectedFrom::Neither), false) => "was not in sync when last observed",
        (Some(ElectedFrom::Isr), true) => "was in sync but lacked the records",
        (Some(ElectedFrom::Isr), false) => "was in sync when last observed",
        (Some(ElectedFrom::Elr), true) => "was an eligible leader replica but lacked the records",
        (Some(ElectedFrom::Elr), false) => "was an eligible leader replica when last observed",
        (None, true) => "lacked the records",
        (None, false) => "may have rejoined the ISR just before",
    };
    format!("the controller elected {}, which {which}", election.leader)
}

fn fault(fault: &FaultRecord) -> String {
    format!("{} {}", fault.name, fault.nodes.join(" "))
}

/// `stall n2 n3 at 2.5 s, kill n1 at 4.0 s`: the latest ones.
fn faults(facts: &Facts, loss: &Loss) -> String {
    let all = loss.faults(facts);
    let earlier = all.len().saturating_sub(FAULTS_MAX);
    let each = all[earlier..]
        .iter()
        .map(|record| format!("{} at {}", fault(record), duration(record.asked_ms.unwrap_or(0))));
    let more = (earlier > 0).then(|| format!("and {earlier} before"));
    each.chain(more).collect::<Vec<_>>().join(", ")
}

pub(super) fn paragraph(facts: &Facts, cause: Cause, lost: u64, losses: &[Loss]) -> String {
    let Some(loss) = losses.first() else { return without_election(cause).into() };
    let (records, partition) = (counted(lost, "record", "records"), loss.partition());
    let mut sentences = vec![match loss.count() {
        all if all == lost => format!("Partition {partition} lost {records}."),
        part => {
            format!("Of these {records}, partition {partition} lost {} as follows.", grouped(part))
        }
    }];
    sentences.push(acknowledged(loss));
    let faults = faults(facts, loss);
    sentences.extend((!faults.is_empty()).then(|| format!("Faults: {faults}.")));
    sentences.extend(removed(loss));
    let without_offset = loss.count() - loss.count_with_offsets();
    if loss.offsets().is_some() && without_offset > 0 {
        sentences.push(format!(
            "The producer reported the other {} as acknowledged without an offset, \
             near this election.",
            grouped(without_offset)
        ));
    }
    sentences.extend(loss.ruling.and_then(|why| match loss.verdict {
        VerdictKind::Broken => Some(format!("The records had to survive: {why}.")),
        VerdictKind::Unknown => Some(format!("It is unknown whether they had to survive: {why}.")),
        VerdictKind::NotPromised | VerdictKind::Held => None,
    }));
    sentences.join(" ")
}

fn acknowledged(loss: &Loss) -> String {
    let (first_ms, last_ms) = loss.times_ms();
    let when = period(first_ms, last_ms);
    let acks = match loss.main().acks {
        Some(Acks::None) => return format!("The producer reported them as sent {when}."),
        Some(acks) => format!(" with acks={}", acks.as_str()),
        None => String::new(),
    };
    let which = match loss.count_with_offsets() {
        0 => return format!("They were acknowledged{acks} {when}, without an offset."),
        all if all == loss.count() => "They".to_string(),
        part => format!("{} of them", grouped(part)),
    };
    let by = loss.main().acknowledged_by.as_ref().map(|by| {
        let isr = match by.isr.as_slice() {
            [only] if *only == by.leader => "as the only in-sync replica".to_string(),
            isr => format!("with the ISR {}", isr.join(", ")),
        };
        let has_others = loss.main().count < loss.count_with_offsets();
        match (loss.is_proven(), has_others) {
            (true, false) => format!(", by {} {isr}", by.leader),
            (true, true) => {
                format!(", the last {} by {} {isr}", grouped(loss.main().count), by.leader)
            }
            // Without files, a replaced leader that still acknowledges cannot be told from the new
            // one.
            (false, _) => format!("; at the last of them the leader was {}, {isr}", by.leader),
        }
    });
    format!("{which} were acknowledged{acks} {when}{}.", by.unwrap_or_default())
}

/// The election, and what happened to the copies.
fn removed(loss: &Loss) -> Vec<String> {
    let mut sentences = Vec::new();
    if let Some(election) = &loss.election {
        let when = election.at_ms.map_or("Later".into(), |ms| format!("At {}", duration(ms)));
        let end =
            election.log_end_offset.map(|end| format!(": its log ended at offset {}", offset(end)));
        sentences.push(format!("{when} {}{}.", elected(election), end.unwrap_or_default()));
    }
    let mut nodes_by_fate: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (node, fate) in loss.fates().filter_map(|(node, fate)| Some((node, fate?))) {
        nodes_by_fate.entry(loss_timeline::fate(fate)).or_default().push(node);
    }
    sentences.extend(nodes_by_fate.iter().map(|(fate, nodes)| match nodes.as_slice() {
        [node] => format!("{node} {fate}."),
        nodes => format!("Each of {} {fate}.", nodes.join(", ")),
    }));
    match (loss.cause(), &loss.election) {
        (Cause::Unacknowledged, _) => sentences.push(
            "Without acknowledgements it is unknown whether a broker ever appended them.".into(),
        ),
        (cause @ Cause::Inferred, _) if loss.is_proven() => {
            sentences.extend([loss_timeline::removed(loss.main()), without_election(cause).into()]);
        }
        (cause, None) => sentences.push(without_election(cause).into()),
        _ if loss.is_proven() => {}
        _ => sentences.push(
            "Only its time links this election to the loss: where the new leader's log ended is \
             not known."
                .into(),
        ),
    }
    sentences
}
