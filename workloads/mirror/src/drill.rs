//! The failover drill: an application that moves to B when A is lost, and later back.
//!
//! The caller loses and restores the cluster, and says when. The application follows on a thread of
//! its own, so no call of [`Drill`] waits for a cluster.

mod application;
mod member;

use crate::sites::Sites;
use anyhow::Result;
use application::Application;
use mirror_checker::history::{Departure, Event, LogRef, Site};
use running_time::Instant;
use running_time::background::{Background, Stop, Waiter};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The mirror may still write what it had fetched before the loss. It gets at least this long.
const IN_FLIGHT: Duration = Duration::from_secs(2);

enum Command {
    Leave(Departure),
    FailOver,
    FailBack,
    StopProducer,
    /// `is_complete`: the copies will get no further records.
    End {
        is_complete: bool,
    },
}

#[derive(Default)]
struct State {
    /// Since when the application has left A, until A returns.
    lost_at: Option<Instant>,
    /// The newest last stable offsets of the copy on B while A is lost.
    copy_ends: Vec<(LogRef, i64)>,
    /// The mirror continues, so only its state when the application left says what a loss costs.
    are_ends_final: bool,
    has_failed_over: bool,
    has_failed_back: bool,
    has_stopped_producer: bool,
}

/// Steers the application. Call the methods in this order.
#[derive(Clone)]
pub struct Drill {
    sites: Arc<Sites>,
    commands: Sender<Command>,
    state: Arc<Mutex<State>>,
}

impl Drill {
    /// A is about to be lost. Recovery times begin now.
    pub fn leaving(&self, departure: Departure) {
        self.sites.record(Event::Leaving { from: Site::A, departure });
        self.send(Command::Leave(departure));
    }

    /// A is lost: the application crashes, and starts on B.
    pub fn fail_over(&self) {
        self.state().lost_at = Some(Instant::now());
        self.send(Command::FailOver);
    }

    /// Whether the application has written and processed records on B, and the end of the copy is
    /// known.
    pub fn has_failed_over(&self) -> bool {
        self.state().has_failed_over
    }

    /// A is about to be restored. What the copy lacks now is the RPO; the mirror may copy it later.
    pub fn returning(&self) {
        let mut state = self.state();
        if state.lost_at.take().is_some() {
            for &(log, end) in &state.copy_ends {
                self.sites.record(Event::CopyEnd { log, end });
            }
        }
        self.sites.record(Event::Returning { site: Site::A });
    }

    /// The application returns to A without loss, as soon as A serves it.
    pub fn fail_back(&self) {
        self.send(Command::FailBack);
    }

    /// Whether the application has returned to A, and has written records and committed there.
    pub fn has_failed_back(&self) -> bool {
        self.state().has_failed_back
    }

    fn send(&self, command: Command) {
        // If the thread has ended, the recorder has its error.
        let _ = self.commands.send(command);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn run(
        &self,
        mut application: Application,
        commands: &Receiver<Command>,
        stop: &Stop,
    ) -> Result<()> {
        while !stop.is_set() {
            match commands.recv_timeout(POLL_INTERVAL) {
                Ok(Command::Leave(departure)) => self.leave(&mut application, departure),
                Ok(Command::FailOver) => application.fail_over(stop)?,
                Ok(Command::FailBack) => application.fail_back(stop)?,
                Ok(Command::StopProducer) => {
                    application.stop_producer()?;
                    self.state().has_stopped_producer = true;
                }
                Ok(Command::End { is_complete }) => {
                    let drained = application.end(stop) && is_complete;
                    self.sites.record(Event::DrillEnded { drained });
                    break;
                }
                Err(_) => self.observe(&mut application),
            }
        }
        Ok(())
    }

    /// A cluster that keeps running would acknowledge records that a lost one could not.
    fn leave(&self, application: &mut Application, departure: Departure) {
        if departure != Departure::Killed {
            application.crash();
        }
        if departure == Departure::Abandoned {
            let ends = application.copy_ends().unwrap_or_default();
            let mut state = self.state();
            (state.copy_ends, state.are_ends_final) = (ends, true);
        }
    }

    fn observe(&self, application: &mut Application) {
        let is_lost = self.state().lost_at.is_some_and(|at| at.elapsed() >= IN_FLIGHT);
        if let Some(ends) = is_lost.then(|| application.copy_ends()).flatten() {
            let mut state = self.state();
            if !state.are_ends_final {
                state.copy_ends = ends;
            }
            state.has_failed_over |= application.is_working();
        }
        self.state().has_failed_back |= application.has_returned() && application.is_working();
    }
}

/// Dropping it ends the application.
pub(crate) struct RunningDrill {
    pub drill: Drill,
    thread: Background,
}

impl RunningDrill {
    /// Returns when the group has committed on A, so that a mirror that starts now finds it.
    pub fn start(
        sites: &Arc<Sites>,
        rate_per_s: u64,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<Self> {
        let application = Application::start(sites, rate_per_s, interrupted)?;
        let (commands, received) = channel();
        let drill = Drill { sites: sites.clone(), commands, state: Arc::default() };
        let own = drill.clone();
        let thread = Background::spawn("drill", move |stop| {
            if let Err(error) = own.run(application, &received, stop) {
                own.sites.recorder.fail(format!("the failover drill has failed: {error:#}"));
            }
        });
        Ok(RunningDrill { drill, thread })
    }

    /// A move that has begun is completed first. Each of its steps has a time limit.
    pub fn stop_producer(&self, waiter: &mut Waiter<'_>) -> Result<()> {
        self.drill.send(Command::StopProducer);
        let is_done = || self.drill.state().has_stopped_producer || self.thread.has_ended();
        waiter.until("the drill's producer", Duration::MAX, is_done).map(drop)
    }

    /// Lets the group process the remaining records. `is_complete`: the mirror has copied all.
    pub fn end(self, is_complete: bool, waiter: &mut Waiter<'_>) -> Result<()> {
        self.drill.send(Command::End { is_complete });
        waiter.until("the drill's consumer", Duration::MAX, || self.thread.has_ended())?;
        self.thread.join()
    }
}
