//! The part of an audit about known bugs that may lose data.

use super::Proof;
use crate::formatting::counted;
use schemars::JsonSchema;
use serde::Serialize;

/// The known bugs that may affect the cluster, and the catalogue's limits.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct KnownBugs {
    /// `YYYY-MM-DD`
    pub catalogue_date: &'static str,
    /// The brokers' software and release, in words.
    pub software: String,
    /// Why the catalogue may lack the bugs of this software.
    pub gap: Option<String>,
    /// The user has asked that they count for the audit's status.
    pub fails_audit: bool,
    pub bugs: Vec<KnownBug>,
}

/// A bug of the catalogue that may affect the cluster.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct KnownBug {
    pub id: &'static str,
    pub title: &'static str,
    pub certainty: Certainty,
    /// The affected software with its affected and fixed releases, in words.
    pub releases: String,
    pub conditions: &'static str,
    /// Those that use a feature which the bug needs; empty if that is no feature of topics.
    pub topics: Vec<String>,
    pub remedy: &'static str,
    /// Its ticket and its page.
    pub sources: String,
    /// The user's reason for accepting it.
    pub accepted: Option<String>,
    /// `None`: no proof was requested.
    pub proof: Option<Proof>,
}

/// Whether the software has the bug. It does not say that the bug's conditions occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Certainty {
    /// The bug was seen in the release that the user has stated, or both before and after it.
    Has,
    /// The stated release has the feature, and no known fix.
    Probably,
    /// The exact release is not known, or not in the catalogue.
    May,
}

impl KnownBugs {
    /// Those that the user has not accepted.
    pub fn open(&self) -> impl Iterator<Item = &KnownBug> {
        self.bugs.iter().filter(|bug| bug.accepted.is_none())
    }

    /// For the audit's headline; `None`: there is none.
    pub(super) fn headline(&self) -> Option<String> {
        let count = self.open().count() as u64;
        (count > 0).then(|| format!("{} may lose data", counted(count, "known bug", "known bugs")))
    }

    pub(super) fn scope(&self) -> String {
        let KnownBugs { software, catalogue_date, .. } = self;
        let gap = self.gap.as_ref().map(|gap| format!(" {gap}")).unwrap_or_default();
        let role = match self.fails_audit {
            true => "Its bugs fail the audit",
            false => "Its bugs are advice, and fail the audit only with --fail-on known-bug",
        };
        format!(
            "The brokers are {software}.{gap} The catalogue is of {catalogue_date}, and is not \
             complete. {role}."
        )
    }
}

impl KnownBug {
    pub(super) fn word(&self) -> &'static str {
        match self.certainty {
            _ if self.accepted.is_some() => "accepted",
            Certainty::Has => "has",
            Certainty::Probably => "probably",
            Certainty::May => "may have",
        }
    }
}
