//! Groups of Kafka Streams (KIP-1071), as in Kafka 4.3: members send heartbeats with the application's topology, and the coordinator creates its
//! internal topics and assigns its tasks.
//!
//! - As in consumer groups, a group changes only by its records ([`GroupState::replay`]), and a response waits until the records behind it are
//!   committed.
//! - An active task belongs to its member until the member has confirmed that it stopped it, or is removed.
//! - Like Kafka 4.3, this does not support static members, regular expressions for source topics, warm-up tasks, or changes of the topology
//!   while the group exists.

mod assignor;
mod commit;
mod describe;
mod heartbeat;
mod membership;
mod reconcile;
mod removal;
mod requests;
mod state;
mod topics;
mod write;

use std::collections::{BTreeMap, BTreeSet};

use wire::streams_groups::{InternalTopic, StreamsRecord, TaskState};

use super::consumer::{GroupTimers, Refusal, refuse};
use super::deleted_topics::TopicIds;
use super::settings::StreamsSettings;
use super::stored::Change;
use super::timers::TimerKind;
use crate::config::NodeConfig;

pub(super) use state::GroupState;
pub(super) use write::answer;

/// The protocol type of these groups, and their type in ListGroups.
pub(super) const STREAMS: &str = "streams";

/// What is not stored of a streams group. Its methods get the state with every appended record.
#[derive(Debug, Default)]
pub(super) struct StreamsSessions {
    /// When each member's session expires.
    sessions: BTreeMap<String, u64>,
    /// Until when members have to confirm that they stopped tasks.
    deadlines: BTreeMap<String, u64>,
    /// Members that have not reported the tasks that they were told last. Nothing else shows whether they got them, since their epoch has
    /// stayed the same.
    unconfirmed: BTreeSet<String>,
    /// Until when a group that had no members waits for more of them before it assigns tasks.
    waits_until_ms: u64,
    /// Incremented when a member with an endpoint gets other tasks. Not stored: members ask again after a failover.
    endpoints_epoch: i32,
    /// The member that told the whole application to stop.
    shut_down_by: Option<String>,
}

/// What a request is handled with, apart from the group's records.
struct Surroundings<'a> {
    topics: &'a TopicIds,
    config: &'a NodeConfig,
    settings: StreamsSettings,
    wall_ms: i64,
    /// The group had no members, and waits for more before it assigns tasks.
    waits_for_members: bool,
    endpoints_epoch: i32,
    shut_down_by: Option<&'a str>,
    unconfirmed: &'a BTreeSet<String>,
}

/// Internal topics that members need, to be created by the controller.
pub(super) type MissingTopics = BTreeMap<String, InternalTopic>;

impl StreamsSessions {
    /// A group that was read from `__consumer_offsets`, with new sessions.
    pub fn load(
        state: &GroupState,
        timeout_ms: u64,
        timers: &mut GroupTimers<'_>,
    ) -> StreamsSessions {
        let mut group = StreamsSessions::default();
        for member in state.members.keys() {
            group.extend_session(state, member, timeout_ms, timers);
            group.update_deadline(state, member, timers);
        }
        group
    }

    /// These changes were appended.
    pub fn update<'a>(
        &mut self,
        state: &GroupState,
        changes: impl Iterator<Item = &'a Change>,
        timers: &mut GroupTimers<'_>,
    ) {
        for change in changes {
            let Change::Streams(record) = change else { continue };
            match record {
                StreamsRecord::Current(member, Some(_)) => {
                    self.update_deadline(state, member, timers)
                }
                StreamsRecord::Member(member, None) => {
                    self.sessions.remove(member);
                    self.deadlines.remove(member);
                    self.unconfirmed.remove(member);
                }
                _ => {}
            }
        }
        if state.members.is_empty() {
            self.shut_down_by = None;
        }
    }

    fn extend_session(
        &mut self,
        state: &GroupState,
        member: &str,
        timeout_ms: u64,
        timers: &mut GroupTimers<'_>,
    ) {
        if !state.members.contains_key(member) {
            return;
        }
        let due_ms = timers.now_ms.saturating_add(timeout_ms);
        // The timer of a session that exists is set again when it fires.
        if self.sessions.insert(member.to_owned(), due_ms).is_none() {
            timers.set(due_ms, TimerKind::StreamsSession { member: member.to_owned() });
        }
    }

    /// Starts the member's rebalance timeout if it has to stop tasks, and ends it if it does not.
    fn update_deadline(&mut self, state: &GroupState, member: &str, timers: &mut GroupTimers<'_>) {
        self.deadlines.remove(member);
        let Some(found) = state.members.get(member) else { return };
        if found.current.state != TaskState::UnrevokedTasks {
            return;
        }
        let timeout_ms = u64::try_from(found.client.rebalance_timeout_ms).unwrap_or(0);
        let due_ms = timers.now_ms.saturating_add(timeout_ms);
        self.deadlines.insert(member.to_owned(), due_ms);
        timers.set(due_ms, TimerKind::StreamsRebalance { member: member.to_owned() });
    }
}
