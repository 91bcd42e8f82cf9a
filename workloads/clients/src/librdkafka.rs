//! What all clients need of librdkafka beyond its API: its events, its statistics, and the
//! detection of its own failures.

pub(crate) mod commit;
pub(crate) mod event_queue;
pub(crate) mod offset_fetch;
pub(crate) mod statistics;
pub(crate) mod watchdog;

use rdkafka::error::KafkaResult;
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use std::collections::BTreeMap;

/// Offsets by partition as the library's list. `None`: the start of the log.
pub(crate) fn offset_list<O: Copy + Into<Option<i64>>>(
    topic: &str,
    offsets: &BTreeMap<u32, O>,
) -> KafkaResult<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    for (&partition, &offset) in offsets {
        let offset = offset.into().map_or(Offset::Beginning, Offset::Offset);
        list.add_partition_offset(topic, partition as i32, offset)?;
    }
    Ok(list)
}
