//! What the caller says about the two clusters and the mirror between them.

use admin::Bootstrap;
use mirror_checker::history::Claims;
use running_time::Clock;
use std::path::PathBuf;
use std::time::Duration;
use suite::Context;

/// The clusters of a mirror, what it claims to copy, and the time limits.
pub struct Setup {
    /// The file of the mirror history. It must not exist.
    pub history: PathBuf,
    pub clock: Clock,
    /// A and B.
    pub sites: [SiteSetup; 2],
    pub naming: Naming,
    /// The topics of B are copied to A too.
    pub active_active: bool,
    pub claims: Claims,
    /// `None`: the user runs the mirror. Its configuration is unknown, so nothing is ever overdue.
    pub timing: Option<Timing>,
    pub drill: Option<DrillSetup>,
    /// The time limit for the first copied records, and for catching up.
    pub copies_within: Duration,
    /// Of the lagging group.
    pub group_lag: Duration,
    pub keeps_topics: bool,
}

/// One of the two clusters.
pub struct SiteSetup {
    /// The mirror's name of the cluster.
    pub alias: String,
    pub bootstrap: Bootstrap,
    /// Of the cluster's own workload.
    pub context: Context,
    pub is_external: bool,
}

/// The replication policy.
#[derive(Clone, Debug)]
pub struct Naming {
    pub separator: String,
    /// A copy has the name of its source.
    pub is_identity: bool,
}

impl Naming {
    pub(crate) fn copy_of(&self, alias: &str, topic: &str) -> String {
        match self.is_identity {
            true => topic.to_string(),
            false => format!("{alias}{}{topic}", self.separator),
        }
    }

    /// Whether the separator applies to this topic depends on a property of the mirror (KIP-949).
    pub(crate) fn checkpoint_topics(&self, alias: &str) -> Vec<String> {
        let name = |separator| [alias, "checkpoints", "internal"].join(separator);
        let mut names = vec![name(self.separator.as_str()), name(".")];
        names.dedup();
        names
    }
}

/// The application of the failover drill.
#[derive(Clone, Copy, Debug)]
pub struct DrillSetup {
    pub rate_per_s: u64,
    /// The mirror copies to A what the application writes on B. With identity naming it cannot.
    pub copies_back: bool,
}

/// How long MirrorMaker may take, by its intervals and timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Until the tasks of a lost worker run again, and its transactions are aborted.
    pub(crate) recovery: Duration,
    /// From a commit on the source to the group's offset on the target.
    pub(crate) translation: Duration,
    /// Until a changed setting, ACL or number of partitions is noticed.
    pub(crate) refresh: Duration,
}

impl Timing {
    /// `property`: the value of a property, by its name without the prefix of a cluster or flow.
    pub fn from_properties(property: &dyn Fn(&str) -> Option<String>) -> Timing {
        // A negative interval turns its task off.
        let number = |name: &str, default: i64| {
            let value = property(name).and_then(|value| value.trim().parse().ok());
            value.unwrap_or(default).clamp(0, i32::MAX.into()) as u64
        };
        let ms = |name, default| Duration::from_millis(number(name, default));
        let interval = |task, default| {
            Duration::from_secs(number(&format!("{task}.interval.seconds"), default))
        };
        Timing {
            recovery: ms("session.timeout.ms", 10_000)
                + ms("scheduled.rebalance.max.delay.ms", 300_000)
                + ms("rebalance.timeout.ms", 60_000)
                + ms("producer.transaction.timeout.ms", 60_000),
            translation: ms("offset.flush.interval.ms", 60_000)
                + interval("emit.checkpoints", 60)
                + interval("sync.group.offsets", 60),
            refresh: interval("refresh.topics", 600)
                .max(interval("sync.topic.configs", 600))
                .max(interval("sync.topic.acls", 600)),
        }
    }

    /// Times that are long enough for both flows.
    pub fn longer(self, other: Timing) -> Timing {
        Timing {
            recovery: self.recovery.max(other.recovery),
            translation: self.translation.max(other.translation),
            refresh: self.refresh.max(other.refresh),
        }
    }
}

impl Default for Timing {
    fn default() -> Timing {
        Timing::from_properties(&|_| None)
    }
}
