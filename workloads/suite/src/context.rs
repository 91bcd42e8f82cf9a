//! What all clients of a run share, and the configuration of each kind of client.

use crate::Settings;
use clients::connection::Connection;
use clients::driver::{Capability, Driver};
use clients::group::member::MemberTask;
use clients::group::slot::MemberSlot;
use clients::producer::{ProducerTask, SessionTask, Sessions};
use clients::profile::{self, ProducerChoice};
use clients::reader::ReaderTask;
use clients::{History, TopicInUse};
use generator::open_loop::{OpenLoop, Rate};
use generator::sizes::Sizes;
use generator::stamp::Filler;
use model::history::{TOPIC, TopicRef};
use model::random::Random;
use model::settings::{Commits, TopicSettings};
use std::num::NonZeroU16;
use std::sync::Arc;

/// A topic of the run, with the settings in force.
#[derive(Clone)]
pub struct CreatedTopic {
    pub name: String,
    pub id: [u8; 16],
    pub created_wall_ms: i64,
    pub settings: TopicSettings,
}

/// The settings, topics, connection and history that the clients of a run share.
#[derive(Clone)]
pub struct Context {
    pub settings: Settings,
    /// The number of the run, which is part of every record.
    pub run: u64,
    pub seed: u64,
    /// The id of the run's group, and the beginning of its transactional ids.
    pub group: String,
    pub connection: Connection,
    pub history: Arc<dyn History>,
    pub sessions: Arc<Sessions>,
    pub filler: Arc<Filler>,
    /// The workload's topics as they were created. Those of the producers come first.
    pub topics: Vec<CreatedTopic>,
    /// The present state of the first topic. A fault may add partitions or re-create it.
    pub topic: Arc<TopicInUse>,
}

impl Context {
    /// The topics with their present numbers.
    pub fn current_topics(&self) -> impl Iterator<Item = (TopicRef, &CreatedTopic)> {
        std::iter::once(self.topic.current().topic).chain((1..).map(TopicRef)).zip(&self.topics)
    }

    /// The topics that the producers write to.
    pub fn loaded_topics(&self) -> &[CreatedTopic] {
        &self.topics[..self.settings.topics as usize]
    }

    /// The present state of a topic. Faults change only the first one.
    pub(crate) fn in_use(&self, topic: TopicRef) -> Arc<TopicInUse> {
        match topic {
            TOPIC => self.topic.clone(),
            _ => Arc::new(TopicInUse::new(topic, self.topic.partitions())),
        }
    }

    fn further_topics(&self) -> Vec<String> {
        self.loaded_topics()[1..].iter().map(|topic| topic.name.clone()).collect()
    }

    pub(crate) fn transactional_id(&self, client: &str) -> String {
        format!("{}-{client}", self.group)
    }

    /// A new driver process for a client that needs this capability. `None`: it uses librdkafka.
    pub(crate) fn driver(&self, client: &str, capability: Capability) -> Option<Arc<Driver>> {
        let drivers = self.settings.drivers.as_ref().filter(|drivers| drivers.has(capability))?;
        Some(drivers.client(client, &self.connection, &self.history))
    }

    /// A producer with its share of the rate.
    pub(crate) fn producer(&self, name: &str, choice: &ProducerChoice) -> ProducerTask {
        let (settings, topic) = (&self.settings, &self.topics[0]);
        let per_second = settings.rate_per_s.unwrap_or(0) as f64 / f64::from(settings.producers);
        let rate = Rate { per_second, burst_max: 500 };
        let random = Random::new(self.seed, &format!("load/{name}"));
        let now_ns = self.history.now().mono_ns;
        let schedule = OpenLoop::new(TOPIC, topic.settings.partitions, rate, now_ns, random)
            .with_topics(settings.topics)
            .with_bursts(settings.bursts);
        let session = SessionTask {
            driver: self.driver(name, Capability::Producer),
            ..self.session(name, topic, choice)
        };
        ProducerTask { session, schedule, topic: self.topic.clone() }
    }

    /// The sessions of a producer that writes to this topic.
    pub(crate) fn session(
        &self,
        name: &str,
        topic: &CreatedTopic,
        choice: &ProducerChoice,
    ) -> SessionTask {
        let mut settings = profile::producer(self.settings.profile, name, choice);
        settings.sends_per_key = sends_per_key(&self.topics[0].settings, self.settings.topics);
        settings.record_bytes = stored_bytes(self.settings.record_bytes, self.settings.compresses);
        SessionTask {
            name: name.to_string(),
            settings,
            run: self.run,
            connection: self.connection.clone(),
            driver: None,
            topic: topic.name.clone(),
            further_topics: self.further_topics(),
            record_bytes: self.settings.record_bytes,
            has_headers: false,
            filler: self.filler.clone(),
            sessions: self.sessions.clone(),
            drain_max: self.settings.drain_max,
        }
    }

    /// A reader of the load for this topic, with a new session.
    pub(crate) fn reader(&self, name: &str, topic: TopicRef) -> ReaderTask {
        let settings = self.settings.live_reader(name);
        ReaderTask { settings, ..self.reader_of(name, topic, &self.topics[topic.0 as usize]) }
    }

    pub(crate) fn reader_of(
        &self,
        name: &str,
        topic_ref: TopicRef,
        topic: &CreatedTopic,
    ) -> ReaderTask {
        ReaderTask {
            name: name.to_string(),
            settings: self.settings.reader(name),
            run: self.run,
            connection: self.connection.clone(),
            driver: None,
            topic: topic.name.clone(),
            topic_ref,
            further_topics: Vec::new(),
            partitions: self.topic.partitions(),
            create_time: topic.settings.message_timestamp_type == "CreateTime",
            session: self.sessions.open(),
        }
    }

    /// A member of the run's consumer group, with a new session.
    pub(crate) fn member(&self, name: &str, slot: MemberSlot, commits: Commits) -> MemberTask {
        let settings = self.settings.member(name, &self.group, commits);
        let reader = ReaderTask {
            settings,
            further_topics: self.further_topics(),
            ..self.reader(name, TOPIC)
        };
        MemberTask { reader, group: self.group.clone(), commits, slot }
    }

    /// Places the consumer with this number, from 1 on, in its rack, if the plan has racks for
    /// them.
    pub(crate) fn place_in_rack(&self, task: &mut ReaderTask, number: u32) {
        let rack = self.settings.consumer_racks.iter().cycle().nth(number as usize - 1);
        task.settings.properties.extend(rack.map(|rack| (profile::RACK.to_owned(), rack.clone())));
    }
}

/// A compacted topic requires keys. Each is written about four times to a partition, and then never
/// again: compaction removes most records, and must keep the others for ever.
fn sends_per_key(topic: &TopicSettings, topics: u32) -> Option<NonZeroU16> {
    NonZeroU16::new(4 * (topics * topic.partitions).min(64) as u16).filter(|_| topic.is_compacted())
}

/// The size of every value in the log, if it is known. With a size that is too large,
/// `retention.bytes` would excuse records that were removed too early.
fn stored_bytes(sizes: Sizes, compresses: bool) -> Option<u64> {
    (sizes.least == sizes.most && !compresses).then_some(sizes.most as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mixed_and_compressed_records_have_no_size_for_retention() {
        assert_eq!(stored_bytes(Sizes::exactly(100), false), Some(100));
        assert_eq!(stored_bytes(Sizes::exactly(100), true), None);
        assert_eq!(stored_bytes(Sizes { least: 64, most: 100 }, false), None);
    }
}
