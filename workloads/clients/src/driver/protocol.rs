//! The messages of docs/reference/driver-protocol.md.

use crate::ClientError;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use model::settings::Acks;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;

pub(super) const VERSION: u32 = 1;

pub(super) type Properties = BTreeMap<String, String>;

/// A message to a driver.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Request<'a> {
    Ping,
    Exit,
    Token { text: &'a str, expires_wall_ms: i64, extensions: Properties },
    OpenProducer(Open<'a>),
    OpenReader(Open<'a>),
    OpenMember(Open<'a>),
    Close,
    Send { records: Vec<SentRecord<'a>> },
    InitTransactions,
    BeginTransaction,
    CommitTransaction,
    AbortTransaction,
    SendOffsets { member: u32, offsets: Vec<Position> },
    Poll { wait_ms: u64, records_max: usize },
    Commit { offsets: Vec<Position> },
    Seek { offsets: Vec<Position> },
}

impl Request<'_> {
    pub(super) fn line(&self, instance: Option<u32>) -> Vec<u8> {
        #[derive(Serialize)]
        struct Line<'a> {
            #[serde(flatten)]
            request: &'a Request<'a>,
            #[serde(skip_serializing_if = "Option::is_none")]
            instance: Option<u32>,
        }
        let line = serde_json::to_vec(&Line { request: self, instance });
        let mut line = line.expect("all keys are texts");
        line.push(b'\n');
        line
    }

    /// Its `type`.
    pub(super) fn name(&self) -> String {
        serde_json::json!(self)["type"].to_string()
    }
}

#[derive(Serialize)]
pub(crate) struct Open<'a> {
    pub bootstrap_servers: &'a str,
    pub properties: &'a Properties,
    pub native_properties: &'a Properties,
    pub security: Properties,
    pub java_security: &'a Properties,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub offsets: Vec<Position>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<String>,
}

#[derive(Serialize)]
pub(crate) struct SentRecord<'a> {
    pub id: u64,
    pub topic: &'a str,
    pub partition: u32,
    pub timestamp_ms: i64,
    pub key: Option<Bytes>,
    pub value: Bytes,
}

/// A partition, and in most messages an offset in it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Position {
    pub topic: String,
    pub partition: u32,
    pub offset: Option<i64>,
}

impl Position {
    pub(crate) fn list<O: Copy + Into<Option<i64>>>(
        topic: &str,
        offsets: &BTreeMap<u32, O>,
    ) -> Vec<Position> {
        let position = |(&partition, &offset): (&u32, &O)| Position {
            topic: topic.to_owned(),
            partition,
            offset: offset.into(),
        };
        offsets.iter().map(position).collect()
    }
}

/// A message from a driver.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum Message {
    Hello(Hello),
    Pong,
    Reply(Box<Reply>),
    Outcomes {
        instance: u32,
        #[serde(default, deserialize_with = "or_empty")]
        outcomes: Vec<SendOutcome>,
    },
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(super) struct Hello {
    pub protocol: u32,
    pub library: String,
    pub version: String,
    #[serde(default, deserialize_with = "or_empty")]
    pub capabilities: Vec<Capability>,
}

/// A part of the protocol that a driver implements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Capability {
    Producer,
    Reader,
    Group,
    Transactions,
    OffsetsInTransactions,
    ConsumerProtocol,
    Tokens,
    /// Of a later version of highwater.
    #[serde(other)]
    Unknown,
}

impl fmt::Display for Capability {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(formatter)
    }
}

#[derive(Deserialize)]
pub(crate) struct Reply {
    pub instance: u32,
    pub error: Option<ClientError>,
    #[serde(default, deserialize_with = "or_empty")]
    pub untranslated: Vec<String>,
    #[serde(default, deserialize_with = "or_empty")]
    pub properties: Properties,
    pub producer: Option<EffectiveProducer>,
    #[serde(default, deserialize_with = "or_empty")]
    pub records: Vec<PolledRecord>,
    #[serde(default, deserialize_with = "or_empty")]
    pub positions: Vec<Position>,
    #[serde(default, deserialize_with = "or_empty")]
    pub rebalances: Vec<Rebalance>,
}

#[derive(Deserialize)]
pub(crate) struct EffectiveProducer {
    pub acks: Acks,
    pub idempotence: bool,
    pub retries: u32,
    pub in_flight_requests_max: u32,
}

#[derive(Deserialize)]
pub(crate) struct PolledRecord {
    pub topic: String,
    pub partition: u32,
    pub offset: i64,
    pub timestamp_ms: Option<i64>,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Rebalance {
    Revoked {
        #[serde(default, deserialize_with = "or_empty")]
        partitions: Vec<Position>,
    },
    Assigned {
        #[serde(default, deserialize_with = "or_empty")]
        partitions: Vec<Position>,
        committed: Option<Vec<Position>>,
        age_ms: Option<u32>,
    },
}

#[derive(Deserialize)]
pub(crate) struct SendOutcome {
    pub id: u64,
    pub outcome: OutcomeClass,
    pub partition: Option<i64>,
    pub offset: Option<i64>,
    pub error: Option<String>,
    #[serde(default, deserialize_with = "or_empty")]
    pub fatal: bool,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OutcomeClass {
    Ok,
    Fail,
    Info,
}

/// In base64.
pub(crate) struct Bytes(pub Vec<u8>);

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        BASE64.decode(String::deserialize(deserializer)?).map(Bytes).map_err(D::Error::custom)
    }
}

/// Go writes an empty list as `null`.
fn or_empty<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// A driver's text as one short line, without secrets and control characters.
pub(crate) fn printable(text: &str) -> String {
    const CHARACTERS_MAX: usize = 200;
    let masked = secrets::mask_foreign(text.trim());
    let mut characters = masked.chars().map(|c| if c.is_control() { ' ' } else { c });
    let mut line: String = characters.by_ref().take(CHARACTERS_MAX).collect();
    line.extend(characters.next().map(|_| '…'));
    line
}
