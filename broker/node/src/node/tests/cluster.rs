//! A simulated cluster: a network without latency, disks in memory, and a clock that advances from
//! deadline to deadline.

use std::collections::{BTreeMap, VecDeque};
use std::hash::Hasher;

use auth::Principal;
use bytes::Bytes;
use log::io::IoOp;
use log::memory_disk::MemoryDisk;
use metadata::config::NodeConfig;
use rustc_hash::FxHasher;
use wire::connection::{ConnId, Listener};
use wire::time::Now;
use wire::{Encodable, Guarded, frame};

use crate::node::Node;
use crate::step::{Effect, Input, Step};

/// Limit on the steps of one call; a cluster that exceeds it never becomes idle, which is a bug.
const STEPS_MAX: usize = 400_000;

#[derive(Default)]
struct Machine {
    disk: MemoryDisk,
    node: Option<Node>,
    exit_code: Option<u8>,
    log_output: String,
    /// The keystores that its listeners got, in order.
    certificates: Vec<String>,
}

/// The wall-clock time at the start, in milliseconds since the Unix epoch.
pub const WALL_MS: i64 = 1_700_000_000_000;

type End = (i32, ConnId);

/// The id that stands for a client at its end of a connection.
const CLIENT: i32 = 0;

pub struct TestCluster {
    count: i32,
    properties: &'static str,
    machines: BTreeMap<i32, Machine>,
    inputs: VecDeque<(i32, Input)>,
    /// Maps each end of a connection to the other end.
    links: BTreeMap<End, End>,
    next_conn: u64,
    now_ns: u64,
    received: Vec<(ConnId, Bytes)>,
    /// The connections that nodes muted, and for how long. Their frames are delivered all the same.
    pub muted: Vec<(ConnId, u64)>,
    /// Who the clients are, on every listener.
    pub principal: Principal,
    /// Completions of syncs that are held back while the disks are stalled.
    stalled_syncs: Option<Vec<(i32, Input)>>,
    /// Acknowledged produce requests of nodes that record them.
    pub acknowledged: Vec<crate::inspect::Acknowledged>,
    trace: FxHasher,
}

fn ports(node: i32) -> (u16, u16) {
    let id = u16::try_from(node).expect("a small id");
    (9_000 + id, 9_100 + id)
}

fn config(node: i32, count: i32, properties: &str) -> NodeConfig {
    let voters: Vec<String> =
        (1..=count).map(|id| format!("{id}@127.0.0.1:{}", ports(id).1)).collect();
    let (port, controller_port) = ports(node);
    let text = format!(
        "process.roles=broker,controller\nnode.id={node}\ncontroller.quorum.voters={}\n\
         listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}\n\
         controller.listener.names=CONTROLLER\nlog.dirs=data\n\
         offsets.topic.replication.factor={count}\n\
         offsets.topic.num.partitions=2\ntransaction.state.log.num.partitions=2\n\
         transaction.state.log.replication.factor={count}\ntransaction.state.log.min.isr=1\n\
         share.coordinator.state.topic.num.partitions=2\nshare.coordinator.state.topic.min.isr=1\n\
         share.coordinator.state.topic.replication.factor={count}\nbroker.session.timeout.ms=1000\n\
         broker.heartbeat.interval.ms=200\n\
         controller.quorum.fetch.timeout.ms=1000\ncontroller.quorum.election.timeout.ms=500\n\
         controller.quorum.request.timeout.ms=1000\nreplica.lag.time.max.ms=1500\n\
         replica.fetch.wait.max.ms=250\nreplica.socket.timeout.ms=1500\n{properties}",
        voters.join(",")
    );
    NodeConfig::parse(&text).expect("a valid configuration").0
}

impl TestCluster {
    pub fn new(count: i32) -> TestCluster {
        TestCluster::with(count, "")
    }

    /// A cluster with additional lines in every node's configuration file.
    pub fn with(count: i32, properties: &'static str) -> TestCluster {
        TestCluster {
            count,
            properties,
            machines: (1..=count).map(|id| (id, Machine::default())).collect(),
            inputs: VecDeque::new(),
            links: BTreeMap::new(),
            next_conn: 0,
            now_ns: 1_000_000,
            received: Vec::new(),
            muted: Vec::new(),
            principal: Principal::anonymous(),
            stalled_syncs: None,
            acknowledged: Vec::new(),
            trace: FxHasher::default(),
        }
    }

    pub fn node_mut(&mut self, id: i32) -> &mut Node {
        self.machine(id).node.as_mut().expect("the node is running")
    }

    pub fn now_ms(&self) -> u64 {
        self.now_ns / 1_000_000
    }

    fn machine(&mut self, id: i32) -> &mut Machine {
        self.machines.get_mut(&id).expect("a machine")
    }

    /// Starts a node's process without waiting until it serves requests.
    pub fn start_process(&mut self, id: i32) {
        let node = Node::new(config(id, self.count, self.properties), id.unsigned_abs().into());
        let machine = self.machine(id);
        assert!(machine.node.is_none(), "the node is already running");
        machine.node = Some(node);
        machine.exit_code = None;
        self.inputs.push_back((id, Input::Start));
    }

    /// Starts a node and waits until it serves requests.
    pub fn start(&mut self, id: i32) {
        self.start_process(id);
        let body = wire::messages::ApiVersionsRequest::default();
        let _: wire::messages::ApiVersionsResponse =
            self.request(id, wire::api::key::API_VERSIONS, 0, &body);
        self.run_for(300);
    }

    pub fn start_all(&mut self) {
        for id in 1..=self.count {
            self.start_process(id);
        }
        self.run_for(3_000);
    }

    pub fn is_alive(&self, id: i32) -> bool {
        self.machines[&id].node.is_some()
    }

    pub fn running(&self) -> Vec<i32> {
        (1..=self.count).filter(|id| self.is_alive(*id)).collect()
    }

    /// The active controller.
    pub fn controller(&self) -> Option<i32> {
        let active =
            |machine: &&Machine| machine.node.as_ref().is_some_and(Node::is_active_controller);
        self.machines.iter().find(|(_, machine)| active(machine)).map(|(id, _)| *id)
    }

    /// SIGKILL: closes the node's connections and keeps its page cache.
    pub fn kill(&mut self, id: i32) {
        let machine = self.machine(id);
        machine.node = None;
        machine.disk.kill();
        self.inputs.retain(|(node, _)| *node != id);
        let ends: Vec<End> = self.links.keys().filter(|end| end.0 == id).copied().collect();
        for end in ends {
            self.close(end);
        }
    }

    /// From now on no disk completes a sync.
    pub fn stall_disks(&mut self) {
        self.stalled_syncs.get_or_insert_default();
    }

    /// Completes the stalled syncs and ends the stall.
    pub fn release_disks(&mut self) {
        self.inputs.extend(self.stalled_syncs.take().into_iter().flatten());
    }

    /// Sends SIGTERM and returns the exit code.
    pub fn shut_down(&mut self, id: i32) -> Option<u8> {
        self.inputs.push_back((id, Input::Shutdown));
        self.run_for(15_000);
        self.machine(id).exit_code
    }

    /// Sends SIGTERM to all of these nodes in this order, and returns the time until the last one
    /// has stopped, in milliseconds.
    pub fn shut_down_all(&mut self, ids: &[i32]) -> u64 {
        let since_ms = self.now_ms();
        self.inputs.extend(ids.iter().map(|id| (*id, Input::Shutdown)));
        while ids.iter().any(|id| self.is_alive(*id)) {
            assert!(self.now_ms() < since_ms + 60_000, "some nodes do not stop");
            self.run_for(10);
        }
        self.now_ms() - since_ms
    }

    pub fn exit_code(&self, id: i32) -> Option<u8> {
        self.machines[&id].exit_code
    }

    pub fn certificates(&self, id: i32) -> &[String] {
        &self.machines[&id].certificates
    }

    pub fn log_output(&self, id: i32) -> &str {
        &self.machines[&id].log_output
    }

    pub fn file(&self, id: i32, path: &str) -> Option<Vec<u8>> {
        self.machines[&id].disk.content(path).map(<[u8]>::to_vec)
    }

    pub fn put_file(&mut self, id: i32, path: &str, content: &str) {
        self.machine(id).disk.put(path, content.as_bytes());
    }

    /// A hash of all effects so far.
    pub fn trace(&self) -> u64 {
        self.trace.finish()
    }

    /// Opens a connection of a client.
    pub fn connect(&mut self, id: i32, listener: Listener) -> ConnId {
        self.next_conn += 1;
        let (conn, client) = (ConnId(self.next_conn), ConnId(self.next_conn));
        self.links.insert((id, conn), (CLIENT, client));
        self.links.insert((CLIENT, client), (id, conn));
        let peer_host = "127.0.0.1".to_owned();
        self.inputs.push_back((id, Input::Opened { conn, listener, peer_host }));
        conn
    }

    /// Sends one frame on a new connection and ignores the response.
    pub fn send_frame(&mut self, id: i32, listener: Listener, frame: Bytes) {
        self.queue_frame(id, listener, frame);
        self.run_for(0);
    }

    /// Like [`TestCluster::send_frame`], but the node gets it together with the next one.
    pub fn queue_frame(&mut self, id: i32, listener: Listener, frame: Bytes) {
        let conn = self.connect(id, listener);
        self.send_on(id, conn, frame);
    }

    /// Sends one frame and does not wait for the response.
    pub fn send_on(&mut self, id: i32, conn: ConnId, frame: Bytes) {
        self.inputs.push_back((id, Input::Frame { conn, bytes: frame }));
    }

    /// Sends a request and waits for its response.
    pub fn request<T: Guarded>(
        &mut self,
        id: i32,
        api_key: i16,
        version: i16,
        body: &impl Encodable,
    ) -> T {
        self.request_on(Listener::Broker, id, api_key, version, body)
    }

    /// Like [`TestCluster::request`], on either listener.
    pub fn request_on<T: Guarded>(
        &mut self,
        listener: Listener,
        id: i32,
        api_key: i16,
        version: i16,
        body: &impl Encodable,
    ) -> T {
        let conn = self.connect(id, listener);
        let request = frame::encode_request(api_key, version, 5, "test", body).expect("encodes");
        let Some(mut response) = self.exchange(id, conn, request) else {
            panic!("node {id} closed the connection: {}", self.log_output(id));
        };
        frame::read_response_head(&mut response, api_key, version).expect("a header");
        frame::decode(&mut response, version).expect("a body")
    }

    /// Sends a frame on a connection and waits for the response. `None`: the node closed the
    /// connection.
    pub fn exchange(&mut self, id: i32, conn: ConnId, frame: Bytes) -> Option<Bytes> {
        self.inputs.push_back((id, Input::Frame { conn, bytes: frame }));
        let until_ns = self.now_ns + 20_000_000_000;
        loop {
            if let Some(at) = self.received.iter().position(|(to, _)| *to == conn) {
                return Some(self.received.swap_remove(at).1);
            }
            if !self.links.contains_key(&(CLIENT, conn)) {
                return None;
            }
            assert!(self.advance(until_ns), "no response from node {id}: {}", self.log_output(id));
        }
    }

    /// The number of responses to frames sent with [`TestCluster::send_frame`].
    pub fn unread_responses(&self) -> usize {
        self.received.len()
    }

    /// Runs the cluster for this long.
    pub fn run_for(&mut self, ms: u64) {
        let until_ns = self.now_ns + ms * 1_000_000;
        for _ in 0..STEPS_MAX {
            if !self.advance(until_ns) {
                self.now_ns = until_ns;
                return;
            }
        }
        panic!("the nodes never become idle");
    }

    /// Processes the next input or the next deadline until `until_ns`. `false`: there was none.
    fn advance(&mut self, until_ns: u64) -> bool {
        if let Some((id, input)) = self.inputs.pop_front() {
            self.step(id, input);
            return true;
        }
        let deadline = |machine: &Machine| machine.node.as_ref().and_then(Step::deadline);
        let next = self.machines.iter().filter_map(|(id, m)| Some((deadline(m)?, *id))).min();
        let Some((at_ns, id)) = next.filter(|(at_ns, _)| *at_ns <= until_ns) else { return false };
        self.now_ns = self.now_ns.max(at_ns);
        self.step(id, Input::Tick);
        true
    }

    fn step(&mut self, id: i32, input: Input) {
        let now = Now {
            mono_ns: self.now_ns,
            wall_ms: WALL_MS + i64::try_from(self.now_ms()).expect("a short test"),
        };
        let mut effects = Vec::new();
        let opened = match &input {
            Input::Opened { conn, .. } => Some(*conn),
            _ => None,
        };
        let of_client = |conn: &ConnId| matches!(self.links.get(&(id, *conn)), Some((CLIENT, _)));
        let client = opened.filter(of_client);
        let principal = self.principal.clone();
        if let Some(node) = &mut self.machine(id).node {
            node.step(now, input, &mut effects);
            if let Some(inbound) = client.and_then(|conn| node.connections.get_mut(conn)) {
                inbound.principal = principal;
            }
            let acknowledged = node.inspect().acknowledged().to_vec();
            self.acknowledged.extend(acknowledged);
        }
        for effect in effects {
            self.trace.write(format!("{id} {effect:?}").as_bytes());
            self.carry_out(id, effect);
        }
    }

    fn carry_out(&mut self, id: i32, effect: Effect) {
        match effect {
            Effect::Send { conn, parts } => {
                let bytes: Bytes = parts.concat().into();
                match self.links.get(&(id, conn)) {
                    Some((CLIENT, client)) => self.received.push((*client, bytes)),
                    Some((to, conn)) => {
                        self.inputs.push_back((*to, Input::Frame { conn: *conn, bytes }));
                    }
                    None => {}
                }
            }
            Effect::Dial { conn, to, .. } => self.dial(id, conn, to.port),
            Effect::Close { conn } => self.close((id, conn)),
            Effect::Mute { conn, for_ms } => self.muted.push((conn, for_ms)),
            Effect::Io { token, op } => {
                let result = self.machine(id).disk.execute(&op);
                let done = (id, Input::Io { token, result });
                match &mut self.stalled_syncs {
                    Some(stalled) if matches!(op, IoOp::Sync { .. }) => stalled.push(done),
                    _ => self.inputs.push_back(done),
                }
            }
            Effect::LogLine { message, .. } => {
                let machine = self.machine(id);
                machine.log_output.push_str(&message);
                machine.log_output.push('\n');
            }
            Effect::LogLevel { .. }
            | Effect::Hold { .. }
            | Effect::Admit { .. }
            | Effect::Authenticated { .. }
            | Effect::NotANode { .. }
            | Effect::ReadTokenKeys { .. } => {}
            Effect::ReadCertificates { listeners, check } => {
                // A file is invalid if its name says so.
                let locations = listeners.into_iter().filter_map(|(_, tls)| tls.keystore.location);
                let locations: Vec<String> = locations.collect();
                let Some(check) = check else {
                    self.machine(id).certificates.extend(locations);
                    return;
                };
                let is_wrong = locations.iter().any(|location| location.contains("wrong"));
                let result = if is_wrong { Err("it is wrong".to_owned()) } else { Ok(()) };
                self.inputs.push_back((id, Input::CertificatesChecked { check, result }));
            }
            Effect::Exit { code } => {
                self.kill(id);
                self.machine(id).exit_code = Some(code);
            }
        }
    }

    fn dial(&mut self, id: i32, conn: ConnId, port: u16) {
        let listens = |node: i32| {
            let (broker, controller) = ports(node);
            if port == broker {
                Some(Listener::Broker)
            } else {
                (port == controller).then_some(Listener::Controller)
            }
        };
        let to = (1..=self.count).find_map(|node| Some((node, listens(node)?)));
        let Some((to, listener)) = to.filter(|(to, _)| self.is_alive(*to)) else {
            self.inputs.push_back((id, Input::DialFailed { conn, refused: true }));
            return;
        };
        self.next_conn += 1;
        let there = ConnId(self.next_conn);
        self.links.insert((id, conn), (to, there));
        self.links.insert((to, there), (id, conn));
        let peer_host = "127.0.0.1".to_owned();
        self.inputs.push_back((to, Input::Opened { conn: there, listener, peer_host }));
        self.inputs.push_back((id, Input::Dialed { conn }));
    }

    /// Closes one end of a connection and notifies the other.
    fn close(&mut self, end: End) {
        if let Some(other) = self.links.remove(&end) {
            self.links.remove(&other);
            if other.0 != CLIENT {
                self.inputs.push_back((other.0, Input::Closed { conn: other.1 }));
            }
        }
    }
}
