//! The result of `highwater explore`: its data (`exploration.json`), its page and its
//! summary for a terminal.

mod page;
mod text;

pub use page::render;
pub use text::text;

use crate::count::Count;
use crate::formatting::{counted, duration};
use model::verdict::VerdictKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The current value of [`Exploration::schema`].
pub const SCHEMA: &str = "highwater/exploration/1";

/// The rounds, findings and states of an exploration: the contents of `exploration.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Exploration {
    pub verdict: VerdictKind,
    pub because: String,
    pub schema: String,
    /// The software, with its seeded defects.
    pub target: String,
    pub seed: u64,
    pub started_wall_ms: i64,
    pub duration_ms: u64,
    /// Its directory and that of its corpus, as they were given.
    pub directory: String,
    pub corpus: String,
    /// Why it has not used its budget.
    pub incomplete: Option<String>,
    /// New ones first.
    pub findings: Vec<Finding>,
    pub rounds: Vec<Round>,
    pub states: States,
    pub not_checked: BTreeSet<String>,
    /// The corpus has failures that no round with a verdict has repeated.
    pub omits_earlier_failures: bool,
    /// The files of the corpus that were skipped, each with the reason.
    pub skipped: Vec<String>,
}

/// The failures with one signature.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    pub signature: String,
    /// Of the first occurrence.
    pub summary: String,
    /// The id and the description of the known finding that the evidence shows.
    pub known: Option<(String, String)>,
    /// The numbers of its rounds, from 1.
    pub rounds: Vec<usize>,
    /// The directory of the first one, relative to that of the exploration.
    pub run: String,
    /// Its number among the failures of that run, from 1.
    pub failure: usize,
}

/// One run of an exploration, with drawn settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Round {
    /// Since the exploration began.
    pub ended_ms: u64,
    /// The workload and the settings, in short.
    pub settings: String,
    /// The entry of the corpus with which it began.
    pub entry: Option<String>,
    pub is_cluster_reused: bool,
    pub verdict: VerdictKind,
    pub because: String,
    /// Something went wrong that is neither proven to break a promise, nor excused.
    pub is_suspect: bool,
    /// A signal or the end of the budget ended its load.
    #[serde(default)]
    pub is_interrupted: bool,
    /// Confirmed faults.
    pub faults: u64,
    pub acknowledged: u64,
    pub lost: Count,
    /// What the corpus did not have: states, and pairs of a state and a step.
    pub new_states: usize,
    pub new_pairs: usize,
    /// Its directory, relative to that of the exploration; `None`: it was not kept.
    pub run: Option<String>,
}

/// The abstract states of partitions, as a table.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct States {
    /// Names, each with its meaning.
    pub replications: Vec<(String, String)>,
    pub circumstances: Vec<(String, String)>,
    /// Those that were reached, or that the plan of a round did not rule out.
    pub possible: Vec<State>,
}

/// An abstract state of a partition, and how often partitions entered it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct State {
    pub replication: String,
    pub circumstance: String,
    pub visits: u64,
    /// Since the exploration began.
    pub first_seen_ms: Option<u64>,
    /// In earlier explorations with this corpus.
    pub earlier_visits: u64,
}

impl States {
    fn reached(&self) -> impl Iterator<Item = &State> {
        self.possible.iter().filter(|state| state.visits > 0)
    }

    fn never_reached(&self) -> impl Iterator<Item = &State> {
        self.possible.iter().filter(|state| state.visits == 0 && state.earlier_visits == 0)
    }

    /// `41 of 96 reached (3 new), 5 only in earlier explorations, 50 never`
    pub fn summary(&self) -> String {
        let all = self.possible.len();
        let (reached, never) = (self.reached().count(), self.never_reached().count());
        let new = self.reached().filter(|state| state.earlier_visits == 0).count();
        let earlier = match all - reached - never {
            0 => String::new(),
            count => format!("{count} only in earlier explorations, "),
        };
        format!("{reached} of {all} reached ({new} new), {earlier}{never} never")
    }
}

impl Round {
    /// A round that could not run.
    pub fn unknown(because: String) -> Round {
        Round {
            ended_ms: 0,
            settings: String::new(),
            entry: None,
            is_cluster_reused: false,
            verdict: VerdictKind::Unknown,
            because,
            is_suspect: false,
            is_interrupted: false,
            faults: 0,
            acknowledged: 0,
            lost: Count::Unknown,
            new_states: 0,
            new_pairs: 0,
            run: None,
        }
    }

    /// Whether a person should look at it, although it has no finding.
    pub fn needs_attention(&self) -> bool {
        self.verdict != VerdictKind::Broken && (self.is_suspect || self.lost.lower_bound() > 0)
    }
}

impl Exploration {
    /// The lost records of all rounds. It is exact only if the count of every round is.
    pub fn lost(&self) -> Count {
        self.rounds.iter().map(|round| round.lost).sum()
    }

    /// `4m10s · 212 faults · 80,113 acknowledged records`
    fn byline(&self) -> String {
        let sum = |count: fn(&Round) -> u64| self.rounds.iter().map(count).sum::<u64>();
        format!(
            "{} · {} · {}",
            duration(self.duration_ms),
            counted(sum(|round| round.faults), "fault", "faults"),
            counted(sum(|round| round.acknowledged), "acknowledged record", "acknowledged records")
        )
    }

    /// The rounds that need attention, or else the last one without a verdict if that explains the
    /// result, each with its number.
    fn remarkable(&self) -> Vec<(usize, &Round)> {
        let numbered = || (1..).zip(&self.rounds);
        let mut rounds = Vec::from_iter(numbered().filter(|(_, round)| round.needs_attention()));
        if rounds.is_empty() && self.incomplete.is_none() && self.verdict == VerdictKind::Unknown {
            rounds.extend(
                numbered().filter(|(_, round)| round.verdict == VerdictKind::Unknown).last(),
            );
        }
        rounds
    }

    fn shrink_command(&self, finding: &Finding) -> String {
        let path = format!("{}/{}", self.directory, finding.run);
        let command = format!("highwater shrink {}", shlex::try_quote(&path).unwrap_or_default());
        match finding.failure {
            1 => command,
            number => format!("{command} --failure {number}"),
        }
    }
}

impl Finding {
    /// `round 3`, `4 rounds, first in round 3`
    fn occurrences(&self) -> String {
        match self.rounds.as_slice() {
            [] => String::new(),
            [only] => format!("round {only}"),
            [first, ..] => format!("{} rounds, first in round {first}", self.rounds.len()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use VerdictKind::{Broken, Held};

    fn with_verdicts(verdicts: &[VerdictKind]) -> Exploration {
        let round =
            |&verdict| Round { verdict, lost: Count::Known(0), ..Round::unknown("".into()) };
        Exploration { rounds: verdicts.iter().map(round).collect(), ..Exploration::default() }
    }

    #[test]
    fn the_counts_of_states_add_up() {
        let state = |(visits, earlier_visits)| State { visits, earlier_visits, ..State::default() };
        let possible = [(1, 0), (1, 1), (0, 1), (0, 0)].map(state).to_vec();
        assert_eq!(
            States { possible, ..States::default() }.summary(),
            "2 of 4 reached (1 new), 1 only in earlier explorations, 1 never"
        );
    }

    #[test]
    fn a_finding_has_its_command_and_its_text_is_escaped() {
        let mut exploration =
            Exploration { directory: "my store".into(), ..with_verdicts(&[Held, Broken]) };
        exploration.findings.push(Finding {
            signature: "durability: lost-write".into(),
            summary: "<script>".into(),
            known: Some(("id".into(), "KAFKA-1".into())),
            rounds: vec![2],
            run: "round/2".into(),
            failure: 3,
        });
        let text = text(&exploration);
        assert!(text.contains("highwater shrink 'my store/round/2' --failure 3"), "{text}");
        let page = render(&exploration);
        assert!(page.contains("KAFKA-1") && !page.contains("<script>"));
    }
}
