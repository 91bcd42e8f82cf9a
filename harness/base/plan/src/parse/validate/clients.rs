//! Checks faults on clients: their parameters, their targets, and whether the workload has such
//! clients.

use super::Validator;
use super::parameters::is_dedicated_controller;
use crate::fault::FaultName;
use crate::fault::client::ClientFault;
use crate::parse::raw::RawParameters;
use crate::plan::*;
use crate::units::Millis;
use model::fault::Role;

const SOCKETS_DEFAULT: u64 = 200;
/// Each connection also needs a file descriptor in highwater's own process.
const SOCKETS_MAX: u64 = 10_000;

/// The default and the smallest `max.poll.interval.ms` of group members in plans with
/// `stall-consumer`. librdkafka rejects values below `session.timeout.ms`, which depends on the
/// profile.
fn max_poll_intervals(profile: Profile) -> (Millis, Millis) {
    match profile {
        Profile::Fast => (Millis(2_500), Millis(2_000)),
        Profile::KafkaDefaults => (Millis(50_000), Millis(45_000)),
    }
}

impl Validator<'_> {
    pub(super) fn read_client_fault(
        &mut self,
        path: &str,
        name: FaultName,
        raw: &mut RawParameters,
        plan: &Plan,
    ) -> Option<ClientFault> {
        if let Some(interruption) = self.read_interruption(path, name, raw, plan) {
            return Some(ClientFault::Program(interruption));
        }
        if name == FaultName::KillProducer {
            if plan.workload.name.is_transactional() {
                let message = "`kill-producer` does not support producers with transactions";
                let help = "use name = \"fence\", or another workload";
                self.error(path, message, help);
            }
            return Some(ClientFault::KillProducer);
        }
        if name == FaultName::KillConsumer {
            if plan.clients().iter().all(Client::is_built_in) {
                let message =
                    "`kill-consumer` needs a driver: librdkafka has no process of its own";
                self.error(path, message, "add --client java, or use `stall-consumer`");
            }
            self.require_other_members(path, plan);
            return Some(ClientFault::KillConsumer);
        }
        if name == FaultName::StallConsumer {
            return self.read_stall_consumer(path, raw, plan);
        }
        if name == FaultName::Fence {
            if !plan.workload.name.needs_transactions() {
                let message =
                    "no client of this workload has a transactional id that highwater chooses";
                let help = "use [workload] name = \"transactions\" or \"exactly-once\"";
                self.error(path, message, help);
            }
            return Some(ClientFault::Fence);
        }
        // The only remaining fault is `connection-storm`.
        let sockets = raw.sockets.take().unwrap_or(SOCKETS_DEFAULT);
        let fits =
            u16::try_from(sockets).ok().filter(|n| (1..=SOCKETS_MAX).contains(&u64::from(*n)));
        if fits.is_none() {
            let message = format!("{sockets} connections are out of range");
            self.error(&format!("{path}.sockets"), message, format!("use 1 to {SOCKETS_MAX}"));
        }
        fits.map(|sockets| ClientFault::ConnectionStorm { sockets })
    }

    /// Rejects workloads in which no other group member could take over the target's partitions.
    /// Only that takeover confirms a fault on a member.
    fn require_other_members(&mut self, path: &str, plan: &Plan) {
        let workload = &plan.workload;
        let (consumers, partitions) = (workload.consumers, plan.topic.partitions);
        if !workload.name.has_group() {
            let message = "this workload has no consumer group";
            let help = "use [workload] name = \"groups\", \"exactly-once\", \"share-groups\" or \
                        \"streams\"";
            self.error(path, message, help);
        } else if consumers < 2 {
            let message = "a group with one member has no other member to take over its partitions";
            self.error(path, message, "use [workload] consumers = 2 or more");
        } else if consumers > partitions && workload.name.consumers() != Consumers::ShareGroup {
            let message = format!(
                "with {consumers} group members and {partitions} partitions, \
                 some members have no partition"
            );
            self.error(path, message, format!("use [topic] partitions = {consumers} or more"));
        }
    }

    fn read_stall_consumer(
        &mut self,
        path: &str,
        raw: &mut RawParameters,
        plan: &Plan,
    ) -> Option<ClientFault> {
        self.require_other_members(path, plan);
        if plan.workload.client == Client::FranzGo && plan.workload.churn == Some(Millis(0)) {
            let message = "a stalled member of franz-go stays in its group until a rebalance";
            self.error(path, message, "remove `churn` from [workload], or use `kill-consumer`");
        }
        let (default, least) = max_poll_intervals(plan.target.profile);
        let grace = raw.grace.take().unwrap_or(default);
        if grace < least {
            let message =
                format!("a grace of {grace} is shorter than the session timeout of {least}");
            self.error(&format!("{path}.grace"), message, format!("use {least} or more"));
        }
        Some(ClientFault::StallConsumer { grace })
    }

    /// The clients that the fault targets: one, drawn at random, or all of its kind.
    pub(super) fn read_client_target(
        &mut self,
        path: &str,
        fault: ClientFault,
        on: Option<&str>,
        plan: &Plan,
    ) -> Option<Role> {
        let clients = match fault {
            ClientFault::KillConsumer | ClientFault::StallConsumer { .. } => {
                [Role::Member].as_slice()
            }
            // In the workload `exactly-once`, the group members have the transactional ids.
            ClientFault::Fence if plan.workload.name.has_group() => &[Role::Member],
            ClientFault::Fence => &[Role::Producer, Role::Producers],
            ClientFault::Program(_) => &[Role::Instance, Role::Instances],
            ClientFault::KillProducer | ClientFault::ConnectionStorm { .. } => {
                &[Role::Producer, Role::Producers]
            }
        };
        self.read_role_among(path, fault.name(), on, clients, "clients")
    }

    /// Rejects roles of dedicated controllers: clients do not connect to them.
    pub(super) fn require_client_listener(&mut self, path: &str, on: &Role, plan: &Plan) {
        if is_dedicated_controller(on, plan) {
            let message = format!("clients do not connect to a `{}`", role_name(on));
            self.error(path, message, "use a broker, such as on = \"leader\"");
        }
    }
}
