//! The section `[program]` of a plan: a program of the user, which is tested as a black box.

use super::CommandLine;
use crate::units::{Millis, Rate};
use model::program::Delivery;
use serde::Serialize;

/// A program with its input, its outputs and its promises. Its texts may have placeholders such as
/// `{bootstrap}` (docs/reference/programs.md).
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Program {
    pub command: CommandLine,
    pub instances: u32,
    /// A file with placeholders. Each instance gets a copy with its values, at `{config}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<String>,
    /// A broker is also reachable at this port of 127.0.0.1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    #[serde(flatten)]
    pub input: Input,
    /// The template of an input record. It contains the placeholder `{id}`.
    pub record: String,
    /// Input records per second, of all record keys together; never unlimited.
    pub rate: Rate,
    /// The topics that every record must reach.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
    /// A shell command that prints a line for each record in a sink.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output_command: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_letter: Option<String>,
    /// Further topics that the program needs. They are not checked.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<String>,
    pub promise: Delivery,
    /// Whether the program promises to keep the order of the records of each key.
    pub ordered: bool,
    /// The time without progress after which the program counts as stuck.
    pub patience: Millis,
}

/// How a program gets its records.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub enum Input {
    #[serde(rename = "input")]
    Topic(String),
    /// Each record is a line that is appended to this file.
    #[serde(rename = "input_file")]
    File(String),
    /// Each record is the body of a POST to this URL. A status of 2xx acknowledges it.
    #[serde(rename = "input_http")]
    Http(String),
    /// A shell command with `{record}`. The exit code 0 acknowledges the record.
    #[serde(rename = "input_command")]
    Command(String),
}

impl Program {
    /// About how long the shipped faults take, with the waits for the program.
    pub const EXPECTED_MS: u64 = 300_000;

    /// The topic that it reads. `None`: it gets its records from a file, by HTTP or by a command.
    pub fn input_topic(&self) -> Option<&str> {
        match &self.input {
            Input::Topic(name) => Some(name),
            Input::File(_) | Input::Http(_) | Input::Command(_) => None,
        }
    }

    /// All topics that the run creates for it.
    pub fn all_topics(&self) -> impl Iterator<Item = &str> {
        let others = self.output.iter().chain(&self.dead_letter).chain(&self.topics);
        self.input_topic().into_iter().chain(others.map(String::as_str))
    }
}
