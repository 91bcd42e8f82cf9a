//! Collects the clients' errors and throttling, and tells the user what to do about those that the
//! cluster's configuration causes: missing rights, policies and quotas.

use admin::refusals::advice;
use clients::ClientKind;
use model::history::{Event, ReaderEvent};
use reports::formatting::{counted, duration};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The errors and the throttling of a run's clients.
#[derive(Default)]
pub struct Obstacles(Mutex<Reported>);

#[derive(Default)]
struct Reported {
    /// How often each one occurred, by librdkafka's names.
    errors: BTreeMap<String, u64>,
    throttled_ms_max: BTreeMap<ClientKind, u64>,
}

impl Obstacles {
    fn reported(&self) -> MutexGuard<'_, Reported> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn add_event(&self, event: &Event) {
        if let Event::Sent { error: Some(error), .. }
        | Event::TransactionEnded { error: Some(error), .. }
        | Event::CommitEnded { error: Some(error), .. }
        | Event::AcknowledgeEnded { error: Some(error), .. }
        | Event::Reader { what: ReaderEvent::Error { code: error, .. }, .. } = event
        {
            self.add_error(error);
        }
    }

    pub fn add_error(&self, error: &str) {
        *self.reported().errors.entry(error.to_string()).or_default() += 1;
    }

    pub fn add_throttling(&self, client: ClientKind, for_ms: u64) {
        let mut reported = self.reported();
        let longest_ms = reported.throttled_ms_max.entry(client).or_default();
        *longest_ms = for_ms.max(*longest_ms);
    }

    /// The first error that no retry can overcome, with advice. Unless the workload `has_group`,
    /// missing rights on groups do not count, because its readers work without them.
    pub fn refusal(&self, prefix: &str, has_group: bool) -> Option<String> {
        let matters = |error: &&String| has_group || *error != "GroupAuthorizationFailed";
        self.reported().errors.keys().filter(matters).find_map(|error| {
            Some(format!(
                "the cluster refuses the workload with {error}\n{}",
                advice(error, prefix)?
            ))
        })
    }

    /// All errors so far.
    pub fn errors(&self) -> Vec<String> {
        let text = |(error, count): (&String, &u64)| {
            format!("{error} ({})", counted(*count, "time", "times"))
        };
        self.reported().errors.iter().map(text).collect()
    }

    pub fn throttled_ms_max(&self, client: ClientKind) -> u64 {
        self.reported().throttled_ms_max.get(&client).copied().unwrap_or(0)
    }

    /// A sentence for each kind of client that was throttled.
    pub fn quotas(&self) -> Vec<String> {
        let text = |(client, for_ms): (&ClientKind, &u64)| {
            let client = match client {
                ClientKind::Producer => "producer",
                ClientKind::Consumer => "consumer",
            };
            format!(
                "the brokers throttled a {client} for up to {} at a time; raise this account's \
                 quota ({client}_byte_rate or request_percentage), or lower workload.rate",
                duration(*for_ms)
            )
        };
        self.reported().throttled_ms_max.iter().map(text).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_that_follow_from_the_configuration_are_refusals() {
        let obstacles = Obstacles::default();
        obstacles.add_error("NotLeaderForPartition");
        assert_eq!(obstacles.refusal("", true), None);
        obstacles.add_error("GroupAuthorizationFailed");
        let why = obstacles.refusal("payments.", true).expect("a right is missing");
        assert!(why.contains("`payments.highwater-`"), "{why}");
        assert!(advice("POLICY_VIOLATION", "").is_some_and(|text| text.contains("a policy")));
    }
}
