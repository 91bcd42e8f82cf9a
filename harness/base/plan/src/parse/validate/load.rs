//! Checks what a load with several topics or with bursts supports.

use super::{Validator, ranges};
use crate::fault::FaultName;
use crate::plan::{Bursts, Consumers, Plan};
use crate::units::{Millis, Rate};

const PATH: &str = "workload.topics";

impl Validator<'_> {
    /// Reads `burst` and `idle`. If neither is given, or `idle` is 0, the load has no bursts.
    pub(super) fn read_bursts(
        &mut self,
        burst: Option<Millis>,
        idle: Option<Millis>,
        rate: Rate,
    ) -> Option<Bursts> {
        if (burst.is_none() && idle.is_none()) || idle == Some(Millis(0)) {
            return None;
        }
        let help = "use both, such as burst = \"500ms\" and idle = \"2s\"";
        let Some(burst) = burst else {
            self.error("workload.idle", "`burst` is missing", help);
            return None;
        };
        if burst == Millis(0) {
            self.error("workload.burst", "`burst` is 0", help);
            return None;
        }
        let Some(idle) = idle else {
            self.error("workload.burst", "`idle` is missing", help);
            return None;
        };
        if rate.per_second.is_none() {
            self.error("workload.burst", "bursts need a limited `rate`", "set one: \"5000/s\"");
            return None;
        }
        Some(Bursts { burst, idle })
    }

    pub(super) fn check_idle_times(&mut self, plan: &Plan) {
        let Some(Bursts { idle, .. }) = plan.workload.bursts else { return };
        if !plan.objectives.is_empty() {
            let message = "an outage in an idle time is not measured, so no objective can be met";
            self.error("workload.idle", message, "use idle = \"0s\", or remove [objectives]");
        }
        // Only a write after the last fault shows that the cluster has recovered.
        if 2 * idle.0 > plan.time.heal.0 {
            let message = format!("an idle time of {idle} is more than half of `time.heal`");
            self.error("workload.idle", message, "use a shorter one, or a longer `heal`");
        }
    }

    pub(super) fn check_several_topics(&mut self, plan: &Plan) {
        let (workload, topics) = (&plan.workload, u64::from(plan.workload.topics));
        self.check_range(PATH, topics, "topics", &ranges::TOPICS);
        if !(2..=ranges::TOPICS.most).contains(&topics) {
            return;
        }
        let partitions = topics * u64::from(plan.topic.partitions);
        self.check_range(PATH, partitions, "partitions of all topics", &ranges::PARTITIONS);
        match workload.name.consumers() {
            Consumers::Assigned => {
                let readers = topics * u64::from(workload.consumers);
                self.check_range(PATH, readers, "consumers of all topics", &ranges::CONSUMERS);
            }
            Consumers::Group => {}
            _ => self.error(
                PATH,
                format!("the workload `{}` sends to one topic only", workload.name.as_str()),
                "use name = \"queue\", \"groups\" or \"transactions\", or remove `topics`",
            ),
        }
        for name in [FaultName::AddPartitions, FaultName::DeleteAndRecreateTopic] {
            if plan.faults().any(|fault| fault.name() == name) {
                let message = format!("the fault `{name}` needs a load with one topic");
                self.error(PATH, message, "remove the fault, or remove `topics`");
            }
        }
    }
}
