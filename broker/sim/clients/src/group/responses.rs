//! Handles the group coordinator's responses.

use super::assignor::{assignment, ranges, read_assignment};
use super::*;
use crate::connection::read;
use crate::consumer_request::{ConsumerRequest, GroupRequest};
use bytes::Bytes;
use wire::error::ErrorCode;
use wire::messages::{
    FindCoordinatorResponse, HeartbeatResponse, JoinGroupResponse, OffsetCommitResponse,
    OffsetFetchResponse, SyncGroupResponse,
};

impl Group {
    pub fn on_connection_event(
        &mut self,
        now_ns: u64,
        event: ConnectionEvent<ConsumerRequest>,
        cluster: &mut Cluster<ConsumerRequest>,
        fetcher: &mut Fetcher,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<ConsumerRequest>>,
    ) {
        match event {
            ConnectionEvent::Disconnected { .. } => {}
            ConnectionEvent::RequestFailed { request: ConsumerRequest::Group(request), .. } => {
                self.lost(now_ns, &request)
            }
            ConnectionEvent::Response {
                peer,
                request: ConsumerRequest::Group(request),
                version,
                body,
            } => {
                let response = (peer, version, body);
                let parsed =
                    self.on_response(now_ns, &request, response, cluster, fetcher, effects);
                if let Err(protocol_error) = parsed {
                    self.lost(now_ns, &request);
                    cluster.on_invalid_response(now_ns, peer, protocol_error, effects, out);
                }
            }
            _ => unreachable!("fetch responses are handled by the fetcher"),
        }
    }

    /// No response: look up the coordinator again.
    fn lost(&mut self, now_ns: u64, request: &GroupRequest) {
        match request {
            GroupRequest::Heartbeat => {
                self.heartbeat_in_flight = false;
                self.heartbeat_lost();
            }
            GroupRequest::Commit { .. } => self.commit_in_flight = false,
            GroupRequest::Committed { .. } => self.read_in_flight = false,
            GroupRequest::Leave => self.state = State::Left,
            _ => self.request_in_flight = false,
        }
        self.back_off(now_ns);
        self.coordinator = None;
    }

    fn on_response(
        &mut self,
        now_ns: u64,
        request: &GroupRequest,
        (peer, version, body): (Peer, i16, Bytes),
        cluster: &mut Cluster<ConsumerRequest>,
        fetcher: &mut Fetcher,
        effects: &mut Vec<ClientEffect>,
    ) -> Result<(), String> {
        match request {
            GroupRequest::Coordinator => {
                let response: FindCoordinatorResponse = read(peer, version, body)?;
                self.request_in_flight = false;
                if response.error_code != 0 {
                    self.back_off(now_ns);
                    return Ok(());
                }
                let port = u16::try_from(response.port).unwrap_or(0);
                cluster.connections.locate(response.node_id.0, &response.host, port);
                self.coordinator = Some(response.node_id.0);
            }
            GroupRequest::Join if !self.protocol.is_classic() => {
                let response = self.read_heartbeat(peer, version, body)?;
                self.request_in_flight = false;
                let sent = (peer.broker, &State::Join);
                self.on_coordinated_heartbeat(now_ns, sent, response, fetcher, effects);
            }
            GroupRequest::Heartbeat if !self.protocol.is_classic() => {
                let response = self.read_heartbeat(peer, version, body)?;
                self.heartbeat_in_flight = false;
                self.heartbeat_at_ns = now_ns + response.interval_ns();
                let sent = (peer.broker, &State::Stable);
                self.on_coordinated_heartbeat(now_ns, sent, response, fetcher, effects);
            }
            GroupRequest::Join => {
                let response: JoinGroupResponse = read(peer, version, body)?;
                self.request_in_flight = false;
                self.on_joined(now_ns, &response, fetcher, effects);
            }
            GroupRequest::Sync => {
                let response: SyncGroupResponse = read(peer, version, body)?;
                self.request_in_flight = false;
                if !matches!(self.state, State::Sync(_))
                    || self.handle_error(now_ns, response.error_code, fetcher, effects)
                {
                    return Ok(());
                }
                let given = read_assignment(&response.assignment, &self.target.name);
                let given = given.ok_or("the broker sent a malformed assignment")?;
                let (name, generation) = (&self.name, self.generation);
                self.committed_offsets.generation_began(name, generation);
                self.committed_offsets.assigned(name, generation, self.owner(), &given);
                self.take_over(given);
                self.heartbeat_at_ns = now_ns + HEARTBEAT_NS;
            }
            GroupRequest::Offsets { partitions, requested_ns } => {
                let response: OffsetFetchResponse = read(peer, version, body)?;
                self.request_in_flight = false;
                let read =
                    Read { broker: peer.broker, requested_ns: *requested_ns, response_ns: now_ns };
                self.on_offsets(read, partitions, &response, fetcher, effects);
            }
            GroupRequest::Committed { requested_ns } => {
                let response: OffsetFetchResponse = read(peer, version, body)?;
                self.read_in_flight = false;
                let read =
                    Read { broker: peer.broker, requested_ns: *requested_ns, response_ns: now_ns };
                self.observe_committed(read, &response);
            }
            GroupRequest::Heartbeat => {
                let response: HeartbeatResponse = read(peer, version, body)?;
                self.heartbeat_in_flight = false;
                self.heartbeat_at_ns = now_ns + HEARTBEAT_NS;
                if self.state == State::Stable {
                    self.handle_error(now_ns, response.error_code, fetcher, effects);
                }
            }
            GroupRequest::Commit { offsets, sent_ns, late } => {
                let response: OffsetCommitResponse = read(peer, version, body)?;
                self.commit_in_flight = false;
                let sent = (offsets.as_slice(), *sent_ns, *late);
                self.on_committed(now_ns, sent, &response, fetcher, effects);
            }
            GroupRequest::Leave => self.state = State::Left,
        }
        Ok(())
    }

    /// Handles an error code. Returns whether there was an error.
    pub(super) fn handle_error(
        &mut self,
        now_ns: u64,
        error_code: i16,
        fetcher: &mut Fetcher,
        effects: &mut Vec<ClientEffect>,
    ) -> bool {
        if error_code == 0 {
            return false;
        }
        if matches!(self.state, State::Leave | State::Left) {
            return true;
        }
        match ErrorCode::from_code(error_code) {
            Some(ErrorCode::RebalanceInProgress) if self.state == State::Stable => {
                // Commit once more, so that the next owner of the partitions starts where this
                // member stops.
                self.state = State::Return;
                self.commit_before_return = true;
            }
            Some(ErrorCode::RebalanceInProgress) => self.state = State::Join,
            Some(ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId) => {
                self.lost_membership(true, fetcher, effects)
            }
            Some(ErrorCode::FencedMemberEpoch | ErrorCode::GroupIdNotFound)
                if !self.protocol.is_classic() =>
            {
                self.lost_membership(false, fetcher, effects);
                self.back_off(now_ns);
            }
            Some(ErrorCode::IllegalGeneration) => {
                self.lost_membership(false, fetcher, effects);
            }
            Some(
                ErrorCode::NotCoordinator
                | ErrorCode::CoordinatorNotAvailable
                | ErrorCode::RequestTimedOut,
            ) => {
                self.coordinator = None;
                self.back_off(now_ns);
            }
            _ => self.back_off(now_ns),
        }
        true
    }

    fn on_joined(
        &mut self,
        now_ns: u64,
        response: &JoinGroupResponse,
        fetcher: &mut Fetcher,
        effects: &mut Vec<ClientEffect>,
    ) {
        if self.state != State::Join {
            return;
        }
        if response.error_code == ErrorCode::MemberIdRequired.code() {
            self.member_id = response.member_id.to_string();
            return;
        }
        if self.handle_error(now_ns, response.error_code, fetcher, effects) {
            return;
        }
        self.member_id = response.member_id.to_string();
        self.generation = response.generation_id;
        let mut given = Vec::new();
        if response.leader == response.member_id && !response.skip_assignment {
            let members: Vec<String> =
                response.members.iter().map(|member| member.member_id.to_string()).collect();
            // Producers do not use partitions that were added later, and a member must not get only
            // such partitions.
            let topic = &self.target.name;
            given = ranges(&members, self.target.partitions)
                .into_iter()
                .map(|(member, range)| (member, assignment(topic, &range)))
                .collect();
        }
        self.state = State::Sync(given);
    }

    fn on_offsets(
        &mut self,
        read: Read,
        partitions: &[u32],
        response: &OffsetFetchResponse,
        fetcher: &mut Fetcher,
        effects: &mut Vec<ClientEffect>,
    ) {
        self.observe_committed(read, response);
        if !matches!(self.state, State::Offsets(_)) {
            return;
        }
        let now_ns = read.response_ns;
        let reported: Vec<_> = response.topics.iter().flat_map(|topic| &topic.partitions).collect();
        let errors = reported.iter().map(|partition| partition.error_code);
        let error = std::iter::once(response.error_code).chain(errors).find(|code| *code != 0);
        if self.handle_error(now_ns, error.unwrap_or(0), fetcher, effects) {
            return;
        }
        let mut from = BTreeMap::new();
        self.committed.clear();
        for partition in partitions {
            let found =
                reported.iter().find(|reported| reported.partition_index == *partition as i32);
            let found = found.filter(|reported| reported.committed_offset >= 0);
            let committed =
                found.map(|reported| (reported.committed_offset, reported.committed_leader_epoch));
            self.committed.extend(committed.map(|(offset, _)| (*partition, offset)));
            from.insert(*partition, committed);
        }
        fetcher.assign(&from, effects);
        self.assignments += 1;
        self.state = State::Stable;
        self.commit_at_ns = now_ns + COMMIT_NS;
        if !self.protocol.is_classic() {
            // Confirms what was revoked.
            self.heartbeat_at_ns = now_ns;
        }
    }

    fn observe_committed(&self, read: Read, response: &OffsetFetchResponse) {
        if response.error_code != 0 {
            return;
        }
        let reported = response.topics.iter().flat_map(|topic| &topic.partitions);
        for reported in reported.filter(|reported| reported.error_code == 0) {
            let offset = Some(reported.committed_offset).filter(|offset| *offset >= 0);
            let partition = u32::try_from(reported.partition_index).unwrap_or(u32::MAX);
            self.committed_offsets.fetched(read, &self.name, partition, offset);
        }
    }

    fn on_committed(
        &mut self,
        now_ns: u64,
        (offsets, sent_ns, late): (&[(u32, i64, i32)], u64, bool),
        response: &OffsetCommitResponse,
        fetcher: &mut Fetcher,
        effects: &mut Vec<ClientEffect>,
    ) {
        let reported: Vec<_> = response.topics.iter().flat_map(|topic| &topic.partitions).collect();
        for (partition, offset, _) in offsets {
            let found =
                reported.iter().find(|reported| reported.partition_index == *partition as i32);
            if found.is_some_and(|reported| reported.error_code == 0) {
                let committed = (*partition, *offset);
                self.committed_offsets.acknowledged(now_ns, sent_ns, &self.name, committed);
                self.committed.insert(*partition, *offset);
                if late && self.late_commits.len() < LATE_COMMITS_MAX {
                    self.late_commits.push(format!(
                        "group {}: the coordinator accepted the commit of offset {offset} for \
                         partition {partition} from a member that had lost it",
                        self.name
                    ));
                }
            }
        }
        let error = reported.iter().map(|reported| reported.error_code).find(|code| *code != 0);
        if self.state == State::Stable {
            self.handle_error(now_ns, error.unwrap_or(0), fetcher, effects);
        }
    }
}
