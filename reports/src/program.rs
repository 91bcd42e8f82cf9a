//! What a program did under each fault, in the same words for page, terminal and Markdown.

use crate::count::Count;
use crate::formatting::{counted, duration, grouped};
use model::settings::Isolation;
use model::verdict::VerdictKind;
use program_checker::history::Client;
use program_checker::report::{FaultResult, Kind, Report};

pub(crate) const COLUMNS: [&str; 6] = ["fault", "for", "lost", "duplicates", "resumed", "exits"];
pub(crate) const LEGEND: &str = "A row counts from the beginning of its fault to that of the next. \
    Resumed: from the healing until further records of all keys had arrived. Exits: how often an \
    instance exited by itself, and was started again.";

pub(crate) struct Row {
    /// By [`COLUMNS`].
    pub cells: [String; 6],
    /// The program broke its promise in this time.
    pub is_broken: bool,
}

pub(crate) fn count(report: &Report, kind: Kind) -> Count {
    Count::new(report.count(kind), is_final(report, kind))
}

fn is_final(report: &Report, kind: Kind) -> bool {
    let is_in_doubt = (report.promises.iter())
        .any(|promise| promise.name == kind.promise() && promise.verdict == VerdictKind::Unknown);
    // A stuck program may still deliver, or lose, its waiting records.
    let may_grow = kind == Kind::Lost && report.count(Kind::Stuck) > 0;
    report.is_complete && !is_in_doubt && !may_grow
}

pub(crate) fn rows(report: &Report) -> Vec<Row> {
    let row = |(number, result): (usize, &FaultResult)| {
        let FaultResult { episode, lost, duplicates, resume_ms, exits, .. } = result;
        let length_ms =
            episode.healed_ms.map(|healed_ms| healed_ms.saturating_sub(episode.from_ms));
        let mut own = report.findings.iter().filter(|finding| finding.fault == Some(number));
        let cells = [
            episode.name.clone(),
            match length_ms {
                _ if !episode.is_confirmed => "not confirmed".into(),
                Some(length_ms) => duration(length_ms),
                None => "not healed".into(),
            },
            Count::new(*lost, report.is_complete).to_string(),
            Count::new(*duplicates, report.is_complete).to_string(),
            match resume_ms {
                Some(resume_ms) => duration(resume_ms),
                None if report.is_complete => "never".into(),
                None => "unknown".into(),
            },
            grouped(exits),
        ];
        Row { cells, is_broken: own.any(|finding| finding.verdict == VerdictKind::Broken) }
    };
    report.faults.iter().enumerate().map(row).collect()
}

pub(crate) fn one_line(report: &Report) -> String {
    let [lost, duplicates] = [Kind::Lost, Kind::Duplicate].map(|kind| count(report, kind));
    format!("{} accepted, lost {lost}, duplicates {duplicates}", grouped(report.accepted))
}

/// `6,120 records from the topic orders to invoices; 3 dead letters`
pub(crate) fn flow(report: &Report) -> String {
    use program_checker::history::OutputKind::DeadLetterTopic;
    let outputs = report.setup.outputs.iter().filter(|output| output.kind != DeadLetterTopic);
    let outputs = Vec::from_iter(outputs.map(|output| output.name.as_str())).join(" and ");
    let records = counted(report.accepted, "record", "records");
    let mut text = format!("{records} from {} to {outputs}", report.setup.input);
    if report.dead_lettered > 0 {
        text += &format!("; {}", counted(report.dead_lettered, "dead letter", "dead letters"));
    }
    text
}

/// What the proxy saw of the program's clients; empty if it saw neither writes nor reads.
pub(crate) fn clients(report: &Report) -> String {
    let describe = |client: &Client| match client {
        Client::Producer { acks, is_idempotent, is_transactional } => {
            let mode = match (is_transactional, is_idempotent) {
                (true, _) => "in transactions",
                (false, true) => "with idempotence",
                (false, false) => "without idempotence",
            };
            Some(format!("writes with acks={}, {mode}", acks.as_str()))
        }
        Client::Consumer { isolation: Isolation::ReadCommitted } => {
            Some("reads with read_committed".into())
        }
        Client::Consumer { isolation: Isolation::ReadUncommitted } => {
            Some("reads with read_uncommitted".into())
        }
        Client::Committer { group } => Some(format!("commits offsets for the group {group}")),
        Client::Connected | Client::Member { .. } => None,
    };
    Vec::from_iter(report.clients.iter().filter_map(describe)).join("; ")
}
