//! The topics of a consumer. It numbers their partitions consecutively: with three partitions in
//! each topic, number 4 is partition 1 of the second one. With one topic, the numbers are Kafka's.

use super::ReaderTask;
use model::history::{LogRef, TopicRef};

impl ReaderTask {
    pub(crate) fn topics(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.topic).chain(&self.further_topics).map(String::as_str)
    }

    /// The number of a partition; `None`: the consumer does not read it.
    pub(crate) fn number_of(&self, topic: &str, partition: impl TryInto<u32>) -> Option<u32> {
        let partition = partition.try_into().ok().filter(|number| *number < self.partitions)?;
        Some(self.topics().position(|name| name == topic)? as u32 * self.partitions + partition)
    }

    /// The topic and the partition with this number.
    pub(crate) fn partition(&self, number: u32) -> (&str, i32) {
        let (at, partition) = self.split(number);
        (self.topics().nth(at as usize).unwrap_or(&self.topic), partition as i32)
    }

    pub(crate) fn log(&self, number: u32) -> LogRef {
        let (at, partition) = self.split(number);
        LogRef { topic: TopicRef(self.topic_ref.0 + at), partition }
    }

    fn split(&self, number: u32) -> (u32, u32) {
        let at = (number / self.partitions).min(self.further_topics.len() as u32);
        (at, number - at * self.partitions)
    }
}
