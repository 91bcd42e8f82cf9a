//! Injects the plan's faults on the mirror's workers and on their links, and undoes them.

use crate::lockstep::{Failover, Milestone, Party};
use crate::request::Mode;
use crate::stages::faults::fault_log::{self, FaultLog};
use crate::stages::prepare::Control;
use anyhow::{Result, bail};
use inject::Injector;
use mirror::MirrorWatch;
use model::evidence;
use nemesis::Nemesis;
use plan::{Action, Event, Time};
use std::collections::BTreeSet;
use std::time::Duration;
use targets::mirror::Workers;

const STEP: Duration = Duration::from_millis(10);
/// The time to compute the lag grows with the producers that the run has had.
const STATUS_EVERY_MS: u64 = 500;

pub struct WorkerFaults<'s, 'a> {
    /// `None`: the user runs the mirror, and the schedule is empty.
    pub workers: Option<&'s mut Workers>,
    pub watch: &'s MirrorWatch,
    pub nemesis: Nemesis,
    /// Actions that the nemesis has requested and that are not executed yet.
    pub actions: Vec<Action>,
    pub injector: Injector,
    pub log: FaultLog,
    /// The faults with a target that copied records at the injection.
    pub on_copying_workers: BTreeSet<u32>,
    pub next_status_ms: u64,
    pub party: &'s mut Party,
    pub control: &'s mut Control<'a>,
}

impl WorkerFaults<'_, '_> {
    /// Ends when both clusters have settled. Returns warnings.
    pub fn run(mut self, time: Time) -> Result<Vec<String>> {
        self.party.failover.iter().for_each(|failover| failover.plan(&mut self.nemesis));
        let injected = self.inject(time);
        self.party.failover.iter_mut().for_each(Failover::end);
        let healed = injected.and_then(|()| self.heal(time));
        // Also after an error, the last state of every fault is stored.
        self.nemesis.close(self.now_ms());
        self.record_faults().and(healed)?;
        Ok(fault_log::warnings(&self.log.records()).collect())
    }

    fn inject(&mut self, time: Time) -> Result<()> {
        self.control.progress.set_phase("baseline");
        self.wait_for_all(Milestone::BaselineOver)?;
        let began_ms = self.now_ms();
        if !self.is_interrupted() && self.control.mode == Mode::Run {
            let planned = format!("{} planned", self.nemesis.records().len());
            self.control.progress.phase("faults", &planned);
            self.party.failover.iter_mut().for_each(|failover| failover.begin(began_ms));
            self.notify(Event::Begin);
            self.step_until(|faults| {
                faults.now_ms() >= began_ms + time.run.0 && faults.party.is_drill_over()
            })?;
            let end_ms = self.now_ms() + time.heal.0;
            self.step_until(|faults| faults.now_ms() >= end_ms || faults.nemesis.is_finished())?;
            // A task that stops loses its last offset syncs, so the load outlasts rebalances.
            let are_stable =
                |faults: &Self| faults.workers.as_deref().is_none_or(Workers::are_stable);
            self.step_until(|faults| faults.now_ms() >= end_ms || are_stable(faults))?;
        }
        self.wait_for_all(Milestone::FaultsOver)
    }

    /// Only a second interruption ends the healing early.
    fn heal(&mut self, time: Time) -> Result<()> {
        self.control.progress.set_phase("heal");
        let (end_ms, interrupt) = (self.now_ms() + time.heal.0, self.control.interrupt);
        self.actions.extend(self.nemesis.heal_all(self.control.clock.ms()));
        while !self.nemesis.is_idle() && self.now_ms() < end_ms && !interrupt.is_urgent() {
            self.step()?;
        }
        self.party.settle(self.nemesis.is_idle());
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
            let restarts = workers.supervise(&self.nemesis.stopped_nodes());
            restarts.iter().for_each(|line| self.control.progress.event(line));
            restarts.into_iter().for_each(|line| self.watch.note_restart(line));
            let have_recovered = workers.have_started();
            self.notify(Event::Others { have_recovered });
        }
        self.party.advance_drill(self.now_ms(), &mut self.nemesis, &self.control.progress);
        for action in std::mem::take(&mut self.actions) {
            let workers = self.workers.as_deref_mut().expect("only workers have faults");
            if let Action::Inject { fault_id, node, .. } = &action
                && workers.copies_records(node)
            {
                self.on_copying_workers.insert(*fault_id);
            }
            let result = self.injector.act(&action, workers);
            self.notify(result);
        }
        if self.now_ms() >= self.next_status_ms {
            self.next_status_ms = self.now_ms() + STATUS_EVERY_MS;
            self.control.progress.tick(&self.watch.status());
        }
        self.record_faults()
    }

    fn notify(&mut self, event: Event) {
        self.actions.extend(self.nemesis.on_event(self.control.clock.ms(), event));
    }

    fn record_faults(&mut self) -> Result<()> {
        self.nemesis.take_changes().into_iter().try_for_each(|mut fault| {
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
        self.control.interrupt.is_set() || self.party.ended().is_some()
    }

    fn now_ms(&self) -> u64 {
        self.control.clock.ms()
    }
}
