//! Removes the topics that a mirror has copied from killed runs, if their names do not begin with
//! the prefix of their cluster. The user's own mirror and the identity policy make such copies.
//!
//! Guarantee: a copy is deleted only after its source, because a running mirror would wait for it.

use super::names::{lock_topic, run_of, runs_in};
use super::{Line, REQUEST_TIMEOUT, client, doctor};
use admin::Admin;
use plan::{Naming, Plan, Site, TargetKind};
use running_time::Instant;
use std::collections::BTreeSet;
use std::time::Duration;

const DELETED_WITHIN: Duration = Duration::from_secs(3);

/// The runs that had topics on a plan's clusters before [`doctor::clean`].
pub struct Copies<'a> {
    plan: &'a Plan,
    runs: BTreeSet<u64>,
}

impl<'a> Copies<'a> {
    /// Lists the runs that have topics now. `None`: the plan has no mirror, or a cluster does not
    /// respond.
    pub fn find(plan: &'a Plan) -> Option<Copies<'a>> {
        plan.mirror.as_ref()?;
        Some(Copies { plan, runs: runs_with_topics(plan)? })
    }

    /// Deletes one cluster's copies of the runs that were cleaned since [`Copies::find`]. `None`:
    /// there is no such run, or a cluster does not respond.
    pub fn delete(&self, site: Site) -> Option<Vec<Line>> {
        let mirror = self.plan.mirror.as_ref()?;
        let plans = Vec::from_iter(self.plan.sites());
        let own = plans[site as usize];
        let source = Site::ALL[1 - site as usize];
        let cleaned = self.cleaned_runs()?;
        let copy_of_lock =
            mirror.copy_of(&lock_topic(&plans[source as usize].target.prefix), source);
        let is_lock_copied = mirror.maker.is_none() && mirror.naming == Naming::Default;
        let (mut admin, mut left) = connect_and_list_topics(own)?;
        if cleaned.is_empty() {
            return None;
        }
        left.retain(|name| {
            runs_in(name).any(|run| cleaned.contains(&run))
                || (is_lock_copied && *name == copy_of_lock)
        });
        Some(doctor::delete_with_groups(&mut admin, &own.target.prefix, &left))
    }

    /// The runs that have no topics any more. This waits, because a broker may still list a topic
    /// for a moment after its deletion.
    fn cleaned_runs(&self) -> Option<BTreeSet<u64>> {
        let deadline = Instant::now() + DELETED_WITHIN;
        while !runs_with_topics(self.plan)?.is_empty() && Instant::now() < deadline {
            std::thread::park_timeout(DELETED_WITHIN / 10);
        }
        Some(&self.runs - &runs_with_topics(self.plan)?)
    }
}

fn runs_with_topics(plan: &Plan) -> Option<BTreeSet<u64>> {
    let mut runs = BTreeSet::new();
    for site in plan.sites().filter(|site| site.target.kind == TargetKind::External) {
        let (_, names) = connect_and_list_topics(site)?;
        let own = names.iter().filter(|name| run_of(&site.target.prefix, name).is_some());
        runs.extend(own.flat_map(|name| runs_in(name)));
    }
    Some(runs)
}

fn connect_and_list_topics(plan: &Plan) -> Option<(Admin, Vec<String>)> {
    let mut admin = Admin::new(&client::bootstrap(&plan.target).ok()?, REQUEST_TIMEOUT);
    let names = admin.cluster(None).ok()?.topics.into_iter().map(|topic| topic.name).collect();
    Some((admin, names))
}
