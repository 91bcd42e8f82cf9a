//! An error of any client library, with what it means for the caller.

use crate::outcome;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use serde::Deserialize;
use std::fmt;

/// The name of the error of operations that were open when their driver failed or was killed.
pub(crate) const DRIVER_ENDED: &str = "DriverEnded";

/// An error of librdkafka or of a driver, with its name and its class.
#[derive(Clone, Debug, Deserialize)]
pub struct ClientError {
    /// For the history.
    pub(crate) name: String,
    pub(crate) class: Class,
    pub(crate) message: Option<String>,
}

/// docs/reference/driver-protocol.md defines the classes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Class {
    Retriable,
    Refused,
    Abortable,
    OutOfRange,
    Fatal,
    /// Of librdkafka: the outcome is indeterminate, and the call is not repeated.
    #[serde(skip)]
    Other,
}

impl ClientError {
    /// Logs why a client ends early. The failure of a driver is in the verdict instead.
    pub(crate) fn log(&self, client: &str, what: &str) {
        if self.name != DRIVER_ENDED {
            tracing::error!(client, error = %self, "{what}");
        }
    }

    pub(crate) fn fatal(name: &str, message: impl Into<String>) -> ClientError {
        ClientError { name: name.to_owned(), class: Class::Fatal, message: Some(message.into()) }
    }
}

impl From<KafkaError> for ClientError {
    fn from(error: KafkaError) -> ClientError {
        let class = match &error {
            KafkaError::Transaction(inner) if inner.txn_requires_abort() => Class::Abortable,
            KafkaError::Transaction(inner) if inner.is_retriable() => Class::Retriable,
            // Some sends are still in flight. The next commit continues to wait for them.
            KafkaError::Flush(_) => Class::Retriable,
            _ => error.rdkafka_error_code().map_or(Class::Other, class_of),
        };
        ClientError { name: outcome::name(&error), class, message: Some(error.to_string()) }
    }
}

fn class_of(code: RDKafkaErrorCode) -> Class {
    use RDKafkaErrorCode as Code;
    match code {
        Code::Fatal => Class::Fatal,
        Code::AutoOffsetReset | Code::OffsetOutOfRange | Code::LogTruncation => Class::OutOfRange,
        // The coordinator refuses such a commit before it stores anything.
        Code::IllegalGeneration
        | Code::UnknownMemberId
        | Code::RebalanceInProgress
        | Code::FencedInstanceId
        | Code::StaleMemberEpoch
        | Code::FencedMemberEpoch
        | Code::NotCoordinator
        | Code::CoordinatorLoadInProgress
        | Code::InvalidCommitOffsetSize
        | Code::OffsetMetadataTooLarge
        | Code::GroupAuthorizationFailed
        | Code::TopicAuthorizationFailed
        | Code::NoOffset
        | Code::AssignmentLost => Class::Refused,
        _ => Class::Other,
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.message.as_ref().unwrap_or(&self.name))
    }
}

impl std::error::Error for ClientError {}
