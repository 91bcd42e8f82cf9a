//! The findings of a program as incidents: which records, what the proxy saw, and what to change.

use super::{Incident, Prevention};
use crate::facts::Facts;
use crate::formatting::{counted, duration, grouped, sentence};
use model::settings::Acks;
use model::verdict::VerdictKind;
use program_checker::history::{Client, OutputKind};
use program_checker::report::{Cause, Finding, Kind, Report};

/// So many ids are named. `verdict.json` has all.
const IDS_MAX: usize = 5;
const PRODUCER: &str = "the program's producer";

/// Duplicates that the promise allows are only counted.
pub(super) fn incidents(facts: &Facts, report: &Report) -> Vec<Incident<'static>> {
    let is_shown = |finding: &&Finding| {
        finding.kind == Kind::Lost || finding.verdict != VerdictKind::NotPromised
    };
    let shown = report.findings.iter().filter(is_shown);
    shown.map(|finding| incident(facts, report, finding)).collect()
}

fn incident(facts: &Facts, report: &Report, finding: &Finding) -> Incident<'static> {
    let mut why = why(report, finding);
    if finding.committed_early > 0 {
        why += &format!(
            " It committed an offset beyond {} before the output was acknowledged.",
            counted(finding.committed_early, "record", "records")
        );
    }
    if let Some(exits @ 1..) = finding.fault.map(|fault| report.faults[fault].exits) {
        why +=
            &format!(" In this time it also exited by itself {}.", counted(exits, "time", "times"));
    }
    let mut paragraph = why.clone();
    paragraph.extend(finding.excuse.as_ref().map(|excuse| format!(" But {excuse}.")));
    paragraph.extend(ids(&finding.ids));
    Incident {
        verdict: finding.verdict,
        lost: if finding.kind == Kind::Lost { finding.count } else { 0 },
        title: title(report, finding),
        why,
        paragraph,
        prevention: prevention(facts, report, finding),
        further: Vec::new(),
        log: finding.log.clone(),
        losses: Vec::new(),
        findings: Vec::new(),
    }
}

pub(super) fn title(report: &Report, finding: &Finding) -> String {
    let records = counted(finding.count, "record", "records");
    let what = match finding.kind {
        Kind::Lost => format!("{records} lost"),
        Kind::Stuck if finding.count == 0 => "No progress".into(),
        Kind::Stuck => format!("{records} stuck"),
        Kind::Duplicate => counted(finding.count, "duplicate", "duplicates"),
        Kind::Reordered => format!("{records} out of order"),
    };
    match finding.fault.map(|fault| &report.faults[fault].episode) {
        Some(episode) => format!("{what} in {} (at {})", episode.name, duration(episode.from_ms)),
        None => format!("{what} before the first fault"),
    }
}

fn why(report: &Report, Finding { kind, cause, output, count, .. }: &Finding) -> String {
    let them = if *count == 1 { "the record" } else { "the records" };
    let Some(cause) = cause else {
        return match kind {
            Kind::Stuck => format!(
                "All faults were healed, but the outputs got no further record for {}. Nothing \
                 shows a loss: a restart may deliver {them}.",
                duration(report.setup.patience_ms)
            ),
            Kind::Duplicate if kind_of(output, report) == Some(OutputKind::DeadLetterTopic) => {
                format!("The program wrote {them} to {output} twice, or to its outputs too.")
            }
            _ => sentence(kind.about()),
        };
    };
    let dropped = |how: &str| format!("The program dropped {them}{how}.");
    match cause {
        Cause::NotSent => format!(
            "No request to {output} had {them}: the program dropped {them}, or its producer did \
             not get to send {them}."
        ),
        Cause::NotRetried { error: Some(error) } => {
            dropped(&format!(": a broker responded with {error}, and it gave up"))
        }
        Cause::NotRetried { error: None } => {
            dropped(": its last attempt got no response, and it gave up")
        }
        Cause::Interrupted { status } => format!(
            "The program's process ended ({status}) just after an attempt to write {them} had \
             failed. After its restart, it made no further attempt."
        ),
        Cause::Unacknowledged => {
            format!("The program sent {them} with acks=0, so it did not learn of the failure.")
        }
        Cause::NotCommitted => dropped(": it neither committed nor repeated the transaction"),
        Cause::LostAfterAcknowledgement { acks } => format!(
            "The cluster lost {them} after an acknowledgement to the program with acks={}.",
            acks.as_str()
        ),
        Cause::NotInSink => dropped(" on the way to the sink"),
        Cause::RemovedFromSink => format!("The sink had {them} earlier, but not at the end."),
        Cause::InputLost => format!(
            "The cluster lost {them} from {} after an acknowledgement with acks=all.",
            report.setup.input
        ),
    }
}

fn kind_of(name: &str, report: &Report) -> Option<OutputKind> {
    report.setup.outputs.iter().find(|output| output.name == name).map(|output| output.kind)
}

fn ids(ids: &[u64]) -> Option<String> {
    let named = Vec::from_iter(ids.iter().take(IDS_MAX).map(u64::to_string)).join(", ");
    match ids.len() {
        0 => None,
        1..=IDS_MAX => Some(format!("\nIds: {named}.")),
        all => Some(format!(
            "\nIds: {named}, and {} more in verdict.json.",
            grouped((all - IDS_MAX) as u64)
        )),
    }
}

fn against_drops(finding: &Finding) -> String {
    let advice = match finding.committed_early {
        0 if matches!(finding.cause, Some(Cause::Interrupted { .. })) => {
            "Acknowledge the input only after the output, or keep the queue on disk."
        }
        0 => {
            "Keep a record until its output is acknowledged: retry without a limit, and either \
              acknowledge the input only then, or keep the queue on disk."
        }
        _ => {
            "Commit an offset only after the record's output was acknowledged, and never past a \
              record that has failed. Automatic commits do not wait for that."
        }
    };
    match finding.cause {
        // Nothing shows that the program has read these records.
        Some(Cause::NotSent | Cause::NotInSink) => {
            format!("{advice} After a restart, do not begin at the end of the input.")
        }
        _ => advice.into(),
    }
}

fn prevention(facts: &Facts, report: &Report, finding: &Finding) -> Prevention {
    let set = |properties: &[&str], note: &str| Prevention {
        properties: properties.iter().map(|property| (property.to_string(), PRODUCER)).collect(),
        note: note.into(),
    };
    let is_sink = kind_of(&finding.output, report) == Some(OutputKind::Sink);
    let lacks_idempotence = (report.clients.iter())
        .any(|client| matches!(client, Client::Producer { is_idempotent: false, .. }));
    match (finding.kind, &finding.cause) {
        (_, Some(Cause::Unacknowledged))
        | (_, Some(Cause::LostAfterAcknowledgement { acks: Acks::None | Acks::Leader })) => {
            set(&["acks=all", "enable.idempotence=true"], "")
        }
        (_, Some(cause)) if cause.is_of_cluster() && finding.verdict == VerdictKind::Broken => {
            Prevention::none_at_fault(facts)
        }
        (_, Some(cause)) if cause.is_of_cluster() => {
            Prevention::note("The program is not at fault: these faults may destroy records.")
        }
        (_, Some(Cause::RemovedFromSink)) => Prevention::note(
            "Check what deletes from the sink, and that the command lists only committed rows.",
        ),
        (Kind::Lost, _) => Prevention::note(against_drops(finding)),
        (Kind::Stuck, _) => Prevention::note(
            "Make the program retry, or exit so that its supervisor restarts it; its log may show \
             the error. If it is only slow to resume, raise --patience.",
        ),
        (Kind::Duplicate, _) if is_sink => Prevention::note(
            "Make the write to the sink idempotent, for example with a unique key on the id.",
        ),
        (Kind::Duplicate, _) if report.setup.is_input_topic => Prevention::note(
            "Write the outputs and commit the input's offsets in one transaction \
             (processing.guarantee=exactly_once_v2 in Kafka Streams).",
        ),
        (Kind::Duplicate | Kind::Reordered, _) if lacks_idempotence => {
            set(&["enable.idempotence=true"], "It covers the producer's retries, not a restart.")
        }
        (Kind::Duplicate, _) => Prevention::note(
            "Store the position in the input together with the outputs, in one transaction.",
        ),
        (Kind::Reordered, _) => Prevention::note(
            "Write the records of a key one after the other, and do not pass one that has failed.",
        ),
    }
}
