//! The admin clients of a schedule. One changes topics, command by command. Each change of the
//! voters has its own.

use super::Workload;
use crate::simulation::Simulation;
use scenario::FaultKind;
use sim_clients::{Admin, AnyClient, Command};

/// The host of the client that changes topics.
pub(super) const ADMIN: u16 = 1900;
/// The host of the first client that changes voters; the others follow.
const VOTER_ADMINS: u16 = 2000;

impl Workload {
    /// Queues the request of a fault on a topic. Returns whether the schedule has that topic.
    pub fn run_admin_command(&mut self, kind: &FaultKind, sim: &mut Simulation) -> bool {
        let name = |topic: usize| self.scenario.topics.get(topic).map(|topic| topic.name.clone());
        let command = match kind {
            FaultKind::ElectPreferred => Some(Command::ElectPreferred),
            FaultKind::AlterTopic { topic, key, value } => {
                name(*topic).map(|name| Command::AlterTopic {
                    topic: self.topics[*topic],
                    name,
                    key: key.clone(),
                    value: value.clone(),
                })
            }
            FaultKind::CreatePartitions { topic, count } => name(*topic).map(|name| {
                Command::CreatePartitions { topic: self.topics[*topic], name, count: *count }
            }),
            FaultKind::Reassign { topic, partition, replicas } => name(*topic).map(|name| {
                Command::Reassign { name, partition: *partition, replicas: replicas.clone() }
            }),
            FaultKind::DeleteRecords { topic, partition, percent } => {
                let (partition, percent) = (*partition, *percent);
                name(*topic).map(|name| Command::DeleteRecords {
                    topic: self.topics[*topic],
                    name,
                    partition,
                    percent,
                })
            }
            FaultKind::MoveReplica { topic, partition, broker, log_dir } => {
                let (partition, broker, log_dir) = (*partition, *broker, log_dir.clone());
                name(*topic).map(|name| Command::MoveReplica { name, partition, broker, log_dir })
            }
            _ => None,
        };
        let Some(command) = command else { return false };
        submit(sim, [command]);
        true
    }

    /// Starts another admin client, for changes of the voters.
    pub fn start_admin(
        &mut self,
        sim: &mut Simulation,
        commands: impl IntoIterator<Item = Command>,
    ) {
        let host = VOTER_ADMINS + self.voter_admins;
        self.voter_admins += 1;
        let mut admin = Admin::new(self.setup(host, "admin"));
        commands.into_iter().for_each(|command| admin.submit(command));
        sim.start_client(host, AnyClient::Admin(Box::new(admin)));
    }

    /// The changes of the voters that no leader has confirmed yet.
    pub(super) fn open_voter_changes(&self, sim: &Simulation) -> Vec<String> {
        let open = self.voter_admins().filter_map(|host| admin(sim, host)?.command());
        open.map(|command| format!("{command:?} is not complete")).collect()
    }

    /// Fails the schedule if an admin client got a response that violates the protocol, or a
    /// definite error for a change of the voters.
    pub(super) fn check_admins(&self, sim: &mut Simulation) {
        for host in self.voter_admins().chain([ADMIN]) {
            let errors = sim.client(host).map(|admin| admin.as_client().protocol_errors());
            let failures =
                admin(sim, host).filter(|_| host != ADMIN).map(|admin| &admin.failures[..]);
            if let Some(error) = errors.into_iter().chain(failures).flatten().next().cloned() {
                sim.fail("protocol", format!("administrator: {error}"));
            }
        }
    }

    fn voter_admins(&self) -> std::ops::Range<u16> {
        VOTER_ADMINS..VOTER_ADMINS + self.voter_admins
    }
}

fn admin(sim: &Simulation, host: u16) -> Option<&Admin> {
    match sim.client(host)? {
        AnyClient::Admin(admin) => Some(admin),
        _ => None,
    }
}

pub(super) fn submit(sim: &mut Simulation, commands: impl IntoIterator<Item = Command>) {
    sim.with_client(ADMIN, |client| {
        if let AnyClient::Admin(admin) = client {
            commands.into_iter().for_each(|command| admin.submit(command));
        }
    });
}
