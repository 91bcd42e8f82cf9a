//! The operator of a schedule. It prepares the cluster before the other clients start, and ends
//! when the healed cluster has its settings.

use super::Workload;
use crate::simulation::Simulation;
use scenario::{ClusterEvent, Setting};
use sim_clients::{AnyClient, Client, Operator};

const OPERATOR: u16 = 1901;

impl Workload {
    pub(super) fn start_operator(&mut self, sim: &mut Simulation) {
        if self.scenario.operator.is_none() {
            return;
        }
        let operator = Operator::new(self.setup(OPERATOR, "operator"), &self.scenario);
        sim.start_client(OPERATOR, AnyClient::Operator(Box::new(operator)));
    }

    pub fn end_faults(&self, sim: &mut Simulation) {
        with_operator(sim, Operator::end_faults);
    }

    /// Queues a change. Returns whether the schedule has an operator.
    pub fn change_setting(&self, setting: Setting, is_set: bool, sim: &mut Simulation) -> bool {
        with_operator(sim, |operator| operator.change(setting, is_set));
        self.scenario.operator.is_some()
    }
}

fn operator(sim: &Simulation) -> Option<&Operator> {
    match sim.client(OPERATOR)? {
        AnyClient::Operator(operator) => Some(operator),
        _ => None,
    }
}

pub(super) fn with_operator(sim: &mut Simulation, act: impl FnOnce(&mut Operator)) {
    sim.with_client(OPERATOR, |client| {
        if let AnyClient::Operator(operator) = client {
            act(operator);
        }
    });
}

/// Why the brokers do not have the operator's settings yet.
pub(super) fn unsettled(sim: &Simulation) -> Option<String> {
    let operator = operator(sim)?;
    let count = |kind| sim.observer.events.iter().filter(|(event, _)| *event == kind).count();
    let had_failover = |setting| match setting {
        Setting::GroupOffset => count(ClusterEvent::LeaderReplaced) > 0,
        _ => count(ClusterEvent::ControllerElected) > 1,
    };
    operator.unsettled(had_failover, |topic| sim.monitor().may_have_lost(topic))
}

/// Fails the schedule if a broker gave a response that is wrong at any time.
pub(super) fn check(sim: &mut Simulation) {
    let Some(operator) = operator(sim) else { return };
    let malformed = operator.protocol_errors().first().map(|error| ("protocol", error.clone()));
    let wrong =
        operator.wrong_responses().first().map(|response| ("wrong-answer", response.clone()));
    let changed = operator.progress();
    sim.coverage.add("operator: setting changed", changed);
    if let Some((check, problem)) = malformed.or(wrong) {
        sim.fail(check, format!("operator: {problem}"));
    }
}
