//! Finds out which voters run now. The quorum's leader reports only when each one last fetched.

use admin::{AdminError, QuorumState};

/// The time between two descriptions of the quorum.
pub const INTERVAL_MS: u64 = 200;
/// A voter is silent if it has not fetched during so many descriptions by one leader.
const DESCRIPTIONS_PER_LEADER: usize = 15;
/// The limit if elections do not end.
const DESCRIPTIONS_MAX: usize = 4 * DESCRIPTIONS_PER_LEADER;

/// Describes the quorum until each voter has fetched after the `first` description. The others
/// count as silent. Before Kafka 3.3, which reports no fetches, this returns `first`.
pub fn confirm(
    mut first: QuorumState,
    mut describe_again: impl FnMut() -> Result<QuorumState, AdminError>,
) -> Result<QuorumState, AdminError> {
    let reports_fetches = first.leader_time_ms() >= 0;
    if first.voters.len() < 2 || !reports_fetches {
        return Ok(first);
    }
    let mut latest = first.clone();
    let mut descriptions = 0;
    for _ in 0..DESCRIPTIONS_MAX {
        latest = describe_again()?;
        // A new leader has another clock, so the comparison starts again.
        if latest.epoch != first.epoch {
            first = latest.clone();
            descriptions = 0;
        }
        descriptions += 1;
        latest.silent_voters = latest.silent_since(first.leader_time_ms());
        if latest.silent_voters.is_empty() || descriptions == DESCRIPTIONS_PER_LEADER {
            break;
        }
    }
    Ok(latest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_that_has_just_exited_is_silent() {
        for (last_fetch_ms, silent) in [(990, vec![3]), (1_400, vec![3]), (i64::MAX, vec![])] {
            let mut states = (1_000..).step_by(200).map(|now_ms: i64| QuorumState {
                leader: 1,
                voters: vec![1, 2, 3],
                last_fetch_ms: [(1, now_ms), (2, now_ms - 400), (3, now_ms.min(last_fetch_ms))]
                    .into(),
                ..QuorumState::default()
            });
            let confirmed = confirm(states.next().unwrap(), || Ok(states.next().unwrap()));
            assert_eq!(confirmed.unwrap().silent_voters, silent);
        }
    }

    #[test]
    fn voters_have_time_to_fetch_from_a_leader_that_was_elected_late() {
        let elected_ms = 1_000 + 200 * DESCRIPTIONS_PER_LEADER as i64;
        let mut states = (1_000..).step_by(200).map(|now_ms: i64| {
            let fetch_ms = if now_ms > elected_ms { now_ms } else { 900 };
            QuorumState {
                leader: 1,
                epoch: i32::from(now_ms >= elected_ms),
                voters: vec![1, 2, 3],
                last_fetch_ms: [(1, now_ms), (2, fetch_ms), (3, fetch_ms)].into(),
                ..QuorumState::default()
            }
        });
        let confirmed = confirm(states.next().unwrap(), || Ok(states.next().unwrap()));
        assert!(confirmed.unwrap().silent_voters.is_empty());
    }
}
