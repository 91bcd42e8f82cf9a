//! What producers need of a client library.

use crate::ClientError;
use model::history::Session;
use model::settings::ProducerSettings;
use rdkafka::consumer::ConsumerGroupMetadata;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// The producer of one session. It records the outcome of each send in the history, once.
pub(crate) trait Producer: Send {
    fn session(&self) -> Session;
    /// As the library uses them.
    fn settings(&self) -> &ProducerSettings;

    /// Sends these records, which are in the history. `value` is a reusable buffer.
    fn send(
        &self,
        task: &super::SessionTask,
        sends: &[super::ScheduledRecord],
        timestamp_ms: i64,
        value: &mut Vec<u8>,
    );
    /// Whether further sends have to wait.
    fn is_congested(&self) -> bool {
        false
    }
    /// Records outcomes for at most this time.
    fn poll(&self, wait: Duration);
    /// Waits a few seconds for the open sends.
    fn flush(&self);
    fn open_sends(&self) -> u64;
    /// Some send was not successful. Reset by its readers.
    fn has_failed_send(&self) -> &AtomicBool;
    /// Gives each open send an outcome without waiting for brokers. No send may follow.
    fn purge(&self);
    /// Why the producer is unusable, if it is.
    fn fatal_error(&self) -> Option<ClientError>;

    fn on_topic_recreated(&self, topic: &str);
    /// Whether it has state of a deleted topic that keeps it from writing to the new one.
    fn has_deleted_topic(&self) -> bool;
    /// Whether it accepts sends to so many partitions.
    fn knows_partitions(&self, topic: &str, count: u32) -> bool;

    fn init_transactions(&self) -> Result<(), ClientError>;
    fn begin_transaction(&self) -> Result<(), ClientError>;
    fn send_offsets(
        &self,
        member: &Membership,
        topic: &str,
        next: &BTreeMap<u32, i64>,
    ) -> Result<(), ClientError>;
    fn commit_transaction(&self) -> Result<(), ClientError>;
    fn abort_transaction(&self) -> Result<(), ClientError>;
    /// Whether its next sends may get the sequence numbers of aborted ones that are in a log. The
    /// broker would then acknowledge them as duplicates, without writing them.
    fn may_reuse_sequences(&self) -> bool {
        false
    }
}

/// Identifies a group member and its generation to a producer of the same library.
pub(crate) enum Membership {
    Librdkafka(Option<ConsumerGroupMetadata>),
    /// An instance in the producer's process.
    Driver(u32),
}
