//! The running clients of a workload: producers, readers and the members of a group.

use crate::Context;
use crate::group::{Group, Members};
use anyhow::{Context as _, Result};
use clients::driver::Capability;
use clients::group::slot::MemberSlot;
use clients::producer::{self, ProducerControl, RunningProducer};
use clients::reader::{self, RunningReader};
use clients::transaction::fencing::TransactionalId;
use model::cluster::Coordinated;
use model::history::TopicRef;
use std::collections::BTreeMap;

/// The clients of a started workload, and the controls for faults on them.
#[derive(Default)]
pub struct Load {
    producers: Vec<RunningProducer>,
    readers: Vec<(TopicRef, RunningReader)>,
    group: Option<Group>,
    pub controls: Controls,
    /// The group, the transactional ids and the share partitions whose coordinators are observed.
    pub coordinated: Vec<Coordinated>,
}

/// What faults on clients act on, by name: `p1` is the first producer, `m1` the member in the
/// first slot of the group.
#[derive(Clone, Default)]
pub struct Controls {
    pub producers: BTreeMap<String, ProducerControl>,
    pub slots: BTreeMap<String, MemberSlot>,
    pub ids: BTreeMap<String, TransactionalId>,
}

impl Load {
    /// Starts the plan's consumers as readers of all partitions, with a session for each topic.
    pub(crate) fn start_readers(&mut self, context: &Context) -> Result<()> {
        for number in 1..=context.settings.consumers {
            let name = format!("c{number}");
            let driver = context.driver(&name, Capability::Reader);
            for topic_ref in (0..context.settings.topics).map(TopicRef) {
                let mut task = context.reader(&name, topic_ref);
                task.driver.clone_from(&driver);
                context.place_in_rack(&mut task, number);
                let (sessions, topic) = (context.sessions.clone(), context.in_use(topic_ref));
                let reader = reader::start_live(task, sessions, topic, context.history.clone());
                self.readers.push((topic_ref, reader.context("cannot start a reader")?));
            }
        }
        Ok(())
    }

    /// Starts the plan's consumers as members of the run's group.
    pub(crate) fn start_group(&mut self, context: &Context, members: impl Members) -> Result<()> {
        let group = self.group.insert(Group::start(context, members)?);
        for slot in &group.slots {
            let name = format!("m{}", slot.number);
            self.controls.slots.insert(name.clone(), slot.member.clone());
            self.controls.ids.insert(name, slot.id.clone());
        }
        self.coordinated.push(Coordinated::Group(context.group.clone()));
        Ok(())
    }

    /// Starts the plan's producers, without transactions.
    pub(crate) fn start_producers(&mut self, context: &Context) -> Result<()> {
        for number in 1..=context.settings.producers {
            let task = context.producer(&format!("p{number}"), &context.settings.producer);
            let producer = producer::start(task, context.history.clone());
            self.add_producer(producer.context("cannot start a producer")?);
        }
        Ok(())
    }

    /// Faults name the producers in the order in which they are added.
    pub(crate) fn add_producer(&mut self, producer: RunningProducer) {
        self.controls
            .producers
            .insert(format!("p{}", self.producers.len() + 1), producer.control());
        self.producers.push(producer);
    }

    /// Drops the sends that were due during the warm-up.
    pub fn restart_schedule(&self) {
        self.producers.iter().for_each(RunningProducer::restart_schedule);
    }

    /// Halves the rate of every producer, and restarts its schedule.
    pub fn halve_rate(&self) {
        self.producers.iter().for_each(RunningProducer::halve_rate);
    }

    /// Call it when the history has the next phase: see [`RunningProducer::end_baseline`].
    pub fn end_baseline(&self) {
        self.producers.iter().for_each(RunningProducer::end_baseline);
    }

    /// Gives up the open sends, except those in transactions, instead of retrying them for
    /// `time.heal`. They are indeterminate.
    pub fn abandon_sends(&self) {
        self.producers.iter().for_each(|producer| producer.control().kill());
    }

    /// Stops sending. Responses to open sends are still processed until [`Load::finish_producers`].
    pub fn stop_producers(&self) {
        self.producers.iter().for_each(RunningProducer::stop);
    }

    /// Waits until every send has an outcome. Returns the number of sends that the producers were
    /// too slow for.
    ///
    /// # Errors
    /// A producer's thread has panicked.
    pub fn finish_producers(&mut self) -> Result<u64> {
        self.stop_producers();
        let mut dropped = 0;
        for producer in self.producers.drain(..) {
            dropped += producer.dropped();
            producer
                .join()
                .map_err(|_| anyhow::anyhow!("a producer thread panicked: a bug in highwater"))?;
        }
        Ok(dropped)
    }

    /// The positions of each reader, and of the group.
    pub(crate) fn positions(&self) -> Vec<BTreeMap<u32, i64>> {
        let readers = self.readers.iter().map(|(_, reader)| reader.positions());
        readers.chain([self.group_positions()]).collect()
    }

    /// The group's position in each partition; empty without a group.
    pub(crate) fn group_positions(&self) -> BTreeMap<u32, i64> {
        self.group.as_ref().map(Group::positions).unwrap_or_default()
    }

    /// Whether a reader has not reached the end of a partition in `ends`, or the group has made no
    /// progress since the positions `earlier`. The group processes its records, and may be far
    /// behind.
    pub(crate) fn is_behind(
        &self,
        context: &Context,
        topic: TopicRef,
        ends: &BTreeMap<u32, i64>,
        earlier: &BTreeMap<u32, i64>,
    ) -> bool {
        let at = |positions: &BTreeMap<u32, i64>, partition: &u32| {
            positions.get(partition).copied().unwrap_or(0)
        };
        let reads = |(topic_ref, reader): &(TopicRef, RunningReader)| {
            let positions = reader.positions();
            *topic_ref == topic
                && ends.iter().any(|(partition, end)| at(&positions, partition) < *end)
        };
        let group = self.group_positions();
        let makes_no_progress = |(partition, end): (&u32, &i64)| {
            // Members number the partitions of all topics consecutively.
            let partition = &(topic.0 * context.topic.partitions() + partition);
            at(&group, partition) < *end && at(&group, partition) <= at(earlier, partition)
        };
        self.readers.iter().any(reads) || self.group.is_some() && ends.iter().any(makes_no_progress)
    }

    /// The present members stay in their group.
    ///
    /// # Errors
    /// The thread that replaces members has panicked.
    pub fn stop_replacing_members(&mut self) -> Result<()> {
        self.group.as_mut().map_or(Ok(()), Group::stop_replacing)
    }

    /// Ends the group's members and the live readers, and records the group's committed offsets.
    ///
    /// # Errors
    /// One of their threads has panicked.
    pub fn finish_readers(&mut self) -> Result<()> {
        if let Some(group) = &mut self.group {
            group.finish()?;
        }
        self.readers.iter().for_each(|(_, reader)| reader.stop());
        for (_, reader) in self.readers.drain(..) {
            reader
                .join()
                .map_err(|_| anyhow::anyhow!("a reader thread panicked: a bug in highwater"))?;
        }
        Ok(())
    }
}
