//! Values that take precedence over those of a plan's file, such as `--set topic.partitions=12`.

use super::axis;
use std::fmt;
use std::str::FromStr;
use toml::Value;

/// The value of one key of a plan.
#[derive(Clone, Debug, PartialEq)]
pub struct Override {
    /// A path such as `topic.partitions`, a short name such as `acks`, or a table: `[target]`.
    pub key: String,
    pub(super) value: Value,
    /// The value as it is written after `--set KEY=`.
    text: String,
    /// The option that it stands for, if that is not `--set`.
    option: Option<String>,
}

impl Override {
    /// Sets the key to this value. A string stays a string.
    pub fn new(key: impl Into<String>, value: impl Into<Value>) -> Override {
        let value = value.into();
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_string);
        Override { key: key.into(), value, text, option: None }
    }

    /// Reads the text as TOML if possible, and otherwise as a string.
    pub fn parse(key: &str, text: &str) -> Override {
        Override { key: key.into(), value: axis::value_of(text), text: text.into(), option: None }
    }

    /// Errors name this option instead of `--set`.
    pub fn by_option(self, option: impl Into<String>) -> Override {
        Override { option: Some(option.into()), ..self }
    }

    pub(super) fn origin(&self) -> String {
        self.option.clone().unwrap_or_else(|| format!("--set {self}"))
    }
}

impl FromStr for Override {
    type Err = &'static str;

    fn from_str(argument: &str) -> Result<Override, Self::Err> {
        let (key, text) = argument
            .split_once('=')
            .ok_or("expected KEY=VALUE, for example workload.rate=5000/s")?;
        Ok(Override::parse(key.trim(), text.trim()))
    }
}

/// `KEY=VALUE`
impl fmt::Display for Override {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}={}", self.key, self.text)
    }
}
