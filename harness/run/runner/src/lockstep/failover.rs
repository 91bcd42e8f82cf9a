//! Orders the steps of the failover drill: the outage, which a nemesis causes, and the moves of the
//! drill's application.
//!
//! The outage lasts until the application has moved, so that the mirror cannot copy what a real
//! disaster would have lost. Every wait has a limit.

use console::Progress;
use mirror::{Departure, Drill};
use model::fault::FaultState;
use nemesis::Nemesis;
use plan::fault::Cut;
use plan::{Fault, Millis, Site};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    /// The fault phase has not begun.
    Planned,
    /// The drill waits for its planned time.
    Scheduled,
    /// The nemesis is to inject the outage.
    Requested,
    /// The nemesis is to confirm the outage.
    Injected,
    /// The planned time for detecting the outage passes.
    Detecting,
    FailingOver,
    /// The application runs on B while the outage lasts.
    Holding,
    /// The outage is being healed.
    Restoring,
    FailingBack,
    Over,
}

pub struct Failover {
    planned: plan::Drill,
    /// How the application loses cluster A.
    departure: Departure,
    application: Drill,
    /// The limit of each wait for the cluster or for the application.
    limit: Millis,
    step: Step,
    /// When the current step began.
    since_ms: u64,
}

impl Failover {
    pub fn new(
        planned: plan::Drill,
        departure: Departure,
        application: Drill,
        limit: Millis,
    ) -> Failover {
        Failover { planned, departure, application, limit, step: Step::Planned, since_ms: 0 }
    }

    /// Plans the outage with the nemesis: that of A if A is killed, otherwise that of the workers.
    pub fn plan(&self, nemesis: &mut Nemesis) {
        let at_ms = self.planned.at.0;
        match self.departure {
            Departure::Killed => nemesis.plan_outage(at_ms, Fault::Kill, None),
            Departure::CutOff => {
                nemesis.plan_outage(at_ms, Fault::Cut(Cut::default()), Some(Site::A))
            }
            Departure::Abandoned | Departure::Planned => {}
        }
    }

    /// The fault phase begins.
    pub fn begin(&mut self, now_ms: u64) {
        (self.step, self.since_ms) = (Step::Scheduled, now_ms);
    }

    pub fn is_over(&self) -> bool {
        self.step == Step::Over
    }

    /// Ends the drill at any step. Call it before all faults are healed.
    pub fn end(&mut self) {
        if (Step::Injected..Step::Restoring).contains(&self.step) {
            self.application.returning();
        }
        self.step = Step::Over;
    }

    /// Enters the next step if the current one is done. If the drill has failed instead, ends it
    /// and returns why.
    pub(super) fn advance(
        &mut self,
        now_ms: u64,
        nemesis: &mut Nemesis,
        progress: &Progress,
    ) -> Option<String> {
        let waited = Millis(now_ms - self.since_ms);
        if let Some(next) = self.next(waited, nemesis) {
            self.enter(next, now_ms, nemesis, progress);
            return None;
        }
        let why = self.why_failed(waited, nemesis)?;
        self.end();
        nemesis.end_outage(now_ms);
        Some(format!("the failover drill is incomplete: {why}"))
    }

    /// The next step, if the current one is done. A drill without an outage waits for none.
    fn next(&self, waited: Millis, nemesis: &Nemesis) -> Option<Step> {
        let outage_is = |state| nemesis.outage_state().is_none_or(|actual| actual == state);
        let is_healthy = self.departure != Departure::Killed || nemesis.serves_after_outage();
        let (is_done, next) = match self.step {
            Step::Planned | Step::Over => return None,
            Step::Scheduled => (waited >= self.planned.at, Step::Requested),
            Step::Requested => (outage_is(FaultState::Asked), Step::Injected),
            Step::Injected => (outage_is(FaultState::Confirmed), Step::Detecting),
            Step::Detecting => (waited >= self.planned.detection, Step::FailingOver),
            Step::FailingOver => (self.application.has_failed_over(), Step::Holding),
            Step::Holding => (waited >= self.planned.hold, Step::Restoring),
            Step::Restoring if !self.planned.failback => (true, Step::Over),
            Step::Restoring => (outage_is(FaultState::Cleared) && is_healthy, Step::FailingBack),
            Step::FailingBack => (self.application.has_failed_back(), Step::Over),
        };
        is_done.then_some(next)
    }

    fn enter(&mut self, step: Step, now_ms: u64, nemesis: &mut Nemesis, progress: &Progress) {
        (self.step, self.since_ms) = (step, now_ms);
        let print = |text: &str| progress.event(&format!("drill     {text}"));
        match step {
            Step::Planned | Step::Scheduled | Step::Detecting => {}
            Step::Requested => nemesis.begin_outage(),
            Step::Injected => {
                self.application.leaving(self.departure);
                print(match self.departure {
                    Departure::Killed => "killing every node of A",
                    Departure::CutOff => "cutting the mirror off from A, which is not harmed",
                    Departure::Abandoned | Departure::Planned => {
                        "the application abandons A, which is not harmed"
                    }
                });
            }
            Step::FailingOver => {
                self.application.fail_over();
                print("the application moves to B");
            }
            Step::Holding => print("the application runs on B"),
            Step::Restoring => {
                self.application.returning();
                nemesis.end_outage(now_ms);
            }
            Step::FailingBack => {
                self.application.fail_back();
                print("the application moves back to A");
            }
            Step::Over => print("complete"),
        }
    }

    fn why_failed(&self, waited: Millis, nemesis: &Nemesis) -> Option<String> {
        let what = match self.step {
            Step::Injected if nemesis.outage_state() == Some(FaultState::NotConfirmed) => {
                return Some("the outage was not confirmed".to_string());
            }
            Step::Requested | Step::Injected => "the outage did not begin",
            Step::FailingOver => "the application did not run on B",
            Step::Restoring => "A did not recover",
            Step::FailingBack => "the application did not return to A",
            _ => return None,
        };
        (waited >= self.limit).then(|| format!("{what} within {} ([mirror] catch_up)", self.limit))
    }
}
