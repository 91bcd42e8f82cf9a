//! The keys of `[program]`.

use crate::plan::CommandLine;
use crate::units::{Millis, Rate};
use model::program::Delivery;
use schemars::JsonSchema;
use serde::Deserialize;

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "Program")]
pub struct RawProgram {
    /// The program with its arguments, quoted as for a shell. No shell runs it.
    pub command: Option<CommandLine>,
    /// 1 to 16; their names are `i1`, `i2` and so on.
    /// Default: 1
    pub instances: Option<u32>,
    /// A text file with placeholders; each instance gets a copy with the same name.
    pub config: Option<String>,
    /// The first broker is also reachable at this port of 127.0.0.1.
    pub port: Option<std::num::NonZeroU16>,
    /// A topic. A record is accepted if it was acknowledged with acks=all, or is in the topic at
    /// the end.
    pub input: Option<String>,
    /// A path, which is created. A record is accepted when its line is appended.
    pub input_file: Option<String>,
    /// A URL of plain HTTP. A record is accepted if its POST gets a status of 2xx within 10 s.
    pub input_http: Option<String>,
    /// A shell command with `{record}`, which is quoted. A record is accepted if it exits with 0
    /// within 10 s.
    pub input_command: Option<String>,
    /// `{id}`: 15 digits. `{key}`: `key-0` and so on, which is also the key in a topic. `{time}`:
    /// milliseconds since 1970.
    /// Default: `{"id":"{id}","key":"{key}"}`
    pub record: Option<String>,
    /// Of all keys together; at most `2000/s`. While the program delivers records that are older
    /// than 10 s, each key gets at most one a second.
    /// Default: `20/s`
    pub rate: Option<Rate>,
    /// Topics, each of which must get every record. They are read with `read_committed`.
    pub output: Vec<String>,
    /// A shell command that prints a line for each row of a sink; with `ordered`, in the order of
    /// the writes. It runs twice a second, and must also work after the program's shutdown.
    pub output_command: Option<String>,
    /// A topic; a record in it needs no other copy.
    pub dead_letter: Option<String>,
    /// Further topics that are created, and not checked.
    pub topics: Vec<String>,
    /// What the program promises: `at-least-once`, `exactly-once` or `at-most-once`.
    /// Default: `at-least-once`
    pub promise: Delivery,
    /// The records of each key keep their order.
    /// Default: false
    pub ordered: bool,
    /// The time without progress after which the program is stuck.
    /// Default: `90s`
    pub patience: Option<Millis>,
    /// Adds the recipe `long-outage`: two brokers are down for so long.
    pub long_outage: Option<Millis>,
}
