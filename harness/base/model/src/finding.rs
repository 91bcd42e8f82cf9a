//! The anomalies that a checker found in a history.

use crate::history::{LogRef, RecordId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The part of a history that a kind of anomaly is about. The checker looks for a kind only in
/// histories that have this part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// Sends and reads of records: every history.
    Records,
    /// The replicas' own log files.
    Replicas,
    /// Operations with several sends and polls.
    Operations,
    Transactions,
    /// Consumer groups that commit offsets.
    Groups,
    /// Share groups, whose members acknowledge single records.
    ShareGroups,
    /// Logs with tiered storage.
    Tiers,
    /// Progress of clients after all faults were healed.
    Progress,
}

/// The kinds of anomalies, by their names in Jepsen's Kafka workload and in Adya's thesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    LostWrite,
    Unseen,
    ReadThenLost,
    Reappeared,
    Duplicate,
    InconsistentOffsets,
    ReplicaDivergence,
    Reordered,
    Corrupted,
    Phantom,
    Resurrected,
    PollSkip,
    NonmonotonicPoll,
    IntPollSkip,
    IntNonmonotonicPoll,
    NonmonotonicSend,
    IntNonmonotonicSend,
    IntSendSkip,
    G1a,
    G1b,
    PrecommittedRead,
    G0,
    G0Process,
    G0Realtime,
    G1c,
    G1cProcess,
    G1cRealtime,
    TornTransaction,
    StaleEpochWrite,
    LostCommit,
    CommitRegression,
    Skipped,
    Repeated,
    WrongState,
    DoubleOwner,
    ShareNotProcessed,
    ShareDeliveredAgain,
    WrongOffsetForTime,
    Stuck,
    NeverRecovered,
}

/// Name, scope and definition of each kind, in the order of reports.
static KINDS: [(Kind, &str, Scope, &str); 40] = [
    (
        Kind::LostWrite,
        "lost-write",
        Scope::Records,
        "an acknowledged record is missing from the complete final reads",
    ),
    (
        Kind::Unseen,
        "unseen",
        Scope::Records,
        "an acknowledged record was never read, and the final reads are incomplete: \
         it is lost or late",
    ),
    (
        Kind::ReadThenLost,
        "read-then-lost",
        Scope::Records,
        "a record that a reader saw is missing from the final reads",
    ),
    (
        Kind::Reappeared,
        "reappeared",
        Scope::Records,
        "a record was missing when a reader passed its offset, and present later",
    ),
    (Kind::Duplicate, "duplicate", Scope::Records, "one record at two or more offsets of a log"),
    (
        Kind::InconsistentOffsets,
        "inconsistent-offsets",
        Scope::Records,
        "two readers, or an acknowledgement and a read, disagree about the record at an offset",
    ),
    (
        Kind::ReplicaDivergence,
        "replica-divergence",
        Scope::Replicas,
        "replicas of one log differ below the high watermark",
    ),
    (
        Kind::Reordered,
        "reordered",
        Scope::Records,
        "the log holds a session's records in another order than they were sent",
    ),
    (
        Kind::Corrupted,
        "corrupted",
        Scope::Records,
        "key, headers, value, checksum or CreateTime differ from what was sent",
    ),
    (
        Kind::Phantom,
        "phantom",
        Scope::Records,
        "a record carries this run's stamp, but no client sent it to this log",
    ),
    (
        Kind::Resurrected,
        "resurrected",
        Scope::Records,
        "a record was read whose send had definitely failed",
    ),
    (Kind::PollSkip, "poll-skip", Scope::Records, "a reader skipped existing records"),
    (
        Kind::NonmonotonicPoll,
        "nonmonotonic-poll",
        Scope::Records,
        "a reader moved backward without a seek, a reset or a new assignment",
    ),
    (
        Kind::IntPollSkip,
        "int-poll-skip",
        Scope::Operations,
        "a reader skipped existing records within one poll or transaction",
    ),
    (
        Kind::IntNonmonotonicPoll,
        "int-nonmonotonic-poll",
        Scope::Operations,
        "a reader moved backward within one poll or transaction",
    ),
    (
        Kind::NonmonotonicSend,
        "nonmonotonic-send",
        Scope::Operations,
        "a process's later operation wrote to a lower offset of a log than its earlier one",
    ),
    (
        Kind::IntNonmonotonicSend,
        "int-nonmonotonic-send",
        Scope::Operations,
        "within one transaction, a later send has a lower offset in a log than an earlier one",
    ),
    (
        Kind::IntSendSkip,
        "int-send-skip",
        Scope::Operations,
        "within one transaction, other writers' records are between two sends to a log",
    ),
    (
        Kind::G1a,
        "G1a",
        Scope::Transactions,
        "aborted read: a record of an aborted transaction or of a failed send was read",
    ),
    (
        Kind::G1b,
        "G1b",
        Scope::Transactions,
        "intermediate read: a read_committed reader saw a transaction before its client asked for \
         the commit",
    ),
    (
        Kind::PrecommittedRead,
        "precommitted-read",
        Scope::Transactions,
        "a transaction read a record that it had written itself and not yet committed",
    ),
    (Kind::G0, "G0", Scope::Transactions, "write cycle: a cycle of write-write dependencies"),
    (
        Kind::G0Process,
        "G0-process",
        Scope::Transactions,
        "a cycle of write-write dependencies and per-process order",
    ),
    (
        Kind::G0Realtime,
        "G0-realtime",
        Scope::Transactions,
        "a cycle of write-write dependencies and real-time order",
    ),
    (
        Kind::G1c,
        "G1c",
        Scope::Transactions,
        "circular information flow: a cycle of write-write and write-read dependencies",
    ),
    (
        Kind::G1cProcess,
        "G1c-process",
        Scope::Transactions,
        "a cycle of write-write and write-read dependencies and per-process order",
    ),
    (
        Kind::G1cRealtime,
        "G1c-realtime",
        Scope::Transactions,
        "a cycle of write-write and write-read dependencies and real-time order",
    ),
    (
        Kind::TornTransaction,
        "torn-transaction",
        Scope::Transactions,
        "some records of a transaction are visible after the final reads, and others are missing",
    ),
    (
        Kind::StaleEpochWrite,
        "stale-epoch-write",
        Scope::Transactions,
        "a record that a producer sent after it was fenced became visible",
    ),
    (
        Kind::LostCommit,
        "lost-commit",
        Scope::Groups,
        "an acknowledged offset commit of a group is missing",
    ),
    (
        Kind::CommitRegression,
        "commit-regression",
        Scope::Groups,
        "a group's committed offset moved backward without a reset",
    ),
    (
        Kind::Skipped,
        "skipped",
        Scope::Groups,
        "no member of the group processed a record, and the group committed an offset beyond it",
    ),
    (Kind::Repeated, "repeated", Scope::Groups, "a group processed a record more than once"),
    (
        Kind::WrongState,
        "wrong-state",
        Scope::Groups,
        "the state of an application lacks a committed update, or has one that was not committed",
    ),
    (
        Kind::DoubleOwner,
        "double-owner",
        Scope::Groups,
        "two members owned one partition in the same generation",
    ),
    (
        Kind::ShareNotProcessed,
        "share-not-processed",
        Scope::ShareGroups,
        "no member of the share group accepted or rejected a record, and the group's start offset \
         is beyond it",
    ),
    (
        Kind::ShareDeliveredAgain,
        "share-delivered-again",
        Scope::ShareGroups,
        "a record was delivered to a share group after a broker had confirmed that it was accepted \
         or rejected",
    ),
    (
        Kind::WrongOffsetForTime,
        "wrong-offset-for-time",
        Scope::Tiers,
        "a search by time did not return the first record with that timestamp or a later one",
    ),
    (
        Kind::Stuck,
        "stuck",
        Scope::Progress,
        "a reader received no records for too long after all faults were healed",
    ),
    (
        Kind::NeverRecovered,
        "never-recovered",
        Scope::Progress,
        "a log could not be written and read for too long after all faults were healed",
    ),
];

impl Kind {
    /// Every kind, in the order of reports.
    pub fn all() -> impl Iterator<Item = Kind> {
        KINDS.iter().map(|(kind, ..)| *kind)
    }

    /// The name in `verdict.json` and in reports, such as `lost-write`.
    pub fn as_str(self) -> &'static str {
        let (_, name, _, _) = KINDS[self as usize];
        name
    }

    /// The part that a history must have for this kind to be checked.
    pub fn scope(self) -> Scope {
        let (_, _, scope, _) = KINDS[self as usize];
        scope
    }

    /// The kinds of dependency cycles, strongest evidence first.
    pub const CYCLES: [Kind; 6] = [
        Kind::G0,
        Kind::G0Process,
        Kind::G0Realtime,
        Kind::G1c,
        Kind::G1cProcess,
        Kind::G1cRealtime,
    ];

    /// Whether it is one of [`Kind::CYCLES`].
    pub fn is_cycle(self) -> bool {
        Kind::CYCLES.contains(&self)
    }

    /// Whether it is a cycle with write-read dependencies.
    pub fn has_reads(self) -> bool {
        matches!(self, Kind::G1c | Kind::G1cProcess | Kind::G1cRealtime)
    }

    /// The definition, as a sentence.
    pub fn about(self) -> &'static str {
        let (_, _, _, definition) = KINDS[self as usize];
        definition
    }

    /// The inverse of [`Kind::as_str`]; `None`: no kind has this name.
    pub fn from_name(name: &str) -> Option<Kind> {
        Kind::all().find(|kind| kind.as_str() == name)
    }
}

impl JsonSchema for Kind {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Anomaly".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let names = Vec::from_iter(Kind::all().map(Kind::as_str));
        schemars::json_schema!({ "type": "string", "enum": names })
    }
}

impl Serialize for Kind {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for Kind {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Kind, D::Error> {
        let name = String::deserialize(deserializer)?;
        Kind::from_name(&name)
            .ok_or_else(|| serde::de::Error::custom(format!("unknown kind of anomaly: {name}")))
    }
}

/// `unknown`: the history does not allow an answer, and `because` says why.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CheckVerdict {
    Valid,
    Invalid,
    Unknown,
}

/// One operation that proves a finding; the entries of a finding are in the order in which a report
/// shows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Evidence {
    /// Milliseconds since the run began.
    pub at_ms: u64,
    /// `send`, `ok`, `fail`, `info`, `polled`, `final read`, …
    pub what: String,
    /// The client's session number.
    pub session: u32,
    pub id: Option<RecordId>,
    pub offset: Option<i64>,
    /// The operation's number in the history (`:index` in EDN), if it has one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub index: Option<u64>,
    /// The broker that responded, if the client library reported it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub broker: Option<i32>,
}

/// One edge of a dependency cycle: why one operation precedes another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CycleStep {
    /// The two operations, as indexes into the finding's evidence.
    pub from: usize,
    pub to: usize,
    pub edge: Edge,
    /// For write-write and write-read dependencies: the log.
    pub log: Option<LogRef>,
    /// The reason as a sentence.
    pub because: String,
}

/// Why operation A precedes operation B (Elle's dependency edges).
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Edge {
    /// ww: B wrote the next record of a log after A's.
    WriteWrite,
    /// wr: B read a record that A wrote.
    WriteRead,
    /// One process performed A before B.
    Process,
    /// A had completed before B was invoked.
    Realtime,
}

/// [`Finding::outcome`] of records that may have reached their limit of deliveries with a few
/// deliveries that no member received.
pub const NEAR_DELIVERY_LIMIT: &str = "near the delivery limit";

/// [`Evidence::what`] of a search by time whose answer is after a matching record.
pub const SKIPPED_BY_SEARCH: &str = "skipped by search";

/// An anomaly of neighbouring records of one log, summarised by counts and bounds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    pub kind: Kind,
    pub log: LogRef,
    pub topic: String,
    /// The number of records concerned; 1 for a cycle.
    pub count: u64,
    /// The lowest and highest offset concerned, if known.
    pub first_offset: Option<i64>,
    pub last_offset: Option<i64>,
    /// The first few of the records.
    pub ids: Vec<RecordId>,
    /// The outcome of the sends, if it matters: `ok`, `info`, `unacknowledged`. For groups: when
    /// they commit. For duplicates: `new epoch` if the producer's epoch was bumped in between. For
    /// records that a share group did not process: `near the delivery limit`, or nothing.
    pub outcome: Option<String>,
    /// When the first and the last of them were acknowledged, in milliseconds since the run began.
    pub first_ack_ms: Option<u64>,
    pub last_ack_ms: Option<u64>,
    /// For acknowledgements without an offset: when the last of the records was sent.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub last_sent_ms: Option<u64>,
    /// What was observed, in full sentences.
    pub because: String,
    pub evidence: Vec<Evidence>,
    /// For cycles: the edges, of which the last one leads back to the first operation.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub cycle: Vec<CycleStep>,
}

/// The result for one kind of anomaly over the whole history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Check {
    pub name: String,
    pub verdict: CheckVerdict,
    /// Exact number of records (or offsets) concerned.
    pub count: u64,
    /// Why the verdict is `unknown`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub because: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub findings: Vec<Finding>,
}

impl Check {
    /// Whether it found anomalies that Kafka does not allow.
    pub fn has_anomalies(&self) -> bool {
        self.count > 0 && self.verdict != CheckVerdict::Valid
    }
}

/// The number of operations in a history, by kind and outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Counts {
    /// Sends by outcome.
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
    pub unacknowledged: u64,
    /// Distinct records of this run that at least one reader saw.
    pub read: u64,
    /// Distinct records that the final reads saw, by the outcome of their sends.
    pub ok_read: u64,
    pub info_read: u64,
    pub unacknowledged_read: u64,
    /// Distinct acknowledged records that the final reads did not see because of retention,
    /// compaction, DeleteRecords or the deletion of their topic.
    pub ok_removed: u64,
    /// Those of them that no reader had received.
    pub ok_removed_unread: u64,
    /// Acknowledged records that are missing, and of which the history does not show whether they
    /// were lost or removed.
    pub ok_undecided: u64,
    /// acks=0 records that the complete final reads did not see. They are counted, and not reported
    /// as lost.
    pub unacknowledged_missing: u64,
    /// Records without this run's stamp.
    pub foreign: u64,
    /// Records that polls returned, repeated reads included.
    pub polled: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_its_own_row_and_is_found_by_name() {
        for (at, kind) in Kind::all().enumerate() {
            assert_eq!(kind as usize, at);
            assert_eq!(Kind::from_name(kind.as_str()), Some(kind));
        }
        assert_eq!(Kind::from_name("lost"), None);
    }
}
