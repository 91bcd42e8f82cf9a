//! What the members of share groups observe: the records that they get, and the results of their
//! acknowledgements.
//!
//! The simulation checks it when the load has ended.

use super::{ACCEPT, REJECT};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use wire::Uuid;
use wire::error::ErrorCode;
use wire::share_state::SharePartitionKey;

/// How long a partition must have no records for its group until it counts as read to its end:
/// longer than a lock lasts in the simulation, and than a new leader needs for its state.
const IDLE_NS: u64 = 3_000_000_000;

/// A request to the leader of partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SentRequest {
    pub broker: i32,
    /// The number of the share session, unique over all members.
    pub session: usize,
    pub sent_ns: u64,
}

/// Consecutive records that a member received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    pub sent: SentRequest,
    pub received_ns: u64,
    pub first_offset: i64,
    pub last_offset: i64,
    pub delivery_count: i16,
}

/// The result of acknowledgements that one request had for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// There was no response, or the request as a whole was rejected.
    Unknown,
    Confirmed {
        at_ns: u64,
    },
    Refused {
        at_ns: u64,
        error_code: i16,
    },
}

impl Outcome {
    /// The member did not have the records any more. Other errors leave open whether the
    /// acknowledgement was stored.
    pub fn says_not_owner(self) -> bool {
        let errors = [ErrorCode::InvalidRecordState, ErrorCode::InvalidRequest];
        matches!(
            self,
            Outcome::Refused { error_code, .. } if errors.map(ErrorCode::code).contains(&error_code)
        )
    }
}

/// Whether a record with this type of acknowledgement is not delivered again.
pub fn completes(kind: i8) -> bool {
    kind == ACCEPT || kind == REJECT
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    pub sent: SentRequest,
    /// When the request for the records was sent. Their locks began later.
    pub fetched_ns: u64,
    /// Offsets and types.
    pub records: Vec<(i64, i8)>,
    pub outcome: Outcome,
}

/// What the members observed of one partition, in the order of the responses.
#[derive(Debug, Default)]
pub struct History {
    pub deliveries: Vec<Delivery>,
    pub acknowledgements: Vec<Acknowledgement>,
    /// By offset: how many requests accept or reject the record, without those that were certainly
    /// refused.
    pub completions: BTreeMap<i64, u32>,
    /// By session: when the first and the last request were sent that found no records.
    pub idle: BTreeMap<usize, (u64, u64)>,
}

#[derive(Debug, Default)]
pub struct Observed {
    pub partitions: BTreeMap<SharePartitionKey, History>,
    /// By session: when the last request was sent that the broker accepted as a part of it.
    pub sessions: Vec<u64>,
    /// By group.
    deliveries: BTreeMap<String, u64>,
}

/// Shared by the members of all share groups of a run.
#[derive(Clone, Debug, Default)]
pub struct ShareObservations(Arc<Mutex<Observed>>);

impl ShareObservations {
    pub fn lock(&self) -> MutexGuard<'_, Observed> {
        self.0.lock().expect("no thread panicked while holding the lock")
    }

    /// The number of a new session.
    pub(crate) fn open_session(&self) -> usize {
        let mut observed = self.lock();
        observed.sessions.push(0);
        observed.sessions.len() - 1
    }

    /// The broker accepted a request of the session.
    pub fn continued(&self, sent: SentRequest) {
        if let Some(sent_ns) = self.lock().sessions.get_mut(sent.session) {
            *sent_ns = sent.sent_ns;
        }
    }

    pub fn delivered(&self, share_key: &SharePartitionKey, delivery: Delivery) {
        let mut observed = self.lock();
        *observed.deliveries.entry(share_key.group.clone()).or_default() += 1;
        observed.partitions.entry(share_key.clone()).or_default().deliveries.push(delivery);
    }

    /// A member sends a request with these acknowledgements. It may be killed before it gets the
    /// response.
    pub(crate) fn acknowledges(&self, share_key: &SharePartitionKey, records: &[(i64, i8)]) {
        let mut observed = self.lock();
        let history = observed.partitions.entry(share_key.clone()).or_default();
        for (offset, _) in records.iter().filter(|(_, kind)| completes(*kind)) {
            *history.completions.entry(*offset).or_default() += 1;
        }
    }

    pub fn acknowledged(&self, share_key: &SharePartitionKey, acknowledgement: Acknowledgement) {
        let mut observed = self.lock();
        let history = observed.partitions.entry(share_key.clone()).or_default();
        if acknowledgement.outcome.says_not_owner() {
            for (offset, _) in acknowledgement.records.iter().filter(|(_, kind)| completes(*kind)) {
                history.completions.entry(*offset).and_modify(|count| *count -= 1);
            }
        }
        history.acknowledgements.push(acknowledgement);
    }

    /// A request that was sent at this time found no records in any partition of its session, of
    /// which this is one.
    pub(crate) fn idle(
        &self,
        share_key: &SharePartitionKey,
        SentRequest { session, sent_ns, .. }: SentRequest,
    ) {
        let mut observed = self.lock();
        let idle = &mut observed.partitions.entry(share_key.clone()).or_default().idle;
        idle.entry(session).or_insert((sent_ns, sent_ns)).1 = sent_ns;
    }

    /// How often members of the group received records.
    pub fn deliveries(&self, group: &str) -> u64 {
        self.lock().deliveries.get(group).copied().unwrap_or(0)
    }

    /// Whether the group has read all these partitions to their ends. `since_ns`: from then on no
    /// records were written.
    pub fn is_drained(&self, group: &str, topic_id: Uuid, partitions: u32, since_ns: u64) -> bool {
        let observed = self.lock();
        (0..partitions.cast_signed()).all(|partition| {
            let share_key = SharePartitionKey { group: group.to_owned(), topic_id, partition };
            observed.partitions.get(&share_key).is_some_and(|history| {
                let last_ns = history.deliveries.last().map_or(0, |last| last.received_ns);
                // The leader may still load the group's state when a session begins.
                history.idle.values().any(|(first_idle_ns, idle_ns)| {
                    *idle_ns >= last_ns.max(since_ns).max(*first_idle_ns) + IDLE_NS
                })
            })
        })
    }
}
