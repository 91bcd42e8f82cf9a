//! Membership in a share group: one request, ShareGroupHeartbeat, joins, gets the assignment, and
//! leaves.

use super::Request as AnyRequest;
use crate::client::{ClientEffect, Setup, Target};
use crate::connection::{Peer, Purpose, read};
use crate::metadata::Cluster;
use crate::time::{MS, jittered_ns, sooner};
use bytes::Bytes;
use model::random::Random;
use std::collections::{BTreeMap, BTreeSet};
use wire::api::key;
use wire::error::ErrorCode;
use wire::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use wire::share_messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use wire::{StrBytes, Uuid};

/// The last version with a single key.
const FIND_COORDINATOR_VERSION: i16 = 3;
const HEARTBEAT_VERSION: i16 = 1;
const BACKOFF_MS: u64 = 100;
const JOIN: i32 = 0;
const LEAVE: i32 = -1;

#[derive(Clone, Copy, Debug)]
pub(super) enum Request {
    Coordinator,
    Heartbeat { epoch: i32 },
}

pub(super) struct Membership {
    group: String,
    topic: String,
    pub member_id: String,
    /// [`JOIN`] until the coordinator has accepted the member.
    epoch: i32,
    assigned: BTreeMap<Uuid, BTreeSet<i32>>,
    coordinator: Option<i32>,
    random: Random,
    request_timeout_ns: u64,
    request_in_flight: bool,
    /// The last response was lost or an error: the next request has all fields.
    response_lost: bool,
    due_ns: u64,
    pub has_left: bool,
    pub wake_ns: Option<u64>,
}

impl Membership {
    pub fn new(setup: &Setup, settings: &scenario::ShareConsumer, target: &Target) -> Membership {
        let mut random = Random::new(setup.random.clone().next(), "share group member");
        Membership {
            group: settings.group.clone(),
            topic: target.name.clone(),
            member_id: format!("{:016x}", random.next()),
            epoch: JOIN,
            assigned: BTreeMap::new(),
            coordinator: None,
            random,
            request_timeout_ns: settings.request_timeout_ms * MS,
            request_in_flight: false,
            response_lost: false,
            due_ns: 0,
            has_left: false,
            wake_ns: None,
        }
    }

    /// The assigned partitions of this topic.
    pub fn assigned(&self, topic_id: Uuid) -> BTreeSet<u32> {
        let partitions = self.assigned.get(&topic_id).into_iter().flatten();
        partitions.map(|partition| partition.cast_unsigned()).collect()
    }

    fn back_off(&mut self, now_ns: u64) {
        self.due_ns = now_ns + jittered_ns(&mut self.random, BACKOFF_MS);
    }

    /// Sends the next request if it is due. `leaves`: the member leaves the group.
    pub fn drive(
        &mut self,
        now_ns: u64,
        leaves: bool,
        cluster: &mut Cluster<AnyRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        self.wake_ns = None;
        if self.has_left || self.request_in_flight {
            return;
        }
        if now_ns < self.due_ns && !leaves {
            self.wake_ns = sooner(self.wake_ns, Some(self.due_ns));
            return;
        }
        if leaves && (self.epoch == JOIN || self.coordinator.is_none()) {
            // The coordinator removes the member when its session expires.
            self.has_left = true;
            return;
        }
        let Some(coordinator) = self.coordinator else {
            let peer = cluster.any_ready(now_ns, Purpose::Control, effects);
            let Some(peer) = peer else { return };
            let group = StrBytes::from_string(self.group.clone());
            let body = FindCoordinatorRequest::default().with_key(group).with_key_type(0);
            let api = (key::FIND_COORDINATOR, FIND_COORDINATOR_VERSION);
            return self.send(now_ns, peer, api, &body, Request::Coordinator, cluster, effects);
        };
        let peer = Peer { broker: coordinator, purpose: Purpose::Group };
        if !cluster.connections.open(now_ns, peer, effects) {
            self.has_left = leaves;
            return;
        }
        let epoch = if leaves { LEAVE } else { self.epoch };
        let tells_topics = epoch == JOIN || (self.response_lost && epoch != LEAVE);
        let body = ShareGroupHeartbeatRequest {
            group_id: self.group.clone(),
            member_id: self.member_id.clone(),
            member_epoch: epoch,
            rack_id: None,
            subscribed_topic_names: tells_topics.then(|| vec![self.topic.clone()]),
        };
        let api = (key::SHARE_GROUP_HEARTBEAT, HEARTBEAT_VERSION);
        self.send(now_ns, peer, api, &body, Request::Heartbeat { epoch }, cluster, effects);
    }

    fn send<B: wire::Encodable>(
        &mut self,
        now_ns: u64,
        peer: Peer,
        (api_key, highest): (i16, i16),
        body: &B,
        request: Request,
        cluster: &mut Cluster<AnyRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        self.request_in_flight = true;
        let version = cluster.connections.version(peer, api_key, highest).unwrap_or(highest);
        let request = Some(AnyRequest::Member(request));
        let timeout_ns = self.request_timeout_ns;
        cluster.send(now_ns, peer, api_key, version, body, timeout_ns, request, effects);
    }

    /// No response: look up the coordinator again.
    pub fn lost(&mut self, now_ns: u64, request: Request) {
        self.request_in_flight = false;
        self.response_lost = true;
        self.coordinator = None;
        self.has_left |= matches!(request, Request::Heartbeat { epoch: LEAVE });
        self.back_off(now_ns);
    }

    /// A connection was closed, or could not be opened.
    pub fn disconnected(&mut self, now_ns: u64, peer: Peer) {
        if peer.purpose == Purpose::Group && self.coordinator == Some(peer.broker) {
            self.coordinator = None;
            self.back_off(now_ns);
        }
    }

    pub fn on_response(
        &mut self,
        now_ns: u64,
        request: Request,
        (peer, version, body): (Peer, i16, Bytes),
        cluster: &mut Cluster<AnyRequest>,
    ) -> Result<(), String> {
        self.request_in_flight = false;
        self.back_off(now_ns);
        let Request::Heartbeat { epoch } = request else {
            let response: FindCoordinatorResponse = read(peer, version, body)?;
            if response.error_code == 0 {
                let port = u16::try_from(response.port).unwrap_or(0);
                cluster.connections.locate(response.node_id.0, &response.host, port);
                self.coordinator = Some(response.node_id.0);
                self.due_ns = now_ns;
            }
            return Ok(());
        };
        let response: ShareGroupHeartbeatResponse = read(peer, version, body)?;
        self.has_left |= epoch == LEAVE;
        self.response_lost = response.error_code != 0;
        match ErrorCode::from_code(response.error_code) {
            Some(ErrorCode::None) => {
                self.epoch = response.member_epoch;
                if let Some(assignment) = response.assignment {
                    self.assigned = assignment.partitions;
                }
                let interval_ms = u64::try_from(response.heartbeat_interval_ms).unwrap_or(0);
                self.due_ns = now_ns + jittered_ns(&mut self.random, interval_ms);
            }
            // The member gives up its partitions, and joins again.
            Some(
                ErrorCode::UnknownMemberId
                | ErrorCode::FencedMemberEpoch
                | ErrorCode::GroupIdNotFound,
            ) => {
                self.assigned.clear();
                self.epoch = JOIN;
            }
            Some(ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable) => {
                self.coordinator = None;
            }
            _ => {}
        }
        Ok(())
    }
}
