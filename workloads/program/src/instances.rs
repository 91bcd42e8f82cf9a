//! The instances of the program. One that exits is started again, as a supervisor would do.

use crate::history::History;
use crate::keeper::{self, Kept};
use crate::log::Log;
use crate::placeholders::Placeholders;
use inject::nodes::clients::{InstanceState, Instances};
use inject::process::State;
use plan::fault::client::Interruption;
use program_checker::history::Event;
use running_time::Instant;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// By default, systemd waits 100 ms, and Kubernetes 10 s.
const RESTART_DELAY: Duration = Duration::from_secs(1);
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub struct Supervisor {
    instances: Mutex<Vec<Instance>>,
    history: Arc<History>,
}

pub struct Instance {
    name: String,
    words: Vec<String>,
    environment: Vec<(&'static str, String)>,
    log: Log,
    /// With the thread that copies its output.
    running: Option<(Kept, JoinHandle<()>)>,
    /// How its last process has ended.
    status: String,
    start_at: Instant,
    interruption: Option<Interruption>,
    kill_at: Option<Instant>,
    /// It was killed because it had not exited after SIGTERM.
    has_exceeded_grace: bool,
}

impl Instance {
    pub fn new(command: &[String], values: &Placeholders, log: Log) -> Instance {
        Instance {
            name: format!("i{}", values.number),
            words: command.iter().map(|word| values.expand(word)).collect(),
            environment: values.environment(),
            log,
            running: None,
            status: "it was not started yet".into(),
            start_at: Instant::now(),
            interruption: None,
            kill_at: None,
            has_exceeded_grace: false,
        }
    }

    /// Returns the event of a process that has ended.
    fn supervise(&mut self) -> Option<Event> {
        let may_run = matches!(self.interruption, None | Some(Interruption::Stall));
        let Some((kept, _)) = &mut self.running else {
            if !may_run || Instant::now() < self.start_at {
                return None;
            }
            let error = self.start().err()?;
            return Some(self.ended(format!("cannot start it: {error}")));
        };
        if let Some(status) = kept.status() {
            let why = if self.has_exceeded_grace { ", after SIGTERM had not ended it" } else { "" };
            return Some(self.ended(keeper::describe(status) + why));
        }
        if self.kill_at.is_some_and(|at| Instant::now() >= at) {
            self.has_exceeded_grace |= kept.kill();
        }
        if self.interruption == Some(Interruption::Stall) {
            // Again and again, because a process may have started another one meanwhile.
            kept.processes().iter().for_each(|process| drop(process.stop()));
        }
        None
    }

    fn start(&mut self) -> io::Result<()> {
        let (output, writer) = io::pipe()?;
        let streams = [writer.try_clone()?.into(), writer.into()];
        let kept = Kept::spawn(&self.words, &self.environment, streams)?;
        self.log.note("started");
        self.running = Some((kept, self.log.follow(output)));
        Ok(())
    }

    fn ended(&mut self, status: String) -> Event {
        if let Some((_, copier)) = self.running.take() {
            // Its last lines say why it has exited. Where orphans escape the keeper, the pipe may
            // stay open.
            let began = Instant::now();
            while !copier.is_finished() && began.elapsed() < RESTART_DELAY {
                std::thread::sleep(Duration::from_millis(1));
            }
        }
        self.log.note(&format!("exited: {status}"));
        (self.start_at, self.has_exceeded_grace) = (Instant::now() + RESTART_DELAY, false);
        self.status.clone_from(&status);
        // `kill_at` outlasts a fault that is healed before its process has exited.
        match self.kill_at.take() {
            Some(_) => Event::Stopped { status },
            None => Event::Exited { instance: self.name.clone(), status },
        }
    }

    fn interrupt(&mut self, how: Interruption) {
        self.interruption = Some(how);
        let Some((kept, _)) = &mut self.running else { return };
        match how {
            Interruption::Kill => {
                self.log.note("SIGKILL");
                kept.kill();
                self.kill_at = Some(Instant::now());
            }
            Interruption::Terminate { grace } => {
                self.log.note("SIGTERM");
                kept.terminate();
                self.kill_at = Some(Instant::now() + Duration::from_millis(grace.0));
            }
            Interruption::Stall => self.log.note("SIGSTOP"),
        }
    }

    fn release(&mut self) -> io::Result<()> {
        if let (Some(Interruption::Stall), Some((kept, _))) = (self.interruption, &self.running) {
            kept.processes().iter().try_for_each(inject::Process::resume)?;
            self.log.note("SIGCONT");
        }
        self.interruption = None;
        Ok(())
    }

    fn state(&self) -> InstanceState {
        let Some((kept, _)) = &self.running else {
            return InstanceState::Exited { status: self.status.clone() };
        };
        let all = kept.processes();
        let is_stopped =
            |process: &inject::Process| matches!(process.state(), State::Stopped { .. });
        match all.len() {
            processes @ 1.. if all.iter().all(is_stopped) => InstanceState::Stopped { processes },
            processes => InstanceState::Running { processes },
        }
    }
}

impl Supervisor {
    pub fn new(instances: Vec<Instance>, history: Arc<History>) -> Supervisor {
        Supervisor { instances: Mutex::new(instances), history }
    }

    /// Starts the instances that should run. To be called every [`POLL_INTERVAL`].
    pub fn supervise(&self) {
        for instance in self.lock().iter_mut() {
            if let Some(event) = instance.supervise() {
                self.history.record(event);
            }
        }
    }

    /// Calls `work` while all processes of all instances are stopped.
    pub fn while_stalled<T>(&self, work: impl FnOnce() -> T) -> io::Result<T> {
        self.lock().iter_mut().for_each(|instance| instance.interrupt(Interruption::Stall));
        let began = Instant::now();
        let runs = |instance: &Instance| matches!(instance.state(), InstanceState::Running { .. });
        while self.lock().iter().any(runs) {
            if began.elapsed() >= STALL_TIMEOUT {
                return Err(io::Error::other(
                    "cannot stop the program's processes; do not run it with sudo",
                ));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        let result = work();
        self.lock().iter_mut().try_for_each(Instance::release)?;
        Ok(result)
    }

    /// Ends all instances for good, and waits until their processes have exited.
    pub fn stop(&self, how: Interruption) {
        for instance in self.lock().iter_mut() {
            // A stopped process does not handle SIGTERM. If this fails, it is killed.
            let _ = instance.release();
            instance.interrupt(how);
        }
        while self.lock().iter().any(|instance| instance.running.is_some()) {
            self.supervise();
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// The last lines of an instance; by default of the first one.
    pub fn tail(&self, name: Option<&str>) -> Vec<String> {
        self.with(name.unwrap_or("i1"), |instance| Ok(instance.log.tail())).unwrap_or_default()
    }

    fn with<T>(
        &self,
        name: &str,
        act: impl FnOnce(&mut Instance) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut instances = self.lock();
        let found = instances.iter_mut().find(|instance| instance.name == name);
        act(found.ok_or_else(|| io::Error::other(format!("the program has no instance {name}")))?)
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Instance>> {
        self.instances.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Instances for Supervisor {
    fn interrupt(&self, name: &str, how: Interruption) -> io::Result<()> {
        self.with(name, |instance| match instance.interruption {
            Some(_) => Err(io::Error::other(format!("{name} has another fault"))),
            None => {
                instance.interrupt(how);
                Ok(())
            }
        })
    }

    fn release(&self, name: &str) -> io::Result<()> {
        self.with(name, Instance::release)
    }

    fn state(&self, name: &str) -> io::Result<InstanceState> {
        self.with(name, |instance| Ok(instance.state()))
    }
}
