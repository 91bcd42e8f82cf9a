//! The simulated cluster: nodes and the network between them. The controller and the clients are in
//! files of their own.

mod client;
mod controller;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use auth::Principal;
use bytes::Bytes;
use log::io::{DirEntry, IoOp, IoQueue, IoResult, Token};
use log::memory_disk::MemoryDisk;
use metadata::config::NodeConfig;
use metadata::defect::{Defect, Defects};
use metadata::image::{BrokerImage, ListenerEndpoint, MetadataImage, TopicPartitionId};
use request::quota::ClientQuotas;
use request::{CallFailed, CallTag, Channel, Context, IoOwner, Outbox, Peer, Request, RequestId};
use uuid::Uuid;
use wire::connection::{ConnId, Listener};
use wire::frame::{RequestHead, read_request_head, read_response_head};
use wire::time::Now;

use crate::{ReplicaEvent, ReplicaManager};

pub use client::batch;

pub const TOPIC: &str = "orders";
pub const TOPIC_ID: Uuid = Uuid::from_u128(0x1234_5678_0000_4000_8000_0000_0000_0001);
pub const TP: TopicPartitionId = TopicPartitionId { topic_id: TOPIC_ID, partition: 0 };
/// The first connection id of clients; those below belong to other nodes.
const CLIENT_CONN: u64 = 1_000_000;

pub struct Node {
    pub manager: ReplicaManager,
    pub disk: MemoryDisk,
    pub config: NodeConfig,
    pub up: bool,
    /// SIGSTOP: receives and sends nothing.
    pub stalled: bool,
    pub broker_epoch: i64,
    pub events: Vec<ReplicaEvent>,
    pub log_output: Vec<String>,
    pub fatal: Option<String>,
    pub io: IoQueue,
    owners: BTreeMap<Token, IoOwner>,
    /// Submitted operations that have not completed.
    pending_io: VecDeque<(Token, IoOp)>,
    /// Stalls the disk.
    pub stall_io: bool,
    /// The newest operation completes first, if no earlier one has the same file or path.
    pub newest_io_first: bool,
    image: MetadataImage,
    pub quotas: ClientQuotas,
}

enum Message {
    Call { from: i32, peer: Peer, tag: CallTag, api_key: i16, version: i16, frame: Bytes },
    Answer { to: i32, tag: CallTag, answer: request::CallResult },
    Image { to: i32, image: Box<MetadataImage> },
    Client { to: i32, request: Request },
}

impl Message {
    fn to(&self) -> i32 {
        match self {
            Message::Call { peer, .. } => peer.node,
            Message::Answer { to, .. } | Message::Image { to, .. } | Message::Client { to, .. } => {
                *to
            }
        }
    }
}

pub struct Cluster {
    pub nodes: BTreeMap<i32, Node>,
    pub image: MetadataImage,
    pub now_ms: u64,
    queue: VecDeque<Message>,
    /// Messages to stalled nodes.
    backlog: VecDeque<Message>,
    /// Pending calls, by the request that the callee received.
    calls: BTreeMap<(i32, RequestId), (i32, CallTag, i16, i16)>,
    /// Responses to clients.
    answers: BTreeMap<(i32, RequestId), Option<Bytes>>,
    heads: BTreeMap<(i32, RequestId), RequestHead>,
    next_slot: u64,
    /// Otherwise each request of a client has a connection of its own.
    pub shares_connection: bool,
    next_epoch: i64,
    /// Pairs (from, to) between which messages are lost and calls fail.
    pub disconnected: BTreeSet<(i32, i32)>,
    /// Nodes without a connection to the controller.
    pub cut_off_from_controller: BTreeSet<i32>,
    pub alter_partitions: Vec<(i32, Vec<i32>)>,
    /// Log directories that brokers assigned to their replicas.
    pub assigned: Vec<(TopicPartitionId, Uuid)>,
    defects: Defects,
    properties: String,
}

/// Identifies a client's request, to look up its response.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    node: i32,
    id: RequestId,
}

impl Cluster {
    pub fn new(ids: &[i32]) -> Self {
        Self::with(ids, &[], "")
    }

    pub fn with(ids: &[i32], defects: &[Defect], properties: &str) -> Self {
        let mut set = Defects::default();
        defects.iter().for_each(|defect| set.insert(*defect));
        let mut cluster = Cluster {
            nodes: BTreeMap::new(),
            image: MetadataImage::empty(),
            now_ms: 1_000,
            queue: VecDeque::new(),
            backlog: VecDeque::new(),
            calls: BTreeMap::new(),
            answers: BTreeMap::new(),
            heads: BTreeMap::new(),
            next_slot: 0,
            shares_connection: false,
            next_epoch: 100,
            disconnected: BTreeSet::new(),
            cut_off_from_controller: BTreeSet::new(),
            alter_partitions: Vec::new(),
            assigned: Vec::new(),
            defects: set,
            properties: properties.to_owned(),
        };
        for id in ids {
            cluster.start(*id, MemoryDisk::new());
        }
        cluster.run_until_idle();
        cluster
    }

    fn config(&self, id: i32) -> NodeConfig {
        let text = format!(
            "process.roles=broker\nnode.id={id}\ncontroller.quorum.voters=9@127.0.0.1:9093\n\
             listeners=PLAINTEXT://127.0.0.1:{}\ncontroller.listener.names=CONTROLLER\nlog.dirs=d\n\
             replica.lag.time.max.ms=1500\nreplica.fetch.wait.max.ms=250\n{}",
            9092 + id * 10,
            self.properties
        );
        let (config, _) = NodeConfig::parse(&text).expect("a valid configuration");
        NodeConfig { highwater_defects: self.defects.clone(), ..config }
    }

    fn start(&mut self, id: i32, disk: MemoryDisk) {
        let fenced = self.image.brokers.contains_key(&id);
        self.start_unregistered(id, disk);
        self.register(id, fenced);
    }

    /// Starts a node that has read its data directory and has no metadata.
    pub fn start_unregistered(&mut self, id: i32, disk: MemoryDisk) {
        let config = self.config(id);
        let mut manager = ReplicaManager::new(id, self.defects.clone());
        if config.directories().len() > 1 {
            manager = manager.with_identity("cluster", Uuid::from_u128(1_000 + id as u128));
        }
        let node = Node {
            manager,
            disk,
            config,
            up: true,
            stalled: false,
            broker_epoch: -1,
            events: Vec::new(),
            log_output: Vec::new(),
            fatal: None,
            io: IoQueue::default(),
            owners: BTreeMap::new(),
            pending_io: VecDeque::new(),
            stall_io: false,
            newest_io_first: false,
            image: MetadataImage::empty(),
            quotas: ClientQuotas::default(),
        };
        self.nodes.insert(id, node);
        self.step(id, |manager, ctx| manager.start(ctx));
        self.run_until_idle();
    }

    /// Registers the broker, as the controller would.
    pub fn register(&mut self, id: i32, fenced: bool) {
        self.next_epoch += 1;
        let epoch = self.next_epoch;
        let broker = BrokerImage {
            id,
            epoch,
            incarnation_id: Uuid::from_u128(epoch as u128),
            endpoints: vec![ListenerEndpoint {
                name: "PLAINTEXT".into(),
                host: "127.0.0.1".into(),
                port: (9092 + id * 10) as u16,
                security_protocol: 0,
            }],
            features: BTreeMap::new(),
            rack: None,
            fenced,
            in_controlled_shutdown: false,
            log_dirs: vec![],
            cordoned_log_dirs: Vec::new(),
        };
        self.image.brokers.insert(id, broker);
        self.node(id).broker_epoch = epoch;
        self.step(id, |manager, ctx| manager.set_broker_epoch(ctx, epoch));
        self.publish();
    }

    pub fn node(&mut self, id: i32) -> &mut Node {
        self.nodes.get_mut(&id).expect("an existing node")
    }

    /// Calls a node's replica manager and carries out what it requests.
    pub fn step(&mut self, id: i32, act: impl FnOnce(&mut ReplicaManager, &mut Context<'_>)) {
        let now = Now {
            mono_ns: self.now_ms * 1_000_000,
            wall_ms: 1_700_000_000_000 + self.now_ms as i64,
        };
        let node = self.nodes.get_mut(&id).expect("an existing node");
        let mut outbox = Outbox { claimed: node.io.last_token().0, ..Outbox::default() };
        let mut ctx = Context {
            now,
            io: &mut node.io,
            outbox: &mut outbox,
            config: &node.config,
            quotas: &mut node.quotas,
        };
        act(&mut node.manager, &mut ctx);
        assert_eq!(outbox.claimed, node.io.last_token().0, "every operation has an owner");
        for (first, last, owner) in outbox.io_owners {
            for token in first.0..=last.0 {
                node.owners.insert(Token(token), owner.clone());
            }
        }
        node.pending_io.extend(node.io.drain());
        node.events.extend(node.manager.take_events());
        node.log_output.extend(outbox.log_lines.into_iter().map(|(_, message)| message));
        node.fatal = node.fatal.take().or(outbox.fatal);
        for call in outbox.calls {
            self.send_call(id, call.peer, call.tag, call.api_key, call.version, call.frame);
        }
        for (request, parts) in outbox.replies {
            let frame = parts.map(|parts| parts.concat().into());
            self.replied(id, request, frame);
        }
        for conn in outbox.drops {
            let dropped: Vec<RequestId> = self
                .heads
                .keys()
                .filter(|(n, r)| *n == id && r.conn == conn)
                .map(|(_, r)| *r)
                .collect();
            for request in dropped {
                self.answers.entry((id, request)).or_insert(None);
            }
        }
    }

    fn send_call(
        &mut self,
        from: i32,
        peer: Peer,
        tag: CallTag,
        api_key: i16,
        version: i16,
        frame: Bytes,
    ) {
        if peer.channel == Channel::Controller {
            self.controller_call(from, tag, version, frame);
        } else {
            self.queue.push_back(Message::Call { from, peer, tag, api_key, version, frame });
        }
    }

    fn replied(&mut self, node: i32, request: RequestId, frame: Option<Bytes>) {
        if let Some((caller, tag, api_key, version)) = self.calls.remove(&(node, request)) {
            let mut frame = frame.expect("every call has a response");
            read_response_head(&mut frame, api_key, version).expect("a valid header");
            let answer = Ok((version, frame));
            if self.is_disconnected(node, caller) {
                return;
            }
            self.queue.push_back(Message::Answer { to: caller, tag, answer });
        } else {
            let twice = self.answers.insert((node, request), frame);
            assert!(twice.is_none(), "{request:?} was answered twice");
        }
    }

    fn is_disconnected(&self, from: i32, to: i32) -> bool {
        self.disconnected.contains(&(from, to))
    }

    /// Runs until the cluster is idle, without advancing the clock.
    pub fn run_until_idle(&mut self) {
        for _ in 0..1_000_000 {
            if !self.run_io() && !self.deliver() {
                return;
            }
        }
        panic!("the cluster never becomes idle");
    }

    /// Advances the clock by `ms` and processes everything that becomes due.
    pub fn advance(&mut self, ms: u64) {
        let end = self.now_ms + ms;
        loop {
            self.run_until_idle();
            let ids: Vec<i32> =
                self.nodes.iter().filter(|(_, n)| n.up && !n.stalled).map(|(id, _)| *id).collect();
            let next = ids.iter().filter_map(|id| self.nodes[id].manager.deadline()).min();
            let Some(next) = next.filter(|at_ms| *at_ms <= end) else { break };
            self.now_ms = next.max(self.now_ms);
            for id in ids {
                if self.nodes[&id].manager.deadline().is_some_and(|at_ms| at_ms <= self.now_ms) {
                    self.step(id, |manager, ctx| manager.on_tick(ctx));
                    let next = self.nodes[&id].manager.deadline();
                    let now_ms = self.now_ms;
                    assert!(
                        next.is_none_or(|at_ms| at_ms > now_ms),
                        "a tick processes all that is due"
                    );
                }
            }
        }
        self.now_ms = self.now_ms.max(end);
        self.run_until_idle();
    }

    fn run_io(&mut self) -> bool {
        let ids: Vec<i32> = self.nodes.keys().copied().collect();
        let mut ran = false;
        for id in ids {
            while self.run_one_io(id) {
                ran = true;
            }
        }
        ran
    }

    /// The connections on which this node received requests.
    pub fn connections_to(&self, id: i32) -> BTreeSet<ConnId> {
        let calls = self.calls.keys().filter(|(node, _)| *node == id).map(|(_, request)| request);
        let clients = self.heads.keys().filter(|(node, _)| *node == id).map(|(_, request)| request);
        calls.chain(clients).map(|request| request.conn).collect()
    }

    pub fn has_pending_io(&self, id: i32) -> bool {
        !self.nodes[&id].pending_io.is_empty()
    }

    /// Completes the next operation of a node whose disk is stalled.
    pub fn release_one_io(&mut self, id: i32) {
        self.node(id).stall_io = false;
        assert!(self.run_one_io(id), "an operation is pending");
        self.node(id).stall_io = true;
    }

    /// Completes the operations of a node whose disk is stalled, but no validation.
    pub fn release_files(&mut self, id: i32) {
        let is_file = |(_, op): &(Token, IoOp)| !matches!(op, IoOp::Validate(_));
        while let Some(at) = self.nodes[&id].pending_io.iter().position(is_file) {
            self.node(id).pending_io.swap(0, at);
            self.release_one_io(id);
            self.run_until_idle();
        }
    }

    fn run_one_io(&mut self, id: i32) -> bool {
        let node = self.node(id);
        if !node.up || node.stalled || node.stall_io {
            return false;
        }
        let next = if node.newest_io_first { newest_io(&node.pending_io) } else { 0 };
        let Some((token, op)) = node.pending_io.remove(next) else { return false };
        let result = execute(&mut node.disk, &op);
        let owner = node.owners.remove(&token).expect("an owner");
        self.step(id, |manager, ctx| manager.on_io(ctx, &owner, token, result));
        true
    }

    fn deliver(&mut self) -> bool {
        let Some(message) = self.queue.pop_front() else { return false };
        let to = message.to();
        if self.nodes.get(&to).is_some_and(|node| node.up && node.stalled) {
            self.backlog.push_back(message);
            return true;
        }
        match message {
            Message::Call { from, peer, tag, api_key, version, mut frame } => {
                let up = self.nodes.get(&to).is_some_and(|node| node.up);
                if !up || self.is_disconnected(from, to) {
                    let failed = CallFailed { refused: !up, timed_out: up };
                    self.queue.push_back(Message::Answer { to: from, tag, answer: Err(failed) });
                    return true;
                }
                let head = read_request_head(&mut frame).expect("a valid header");
                self.next_slot += 1;
                let Channel::Fetch(number) = peer.channel else { panic!("{peer:?}") };
                let conn = ConnId(from as u64 * 256 + u64::from(number));
                let id = RequestId { conn, slot: self.next_slot };
                self.calls.insert((to, id), (from, tag, api_key, version));
                let request = request(id, head, frame);
                self.step(to, |manager, ctx| manager.handle(ctx, request));
            }
            Message::Answer { to, tag, answer } => {
                if self.nodes.get(&to).is_some_and(|node| node.up) {
                    self.step(to, |manager, ctx| manager.on_response(ctx, &tag, answer));
                }
            }
            Message::Image { to, image } => self.deliver_image(to, *image, false),
            Message::Client { to, request } => {
                if self.nodes.get(&to).is_some_and(|node| node.up) {
                    self.step(to, |manager, ctx| manager.handle(ctx, request));
                } else {
                    self.answers.insert((to, request.id), None);
                }
            }
        }
        true
    }

    pub fn send_image(&mut self, to: i32, image: &MetadataImage) {
        self.deliver_image(to, image.clone(), false);
    }

    /// Replaces a node's metadata by a snapshot, as after it fell far behind.
    pub fn load_snapshot(&mut self, to: i32, image: &MetadataImage) {
        self.deliver_image(to, image.clone(), true);
        self.run_until_idle();
    }

    fn deliver_image(&mut self, to: i32, image: MetadataImage, from_snapshot: bool) {
        if !self.nodes.get(&to).is_some_and(|node| node.up) {
            return;
        }
        let changes = image.changes_since(&self.nodes[&to].image);
        let changes = metadata::image::Changes { from_snapshot, ..changes };
        self.step(to, |manager, ctx| manager.on_image(ctx, &image, &changes));
        self.node(to).image = image;
    }

    // Faults.

    /// SIGKILL; the controller fences the broker.
    pub fn kill(&mut self, id: i32) {
        self.crash(id);
        self.fence(id);
        self.run_until_idle();
    }

    /// SIGKILL; keeps the page cache. The controller does not notice it.
    pub fn crash(&mut self, id: i32) {
        let node = self.node(id);
        node.up = false;
        // A submitted operation may or may not have reached the page cache. Here it has, unless the
        // disk is stalled.
        let ops: Vec<(Token, IoOp)> = node.pending_io.drain(..).collect();
        if !node.stall_io {
            for (_, op) in ops {
                execute(&mut node.disk, &op);
            }
        }
        node.disk.kill();
        self.lose_calls(id);
    }

    /// Fails the calls to which this node has not responded, and drops the results of its own.
    fn lose_calls(&mut self, id: i32) {
        let lost: Vec<_> = self.calls.keys().filter(|(node, _)| *node == id).copied().collect();
        for key in lost {
            let (caller, tag, ..) = self.calls.remove(&key).expect("listed");
            let failed = CallFailed { refused: true, timed_out: false };
            self.queue.push_back(Message::Answer { to: caller, tag, answer: Err(failed) });
        }
        self.calls.retain(|_, (caller, ..)| *caller != id);
        self.queue.retain(|message| !matches!(message, Message::Answer { to, .. } if *to == id));
    }

    /// Restarts a stopped node on its disk, and unfences it when it is ready.
    pub fn restart(&mut self, id: i32) {
        let disk = self.node(id).disk.clone();
        self.start(id, disk);
        self.run_until_idle();
        assert!(self.node(id).manager.is_ready(), "{:?}", self.node(id).log_output);
        self.unfence(id);
        self.run_until_idle();
    }

    pub fn stall(&mut self, id: i32) {
        self.node(id).stalled = true;
    }

    pub fn resume(&mut self, id: i32) {
        self.node(id).stalled = false;
        let backlog = std::mem::take(&mut self.backlog);
        self.queue.extend(backlog);
    }

    /// Disconnects two nodes. Pending calls between them fail.
    pub fn disconnect(&mut self, a: i32, b: i32) {
        self.disconnected.insert((a, b));
        self.disconnected.insert((b, a));
        let lost: Vec<_> = self
            .calls
            .iter()
            .filter(|((node, _), (caller, ..))| {
                (*node == a && *caller == b) || (*node == b && *caller == a)
            })
            .map(|(key, _)| *key)
            .collect();
        for key in lost {
            let (caller, tag, ..) = self.calls.remove(&key).expect("listed");
            let failed = CallFailed { refused: false, timed_out: true };
            self.queue.push_back(Message::Answer { to: caller, tag, answer: Err(failed) });
        }
    }

    /// Disconnects a node from all others, and from the controller.
    pub fn isolate(&mut self, id: i32) {
        for other in self.nodes.keys().copied().filter(|other| *other != id).collect::<Vec<_>>() {
            self.disconnect(id, other);
        }
        self.cut_off_from_controller.insert(id);
    }

    pub fn heal(&mut self) {
        self.disconnected.clear();
        self.cut_off_from_controller.clear();
        self.publish();
        self.run_until_idle();
    }
}

fn request(id: RequestId, head: RequestHead, body: Bytes) -> Request {
    let (listener, principal) = (Listener::Broker, Principal::anonymous());
    Request { id, head, listener, peer_host: "127.0.0.1".into(), principal, body }
}

/// The newest operation that no earlier one has to precede.
fn newest_io(pending: &VecDeque<(Token, IoOp)>) -> usize {
    fn path(op: &IoOp) -> Option<&str> {
        match op {
            IoOp::CreateDir { path }
            | IoOp::DeleteDir { path }
            | IoOp::Delete { path }
            | IoOp::ReadFile { path }
            | IoOp::Replace { path, .. }
            | IoOp::Rename { from: path, .. } => Some(path),
            _ => None,
        }
    }
    let target = |op: &IoOp| (op.file(), path(op).map(str::to_owned));
    let is_free = |index: &usize| {
        let next = target(&pending[*index].1);
        next == (None, None)
            || pending.iter().take(*index).all(|(_, earlier)| target(earlier) != next)
    };
    (0..pending.len()).rev().find(is_free).unwrap_or(0)
}

/// Executes an operation; lists the root directory, which the disk does not support itself.
fn execute(disk: &mut MemoryDisk, op: &IoOp) -> IoResult {
    match op {
        IoOp::List { dir } if dir.is_empty() => {
            let mut names = BTreeMap::new();
            for path in disk.paths() {
                match path.split_once('/') {
                    Some((dir, _)) => names.insert(dir.to_owned(), true),
                    None => names.insert(path.to_owned(), false),
                };
            }
            let entries = names.into_iter().map(|(name, is_dir)| DirEntry {
                name,
                is_dir,
                len: 0,
                modified_ms: None,
            });
            IoResult::Listed(entries.collect())
        }
        op => disk.execute(op),
    }
}
