//! Scales one trial to one real failure: to its duration, the operator's delay and the write rate.

use super::kinds::failures_per_trial;
use analysis::measure::OUTAGE_MS_MIN;
use model::verdict::VerdictKind;
use reports::compare::year::{Assumptions, Bounds, Course, End, Failure, Figure};
use reports::compare::{Outcome, Trial};
use std::collections::BTreeSet;

pub struct Scaling<'a> {
    pub failure: &'a Failure,
    pub assumptions: &'a Assumptions,
    /// What the report says about the figures so far, such as why one is unknown.
    pub remarks: BTreeSet<&'static str>,
}

impl Scaling<'_> {
    /// The downtime in seconds, and the lost records.
    pub fn scale(&mut self, trial: &Trial) -> (Figure, Figure) {
        let Some(course) = trial.course else {
            let unknown = self.note_unknown("a trial did not finish, or its files are missing");
            return (unknown, unknown);
        };
        let downtime_s = match trial.outage_ms {
            Some(_) => self.downtime_s(&course),
            None => self.note_unknown("a trial did not go as planned"),
        };
        (downtime_s, self.lost(trial, &course))
    }

    /// Adds the reason to the remarks, and returns an unknown figure.
    pub fn note_unknown(&mut self, why: &'static str) -> Figure {
        self.remarks.insert(why);
        Figure::Unknown
    }

    fn downtime_s(&mut self, course: &Course) -> Figure {
        let downtime_s = seconds(course.downtime_ms) / failures_per_trial(&self.failure.column);
        // A shorter outage is not recorded.
        let max = downtime_s.max(seconds(OUTAGE_MS_MIN));
        let measured = Bounds { max, ..Bounds::exactly(downtime_s) };
        let scaled = Figure::Known(measured)
            .times(self.shortening(course.outage_end, course))
            .plus(self.extension_s(course.outage_end, course));
        if !course.needed_operator {
            return scaled;
        }
        scaled.plus(match self.assumptions.operator_s {
            Some(delay_s) => {
                self.remarks.insert("partitions are offline until an operator acts");
                Figure::Known(delay_s)
            }
            None => {
                self.note_unknown("partitions are offline until an operator acts; state `operator`")
            }
        })
    }

    fn lost(&mut self, trial: &Trial, course: &Course) -> Figure {
        // The loss is expressed in seconds of the whole load, so that it applies to another rate.
        let measured_s = trial.lost.lower_bound() as f64
            / course.records_per_s
            / failures_per_trial(&self.failure.column);
        let lost_share = Bounds::exactly((measured_s / seconds(course.fault_ms.max(1))).min(1.0));
        let extension_s = self.extension_s(course.loss_end, course).times(lost_share);
        let rate = Bounds::exactly(self.assumptions.records_per_s as f64);
        let lost = Figure::Known(Bounds::exactly(measured_s))
            .times(self.shortening(course.loss_end, course))
            .plus(extension_s)
            .times(rate);
        match why_loss_may_be_greater(trial) {
            Some(why) => lost.plus(self.note_unknown(why)),
            None => lost,
        }
    }

    /// The part of an outage or a loss that remains if the failure is shorter than the fault. The
    /// upper end keeps all of it, because a client may need its timeout after the repair too.
    fn shortening(&mut self, end: End, course: &Course) -> Bounds {
        let fault_s = seconds(course.fault_ms);
        let is_long = matches!(end, End::AfterFailover | End::Persistent | End::WithFault);
        let Some(lasts_s) = self.failure.lasts_s.filter(|lasts_s| is_long && lasts_s.min < fault_s)
        else {
            return Bounds::exactly(1.0);
        };
        self.remarks.insert("the failure can be shorter than the fault, and then costs less");
        Bounds { max: 1.0, ..lasts_s.map(|lasts_s| (lasts_s / fault_s).min(1.0)) }
    }

    /// How much longer than in the trial an outage or a loss continues.
    fn extension_s(&mut self, end: End, course: &Course) -> Figure {
        let beyond = |lasts_s: f64| (lasts_s - seconds(course.fault_ms)).max(0.0);
        match (end, self.failure.lasts_s.map(|lasts_s| lasts_s.map(beyond))) {
            (End::Independent | End::WithFailover | End::AfterFailover, _) => {
                Figure::Known(Bounds::default())
            }
            (End::NotObserved, _) => self.note_unknown("an outage had not ended when the load did"),
            (_, None) => self.note_unknown(
                "the outage or loss lasted until the fault was healed; state `lasts`",
            ),
            (End::WithFault, Some(extension_s)) => {
                self.remarks.insert("the outage or loss lasts as long as the failure");
                Figure::Known(extension_s)
            }
            (End::Persistent, Some(extension_s)) => {
                self.remarks.insert(
                    "the outage or loss continued long after the failover, so the mean has the \
                     whole failure; a client's timeout or refresh of metadata may end it earlier",
                );
                Figure::Known(Bounds { min: 0.0, ..extension_s })
            }
            (End::Unclear, Some(Bounds { max, .. })) => {
                self.remarks.insert(
                    "the fault was healed after the failover, but before the outage or loss had \
                     ended. The mean has only the measured part, and the range the whole failure; \
                     a longer `hold` of the recipe narrows it, as in a comparison without --quick",
                );
                Figure::Known(Bounds { max, ..Bounds::default() })
            }
        }
    }
}

fn why_loss_may_be_greater(trial: &Trial) -> Option<&'static str> {
    match trial {
        Trial { verdict: VerdictKind::Broken, .. } => Some("the cluster broke a promise"),
        Trial { outcome: Outcome::LogLost, .. } => Some("a partition loses all that it retains"),
        _ if !trial.lost.is_known() => Some("not all lost records of a trial could be counted"),
        _ => None,
    }
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}
