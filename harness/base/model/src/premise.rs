//! The settings on which a verdict rests, each with how it is known.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A setting on which the verdict rests, and how its value is known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Premise {
    /// The name of a topic, `producers` or `cluster`.
    pub subject: String,
    pub name: String,
    pub value: String,
    pub basis: Basis,
    /// When it was set or read, since the run began.
    pub at_ms: Option<u64>,
}

/// How highwater knows the value of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Basis {
    Set,
    Reported,
    Stated,
    Assumed,
    /// Of a client's property that the run does not set.
    LibraryDefault,
}

impl Basis {
    /// A phrase for reports, such as `reported by the cluster`.
    pub fn describe(self) -> &'static str {
        match self {
            Basis::Set => "set by highwater",
            Basis::Reported => "reported by the cluster",
            Basis::Stated => "stated in the plan or the cluster file, and not verified",
            Basis::Assumed => "assumed: Apache Kafka's default",
            Basis::LibraryDefault => "the default of the client library",
        }
    }
}
