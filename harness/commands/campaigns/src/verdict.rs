//! The verdicts on series of runs. Only a held run can make one held.

use model::verdict::VerdictKind::{self, Broken, Held, NotPromised, Unknown};
use reports::exploration::Exploration;
use reports::formatting::counted;
use reports::nights::{Night, OpenFinding};

/// The worst verdict of the night's runs. If a control, that is a seeded defect, was not found, the
/// checks prove nothing. A broken promise of an earlier night counts until its cell has a new
/// result.
pub(crate) fn judge_night(night: &Night) -> VerdictKind {
    let is_complete = night.has_ended()
        && night.error.is_none()
        && night.controls.iter().all(|control| control.found)
        && night.not_run.iter().all(|cell| !cell.is_error);
    let mut parts = Vec::from_iter(night.runs.iter().map(|run| run.verdict));
    if !is_complete {
        parts.push(Unknown);
    }
    if night.open.iter().any(OpenFinding::is_broken) {
        parts.push(Broken);
    }
    if night.lost().lower_bound() > 0 {
        parts.push(NotPromised);
    }
    VerdictKind::worst(parts)
}

/// The verdict on an exploration, with its reason.
///
/// A search cannot confirm every fault that it tries, so a minority of rounds without a verdict
/// does not count, nor does one that the budget interrupted. One with signs of a failure always
/// does.
pub(crate) fn judge_exploration(exploration: &Exploration) -> (VerdictKind, String) {
    let Exploration { rounds, findings, incomplete, .. } = exploration;
    let count = |verdict| rounds.iter().filter(|round| round.verdict == verdict).count();
    let [broken, unknown, held] = [Broken, Unknown, Held].map(count);
    let suspect = rounds.iter().filter(|round| round.is_suspect).count();
    let interrupted =
        rounds.iter().filter(|round| round.is_interrupted && round.verdict == Unknown).count();
    let is_undecided = 2 * (unknown - interrupted) >= rounds.len() - interrupted;
    let (all, lost) = (counted(rounds.len() as u64, "round", "rounds"), exploration.lost());
    let mut found = counted(findings.len() as u64, "finding", "findings");
    if let known @ 1.. = findings.iter().filter(|finding| finding.known.is_some()).count() {
        found += &format!(" ({known} known)");
    }
    // The first part with the worst verdict gives the reason.
    let mut parts = Vec::new();
    if broken > 0 {
        parts.push((Broken, format!("{found} in {broken} of {all}")));
    }
    if suspect > 0 {
        let why = format!("{suspect} of {all} showed signs of a failure, without proof");
        parts.push((Unknown, why));
    }
    if rounds.is_empty() {
        parts.push((Unknown, "no round has run".into()));
    }
    if is_undecided {
        parts.push((Unknown, format!("no verdict in {unknown} of {all}")));
    }
    if incomplete.is_some() {
        parts.push((Unknown, format!("no finding in {all}, but the search is incomplete")));
    }
    if lost.lower_bound() > 0 {
        parts.push((NotPromised, format!("records lost without a broken promise: {lost}")));
    }
    if held == 0 {
        parts.push((NotPromised, format!("no finding in {all}, but none promised durability")));
    } else {
        let mut why = format!("no finding; {held} of {all} held");
        for verdict in [NotPromised, Unknown] {
            if let others @ 1.. = count(verdict) {
                why += &format!(", {others} {}", verdict.as_str());
            }
        }
        parts.push((Held, why));
    }
    VerdictKind::with_reason(parts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use reports::count::Count;
    use reports::exploration::Round;
    use reports::nights::{Control, NightRun, NotRun};
    use serde_json::{from_value, json};

    fn explored(verdicts: &[VerdictKind]) -> Exploration {
        let round =
            |&verdict| Round { verdict, lost: Count::Known(0), ..Round::unknown("".into()) };
        Exploration { rounds: verdicts.iter().map(round).collect(), ..Exploration::default() }
    }

    #[test]
    fn an_exploration_holds_only_if_it_has_ended_and_most_rounds_have_tested_something() {
        assert_eq!(judge_exploration(&explored(&[])).0, Unknown);
        assert_eq!(judge_exploration(&explored(&[Held, Unknown])).0, Unknown);
        assert_eq!(judge_exploration(&explored(&[NotPromised])).0, NotPromised);
        let changed = |change: fn(&mut Exploration)| {
            let mut exploration = explored(&[Held, Held, Unknown]);
            change(&mut exploration);
            judge_exploration(&exploration).0
        };
        assert_eq!(changed(|_| {}), Held);
        assert_eq!(changed(|search| search.rounds[2].is_suspect = true), Unknown);
        assert_eq!(changed(|search| search.incomplete = Some("interrupted".into())), Unknown);
        assert_eq!(changed(|search| search.rounds[0].lost = Count::Known(1)), NotPromised);
    }

    #[test]
    fn an_exploration_that_holds_accounts_for_all_its_rounds() {
        let because = |verdicts: &[VerdictKind]| judge_exploration(&explored(verdicts)).1;
        assert_eq!(because(&[Held, Held]), "no finding; 2 of 2 rounds held");
        assert_eq!(
            because(&[Unknown, NotPromised, Held, NotPromised]),
            "no finding; 1 of 4 rounds held, 2 not promised, 1 unknown"
        );
    }

    #[test]
    fn a_round_that_the_budget_interrupted_counts_only_if_it_is_suspect() {
        let after = |earlier: &[VerdictKind], is_suspect| {
            let mut exploration = explored(earlier);
            let last = Round { is_interrupted: true, is_suspect, ..Round::unknown("".into()) };
            exploration.rounds.push(last);
            judge_exploration(&exploration).0
        };
        assert_eq!(after(&[Held], false), Held);
        assert_eq!(after(&[Held], true), Unknown);
        assert_eq!(after(&[Held, Unknown], false), Unknown);
        assert_eq!(after(&[], false), Unknown);
    }

    #[test]
    fn a_known_finding_is_a_broken_promise() {
        let findings = json!([{
            "signature": "", "summary": "", "known": ["id", ""], "rounds": [2], "run": "",
            "failure": 1,
        }]);
        let exploration =
            Exploration { findings: from_value(findings).unwrap(), ..explored(&[Held, Broken]) };
        assert_eq!(
            judge_exploration(&exploration),
            (Broken, "1 finding (1 known) in 1 of 2 rounds".into())
        );
    }

    #[test]
    fn a_night_holds_only_if_it_is_complete_and_all_its_runs_hold() {
        let changed = |change: &dyn Fn(&mut Night)| {
            let failed = crate::nights::failure("smoke", 1, 1, &anyhow::anyhow!(""));
            let runs = vec![NightRun { verdict: Held, ..failed }; 2];
            let mut night = Night { duration_ms: Some(1), runs, ..Night::begun(1) };
            change(&mut night);
            judge_night(&night)
        };
        for verdict in [Held, NotPromised, Unknown, Broken] {
            assert_eq!(changed(&|night| night.runs[0].verdict = verdict), verdict);
        }
        assert_eq!(changed(&|night| night.runs.clear()), Unknown);
        assert_eq!(changed(&|night| night.duration_ms = None), Unknown);
        assert_eq!(changed(&|night| night.error = Some("full disk".into())), Unknown);
        for (is_error, verdict) in [(true, Unknown), (false, Held)] {
            let cell = NotRun { cell: "other".into(), because: String::new(), is_error };
            assert_eq!(changed(&|night| night.not_run.push(cell.clone())), verdict);
        }
        let missed = Control { defect: "x".into(), schedules: 9, found: false };
        assert_eq!(changed(&|night| night.controls.push(missed.clone())), Unknown);
        assert_eq!(
            changed(&|night| night.runs[0].lost_in_rounds = Some(Count::Known(1))),
            NotPromised
        );
        for (clean_runs, verdict) in [(0, Broken), (1, Held)] {
            let finding =
                json!({"fingerprint": "", "count": 1, "promised": true, "since_wall_ms": 0});
            let open = OpenFinding {
                cell: "other".into(),
                finding: from_value(finding).unwrap(),
                seed: 1,
                clean_runs,
                clean_runs_needed: 3,
                is_seed_repeated: clean_runs > 0,
            };
            assert_eq!(changed(&|night| night.open.push(open.clone())), verdict);
        }
    }
}
