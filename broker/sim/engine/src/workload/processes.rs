//! Faults on the processes of clients: restarts, pauses, and zombies, which run beside their
//! successors with the same transactional id or `group.instance.id`.
//!
//! Guarantees: a zombie ends when it has lost its transactional id, as applications do, and at the
//! latest a second after its pause. What a process has observed is checked although it has ended.

use super::{Stage, Workload};
use crate::simulation::Simulation;
use sim_clients::AnyClient;

/// The hosts of the successors of zombies begin here.
const SUCCESSORS: u16 = 3000;
const ZOMBIE_NS: u64 = 1_000_000_000;

pub(super) struct Zombie {
    client: usize,
    host: u16,
    /// `None`: it is still paused.
    ends_ns: Option<u64>,
}

impl Workload {
    /// The host of a client. `None`: there is no such client, or the load has not begun or has
    /// ended.
    fn running(&self, client: usize, sim: &Simulation) -> Option<u16> {
        let host = *self.hosts.get(client)?;
        (self.stage == Stage::Load && sim.client(host).is_some()).then_some(host)
    }

    /// Kills a client's process and starts another one. Returns whether it was running.
    pub fn restart(&mut self, client: usize, sim: &mut Simulation) -> bool {
        let Some(host) = self.running(client, sim) else { return false };
        self.end_process(client, host, sim);
        self.start_client(host, sim);
        true
    }

    /// Pauses a client's process, and returns its host.
    pub fn pause(&self, client: usize, sim: &mut Simulation) -> Option<u16> {
        self.running(client, sim).inspect(|host| sim.pause_client(*host))
    }

    /// Pauses a client's process, and starts the next one on a new host. Returns the former host.
    pub fn overlap(&mut self, client: usize, sim: &mut Simulation) -> Option<u16> {
        let host = self.pause(client, sim)?;
        let next = self.hosts.iter().map(|host| host + 1).fold(SUCCESSORS, u16::max);
        self.incarnations.insert(next, self.incarnations[&host]);
        self.hosts[client] = next;
        self.zombies.push(Zombie { client, host, ends_ns: None });
        self.start_client(next, sim);
        // The history cannot tell which of two overlapping calls of InitProducerId took effect
        // last.
        self.advance_zombies(sim);
        Some(host)
    }

    pub(super) fn advance_zombies(&mut self, sim: &mut Simulation) {
        for mut zombie in std::mem::take(&mut self.zombies) {
            if zombie.ends_ns.is_none() && !sim.is_client_paused(zombie.host) {
                zombie.ends_ns = Some(sim.now_ns + ZOMBIE_NS);
                sim.coverage.reached("client: zombie");
            }
            let is_fenced = sim.client(zombie.host).is_some_and(AnyClient::is_initializing);
            if is_fenced && zombie.ends_ns.is_some() {
                sim.coverage.reached("client: zombie fenced");
            }
            if is_fenced || zombie.ends_ns.is_some_and(|ends_ns| ends_ns <= sim.now_ns) {
                self.end_process(zombie.client, zombie.host, sim);
            } else {
                self.zombies.push(zombie);
            }
        }
    }

    pub(super) fn end_zombies(&mut self, sim: &mut Simulation) {
        for zombie in std::mem::take(&mut self.zombies) {
            self.end_process(zombie.client, zombie.host, sim);
        }
    }

    pub(super) fn end_process(&mut self, client: usize, host: u16, sim: &mut Simulation) {
        self.collect_findings(client, host, sim);
        let session = match sim.client(host) {
            Some(AnyClient::Producer(producer)) => Some(producer.session()),
            Some(AnyClient::TransactionalProducer(producer)) => Some(producer.session()),
            Some(AnyClient::Copier(copier)) => Some(copier.session()),
            _ => None,
        };
        if let Some(session) = session {
            sim.history.forget(session);
        }
        sim.kill_client(host);
    }
}
