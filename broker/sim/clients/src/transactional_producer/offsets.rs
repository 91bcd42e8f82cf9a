//! The offsets of a consumer group in a transaction (KIP-98, KIP-447).
//!
//! With one producer epoch, the client adds the group to the transaction (AddOffsetsToTxn) before
//! it sends them (TxnOffsetCommit). With an epoch for each transaction, the broker does that
//! (KIP-890).

use super::requests::Request;
use super::*;
use crate::connection::read;
use crate::group::Membership;
use wire::StrBytes;
use wire::api::key;
use wire::error::ErrorCode;
use wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use wire::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, FindCoordinatorRequest,
    FindCoordinatorResponse, GroupId, TopicName, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};

const ADD_OFFSETS_VERSION: i16 = 3;
/// The last version before the broker adds the group to the transaction, and the first one with
/// which it does.
const TXN_OFFSET_COMMIT_VERSIONS: (i16, i16) = (4, 5);
const GROUP: i8 = 0;

pub(crate) struct GroupOffsets {
    /// When the records were read. The coordinator refuses the offsets if the member has lost their
    /// partitions since.
    pub membership: Membership,
    pub topic: String,
    /// The next offset to read of each partition.
    pub offsets: Vec<(LogRef, i64)>,
    /// The coordinator has the group in the transaction, or the group coordinator adds it.
    pub is_added: bool,
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

impl TransactionalProducer {
    /// The offsets that are left to be added to the transaction.
    pub(super) fn offsets(&self) -> Option<&GroupOffsets> {
        match &self.state {
            State::Open(transaction) => transaction.offsets.as_ref(),
            _ => None,
        }
    }

    pub(super) fn add_offsets(&mut self, now_ns: u64, peer: Peer, effects: &mut Vec<ClientEffect>) {
        let Some(offsets) = self.offsets() else { return };
        let body = AddOffsetsToTxnRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_producer_id(self.producer.id.into())
            .with_producer_epoch(self.producer.epoch)
            .with_group_id(GroupId(text(&offsets.membership.group)));
        let api = (key::ADD_OFFSETS_TO_TXN, ADD_OFFSETS_VERSION);
        self.send(now_ns, peer, api, &body, Request::AddOffsets, effects);
    }

    pub(super) fn commit_offsets_body(&self, offsets: &GroupOffsets) -> TxnOffsetCommitRequest {
        let partitions = offsets.offsets.iter().map(|(log, offset)| {
            TxnOffsetCommitRequestPartition::default()
                .with_partition_index(log.partition.cast_signed())
                .with_committed_offset(*offset)
                .with_committed_metadata(Some(text("")))
        });
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(TopicName(text(&offsets.topic)))
            .with_partitions(partitions.collect());
        TxnOffsetCommitRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_producer_id(self.producer.id.into())
            .with_producer_epoch(self.producer.epoch)
            .with_group_id(GroupId(text(&offsets.membership.group)))
            .with_generation_id_or_member_epoch(offsets.membership.generation)
            .with_member_id(text(&offsets.membership.member_id))
            .with_topics(vec![topic])
    }

    /// Sends the offsets to the group's coordinator, which is not that of the transaction.
    pub(super) fn commit_offsets(
        &mut self,
        now_ns: u64,
        body: &TxnOffsetCommitRequest,
        effects: &mut Vec<ClientEffect>,
    ) {
        let Some(coordinator) = self.group_coordinator else {
            let body = FindCoordinatorRequest::default()
                .with_key(body.group_id.0.clone())
                .with_key_type(GROUP);
            let request = Request::GroupCoordinator;
            return self.send_find_coordinator(now_ns, &body, request, effects);
        };
        let peer = coordinator_peer(coordinator);
        if !self.connect(now_ns, peer, |own| own.group_coordinator = None, effects) {
            return;
        }
        let api = (key::TXN_OFFSET_COMMIT, self.version_of(TXN_OFFSET_COMMIT_VERSIONS));
        self.send(now_ns, peer, api, body, Request::CommitOffsets, effects);
    }

    /// Applies a successful response. Otherwise, returns its error code.
    pub(super) fn take_offsets_response(
        &mut self,
        peer: Peer,
        request: Request,
        version: i16,
        body: Bytes,
        effects: &mut Vec<ClientEffect>,
    ) -> Result<i16, String> {
        if request == Request::GroupCoordinator {
            let response = read::<FindCoordinatorResponse>(peer, version, body)?;
            self.group_coordinator = (response.error_code == 0).then_some(response.node_id.0);
            return Ok(response.error_code);
        }
        let error_code = match request {
            Request::AddOffsets => read::<AddOffsetsToTxnResponse>(peer, version, body)?.error_code,
            _ => {
                let response = read::<TxnOffsetCommitResponse>(peer, version, body)?;
                let results = response.topics.iter().flat_map(|topic| &topic.partitions);
                results.map(|result| result.error_code).find(|code| *code != 0).unwrap_or(0)
            }
        };
        if error_code == 0
            && let State::Open(transaction) = &mut self.state
        {
            match (request, &mut transaction.offsets) {
                (Request::AddOffsets, Some(offsets)) => offsets.is_added = true,
                (_, offsets) => {
                    *offsets = None;
                    self.end_if_complete(effects);
                }
            }
        }
        Ok(error_code)
    }

    /// TxnOffsetCommit failed. If the member has lost its partitions, the transaction is aborted.
    pub(super) fn on_offsets_refused(
        &mut self,
        now_ns: u64,
        error_code: i16,
        effects: &mut Vec<ClientEffect>,
    ) {
        match ErrorCode::from_code(error_code) {
            Some(
                ErrorCode::NotCoordinator
                | ErrorCode::CoordinatorNotAvailable
                | ErrorCode::RequestTimedOut,
            ) => {
                self.group_coordinator = None;
                self.retry(now_ns);
            }
            Some(
                ErrorCode::UnknownMemberId
                | ErrorCode::IllegalGeneration
                | ErrorCode::StaleMemberEpoch
                | ErrorCode::RebalanceInProgress
                | ErrorCode::GroupIdNotFound
                | ErrorCode::TransactionAbortable,
            ) => {
                self.offsets_refused += 1;
                if let State::Open(transaction) = &mut self.state {
                    transaction.commit = false;
                    transaction.offsets = None;
                    self.end_if_complete(effects);
                }
            }
            _ => self.on_error(now_ns, error_code, effects),
        }
    }
}
