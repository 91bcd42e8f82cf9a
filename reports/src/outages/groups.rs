//! Groups equal outages, and says in words what the clients waited for.

use super::advice::Advice;
use crate::facts::Facts;
use crate::formatting::{duration, grouped, role};
use model::fault::FaultRecord;
use model::outage_incident::{Operation, OutageIncident, OutagePhase, PhaseKind, Side};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Outages of one operation, with the same kind of fault and the same longest phase.
pub(crate) struct OutageGroup<'a> {
    /// The phases and the advice are about this one.
    pub longest: &'a OutageIncident,
    /// `Writes to 1 partition stopped for 9.4 s after stall n2 (leader)`
    pub title: String,
    /// `9.1 s in the cluster, 300 ms in the client`
    pub sides: String,
    /// A sentence about the other outages of the group; empty if there are none.
    pub repetitions: String,
    pub phases: Vec<PhaseView>,
    /// The longest phase, as a sentence.
    pub why: String,
    pub advice: Advice,
}

pub(crate) struct PhaseView {
    pub length_ms: u64,
    /// `cluster`, `client`, `writes`, `unexplained` or `backlog`; also its CSS class.
    pub side: &'static str,
    /// `until the controller noticed the failure of the leader`
    pub text: String,
    /// `name=value`; empty if no setting is known to govern the phase.
    pub setting: String,
    /// Where the setting is, and how it is known.
    pub source: String,
}

/// Those of writes first, and the longest first.
pub(crate) fn groups(facts: &Facts) -> Vec<OutageGroup<'_>> {
    let mut equal: BTreeMap<_, Vec<&OutageIncident>> = BTreeMap::new();
    for incident in &facts.verdict.availability.incidents {
        let fault = fault_of(facts, incident).map(|fault| &fault.name);
        let phase = incident.longest_phase().map(|phase| phase.kind);
        equal.entry((incident.operation, fault, phase)).or_default().push(incident);
    }
    let mut groups = Vec::from_iter(equal.values().filter_map(|incidents| group(facts, incidents)));
    groups.sort_by_key(|group| (group.longest.operation, Reverse(group.longest.length_ms())));
    groups
}

fn fault_of<'a>(facts: &'a Facts, incident: &OutageIncident) -> Option<&'a FaultRecord> {
    facts.verdict.faults.iter().find(|fault| Some(fault.id) == incident.fault)
}

fn group<'a>(facts: &Facts, incidents: &[&'a OutageIncident]) -> Option<OutageGroup<'a>> {
    let longest = *incidents.iter().max_by_key(|incident| incident.length_ms())?;
    let shortest_ms = incidents.iter().map(|incident| incident.length_ms()).min()?;
    let main = longest.longest_phase()?;
    let repetitions = match incidents.len() {
        1 => String::new(),
        count => format!(
            "It is the longest of {count} such outages; the shortest took {}.",
            duration(shortest_ms)
        ),
    };
    let view = |phase| phase_view(facts, longest, phase);
    let PhaseView { text, setting, .. } = view(main);
    let setting = if setting.is_empty() { setting } else { format!(" ({setting})") };
    Some(OutageGroup {
        longest,
        title: title(facts, longest),
        sides: sides(longest),
        repetitions,
        phases: longest.phases.iter().map(view).collect(),
        why: format!("{} passed {text}{setting}.", duration(main.length_ms())),
        advice: Advice::for_phase(facts, main, longest.length_ms()),
    })
}

fn title(facts: &Facts, incident: &OutageIncident) -> String {
    let (operations, preposition) = match incident.operation {
        Operation::Write => ("Writes", "to"),
        Operation::Read => ("Reads", "of"),
    };
    let cause = match fault_of(facts, incident) {
        None => "without a fault".to_string(),
        Some(fault) if fault.is_observed() => {
            format!("during the {} of {}", fault.name, fault.nodes.join(" "))
        }
        Some(fault) => {
            let (nodes, role) = (fault.nodes.join(" "), role(&fault.role));
            let role = if role == nodes { String::new() } else { format!(" ({role})") };
            format!("after {} {nodes}{role}", fault.name)
        }
    };
    let bound = if incident.is_open { "at least " } else { "" };
    let stopped = format!("stopped for {bound}{} {cause}", duration(incident.length_ms()));
    match incident.partitions {
        1 => format!("{operations} {preposition} 1 partition {stopped}"),
        count => format!("{operations} {stopped}, in the worst of {} partitions", grouped(count)),
    }
}

fn sides(incident: &OutageIncident) -> String {
    let sides = [
        (Side::Cluster, "in the cluster"),
        (Side::Client, "in the client"),
        (Side::Writes, "without new records"),
        (Side::Unexplained, "unexplained"),
    ];
    let times = sides.into_iter().map(|(side, words)| (incident.time_ms(side), words));
    let words =
        times.filter(|(ms, _)| *ms > 0).map(|(ms, words)| format!("{} {words}", duration(ms)));
    Vec::from_iter(words).join(", ")
}

fn phase_view(facts: &Facts, incident: &OutageIncident, phase: &OutagePhase) -> PhaseView {
    let (setting, source) = phase.setting.as_ref().map_or_else(Default::default, |setting| {
        let source = format!("{}; {}", setting.place.as_str(), setting.basis.describe());
        (format!("{}={}", super::advice::user_name(facts, setting), setting.value), source)
    });
    let is_cut_short = incident.is_open && phase.to_ms == incident.to_ms;
    let text = text(phase.kind, incident.operation);
    PhaseView {
        length_ms: phase.length_ms(),
        side: match phase.kind.side() {
            Some(Side::Cluster) => "cluster",
            Some(Side::Client) => "client",
            Some(Side::Writes) => "writes",
            Some(Side::Unexplained) => "unexplained",
            None => "backlog",
        },
        text: if is_cut_short { format!("{text}, until the measurement ended") } else { text },
        setting,
        source,
    }
}

/// Follows a duration.
fn text(kind: PhaseKind, operation: Operation) -> String {
    let client = match operation {
        Operation::Write => "the producer",
        Operation::Read => "the consumer",
    };
    match kind {
        PhaseKind::NoBroker => "while no broker responded".into(),
        PhaseKind::ControllerElection => "until a new controller was active".into(),
        PhaseKind::LeaderDetection => "until the controller noticed the leader's failure".into(),
        PhaseKind::FollowerDetection => "until the controller noticed a follower's failure".into(),
        PhaseKind::FollowerLag => "until the leader removed a follower from the ISR".into(),
        PhaseKind::NoLeader => "while the partition had no leader".into(),
        PhaseKind::TooFewReplicas => "while too few replicas were in sync".into(),
        PhaseKind::Undetected => "during the fault, to which the cluster did not react".into(),
        PhaseKind::Retry => format!("until {client} used the available partition"),
        PhaseKind::RequestTimeout => format!("while {client} waited for the former leader"),
        PhaseKind::StaleLeader => format!("while {client} kept using the deposed leader"),
        PhaseKind::NoWrites => "while the producers stored no record".into(),
        PhaseKind::Rebalance => "while the group had not assigned the partition again".into(),
        PhaseKind::Backlog => "after the outage, until its sends were acknowledged".into(),
        PhaseKind::Unexplained => "for a reason that was not observed".into(),
    }
}
