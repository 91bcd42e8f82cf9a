//! What the user states about a program that `highwater app` tests.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How often a program writes each record that it has accepted to each of its outputs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Delivery {
    #[default]
    AtLeastOnce,
    ExactlyOnce,
    AtMostOnce,
}

impl Delivery {
    /// Whether an accepted record may be missing from an output.
    pub fn allows_losses(self) -> bool {
        self == Delivery::AtMostOnce
    }

    /// Whether an output may have an accepted record more than once.
    pub fn allows_duplicates(self) -> bool {
        self == Delivery::AtLeastOnce
    }

    /// `at least once`
    pub fn words(self) -> &'static str {
        match self {
            Delivery::AtLeastOnce => "at least once",
            Delivery::ExactlyOnce => "exactly once",
            Delivery::AtMostOnce => "at most once",
        }
    }
}
