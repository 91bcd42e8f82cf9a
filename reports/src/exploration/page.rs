//! The page of an exploration: its findings, the states over time, and those never reached.

use super::{Exploration, State};
use crate::chart::Plot;
use crate::formatting::{self, duration, grouped};
use crate::style::{STYLE, class_of};
use askama::Template;
use model::verdict::VerdictKind;

const COLUMNS: u64 = 300;
/// These keep the page small.
const ROUNDS_MAX: usize = 500;
const REMARKS_MAX: usize = 10;

/// The HTML page. Its links to the rounds' reports are relative.
pub fn render(exploration: &Exploration) -> String {
    Page { it: exploration }.render().expect("writing into a string does not fail")
}

#[derive(Template)]
#[template(path = "exploration.html")]
struct Page<'a> {
    it: &'a Exploration,
}

impl Page<'_> {
    fn chart(&self) -> String {
        let (states, end_ms) = (&self.it.states, self.it.duration_ms.max(1));
        let height = |column: u64, with_earlier: bool| {
            let is_reached = |state: &&State| {
                state.first_seen_ms.is_some_and(|ms| ms <= end_ms * (column + 1) / COLUMNS)
                    || with_earlier && state.earlier_visits > 0
            };
            let reached = states.possible.iter().filter(is_reached).count();
            reached as f64 / states.possible.len().max(1) as f64
        };
        let heights = |with_earlier| (0..COLUMNS).map(move |at| Some(height(at, with_earlier)));
        let mut plot = Plot::new(COLUMNS as usize, "states reached over time");
        plot.area("earlier", heights(true));
        plot.area("reached", heights(false));
        plot.steps("line", heights(false));
        for finding in &self.it.findings {
            let first = finding.rounds.first().and_then(|number| self.it.rounds.get(number - 1));
            let at_ms = first.map_or(0, |round| round.ended_ms);
            let column = (at_ms * COLUMNS / end_ms).min(COLUMNS - 1);
            let tooltip = format!("{}: {}", duration(at_ms), finding.signature);
            plot.dot("finding", column as usize, height(column, false), &tooltip);
        }
        plot.finish()
    }

    /// The class and the text of each cell of a row.
    fn cells(&self, circumstance: &str) -> Vec<(&'static str, String)> {
        let states = &self.it.states;
        let cell = |(replication, _): &(String, String)| {
            let mut all = states.possible.iter();
            match all.find(|state| {
                state.replication == *replication && state.circumstance == circumstance
            }) {
                None => ("ruled-out", "–".into()),
                Some(State { visits: 0, earlier_visits: 0, .. }) => ("w-unknown", "never".into()),
                Some(State { visits: 0, .. }) => ("not-run", "earlier".into()),
                Some(State { visits, earlier_visits: 0, .. }) => ("reached first", grouped(visits)),
                Some(State { visits, .. }) => ("reached", grouped(visits)),
            }
        };
        states.replications.iter().map(cell).collect()
    }
}
