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

    fn broker_id(&self, node: &str) -> Option<i32>;

    fn broker_ids(&self) -> Vec<i32>;

    /// No process of the broker runs: it responds to no client, and fetches the missed metadata
    /// before it does so again.
    fn is_dead(&self, broker: i32) -> bool;

    fn partition(&mut self, partition: u32) -> io::Result<Partition>;

    /// In the order of their numbers.
    fn partitions(&mut self) -> io::Result<Vec<Partition>>;

    /// Requests a preferred leader election. One that is not needed is not an error.
    fn elect_preferred(&mut self, partition: u32) -> io::Result<()>;

    /// Requests an unclean leader election. One that is not needed is not an error.
    fn elect_unclean(&mut self, partition: u32) -> io::Result<()>;

    /// The leader's log start offset and high watermark.
    fn offsets(&mut self, partition: u32) -> io::Result<(i64, i64)>;

    /// Has the leader read the record at this offset, and discards it.
    fn fetch(&mut self, partition: u32, offset: i64) -> io::Result<()>;

    /// Deletes the records below an offset. Returns the low watermark: no live replica has records
    /// below it; `None`: not all of them have deleted the records yet, or there was no response.
    /// After an error the records may be deleted all the same: the leader may have lost its
    /// leadership before it responded.
    fn delete_records(&mut self, partition: u32, before: i64) -> io::Result<Option<i64>>;

    /// Adds partitions until the topic has `total`.
    fn add_partitions(&mut self, total: u32) -> io::Result<()>;

    /// `None`: there is no setting with this name.
    fn setting(&mut self, key: &str) -> io::Result<Option<TopicSetting>>;

    /// `None`: removes the topic's own value.
    fn change_setting(&mut self, key: &str, value: Option<&str>) -> io::Result<()>;

    fn reassign(&mut self, partition: u32, replicas: &[i32]) -> io::Result<()>;

    /// Returns whether a reassignment was in progress.
    fn cancel_reassignment(&mut self, partition: u32) -> io::Result<bool>;

    fn is_reassigning(&mut self, partition: u32) -> io::Result<bool>;

    /// The topic according to this broker; `None`: the broker does not know it.
    fn topic_on(&mut self, broker: i32) -> io::Result<Option<TopicMetadata>>;

    /// Deletes the topic with this id. Returns whether the deletion was acknowledged; an error if
    /// it was refused.
    fn delete(&mut self, id: TopicId) -> io::Result<bool>;

    /// Creates a topic with the same name and the original settings. An existing one is not an
    /// error.
    fn create(&mut self, partitions: u32) -> io::Result<()>;
}
