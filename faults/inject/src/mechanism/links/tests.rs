//! Link faults in front of a fake broker: injected, confirmed, healed and cleared.

mod cuts;
mod holds;
#[cfg(target_os = "linux")]
mod redirected;

use super::*;
use crate::probe::testing::{field, kinds};
use crate::{Injector, Nodes, Proxies, UndoLog};
use kafka_protocol::messages::ApiKey;
use model::evidence::EvidenceItem;
use plan::fault::link::names::{APIS, CONTROLLER_APIS, ERRORS, REFUSABLE};
use plan::fault::link::{Api, Distribution};
use plan::fault::{Direction, Needs};
use plan::target::{Action, Event, Expect};
use plan::{Bytes, Fault, Millis};
use proxy::{BrokerByClientId, Route, UsedBy};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::time::Instant;

struct Cluster {
    proxies: Proxies,
    /// The sockets of this process count as those of n2.
    pid_of_n2: Option<u32>,
    _dir: tempfile::TempDir,
    injector: Option<Injector>,
}

impl Nodes for Cluster {
    fn pid(&self, node: &str) -> Option<u32> {
        self.pid_of_n2.filter(|_| node == "n2")
    }
    fn start(&mut self, _: &str) -> io::Result<u32> {
        Err(io::Error::other("a fake node has no process"))
    }
    fn data_dir(&self, _: &str) -> PathBuf {
        PathBuf::new()
    }
    fn format(&mut self, _: &str) -> io::Result<()> {
        Ok(())
    }
    fn proxies(&self) -> Option<&Proxies> {
        Some(&self.proxies)
    }
}

/// Responds to every request with its correlation id and 400 bytes.
fn broker() -> SocketAddr {
    serve(TcpListener::bind("127.0.0.1:0").unwrap())
}

fn serve(listener: TcpListener) -> SocketAddr {
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            std::thread::spawn(move || while answer(&mut stream).is_ok() {});
        }
    });
    address
}

fn answer(stream: &mut TcpStream) -> io::Result<()> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut frame)?;
    stream.write_all(&[&404u32.to_be_bytes()[..], &frame[4..8], &[0; 400]].concat())
}

fn cluster() -> Cluster {
    cluster_of([(); 3].map(|()| broker()))
}

fn cluster_of(listeners: [SocketAddr; 3]) -> Cluster {
    let route = |(node, upstream)| {
        let listen = SocketAddr::from(([127, 0, 0, 1], 0));
        Route { node, used_by: UsedBy::Both, listen, upstream, network: proxy::Network::own() }
    };
    let controller = |node| Route { used_by: UsedBy::Quorum, ..route((node, broker())) };
    let routes = (1..).zip(listeners).map(route).chain((1..=3).map(controller)).collect();
    let ids = (1..=3).map(|id| (format!("n{id}"), id)).collect();
    let broker_by_client_id: BrokerByClientId =
        |name| name.strip_prefix("highwater-")?.parse().ok();
    let proxies =
        Proxies::start(routes, ids, broker_by_client_id, |id| format!("highwater-{id}"), 7)
            .unwrap();
    let dir = tempfile::tempdir().unwrap();
    let injector = Injector::new(UndoLog::create(dir.path()).unwrap(), 1);
    Cluster { proxies, pid_of_n2: None, _dir: dir, injector: Some(injector) }
}

impl Cluster {
    fn act(&mut self, action: Action) -> Event {
        let mut injector = self.injector.take().unwrap();
        let event = injector.act(&action, self);
        self.injector = Some(injector);
        event
    }

    fn inject(&mut self, fault_id: u32, link: Link, peers: &[Peer]) {
        self.inject_on("n1", fault_id, link, peers);
    }

    fn inject_on(&mut self, node: &str, fault_id: u32, link: Link, peers: &[Peer]) {
        let (node, fault) = (node.to_string(), Fault::Link(link));
        let event = self.act(Action::Inject { fault_id, node, fault, peers: peers.to_vec() });
        assert!(matches!(event, Event::Done { .. }), "{event:?}");
    }

    /// The evidence, once the probe has it.
    fn until(&mut self, fault_id: u32, expect: Expect) -> Vec<EvidenceItem> {
        self.until_on("n1", fault_id, expect)
    }

    fn until_on(&mut self, node: &str, fault_id: u32, expect: Expect) -> Vec<EvidenceItem> {
        let begun = Instant::now();
        loop {
            let node = node.to_string();
            match self.act(Action::Probe { fault_id, node, expect }) {
                Event::Confirmed { evidence, .. } | Event::Cleared { evidence, .. } => {
                    return evidence;
                }
                Event::NotConfirmed { reason, .. } | Event::NotCleared { reason, .. } => {
                    assert!(begun.elapsed() < Duration::from_secs(60), "{reason}");
                }
                other => panic!("{other:?}"),
            }
            std::thread::yield_now();
        }
    }

    fn heal(&mut self, fault_id: u32) {
        let event = self.act(Action::Heal { fault_id, node: "n1".to_string() });
        assert!(matches!(event, Event::Done { .. }), "{event:?}");
    }
}

fn delay(ms: u64) -> Link {
    let (distribution, direction) = (Distribution::Uniform, Direction::Both);
    Link::Delay { delay: Millis(ms), spread: Millis(0), distribution, direction }
}

#[test]
fn each_link_fault_is_confirmed_and_cleared_by_probes() {
    let faults = [
        (delay(60), "chunks_delayed", Some("answered")),
        (Link::Rate { bytes_per_second: Bytes(20_000) }, "rate_limited", None),
        (Link::Reset { again: None }, "connections_reset", Some("reset")),
        (Link::HalfOpen, "connections_held", Some("timed_out")),
        (Link::Slice { bytes: Bytes(50), pause: Millis(1) }, "bytes_sliced", None),
        (Link::LimitBytes { bytes: Bytes(5_000) }, "connections_closed", None),
        (Link::Loss { percent: 30, stop: Millis(20) }, "segments_lost", None),
    ];
    for peers in [vec![Peer::Clients], vec![Peer::Node("n2".into()), Peer::Node("n3".into())]] {
        for (link, counted, result) in &faults {
            let mut cluster = cluster();
            cluster.inject(1, *link, &peers);
            let evidence = cluster.until(1, Expect::InEffect);
            assert_eq!(evidence[0].kind, *counted);
            // The first probe is the one through the proxy.
            if let Some(result) = result {
                assert_eq!(*field(&evidence, "connection_probed", "result"), *result);
            }
            cluster.heal(1);
            let evidence = cluster.until(1, Expect::Over);
            assert_eq!(
                kinds(&evidence),
                [*counted, "rule_removed", "connection_probed", "connection_probed"]
            );
            assert_eq!(*field(&evidence, "connection_probed", "result"), "answered");
        }
    }
}

#[test]
fn a_reset_waits_for_a_node_that_does_not_listen_yet() {
    let free = TcpListener::bind("127.0.0.1:0").unwrap();
    let starting = free.local_addr().unwrap();
    let mut cluster = cluster_of([starting, broker(), broker()]);
    // Free only now: the proxy in front of it could be given its port otherwise, and would connect
    // to itself.
    drop(free);
    cluster.inject(1, Link::Reset { again: None }, &[Peer::Clients]);
    let mut look = || {
        let (fault_id, node, expect) = (1, "n1".to_string(), Expect::InEffect);
        match cluster.act(Action::Probe { fault_id, node, expect }) {
            Event::NotConfirmed { reason, .. } => reason,
            other => panic!("{other:?}"),
        }
    };
    while !look().contains("; ApiVersions through the proxy: ") {
        std::thread::yield_now();
    }
    serve(TcpListener::bind(starting).unwrap());
    let evidence = cluster.until(1, Expect::InEffect);
    assert_eq!(*field(&evidence, "connection_probed", "result"), "reset");
    cluster.heal(1);
    cluster.until(1, Expect::Over);
    assert!(cluster.proxies.proxy.faults().is_empty());
}

#[test]
fn link_faults_are_healed_in_any_order() {
    for order in [[1, 2, 3], [3, 2, 1], [2, 3, 1]] {
        let mut cluster = cluster();
        let peers = [Peer::Clients];
        cluster.inject(1, delay(40), &peers);
        cluster.until(1, Expect::InEffect);
        cluster.inject(2, Link::HalfOpen, &peers);
        cluster.until(2, Expect::InEffect);
        cluster.inject(3, Link::Slice { bytes: Bytes(50), pause: Millis(1) }, &peers);
        for fault_id in order {
            cluster.heal(fault_id);
            cluster.until(fault_id, Expect::Over);
        }
        assert!(cluster.proxies.proxy.faults().is_empty());
    }
}

#[test]
fn a_fault_on_requests_is_not_confirmed_without_a_request() {
    let mut cluster = cluster();
    let api = Api::PRODUCE;
    cluster.inject(1, Link::LoseResponse { api, percent: 100 }, &[Peer::Clients]);
    let probe = |cluster: &mut Cluster| {
        let (fault_id, node, expect) = (1, "n1".to_string(), Expect::InEffect);
        cluster.act(Action::Probe { fault_id, node, expect })
    };
    for _ in 0..50 {
        assert!(matches!(probe(&mut cluster), Event::NotConfirmed { .. }));
    }
    let at = cluster.proxies.clients(1).unwrap();
    let mut client = TcpStream::connect(at).unwrap();
    let body = [0, 0, 0, 9, 0, 0, 0, 5, 0, 1, b'c', 0, 0, 0xff, 0xff, 0, 0, 0, 1, 1, 0];
    client.write_all(&[&(body.len() as u32).to_be_bytes()[..], &body].concat()).unwrap();
    assert_eq!(client.read(&mut [0; 4]).unwrap(), 0, "closed without an answer");
    let evidence = cluster.until(1, Expect::InEffect);
    assert_eq!(kinds(&evidence), ["responses_lost"]);
    assert_eq!(*field(&evidence, "responses_lost", "api"), "produce");
    assert_eq!(*field(&evidence, "responses_lost", "count"), 1);
}

#[test]
fn a_fault_on_both_ends_of_a_link_is_confirmed_for_both() {
    for link in [
        delay(20),
        Link::Rate { bytes_per_second: Bytes(20_000) },
        Link::Reset { again: None },
        Link::HalfOpen,
        Link::Slice { bytes: Bytes(50), pause: Millis(1) },
        Link::LimitBytes { bytes: Bytes(5_000) },
        Link::Loss { percent: 30, stop: Millis(20) },
    ] {
        let mut cluster = cluster();
        let nodes = ["n1", "n2", "n3"];
        for node in nodes {
            let others = nodes.iter().filter(|other| **other != node);
            let peers: Vec<Peer> = others.map(|other| Peer::Node(other.to_string())).collect();
            cluster.inject_on(node, 1, link, &peers);
        }
        for node in nodes {
            cluster.until_on(node, 1, Expect::InEffect);
        }
    }
}

#[test]
fn a_link_fault_needs_a_proxy() {
    let mut cluster = cluster();
    let (node, fault) = ("n9".to_string(), Fault::Link(Link::HalfOpen));
    let event =
        cluster.act(Action::Inject { fault_id: 1, node, fault, peers: vec![Peer::Clients] });
    assert!(matches!(&event, Event::Failed { error, .. } if error.contains("n9")), "{event:?}");
}

#[test]
fn names_of_apis_and_errors_are_kafkas() {
    // The crate has no messages of KIP-1071. The long tests of the workload `streams` confirm a
    // fault on this API.
    let apis = APIS.into_iter().chain(CONTROLLER_APIS);
    for api in apis.filter(|api| api.name != "streams-group-heartbeat") {
        let key = ApiKey::try_from(api.key).unwrap_or_else(|()| panic!("{}", api.name));
        let joined: String = api.name.trim_start_matches("quorum-").split('-').collect();
        assert_eq!(format!("{key:?}").to_lowercase(), joined);
    }
    let keys: Vec<i16> = REFUSABLE.iter().map(|name| Api::named(name).unwrap().key).collect();
    assert_eq!(keys, proxy::refusable().collect::<Vec<i16>>());
    for error in ERRORS {
        let known = kafka_protocol::ResponseError::try_from_code(error.code).unwrap();
        assert_eq!(format!("{known:?}").to_lowercase(), error.name.replace('_', "").to_lowercase());
    }
    assert_eq!(Needs::Proxy.faults().count(), 14);
}
