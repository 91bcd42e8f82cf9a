//! A topic that is deleted and recreated with the same name.
//!
//! It is recreated once no broker that responds lists the deleted topic any more. In effect: every
//! live broker lists the new topic id with all partitions led and in sync, so that no request can
//! reach the deleted topic. Missing steps are requested again until then, also after the fault was
//! healed, because the workload needs the topic.

use super::{Change, PermanentChange};
use crate::mechanism::numbers;
use crate::nodes::topic_admin::{Partition, TopicAdmin, TopicId, TopicMetadata};
use crate::probe::ProbeResult;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use model::evidence;
use model::evidence::EvidenceItem;
use std::collections::BTreeSet;
use std::io;

#[derive(Debug)]
pub(super) struct Recreation {
    former: TopicId,
    partitions: u32,
    /// The deletion was acknowledged.
    deleted: bool,
    /// The new topic, once every live broker knows it.
    new_id: Option<TopicId>,
}

impl Recreation {
    pub fn prepare(admin: &mut dyn TopicAdmin) -> io::Result<Recreation> {
        let mut last = io::Error::other("no broker knows the topic");
        for broker in admin.broker_ids() {
            match admin.topic_on(broker) {
                Ok(Some(TopicMetadata { id, .. })) if id == TopicId::default() => {
                    return Err(io::Error::other(
                        "this cluster has no topic ids, which are needed to tell the new topic \
                         from the deleted one",
                    ));
                }
                Ok(Some(TopicMetadata { id, partitions })) => {
                    let partitions = partitions.len() as u32;
                    return Ok(Recreation { former: id, partitions, deleted: false, new_id: None });
                }
                Ok(None) => {}
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Does the next missing step, and checks whether every live broker has the new topic.
    fn advance(&mut self, admin: &mut dyn TopicAdmin) -> ProbeResult {
        let (dead, alive): (Vec<i32>, Vec<i32>) =
            admin.broker_ids().into_iter().partition(|broker| admin.is_dead(*broker));
        let mut known = Vec::new();
        let mut no_answer = None;
        for broker in alive {
            match admin.topic_on(broker) {
                Ok(topic) => known.push((broker, topic)),
                Err(error) => no_answer = Some(format!("broker {broker} does not answer: {error}")),
            }
        }
        self.request_missing(&known, admin)?;
        match no_answer {
            Some(error) => Err(error),
            None => self.expect_recreated(&known, &dead),
        }
    }

    /// Requests the deletion or the creation that the brokers' responses show to be missing; an
    /// error says which one.
    fn request_missing(
        &mut self,
        known: &[(i32, Option<TopicMetadata>)],
        admin: &mut dyn TopicAdmin,
    ) -> Result<(), String> {
        let of_former = |(_, topic): &&(i32, Option<TopicMetadata>)| {
            topic.as_ref().is_some_and(|topic| topic.id == self.former)
        };
        let behind: Vec<i32> = known.iter().filter(of_former).map(|(broker, _)| *broker).collect();
        if !behind.is_empty() {
            if !self.deleted {
                self.request(admin).map_err(|error| error.to_string())?;
            }
            return Err(format!("broker {} still knows the deleted topic", numbers(&behind)));
        }
        if !known.is_empty() && known.iter().all(|(_, topic)| topic.is_none()) {
            admin.create(self.partitions).map_err(|error| error.to_string())?;
            return Err("no broker knows the new topic yet".to_string());
        }
        Ok(())
    }

    /// An error unless all of these brokers know the same new topic with all its partitions.
    fn expect_recreated(
        &mut self,
        known: &[(i32, Option<TopicMetadata>)],
        dead: &[i32],
    ) -> ProbeResult {
        let mut ids = BTreeSet::new();
        for (broker, topic) in known {
            let topic = topic.as_ref();
            let topic =
                topic.ok_or_else(|| format!("broker {broker} does not know the new topic"))?;
            self.expect_complete(topic, dead).map_err(|why| format!("on broker {broker} {why}"))?;
            ids.insert(topic.id);
        }
        match Vec::from_iter(ids).as_slice() {
            [id] => {
                self.new_id = Some(*id);
                Ok(vec![evidence!(
                    "topic_recreated",
                    "every live broker knows the topic as {topic_id} (before: {former}); \
                     dead brokers: {dead_brokers}",
                    topic_id = kafka_id(id),
                    former = kafka_id(&self.former),
                    dead_brokers = numbers(dead),
                )])
            }
            [] => Err("no broker runs".to_string()),
            _ => Err("brokers list different ids for it".to_string()),
        }
    }

    /// An error unless every partition exists, has a leader, and has all replicas on live brokers
    /// in sync.
    fn expect_complete(&self, topic: &TopicMetadata, dead: &[i32]) -> Result<(), String> {
        if topic.partitions.len() != self.partitions as usize {
            let (count, all) = (topic.partitions.len(), self.partitions);
            return Err(format!("the new topic has {count} of {all} partitions"));
        }
        let is_incomplete = |partition: &&Partition| {
            let is_in_sync_or_dead = |id: &i32| partition.isr.contains(id) || dead.contains(id);
            partition.leader < 0 || !partition.replicas.iter().all(is_in_sync_or_dead)
        };
        match topic.partitions.iter().find(is_incomplete) {
            None => Ok(()),
            Some(one) => {
                let (leader, isr) = (one.leader, numbers(&one.isr));
                Err(format!("a partition of the new topic has leader {leader}, ISR {isr}"))
            }
        }
    }
}

impl Change for Recreation {
    /// Requests the deletion. The probe requests the creation once the topic is deleted.
    fn request(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<()> {
        self.deleted = admin.delete(self.former)?;
        Ok(())
    }

    fn is_atomic(&self) -> bool {
        true
    }

    fn probe_effect(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        self.advance(admin).map_err(io::Error::other)
    }

    fn probe_cleared(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        self.probe_effect(admin)
    }

    fn permanent_change(&self) -> Option<PermanentChange> {
        Some(PermanentChange::Recreated { new_id: self.new_id })
    }
}

/// An id as Kafka's tools print it (`Uuid.toString`): URL-safe base64 without padding.
fn kafka_id(id: &TopicId) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(id)
}
