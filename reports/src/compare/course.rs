//! The figures of a cell that apply at any rate and to a fault of any length: the loss in seconds
//! of traffic, and when the loss and the outage ended.

use super::samples::Unit;
use super::year::{Course, End};
use super::{Cell, Comparison, Samples, Trial};

/// Faults of one planned length differ by less than this factor, as by the time that a stop takes.
const SAME_LENGTH: f64 = 1.25;

impl Cell {
    /// The median time in which the producers write as many records as were lost. `None`: a trial
    /// has no rate or no exact count.
    pub(super) fn lost_traffic(&self) -> Option<String> {
        let lost_ms = |trial: &Trial| {
            let course = trial.course.filter(|_| trial.lost.is_known())?;
            Some(1000.0 * trial.lost.lower_bound() as f64 / course.records_per_s)
        };
        let samples: Samples = self.trials.iter().map(lost_ms).collect::<Option<_>>()?;
        samples.median().map(|ms| Unit::Seconds.text(ms))
    }

    /// Of the trials whose faults went as planned.
    pub(super) fn courses(&self) -> impl Iterator<Item = Course> {
        self.trials.iter().filter_map(|trial| trial.outage_ms.and(trial.course))
    }

    /// When the loss or the outage ended in the worst trial. `None`: there was neither, or their
    /// end had nothing to do with a failover or the healing.
    pub(super) fn ending(&self) -> Option<String> {
        let later = |course: &Course| course.loss_end.max(course.outage_end).as_observed();
        let worst = self.courses().max_by_key(later)?;
        let words = match later(&worst) {
            End::Independent => return None,
            End::WithFailover if worst.needed_operator => return None,
            End::WithFailover => return Some("ends with failover".into()),
            End::AfterFailover => "outlasts failover",
            End::Unclear => "fault too short",
            End::Persistent | End::WithFault => "whole fault",
            End::NotObserved => "did not end",
        };
        let subject = if worst.loss_end >= worst.outage_end { "loss" } else { "outage" };
        let alike = self.courses().filter(|course| later(course) == later(&worst)).count();
        Some(match self.trials.len() {
            all if all == alike => format!("{subject}: {words}"),
            all => format!("{subject}: {words} in {alike} of {all}"),
        })
    }
}

impl End {
    /// Without the reason why it lasted for the whole fault.
    pub(super) fn as_observed(self) -> End {
        if self == End::Persistent { End::WithFault } else { self }
    }
}

impl Comparison {
    /// How long a fault of this column lasted, or the range if a trial has faults of several
    /// lengths.
    pub(super) fn fault_length(&self, column: usize) -> Option<String> {
        let median_ms = |length_ms: fn(Course) -> u64| {
            let courses = self.column(column).flat_map(Cell::courses);
            Samples::from_iter(courses.map(|course| length_ms(course) as f64)).median()
        };
        let shortest_ms = median_ms(|course| course.fault_ms)?;
        let longest_ms = median_ms(|course| course.longest_fault_ms)?;
        if longest_ms <= shortest_ms * SAME_LENGTH {
            return Some(Unit::Seconds.text(shortest_ms));
        }
        Some(format!("{}–{}", Unit::Seconds.number(shortest_ms), Unit::Seconds.text(longest_ms)))
    }
}
