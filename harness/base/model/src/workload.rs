//! The catalogue of workloads: their names, and the kinds of their clients.
//!
//! The validation of a plan derives from the catalogue which keys and faults fit a workload. The
//! workloads themselves are in `workloads/suite`.

use crate::settings::Isolation;
use serde::Serialize;

/// How the producers of a workload send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Producers {
    Plain,
    Transactional,
}

/// How the consumers of a workload get their records, and what they do with them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consumers {
    /// Each one reads all partitions, without a group.
    Assigned,
    /// A consumer group that commits its offsets.
    Group,
    /// A consumer group that copies records, in transactions that include its offsets.
    Copiers,
    /// A share group (KIP-932).
    ShareGroup,
    /// Instances of a Kafka Streams application.
    Streams,
}

macro_rules! catalogue {
    ($($variant:ident, $name:literal, $producers:ident, $consumers:ident, $about:literal;)+) => {
        /// The `name` in the `[workload]` of a plan.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
        pub enum WorkloadName {
            $(#[doc = $about] #[serde(rename = $name)] $variant),+
        }

        impl WorkloadName {
            /// Every workload, in the order of the catalogue.
            pub const ALL: &[WorkloadName] = &[$(WorkloadName::$variant),+];

            /// The name in plans.
            pub fn as_str(self) -> &'static str {
                [$($name),+][self as usize]
            }

            /// Whether its producers send with or without transactions.
            pub fn producers(self) -> Producers {
                [$(Producers::$producers),+][self as usize]
            }

            /// How its consumers get their records.
            pub fn consumers(self) -> Consumers {
                [$(Consumers::$consumers),+][self as usize]
            }

            /// The description for `highwater list workloads`.
            pub fn about(self) -> &'static str {
                [$($about),+][self as usize]
            }
        }
    };
}

// Variant, name, `Producers`, `Consumers`, description.
catalogue! {
    Queue, "queue", Plain, Assigned,
        "producers send at a set rate; consumers read assigned partitions";
    Groups, "groups", Plain, Group,
        "producers send at a set rate; a consumer group, whose members leave and join, processes \
         the records";
    Transactions, "transactions", Transactional, Assigned,
        "producers send and read in transactions, of which some are aborted or fenced; consumers \
         read committed records";
    ExactlyOnce, "exactly-once", Plain, Copiers,
        "producers send at a set rate; a consumer group copies the records and commits its offsets \
         in the same transactions";
    ShareGroups, "share-groups", Plain, ShareGroup,
        "producers send at a set rate; a share group, whose members leave and join, accepts, \
         releases or rejects each record";
    Streams, "streams", Plain, Streams,
        "producers send at a set rate; a Kafka Streams application, whose instances leave and \
         crash, counts and copies the records";
}

impl WorkloadName {
    /// The isolation level of its consumers.
    pub fn isolation(self) -> Isolation {
        match self.is_transactional() || self.copies_records() {
            true => Isolation::ReadCommitted,
            // Kafka's default.
            false => Isolation::ReadUncommitted,
        }
    }

    /// Whether its producers send in transactions.
    pub fn is_transactional(self) -> bool {
        self.producers() == Producers::Transactional
    }

    /// Whether its consumers are members of a consumer group or of a share group.
    pub fn has_group(self) -> bool {
        self.consumers() != Consumers::Assigned
    }

    /// Whether its group copies the records into a second topic.
    pub fn copies_records(self) -> bool {
        matches!(self.consumers(), Consumers::Copiers | Consumers::Streams)
    }

    /// Whether it uses a group coordinator or transaction coordinators.
    pub fn has_coordinators(self) -> bool {
        self.has_group() || self.is_transactional()
    }

    /// Whether highwater begins and ends transactions for it. Kafka Streams does that itself.
    pub fn needs_transactions(self) -> bool {
        self.is_transactional() || self.consumers() == Consumers::Copiers
    }
}
