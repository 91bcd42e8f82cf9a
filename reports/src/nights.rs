//! All nights of `highwater nightly`: their data (`nightly.json`), the index page, and the summary
//! of the last one.

mod bounds;
mod compare;
mod headline;
mod open;
mod page;
mod summary;
mod trend;

pub use headline::LossExplanation;
pub use open::OpenFinding;
pub use page::render;
pub use summary::{junit, markdown, text};

use crate::count::Count;
use crate::facts::{Mirror, MirrorFigures, ON_B};
use model::finding::Kind;
use model::objective::ObjectiveResult;
use model::verdict::VerdictKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The current value of [`Nights::schema`].
pub const SCHEMA: &str = "highwater/nightly/2";

/// The history of `highwater nightly`: the contents of `nightly.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Nights {
    /// [`SCHEMA`]
    pub schema: String,
    /// Oldest first.
    pub nights: Vec<Night>,
}

/// The results of one invocation of `highwater nightly`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Night {
    /// Determined again whenever the nights are saved.
    #[serde(default)]
    pub verdict: VerdictKind,
    pub started_wall_ms: i64,
    /// `None`: highwater was killed, or the night has not ended.
    pub duration_ms: Option<u64>,
    /// Seeded defects that had to be found.
    pub controls: Vec<Control>,
    /// In the order in which they ran.
    pub runs: Vec<NightRun>,
    /// The cell that runs. If highwater was killed, the one that ran then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<String>,
    /// What did not fit into the time budget, or could not run.
    pub not_run: Vec<NotRun>,
    /// Why the night could not begin or continue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Findings of earlier nights that this one has neither seen nor resolved.
    #[serde(default)]
    pub open: Vec<OpenFinding>,
    /// The fingerprints of accepted findings that were closed because their plans are gone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dismissed: Vec<String>,
    /// Of highwater.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// One for each running cluster that its plans test.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub audits: Vec<NightAudit>,
}

/// The audit of a cluster before the night's first run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NightAudit {
    pub cluster: String,
    pub status: crate::audit::Status,
    pub headline: String,
    /// Its page, relative to the index page; `None`: the audit failed.
    pub report: Option<String>,
    /// What has changed in the cluster's settings since the audit before.
    pub changes: Vec<String>,
}

/// A positive control: a seeded defect that the simulation has to find.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Control {
    pub defect: String,
    /// Simulated schedules until it was found, or all that were run.
    pub schedules: u64,
    pub found: bool,
}

/// A cell that a night did not run, with the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NotRun {
    pub cell: String,
    pub because: String,
    /// It could not run, for example because its cluster did not respond.
    #[serde(default)]
    pub is_error: bool,
}

/// One plan, or one cell of its matrix.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NightRun {
    /// The plan and the settings of the cell. It identifies the cell in all nights.
    pub cell: String,
    pub seed: u64,
    pub duration_ms: u64,
    pub verdict: VerdictKind,
    pub because: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub objectives: Vec<ObjectiveResult>,
    /// `None`: it lost no record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<LossExplanation>,
    /// The limits of the verdict: weaker defaults of the cluster, and what was not checked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caveats: Vec<String>,
    /// The run's report, relative to the index page; `None`: the run could not start.
    pub report: Option<String>,
    pub findings: Vec<NightFinding>,
    /// Earlier findings for whose absence this run completes the evidence.
    pub resolved: Vec<NightFinding>,
    pub measures: Option<Measures>,
    /// Of a run without measures, such as an exploration: its rounds differ from night to night.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_in_rounds: Option<Count>,
    /// An exploration that has not repeated them is no evidence that they are gone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub omits_earlier_failures: bool,
    /// By name, the number of faults that hit a leader or an in-sync follower with sends in flight.
    #[serde(default)]
    pub faults: BTreeMap<String, u64>,
    /// Measures that differ from the earlier nights by more than these differ from each other.
    pub changes: Vec<String>,
}

/// The anomalies of one check or promise in one cell, which are tracked from night to night.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NightFinding {
    /// The same in every night: the cell, and the check or the promise.
    pub fingerprint: String,
    pub count: u64,
    /// Whether a promise was broken. If not, the settings did not promise that this cannot happen.
    pub promised: bool,
    /// When the night began in which it was first found.
    pub since_wall_ms: i64,
    /// The known bug that an exploration has recognised.
    pub ticket: Option<String>,
    /// The reason in the file of `--accepted`.
    pub accepted: Option<String>,
}

/// The figures of a run that are compared between nights.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Measures {
    /// Share of the sends that were acknowledged within the deadline.
    pub availability: f64,
    pub longest_outage_ms: u64,
    pub latency_p50_ms: f64,
    pub latency_p99_ms: f64,
    /// Acknowledged records that were lost.
    pub lost: u64,
    /// These and the missing records that were sent with acks=0, as far as the run knows them.
    pub all_lost: Count,
    /// With a mirror, the losses include cluster B and the copies; the other measures are A's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<MirrorFigures>,
    /// A build of highwater without `--release` has measured them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unoptimised: bool,
}

impl NightRun {
    /// The lost records, with those that were sent with acks=0.
    pub(crate) fn lost(&self) -> Count {
        match self.measures {
            Some(measures) => measures.all_lost,
            None => self.lost_in_rounds.unwrap_or(Count::Unknown),
        }
    }

    /// Whether it has broken promises, and the user has accepted all of them.
    fn is_accepted(&self) -> bool {
        are_accepted(self.findings.iter().filter(|finding| finding.promised))
    }

    fn has(&self, finding: &NightFinding) -> bool {
        self.findings.iter().any(|own| own.fingerprint == finding.fingerprint)
    }
}

/// False if there are none.
fn are_accepted<'a>(findings: impl Iterator<Item = &'a NightFinding>) -> bool {
    let mut findings = findings.peekable();
    findings.peek().is_some() && findings.all(|finding| finding.accepted.is_some())
}

impl NightFinding {
    /// `name`: of a check or a promise.
    pub fn new(cell: &str, name: &str, count: u64, promised: bool) -> NightFinding {
        let fingerprint = format!("{cell}: {name}");
        NightFinding {
            fingerprint,
            count,
            promised,
            since_wall_ms: 0,
            ticket: None,
            accepted: None,
        }
    }

    /// Its known bug, and why it is accepted.
    fn remarks(&self) -> Vec<String> {
        let accepted = self.accepted.iter().map(|reason| format!("accepted: {reason}"));
        self.ticket.iter().cloned().chain(accepted).collect()
    }

    fn is_loss(&self) -> bool {
        let check = self.fingerprint.rsplit(": ").next().unwrap_or_default();
        // An exploration adds the cause, and the id of a known finding.
        let check = check.split(' ').next().unwrap_or_default();
        check.trim_start_matches(ON_B) == Kind::LostWrite.as_str()
            || check == program_checker::report::Kind::Lost.as_str()
            || Mirror::LOST_RECORDS.iter().any(|kind| kind.as_str() == check)
    }
}

impl Night {
    /// Whether the last result of a cell, in this night or an earlier one, has a loss of records
    /// that the user has not accepted.
    pub fn has_loss(&self) -> bool {
        let in_run = |run: &NightRun| {
            let losses = run.findings.iter().filter(|finding| finding.is_loss());
            run.acknowledged_lost() > 0 && !are_accepted(losses)
        };
        let is_open = |open: &OpenFinding| {
            open.clean_runs == 0 && open.finding.is_loss() && open.finding.accepted.is_none()
        };
        self.runs.iter().any(in_run) || self.open.iter().any(is_open)
    }

    /// Those of its runs, and the open ones.
    pub fn findings_mut(&mut self) -> impl Iterator<Item = &mut NightFinding> {
        let of_runs = self.runs.iter_mut().flat_map(|run| &mut run.findings);
        of_runs.chain(self.open.iter_mut().map(|open| &mut open.finding))
    }

    /// The night as if its accepted findings had broken no promise.
    pub fn without_accepted(&self) -> Night {
        let mut night = self.clone();
        night.open.retain(|open| open.finding.accepted.is_none());
        for run in &mut night.runs {
            if run.verdict == VerdictKind::Broken && run.is_accepted() {
                run.verdict = VerdictKind::NotPromised;
            }
        }
        night
    }

    /// Those of all runs.
    pub fn objectives(&self) -> impl Iterator<Item = &ObjectiveResult> {
        self.runs.iter().flat_map(|run| &run.objectives)
    }

    /// A night without results.
    pub fn begun(started_wall_ms: i64) -> Night {
        Night {
            verdict: VerdictKind::Unknown,
            started_wall_ms,
            duration_ms: None,
            controls: Vec::new(),
            runs: Vec::new(),
            running: None,
            not_run: Vec::new(),
            error: None,
            open: Vec::new(),
            dismissed: Vec::new(),
            commit: None,
            audits: Vec::new(),
        }
    }

    /// The lost records of all runs, including those that were sent with acks=0.
    pub fn lost(&self) -> Count {
        self.runs.iter().map(NightRun::lost).sum()
    }

    /// Otherwise it is in progress, or highwater was killed.
    pub fn has_ended(&self) -> bool {
        self.duration_ms.is_some()
    }

    /// `None`: this night has no run of the cell.
    pub fn run(&self, cell: &str) -> Option<&NightRun> {
        self.runs.iter().find(|run| run.cell == cell)
    }

    /// The number of findings that are not resolved, whether this night has seen them or not.
    pub fn open_count(&self) -> usize {
        self.open.len() + self.runs.iter().map(|run| run.findings.len()).sum::<usize>()
    }

    /// Findings that were not open before this night.
    pub fn new_findings(&self) -> impl Iterator<Item = &NightFinding> {
        let findings = self.runs.iter().flat_map(|run| &run.findings);
        findings.filter(|finding| finding.since_wall_ms == self.started_wall_ms)
    }
}

impl Nights {
    /// No nights, with the current schema.
    pub fn empty() -> Nights {
        Nights { schema: SCHEMA.to_string(), nights: Vec::new() }
    }

    /// The names of all cells, in the order of their first runs.
    pub fn cells(&self) -> Vec<&str> {
        let mut cells: Vec<&str> = Vec::new();
        for night in &self.nights {
            for cell in night.runs.iter().map(|run| &run.cell).chain(&night.running) {
                if !cells.contains(&cell.as_str()) {
                    cells.push(cell);
                }
            }
        }
        cells
    }

    /// The last run of a cell, with the start of its night.
    pub fn last_run(&self, cell: &str) -> Option<(i64, &NightRun)> {
        let mut runs = self.nights.iter().rev();
        runs.find_map(|night| night.run(cell).map(|run| (night.started_wall_ms, run)))
    }
}

#[cfg(test)]
mod tests;
