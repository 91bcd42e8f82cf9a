//! Connects a nemesis with its injector, for a cluster or for the workers of a mirror.
//!
//! Events go to the nemesis, and the actions that it returns wait in a queue. The result of an
//! action is an event again. Actions that follow from it wait for the next step, so that a slow
//! probe does not delay observations.

use inject::{Injector, UndoLog};
use nemesis::Nemesis;
use plan::{Action, Event};
use running_time::Clock;

pub struct Stepper {
    pub nemesis: Nemesis,
    pub injector: Injector,
    /// Actions that the nemesis has requested and that are not executed yet.
    actions: Vec<Action>,
    clock: Clock,
}

impl Stepper {
    pub fn new(nemesis: Nemesis, undo: UndoLog, seed: u64, clock: Clock) -> Stepper {
        Stepper { nemesis, injector: Injector::new(undo, seed), actions: Vec::new(), clock }
    }

    pub fn notify(&mut self, event: Event) {
        self.actions.extend(self.nemesis.on_event(self.clock.ms(), event));
    }

    /// Ends the schedule, and queues the healing of every fault.
    pub fn heal_all(&mut self) {
        self.actions.extend(self.nemesis.heal_all(self.clock.ms()));
    }

    pub fn has_actions(&self) -> bool {
        !self.actions.is_empty()
    }

    /// The actions of this step. The caller executes each, and passes its result to
    /// [`Stepper::notify`].
    pub fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    /// Gives every fault its last state, also after an error.
    pub fn close(&mut self) {
        self.nemesis.close(self.clock.ms());
    }
}
