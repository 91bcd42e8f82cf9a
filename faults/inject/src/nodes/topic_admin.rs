//! The plan's topic, as faults on it need it.

use model::admin::TopicSetting;
use std::io;

/// A partition as the cluster reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partition {
    /// -1: none.
    pub leader: i32,
    /// The preferred leader first.
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
}

/// All zero if the cluster has no topic ids.
pub type TopicId = [u8; 16];

/// The topic as one broker reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicMetadata {
    pub id: TopicId,
    pub partitions: Vec<Partition>,
}

/// No call waits for long. An error of a change means that it was refused. Without an error it may
/// still not have been made: the request may be without a response. Callers check the result and
/// repeat the request, which does no harm.
pub trait TopicAdmin {
    /// The topic's name.
    fn name(&self) -> &str;

    /// `None`: there is no broker with this name.
    fn broker_id(&self, node: &str) -> Option<i32>;

    /// The ids of all brokers, in ascending order.
    fn broker_ids(&self) -> Vec<i32>;

    /// No process of the broker runs: it responds to no client, and fetches the missed metadata
    /// before it does so again.
    fn is_dead(&self, broker: i32) -> bool;

    /// The current leader, replicas and ISR of one partition.
    ///
    /// # Errors
    /// The request fails, or the metadata lacks a partition.
    fn partition(&mut self, partition: u32) -> io::Result<Partition>;

    /// In the order of their numbers.
    ///
    /// # Errors
    /// The request fails, or the metadata lacks a partition.
    fn partitions(&mut self) -> io::Result<Vec<Partition>>;

    /// Requests a preferred leader election. One that is not needed is not an error.
    ///
    /// # Errors
    /// The election is refused.
    fn elect_preferred(&mut self, partition: u32) -> io::Result<()>;

    /// Requests an unclean leader election. One that is not needed is not an error.
    ///
    /// # Errors
    /// The election is refused.
    fn elect_unclean(&mut self, partition: u32) -> io::Result<()>;

    /// The leader's log start offset and high watermark.
    ///
    /// # Errors
    /// The partition has no running leader, or a request fails.
    fn offsets(&mut self, partition: u32) -> io::Result<(i64, i64)>;

    /// Has the leader read the record at this offset, and discards it.
    ///
    /// # Errors
    /// The partition has no running leader, or the request fails.
    fn fetch(&mut self, partition: u32, offset: i64) -> io::Result<()>;

    /// Deletes the records below an offset. Returns the low watermark: no live replica has records
    /// below it; `None`: not all of them have deleted the records yet, or there was no response.
    /// After an error the records may be deleted all the same: the leader may have lost its
    /// leadership before it responded.
    ///
    /// # Errors
    /// The partition has no running leader, or the leader responds with an error.
    fn delete_records(&mut self, partition: u32, before: i64) -> io::Result<Option<i64>>;

    /// Adds partitions until the topic has `total`.
    ///
    /// # Errors
    /// The request is refused. A topic that has so many partitions already is not an error.
    fn add_partitions(&mut self, total: u32) -> io::Result<()>;

    /// `None`: there is no setting with this name.
    ///
    /// # Errors
    /// The request fails.
    fn setting(&mut self, key: &str) -> io::Result<Option<TopicSetting>>;

    /// `None`: removes the topic's own value.
    ///
    /// # Errors
    /// The change is refused.
    fn change_setting(&mut self, key: &str, value: Option<&str>) -> io::Result<()>;

    /// Requests that the partition moves to these replicas, the preferred leader first (KIP-455).
    ///
    /// # Errors
    /// The reassignment is refused.
    fn reassign(&mut self, partition: u32, replicas: &[i32]) -> io::Result<()>;

    /// Returns whether a reassignment was in progress.
    ///
    /// # Errors
    /// The request is refused, or gets no response.
    fn cancel_reassignment(&mut self, partition: u32) -> io::Result<bool>;

    /// Whether the controller lists a reassignment of the partition as in progress.
    ///
    /// # Errors
    /// The request fails.
    fn is_reassigning(&mut self, partition: u32) -> io::Result<bool>;

    /// The topic according to this broker; `None`: the broker does not know it.
    ///
    /// # Errors
    /// The broker is not running, or the request fails.
    fn topic_on(&mut self, broker: i32) -> io::Result<Option<TopicMetadata>>;

    /// Deletes the topic with this id. Returns whether the deletion was acknowledged.
    ///
    /// # Errors
    /// The deletion is refused. An unknown id counts as deleted.
    fn delete(&mut self, id: TopicId) -> io::Result<bool>;

    /// Creates a topic with the same name and the original settings. An existing one is not an
    /// error.
    ///
    /// # Errors
    /// The creation is refused.
    fn create(&mut self, partitions: u32) -> io::Result<()>;
}
