//! Faults that a proxy injects on the links of a broker: on connections, and on Kafka requests and
//! responses.

pub mod names;

use super::{Direction, FaultName, Value};
use crate::units::{Bytes, Millis};
pub use names::{Api, ErrorCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The distribution of delays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Distribution {
    /// Delay ± spread.
    #[default]
    Uniform,
    /// The spread is the standard deviation.
    Normal,
    /// At least the delay, with a long tail; on average half the spread more.
    Pareto,
}

impl Distribution {
    /// The value of `distribution` in plans.
    pub fn as_str(self) -> &'static str {
        match self {
            Distribution::Uniform => "uniform",
            Distribution::Normal => "normal",
            Distribution::Pareto => "pareto",
        }
    }
}

/// A fault on links. The catalogue describes each, and docs/reference/faults.md its parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    Delay {
        delay: Millis,
        spread: Millis,
        distribution: Distribution,
        direction: Direction,
    },
    Rate {
        bytes_per_second: Bytes,
    },
    /// Connections are reset at the injection, and then with the period `again`, if there is one.
    Reset {
        again: Option<Millis>,
    },
    HalfOpen,
    Slice {
        bytes: Bytes,
        pause: Millis,
    },
    LimitBytes {
        bytes: Bytes,
    },
    /// `percent` of the TCP segments are lost, and each loss stops the data for `stop`.
    Loss {
        percent: u8,
        stop: Millis,
    },
    LoseResponse {
        api: Api,
        percent: u8,
    },
    DelayApi {
        api: Api,
        delay: Millis,
    },
    /// Each request stops in its middle for `pause`, and its sender cannot write meanwhile.
    StallRequest {
        api: Api,
        pause: Millis,
    },
    FailApi {
        api: Api,
        error: ErrorCode,
        percent: u8,
    },
    StaleMetadata,
    /// The next request waits until the fault is healed. `direction`: of the request.
    HoldRequest {
        api: Api,
        direction: Direction,
        /// The sender's connection is closed at once, so that it need not time out to retry.
        disconnect: bool,
    },
    /// The next response waits until the fault is healed. `direction`: of the response.
    HoldResponse {
        api: Api,
        direction: Direction,
    },
}

impl Link {
    /// The fault without its parameters.
    pub fn name(self) -> FaultName {
        match self {
            Link::Delay { .. } => FaultName::Delay,
            Link::Rate { .. } => FaultName::Rate,
            Link::Reset { .. } => FaultName::Reset,
            Link::HalfOpen => FaultName::HalfOpen,
            Link::Slice { .. } => FaultName::Slice,
            Link::LimitBytes { .. } => FaultName::LimitBytes,
            Link::Loss { .. } => FaultName::Loss,
            Link::LoseResponse { .. } => FaultName::LoseResponse,
            Link::DelayApi { .. } => FaultName::DelayApi,
            Link::StallRequest { .. } => FaultName::StallRequest,
            Link::FailApi { .. } => FaultName::FailApi,
            Link::StaleMetadata => FaultName::StaleMetadata,
            Link::HoldRequest { .. } => FaultName::HoldRequest,
            Link::HoldResponse { .. } => FaultName::HoldResponse,
        }
    }

    /// All parameters with their keys in a plan. Keys without a value are left out.
    pub fn parameters(self) -> Vec<(&'static str, Value)> {
        let text = |value: &dyn ToString| Value::Text(value.to_string());
        let percentage = |percent: u8| ("percent", Value::Number(u64::from(percent)));
        match self {
            Link::Delay { delay, spread, distribution, direction } => vec![
                ("delay", text(&delay)),
                ("spread", text(&spread)),
                ("distribution", text(&distribution.as_str())),
                ("direction", text(&direction.as_str())),
            ],
            Link::Rate { bytes_per_second } => vec![("bytes_per_second", text(&bytes_per_second))],
            Link::Reset { again: None } | Link::HalfOpen | Link::StaleMetadata => Vec::new(),
            Link::Reset { again: Some(again) } => vec![("again", text(&again))],
            Link::Slice { bytes, pause } => vec![("bytes", text(&bytes)), ("pause", text(&pause))],
            Link::LimitBytes { bytes } => vec![("bytes", text(&bytes))],
            Link::Loss { percent, stop } => vec![percentage(percent), ("stop", text(&stop))],
            Link::LoseResponse { api, percent } => {
                vec![("api", text(&api.name)), percentage(percent)]
            }
            Link::DelayApi { api, delay } => {
                vec![("api", text(&api.name)), ("delay", text(&delay))]
            }
            Link::StallRequest { api, pause } => {
                vec![("api", text(&api.name)), ("pause", text(&pause))]
            }
            Link::FailApi { api, error, percent } => {
                vec![("api", text(&api.name)), ("error", text(&error.name)), percentage(percent)]
            }
            Link::HoldRequest { api, direction, disconnect } => vec![
                ("api", text(&api.name)),
                ("direction", direction.into()),
                ("disconnect", disconnect.into()),
            ],
            Link::HoldResponse { api, direction } => {
                vec![("api", text(&api.name)), ("direction", direction.into())]
            }
        }
    }
}
