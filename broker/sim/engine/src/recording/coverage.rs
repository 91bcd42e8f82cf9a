//! Counts the states that schedules reach. A state of the list that no schedule reaches is a defect
//! of the simulation.
//!
//! Guarantee: a state is counted when it was entered, as seen in storage operations, requests,
//! observations and client outcomes, never because a fault intended it.

use crate::environment::{disk, network};
use bytes::Bytes;
use invariants::is_end_of_move;
use log::io::{FileId, IoOp};
use model::cluster::{Observation, PartitionState};
use model::history::{Ending, Event, Outcome};
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;
use wire::api::key;

/// The states that schedules should reach, and what counts as reached.
pub const STATES: &[(&str, &str)] = &[
    ("quorum: leader changed", "another voter became the active controller"),
    ("quorum: no leader", "the process of the active controller ended"),
    ("quorum: vote written", "a node wrote a vote or a new epoch to quorum-state"),
    ("quorum: snapshot written", "a node wrote a snapshot of the metadata log"),
    ("quorum: snapshot fetched", "a node sent FetchSnapshot"),
    ("quorum: voter added", "the active controller had more voters than before"),
    ("quorum: voter removed", "the active controller had fewer voters than before"),
    ("quorum: disk replaced", "a voter lost its disk, and became a voter with its new one"),
    (
        "quorum: metadata destroyed",
        "faults beyond the budget may have destroyed committed metadata, so that most checks ended",
    ),
    ("partition: leader changed", "the controller elected another leader"),
    ("partition: leader changed with sends in flight", "the same, with unanswered sends"),
    ("partition: no leader", "a partition lost its leader"),
    ("partition: unclean leader", "the new leader was in neither ISR nor ELR"),
    (
        "partition: leader out of the ELR",
        "the new leader was an eligible leader replica, not in the ISR",
    ),
    ("partition: leader moved back", "the preferred replica became leader"),
    ("partition: replicas changed", "a reassignment added or removed replicas"),
    ("isr: shrunk", "a replica left an ISR"),
    ("isr: one", "an ISR of several replicas shrank to one"),
    ("isr: grown", "a replica rejoined an ISR"),
    ("isr: full again", "an ISR contained all replicas again"),
    ("elr: not empty", "an eligible leader replica was outside the ISR"),
    ("broker: fenced", "the controller fenced a broker"),
    ("broker: unfenced", "the controller unfenced a broker"),
    ("broker: controlled shutdown", "a broker moved its leaderships away and exited with code 0"),
    ("broker: gave up", "a broker exited because its storage failed"),
    ("log: truncated", "a node truncated a log"),
    ("log: rolled", "a node created another segment"),
    ("log: synced", "a node synced a log"),
    ("log: records deleted", "an administrator requested to delete records"),
    ("log: compacted", "a node replaced segments by a compacted one"),
    ("log directory: replica moved", "the log of a future replica got the name of its partition"),
    ("log directory: offline", "a log directory failed, and its broker continued"),
    ("log: epoch asked for", "a node sent OffsetForLeaderEpoch"),
    ("producer: id asked for", "a producer sent InitProducerId"),
    ("producer: acknowledged", "a send was acknowledged"),
    ("producer: gave up", "a transaction was aborted because the outcome of a send was unknown"),
    ("producer: indeterminate", "a send has an unknown outcome"),
    ("producer: certainly failed", "a send was certainly not appended"),
    ("consumer: out of range", "a consumer's position was outside the log"),
    ("consumer: read from a follower", "a consumer read from the follower in its rack"),
    (
        "consumer: returned to the leader",
        "a consumer got an error from the follower in its rack, or lost its connection",
    ),
    ("transaction: committed", "a transaction was committed"),
    ("transaction: aborted", "a transaction was aborted by its producer"),
    ("transaction: group offsets", "a copier sent its group's offsets to a transaction"),
    (
        "transaction: group offsets refused",
        "a coordinator refused such offsets, because the copier had lost its partitions",
    ),
    ("client: resumed", "a paused client continued"),
    ("client: zombie", "a client ran beside its next process"),
    ("client: zombie fenced", "such a client lost its transactional id"),
    ("group: joined", "a group member was assigned partitions"),
    ("group: static member restarted", "a static member joined again with another member id"),
    ("streams group: heartbeat", "a thread of a Kafka Streams application sent a heartbeat"),
    ("share group: delivered", "a member of a share group received records"),
    (
        "operator: setting changed",
        "a change of an access control list, quota, setting, offset, token or hanging transaction \
         was confirmed",
    ),
    ("security: logged in", "a client or a node logged in with SASL"),
    (
        "quota: connection muted",
        "a broker stopped reading the requests of a client above its quota",
    ),
    ("quota: connection held", "a new connection waited because of a limit of its listener"),
    ("network: connection reset", "a connection was reset with data in flight"),
    ("network: clogged", "a direction was blocked for a while"),
    ("network: cut", "a stream was blocked by a cut or by a host without power"),
    ("network: frame lost", "a frame was in flight when its connection was reset"),
    ("network: frame in pieces", "a frame arrived in several segments"),
    ("network: dial refused", "a connection was refused"),
    ("network: dial timed out", "a connection attempt timed out"),
    ("network: request lost", "a connection closed instead of delivering a request"),
    (
        "network: response lost",
        "a request was handled, and its connection closed before the response",
    ),
    ("network: request late", "a request of one API was delayed"),
    ("network: response late", "a response of one API was delayed"),
    ("network: request held", "a request was delayed, and its sender lost the connection at once"),
    ("network: half-open", "a host got data for a connection that it no longer had"),
    ("disk: unsynced bytes lost", "a power loss destroyed unsynced data"),
    ("disk: unsynced bytes kept", "unsynced data survived a power loss"),
    ("disk: torn write", "a power loss or a kill left a partial write"),
    ("disk: name lost", "a power loss undid an unsynced directory change"),
    ("disk: write failed", "EIO on a write"),
    ("disk: read failed", "EIO on a read"),
    ("disk: sync failed", "EIO on a sync; the dirty pages were dropped"),
    ("disk: full", "ENOSPC"),
    ("disk: stalled", "an operation took much longer than usual"),
    ("disk: bit rot", "a bit of a synced log flipped"),
    ("liveness: healed", "a degraded cluster became fully in sync again"),
];

#[derive(Clone, Debug, Default)]
pub(crate) struct Coverage {
    counts: BTreeMap<&'static str, u64>,
    /// By node and open file: whether it is a partition's log.
    logs: FxHashMap<(u16, FileId), bool>,
    partitions: BTreeMap<(String, u32), PartitionState>,
    controller: Option<i32>,
    voters: Option<usize>,
    fenced: Vec<i32>,
}

impl Coverage {
    pub fn reached(&mut self, state: &'static str) {
        self.add(state, 1);
    }

    pub fn add(&mut self, state: &'static str, times: u64) {
        if times == 0 {
            return;
        }
        let count = self.counts.entry(state).or_default();
        if *count == 0 {
            assert!(STATES.iter().any(|(name, _)| *name == state), "{state} is not in the list");
        }
        *count += times;
    }

    pub(crate) fn counts(&self) -> &BTreeMap<&'static str, u64> {
        &self.counts
    }

    pub(crate) fn observed(&mut self, observation: &Observation, sends_open: u64) {
        match observation {
            Observation::Partition(state) => self.partition(state, sends_open),
            Observation::Quorum { leader, voters, .. } => {
                let before = self.voters.replace(voters.len()).unwrap_or(voters.len());
                self.add("quorum: voter added", (before < voters.len()).into());
                self.add("quorum: voter removed", (before > voters.len()).into());
                if leader.is_none() {
                    self.reached("quorum: no leader");
                } else if self.controller.is_some() && *leader != self.controller {
                    self.reached("quorum: leader changed");
                }
                self.controller = leader.or(self.controller);
            }
            Observation::Brokers { fenced, .. } => {
                let new = fenced.iter().filter(|id| !self.fenced.contains(id)).count();
                let unfenced = self.fenced.iter().filter(|id| !fenced.contains(id)).count();
                self.add("broker: fenced", new as u64);
                self.add("broker: unfenced", unfenced as u64);
                self.fenced.clone_from(fenced);
            }
            Observation::Coordinator { .. }
            | Observation::Node { .. }
            | Observation::Blind { .. }
            | Observation::Describe { .. } => {}
        }
    }

    fn partition(&mut self, now: &PartitionState, sends_open: u64) {
        let key = (now.topic.clone(), now.partition);
        let Some(before) = self.partitions.insert(key, now.clone()) else { return };
        if now.leader < 0 && before.leader >= 0 {
            self.reached("partition: no leader");
        }
        if now.leader >= 0 && now.leader != before.leader {
            self.reached("partition: leader changed");
            if sends_open > 0 {
                self.reached("partition: leader changed with sends in flight");
            }
            if before.elr.contains(&now.leader) {
                self.reached("partition: leader out of the ELR");
            } else if !before.isr.contains(&now.leader) {
                self.reached("partition: unclean leader");
            }
            if now.replicas.first() == Some(&now.leader) {
                self.reached("partition: leader moved back");
            }
        }
        if now.replicas != before.replicas {
            self.reached("partition: replicas changed");
        }
        let left = before.isr.iter().any(|id| !now.isr.contains(id));
        let expanded = now.isr.iter().any(|id| !before.isr.contains(id));
        if left {
            self.reached("isr: shrunk");
        }
        if expanded {
            self.reached("isr: grown");
        }
        if now.isr.len() == 1 && before.isr.len() > 1 {
            self.reached("isr: one");
        }
        if now.isr.len() == now.replicas.len() && before.isr.len() < before.replicas.len() {
            self.reached("isr: full again");
        }
        if !now.elr.is_empty() && before.elr.is_empty() {
            self.reached("elr: not empty");
        }
    }

    /// A storage operation that a node submitted.
    pub fn io(&mut self, node: u16, op: &IoOp) {
        match op {
            IoOp::Open { file, path, create } => {
                let is_log = path.ends_with(".log");
                self.logs.insert((node, *file), is_log);
                if is_log && *create && !path.ends_with("/00000000000000000000.log") {
                    self.reached("log: rolled");
                }
            }
            IoOp::Truncate { file, .. } if self.is_log(node, *file) => {
                self.reached("log: truncated")
            }
            IoOp::Sync { file } if self.is_log(node, *file) => self.reached("log: synced"),
            IoOp::Replace { path, .. } if path.ends_with("quorum-state") => {
                self.reached("quorum: vote written");
            }
            IoOp::Rename { from, .. } if from.ends_with(".log.swap") => {
                self.reached("log: compacted");
            }
            IoOp::Rename { from, to } if is_end_of_move(from, to) => {
                self.reached("log directory: replica moved");
            }
            IoOp::Rename { to, .. } if to.ends_with(".checkpoint") => {
                self.reached("quorum: snapshot written");
            }
            IoOp::Replace { path, .. } if path.ends_with(".checkpoint") => {
                self.reached("quorum: snapshot written");
            }
            _ => {}
        }
    }

    fn is_log(&self, node: u16, file: FileId) -> bool {
        self.logs.get(&(node, file)).copied().unwrap_or(false)
    }

    /// File ids of an ended process are reused by the next one.
    pub fn process_ended(&mut self, node: u16) {
        self.logs.retain(|(owner, _), _| *owner != node);
    }

    /// A request of a node or a client, counted by its API key.
    pub fn request(&mut self, parts: &[Bytes]) {
        let key = parts.first().and_then(|part| Some(i16::from_be_bytes(*part.first_chunk()?)));
        match key.unwrap_or(-1) {
            key::FETCH_SNAPSHOT => self.reached("quorum: snapshot fetched"),
            key::OFFSET_FOR_LEADER_EPOCH => self.reached("log: epoch asked for"),
            key::INIT_PRODUCER_ID => self.reached("producer: id asked for"),
            key::STREAMS_GROUP_HEARTBEAT => self.reached("streams group: heartbeat"),
            key::TXN_OFFSET_COMMIT => self.reached("transaction: group offsets"),
            _ => {}
        }
    }

    pub fn event(&mut self, event: &Event) {
        match event {
            Event::Sent { error: Some(error), .. } if error == sim_clients::GAVE_UP => {
                self.reached("producer: gave up");
            }
            Event::Sent { outcome, .. } => match outcome {
                Outcome::Ok { .. } => self.reached("producer: acknowledged"),
                Outcome::Info => self.reached("producer: indeterminate"),
                Outcome::Fail => self.reached("producer: certainly failed"),
                Outcome::Unacknowledged => {}
            },
            Event::TransactionEnded { ending: Ending::Committed, .. } => {
                self.reached("transaction: committed");
            }
            Event::TransactionEnded { ending: Ending::Aborted, .. } => {
                self.reached("transaction: aborted");
            }
            Event::RecordsDeleted { before: 1.., .. } => self.reached("log: records deleted"),
            Event::Reader { what: model::history::ReaderEvent::OutOfRange { .. }, .. } => {
                self.reached("consumer: out of range");
            }
            _ => {}
        }
    }

    pub fn network(&mut self, stats: &network::Stats) {
        self.add("network: connection reset", stats.resets);
        self.add("network: clogged", stats.clogs);
        self.add("network: cut", stats.blocked);
        self.add("network: frame in pieces", stats.splits);
        self.add("network: dial refused", stats.dials_refused);
        self.add("network: dial timed out", stats.dials_timed_out);
        self.add("network: request lost", stats.requests_lost);
        self.add("network: response lost", stats.responses_lost);
        self.add("network: request late", stats.requests_late);
        self.add("network: response late", stats.responses_late);
        self.add("network: request held", stats.requests_held);
        self.add("network: half-open", stats.half_open);
        self.add("network: frame lost", stats.frames_lost);
    }

    pub fn disk(&mut self, stats: &disk::Stats) {
        self.add("disk: unsynced bytes lost", u64::from(stats.sectors_lost + stats.bytes_cut > 0));
        self.add("disk: unsynced bytes kept", u64::from(stats.sectors_kept > 0));
        self.add("disk: torn write", stats.torn_writes);
        self.add("disk: name lost", stats.names_lost);
        self.add("disk: write failed", stats.writes_failed);
        self.add("disk: read failed", stats.reads_failed);
        self.add("disk: sync failed", stats.syncs_failed);
        self.add("disk: full", stats.no_space);
        self.add("disk: stalled", stats.stalls);
        self.add("disk: bit rot", stats.bits_rotted);
    }
}
