//! A comparison: settings × faults, with several trials in each cell, and the cost of each setting
//! without faults.
//!
//! These types are the format of `comparison.json`. What was not measured is absent, and never 0.

mod answer;
mod chart;
mod cost;
mod course;
mod mirror;
mod page;
mod present;
mod program;
mod samples;
mod text;
pub mod year;

pub use answer::gaps;
pub use cost::{Cost, LoadStep};
pub use page::render;
pub use present::mark;
pub use samples::Samples;
pub use text::{markdown, text};

use crate::count::Count;
use crate::facts::{MirrorFigures, RunInfo};
use crate::formatting::counted;
use model::outage_incident::OutagePhase;
use model::verdict::VerdictKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The current value of [`Comparison::schema`].
pub const SCHEMA: &str = "highwater/comparison/3";

/// The results of several settings under the same faults: the contents of `comparison.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Comparison {
    /// [`SCHEMA`]
    pub schema: String,
    pub info: RunInfo,
    /// Planned for each cell.
    pub trials: u32,
    pub columns: Vec<Column>,
    pub settings: Vec<Setting>,
    /// An index of `settings`.
    pub recommended: Option<usize>,
    /// `None`: the user has stated no assumptions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub year: Option<year::Year>,
    /// A run has the profile `fast`.
    pub has_short_timeouts: bool,
    /// A run has bundled brokers. They process the requests of a connection concurrently, so
    /// acks=all costs less than on Apache Kafka.
    pub has_bundled_brokers: bool,
    /// Columns that ran side by side kept all processors busy.
    pub was_overloaded: bool,
    /// How the comparison was made.
    pub method: Vec<String>,
    /// Of all runs, without duplicates.
    pub warnings: Vec<String>,
}

/// A recipe, or all faults of a plan.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Column {
    pub name: String,
    pub about: String,
    /// Of a recipe, with the keys of a plan.
    pub steps: Vec<String>,
    /// The recipe delays links by this time before its other faults.
    pub delay_ms: Option<u64>,
}

/// A row of a comparison: one combination of properties, with its cost and its results.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Setting {
    /// `acks=all min.insync.replicas=2`
    pub label: String,
    /// The tested properties by Kafka's names, by where they are set: `producer`, `topic`,
    /// `broker`, `mm2.properties`.
    pub properties: BTreeMap<String, BTreeMap<String, String>>,
    pub replication_factor: Option<u16>,
    /// It has all the settings that are known of the user's topic and clients.
    pub is_present: bool,
    pub cost: Cost,
    /// One for each column.
    pub cells: Vec<Cell>,
}

/// The trials of one setting in one column.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Cell {
    pub trials: Vec<Trial>,
    /// Why there are fewer trials than planned.
    pub missing: Option<String>,
}

/// One run of one setting.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Trial {
    /// That of the run, or *not promised* if its durability was not promised.
    pub verdict: VerdictKind,
    pub because: String,
    pub outcome: Outcome,
    /// Records that the producers reported as acknowledged, or with acks=0 as sent.
    pub reported: u64,
    /// Those of them that are not in the log; with [`Outcome::Skipped`], those that were not
    /// processed.
    pub lost: Count,
    pub duplicates: Count,
    /// The longest time in which a partition accepted no write. `None`: the run ended early, or its
    /// faults did not go as planned.
    pub outage_ms: Option<u64>,
    /// The longest phase of that outage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_phase: Option<OutagePhase>,
    /// The longest outage for reads, and for the description of the topics.
    pub read_outage_ms: Option<u64>,
    pub metadata_outage_ms: Option<u64>,
    /// `None`: the run ended early.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub course: Option<year::Course>,
    /// `None`: the plan has no mirror.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<MirrorFigures>,
    /// What the plan's program did under each fault. Empty if the run was not conclusive; `None`:
    /// the plan has no program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<Vec<program_checker::report::FaultResult>>,
    /// The run's report, relative to the comparison's page.
    pub report: String,
}

/// What a fault did to the records, from best to worst.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    NoLoss,
    Unknown,
    /// The log is complete, but a consumer group never processed some of its records.
    Skipped,
    TailLost,
    /// A partition had no leader until highwater requested an unclean election.
    NeedsOperator,
    /// A partition lost its records from the first one on.
    LogLost,
}

impl Outcome {
    /// In words, for people; the JSON has other names.
    pub fn as_str(self) -> &'static str {
        match self {
            Outcome::NoLoss => "no loss",
            Outcome::Unknown => "unknown",
            Outcome::Skipped => "skipped by consumers",
            Outcome::TailLost => "loss of a tail",
            Outcome::NeedsOperator => "needs an operator",
            Outcome::LogLost => "loss of the log",
        }
    }
}

impl Cell {
    /// *Held* only if every trial held. `None`: the cell was not run.
    pub fn verdict(&self) -> Option<VerdictKind> {
        let verdicts = self.trials.iter().map(|trial| trial.verdict);
        (!self.trials.is_empty()).then(|| VerdictKind::worst(verdicts))
    }

    /// That of the worst trial.
    pub fn outcome(&self) -> Option<Outcome> {
        self.trials.iter().map(|trial| trial.outcome).max()
    }

    /// Of the trials with a known count or a lower bound.
    pub fn lost(&self) -> Samples {
        let counted = self.trials.iter().filter(|trial| trial.lost != Count::Unknown);
        counted.map(|trial| trial.lost.lower_bound() as f64).collect()
    }

    /// Whether any trial is known to have lost a record.
    pub fn has_loss(&self) -> bool {
        self.trials.iter().any(|trial| trial.lost.lower_bound() > 0)
    }

    /// Whether it held, but wrote records twice.
    fn holds_with_duplicates(&self) -> bool {
        self.verdict() == Some(VerdictKind::Held)
            && self.trials.iter().any(|trial| trial.duplicates.lower_bound() > 0)
    }

    /// The longest write outage of each trial that measured one.
    pub fn outage_ms(&self) -> Samples {
        self.trials.iter().filter_map(|trial| Some(trial.outage_ms? as f64)).collect()
    }

    /// The median of the lost records, and their range. Zeros beside an unknown count are unknown.
    fn lost_text(&self) -> (String, String) {
        let (median, range) = self.lost().text(samples::Unit::Records);
        match self.trials.iter().all(|trial| matches!(trial.lost, Count::Known(_))) {
            true => (median, range),
            false if self.has_loss() => (format!("≥{median}"), range),
            false => ("?".to_string(), String::new()),
        }
    }

    /// The lost records in one figure: their median, or their range if the median hides a loss.
    fn lost_headline(&self) -> String {
        match self.lost().spread() {
            Some(spread) if spread.median == 0.0 && spread.max > 0.0 => {
                format!("0–{}", samples::Unit::Records.text(spread.max))
            }
            _ => self.lost_text().0,
        }
    }
}

impl Setting {
    fn property(&self, name: &str) -> Option<&str> {
        self.properties.values().find_map(|properties| properties.get(name)).map(String::as_str)
    }

    /// Whether its writes stop for a shorter time in any column, beyond the noise.
    pub fn has_shorter_outages(&self, other: &Setting) -> bool {
        let mut pairs = self.cells.iter().zip(&other.cells);
        pairs.any(|(own, other)| other.outage_ms().exceeds(&own.outage_ms()))
    }

    /// Whether a partition accepts no write while one of its brokers is down.
    pub fn needs_all_replicas(&self) -> bool {
        let least = self.property("min.insync.replicas").and_then(|text| text.parse().ok());
        self.replication_factor.is_some_and(|factor| least.unwrap_or(1) >= factor)
    }
}

/// Figures of a mirror or a program, for all settings.
struct FigureTable {
    title: String,
    /// The name of each figure that was measured, with a median and a range for each setting.
    figures: Vec<(String, Vec<(String, String)>)>,
}

impl Comparison {
    fn cells(&self) -> impl Iterator<Item = &Cell> {
        self.settings.iter().flat_map(|setting| &setting.cells)
    }

    /// Otherwise the figures of a mirror or a program replace the cluster's outages and costs.
    fn is_of_cluster(&self) -> bool {
        !self.has_mirror() && !self.has_program()
    }

    fn figure_tables(&self) -> Vec<FigureTable> {
        mirror::tables(self).into_iter().chain(program::tables(self)).collect()
    }

    fn has_program(&self) -> bool {
        self.cells().flat_map(|cell| &cell.trials).any(|trial| trial.program.is_some())
    }

    fn has_mirror(&self) -> bool {
        self.cells().flat_map(|cell| &cell.trials).any(|trial| trial.mirror.is_some())
    }

    /// Says how many trials the figures have. A comparison may have ended early.
    fn basis(&self) -> String {
        let counts = || self.cells().map(|cell| cell.trials.len() as u64).filter(|n| *n > 0);
        let Some((least, most)) = counts().min().zip(counts().max()) else {
            return "No trial has ended.".into();
        };
        let what = if most == 1 { "that" } else { "the median and the range" };
        let from = if least < most { format!("{least} to ") } else { String::new() };
        let trials = counted(most, "trial", "trials");
        match least < u64::from(self.trials) {
            true => format!(
                "Each figure under faults is {what} of {from}{trials}; {} were planned.",
                self.trials
            ),
            false => format!("Each figure is {what} of {trials}."),
        }
    }

    /// What a reader has to know to apply the figures.
    fn conditions(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        if self.has_short_timeouts {
            sentences.push(
                "The timeouts are shortened: losses and outages are larger in production.".into(),
            );
        }
        if self.was_overloaded {
            sentences.push(
                "The machine was overloaded, which adds outages and losses; use --jobs 1.".into(),
            );
        }
        let mut delayed = BTreeMap::<u64, Vec<&str>>::new();
        for column in &self.columns {
            if let Some(delay_ms) = column.delay_ms {
                delayed.entry(delay_ms).or_default().push(&column.name);
            }
        }
        sentences.extend(delayed.iter().map(|(delay_ms, names)| {
            format!(
                "To provoke a loss, highwater first delays links by {delay_ms} ms in {}.",
                names.join(", ")
            )
        }));
        let has_latency = |setting: &Setting| setting.cost.latency_p50_ms.median().is_some();
        if self.has_bundled_brokers && self.settings.iter().any(has_latency) {
            sentences.push(
                "On Apache Kafka, acks=all can have several times the latency of bundled brokers: \
                 measure it with --kafka."
                    .into(),
            );
        }
        sentences.extend(cost::conditions(&self.settings));
        sentences
    }

    /// The cells of a column.
    pub fn column(&self, at: usize) -> impl Iterator<Item = &Cell> {
        self.settings.iter().filter_map(move |setting| setting.cells.get(at))
    }
}

/// The short name of a row: A to Z, then numbers.
pub fn letter(row: usize) -> String {
    ('A'..='Z').nth(row).map_or((row + 1).to_string(), String::from)
}
