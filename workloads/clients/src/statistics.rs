//! Reads librdkafka's statistics. Their format is in its `STATISTICS.md`.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

#[derive(Deserialize)]
struct Statistics<P> {
    topics: BTreeMap<String, Topic<P>>,
}

#[derive(Deserialize)]
struct Topic<P> {
    partitions: BTreeMap<i32, P>,
}

/// The fields `P` of each partition of each topic; none if the statistics cannot be parsed.
pub(crate) fn partitions<P: DeserializeOwned>(json: &[u8]) -> impl Iterator<Item = P> {
    let statistics = serde_json::from_slice::<Statistics<P>>(json).into_iter();
    let topics = statistics.flat_map(|statistics| statistics.topics.into_values());
    topics.flat_map(|topic| topic.partitions.into_values())
}
