//! Finds out which voters run now. The quorum's leader reports only when each one last fetched.

use admin::{AdminError, QuorumState};

/// The time between two descriptions of the quorum.
pub const INTERVAL_MS: u64 = 200;
const DESCRIPTIONS_MAX: usize = 15;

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
    for _ in 0..DESCRIPTIONS_MAX {
        latest = describe_again()?;
        // A new leader has another clock, so the comparison starts again.
        if latest.epoch != first.epoch {
            first = latest.clone();
        }
        latest.silent_voters = latest.silent_since(first.leader_time_ms());
        if latest.silent_voters.is_empty() {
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
}
