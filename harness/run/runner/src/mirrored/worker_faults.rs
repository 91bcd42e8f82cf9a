//! Injects the plan's faults on the mirror's workers and on their links, and undoes them.

use crate::lockstep::{Failover, Milestone, Party};
use crate::request::Mode;
use crate::stages::faults::fault_log::{self, FaultLog};
use crate::stages::prepare::Control;
use crate::stepper::Stepper;
use anyhow::{Result, bail};
use mirror::MirrorWatch;
use model::evidence;
use plan::{Action, Event, Time};
use std::collections::BTreeSet;
use std::time::Duration;
use targets::mirror::Workers;

const STEP: Duration = Duration::from_millis(10);
/// The status is not shown at every step: computing its lag takes longer with each producer that
/// the run has had.
const STATUS_EVERY_MS: u64 = 500;

pub struct WorkerFaults<'s, 'a> {
    /// `None`: the user runs the mirror, and the schedule is empty.
    pub workers: Option<&'s mut Workers>,
    pub watch: &'s MirrorWatch,
    pub stepper: Stepper,
    pub log: FaultLog,
    /// The faults with a target that copied records at the injection.
    pub on_copying_workers: BTreeSet<u32>,
    pub next_status_ms: u64,
    pub party: &'s mut Party,
    pub control: &'s mut Control<'a>,
}

impl WorkerFaults<'_, '_> {
    /// Injects and heals the faults, and waits until both clusters have settled. Returns warnings.
    pub fn run(mut self, time: Time) -> Result<Vec<String>> {
        if let Some(failover) = &self.party.failover {
            failover.plan(&mut self.stepper.nemesis);
        }
        let injected = self.inject(time);
        self.party.failover.iter_mut().for_each(Failover::end);
        let healed = injected.and_then(|()| self.heal(time));
        // Also after an error, the last state of every fault is stored.
        self.stepper.close();
        self.record_faults().and(healed)?;
        Ok(fault_log::warnings(&self.log.records()).collect())
    }

    fn inject(&mut self, time: Time) -> Result<()> {
        self.control.progress.set_phase("baseline");
        self.wait_for_all(Milestone::BaselineOver)?;
        let began_ms = self.now_ms();
        if !self.is_interrupted() && self.control.mode == Mode::Run {
            let planned = format!("{} planned", self.stepper.nemesis.records().len());
            self.control.progress.phase("faults", &planned);
            self.party.failover.iter_mut().for_each(|failover| failover.begin(began_ms));
            self.stepper.notify(Event::Begin);
            self.step_until(|faults| {
                faults.now_ms() >= began_ms + time.run.0 && faults.party.is_drill_over()
            })?;
            let end_ms = self.now_ms() + time.heal.0;
            self.step_until(|faults| {
                faults.now_ms() >= end_ms || faults.stepper.nemesis.is_finished()
            })?;
            // A task that stops loses its last offset syncs, so the load outlasts rebalances.
            let are_stable =
                |faults: &Self| faults.workers.as_deref().is_none_or(Workers::are_stable);
            self.step_until(|faults| faults.now_ms() >= end_ms || are_stable(faults))?;
        }
        self.wait_for_all(Milestone::FaultsOver)
    }

    /// Heals all faults, and waits for the other parties. Only a second signal cuts healing short.
    fn heal(&mut self, time: Time) -> Result<()> {
        self.control.progress.set_phase("heal");
        let (end_ms, interrupt) = (self.now_ms() + time.heal.0, self.control.interrupt);
        self.stepper.heal_all();
        while !self.stepper.nemesis.is_idle() && self.now_ms() < end_ms && !interrupt.is_urgent() {
            self.step()?;
        }
        self.party.settle(self.stepper.nemesis.is_idle());
        while !self.party.have_all_reached(Milestone::Settled) {
            self.step()?;
        }
        Ok(())
    }

    fn wait_for_all(&mut self, milestone: Milestone) -> Result<()> {
        self.party.reach(milestone);
        self.step_until(|faults| faults.party.have_all_reached(milestone))
    }

    fn step_until(&mut self, is_done: impl Fn(&Self) -> bool) -> Result<()> {
        while !is_done(self) && !self.is_interrupted() {
            self.step()?;
        }
        Ok(())
    }

    fn step(&mut self) -> Result<()> {
        std::thread::sleep(STEP);
        if let Some(error) = self.watch.error() {
            bail!(error);
        }
        if self.is_interrupted() {
            self.watch.stop_load();
        }
        if let Some(workers) = &mut self.workers {
            let restarts = workers.supervise(&self.stepper.nemesis.stopped_nodes());
            restarts.iter().for_each(|line| self.control.progress.event(line));
            restarts.into_iter().for_each(|line| self.watch.note_restart(line));
            let have_recovered = workers.have_started();
            self.stepper.notify(Event::Others { have_recovered });
        }
        self.party.advance_drill(self.now_ms(), &mut self.stepper.nemesis, &self.control.progress);
        for action in self.stepper.take_actions() {
            let workers = self.workers.as_deref_mut().expect("only workers have faults");
            if let Action::Inject { fault_id, node, .. } = &action
                && workers.copies_records(node)
            {
                self.on_copying_workers.insert(*fault_id);
            }
            let result = self.stepper.injector.act(&action, workers);
            self.stepper.notify(result);
        }
        if self.now_ms() >= self.next_status_ms {
            self.next_status_ms = self.now_ms() + STATUS_EVERY_MS;
            self.control.progress.tick(&self.watch.status());
        }
        self.record_faults()
    }

    fn record_faults(&mut self) -> Result<()> {
        self.stepper.nemesis.take_changes().into_iter().try_for_each(|mut fault| {
            if self.on_copying_workers.contains(&fault.id) {
                fault
                    .evidence
                    .insert(0, evidence!("worker_copied", "a target was copying records"));
            }
            self.log.print(&fault, &self.control.progress);
            self.log.record(fault)
        })
    }

    fn is_interrupted(&self) -> bool {
        self.control.interrupt.is_set() || self.party.why_ended().is_some()
    }

    fn now_ms(&self) -> u64 {
        self.control.clock.ms()
    }
}
