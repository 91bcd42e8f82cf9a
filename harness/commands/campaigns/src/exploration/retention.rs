//! Which rounds keep their files, so that disk use does not grow with the budget.

use crate::files::keep_only_reports;
use model::verdict::VerdictKind;
use reports::exploration::{Exploration, Finding, Round};
use std::fs;
use std::path::Path;

/// So many of the first rounds of each finding keep all their files.
const ROUNDS_PER_FINDING: usize = 3;
/// So many of the first rounds that need attention keep all their files, and so many of the first
/// ones without a verdict.
const DOUBTFUL_ROUNDS: usize = 10;
/// So many of the last rounds keep their reports and plans.
const WITH_REPORTS: usize = 50;

/// Removes the files that the last round has made unnecessary; to be called after each round.
/// Errors are ignored: what cannot be removed only takes space.
pub fn apply(exploration: &mut Exploration, directory: &Path) {
    let last = exploration.rounds.len();
    if let Some(run) = &exploration.rounds[last - 1].run
        && !is_evidence(exploration, last)
    {
        keep_only_reports(&directory.join(run));
    }
    if let old @ 1.. = last.saturating_sub(WITH_REPORTS)
        && !is_evidence(exploration, old)
        && let Some(run) = exploration.rounds[old - 1].run.take()
    {
        let _ = fs::remove_dir_all(directory.join(run));
    }
}

/// Whether the round with this number, counted from 1, keeps all its files.
fn is_evidence(exploration: &Exploration, number: usize) -> bool {
    let rounds = &exploration.rounds[..number];
    let is_early = |is_such: fn(&Round) -> bool| {
        is_such(&rounds[number - 1])
            && rounds.iter().filter(|round| is_such(round)).count() <= DOUBTFUL_ROUNDS
    };
    let is_early_in = |finding: &Finding| {
        finding.rounds.iter().take(ROUNDS_PER_FINDING).any(|round| *round == number)
    };
    exploration.findings.iter().any(is_early_in)
        || is_early(Round::needs_attention)
        || is_early(|round| round.verdict == VerdictKind::Unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rounds_of_a_finding_keep_everything_and_the_last_rounds_their_reports() {
        let directory = tempfile::tempdir().expect("a directory");
        let [signature, summary, run] = Default::default();
        let finding =
            Finding { signature, summary, known: None, rounds: vec![2, 3, 4, 5], run, failure: 1 };
        let mut exploration = Exploration { findings: vec![finding], ..Exploration::default() };
        let file = |number: usize, name| directory.path().join(format!("{number}/{name}"));
        for number in 1..=60 {
            fs::create_dir_all(file(number, "nodes")).expect("created");
            fs::write(file(number, "report.html"), "").expect("written");
            let (verdict, run) = (VerdictKind::Held, Some(number.to_string()));
            exploration.rounds.push(Round { verdict, run, ..Round::unknown(String::new()) });
            apply(&mut exploration, directory.path());
        }
        let with = |name| Vec::from_iter((1..=60).filter(|number| file(*number, name).exists()));
        assert_eq!(with("nodes"), [2, 3, 4]);
        assert_eq!(with("report.html"), Vec::from_iter((2..=4).chain(11..=60)));
    }
}
