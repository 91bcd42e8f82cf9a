//! The incidents as a part of `report.html`, each with its proof.

use super::loss::Loss;
use super::{Incident, counts_by_kind, drawing, loss_timeline};
use crate::facts::{Facts, NearbyOperation, NearbyOperations};
use crate::findings::ShownFinding;
use crate::formatting::{self, duration};
use askama::Template;
use model::finding::{CheckVerdict, Finding, Kind};
use model::outages::LossWindow;
use model::verdict::{Verdict, VerdictKind};

/// The most findings and losses in the proof of an incident, and the most loss windows in the page.
const FINDINGS_MAX: usize = 10;
const LOSSES_MAX: usize = 5;
const WINDOWS_MAX: usize = 20;

#[derive(Template)]
#[template(path = "incidents.html")]
struct Section<'a> {
    facts: &'a Facts,
    v: &'a Verdict,
    incidents: Vec<IncidentView<'a>>,
    has_unknown_checks: bool,
    losses: &'a [LossWindow],
}

struct IncidentView<'a> {
    of: &'a Incident<'a>,
    drawing: String,
    /// The other findings at the offsets of lost records.
    symptoms: String,
    losses: &'a [Loss<'a>],
    findings: Vec<FindingView<'a>>,
}

struct FindingView<'a> {
    finding: &'a Finding,
    /// The faults and leader changes at that time.
    around: String,
    nearby: Option<&'a NearbyOperations>,
}

pub(crate) fn render(facts: &Facts, incidents: &[Incident]) -> String {
    let v = &facts.verdict;
    let section = Section {
        facts,
        v,
        incidents: incidents
            .iter()
            .enumerate()
            .map(|(number, incident)| view(facts, incident, number))
            .collect(),
        has_unknown_checks: v.checks.iter().any(|check| check.verdict == CheckVerdict::Unknown)
            || (facts.mirror.is_some() || facts.program.is_some())
                && v.verdict == VerdictKind::Unknown,
        losses: &v.losses[..v.losses.len().min(WINDOWS_MAX)],
    };
    section.render().expect("writing into a string does not fail")
}

fn view<'a>(facts: &'a Facts, of: &'a Incident, number: usize) -> IncidentView<'a> {
    let symptoms =
        of.findings.iter().filter(|shown| of.lost > 0 && shown.finding.kind != Kind::LostWrite);
    let finding = |shown: &ShownFinding<'a>| FindingView {
        finding: shown.finding,
        around: around(facts, shown.finding),
        nearby: facts
            .nearby
            .iter()
            .find(|near| near.check == shown.check && near.number == shown.number),
    };
    IncidentView {
        of,
        drawing: drawing::drawing(of, number),
        symptoms: counts_by_kind(facts, symptoms),
        losses: &of.losses[..of.losses.len().min(LOSSES_MAX)],
        findings: of.findings.iter().take(FINDINGS_MAX).map(finding).collect(),
    }
}

impl FindingView<'_> {
    /// `, offset 7` or `, offsets 7 to 9`, if they are known.
    fn offsets(&self) -> String {
        match (self.finding.first_offset, self.finding.last_offset) {
            (Some(first), Some(last)) if first != last => format!(", offsets {first} to {last}"),
            (Some(first), _) => format!(", offset {first}"),
            (None, _) => String::new(),
        }
    }
}

/// `7`, or `7 to 9`
fn offsets_of(operation: &NearbyOperation) -> String {
    match (operation.first_offset, operation.last_offset) {
        (Some(first), Some(last)) if first != last => format!("{first} to {last}"),
        (Some(first), _) => first.to_string(),
        (None, _) => String::new(),
    }
}

/// The faults, and the leader changes of the finding's partition, at the time of a finding.
fn around(facts: &Facts, finding: &Finding) -> String {
    let (Some(first), Some(last)) = (finding.first_ack_ms, finding.last_ack_ms) else {
        return String::new();
    };
    let (from, to) = (first.saturating_sub(2000), last + 10_000);
    let mut changes: Vec<(u64, String)> = Vec::new();
    for fault in &facts.verdict.faults {
        if let Some(at) = fault.asked_ms.filter(|at| (from..=to).contains(at)) {
            changes.push((
                at,
                format!(
                    "{} {} ({}) at {}",
                    fault.name,
                    fault.nodes.join(" "),
                    formatting::role(&fault.role),
                    duration(at)
                ),
            ));
        }
    }
    for observation in &facts.observations {
        if let model::cluster::Observation::Partition(state) = observation
            && state.topic == finding.topic
            && state.partition == finding.log.partition
            && (from..=to).contains(&state.at_ms)
        {
            let isr: Vec<String> = state.isr.iter().map(i32::to_string).collect();
            let leader = if state.leader < 0 {
                "no leader".to_string()
            } else {
                format!("leader {}", state.leader)
            };
            changes.push((
                state.at_ms,
                format!(
                    "{leader}, epoch {}, ISR {} at {}",
                    state.leader_epoch,
                    isr.join(","),
                    duration(state.at_ms)
                ),
            ));
        }
    }
    changes.sort();
    let shown = changes.len().min(12);
    let mut text =
        changes.iter().take(shown).map(|(_, words)| words.as_str()).collect::<Vec<_>>().join("; ");
    if changes.len() > shown {
        text.push_str(&format!("; and {} more", changes.len() - shown));
    }
    text
}
