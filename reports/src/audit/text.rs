//! An audit for the terminal.

use super::{Audit, Class, Finding, KnownBug, Maintenance, Proof, Step, listed};
use crate::text::printable;

pub(super) const NAMES_MAX: usize = 8;

/// With `--without`, only its answer; the page has the rest.
pub fn text(audit: &Audit) -> String {
    let mut parts: Vec<String> = Vec::new();
    if audit.without.is_none() {
        parts.extend(audit.findings.iter().map(finding));
        parts.push(row("bugs", &audit.known_bugs.scope()));
        parts.extend(audit.known_bugs.bugs.iter().map(known_bug));
        parts.extend(audit.classes.iter().map(class));
        parts.push(audit.assumptions.iter().map(|assumption| row("assumed", assumption)).collect());
    }
    parts.push(audit.not_audited.iter().map(|gap| row("unknown", &gap.line(NAMES_MAX))).collect());
    parts.push(match &audit.without {
        Some(answer) => maintenance(answer) + &row("audit", &audit.headline()),
        None => row(&audit.status.as_str().to_uppercase(), &audit.headline()),
    });
    parts.retain(|part| !part.is_empty());
    printable(&(parts.join("\n") + &row("cluster", &audit.byline())))
}

fn row(label: &str, text: &str) -> String {
    format!("{label:<8}  {text}\n")
}

pub(super) fn maintenance(answer: &Maintenance) -> String {
    let reasons = answer.reasons.iter().map(|reason| row("", &reason.line(NAMES_MAX)));
    row(&answer.word().to_uppercase(), &answer.headline()) + &reasons.collect::<String>()
}

pub(super) fn finding(finding: &Finding) -> String {
    let (rule, scope) = (finding.rule, finding.scope(NAMES_MAX));
    if let Some(reason) = &finding.accepted {
        return row("accepted", &format!("{rule}: {scope}: {reason}"));
    }
    let mut text = row(&finding.severity.as_str().to_uppercase(), &format!("{rule}: {scope}"));
    text += &(row("  risk", finding.risk) + &row("  cause", &finding.cause));
    for step in &finding.fix {
        text += &match step {
            Step::Instruction(instruction) => row("  fix", instruction),
            Step::Command(command) => row("  fix $", command),
        };
    }
    text.extend(finding.proof.as_ref().map(proof));
    text
}

pub(super) fn known_bug(bug: &KnownBug) -> String {
    if let Some(reason) = &bug.accepted {
        return row(bug.word(), &format!("{}: {reason}", bug.id));
    }
    let mut text = row(&bug.word().to_uppercase(), &format!("{}: {}", bug.id, bug.title));
    text += &row("  when", bug.conditions);
    if !bug.topics.is_empty() {
        text += &row("  topics", &listed(&bug.topics, NAMES_MAX));
    }
    text += &row("  remedy", bug.remedy);
    text += &row("  in", &format!("{} ({})", bug.releases, bug.sources));
    text.extend(bug.proof.as_ref().map(proof));
    text
}

fn proof(proof: &Proof) -> String {
    let mut text = row("  proof", &format!("{}: {}", proof.word(), proof.because));
    text.extend(proof.runs.iter().map(|run| row("", &format!("{}: {}", run.label(), run.result))));
    text
}

fn class(class: &Class) -> String {
    row("topics", &listed(&class.topics, NAMES_MAX))
        + &row("", &class.promise)
        + &row("  loss", &class.loses_records)
        + &row("  outage", &class.stops_writes)
}
