//! Random histories of a group with a correct coordinator, for each way to commit offsets, and with
//! a coordinator that loses a commit.

use super::groups::{self, OTHER};
use super::history::*;
use crate::Report;
use model::finding::Kind;
use model::history::*;
use model::settings::Commits;
use proptest::prelude::*;

/// Records in the log. Their sequences equal their offsets.
const RECORDS: i64 = 10;

#[derive(Clone, Copy, Debug)]
struct Step {
    /// The number of records that the member processes at once.
    takes: i64,
    /// 0: the member crashes before the first of processing and commit; 1: between the two;
    /// otherwise it does both.
    crashes: u8,
    /// Whether the outcome of the commit is reported to the member, and whether the coordinator
    /// stores the commit.
    answered: bool,
    kept: bool,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = (1i64..4, 0u8..8, prop::bool::weighted(0.8), prop::bool::weighted(0.9));
    let step =
        step.prop_map(|(takes, crashes, answered, kept)| Step { takes, crashes, answered, kept });
    prop::collection::vec(step, 1..25)
}

/// The actual state of the group, and its history.
struct Played {
    history: History,
    committed: Option<i64>,
    /// The last commit that was stored and acknowledged; `None`: a later one is indeterminate.
    sure: Option<i64>,
    /// The offsets of all indeterminate commits.
    indeterminate: Vec<i64>,
}

fn played(commits: Commits, steps: &[Step]) -> Played {
    let mut history = groups::history(commits);
    let (mut member, mut committed, mut sure) = (groups::ONE, None, None);
    let (mut at, mut indeterminate) = (0, Vec::new());
    for (number, step) in steps.iter().enumerate() {
        let to = (at + step.takes).min(RECORDS);
        if at == to || step.crashes == 0 {
            // Another member continues at the committed offset.
            member = if member == groups::ONE { OTHER } else { groups::ONE };
            history = history.seen(committed);
            at = committed.unwrap_or(0);
            continue;
        }
        history = history.receives(member, at..to);
        let works = |history: History| history.processed(member, at..to);
        let commit = |history: History| {
            let ending = match (step.answered, step.kept) {
                (false, _) => Ending::Info,
                (true, true) => Ending::Committed,
                (true, false) => Ending::Aborted,
            };
            history.begins_commit(member, number as u64, to).ends_commit(
                member,
                number as u64,
                ending,
            )
        };
        let crashes_between = step.crashes == 1;
        let mut commits_now = true;
        let mut goes_on = !crashes_between;
        match commits {
            Commits::Before => {
                history = commit(history);
                // Records are processed only if their commit is acknowledged.
                if step.answered && step.kept && !crashes_between {
                    history = works(history);
                } else {
                    goes_on = false;
                }
            }
            _ => {
                history = works(history);
                commits_now = !crashes_between;
                if commits_now {
                    history = commit(history);
                }
            }
        }
        if commits_now {
            indeterminate.extend((!step.answered).then_some(to));
            committed = if step.kept { Some(to) } else { committed };
            sure = match (step.answered, step.kept) {
                (true, true) => Some(to),
                (true, false) => sure,
                (false, _) => None,
            };
        }
        if goes_on {
            at = to;
        } else {
            member = if member == groups::ONE { OTHER } else { groups::ONE };
            history = history.seen(committed);
            at = committed.unwrap_or(0);
        }
    }
    Played { history: history.seen(committed), committed, sure, indeterminate }
}

fn count(report: &Report, kind: Kind) -> u64 {
    check(report, kind).count
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn each_way_to_commit_keeps_its_guarantee(steps in steps(), before in any::<bool>()) {
        let commits = if before { Commits::Before } else { Commits::After };
        let report = played(commits, &steps).history.all_read().check();
        let kept = if before { Kind::Repeated } else { Kind::Skipped };
        for kind in [kept, Kind::LostCommit, Kind::CommitRegression] {
            prop_assert_eq!(count(&report, kind), 0, "{:?}", kind);
        }
    }

    #[test]
    fn a_commit_that_the_coordinator_loses_is_found(steps in steps(), back in 1i64..4) {
        let Played { history, committed, sure, indeterminate } = played(Commits::After, &steps);
        let (Some(committed), Some(sure)) = (committed, sure) else { return Ok(()) };
        prop_assert_eq!(committed, sure);
        let found = Some(committed - back).filter(|at| *at > 0);
        // Otherwise a delayed commit explains it.
        prop_assume!(found.is_none_or(|found| !indeterminate.contains(&found)));
        let report = history.seen(found).all_read().check();
        prop_assert_eq!(count(&report, Kind::LostCommit), 1);
        prop_assert_eq!(count(&report, Kind::CommitRegression), 0);
    }
}
