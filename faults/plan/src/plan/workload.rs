//! The section `[workload]` of a plan.

use crate::units::{Bytes, Millis, Rate};
use model::settings::{Acks, Commits, GroupProtocol, Isolation};
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;

/// The clients and their load.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Workload {
    pub name: WorkloadName,
    pub producers: u32,
    pub consumers: u32,
    /// Records per second of all producers together.
    pub rate: Rate,
    /// The size of a record's value.
    pub record_bytes: Bytes,
    #[serde(serialize_with = "acks_as_text")]
    pub acks: Acks,
    pub idempotence: bool,
    /// How often the client library retries a send.
    pub retries: u32,
    /// `max.in.flight.requests.per.connection`
    pub in_flight: u32,
    /// Of consumer groups: when a member commits offsets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commits: Option<Commits>,
    /// Of workloads with transactions: the maximum number of records in a transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction_records: Option<u32>,
    /// Of workloads with transactions: the share of transactions that the workload aborts, from 0 to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aborts: Option<f64>,
    /// Of consumer groups: how often a member leaves and another one joins. Of transactional producers: how often a second producer takes
    /// over the transactional id of one with an open transaction. 0: never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub churn: Option<Millis>,
    /// How the members of a group get their partitions. `None`: by the classic protocol, if there is a group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group_protocol: Option<GroupProtocol>,
    /// The consumers are in these racks in turn (`client.rack`), so that they read from followers there (KIP-392).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub consumer_racks: Vec<String>,
    /// Of Kafka Streams: the directory with its `libs/*.jar`. `None`: that of the target, or of the environment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kafka_home: Option<String>,
    /// Additional properties of the producers, by librdkafka's names.
    pub properties: BTreeMap<String, String>,
}

fn acks_as_text<S: Serializer>(acks: &Acks, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(acks.as_str())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum WorkloadName {
    /// Producers send, consumers read assigned partitions.
    Queue,
    /// Producers send, a consumer group processes the records and commits offsets.
    Groups,
    /// Producers send and read in transactions.
    Transactions,
    /// Producers send; a consumer group copies the records into a second topic, in transactions that include its offsets.
    ExactlyOnce,
    /// Producers send, a share group (KIP-932) processes the records and acknowledges each one.
    ShareGroups,
    /// Producers send; a Kafka Streams application counts the records in a state store and copies them, exactly once.
    Streams,
}

impl WorkloadName {
    pub const ALL: [WorkloadName; 6] = [
        WorkloadName::Queue,
        WorkloadName::Groups,
        WorkloadName::Transactions,
        WorkloadName::ExactlyOnce,
        WorkloadName::ShareGroups,
        WorkloadName::Streams,
    ];

    /// The description for `highwater list workloads`.
    pub fn about(self) -> &'static str {
        match self {
            WorkloadName::Queue => {
                "producers send at a set rate; consumers read assigned partitions"
            }
            WorkloadName::Groups => {
                "producers send at a set rate; a consumer group, whose members leave and join, processes the records"
            }
            WorkloadName::Transactions => {
                "producers send and read in transactions, of which some are aborted or fenced; consumers read committed records"
            }
            WorkloadName::ExactlyOnce => {
                "producers send at a set rate; a consumer group copies the records and commits its offsets in the same transactions"
            }
            WorkloadName::ShareGroups => {
                "producers send at a set rate; a share group, whose members leave and join, accepts, releases or rejects each record"
            }
            WorkloadName::Streams => {
                "producers send at a set rate; a Kafka Streams application, whose instances leave and crash, counts and copies the records"
            }
        }
    }

    /// The isolation level of its consumers.
    pub fn isolation(self) -> Isolation {
        match self {
            // Kafka's default.
            WorkloadName::Queue | WorkloadName::Groups | WorkloadName::ShareGroups => {
                Isolation::ReadUncommitted
            }
            WorkloadName::Transactions | WorkloadName::ExactlyOnce | WorkloadName::Streams => {
                Isolation::ReadCommitted
            }
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            WorkloadName::Queue => "queue",
            WorkloadName::Groups => "groups",
            WorkloadName::Transactions => "transactions",
            WorkloadName::ExactlyOnce => "exactly-once",
            WorkloadName::ShareGroups => "share-groups",
            WorkloadName::Streams => "streams",
        }
    }

    /// Whether its producers send in transactions.
    pub fn is_transactional(self) -> bool {
        self == WorkloadName::Transactions
    }

    /// Whether its consumers are members of a consumer group or of a share group.
    pub fn has_group(self) -> bool {
        !matches!(self, WorkloadName::Queue | WorkloadName::Transactions)
    }

    /// Whether its group copies the records into a second topic.
    pub fn copies_records(self) -> bool {
        matches!(self, WorkloadName::ExactlyOnce | WorkloadName::Streams)
    }

    /// Whether it uses a group coordinator or transaction coordinators.
    pub fn has_coordinators(self) -> bool {
        self != WorkloadName::Queue
    }

    /// Whether highwater begins and ends transactions for it. Kafka Streams does that itself.
    pub fn needs_transactions(self) -> bool {
        matches!(self, WorkloadName::Transactions | WorkloadName::ExactlyOnce)
    }
}
