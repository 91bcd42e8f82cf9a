//! Checks what a load with several topics or with bursts supports.

use super::{Validator, ranges};
use crate::fault::FaultName;
use crate::plan::{Bursts, Consumers, Plan};
use crate::units::{Millis, Rate};

const PATH: &str = "workload.topics";

impl Validator<'_> {
    pub(super) fn bursts(
        &mut self,
        burst: Option<Millis>,
        idle: Option<Millis>,
        rate: Rate,
    ) -> Option<Bursts> {
        let help = "use both, such as burst = \"500ms\" and idle = \"2s\"";
        match (burst, idle) {
            (None, None) | (_, Some(Millis(0))) => {}
            (Some(Millis(0)), _) => self.error("workload.burst", "`burst` is 0", help),
            (None, Some(_)) => self.error("workload.idle", "`burst` is missing", help),
            (Some(_), None) => self.error("workload.burst", "`idle` is missing", help),
            _ if rate.per_second.is_none() => {
                self.error("workload.burst", "bursts need a limited `rate`", "set one: \"5000/s\"");
            }
            (Some(burst), Some(idle)) => return Some(Bursts { burst, idle }),
        }
        None
    }

    pub(super) fn idle_times(&mut self, plan: &Plan) {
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

    pub(super) fn several_topics(&mut self, plan: &Plan) {
        let (workload, topics) = (&plan.workload, u64::from(plan.workload.topics));
        self.within(PATH, topics, "topics", &ranges::TOPICS);
        if !(2..=ranges::TOPICS.most).contains(&topics) {
            return;
        }
        let partitions = topics * u64::from(plan.topic.partitions);
        self.within(PATH, partitions, "partitions of all topics", &ranges::PARTITIONS);
        match workload.name.consumers() {
            Consumers::Assigned => {
                let readers = topics * u64::from(workload.consumers);
                self.within(PATH, readers, "consumers of all topics", &ranges::CONSUMERS);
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
