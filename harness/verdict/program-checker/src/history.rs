//! The events of `program/history.jsonl`, one JSON object a line.
//!
//! Records are numbered from 0 in the order in which they are sent. The id of a record is
//! [`Setup::first_id`] plus its number. Outputs are numbered by their place in [`Setup::outputs`].

use model::program::Delivery;
use model::settings::{Acks, Isolation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One line of the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// By the run's clock.
    pub at_ms: u64,
    #[serde(flatten)]
    pub event: Event,
}

/// What highwater did to the program, or observed of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// The first event.
    Setup(Setup),
    Phase {
        phase: Phase,
    },
    /// highwater is about to give the record to the input.
    Send {
        record: u32,
        key: u32,
    },
    /// With an error, the input has not acknowledged the record, but may have it all the same.
    Sent {
        record: u32,
        error: Option<String>,
    },
    /// These records have appeared in an output, or have appeared again.
    Arrived {
        output: usize,
        records: Vec<u32>,
    },
    /// The first record of an output that has no id of this run.
    Unidentified {
        output: usize,
        text: String,
    },
    /// An attempt to read an output has failed.
    Unreadable {
        output: usize,
        error: String,
    },
    /// An instance has exited, although highwater had not stopped it.
    Exited {
        instance: String,
        status: String,
    },
    /// An instance has exited after a signal of highwater.
    Stopped {
        status: String,
    },

    /// The proxy has seen a client of the program do this for the first time.
    Client {
        client: Client,
    },
    /// The proxy has seen the end of a Produce request to an output topic.
    Produced {
        output: usize,
        records: Vec<u32>,
        write: Write,
    },
    /// The proxy has seen the commit of an offset of the input topic, outside of a transaction.
    Committed {
        partition: u32,
        offset: i64,
    },

    /// The last wait has ended: all records have arrived, or none for [`Setup::patience_ms`].
    Drained,
    /// A part of the final reads, after the program has stopped. `None`: of the input topic.
    Read {
        output: Option<usize>,
        records: Vec<FoundCopy>,
    },
    /// The final read has covered an output from its first record to its end. `None`: the input
    /// topic.
    ReadToEnd {
        output: Option<usize>,
    },
    /// The final offsets of a group in the input topic, by partition.
    Offsets {
        group: String,
        offsets: Vec<(u32, i64)>,
    },
}

/// The program under test: its input, its outputs, and what it promises.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Setup {
    /// The program's command line, with its placeholders.
    pub command: String,
    pub instances: u32,
    pub delivery: Delivery,
    /// The program promises to keep the order of the records of each key.
    pub is_ordered: bool,
    /// The keys are numbered from 0. A key has one record in flight at a time.
    pub keys: u32,
    pub first_id: u64,
    /// For people: `the topic orders`.
    pub input: String,
    pub is_input_topic: bool,
    pub outputs: Vec<Output>,
    /// A program that makes no progress for so long is stuck.
    pub patience_ms: u64,
}

/// A place where highwater looks for the ids of the program's records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Output {
    /// The name of the topic, or `the sink`.
    pub name: String,
    pub kind: OutputKind,
}

/// How an output is read, and whether every record must reach it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OutputKind {
    Topic,
    /// A record in it needs no copy in any other output.
    DeadLetterTopic,
    /// What a command lists.
    Sink,
}

/// Only the records of the phases `Baseline` and `Load` must arrive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// A few records a second show whether the program works, and keep it from being idle.
    #[default]
    Probing,
    Baseline,
    Load,
}

/// The id of a record in a record of a topic, or in a line of a sink.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundCopy {
    pub record: u32,
    pub position: Position,
    /// How often the id is there: a format may repeat it, and a batch may have a duplicate.
    pub times: u32,
}

/// In a sink, the partition is 0, and the offset is the number of the line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    pub partition: u32,
    pub offset: i64,
    /// The number of other ids that precede it in its record or line.
    pub index: u32,
}

/// What the requests of a client show about its configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "role", rename_all = "snake_case")]
pub enum Client {
    /// It has sent any request.
    Connected,
    /// It writes to an output topic.
    Producer { acks: Acks, is_idempotent: bool, is_transactional: bool },
    /// It reads the input topic.
    Consumer { isolation: Isolation },
    /// It has joined this group with the classic protocol.
    Member { group: String },
    /// It commits offsets of the input topic for this group.
    Committer { group: String },
}

/// One attempt to write records to an output topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    pub acks: Acks,
    pub is_transactional: bool,
    pub response: Response,
}

/// The response to a Produce request, as the program received it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Response {
    Acknowledged,
    /// By Kafka's name: `NOT_ENOUGH_REPLICAS`.
    Error(String),
    /// The connection ended first, or the request had acks=0.
    Missing,
}
