//! The nodes' metrics over time. Each [`Scrape`] is one line of `metrics.jsonl`.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The series that reports and alerts use: Apache Kafka's MBeans, named by the JMX exporter's
/// default rules.
pub mod name {
    /// The number of partitions that the broker leads, and whose ISR lacks a replica.
    pub const UNDER_REPLICATED: &str = "kafka_server_replicamanager_underreplicatedpartitions";
    /// A counter: how often the broker has shrunk an ISR since it started.
    pub const ISR_SHRINKS: &str = "kafka_server_replicamanager_isrshrinks_total";
    /// The most records by which one of the broker's follower replicas is behind its leader.
    pub const LAG_MAX: &str = "kafka_server_replicafetchermanager_maxlag{clientId=\"Replica\"}";
    /// The number of partitions without a leader, as a controller counts them.
    pub const OFFLINE: &str = "kafka_controller_kafkacontroller_offlinepartitionscount";
    /// 1 on the active controller, and 0 on all others.
    pub const ACTIVE_CONTROLLERS: &str = "kafka_controller_kafkacontroller_activecontrollercount";
}

/// One request to one node's metrics endpoint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Scrape {
    /// When the request was sent.
    pub at_ms: u64,
    pub node: String,
    /// Until the response was complete, or the request timed out.
    pub took_ms: u64,
    #[serde(flatten)]
    pub result: ScrapeResult,
}

/// What a metrics endpoint returned.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ScrapeResult {
    /// By series: its name and labels as in the response.
    Values(BTreeMap<String, f64>),
    /// Why there are no values.
    Error(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scrape_is_read_back_as_written() {
        let values = BTreeMap::from([(name::LAG_MAX.to_string(), 3.0)]);
        let error = "no answer within 900 ms".to_string();
        for result in [ScrapeResult::Values(values), ScrapeResult::Error(error)] {
            let scrape = Scrape { at_ms: 1, node: "n1".into(), took_ms: 2, result };
            let line = serde_json::to_string(&scrape).expect("it is written");
            assert_eq!(
                serde_json::from_str::<Scrape>(&line).expect("it is read"),
                scrape,
                "{line}"
            );
        }
    }
}
