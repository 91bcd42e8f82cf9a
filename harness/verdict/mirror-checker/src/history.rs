//! The mirror history: what clients observed of a mirror, through topics and group offsets only.
//!
//! It is stored as JSON Lines of [`Entry`], in the order in which the events were recorded. Sends
//! of the drill and commits are in it before their requests leave the process. Topics are numbered
//! over both clusters; these numbers are unrelated to those in stamps and in other histories.

mod packed;

pub use model::history::{LogRef, RecordId, Seen, TopicRef};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// One of the two clusters.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum Site {
    A,
    B,
}

impl Site {
    /// The other cluster of the pair.
    pub fn other(self) -> Site {
        match self {
            Site::A => Site::B,
            Site::B => Site::A,
        }
    }
}

impl fmt::Display for Site {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, formatter)
    }
}

/// One line of the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// When it was recorded, by the clock of the run, which leaves out the pauses of the harness.
    pub at_ms: u64,
    #[serde(flatten)]
    pub event: Event,
}

/// What the mirror is configured, or said, to do beyond copying records at least once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Claims {
    pub exactly_once: bool,
    /// It reads the source with `read_committed`.
    pub read_committed: bool,
    /// It publishes checkpoints.
    pub checkpoints: bool,
    /// It writes translated offsets to the groups of the target.
    pub group_offsets: bool,
    pub settings: bool,
    pub acls: bool,
}

/// Which reader read records. Readers use `read_committed`, except for `Uncommitted`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pass {
    /// Follows the log during the run. It may read offsets again.
    Live,
    /// Reads the log once more after [`Event::Settled`]: copies first, then sources.
    Final,
    /// A final read with `read_uncommitted`, of a source to which transactions were written.
    Uncommitted,
}

/// How a group reads the source.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum GroupKind {
    /// Commits the end of the log.
    Current,
    /// Advances, but stays behind.
    Lagging,
    /// Stops committing early.
    Idle,
    /// The consumers of the drill.
    Drill,
}

impl GroupKind {
    /// Its name in the history and in findings: `lagging`.
    pub fn as_str(self) -> &'static str {
        match self {
            GroupKind::Current => "current",
            GroupKind::Lagging => "lagging",
            GroupKind::Idle => "idle",
            GroupKind::Drill => "drill",
        }
    }
}

/// The settings of a topic, as its cluster describes them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    pub partitions: u32,
    pub replication_factor: u32,
    /// Every effective property, defaults included.
    pub properties: BTreeMap<String, String>,
    /// The properties that are set on a source topic itself, without those that the mirror is
    /// configured to leave out. MirrorMaker's default exclusions need not be removed.
    pub overridden: Vec<String>,
}

/// An ACL on the literal name of a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Acl {
    pub principal: String,
    pub host: String,
    /// Kafka's name: `READ`, `WRITE`, `ALL`, `DESCRIBE`, …
    pub operation: String,
    pub allow: bool,
}

/// Why the clients of the drill leave a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Departure {
    /// All of its nodes were killed.
    Killed,
    /// It keeps running, and the mirror's link to it was cut.
    CutOff,
    /// It keeps running, and so does the mirror.
    Abandoned,
    /// Nothing is lost: the clients move back.
    Planned,
}

/// What a client of either cluster did or observed, or a step of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// Declares a topic, before every other event about it. A copy need not exist yet.
    Topic { topic: TopicRef, site: Site, name: String },
    /// The mirror is to copy `source` to `copy`. If it claims only ACLs, neither has to exist.
    Flow { source: TopicRef, copy: TopicRef, claims: Claims },
    /// The topic's id changed, or the topic was deleted.
    Recreated { topic: TopicRef },
    /// The topic's settings were described. The last such event of each topic counts.
    Settings { topic: TopicRef, settings: Settings },
    /// The topic's ACLs; the last such event counts. There is none if the cluster does not describe
    /// ACLs.
    Acls { topic: TopicRef, acls: Vec<Acl> },
    /// At the end: all topics of a cluster whose names contain the name of a source.
    Listed { site: Site, topics: Vec<String> },
    /// Records with their offsets. A record of a copy is classified as if it had been read from the
    /// same partition of its source.
    Read {
        log: LogRef,
        pass: Pass,
        #[serde(with = "packed")]
        records: Vec<(i64, Seen)>,
    },
    /// A final pass has read everything from the log start offset `start`, as it is after the
    /// pass, to the last stable offset. `end` is the high watermark.
    ReadToEnd { log: LogRef, pass: Pass, start: i64, end: i64 },
    /// Record batches of a copy, without control batches; a sample is enough. The counts add up.
    Batches { log: LogRef, transactional: u64, plain: u64 },
    /// Declares a group, before its commits.
    Group { group: String, kind: GroupKind },
    /// The group is about to commit these offsets.
    Commit { group: String, offsets: Vec<(LogRef, i64)> },
    /// The coordinator acknowledged the commit. Any other outcome is indeterminate.
    Committed { group: String, offsets: Vec<(LogRef, i64)> },
    /// A record of the checkpoints topic; `log` is the copy.
    Checkpoint { group: String, log: LogRef, source_offset: i64, offset: i64 },
    /// The group's committed offset in the copy `log`, recorded after the response if it changed.
    GroupOffset { group: String, log: LogRef, offset: i64 },
    /// Some checkpoints could not be read or decoded.
    CheckpointsUnread { why: String },
    /// Settings or ACLs could not be described at the end, so the last ones are outdated.
    SettingsUnread { why: String },
    /// A worker or one of its tasks failed for good, and the harness restarted the worker.
    Restarted { why: String },
    /// All faults are healed, and both clusters and the workers run. Left out if they do not.
    Healed,
    /// The load has stopped, and the harness has waited for copies, translations and settings:
    /// until they were complete, or until nothing had advanced for `quiet_ms`. `overdue`: that is
    /// longer than all of the mirror's intervals and timeouts, so what is missing will not arrive.
    Settled { quiet_ms: u64, overdue: bool },
    /// A producer of the drill is about to send these records. Ids are unique over both clusters.
    Send { log: LogRef, ids: Vec<RecordId> },
    /// The cluster acknowledged these records of the drill.
    Acknowledged { log: LogRef, ids: Vec<RecordId> },
    /// The drill's group has processed these records.
    Processed {
        log: LogRef,
        #[serde(with = "packed")]
        records: Vec<(i64, Seen)>,
    },
    /// The cluster `from` is about to be lost, or the clients are about to move back. Recovery
    /// times begin here.
    Leaving { from: Site, departure: Departure },
    /// The clients of the drill are about to start on `to`.
    Moving { to: Site },
    /// Just before the lost cluster returns: the last stable offset of a copy on the other one.
    CopyEnd { log: LogRef, end: i64 },
    /// The lost cluster is about to be started, or connected, again.
    Returning { site: Site },
    /// The drill's group has stopped. `drained`: at the end of all of its logs.
    DrillEnded { drained: bool },
}
