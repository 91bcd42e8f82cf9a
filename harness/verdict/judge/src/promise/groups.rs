//! The promises about consumer groups.

use crate::Inputs;
use crate::late_messages::late_commit;
use crate::ruling::{Ruling, broken_unless_lifted, judge_findings, unknown_if_destroyed};
use model::finding::Kind;
use model::settings::Commits;
use model::verdict::Promise;

/// `None`: the run had no group.
pub(crate) fn processing(inputs: &Inputs) -> Option<Promise> {
    inputs.check(Kind::Skipped)?;
    let promised = "a group processes each record at most once if it commits before processing, at \
                    least once if it commits afterwards, and exactly once if it commits in a \
                    transaction with its output";
    let kinds = [Kind::Skipped, Kind::Repeated];
    Some(judge_findings("processing", promised, &kinds, inputs, |finding| {
        let has_commits = |commits: Commits| finding.outcome.as_deref() == Some(commits.as_str());
        if !Commits::ALL.into_iter().any(has_commits) {
            return Ruling::Unknown("the history does not say when the group commits".into());
        }
        let not_covered = match finding.kind {
            Kind::Skipped if has_commits(Commits::Before) => {
                "a group that commits before processing may skip the committed records of a member \
                 that exited"
            }
            Kind::Repeated if has_commits(Commits::After) || has_commits(Commits::Automatic) => {
                "a group that commits after processing may repeat the uncommitted records of a \
                 member that exited"
            }
            Kind::Repeated if has_commits(Commits::Before) => {
                let late = late_commit(finding, inputs).map(Ruling::Unknown);
                return late.unwrap_or_else(|| broken_unless_lifted(finding, inputs));
            }
            _ => return broken_unless_lifted(finding, inputs),
        };
        Ruling::NotCovered(not_covered.into())
    }))
}

/// `None`: the run had no group.
///
/// Double ownership within a generation is not part of the promise: librdkafka reports no
/// generations, so the check `double-owner` exists only for histories of other clients.
pub(crate) fn commits(inputs: &Inputs) -> Option<Promise> {
    inputs.check(Kind::LostCommit)?;
    let promised = "an acknowledged offset commit is kept, and a committed offset moves backward \
                    only if the group is reset";
    let kinds = [Kind::LostCommit, Kind::CommitRegression];
    Some(judge_findings("commits", promised, &kinds, inputs, |finding| {
        let late = late_commit(finding, inputs).map(Ruling::Unknown);
        unknown_if_destroyed("offsets", inputs).or(late).unwrap_or(Ruling::Broken)
    }))
}

/// `None`: the run had no group with state.
pub(crate) fn state(inputs: &Inputs) -> Option<Promise> {
    inputs.check(Kind::WrongState)?;
    let promised =
        "the state of an application has the updates of its committed transactions, and no others";
    Some(judge_findings("state", promised, &[Kind::WrongState], inputs, |finding| {
        unknown_if_destroyed("changelog", inputs)
            .unwrap_or_else(|| broken_unless_lifted(finding, inputs))
    }))
}
