//! Derives a batch's outcome from the responses to its attempts.
//!
//! Guarantee: [`Outcome::Fail`] only if no attempt can have been appended: none was sent, or each
//! one got an error that a broker returns before the append. These are the rules of the real
//! clients (`clients::outcome`), slightly more precise in two rows, because a model client knows
//! all its attempts and not only the last error:
//!
//! | result of an attempt | meaning | reaction |
//! |---|---|---|
//! | not sent before the delivery timeout | not appended | fail |
//! | no error | appended at this offset | ok |
//! | DUPLICATE_SEQUENCE_NUMBER | appended at an unknown offset | ok, without an offset |
//! | MESSAGE_TOO_LARGE, INVALID_RECORD and similar | this attempt was not appended | give up |
//! | NOT_ENOUGH_REPLICAS, OUT_OF_ORDER_SEQUENCE_NUMBER, UNKNOWN_PRODUCER_ID | this attempt was not appended | retry |
//! | NOT_ENOUGH_REPLICAS_AFTER_APPEND, REQUEST_TIMED_OUT | unknown | retry |
//! | NOT_LEADER_OR_FOLLOWER | unknown: a deposed leader also returns it for batches that it appended (KAFKA-13574) | retry |
//! | no response: timeout, or connection closed | unknown | retry |
//! | any other error | unknown | give up |

use model::history::Outcome;
use model::settings::Acks;
use wire::error::ErrorCode;

/// What an error response means for the attempt and the batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ErrorMeaning {
    /// This attempt may have been appended.
    pub maybe_appended: bool,
    pub retriable: bool,
    /// The partition has another leader, or none.
    pub leader_moved: bool,
    /// The sequence number does not follow the last one that the broker has.
    pub out_of_order: bool,
}

/// Classifies an error code other than DUPLICATE_SEQUENCE_NUMBER.
pub(super) fn meaning(error_code: i16) -> ErrorMeaning {
    let plain = ErrorMeaning {
        maybe_appended: true,
        retriable: false,
        leader_moved: false,
        out_of_order: false,
    };
    let Some(error) = ErrorCode::from_code(error_code) else { return plain };
    match error {
        ErrorCode::NotEnoughReplicas => {
            ErrorMeaning { maybe_appended: false, retriable: true, ..plain }
        }
        ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId => {
            ErrorMeaning { maybe_appended: false, retriable: true, out_of_order: true, ..plain }
        }
        ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut
        | ErrorCode::NetworkException
        | ErrorCode::CorruptMessage
        | ErrorCode::ThrottlingQuotaExceeded => ErrorMeaning { retriable: true, ..plain },
        ErrorCode::NotLeaderOrFollower
        | ErrorCode::LeaderNotAvailable
        | ErrorCode::UnknownTopicOrPartition
        | ErrorCode::UnknownTopicId
        | ErrorCode::FencedLeaderEpoch
        | ErrorCode::UnknownLeaderEpoch
        | ErrorCode::ReplicaNotAvailable
        | ErrorCode::BrokerNotAvailable
        | ErrorCode::KafkaStorageError => {
            ErrorMeaning { retriable: true, leader_moved: true, ..plain }
        }
        ErrorCode::MessageTooLarge
        | ErrorCode::RecordListTooLarge
        | ErrorCode::InvalidRecord
        | ErrorCode::InvalidTimestamp
        | ErrorCode::InvalidTopicException
        | ErrorCode::InvalidRequiredAcks
        | ErrorCode::TopicAuthorizationFailed
        | ErrorCode::ClusterAuthorizationFailed
        | ErrorCode::UnsupportedForMessageFormat
        | ErrorCode::UnsupportedCompressionType
        | ErrorCode::PolicyViolation => ErrorMeaning { maybe_appended: false, ..plain },
        _ => plain,
    }
}

/// The outcome of an abandoned batch. `maybe_appended`: some attempt may have been appended.
pub(super) fn given_up(maybe_appended: bool, acks: Acks) -> Outcome {
    match (maybe_appended, acks) {
        (false, _) => Outcome::Fail,
        (true, Acks::None) => Outcome::Unacknowledged,
        (true, _) => Outcome::Info,
    }
}
