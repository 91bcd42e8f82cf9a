//! The history: what clients did and observed, as events in the order in which they were recorded.
//!
//! Guarantees: a send is in the history before it leaves the process, and an event contains only
//! what its client knew. Faults are not in it, because the checker must not see them.
//!
//! A *log* is a partition of one topic **id**: the partitions of a re-created topic are other logs.
//! A record is identified by (session, sequence), never by a predicted offset.

pub mod codec;
pub mod edn;
pub mod embedded;
pub mod json;
pub mod operations;
mod varint;

use crate::admin::{Search, TierOffsets};
use crate::settings::{ConsumerSettings, ProducerSettings, ShareGroupSettings, TopicSettings};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When an event happened: by a monotonic clock for durations and order within the run, and by the
/// wall clock for comparison with the logs of other machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Time {
    /// Nanoseconds since the run began, without the times in which the harness did not run
    /// ([`Event::HarnessPaused`]).
    pub mono_ns: u64,
    /// Milliseconds since the Unix epoch.
    pub wall_ms: i64,
}

/// Numbers the topic ids of a history from 0, in the order of their `Topic` events.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub struct TopicRef(pub u32);

/// The topic that producers write to. If it is re-created, the new topic has the next number.
pub const TOPIC: TopicRef = TopicRef(0);

/// A partition of one topic id.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub struct LogRef {
    pub topic: TopicRef,
    pub partition: u32,
}

/// One client instance. A restarted client has a new session; numbers are never reused.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub struct Session(pub u32);

/// Identifies a record: the producer's session, and the number of the send within it, from 0 over
/// all logs.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub struct RecordId {
    pub session: Session,
    pub sequence: u64,
}

/// The result of a send, as far as its producer knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// Acknowledged; with the offset if the client library reported it.
    Ok { offset: Option<i64> },
    /// Not written by any attempt.
    Fail,
    /// Indeterminate.
    Info,
    /// Sent with acks=0, so there is no acknowledgement.
    Unacknowledged,
}

impl Outcome {
    /// Written as far as the client can know: acknowledged, or sent with acks=0.
    pub fn is_success(&self) -> bool {
        matches!(self, Outcome::Ok { .. } | Outcome::Unacknowledged)
    }
}

/// What a reader received at an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Seen {
    /// An unchanged record of this run, in the log that it was sent to.
    Record(RecordId),
    /// A changed record of this run; `id` is what its stamp contains.
    Corrupted(RecordId),
    /// A record of this run that was sent to another log.
    Misplaced { id: RecordId, sent_to: LogRef },
    /// A record without this run's stamp. Such records are only counted.
    Foreign,
}

/// The outcome of a transaction or of an offset commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    Committed,
    /// No part of it took effect.
    Aborted,
    /// Indeterminate.
    Info,
}

/// The records in `[from, to)`, which a member of a share group has acquired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcquiredRange {
    pub from: i64,
    pub to: i64,
    /// 1 for their first delivery.
    pub delivery_count: u16,
}

/// What a member of a share group says about a record (KIP-932).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AcknowledgeType {
    /// It is processed.
    Accept,
    /// It is to be delivered again.
    Release,
    /// It cannot be processed, and is not to be delivered again.
    Reject,
}

impl AcknowledgeType {
    /// Whether the group has finished with the record.
    pub fn completes(self) -> bool {
        self != AcknowledgeType::Release
    }
}

/// The records in `[from, to)`, which a member of a share group acknowledges.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcknowledgedRange {
    pub from: i64,
    pub to: i64,
    pub r#type: AcknowledgeType,
}

/// An event of a reader that changes its position, or explains a later change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReaderEvent {
    /// The reader's whole assignment, each log with its first offset; `None`: the start of the log.
    Assigned {
        logs: Vec<(LogRef, Option<i64>)>,
    },
    Revoked {
        logs: Vec<LogRef>,
    },
    Seek {
        log: LogRef,
        offset: i64,
    },
    /// The broker responded with OFFSET_OUT_OF_RANGE, and the reader continues at `reset_to`.
    OutOfRange {
        log: LogRef,
        offset: i64,
        reset_to: Option<i64>,
    },
    /// The reader reached the end of the log as it was at that time.
    EndOfLog {
        log: LogRef,
        offset: i64,
    },
    Error {
        code: String,
        fatal: bool,
    },
}

/// The purpose of a reader's pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PassKind {
    /// Reads while the load runs.
    Live,
    /// Reads every log from its start to its end after healing. A record is lost only if complete
    /// final passes lack it.
    Final,
    /// Reads a part of one log from an old offset, and may give up.
    Historical,
}

/// The phases of a run from the start of its baseline, in the order of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    Baseline,
    Faults,
    Heal,
    /// All faults are healed, and the cluster recovers.
    Settle,
    /// The cluster has recovered, or did not in time, and the live readers catch up.
    CatchUp,
    FinalReads,
    Done,
}

/// One event. It is recorded together with its [`Time`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// The first event of a file.
    Run {
        run: u64,
        seed: u64,
        plan: String,
    },
    /// A topic id was created, or first seen, with these settings.
    Topic {
        topic: TopicRef,
        name: String,
        topic_id: [u8; 16],
        settings: TopicSettings,
    },
    /// The effective settings of a topic changed.
    Settings {
        topic: TopicRef,
        settings: TopicSettings,
    },
    TopicDeleted {
        topic: TopicRef,
    },
    Phase {
        phase: Phase,
    },
    ProducerOpened {
        session: Session,
        name: String,
        settings: ProducerSettings,
    },
    ConsumerOpened {
        session: Session,
        name: String,
        settings: ConsumerSettings,
    },
    SessionClosed {
        session: Session,
    },
    /// `intended_mono_ns`: the scheduled time of the send, from which its latency is measured.
    Send {
        id: RecordId,
        log: LogRef,
        intended_mono_ns: u64,
    },
    Sent {
        id: RecordId,
        outcome: Outcome,
        error: Option<String>,
    },
    PassBegan {
        reader: Session,
        pass: u32,
        kind: PassKind,
    },
    /// `complete`: every log of the pass was read from its start to its end.
    PassEnded {
        reader: Session,
        pass: u32,
        complete: bool,
    },
    /// The records of one log that one poll returned, in the order in which the client library
    /// returned them.
    Polled {
        reader: Session,
        pass: u32,
        log: LogRef,
        records: Vec<(i64, Seen)>,
    },
    Reader {
        reader: Session,
        pass: u32,
        what: ReaderEvent,
    },
    /// The log start offset and the high watermark of a log's leader. `settled`: they are final,
    /// after all faults were healed.
    LogBounds {
        log: LogRef,
        leader_epoch: i32,
        start: i64,
        end: i64,
        settled: bool,
    },
    /// After healing, every broker reports that this partition does not exist.
    LogVanished {
        log: LogRef,
    },
    /// A successful DeleteRecords request, or another requested removal.
    RecordsDeleted {
        log: LogRef,
        /// The log start offset before the request, if it is known.
        #[serde(default)]
        from: i64,
        before: i64,
    },
    /// Until the transaction ends, the session's sends belong to it, and so do the polls of
    /// `reader`. A session has one transaction at a time, and numbers them from 0.
    TransactionBegan {
        session: Session,
        transaction: u64,
        reader: Option<Session>,
    },
    /// The client is about to send EndTxn.
    TransactionEnding {
        session: Session,
        transaction: u64,
        commit: bool,
    },
    TransactionEnded {
        session: Session,
        transaction: u64,
        ending: Ending,
        error: Option<String>,
    },
    /// A group's offsets that are committed with the session's transaction (TxnOffsetCommit).
    OffsetsInTransaction {
        session: Session,
        transaction: u64,
        reader: Session,
        offsets: Vec<(LogRef, i64)>,
    },
    /// The output record `id` was made from the input record at `offset` of `log`.
    Copied {
        id: RecordId,
        log: LogRef,
        offset: i64,
        /// How many records of `log` the group has processed according to its state, including this
        /// one. `None` if the group has no state.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        count: Option<u64>,
    },
    /// The whole assignment of a group member, if the client library reports generations.
    Joined {
        reader: Session,
        generation: i32,
        logs: Vec<LogRef>,
    },
    /// The application has processed the records in `[from, to)`.
    Processed {
        reader: Session,
        log: LogRef,
        from: i64,
        to: i64,
    },
    /// The member is about to commit these offsets: the next records to be processed.
    CommitBegan {
        reader: Session,
        commit: u64,
        offsets: Vec<(LogRef, i64)>,
    },
    CommitEnded {
        reader: Session,
        commit: u64,
        ending: Ending,
        error: Option<String>,
    },
    /// The group coordinator's response to OffsetFetch; `None`: no offset is committed.
    CommittedSeen {
        group: String,
        log: LogRef,
        offset: Option<i64>,
        asked_mono_ns: u64,
    },
    /// The harness did not run for `for_ms` until now: it was stopped, had no processor, or could
    /// not write this history. The monotonic times of all events leave that time out.
    HarnessPaused {
        for_ms: u64,
    },
    /// One line of another tool's EDN history of operations. Such a history has no other events.
    Operation {
        edn: String,
    },
    /// The group's committed offset was changed on purpose, from outside the group.
    GroupReset {
        group: String,
        log: LogRef,
        offset: Option<i64>,
    },
    /// The reader is a member of a share group that begins at the start of each log. It receives
    /// some of the records, in any order.
    ShareSubscribed {
        reader: Session,
        group: ShareGroupSettings,
    },
    /// The records of the member's preceding `Polled`, which `broker` returned for a request that
    /// was sent after `asked_mono_ns`.
    Acquired {
        reader: Session,
        log: LogRef,
        broker: i32,
        asked_mono_ns: u64,
        ranges: Vec<AcquiredRange>,
    },
    /// The member has decided about the records that it acquired last of this log, and is about to
    /// tell `broker`.
    AcknowledgeBegan {
        reader: Session,
        log: LogRef,
        broker: i32,
        ranges: Vec<AcknowledgedRange>,
    },
    /// Without an error, the broker has confirmed the member's last acknowledgement of this log.
    /// With one, the outcome is indeterminate.
    AcknowledgeEnded {
        reader: Session,
        log: LogRef,
        error: Option<String>,
    },
    /// The response to DescribeShareGroupOffsets after the load: the group has finished with all
    /// records below `start_offset`, and not with `lag` later ones. `None`: the cluster has no
    /// value.
    ShareProgressSeen {
        group: String,
        log: LogRef,
        start_offset: Option<i64>,
        lag: Option<i64>,
    },
    /// The run tests tiered storage, so it has to prove reads from the remote tier.
    TieringTested,
    TiersSeen {
        log: LogRef,
        offsets: TierOffsets,
    },
    /// A leader answered a search by time.
    Searched {
        log: LogRef,
        search: Search,
    },
    SearchFailed {
        log: LogRef,
        error: String,
    },
}
