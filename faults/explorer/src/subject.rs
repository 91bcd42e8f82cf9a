//! The software that an exploration tests, and what a round knows before it begins.

use crate::coverage::Coverage;
use std::fmt;
use std::str::FromStr;

/// It decides which loads, settings and faults are drawn. Every round checks all promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Brokers, controllers and coordinators.
    Replication,
    /// The library of the producers and consumers.
    Client,
    /// Tiered storage.
    Tiers,
    /// MirrorMaker between two clusters.
    Mirror,
}

/// What the explorer of a round gets from its exploration.
#[derive(Clone, Copy)]
pub struct Guidance<'a> {
    pub subject: Subject,
    /// What earlier rounds have reached.
    pub known: &'a Coverage,
}

impl Subject {
    /// In the order of their declaration.
    pub const ALL: [Subject; 4] =
        [Subject::Replication, Subject::Client, Subject::Tiers, Subject::Mirror];

    /// The name by which the user selects it.
    pub fn as_str(self) -> &'static str {
        match self {
            Subject::Replication => "replication",
            Subject::Client => "client",
            Subject::Tiers => "tiers",
            Subject::Mirror => "mirror",
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Subject {
    type Err = String;

    fn from_str(text: &str) -> Result<Subject, String> {
        let found = Subject::ALL.into_iter().find(|subject| subject.as_str() == text);
        found.ok_or_else(|| format!("use one of {}", Subject::ALL.map(Subject::as_str).join(", ")))
    }
}
