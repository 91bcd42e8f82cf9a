//! A member of a share group (KIP-932): it fetches records, processes them for a while, and
//! accepts, releases or rejects each of them.
//!
//! Guarantees: errors are handled as by Kafka's `KafkaShareConsumer`: a fenced member joins again,
//! a lost session is opened again, and a new coordinator or leader is looked up. When the load
//! ends, the member accepts everything, and leaves when its group has read all partitions to their
//! ends. What it observes is in [`ShareObservations`]. Deliberately absent: renewed locks.

mod membership;
mod observations;
mod sessions;

pub use observations::{
    Acknowledgement, Delivery, History, Observed, Outcome, SentRequest, ShareObservations,
    completes,
};

use crate::client::{Client, ClientEffect, Setup, Target};
use crate::connection::{ConnectionEvent, Purpose};
use crate::metadata::Cluster;
use crate::time::sooner;
use membership::Membership;
use node::step::{Input, Now};
use sessions::Sessions;
use std::collections::BTreeSet;

/// Types of acknowledgements.
const GAP: i8 = 0;
const ACCEPT: i8 = 1;
pub const RELEASE: i8 = 2;
const REJECT: i8 = 3;

/// Identifies the response to a request.
#[derive(Debug)]
enum Request {
    /// To the group coordinator.
    Member(membership::Request),
    /// To the leader of partitions.
    Leader(sessions::Request),
}

pub struct ShareConsumer {
    group: String,
    partitions: u32,
    cluster: Cluster<Request>,
    membership: Membership,
    sessions: Sessions,
    observations: ShareObservations,
    events: Vec<ConnectionEvent<Request>>,
    started: bool,
    stopping: bool,
    /// When the load ended.
    stopped_ns: Option<u64>,
    /// Nothing is left to read: the member ends its sessions and leaves.
    leaving: bool,
    done: bool,
    wake_ns: Option<u64>,
}

impl ShareConsumer {
    /// `observations`: shared by the members of all share groups.
    pub fn new(
        setup: Setup,
        settings: &scenario::ShareConsumer,
        target: Target,
        observations: ShareObservations,
    ) -> ShareConsumer {
        let (refresh_ms, timeout_ms) = (settings.metadata_refresh_ms, settings.request_timeout_ms);
        let membership = Membership::new(&setup, settings, &target);
        let member_id = membership.member_id.clone();
        ShareConsumer {
            group: settings.group.clone(),
            partitions: target.partitions,
            cluster: Cluster::new(&setup, &target.name, Purpose::Control, refresh_ms, timeout_ms),
            sessions: Sessions::new(&setup, settings, target, member_id, observations.clone()),
            membership,
            observations,
            events: Vec::new(),
            started: false,
            stopping: false,
            stopped_ns: None,
            leaving: false,
            done: false,
            wake_ns: None,
        }
    }

    fn on_connection_event(
        &mut self,
        now_ns: u64,
        event: ConnectionEvent<Request>,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<Request>>,
    ) {
        let cluster = &mut self.cluster;
        match event {
            ConnectionEvent::Disconnected { peer } => self.membership.disconnected(now_ns, peer),
            ConnectionEvent::RequestFailed { request: Request::Member(request), .. } => {
                self.membership.lost(now_ns, request);
            }
            ConnectionEvent::RequestFailed { request: Request::Leader(request), .. } => {
                cluster.refresh_soon(now_ns);
                self.sessions.lost(now_ns, &request);
            }
            ConnectionEvent::Response { peer, request, version, body } => {
                let response = (peer, version, body);
                let parsed = match request {
                    Request::Member(request) => {
                        self.membership.on_response(now_ns, request, response, cluster)
                    }
                    Request::Leader(request) => {
                        self.sessions.on_response(now_ns, &request, response, cluster)
                    }
                };
                if let Err(protocol_error) = parsed {
                    cluster.on_invalid_response(now_ns, peer, protocol_error, effects, out);
                }
            }
        }
    }

    fn drive(&mut self, now_ns: u64, effects: &mut Vec<ClientEffect>) {
        self.wake_ns = None;
        if self.done || !self.started {
            return;
        }
        let topic_id = self.cluster.topic_id();
        if self.stopping && !self.leaving {
            let since_ns = *self.stopped_ns.get_or_insert(now_ns);
            self.sessions.accept_all();
            self.leaving =
                self.observations.is_drained(&self.group, topic_id, self.partitions, since_ns);
        }
        let assigned = match self.leaving {
            true => BTreeSet::new(),
            false => self.membership.assigned(topic_id),
        };
        self.sessions.drive(now_ns, &assigned, &mut self.cluster, effects);
        let leaves = self.leaving && self.sessions.are_closed();
        self.membership.drive(now_ns, leaves, &mut self.cluster, effects);
        if self.membership.has_left {
            self.cluster.connections.close_all(effects);
            self.done = true;
            return;
        }
        self.cluster.drive(now_ns, effects);
        let wake_ns = sooner(self.sessions.wake_ns, self.membership.wake_ns);
        self.wake_ns = sooner(wake_ns, self.cluster.deadline());
    }
}

impl Client for ShareConsumer {
    fn step(&mut self, now: Now, input: Input, effects: &mut Vec<ClientEffect>) {
        if self.done {
            return;
        }
        self.started |= matches!(input, Input::Start);
        let now_ns = now.mono_ns;
        let mut events = std::mem::take(&mut self.events);
        self.cluster.on_input(now_ns, input, effects, &mut events);
        while !events.is_empty() {
            for event in std::mem::take(&mut events) {
                self.on_connection_event(now_ns, event, effects, &mut events);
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
        self.sessions.fetched
    }

    fn protocol_errors(&self) -> &[String] {
        &self.cluster.connections.protocol_errors
    }
}
