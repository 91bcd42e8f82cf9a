//! Checks a tiered topic, and the faults on its store.

use super::Validator;
use crate::fault::store::StoreFault;
use crate::fault::{FaultName, Resource};
use crate::parse::raw::{RawParameters, RawPlan};
use crate::plan::{Plan, TargetKind, role_name};
use crate::units::Millis;
use model::fault::Role;
use std::collections::BTreeSet;

const DELAY_DEFAULT: Millis = Millis(1_000);
/// A delayed request must end while the fault is being confirmed.
const DELAY_MAX: Millis = Millis(30_000);

impl RawPlan {
    /// Sets the defaults of other tables that follow from a tiered topic.
    pub(super) fn add_tiering_defaults(&mut self) {
        if self.topic.tiered {
            self.target.kind.get_or_insert(TargetKind::Kafka);
        }
        if self.topic.untiered_twin {
            self.workload.topics.get_or_insert(2);
        }
    }
}

impl Validator<'_> {
    pub(super) fn check_tiered_topic(&mut self, plan: &Plan) {
        if plan.topic.untiered_twin && (!plan.topic.tiered || plan.workload.topics < 2) {
            let help = "use tiered = true, and [workload] topics = 2 or more";
            self.error("topic.untiered_twin", "the twin has no tiered topic beside it", help);
        }
        if !plan.topic.tiered {
            return;
        }
        if plan.target.kind == TargetKind::Bundled {
            let help = "use --target kafka, or an external cluster with tiered storage";
            self.error("topic.tiered", "the bundled broker has no tiered storage", help);
        }
        let property = |name: &str| plan.topic.properties.get(name);
        if property("cleanup.policy").is_some_and(|policy| policy.contains("compact")) {
            let help = "remove cleanup.policy from [topic.properties], or remove `tiered`";
            self.error("topic.tiered", "Kafka cannot tier a compacted topic", help);
        }
        if property("remote.storage.enable").is_some_and(|on| !on.eq_ignore_ascii_case("true")) {
            let help = "remove it from [topic.properties], or remove `tiered`";
            self.error("topic.tiered", "remote.storage.enable turns tiered storage off", help);
        }
    }

    pub(super) fn read_store_fault(
        &mut self,
        path: &str,
        name: FaultName,
        raw: &mut RawParameters,
        plan: &Plan,
    ) -> StoreFault {
        if !plan.topic.tiered {
            self.error(path, format!("`{name}` needs a tiered topic"), "use [topic] tiered = true");
        }
        match name {
            FaultName::StoreSlow => {
                let delay = raw.delay.take().unwrap_or(DELAY_DEFAULT);
                if !(Millis(1)..=DELAY_MAX).contains(&delay) {
                    let message = format!("`delay` of {delay} is out of range");
                    let help = format!("use 1ms to {DELAY_MAX}");
                    self.error(&format!("{path}.delay"), message, help);
                }
                StoreFault::Slow { delay }
            }
            FaultName::StallUpload => StoreFault::StallUpload,
            FaultName::LoseObject => StoreFault::LoseObject,
            _ => StoreFault::Unavailable,
        }
    }

    pub(super) fn read_store_target(
        &mut self,
        path: &str,
        fault: StoreFault,
        on: Option<&str>,
    ) -> Role {
        let role = role_name(&fault.role());
        if on.is_some_and(|on| on != role) {
            let message = format!("`{}` always targets a {role} in the store", fault.name());
            self.error(&format!("{path}.on"), message, "remove `on`");
        }
        fault.role()
    }

    /// On an external cluster, removes the faults on the store and warns about that. Its store also
    /// has the segments of other topics, and highwater has no access to it.
    pub(super) fn leave_out_store_faults(&mut self, plan: &mut Plan) {
        let on_store = plan.faults().filter(|fault| fault.resource() == Resource::Store);
        let names: BTreeSet<&str> = on_store.map(|fault| fault.as_str()).collect();
        if plan.target.kind != TargetKind::External || names.is_empty() {
            return;
        }
        plan.retain_faults(|fault| fault.resource() != Resource::Store);
        let names = Vec::from_iter(names).join(", ");
        let what = format!("faults on the store ({names}) and the recipes with them");
        let help = "to inject them, run the plan on local Apache Kafka";
        self.warn("", format!("{what} are left out on an external cluster"), help);
        let earlier = plan.left_out.take().map(|note| note + "; also ").unwrap_or_default();
        plan.left_out = Some(format!("{earlier}{what}; {help}"));
    }
}
