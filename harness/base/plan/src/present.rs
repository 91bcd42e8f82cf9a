//! The present settings of an application: those of its topic, its producer and its consumer.
//!
//! A plan names their [`Sources`]. The caller reads them, and loads the plan again with
//! [`Present`]. The application's settings override the plan file. `--set` and the axes of a matrix
//! override both.

use crate::Client;
use model::settings::{Acks, GroupProtocol, Isolation};
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;

/// Values by the names of their properties.
pub type Properties = BTreeMap<String, String>;

/// The section `[application]` of a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Application")]
pub struct Sources {
    /// An existing topic, whose settings and replica placement replace all keys of `[topic]` except
    /// `name`. `--like` sets it.
    pub topic: Option<String>,
    /// A file with the properties of producers. It replaces `acks`, `idempotence`, `retries`,
    /// `in_flight` and `properties` of `[workload]`. `--producer-config` sets it.
    pub producer_config: Option<String>,
    /// A file with the properties of consumers. It replaces `commits` and `group_protocol` of
    /// `[workload]`. `--consumer-config` sets it.
    pub consumer_config: Option<String>,
}

impl Sources {
    /// Whether the plan takes no setting from an application.
    pub fn is_empty(&self) -> bool {
        *self == Sources::default()
    }
}

/// The settings that were read from the [`Sources`]. A part is `None` if it has no source.
#[derive(Clone, Debug, Default)]
pub struct Present {
    pub topic: Option<PresentTopic>,
    pub producer: Option<PresentProducer>,
    pub consumer: Option<PresentConsumer>,
    /// The settings that no plan tests, each with the reason.
    pub not_checked: Vec<String>,
    /// By the standard name of a property, the alias that the application's files use for it.
    pub user_names: BTreeMap<String, String>,
    /// The settings for the other clients of a matrix, whose defaults differ.
    pub by_client: BTreeMap<String, Present>,
}

impl Present {
    /// The settings that apply with this client.
    pub(crate) fn for_client(&self, client: &Client) -> &Present {
        self.by_client.get(&client.to_string()).unwrap_or(self)
    }
}

/// A property that a driver gets as the application's file has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NativeProperty {
    pub name: String,
    pub value: String,
    /// Its equivalents by librdkafka's names, each with its value if librdkafka has one.
    pub translated: Vec<(String, Option<String>)>,
}

/// An existing topic as its cluster reports it.
#[derive(Clone, Debug)]
pub struct PresentTopic {
    pub name: String,
    /// The brokers of each partition. All lists have the same length.
    pub replicas: Vec<Vec<i32>>,
    /// The settings that the topic does not inherit from the cluster.
    pub own: Properties,
    /// All settings that are in effect: its own and the inherited ones.
    pub effective: Properties,
}

impl PresentTopic {
    /// The number of replicas of its first partition; 0 without partitions.
    pub fn replication_factor(&self) -> u16 {
        self.replicas.first().map_or(0, |brokers| brokers.len() as u16)
    }
}

/// The settings of an application's producer, with the defaults of its library filled in.
#[derive(Clone, Debug)]
pub struct PresentProducer {
    pub acks: Acks,
    pub idempotence: bool,
    /// It is idempotent whenever `acks` and `retries` allow that.
    pub prefers_idempotence: bool,
    pub retries: u32,
    pub in_flight: u32,
    pub is_transactional: bool,
    pub native: Vec<NativeProperty>,
    /// Its other properties, by librdkafka's names.
    pub properties: Properties,
}

/// The settings of an application's consumer, with the defaults of its library filled in.
#[derive(Clone, Debug)]
pub struct PresentConsumer {
    pub auto_commit: bool,
    pub isolation: Isolation,
    pub group_protocol: GroupProtocol,
    pub native: Vec<NativeProperty>,
    /// Its other properties, by librdkafka's names.
    pub properties: Properties,
}

/// The settings of an application that no key of a plan can express.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Application {
    pub sources: Sources,
    /// The plan has an application, and neither `--set` nor an axis has changed its settings.
    pub is_unchanged: bool,
    /// The properties of the load's consumers, by librdkafka's names; not used for the final reads.
    pub consumer_properties: Properties,
    /// The properties that a driver's producers get, by the names of its library.
    pub native_producer_properties: Properties,
    pub native_consumer_properties: Properties,
    /// The isolation level of the consumers. `None`: that of the workload.
    pub isolation: Option<Isolation>,
    /// In what the run differs from the application, each with the reason.
    pub not_checked: Vec<String>,
    /// By the standard name of a property, the alias that the application's files use for it.
    pub user_names: BTreeMap<String, String>,
}
