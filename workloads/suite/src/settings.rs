//! What a plan sets for its workload. The keys are documented in docs/reference/plan.md.

use clients::driver::Drivers;
use clients::profile::{self, ProducerChoice, Profile};
use generator::open_loop::Bursts;
use generator::sizes::Sizes;
use generator::stamp::Filler;
use model::settings::{Commits, ConsumerSettings, GroupProtocol, GroupSettings, Isolation};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The plan's settings for the clients, and their time limits.
#[derive(Clone)]
pub struct Settings {
    pub profile: Profile,
    /// The beginning of all names that the run uses on the cluster.
    pub prefix: String,
    /// The names of the topic settings that the plan sets.
    pub topic_keys: Vec<String>,
    pub kafka_home: Option<String>,
    /// The client library of the load; `None`: librdkafka. The final reads always use librdkafka.
    pub drivers: Option<Arc<Drivers>>,

    pub producers: u32,
    pub producer: ProducerChoice,
    /// Records a second of all producers together; `None`: as many as possible.
    pub rate_per_s: Option<u64>,
    pub bursts: Option<Bursts>,
    pub record_bytes: Sizes,
    /// How many topics each producer writes to.
    pub topics: u32,
    /// The producers compress their batches.
    pub compresses: bool,
    pub transaction_records_max: u64,
    /// The share of transactions that are aborted deliberately, in thousandths.
    pub aborts_per_mille: u64,

    pub consumers: u32,
    pub consumer_racks: Vec<String>,
    pub isolation: Isolation,
    pub commits: Commits,
    pub group_protocol: GroupProtocol,
    /// Of the consumers of the load, by librdkafka's names. The final reads do not get them.
    pub consumer_properties: BTreeMap<String, String>,
    /// Properties of group members, by Kafka's names.
    pub member_properties: BTreeMap<String, String>,
    /// How often a member is replaced, or a transactional producer fenced; `None`: never.
    pub churn: Option<Duration>,

    /// The time limit of each step before the load.
    pub setup_max: Duration,
    /// How long a stopped producer waits for the outcomes of its open sends.
    pub drain_max: Duration,
    /// The time for the recovery after healing. A consumer without progress for so long is stuck.
    pub settle_max: Duration,
    /// The time limit of catching up, and that of the final reads.
    pub read_max: Duration,
}

impl Settings {
    /// What follows the stamp in each record.
    pub fn filler(&self, seed: u64) -> Filler {
        match self.compresses {
            true => Filler::compressible(seed, self.record_bytes.most),
            false => Filler::new(seed, self.record_bytes.most),
        }
    }

    /// The configuration of a reader of assigned partitions.
    pub fn reader(&self, name: &str) -> ConsumerSettings {
        // Readers join no group, but librdkafka looks up the coordinator of one, which needs
        // rights.
        let group = ("group.id".to_string(), format!("{}highwater-readers", self.prefix));
        profile::reader(self.profile, name, self.isolation, &BTreeMap::from([group]))
    }

    /// The same for a reader that is part of the load.
    pub fn live_reader(&self, name: &str) -> ConsumerSettings {
        let mut settings = self.reader(name);
        settings.properties.extend(self.consumer_properties.clone());
        settings
    }

    /// The configuration of a member of this consumer group.
    pub(crate) fn member(&self, name: &str, group: &str, commits: Commits) -> ConsumerSettings {
        let mut properties = self.consumer_properties.clone();
        properties.extend(self.member_properties.clone());
        let group = (GroupSettings { name: group.to_owned(), commits }, self.group_protocol);
        profile::member(self.profile, name, self.isolation, group, &properties)
    }
}
