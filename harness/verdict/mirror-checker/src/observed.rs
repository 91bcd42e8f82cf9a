//! The events of a history, arranged by topic and partition.

use crate::history::{
    Acl, Claims, Departure, Entry, Event, GroupKind, LogRef, Pass, Settings, Site, TopicRef,
};
use crate::log::{Key, Log, Row};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Why the faults on a cluster may have destroyed committed records of a topic with these settings.
/// It is all that the checker learns about faults, and it never decides what is an anomaly.
pub type MayLose<'a> = &'a dyn Fn(Site, &Settings) -> Option<String>;

#[derive(Default)]
pub(crate) struct Observed {
    pub topics: BTreeMap<TopicRef, Topic>,
    pub flows: Vec<Flow>,
    pub groups: BTreeMap<String, GroupKind>,
    pub listed: BTreeMap<Site, Vec<String>>,
    pub moves: Vec<Move>,
    pub checkpoints_unread: Option<String>,
    pub settings_unread: Option<String>,
    pub restarted: Option<String>,
    pub healed_ms: Option<u32>,
    pub settled: Option<Settled>,
    /// When the mirror had settled, or the history ends.
    pub load_end_ms: u32,
    pub is_drained: bool,
    /// An event refers to a topic or a move that no earlier event declares.
    pub is_damaged: bool,
}

pub(crate) struct Flow {
    pub source: TopicRef,
    pub copy: TopicRef,
    pub claims: Claims,
}

#[derive(Clone, Copy)]
pub(crate) struct Settled {
    pub quiet_ms: u64,
    pub overdue: bool,
}

pub(crate) struct Move {
    pub from: Site,
    pub departure: Departure,
    pub left_ms: u32,
    pub moved_ms: Option<u32>,
    pub returned_ms: Option<u32>,
    pub copy_ends: BTreeMap<LogRef, i64>,
}

pub(crate) struct Topic {
    pub site: Site,
    pub name: String,
    pub settings: Option<Settings>,
    pub acls: Option<Vec<Acl>>,
    pub is_recreated: bool,
    /// At any time of the run.
    pub is_compacted: bool,
    pub may_lose: Option<String>,
    pub activity: BTreeMap<u32, Activity>,
}

/// What clients did with one partition.
#[derive(Default)]
pub(crate) struct Activity {
    pub log: Log,
    pub transactional_batches: u64,
    pub plain_batches: u64,
    pub groups: BTreeMap<String, Offsets>,
    /// This and the next two are of the drill. `sent` is sorted when the history is closed.
    pub sent: Vec<Key>,
    pub acknowledged: Vec<(Key, u32)>,
    pub processed: Vec<Row>,
}

/// The offsets of one group in one partition.
#[derive(Default)]
pub(crate) struct Offsets {
    /// The highest that it may have committed.
    pub attempted: Option<i64>,
    /// The last that it is known to have committed.
    pub committed: Option<i64>,
    pub translations: Vec<Translation>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Channel {
    Checkpoint,
    GroupOffset,
}

#[derive(Clone, Copy)]
pub(crate) struct Translation {
    pub channel: Channel,
    pub at_ms: u32,
    /// The highest offset of the source that it can stand for.
    pub source_offset: i64,
    pub offset: i64,
}

impl Observed {
    pub fn add(&mut self, Entry { at_ms, event }: Entry) {
        let at_ms = u32::try_from(at_ms).unwrap_or(u32::MAX);
        if self.settled.is_none() {
            self.load_end_ms = self.load_end_ms.max(at_ms);
        }
        self.is_damaged |= self.apply(at_ms, event).is_none();
    }

    /// `None`: the event refers to a topic or a move that no earlier event declares.
    fn apply(&mut self, at_ms: u32, event: Event) -> Option<()> {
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
            Event::Settings { topic, settings } => self.topics.get_mut(&topic)?.set(settings),
            Event::Acls { topic, acls } => self.topics.get_mut(&topic)?.acls = Some(acls),
            Event::Listed { site, topics } => self.listed.entry(site).or_default().extend(topics),
            // A record that arrives after the final read would seem to be lost.
            Event::Read { pass: Pass::Live, .. } if self.settled.is_some() => {}
            Event::Read { log, pass, records } => {
                let log = &mut self.activity(log)?.log;
                records.into_iter().for_each(|read| log.add(read, pass, at_ms));
            }
            Event::ReadToEnd { log, pass, start, end } => match pass {
                Pass::Final => self.activity(log)?.log.bounds = Some(start..end),
                Pass::Uncommitted => self.activity(log)?.log.was_read_uncommitted = true,
                Pass::Live => {}
            },
            Event::Batches { log, transactional, plain } => {
                self.activity(log)?.transactional_batches += transactional;
                self.activity(log)?.plain_batches += plain;
            }
            Event::Group { group, kind } => self.groups.extend([(group, kind)]),
            Event::Commit { group, offsets } => {
                for (log, offset) in offsets {
                    let attempted = &mut self.offsets(log, &group)?.attempted;
                    *attempted = Some(offset).max(*attempted);
                }
            }
            Event::Committed { group, offsets } => {
                for (log, offset) in offsets {
                    self.offsets(log, &group)?.committed = Some(offset);
                }
            }
            Event::Checkpoint { group, log, source_offset, offset } => {
                let channel = Channel::Checkpoint;
                self.translate(log, &group, Translation { channel, at_ms, source_offset, offset })?;
            }
            Event::GroupOffset { group, log, offset } => {
                // Otherwise the group itself has consumed that far.
                if self.offsets(log, &group)?.attempted < Some(offset) {
                    let (channel, source_offset) = (Channel::GroupOffset, i64::MAX);
                    let translation = Translation { channel, at_ms, source_offset, offset };
                    self.translate(log, &group, translation)?;
                }
            }
            Event::CheckpointsUnread { why } => self.checkpoints_unread = Some(why),
            Event::SettingsUnread { why } => self.settings_unread = Some(why),
            Event::Restarted { why } => self.restarted = Some(why),
            Event::Healed => self.healed_ms = Some(at_ms),
            Event::Settled { quiet_ms, overdue } => {
                self.settled = Some(Settled { quiet_ms, overdue });
            }
            Event::Send { log, ids } => {
                self.activity(log)?.sent.extend(ids.into_iter().map(Key::from));
            }
            Event::Acknowledged { log, ids } => {
                let keys = ids.into_iter().map(|id| (id.into(), at_ms));
                self.activity(log)?.acknowledged.extend(keys);
            }
            Event::Processed { log, records } => {
                let rows = records.into_iter().filter_map(|read| Row::new(read, Pass::Live, at_ms));
                self.activity(log)?.processed.extend(rows);
            }
            Event::Leaving { from, departure } => self.moves.push(Move {
                from,
                departure,
                left_ms: at_ms,
                moved_ms: None,
                returned_ms: None,
                copy_ends: BTreeMap::new(),
            }),
            Event::Moving { to } => self.move_from(to.other())?.moved_ms = Some(at_ms),
            Event::CopyEnd { log, end } => self.moves.last_mut()?.copy_ends.extend([(log, end)]),
            Event::Returning { site } => self.move_from(site)?.returned_ms = Some(at_ms),
            Event::DrillEnded { drained } => self.is_drained = drained,
        }
        Some(())
    }

    fn translate(&mut self, log: LogRef, group: &str, mut translation: Translation) -> Option<()> {
        if let Some(flow) = self.flows.iter().find(|flow| flow.copy == log.topic) {
            let attempted = self.offsets(LogRef { topic: flow.source, ..log }, group)?.attempted;
            translation.source_offset = translation.source_offset.min(attempted.unwrap_or(0));
            self.offsets(log, group)?.translations.push(translation);
        }
        Some(())
    }

    fn activity(&mut self, log: LogRef) -> Option<&mut Activity> {
        Some(self.topics.get_mut(&log.topic)?.activity.entry(log.partition).or_default())
    }

    fn offsets(&mut self, log: LogRef, group: &str) -> Option<&mut Offsets> {
        Some(self.activity(log)?.groups.entry(group.into()).or_default())
    }

    fn move_from(&mut self, site: Site) -> Option<&mut Move> {
        self.moves.iter_mut().rfind(|step| step.from == site)
    }

    /// Afterwards the source and the copy of a flow have the same partitions.
    pub fn close(&mut self, may_lose: MayLose) {
        let mut logs = Vec::new();
        for flow in &self.flows {
            let (source, copy) = self.topics_of(flow);
            for &partition in source.partitions().union(&copy.partitions()) {
                logs.extend([flow.source, flow.copy].map(|topic| LogRef { topic, partition }));
            }
        }
        for log in logs {
            self.activity(log);
        }
        for topic in self.topics.values_mut() {
            topic.may_lose = topic.settings.as_ref().and_then(|with| may_lose(topic.site, with));
            for activity in topic.activity.values_mut() {
                activity.log.close();
                activity.sent.sort_unstable();
            }
        }
    }

    /// Whether the flow only carries the ACLs of a name that no topic has.
    pub fn is_only_a_name(&self, flow: &Flow) -> bool {
        flow.claims == Claims { acls: true, ..Claims::default() }
            && self.topics_of(flow).0.activity.is_empty()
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
            may_lose: None,
            activity: BTreeMap::new(),
        }
    }

    fn set(&mut self, settings: Settings) {
        let policy = settings.properties.get("cleanup.policy");
        self.is_compacted |= policy.is_some_and(|policy| policy.contains("compact"));
        self.settings = Some(settings);
    }

    fn partitions(&self) -> BTreeSet<u32> {
        let described = self.settings.as_ref().map_or(0, |settings| settings.partitions);
        (0..described).chain(self.activity.keys().copied()).collect()
    }

    /// Whether producers of the drill write to it.
    pub fn has_producers(&self) -> bool {
        self.activity.values().any(|activity| !activity.sent.is_empty())
    }

    /// Whether the row was a committed record of the log, and has vanished without a legal cause.
    pub fn has_lost(&self, log: &Log, row: &Row) -> bool {
        row.was_read(Pass::Live) && log.lacks(row) && !self.is_compacted
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} on {}", self.name, self.site)
    }
}
