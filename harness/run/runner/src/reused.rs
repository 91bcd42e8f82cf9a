//! Runs that follow each other on one local cluster, each with new topics.
//!
//! Guarantees: the judge knows only the faults of one run, so a cluster is kept only if they have
//! all ended, none can have left damage, and every replica of every topic is in sync. A cluster
//! that has lost records or broken a promise is stopped, and its data moves to that run.

mod node_files;

use crate::life_cycle::{self, Clusters};
use crate::request::{Finished, Request};
use crate::stages::judge::{self, Judged, RecordedVariant};
use crate::stages::prepare::{self, Control};
use crate::testbed::{Removal, Testbed};
use crate::variant::Variant;
use anyhow::Result;
use model::fault::{Consequence, Destroys, FaultRecord};
use model::verdict::VerdictKind;
use node_files::NodeFiles;
use plan::fault::Resource;
use plan::{FaultName, Needs, Plan, TargetKind};
use running_time::wall_ms;
use std::time::Duration;
use store::RunDir;
use targets::{Found, reuse};

/// Keeps the cluster of a run for the next one. Dropping it stops the cluster.
#[derive(Default)]
pub struct ReusedCluster(Option<Kept>);

/// The cluster that is kept from run to run.
struct Kept {
    testbed: Testbed,
    /// The plan for which it was started.
    plan: Plan,
    /// The number of runs that have ended on it.
    runs: u32,
    files: NodeFiles,
}

impl ReusedCluster {
    /// Whether the plan would run on the cluster of the last run.
    pub fn serves(&self, plan: &Plan) -> bool {
        self.0.as_ref().is_some_and(|Kept { plan: first, .. }| {
            can_share(plan)
                && first.target == plan.target
                && first.node_properties() == plan.node_properties()
                && first.needs().is_superset(&plan.needs())
                && (first.has_holds() || !plan.has_holds())
        })
    }

    /// Like [`crate::run()`].
    ///
    /// # Errors
    /// As for [`crate::run()`], or the undo records of the former cluster cannot be removed.
    pub fn run(&mut self, request: Request<'_>) -> Result<Finished> {
        let needs_own_cluster = !can_share(request.plan) || request.namespaces.is_some();
        if needs_own_cluster || !self.serves(request.plan) {
            self.stop()?;
        }
        if needs_own_cluster {
            return crate::run(request);
        }
        let mut plan = request.plan.clone();
        if let Some(kept) = &self.0 {
            plan.topic.name += &(kept.runs + 1).to_string();
        }
        let request = &mut Request { plan: &plan, ..request };
        let kept = match self.0.take() {
            Some(kept) => kept,
            None => Kept::create(request)?,
        };
        let kept = self.0.insert(kept);
        let (variant, control) = prepare::on_testbed(&kept.testbed, request)?;
        let run = variant.directory.clone();
        let borrowed = Borrowed { owner: self, plan: &plan, run };
        Ok(life_cycle::complete(request, borrowed, vec![variant], control)?.remove(0))
    }

    fn stop(&mut self) -> Result<()> {
        let Some(Kept { mut testbed, files, .. }) = self.0.take() else { return Ok(()) };
        testbed.cluster.stop(Duration::ZERO);
        let keeps_data = false;
        let undone = testbed.remove(keeps_data).into_result();
        files.delete();
        undone
    }
}

impl Drop for ReusedCluster {
    fn drop(&mut self) {
        self.stop().unwrap_or_else(|error| console::note!("{error:#}"));
    }
}

/// The cluster during one run.
struct Borrowed<'a> {
    owner: &'a mut ReusedCluster,
    plan: &'a Plan,
    run: RunDir,
}

impl Borrowed<'_> {
    fn kept(&mut self) -> &mut Kept {
        self.owner.0.as_mut().expect("only the removal takes the cluster")
    }
}

impl Clusters for Borrowed<'_> {
    fn record(
        &mut self,
        variants: Vec<Variant>,
        control: &mut Control<'_>,
    ) -> Result<Vec<RecordedVariant>> {
        self.kept().testbed.record(variants, control)
    }

    fn stop(&mut self, has_failed: bool) {
        if has_failed {
            self.kept().testbed.stop_nodes();
        }
    }

    fn judge(
        &mut self,
        mut recorded: Vec<RecordedVariant>,
        request: &Request<'_>,
    ) -> Result<Vec<Judged>> {
        let run = self.run.clone();
        Ok(vec![self.kept().judge(recorded.remove(0), &run, request)?])
    }

    fn remove(self, keeps_data: bool) -> Removal {
        let Borrowed { owner, plan, run } = self;
        let unusable = owner.0.take_if(|kept| keeps_data || !kept.prepare_for_next_run(plan));
        // An error is only printed, because a broken promise must reach the caller.
        if let Some(kept) = unusable
            && let Err(error) = kept.remove_after(&run, keeps_data)
        {
            console::note!("{error:#}");
        }
        Removal::default()
    }
}

impl Kept {
    fn create(request: &mut Request<'_>) -> Result<Kept> {
        let (found, plan, now) = (Found::for_plan(request.plan)?, request.plan.clone(), wall_ms());
        let directory = request.store.create_run("reused-cluster", request.seed, now)?;
        let plans = [(0, plan.clone())];
        let testbed = Testbed::create(found, request, &plans, directory.clone(), now)?;
        let files = NodeFiles::new(directory, testbed.cluster.names());
        Ok(Kept { testbed, plan, runs: 0, files })
    }

    /// Judges the run, and stops the cluster unless another run can use it.
    fn judge(
        &mut self,
        mut variant: RecordedVariant,
        run: &RunDir,
        request: &Request<'_>,
    ) -> Result<Judged> {
        let (time, interrupt) = (request.plan.time, request.interrupt);
        let bootstrap = self.testbed.cluster.bootstrap();
        let limit = Duration::from_millis(time.settle.0);
        let is_urgent = || interrupt.is_urgent();
        if !variant.has_recovered() || !variant.faults().iter().all(leaves_nothing) {
            self.testbed.stop_nodes();
        } else if let Err(why) = reuse::wait_for_health(&bootstrap, limit, &is_urgent) {
            variant.amend(|record| record.unrecovered_others = Some(format!("{why:#}")))?;
            self.testbed.stop_nodes();
        }
        self.files.copy_new_lines(run)?;
        let (mut judged, losses) = judge::analyse(variant, &self.testbed, time.check, interrupt)?;
        if judged.facts.verdict.verdict == VerdictKind::Broken || !losses.records.is_empty() {
            self.testbed.stop_nodes();
        }
        judged.explain(&losses, &self.testbed)?;
        Ok(judged)
    }

    /// Deletes the topics of the last run. Returns whether another run can follow.
    fn prepare_for_next_run(&mut self, last: &Plan) -> bool {
        let testbed = &mut self.testbed;
        self.runs += 1;
        testbed.versions.insert("earlier runs on this cluster".into(), self.runs.to_string());
        !testbed.is_stopped && reuse::delete_topics(last, &testbed.cluster.bootstrap()).is_ok()
    }

    /// Removes the cluster after its last run, which gets the nodes' logs and perhaps their data.
    fn remove_after(mut self, run: &RunDir, keeps_data: bool) -> Result<()> {
        self.testbed.stop_nodes();
        let undone = self.testbed.remove(keeps_data).into_result();
        self.files.copy_new_lines(run)?;
        if keeps_data {
            self.files.move_to(run, self.runs > 0)?;
        }
        self.files.delete();
        undone
    }
}

/// Whether the plan's cluster has the same nodes, clocks and storage after the run as before.
fn can_share(plan: &Plan) -> bool {
    let target = &plan.target;
    target.kind != TargetKind::External
        && plan.mirror.is_none()
        && !plan.topic.tiered
        && target.spares == 0
        && target.upgrade_to.is_none()
        && !plan.needs().contains(&Needs::Clocks)
}

/// Whether the fault cannot affect a later run, once all replicas are in sync.
fn leaves_nothing(fault: &FaultRecord) -> bool {
    if fault.asked_ms.is_none() {
        return true;
    }
    let changes_voters = FaultName::ALL
        .iter()
        .any(|name| name.as_str() == fault.name && name.resource() == Resource::Quorum);
    fault.cleared_ms.is_some()
        && fault.destroys != Destroys::Newer
        && fault.consequences.iter().all(|consequence| *consequence == Consequence::EmptyDisk)
        && !changes_voters
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_that_has_not_ended_or_may_leave_damage_ends_the_cluster() {
        let text = "schema = 1\nname = 'p'\n[[fault]]\nname = 'kill'\non = 'leader'\n";
        let plan = plan::load("p", text, &[]).expect("valid").plan;
        let nemesis =
            nemesis::Nemesis::new(&plan, plan::Schedule::new(&plan, 1), Default::default());
        let planned = nemesis.records()[0].clone();
        let injected = FaultRecord { asked_ms: Some(1), ..planned.clone() };
        let cleared = FaultRecord { cleared_ms: Some(2), ..injected.clone() };
        let consequences = vec![Consequence::AlteredRecords];
        let flipped = FaultRecord { consequences, ..cleared.clone() };
        let removed = FaultRecord { name: "remove-voter".into(), ..cleared.clone() };
        assert!([planned, cleared].iter().all(leaves_nothing));
        assert!(![injected, flipped, removed].iter().any(leaves_nothing));
    }
}
