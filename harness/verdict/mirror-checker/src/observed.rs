//! Collects the events of a mirror history by topic, partition and group, for the checks to read.
//!
//! The *drill* is the failover drill: an application with producers and a consumer group, whose
//! clients move to the other cluster. Times are milliseconds of the run's clock.

use crate::history::{
    Acl, Claims, Departure, Entry, Event, GroupKind, LogRef, Pass, Settings, Site, TopicRef,
};
use crate::log::{Key, Log, Row};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The source offset of a translation that does not state one. `add_translation` lowers it.
const UNKNOWN_SOURCE_OFFSET: i64 = i64::MAX;

/// Returns why the faults on a cluster may have destroyed committed records of a topic with these
/// settings; `None`: they cannot have. The checker learns nothing else about faults, and uses the
/// reason only to excuse anomalies, never to find them.
pub type MayLose<'a> = &'a dyn Fn(Site, &Settings) -> Option<String>;

/// Everything that the history says about the two clusters and the mirror.
#[derive(Default)]
pub(crate) struct Observed {
    pub topics: BTreeMap<TopicRef, Topic>,
    pub flows: Vec<Flow>,
    pub groups: BTreeMap<String, GroupKind>,
    /// The names of each cluster's topics at the end that contain the name of a source.
    pub listed: BTreeMap<Site, Vec<String>>,
    pub moves: Vec<Move>,
    /// Why some checkpoints could not be read.
    pub why_checkpoints_unread: Option<String>,
    /// Why settings or ACLs could not be described at the end.
    pub why_settings_unread: Option<String>,
    /// Why the harness had to restart a worker of the mirror.
    pub why_restarted: Option<String>,
    /// When all faults were healed, and both clusters and the workers were running.
    pub healed_ms: Option<u32>,
    pub settled: Option<Settled>,
    /// The time of [`Event::Settled`], or of the last event if there is none.
    pub load_end_ms: u32,
    /// The drill's group stopped at the end of all of its logs.
    pub is_drained: bool,
    /// An event refers to a topic or a move that no earlier event declares.
    pub is_damaged: bool,
}

/// A topic that the mirror is to copy, and its copy on the other cluster.
pub(crate) struct Flow {
    pub source: TopicRef,
    pub copy: TopicRef,
    pub claims: Claims,
}

/// How the wait for the mirror ended, after the load had stopped.
#[derive(Clone, Copy)]
pub(crate) struct Settled {
    /// For how long the mirror had made no progress.
    pub quiet_ms: u64,
    /// That is longer than its intervals and timeouts, so what is missing will not arrive.
    pub overdue: bool,
}

/// One move of the drill's clients to the other cluster.
pub(crate) struct Move {
    pub from: Site,
    pub departure: Departure,
    /// When the cluster `from` was lost, or a planned move began.
    pub left_ms: u32,
    /// When the clients started on the other cluster.
    pub moved_ms: Option<u32>,
    /// When the lost cluster was started, or connected, again.
    pub returned_ms: Option<u32>,
    /// The last stable offset of each copy just before the lost cluster returned.
    pub copy_ends: BTreeMap<LogRef, i64>,
}

pub(crate) struct Topic {
    pub site: Site,
    pub name: String,
    pub settings: Option<Settings>,
    pub acls: Option<Vec<Acl>>,
    pub is_recreated: bool,
    /// Its `cleanup.policy` included `compact` at some time of the run.
    pub is_compacted: bool,
    /// The result of [`MayLose`] for this topic. [`Observed::close`] sets it.
    pub why_may_lose: Option<String>,
    /// By partition number.
    pub activity: BTreeMap<u32, Activity>,
}

/// What clients did with one partition.
#[derive(Default)]
pub(crate) struct Activity {
    pub log: Log,
    /// The numbers of sampled record batches within transactions, and outside of them.
    pub transactional_batches: u64,
    pub plain_batches: u64,
    pub groups: BTreeMap<String, Offsets>,
    /// The records that the drill's producers sent. [`Observed::close`] sorts them.
    pub sent: Vec<Key>,
    /// The drill's acknowledged records, each with the time of its acknowledgement.
    pub acknowledged: Vec<(Key, u32)>,
    /// The records that the drill's group processed.
    pub processed: Vec<Row>,
}

/// The offsets of one group in one partition.
#[derive(Default)]
pub(crate) struct Offsets {
    /// The highest offset that the group tried to commit.
    pub attempted: Option<i64>,
    /// The last offset whose commit was acknowledged.
    pub committed: Option<i64>,
    /// In a copy: the translations for this group, oldest first. Empty in a source.
    pub translations: Vec<Translation>,
}

/// How the mirror publishes a translation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Channel {
    /// As a record of the checkpoints topic.
    Checkpoint,
    /// As the group's committed offset on the target cluster.
    GroupOffset,
}

/// An offset of a copy that the mirror has derived from a group's offset in the source.
#[derive(Clone, Copy)]
pub(crate) struct Translation {
    pub channel: Channel,
    pub at_ms: u32,
    /// The highest offset of the source that it can stand for.
    pub source_offset: i64,
    /// The offset in the copy at which the group would resume.
    pub offset: i64,
}

impl Observed {
    pub fn add(&mut self, Entry { at_ms, event }: Entry) {
        let at_ms = u32::try_from(at_ms).unwrap_or(u32::MAX);
        if self.settled.is_none() {
            self.load_end_ms = self.load_end_ms.max(at_ms);
        }
        if self.record(at_ms, event).is_none() {
            self.is_damaged = true;
        }
    }

    /// Records the event. Like the helpers below, it returns `None` if the event refers to a topic
    /// or a move that no earlier event declares.
    fn record(&mut self, at_ms: u32, event: Event) -> Option<()> {
        match event {
            Event::Topic { topic, site, name } => {
                self.topics.entry(topic).or_insert_with(|| Topic::new(site, name));
            }
            Event::Flow { source, copy, claims } => {
                if !self.topics.contains_key(&source) || !self.topics.contains_key(&copy) {
                    return None;
                }
                self.flows.push(Flow { source, copy, claims });
            }
            Event::Recreated { topic } => self.topics.get_mut(&topic)?.is_recreated = true,
            Event::Settings { topic, settings } => {
                self.topics.get_mut(&topic)?.update_settings(settings)
            }
            Event::Acls { topic, acls } => self.topics.get_mut(&topic)?.acls = Some(acls),
            Event::Listed { site, topics } => self.listed.entry(site).or_default().extend(topics),
            // A record that arrives after the final read would seem to be lost.
            Event::Read { pass: Pass::Live, .. } if self.settled.is_some() => {}
            Event::Read { log, pass, records } => {
                let activity = self.ensure_partition(log)?;
                for read in records {
                    activity.log.add(read, pass, at_ms);
                }
            }
            Event::ReadToEnd { log, pass, start, end } => match pass {
                Pass::Final => self.ensure_partition(log)?.log.bounds = Some(start..end),
                Pass::Uncommitted => self.ensure_partition(log)?.log.was_read_uncommitted = true,
                Pass::Live => {}
            },
            Event::Batches { log, transactional, plain } => {
                self.ensure_partition(log)?.transactional_batches += transactional;
                self.ensure_partition(log)?.plain_batches += plain;
            }
            Event::Group { group, kind } => self.groups.extend([(group, kind)]),
            Event::Commit { group, offsets } => {
                for (log, offset) in offsets {
                    let attempted = &mut self.ensure_offsets(log, &group)?.attempted;
                    *attempted = Some(attempted.map_or(offset, |earlier| earlier.max(offset)));
                }
            }
            Event::Committed { group, offsets } => {
                for (log, offset) in offsets {
                    self.ensure_offsets(log, &group)?.committed = Some(offset);
                }
            }
            Event::Checkpoint { group, log, source_offset, offset } => {
                let translation =
                    Translation { channel: Channel::Checkpoint, at_ms, source_offset, offset };
                self.add_translation(log, &group, translation)?;
            }
            Event::GroupOffset { group, log, offset } => {
                self.add_group_offset(log, &group, offset, at_ms)?;
            }
            Event::CheckpointsUnread { why } => self.why_checkpoints_unread = Some(why),
            Event::SettingsUnread { why } => self.why_settings_unread = Some(why),
            Event::Restarted { why } => self.why_restarted = Some(why),
            Event::Healed => self.healed_ms = Some(at_ms),
            Event::Settled { quiet_ms, overdue } => {
                self.settled = Some(Settled { quiet_ms, overdue });
            }
            Event::Send { log, ids } => {
                self.ensure_partition(log)?.sent.extend(ids.into_iter().map(Key::from));
            }
            Event::Acknowledged { log, ids } => {
                let keys = ids.into_iter().map(|id| (id.into(), at_ms));
                self.ensure_partition(log)?.acknowledged.extend(keys);
            }
            Event::Processed { log, records } => {
                let rows = records.into_iter().filter_map(|read| Row::new(read, Pass::Live, at_ms));
                self.ensure_partition(log)?.processed.extend(rows);
            }
            Event::Leaving { from, departure } => self.moves.push(Move {
                from,
                departure,
                left_ms: at_ms,
                moved_ms: None,
                returned_ms: None,
                copy_ends: BTreeMap::new(),
            }),
            Event::Moving { to } => self.last_move_from(to.other())?.moved_ms = Some(at_ms),
            Event::CopyEnd { log, end } => self.moves.last_mut()?.copy_ends.extend([(log, end)]),
            Event::Returning { site } => self.last_move_from(site)?.returned_ms = Some(at_ms),
            Event::DrillEnded { drained } => self.is_drained = drained,
        }
        Some(())
    }

    /// Records a group's offset in a copy as a translation, unless the group itself has consumed
    /// that far in the copy.
    fn add_group_offset(
        &mut self,
        copy: LogRef,
        group: &str,
        offset: i64,
        at_ms: u32,
    ) -> Option<()> {
        let attempted = self.ensure_offsets(copy, group)?.attempted;
        if attempted.is_some_and(|own| own >= offset) {
            return Some(());
        }
        let translation = Translation {
            channel: Channel::GroupOffset,
            at_ms,
            source_offset: UNKNOWN_SOURCE_OFFSET,
            offset,
        };
        self.add_translation(copy, group, translation)
    }

    /// Records a translation, unless its log is not a copy. Its source offset is lowered to the
    /// highest one that the group has tried to commit in the source so far.
    fn add_translation(
        &mut self,
        copy: LogRef,
        group: &str,
        mut translation: Translation,
    ) -> Option<()> {
        if let Some(flow) = self.flows.iter().find(|flow| flow.copy == copy.topic) {
            let source = LogRef { topic: flow.source, partition: copy.partition };
            let attempted = self.ensure_offsets(source, group)?.attempted.unwrap_or(0);
            translation.source_offset = translation.source_offset.min(attempted);
            self.ensure_offsets(copy, group)?.translations.push(translation);
        }
        Some(())
    }

    /// Returns the activity of a partition, after adding an empty one if it has none.
    fn ensure_partition(&mut self, log: LogRef) -> Option<&mut Activity> {
        Some(self.topics.get_mut(&log.topic)?.activity.entry(log.partition).or_default())
    }

    fn ensure_offsets(&mut self, log: LogRef, group: &str) -> Option<&mut Offsets> {
        Some(self.ensure_partition(log)?.groups.entry(group.into()).or_default())
    }

    fn last_move_from(&mut self, site: Site) -> Option<&mut Move> {
        self.moves.iter_mut().rfind(|step| step.from == site)
    }

    /// Prepares for the checks after the last event: gives the source and the copy of each flow the
    /// same partitions, asks `may_lose` about each topic, and sorts the records.
    pub fn close(&mut self, may_lose: MayLose) {
        let mut logs = Vec::new();
        for flow in &self.flows {
            let (source, copy) = self.topics_of(flow);
            for &partition in source.partition_numbers().union(&copy.partition_numbers()) {
                logs.extend([flow.source, flow.copy].map(|topic| LogRef { topic, partition }));
            }
        }
        for log in logs {
            self.ensure_partition(log);
        }
        for topic in self.topics.values_mut() {
            topic.why_may_lose =
                topic.settings.as_ref().and_then(|settings| may_lose(topic.site, settings));
            for activity in topic.activity.values_mut() {
                activity.log.close();
                activity.sent.sort_unstable();
            }
        }
    }

    /// Whether the flow only copies the ACLs on a topic name, and no topic has that name.
    pub fn has_only_acls(&self, flow: &Flow) -> bool {
        let only_acls = Claims { acls: true, ..Claims::default() };
        flow.claims == only_acls && self.topics[&flow.source].activity.is_empty()
    }

    /// The source and the copy.
    pub fn topics_of(&self, flow: &Flow) -> (&Topic, &Topic) {
        (&self.topics[&flow.source], &self.topics[&flow.copy])
    }
}

impl Topic {
    fn new(site: Site, name: String) -> Topic {
        Topic {
            site,
            name,
            settings: None,
            acls: None,
            is_recreated: false,
            is_compacted: false,
            why_may_lose: None,
            activity: BTreeMap::new(),
        }
    }

    fn update_settings(&mut self, settings: Settings) {
        let policy = settings.properties.get("cleanup.policy");
        self.is_compacted |= policy.is_some_and(|policy| policy.contains("compact"));
        self.settings = Some(settings);
    }

    /// The partitions that its settings describe, and those that events refer to.
    fn partition_numbers(&self) -> BTreeSet<u32> {
        let described = self.settings.as_ref().map_or(0, |settings| settings.partitions);
        (0..described).chain(self.activity.keys().copied()).collect()
    }

    /// Whether producers of the drill write to it.
    pub fn has_producers(&self) -> bool {
        self.activity.values().any(|activity| !activity.sent.is_empty())
    }

    /// Whether the record was read as committed during the run, and the final read lacks it,
    /// although neither retention nor compaction can have removed it.
    pub fn has_lost(&self, log: &Log, row: &Row) -> bool {
        row.was_read(Pass::Live) && log.lacks(row) && !self.is_compacted
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} on {}", self.name, self.site)
    }
}
