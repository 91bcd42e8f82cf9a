//! A consumer of the running load: assigned to all partitions of its topic from their start, or
//! subscribed in a group.
//!
//! See [`crate::fetcher`] and [`crate::group`] for the guarantees. A group member starts at the
//! committed offset, or at the log start. Its pass is recorded as live, and as incomplete when it
//! is stopped.

use crate::client::{Client, ClientEffect, Setup, Target};
use crate::connection::{ConnectionEvent, Purpose};
use crate::consumer_request::ConsumerRequest;
use crate::fetcher::{FetchSettings, Fetcher};
use crate::group::{CommittedOffsets, Group, Membership};
use crate::metadata::Cluster;
use crate::time::sooner;
use model::history::{PassKind, Session};
use node::step::{Input, Now};

pub struct Consumer {
    name: String,
    cluster: Cluster<ConsumerRequest>,
    fetcher: Fetcher,
    group: Option<Group>,
    events: Vec<ConnectionEvent<ConsumerRequest>>,
    started: bool,
    stopping: bool,
    done: bool,
    wake_ns: Option<u64>,
}

impl Consumer {
    /// `committed_offsets`: acknowledged commits, shared by all members of a group.
    pub fn new(
        setup: Setup,
        settings: &scenario::Consumer,
        target: Target,
        committed_offsets: CommittedOffsets,
    ) -> Consumer {
        let (refresh_ms, timeout_ms) = (settings.metadata_refresh_ms, settings.request_timeout_ms);
        let fetching = FetchSettings {
            wait_ms: settings.fetch_wait_ms,
            bytes_min: settings.fetch_bytes_min.unwrap_or(1),
            bytes_max: settings.fetch_bytes_max,
            lag_every_ms: settings.lag_every_ms,
            rack: settings.rack,
        };
        let of_group =
            |name: &String| Group::new(&setup, name, &target, committed_offsets, settings);
        Consumer {
            cluster: Cluster::new(&setup, &target.name, Purpose::Control, refresh_ms, timeout_ms),
            fetcher: Fetcher::new(&setup, &target, fetching),
            group: settings.group.as_ref().map(of_group),
            events: Vec::new(),
            started: false,
            stopping: false,
            done: false,
            wake_ns: None,
            name: setup.name,
        }
    }

    pub fn session(&self) -> Session {
        self.fetcher.session
    }

    /// Its own commits that were acknowledged for a generation that had ended.
    pub fn late_commits(&self) -> &[String] {
        self.group.as_ref().map_or(&[], |group| &group.late_commits)
    }

    /// Whether its group assigned it only partitions that no producer uses.
    pub fn has_nothing_to_read(&self) -> bool {
        self.group.as_ref().is_some_and(Group::has_nothing_to_read)
    }

    /// For each partition of its group: the name of the group, the partition, and whether this
    /// member reads it.
    pub fn group_partitions(&self) -> impl Iterator<Item = (&str, u32, bool)> {
        let groups = self.group.iter();
        groups.flat_map(|group| {
            group.reads().map(|(partition, reads)| (group.name(), partition, reads))
        })
    }

    /// Whether records were deleted before it could read them.
    pub fn has_missed_records(&self) -> bool {
        self.fetcher.has_missed_records
    }

    /// How often the group assigned partitions to it.
    pub fn assignments(&self) -> u64 {
        self.group.as_ref().map_or(0, |group| group.assignments)
    }

    /// How often it restarted as a static member.
    pub fn static_restarts(&self) -> u64 {
        self.group.as_ref().map_or(0, Group::static_restarts)
    }

    /// The group's offsets are committed in transactions.
    pub(crate) fn commits_in_transactions(mut self) -> Consumer {
        if let Some(group) = &mut self.group {
            group.commits_in_transactions = true;
        }
        self
    }

    /// While a transaction is open, no committed offsets are fetched as positions.
    pub(crate) fn set_transaction_is_open(&mut self, is_open: bool) {
        if let Some(group) = &mut self.group {
            group.transaction_is_open = is_open;
        }
    }

    pub(crate) fn return_to_committed(&mut self, effects: &mut Vec<ClientEffect>) {
        if let Some(group) = &mut self.group {
            group.return_to_committed(&mut self.fetcher, effects);
        }
    }

    pub(crate) fn membership(&self) -> Option<Membership> {
        self.group.as_ref()?.membership()
    }

    /// How many records it read from followers, and how often an error led it back to the leader.
    pub fn follower_reads(&self) -> (u64, u64) {
        (self.fetcher.read_from_followers, self.fetcher.returned_to_leader)
    }

    fn start(&mut self, effects: &mut Vec<ClientEffect>) {
        self.started = true;
        let group = self.group.as_ref().map(Group::name);
        let in_transactions =
            self.group.as_ref().is_some_and(|group| group.commits_in_transactions);
        self.fetcher.open(&self.name, PassKind::Live, group, in_transactions, effects);
        if self.group.is_none() {
            self.fetcher.assign_all(effects);
        }
    }

    fn drive(&mut self, now_ns: u64, effects: &mut Vec<ClientEffect>) {
        self.wake_ns = None;
        if self.done || !self.started {
            return;
        }
        if let Some(group) = &mut self.group {
            group.drive(now_ns, self.stopping, &mut self.cluster, &mut self.fetcher, effects);
        }
        let has_left = self.group.as_ref().is_none_or(Group::has_left);
        if self.stopping && has_left {
            self.cluster.connections.close_all(effects);
            self.fetcher.close(false, effects);
            self.done = true;
            return;
        }
        self.fetcher.drive(now_ns, &mut self.cluster, effects);
        self.cluster.drive(now_ns, effects);
        let of_group = self.group.as_ref().and_then(|group| group.wake_ns);
        let wake_ns = sooner(self.fetcher.wake_ns, of_group);
        self.wake_ns = sooner(wake_ns, self.cluster.deadline());
    }
}

impl Client for Consumer {
    fn step(&mut self, now: Now, input: Input, effects: &mut Vec<ClientEffect>) {
        if self.done {
            return;
        }
        if matches!(input, Input::Start) {
            self.start(effects);
        }
        let now_ns = now.mono_ns;
        let Consumer { cluster, fetcher, group, .. } = self;
        let mut events = std::mem::take(&mut self.events);
        cluster.on_input(now_ns, input, effects, &mut events);
        while !events.is_empty() {
            for next in std::mem::take(&mut events) {
                let out = &mut events;
                match group {
                    Some(group) if group.handles(&next) => {
                        group.on_connection_event(now_ns, next, cluster, fetcher, effects, out);
                    }
                    _ => fetcher.on_connection_event(now_ns, next, cluster, effects, out),
                }
            }
        }
        self.events = events;
        self.drive(now_ns, effects);
    }

    fn deadline(&self) -> Option<u64> {
        self.wake_ns
    }

    fn stop_sending(&mut self) {
        self.stopping = true;
        if !self.done {
            self.wake_ns = Some(0);
        }
    }

    fn is_done(&self) -> bool {
        self.done
    }

    fn progress(&self) -> u64 {
        self.fetcher.read
    }

    fn protocol_errors(&self) -> &[String] {
        &self.cluster.connections.protocol_errors
    }
}
