//! Classifies delivery reports as ok, fail, info or unacknowledged.
//!
//! librdkafka keeps a persistence status for each message over all its attempts, and never changes
//! it back to "not persisted" (`rd_kafka_msgq_set_metadata`, rdkafka_msg.c). `Fail` requires that
//! status, an error with which a broker refuses a record before it appends it, *and* a producer
//! without retries:
//!
//! | delivery report | class | reason |
//! |---|---|---|
//! | no error, acks 1 or all | ok | the offset is from the broker's response |
//! | no error, acks 0 | unacknowledged | there is no response |
//! | possibly persisted, or persisted with an error | info | at least one attempt was sent and has no definite response |
//! | not persisted, record refused (`INVALID_RECORD`, `MESSAGE_TOO_LARGE`, …), no retries | fail | the only attempt has a definite response |
//! | not persisted, any other error | info | see below |
//!
//! librdkafka treats NOT_LEADER_OR_FOLLOWER as not persisted. But a leader that loses leadership
//! returns it also for records that it has appended, and these may survive (KAFKA-13574). The last
//! error may hide such an attempt, even a refusal: the next leader may have other settings.

use model::history::Outcome;
use model::settings::Acks;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{BorrowedMessage, Message};
use rdkafka_sys::rd_kafka_msg_status_t;

/// The class of a delivery report, and the name of its error.
pub fn classify(
    report: &Result<BorrowedMessage<'_>, (KafkaError, BorrowedMessage<'_>)>,
    acks: Acks,
    retries: u32,
) -> (Outcome, Option<String>) {
    match report {
        Ok(_) if acks == Acks::None => (Outcome::Unacknowledged, None),
        Ok(message) => {
            // librdkafka reports -1 if the response had no offset (DUPLICATE_SEQUENCE_NUMBER).
            let offset = Some(message.offset()).filter(|&offset| offset >= 0);
            (Outcome::Ok { offset }, None)
        }
        Err((error, message)) => {
            let code = error.rdkafka_error_code();
            let outcome = class_of_error(not_persisted(message), code, acks, retries);
            (outcome, Some(name(error)))
        }
    }
}

fn class_of_error(
    not_persisted: bool,
    code: Option<RDKafkaErrorCode>,
    acks: Acks,
    retries: u32,
) -> Outcome {
    if not_persisted && retries == 0 && code.is_some_and(is_definite) {
        return Outcome::Fail;
    }
    indeterminate(acks)
}

/// The class of a send that a broker may have appended.
pub(crate) fn indeterminate(acks: Acks) -> Outcome {
    if acks == Acks::None { Outcome::Unacknowledged } else { Outcome::Info }
}

/// Errors with which the library refuses a message before its first attempt, or a broker before it
/// appends it.
fn is_definite(code: RDKafkaErrorCode) -> bool {
    use RDKafkaErrorCode as Code;
    matches!(
        code,
        Code::QueueFull
            | Code::MessageSizeTooLarge
            | Code::InvalidMessage
            | Code::InvalidRecord
            | Code::InvalidTopic
            | Code::MessageBatchTooLarge
            | Code::UnsupportedForMessageFormat
            | Code::PolicyViolation
    )
}

#[allow(unsafe_code, reason = "the rdkafka crate does not expose rd_kafka_message_status")]
fn not_persisted(message: &BorrowedMessage<'_>) -> bool {
    // SAFETY: the pointer belongs to a live message of a delivery report, as the function requires.
    let status = unsafe { rdkafka_sys::rd_kafka_message_status(message.ptr()) };
    status == rd_kafka_msg_status_t::RD_KAFKA_MSG_STATUS_NOT_PERSISTED
}

/// The name of the error code as rdkafka spells it, or the error's text if it has no code.
pub fn name(error: &KafkaError) -> String {
    match error.rdkafka_error_code() {
        Some(code) => format!("{code:?}"),
        None => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use RDKafkaErrorCode as Code;

    fn class_of_error(not_persisted: bool, code: Option<Code>, acks: Acks) -> Outcome {
        super::class_of_error(not_persisted, code, acks, 0)
    }

    #[test]
    fn a_refusal_says_nothing_about_earlier_attempts() {
        let refusal = Some(Code::MessageSizeTooLarge);
        assert_eq!(super::class_of_error(true, refusal, Acks::All, 1), Outcome::Info);
    }

    #[test]
    fn only_definite_errors_fail() {
        assert_eq!(class_of_error(true, Some(Code::QueueFull), Acks::All), Outcome::Fail);
        assert_eq!(
            class_of_error(true, Some(Code::MessageSizeTooLarge), Acks::Leader),
            Outcome::Fail
        );
        // The timeout may hide an attempt that was appended and got NOT_LEADER_OR_FOLLOWER.
        assert_eq!(class_of_error(true, Some(Code::MessageTimedOut), Acks::All), Outcome::Info);
        assert_eq!(
            class_of_error(true, Some(Code::NotLeaderForPartition), Acks::All),
            Outcome::Info
        );
        assert_eq!(
            class_of_error(true, Some(Code::OutOfOrderSequenceNumber), Acks::All),
            Outcome::Info
        );
        // The message may have been in the queue between two attempts.
        for code in [Code::PurgeQueue, Code::UnknownPartition, Code::TopicAuthorizationFailed] {
            assert_eq!(class_of_error(true, Some(code), Acks::All), Outcome::Info);
        }
        assert_eq!(class_of_error(false, Some(Code::QueueFull), Acks::All), Outcome::Info);
        assert_eq!(class_of_error(false, None, Acks::All), Outcome::Info);
    }

    #[test]
    fn acks_0_is_never_info() {
        assert_eq!(
            class_of_error(false, Some(Code::MessageTimedOut), Acks::None),
            Outcome::Unacknowledged
        );
        assert_eq!(class_of_error(true, Some(Code::QueueFull), Acks::None), Outcome::Fail);
    }
}
