//! One step of a node or a client, and its effects.

use super::{REPAIR_DELAY_NS, Simulation};
use crate::environment::network::Host;
use crate::recording::events;
use log::io::IoResult;
use model::history::{Event, TopicRef};
use node::step::{ConnId, Effect, Endpoint, Input, Listener, Severity};
use sim_clients::ClientEffect;
use uuid::Uuid;

/// The processor time that each request counts for in quotas. No simulated time passes.
const REQUEST_BUSY_NS: u64 = 200_000;

impl Simulation {
    pub(super) fn step_node(&mut self, id: u16, input: Input) {
        let processed = match input {
            Input::Frame { conn, .. } => Some(Input::Processed { conn, busy_ns: REQUEST_BUSY_NS }),
            _ => None,
        };
        self.step_node_once(id, input);
        if let Some(processed) = processed
            && self.machines[&id].measures_requests()
        {
            self.step_node_once(id, processed);
        }
    }

    fn step_node_once(&mut self, id: u16, input: Input) {
        let (what, number) = kind_of(&input);
        self.trace.note(self.now_ns, id, what, number);
        let has_failed = matches!(input, Input::Io { result: IoResult::Failed(_), .. });
        let mut effects = std::mem::take(&mut self.effects);
        let machine = self.machines.get_mut(&id).expect("a machine of this cluster");
        if let Input::Frame { conn, bytes } = &input
            && !machine.is_stalled()
        {
            if conn.0 < ConnId::DIALED {
                self.observer.note(events::of_received(bytes), id);
            }
            let found = self.monitor.received(self.now_ns, id, bytes);
            self.record_violation(found);
        }
        let machine = self.machines.get_mut(&id).expect("a machine of this cluster");
        if machine.step(self.now_ns, input, &mut effects) {
            let now_ms = self.now_ns / 1_000_000;
            let node = machine.node().expect("the node was just stepped");
            let new = self.observer.observe(now_ms, i32::from(id), node);
            self.count_observed(new);
            let found = self.monitor.stepped(self.now_ns, &self.machines[&id], &effects);
            self.record_violation(found);
        }
        // A broker that exits with an error ends before the kernel sends its last responses, which
        // no invariant has checked.
        let failed = effects.iter().any(|e| matches!(e, Effect::Exit { code } if *code != 0));
        for effect in effects.drain(..) {
            if !(failed && matches!(effect, Effect::Send { .. })) {
                self.apply(id, effect);
            }
        }
        self.effects = effects;
        if has_failed && self.machines[&id].has_offline_directory() {
            self.coverage.reached("log directory: offline");
            self.repairs.entry(id).or_insert(self.now_ns + REPAIR_DELAY_NS);
        }
    }

    fn apply(&mut self, id: u16, effect: Effect) {
        let (now_ns, host) = (self.now_ns, Host(id));
        match effect {
            Effect::Send { conn, parts } => {
                self.trace.note(now_ns, id, "send", conn.0);
                if conn.0 >= ConnId::DIALED {
                    self.coverage.request(&parts);
                    self.observer.note(parts.first().and_then(|head| events::of_sent(head)), id);
                }
                self.trace.parts(&parts);
                self.network.send(now_ns, host, conn, parts);
            }
            // The process has exited earlier in this step.
            Effect::Dial { .. } if !self.machines[&id].is_up() => {}
            Effect::Dial { conn, to, .. } => self.network.dial(now_ns, host, conn, resolve(&to)),
            Effect::Close { conn } => {
                self.machine(id).closed(conn);
                self.network.close(now_ns, host, conn);
            }
            Effect::Hold { conn } => {
                self.coverage.reached("quota: connection held");
                self.machine(id).mute(conn, u64::MAX);
            }
            Effect::Admit { conn } => self.machine(id).admit(conn, now_ns),
            Effect::Mute { conn, for_ms } => {
                self.coverage.reached("quota: connection muted");
                self.machine(id).mute(conn, now_ns + for_ms * 1_000_000);
            }
            Effect::Authenticated { .. } => self.coverage.reached("security: logged in"),
            Effect::NotANode { .. }
            | Effect::LogLevel { .. }
            | Effect::ReadTokenKeys { .. }
            | Effect::ReadCertificates { .. } => {
                unreachable!(
                    "no schedule sets loggers, or has TLS, access tokens, or a client with the id \
                     of a node"
                )
            }
            Effect::Io { token, op } => {
                self.trace.note(now_ns, id, "io", token.0);
                self.coverage.io(id, &op);
                self.observer.note(self.storage_events.of(id, &op), id);
                let machine = self.machines.get_mut(&id).expect("a machine of this cluster");
                machine.disk.submit(now_ns, token, op);
            }
            Effect::LogLine { severity, message } => {
                if severity > Severity::Debug {
                    self.log_event(id, || message);
                }
            }
            Effect::Exit { code } => {
                self.log_event(id, || format!("process exited with code {code}"));
                self.coverage.reached(if code == 0 {
                    "broker: controlled shutdown"
                } else {
                    "broker: gave up"
                });
                self.restart(id);
            }
        }
    }

    pub(super) fn step_client(&mut self, host: u16, input: Input) {
        let (what, number) = kind_of(&input);
        self.trace.note(self.now_ns, host, what, number);
        let now = self.client_now();
        let Some(slot) = self.clients.get_mut(&host) else { return };
        if let Some(inputs) = &mut slot.paused {
            return inputs.push(input);
        }
        let mut effects = std::mem::take(&mut self.client_effects);
        slot.client.step(now, input, &mut effects);
        slot.deadline_ns = slot.client.as_client().deadline().map(|at_ns| at_ns.max(self.now_ns));
        for effect in effects.drain(..) {
            match effect {
                ClientEffect::Dial { conn, to } => {
                    self.network.dial(self.now_ns, Host(host), conn, resolve(&to));
                }
                ClientEffect::Send { conn, parts } => {
                    self.coverage.request(&parts);
                    self.trace.note(self.now_ns, host, "send", conn.0);
                    self.trace.parts(&parts);
                    self.network.send(self.now_ns, Host(host), conn, parts);
                }
                ClientEffect::Close { conn } => self.network.close(self.now_ns, Host(host), conn),
                ClientEffect::Record(event) => {
                    self.coverage.event(&event);
                    if let Event::Topic { topic, name, topic_id, .. } = &event {
                        self.topic_created(*topic, name, Uuid::from_bytes(*topic_id));
                    }
                    if let Event::RecordsDeleted { log, before, .. } = &event {
                        let found = self.monitor.deletion_requested(&self.dir(*log), *before);
                        self.record_violation(found);
                    }
                    self.history.record(now, event);
                }
                ClientEffect::FoundByTime { log, timestamp, offset } => {
                    let found = self.monitor.found_by_time(&self.dir(log), timestamp, offset);
                    self.record_violation(found);
                }
                ClientEffect::Shown { log, end_offset } => {
                    let found = self.monitor.shown(self.now_ns, &self.dir(log), end_offset);
                    self.record_violation(found);
                }
            }
        }
        self.client_effects = effects;
    }

    fn topic_created(&mut self, topic: TopicRef, name: &str, id: Uuid) {
        let earlier = self.created.values().filter(|(known, other)| known == name && *other != id);
        earlier.for_each(|(_, replaced)| self.monitor.topic_replaced(*replaced));
        self.created.insert(topic, (name.to_owned(), id));
    }
}

/// The host name `n3` is host 3.
fn resolve(endpoint: &Endpoint) -> Option<(Host, u16)> {
    let id = endpoint.host.strip_prefix('n')?.parse().ok()?;
    Some((Host(id), endpoint.port))
}

fn kind_of(input: &Input) -> (&'static str, u64) {
    match input {
        Input::Start => ("start", 0),
        Input::Opened { conn, listener, .. } => match listener {
            Listener::Broker => ("opened", conn.0),
            Listener::Controller => ("opened to the controller", conn.0),
        },
        Input::Certificate { conn, .. } => ("certificate", conn.0),
        Input::Dialed { conn } => ("dialed", conn.0),
        Input::DialFailed { conn, .. } => ("dial failed", conn.0),
        Input::Frame { conn, .. } => ("frame", conn.0),
        Input::Closed { conn } => ("closed", conn.0),
        Input::Io { token, .. } => ("io done", token.0),
        Input::Tick => ("tick", 0),
        Input::Shutdown => ("shutdown", 0),
        Input::Processed { conn, .. } => ("processed", conn.0),
        Input::TokenKeys { .. } => ("token keys", 0),
        Input::CertificatesChecked { check, .. } => ("certificates checked", *check),
    }
}
