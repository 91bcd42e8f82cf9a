//! What a night has lost, in the same words for the page, the terminal and the summary.

use super::{Night, NightRun};
use crate::answer::Answer;
use crate::count::Count;
use crate::facts::Facts;
use crate::formatting::{counted, date, duration};
use crate::incident::incidents;
use crate::objectives;
use model::verdict::VerdictKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Why a run lost records and what to change, as its report says it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LossExplanation {
    pub why: String,
    /// Properties are in backticks.
    pub change: String,
}

impl LossExplanation {
    /// `None`: the run is not known to have lost a record.
    pub fn from_facts(facts: &Facts) -> Option<LossExplanation> {
        let Answer { has_losses, why, change, .. } = Answer::new(facts, &incidents(facts));
        has_losses.then(|| LossExplanation { why, change: change.to_string() })
    }
}

impl Night {
    /// What follows the verdict: `130 acknowledged records lost in 1 of 3 runs`.
    pub(super) fn headline(&self) -> String {
        let runs = counted(self.runs.len() as u64, "run", "runs");
        let unknown = self.runs.iter().filter(|run| !run.lost().is_known()).count();
        let mut headline = match self.runs.iter().filter(|run| run.lost().lower_bound() > 0).count()
        {
            0 if self.runs.is_empty() => "no plan has run".to_string(),
            0 if unknown > 0 => format!("losses unknown in {unknown} of {runs}"),
            0 => format!("no record lost in {runs}"),
            lossy => {
                let acknowledged = self.runs.iter().map(NightRun::acknowledged_lost).sum();
                format!("{} lost in {lossy} of {runs}", records(self.lost(), acknowledged))
            }
        };
        let rpos = self.runs.iter().filter_map(|run| run.measures?.mirror?.rpo_records);
        if let Some(rpo @ 1..) = rpos.max() {
            headline +=
                &format!(", apart from a drill's RPO of {}", counted(rpo, "record", "records"));
        }
        let broken = self.runs.iter().filter(|run| run.verdict == VerdictKind::Broken).count();
        if broken > 0 {
            headline += &format!("; {} broke a promise", counted(broken as u64, "run", "runs"));
        } else if self.open.iter().any(|open| open.is_broken()) {
            headline += "; a promise that was broken earlier was not tested again";
        }
        headline.extend(objectives::summary(self.objectives()).map(|text| format!("; {text}")));
        if self.controls.iter().any(|control| !control.found) {
            headline += "; a seeded defect was not found, so this night proves nothing";
        }
        headline
    }

    /// `2026-11-21 01:00:00 UTC · 4m10s · findings: 1 new · 2 open`
    pub(super) fn byline(&self) -> String {
        let time = self.duration_ms.map_or("not ended".to_string(), duration);
        let (new, open) = (self.new_findings().count(), self.open_count());
        format!("{} · {time} · findings: {new} new · {open} open", date(self.started_wall_ms))
    }

    /// The runs that broke a promise, then the others that lost records, each with the largest loss
    /// first.
    pub(super) fn notable_runs(&self) -> impl Iterator<Item = &NightRun> {
        let severity =
            |run: &NightRun| (run.verdict == VerdictKind::Broken, run.lost().lower_bound());
        let mut runs: Vec<_> = self.runs.iter().filter(|run| severity(run) > (false, 0)).collect();
        runs.sort_by_key(|run| std::cmp::Reverse(severity(run)));
        runs.into_iter()
    }
}

impl NightRun {
    /// What follows the name of a notable run.
    pub(super) fn outcome(&self) -> String {
        if self.lost().lower_bound() == 0 {
            return "broke a promise".to_string();
        }
        let promise = match self.verdict {
            VerdictKind::Broken => "and broke a promise",
            VerdictKind::Unknown => "and its verdict is unknown",
            _ => "which its settings do not promise to keep",
        };
        format!("lost {}, {promise}", records(self.lost(), self.acknowledged_lost()))
    }

    pub(super) fn acknowledged_lost(&self) -> u64 {
        self.measures.map_or(self.lost().lower_bound(), |measures| measures.lost)
    }
}

fn records(lost: Count, acknowledged: u64) -> String {
    let noun = if lost.lower_bound() == 1 { "record" } else { "records" };
    match acknowledged {
        0 => format!("{lost} {noun} sent with acks=0"),
        _ if acknowledged == lost.lower_bound() => format!("{lost} acknowledged {noun}"),
        _ => format!("{lost} {noun} ({} acknowledged)", Count::Known(acknowledged)),
    }
}
