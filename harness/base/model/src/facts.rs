//! Facts about the topics, clients and logs of a history, collected by the checker and used by the
//! judge and the reports. Times are milliseconds since the run began.

use crate::history::{LogRef, Phase, Session, TopicRef};
use crate::settings::{ProducerSettings, TopicSettings};
use crate::tiers::TierFacts;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// One topic id and its settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicFacts {
    pub topic: TopicRef,
    pub name: String,
    pub topic_id: [u8; 16],
    /// Its settings over time, each with the time from which it was in force, oldest first.
    pub settings: Vec<(u64, TopicSettings)>,
    pub deleted_ms: Option<u64>,
}

/// One producer session: its settings, and the outcomes of its sends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerFacts {
    pub session: Session,
    pub name: String,
    pub opened_ms: u64,
    pub settings: ProducerSettings,
    /// Its sends by outcome. A send without an outcome counts as indeterminate (`info`).
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
    pub unacknowledged: u64,
    /// When a send first exceeded `message.timeout.ms`. An idempotent librdkafka producer then
    /// bumps its epoch, and the broker cannot recognise what it sends again in the new one as a
    /// duplicate (`rd_kafka_idemp_drain_epoch_bump`, rdkafka_broker.c).
    pub timed_out_ms: Option<u64>,
}

/// What was sent to one log, and how far the final reads got in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFacts {
    pub log: LogRef,
    /// The topic's name.
    pub topic: String,
    /// Acknowledged sends.
    pub ok: u64,
    /// Sends with acks=0.
    pub unacknowledged: u64,
    pub first_ok_ms: Option<u64>,
    pub last_ok_ms: Option<u64>,
    /// When the last send was acknowledged, or with acks=0 transmitted.
    pub last_write_ms: Option<u64>,
    /// The periods in which sends to it were in flight, in the order of time. Gaps of less than
    /// 100 ms are included.
    pub in_flight_ms: Vec<(u64, u64)>,
    /// Pairs of the times at which a record with acks=all was sent and acknowledged, in the order
    /// of the sends. There is at most one pair for each second.
    pub replicated_ms: Vec<(u64, u64)>,
    /// The last settled log start offset, high watermark and leader epoch.
    pub start: Option<i64>,
    pub end: Option<i64>,
    pub leader_epoch: Option<i32>,
    /// Enough independent readers read it from its start to its settled end.
    pub finally_read: bool,
    /// It did not exist after healing, although the run had not deleted its topic.
    pub has_vanished: bool,
    /// Why the final reads of this log are incomplete.
    pub because: Option<String>,
}

/// A time in which the harness did not run. All other times leave it out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HarnessPause {
    /// When the harness continued.
    pub until_ms: u64,
    /// In real time.
    pub length_ms: u64,
}

impl HarnessPause {
    /// A shorter pause breaks no connection, session or group membership of the harness's clients:
    /// their shortest timeout is 1.5 s.
    pub const DISTURBING_MS: u64 = 1_000;

    /// Whether clients, proxies and nodes may need time to recover from it.
    pub fn is_disturbing(&self) -> bool {
        self.length_ms >= HarnessPause::DISTURBING_MS
    }
}

/// Everything that the checker reports about a history, besides its anomalies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryFacts {
    pub topics: Vec<TopicFacts>,
    pub producers: Vec<ProducerFacts>,
    pub logs: Vec<LogFacts>,
    pub phases: Vec<(u64, Phase)>,
    /// The final reads of every log with acknowledged (or acks=0) records are complete.
    pub final_reads_complete: bool,
    /// The final reads as a sentence, or why they are incomplete.
    pub final_reads: String,
    /// Why the history is truncated; `None`: it is complete.
    pub cut: Option<String>,
    pub last_event_ms: u64,
    /// When the last transaction was committed, and when the last one was aborted.
    pub last_commit_ms: Option<u64>,
    pub last_abort_ms: Option<u64>,
    /// The history lacks the settings of a reader, such as its isolation level.
    pub has_unknown_reader: bool,
    /// A member of a share group has reported the delivery counts of its records.
    pub has_acquisitions: bool,
    /// The sessions of librdkafka's consumers that do not have `auto.offset.reset=error`. If one
    /// finds its log truncated, it moves its position back without an event.
    pub self_resetting_readers: BTreeSet<u32>,
    /// In the order of time.
    pub harness_pauses: Vec<HarnessPause>,
    /// `None`: the run did not test tiered storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tiers: Option<TierFacts>,
}
