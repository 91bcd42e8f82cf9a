//! The exploration with which a night ends, as one of its runs.

use super::Candidate;
use super::archive::RUNS;
use crate::exploration::Target;
use console::Refused;
use reports::exploration::{Exploration, Finding};
use reports::nights::{NightFinding, NightRun};
use std::path::Path;

/// The name of the exploration among the cells of a night.
pub const CELL: &str = crate::exploration::DIRECTORY;

/// Fails unless a plan of the night has the same kind of cluster as the exploration, which takes
/// its own from the night's options. A result about another cluster would mislead.
pub fn require_cluster_of(candidates: &[Candidate], target: &Target) -> Result<(), Refused> {
    let is_same = |candidate: &Candidate| candidate.plan.target.kind == target.base.target.kind;
    if candidates.iter().any(|candidate| candidate.cell == CELL) {
        Err(Refused::usage(format!("a plan is called `{CELL}`; give it another name")))
    } else if candidates.is_empty() || candidates.iter().any(is_same) {
        Ok(())
    } else {
        Err(Refused::usage(
            "--explore does not use the [target] of a plan; name the cluster with --cluster, \
             --bootstrap or --kafka",
        ))
    }
}

pub fn result(exploration: &Exploration) -> NightRun {
    let finding = |found: &Finding| {
        let id = found.known.as_ref().map_or(String::new(), |(id, _)| format!(" [{id}]"));
        let name = format!("{}{id}", found.signature);
        let ticket = found.known.clone().map(|(_, title)| title);
        NightFinding { ticket, ..NightFinding::new(CELL, &name, found.rounds.len() as u64, true) }
    };
    let name = Path::new(&exploration.directory).file_name().unwrap_or_default();
    let why = exploration.incomplete.as_ref().map_or(String::new(), |why| format!(" ({why})"));
    let not_checked = exploration.not_checked.iter();
    NightRun {
        cell: CELL.into(),
        seed: exploration.seed,
        duration_ms: exploration.duration_ms,
        verdict: exploration.verdict,
        because: format!("{}{why}; states: {}", exploration.because, exploration.states.summary()),
        objectives: Vec::new(),
        loss: None,
        caveats: not_checked.map(|what| format!("not checked: {what}")).collect(),
        report: Some(format!("{RUNS}/{CELL}/{}/report.html", name.display())),
        findings: exploration.findings.iter().map(finding).collect(),
        resolved: Vec::new(),
        measures: None,
        lost_in_rounds: Some(exploration.lost()),
        omits_earlier_failures: exploration.omits_earlier_failures,
        faults: Default::default(),
        changes: Vec::new(),
    }
}
