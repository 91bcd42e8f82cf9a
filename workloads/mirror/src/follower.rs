//! Follows the sources, the copies and the checkpoints of one cluster during the run.
//!
//! Guarantees: a record is in the history before any group commits a position after it. Topics and
//! partitions are read from their start as soon as they exist.

use crate::catalogue::Reads;
use crate::checkpoint::Checkpoint;
use crate::observed::{Channel, Existing};
use crate::sites::Sites;
use admin::{OffsetSpec, log_bounds};
use clients::raw_consumer::{Offsets, RawConsumer, Record};
use mirror_checker::history::{Event, Pass, Site};
use model::settings::Isolation;
use running_time::Instant;
use running_time::background::Background;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const METADATA_INTERVAL: Duration = Duration::from_millis(500);
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// Records of this time become one event. It is the resolution of the measured lag.
const BETWEEN_POLLS: Duration = Duration::from_millis(20);
const POSITIONS_INTERVAL: Duration = Duration::from_millis(250);

pub fn start(sites: &Arc<Sites>, site: Site) -> [Background; 2] {
    // Earlier checkpoints are those of other groups, and there may be gigabytes of them.
    let positions = ends_of_checkpoints(sites, site).unwrap_or_default();
    sites.observed().positions[site as usize].clone_from(&positions);
    let mut follower = Follower {
        sites: sites.clone(),
        site,
        consumer: None,
        topics: BTreeMap::new(),
        positions,
        positions_at: Instant::now(),
    };
    let reader = Background::repeat("mirror reader", BETWEEN_POLLS, move || follower.step());
    [watch_metadata(sites.clone(), site), reader]
}

/// `None`: the cluster did not respond.
pub fn ends_of_checkpoints(sites: &Sites, site: Site) -> Option<Offsets> {
    let (mut admin, mut ends) = (sites.get(site).admin(), Offsets::new());
    for topic in sites.checkpoint_topics(site) {
        let found = log_bounds::all_partitions(&mut admin, &topic, OffsetSpec::LastStable).ok()?;
        ends.extend(found.into_iter().map(|(number, end)| ((topic.clone(), number), end)));
    }
    Some(ends)
}

/// A broker may have old metadata, so topics and partitions never disappear, and no id returns.
fn watch_metadata(sites: Arc<Sites>, site: Site) -> Background {
    let mut names = sites.checkpoint_topics(site);
    names.extend(sites.catalogue.on(site).map(|topic| topic.name.clone()));
    let (mut admin, mut ids) = (sites.get(site).polling_admin(), BTreeSet::new());
    Background::repeat("mirror topics", METADATA_INTERVAL, move || {
        let names = Vec::from_iter(names.iter().map(String::as_str));
        for topic in admin.cluster(Some(&names)).into_iter().flat_map(|cluster| cluster.topics) {
            let now =
                Existing { id: *topic.id.as_bytes(), partitions: topic.partitions.len() as u32 };
            let mut observed = sites.observed();
            let known = observed.topics[site as usize].entry(topic.name).or_insert(now);
            if ids.insert(now.id) || (now.id == known.id && now.partitions > known.partitions) {
                *known = now;
            }
        }
    })
}

struct Follower {
    sites: Arc<Sites>,
    site: Site,
    consumer: Option<RawConsumer>,
    /// What the consumer reads.
    topics: BTreeMap<String, Existing>,
    /// Where its successor begins.
    positions: Offsets,
    positions_at: Instant,
}

impl Follower {
    fn step(&mut self) {
        let topics = self.sites.observed().topics[self.site as usize].clone();
        if topics != self.topics || self.consumer.as_ref().is_some_and(RawConsumer::is_dead) {
            self.forget_recreated(&topics);
            self.topics = topics;
            self.replace_consumer();
        }
        let Some(mut consumer) = self.consumer.take() else { return };
        self.record(consumer.poll(POLL_TIMEOUT));
        if self.positions_at.elapsed() >= POSITIONS_INTERVAL {
            self.positions_at = Instant::now();
            let (positions, mut observed) = (consumer.positions(), self.sites.observed());
            for (log, position) in self.sites.catalogue.by_log(self.site, &positions) {
                observed.logs.entry(log).or_default().position = position;
            }
            observed.positions[self.site as usize].extend(positions);
        }
        if let Some(error) = consumer.take_error() {
            self.sites.observed().read_errors[self.site as usize] = Some(error.to_string());
        }
        self.consumer = Some(consumer);
    }

    fn forget_recreated(&mut self, now: &BTreeMap<String, Existing>) {
        for (name, _) in self.topics.iter().filter(|(name, former)| now[*name].id != former.id) {
            self.positions.retain(|(topic, _), _| topic != name);
            if let Some(topic) = self.sites.catalogue.named(self.site, name) {
                self.sites.record(Event::Recreated { topic: topic.number });
                self.sites.observed().logs.retain(|log, _| log.topic != topic.number);
            }
        }
    }

    fn replace_consumer(&mut self) {
        let partitions = self.topics.iter().flat_map(|(name, topic)| {
            (0..topic.partitions).map(|partition| (name.clone(), partition))
        });
        let from = partitions
            .map(|partition| (partition.clone(), self.positions.get(&partition).copied()))
            .collect();
        let Follower { sites, site, .. } = self;
        let opened = sites.get(*site).reader(Isolation::ReadCommitted, &from);
        let fail = |error| sites.recorder.fail(format!("cannot read cluster {site}: {error}"));
        self.consumer = opened.map_err(fail).ok();
    }

    fn record(&mut self, records: Vec<Record>) {
        let mut reads = Reads::new();
        for record in records {
            match self.sites.catalogue.named(self.site, &record.topic) {
                Some(_) => self.sites.catalogue.classify(self.site, &record, &mut reads),
                None => _ = self.record_checkpoint(&record),
            }
            self.positions.insert((record.topic, record.partition), record.offset + 1);
        }
        for (log, records) in reads {
            self.sites.record(Event::Read { log, pass: Pass::Live, records: records.clone() });
            let mut observed = self.sites.observed();
            let read = observed.logs.entry(log).or_default();
            records.into_iter().for_each(|(offset, seen)| read.add(offset, seen));
            if self.sites.catalogue.topic(log.topic).source.is_some() {
                observed.advanced_at = Some(Instant::now());
            }
        }
    }

    /// `None`: it is not about a group and a copy of this run.
    fn record_checkpoint(&self, record: &Record) -> Option<()> {
        let Follower { sites, site, .. } = self;
        let decoded = Checkpoint::decode(record.key.as_ref()?, record.value.as_ref()?);
        let Some(Checkpoint { group, topic, partition, source_offset, offset }) = decoded else {
            let why = format!("{} on {site} has a record in an unknown format", record.topic);
            sites.record(Event::CheckpointsUnread { why });
            return None;
        };
        let group = sites.catalogue.groups.iter().find(|known| known.name == group)?;
        let copy = sites.catalogue.named(*site, topic).filter(|topic| topic.source.is_some())?;
        let log = copy.log(partition);
        sites.record(Event::Checkpoint { group: group.name.clone(), log, source_offset, offset });
        let mut observed = sites.observed();
        observed.translate(Channel::Checkpoints, group.kind, log, offset);
        observed.translated_at[*site as usize] = Some(Instant::now());
        Some(())
    }
}
