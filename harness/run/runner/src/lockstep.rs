//! Keeps the two clusters of a plan and its mirror in step. Each of these parties has a thread.
//!
//! Guarantees: no fault begins before every party is ready for it. What ends the faults of one
//! party ends those of all. No call blocks, and no party waits for one that has ended.

mod failover;

pub use failover::Failover;

use console::Progress;
use nemesis::Nemesis;
use plan::ClusterName;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// How far a party is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Milestone {
    Started,
    /// Its load runs, or the mirror copies.
    Running,
    BaselineOver,
    FaultsOver,
    /// It has waited for its cluster to recover.
    Settled,
}

#[derive(Default)]
struct Shared {
    reached: BTreeMap<ClusterName, Milestone>,
    /// Why the faults of all parties end early.
    why_ended: Option<String>,
    /// A party has settled without having recovered.
    has_unrecovered: bool,
}

/// One cluster, or the mirror. If it is dropped before it has settled, the faults of all end.
pub struct Party {
    pub cluster: ClusterName,
    /// The drill, if this party's nemesis causes its outage.
    pub failover: Option<Failover>,
    shared: Arc<Mutex<Shared>>,
}

impl Party {
    /// The first party; without a mirror the only one.
    pub fn first() -> Party {
        Party::joining(Arc::default(), ClusterName::A)
    }

    /// Creates a further party that is in step with this one.
    pub fn add(&self, cluster: ClusterName) -> Party {
        Party::joining(self.shared.clone(), cluster)
    }

    fn joining(shared: Arc<Mutex<Shared>>, cluster: ClusterName) -> Party {
        let party = Party { cluster, failover: None, shared };
        party.reach(Milestone::Started);
        party
    }

    pub fn reach(&self, milestone: Milestone) {
        self.shared().reached.insert(self.cluster, milestone);
    }

    pub fn have_all_reached(&self, milestone: Milestone) -> bool {
        self.shared().reached.values().all(|reached| *reached >= milestone)
    }

    /// Reaches [`Milestone::Settled`], and records whether this party has recovered.
    pub fn settle(&self, has_recovered: bool) {
        self.shared().has_unrecovered |= !has_recovered;
        self.reach(Milestone::Settled);
    }

    pub fn have_all_recovered(&self) -> bool {
        self.have_all_reached(Milestone::Settled) && !self.shared().has_unrecovered
    }

    /// Ends the faults of all parties. The first reason counts.
    pub fn end(&self, why: &str) {
        self.shared().why_ended.get_or_insert_with(|| match self.cluster {
            ClusterName::Mirror => why.to_string(),
            site => format!("cluster {}: {why}", site.as_str()),
        });
    }

    pub fn why_ended(&self) -> Option<String> {
        self.shared().why_ended.clone()
    }

    /// Advances the failover drill, if this party has it. Call it before the nemesis's actions are
    /// executed. A drill that fails ends the run, whose verdict then cannot be `held`.
    pub fn advance_drill(&mut self, now_ms: u64, nemesis: &mut Nemesis, progress: &Progress) {
        let Some(failover) = &mut self.failover else { return };
        if let Some(why) = failover.advance(now_ms, nemesis, progress) {
            progress.event(&format!("ending the run: {why}"));
            self.shared().why_ended.get_or_insert(why);
        }
    }

    pub fn is_drill_over(&self) -> bool {
        self.failover.as_ref().is_none_or(Failover::is_over)
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Party {
    fn drop(&mut self) {
        if self.shared().reached[&self.cluster] < Milestone::Settled {
            self.end("a stage of the run has failed");
            self.settle(false);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_party_that_fails_ends_the_others_and_is_not_waited_for() {
        let a = Party::first();
        let b = a.add(ClusterName::B);
        a.settle(true);
        assert!(!a.have_all_reached(Milestone::Running) && a.why_ended().is_none());
        drop(b);
        assert!(a.why_ended().is_some_and(|why| why.starts_with("cluster B: ")));
        assert!(a.have_all_reached(Milestone::Settled) && !a.have_all_recovered());
    }
}
