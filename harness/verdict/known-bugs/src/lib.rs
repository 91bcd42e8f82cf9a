//! The catalogue of real bugs of Apache Kafka, its Java client and MirrorMaker.
//!
//! A search names its findings by it, and an audit lists from it the bugs that a cluster may have.
//! It is not complete: a release without an entry is not free of bugs.

mod catalogue;
mod release;

pub use catalogue::{ALL, DATE};
pub use release::{MINORS, Minor, Release};

use std::fmt;

/// A real bug, with the releases and the conditions in which it occurs.
#[derive(Debug)]
pub struct Bug {
    pub id: &'static str,
    /// What happens, in lower case.
    pub title: &'static str,
    pub ticket: Option<&'static str>,
    /// The path of the page that describes it, from the root of the repository.
    pub page: Option<&'static str>,
    pub component: Component,
    pub effect: Effect,
    /// The first release with the code or the feature that has the bug; `None`: all have it.
    pub since: Option<Release>,
    /// The first fixed release of each branch, ascending. Later branches have the fix too.
    pub fixed_in: &'static [Release],
    /// The releases in which it was observed, ascending.
    pub seen_in: &'static [Release],
    /// It cannot occur in a cluster that lacks one of these.
    pub needs: &'static [Feature],
    /// What else has to happen, in sentences.
    pub conditions: &'static str,
    /// What helps against it, apart from an upgrade, in sentences.
    pub remedy: &'static str,
    pub plan: Option<Plan>,
}

/// The software whose release decides whether the bug is present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component {
    /// Brokers or controllers.
    Broker,
    JavaClient,
    MirrorMaker,
}

/// What a bug does to an application, from the worst effect to the mildest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Acknowledged records are not in their log.
    Loss,
    /// The log has the records, but a consumer never receives them.
    Skip,
    AbortedRead,
    Duplicate,
    Outage,
}

/// What a cluster or its clients use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    Kraft,
    /// Eligible leader replicas (KIP-966).
    Elr,
    NoElr,
    SeveralLogDirectories,
    Transactions,
    Compaction,
    TieredStorage,
    /// A tiered topic with `retention.bytes`.
    TieredRetentionBySize,
    JavaProducer,
    /// A producer with librdkafka and more than one request in flight.
    PipeliningLibrdkafkaProducer,
    MirrorMaker,
}

/// A plan that shows the bug on a local cluster of an affected release.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The plan file, in TOML.
    pub text: &'static str,
    pub seed: u64,
    /// A key of the plan, and the value with which the same run holds.
    pub remedy: Option<(&'static str, &'static str)>,
}

/// The bug with an id such as `first-batch`; `None`: the catalogue has no such entry.
pub fn by_id(id: &str) -> Option<&'static Bug> {
    ALL.iter().find(|bug| bug.id == id)
}

impl Bug {
    /// Whether a release of its [`Component`] has the bug with its default features.
    pub fn affects(&self, release: Release) -> bool {
        let has_backport =
            self.fixed_in.iter().any(|fix| fix.is_same_minor(release) && *fix <= release);
        let is_after_fixes = self.fixed_in.last().is_some_and(|fix| *fix <= release);
        self.is_introduced_in_or_before(release) && !has_backport && !is_after_fixes
    }

    /// Like [`Bug::affects`], for a cluster that has everything in [`Bug::needs`]. A fix that is a
    /// feature has no effect while the feature is disabled, as it is after an upgrade.
    pub fn can_affect(&self, release: Release) -> bool {
        let is_fixed_by_feature = self.needs.contains(&Feature::NoElr);
        self.affects(release) || is_fixed_by_feature && self.is_introduced_in_or_before(release)
    }

    fn is_introduced_in_or_before(&self, release: Release) -> bool {
        self.since.is_none_or(|since| since <= release)
    }

    /// Whether it was observed in this release, or in both an older and a newer one.
    pub fn is_confirmed_in(&self, release: Release) -> bool {
        let [oldest, .., newest] = *self.seen_in else { return self.seen_in == [release] };
        release.is_known() && self.affects(release) && (oldest..=newest).contains(&release)
    }

    /// Describes the affected releases: `from 2.8.0; fixed in 3.9.2, 4.0.2; seen in 3.9.1`.
    pub fn releases(&self) -> String {
        let list = |releases: &[Release]| {
            Vec::from_iter(releases.iter().map(Release::to_string)).join(", ")
        };
        let mut parts = Vec::from_iter(self.since.map(|since| format!("from {since}")));
        parts.push(match self.fixed_in {
            [] => "no fix is known".into(),
            fixes => format!("fixed in {}", list(fixes)),
        });
        parts.push(format!("seen in {}", list(self.seen_in)));
        parts.join("; ")
    }

    /// Its ticket and its page; at least one of them exists.
    pub fn sources(&self) -> String {
        Vec::from_iter(self.ticket.into_iter().chain(self.page)).join(", ")
    }
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.title, self.sources())
    }
}

impl Component {
    /// Its name within a sentence, such as `the Java client`.
    pub fn as_str(self) -> &'static str {
        match self {
            Component::Broker => "Apache Kafka",
            Component::JavaClient => "the Java client",
            Component::MirrorMaker => "MirrorMaker",
        }
    }
}

impl Effect {
    /// Whether an application never gets records that were acknowledged.
    pub fn loses_data(self) -> bool {
        matches!(self, Effect::Loss | Effect::Skip)
    }
}
