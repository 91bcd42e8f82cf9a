//! Cuts between real network namespaces, measured with the tests' own sockets.

use crate::injector::Injector;
use crate::machine::net::{NetworkNamespaces, can_enter};
use crate::machine::program::run;
use crate::nodes::Nodes;
use crate::probe::testing::{field, kinds};
use crate::undo::UndoLog;
use model::evidence::EvidenceItem;
use plan::fault::shape::{Racks, Shape};
use plan::fault::{Connections, Cut, Direction, PacketAction};
use plan::target::{Action, Event, Expect};
use plan::{Fault, Millis, Peer};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::path::PathBuf;
use std::time::{Duration, Instant};

const PORT: u16 = 7000;
const TIMEOUT: Duration = Duration::from_secs(20);

/// Nodes without processes, in a network that only this test thread is in.
struct Bench {
    network: NetworkNamespaces,
    injector: Injector,
    _directory: tempfile::TempDir,
}

struct OnlyNetwork<'a>(Option<&'a NetworkNamespaces>);

impl Nodes for OnlyNetwork<'_> {
    fn pid(&self, _: &str) -> Option<u32> {
        None
    }

    fn start(&mut self, _: &str) -> io::Result<u32> {
        Err(io::Error::other("there is nothing to start"))
    }

    fn data_dir(&self, _: &str) -> PathBuf {
        PathBuf::new()
    }

    fn format(&mut self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn network(&self) -> Option<&NetworkNamespaces> {
        self.0
    }
}

fn node(number: u32) -> Peer {
    Peer::Node(format!("n{number}"))
}

impl Bench {
    fn new() -> Option<Bench> {
        Bench::with_nodes(3)
    }

    fn with_nodes(nodes: u32) -> Option<Bench> {
        let mut network = match NetworkNamespaces::enter() {
            Ok(network) => network,
            Err(error) => {
                skipped::skip(error);
                return None;
            }
        };
        for id in 1..=nodes {
            let address = network.add_node(&format!("n{id}"), id).unwrap();
            assert_eq!(address, Ipv4Addr::new(10, 88, 0, 10 + id as u8));
        }
        let directory = tempfile::tempdir().unwrap();
        let injector = Injector::new(UndoLog::create(directory.path()).unwrap(), 1);
        Some(Bench { network, injector, _directory: directory })
    }

    fn act(&mut self, action: Action) -> Event {
        self.injector.act(&action, &mut OnlyNetwork(Some(&self.network)))
    }

    /// Cuts n1 off and waits until that is confirmed.
    fn cut(&mut self, fault_id: u32, fault: Fault, peers: &[Peer]) -> Vec<EvidenceItem> {
        let node = "n1".to_string();
        let done = self.act(Action::Inject { fault_id, node, fault, peers: peers.to_vec() });
        assert!(matches!(done, Event::Done { .. }), "{done:?}");
        self.probed(fault_id, Expect::InEffect)
    }

    fn heal(&mut self, fault_id: u32) -> Vec<EvidenceItem> {
        let done = self.act(Action::Heal { fault_id, node: "n1".to_string() });
        assert!(matches!(done, Event::Done { .. }), "{done:?}");
        self.probed(fault_id, Expect::Over)
    }

    fn probed(&mut self, fault_id: u32, expect: Expect) -> Vec<EvidenceItem> {
        self.probed_at("n1", fault_id, expect)
    }

    fn probed_at(&mut self, node: &str, fault_id: u32, expect: Expect) -> Vec<EvidenceItem> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match self.act(Action::Probe { fault_id, node: node.to_string(), expect }) {
                Event::Confirmed { evidence, .. } | Event::Cleared { evidence, .. } => {
                    return evidence;
                }
                other => assert!(Instant::now() < deadline, "{other:?}"),
            }
            std::thread::yield_now();
        }
    }

    /// Whether a datagram arrives before one that was sent later on a path that is never cut.
    fn reaches(&self, from: &Peer, to: &Peer) -> bool {
        let address = self.network.address_of(to).unwrap();
        let socket = |place: &Peer| {
            let at = self.network.address_of(place).unwrap();
            self.network.inside(place, || UdpSocket::bind((at, 0))).unwrap()
        };
        let (receiver, sender, fence) = (socket(to), socket(from), socket(to));
        receiver.set_read_timeout(Some(TIMEOUT)).unwrap();
        let port = receiver.local_addr().unwrap().port();
        for _ in 0..3 {
            sender.send_to(b"way", (address, port)).unwrap();
        }
        fence.send_to(b"end", (address, port)).unwrap();
        let mut datagram = [0; 3];
        receiver.recv_from(&mut datagram).unwrap();
        &datagram == b"way"
    }

    /// Both ends of a new connection.
    fn connection(&self, from: &Peer, to: &Peer) -> io::Result<(TcpStream, TcpStream)> {
        let listener = self.listener(to);
        let dialled = self.dial(from, &listener, TIMEOUT)?;
        let (accepted, _) = listener.accept()?;
        accepted.set_read_timeout(Some(TIMEOUT))?;
        dialled.set_read_timeout(Some(TIMEOUT))?;
        Ok((dialled, accepted))
    }

    fn listener(&self, at: &Peer) -> TcpListener {
        let address = self.network.address_of(at).unwrap();
        self.network.inside(at, || TcpListener::bind((address, PORT))).unwrap()
    }

    fn dial(&self, from: &Peer, to: &TcpListener, within: Duration) -> io::Result<TcpStream> {
        let to: SocketAddr = to.local_addr()?;
        self.network.inside(from, || TcpStream::connect_timeout(&to, within))
    }

    /// The tables in all namespaces.
    fn tables(&self) -> String {
        let places = [Peer::Clients, node(1), node(2), node(3)];
        let tables_in =
            |place: &Peer| self.network.inside(place, || run("nft", &["list", "tables"], ""));
        places.iter().map(|place| tables_in(place).unwrap()).collect()
    }
}

fn passes(from: &mut TcpStream, to: &mut TcpStream) -> bool {
    let mut byte = [0];
    from.write_all(&[7]).is_ok() && to.read_exact(&mut byte).is_ok()
}

fn cut(direction: Direction, how: PacketAction, connections: Connections) -> Fault {
    Fault::Cut(Cut { direction, how, connections })
}

#[test]
fn a_cut_in_one_direction_affects_no_other_path() {
    let Some(mut bench) = Bench::new() else { return };
    let (n1, n2, n3) = (node(1), node(2), node(3));
    let cases = [
        (Direction::Both, false, false),
        (Direction::In, true, false),
        (Direction::Out, false, true),
    ];
    for (fault_id, (direction, out, back)) in (1..).zip(cases) {
        let evidence =
            bench.cut(fault_id, cut(direction, PacketAction::Drop, Connections::All), &[node(2)]);
        assert_eq!(kinds(&evidence), ["paths_cut", "packets_dropped"]);
        assert_eq!(bench.reaches(&n1, &n2), out, "{direction:?}");
        assert_eq!(bench.reaches(&n2, &n1), back, "{direction:?}");
        assert!(bench.reaches(&n1, &n3) && bench.reaches(&n3, &n1) && bench.reaches(&n2, &n3));
        assert!(bench.reaches(&n1, &Peer::Clients) && bench.reaches(&Peer::Clients, &n1));
        let evidence = bench.heal(fault_id);
        assert_eq!(kinds(&evidence), ["paths_open", "packets_dropped"]);
        assert!(bench.reaches(&n1, &n2) && bench.reaches(&n2, &n1));
        assert_eq!(bench.tables(), "");
    }
}

#[test]
fn clients_are_cut_off_like_nodes() {
    let Some(mut bench) = Bench::new() else { return };
    let (n1, n2) = (node(1), node(2));
    bench.cut(1, Fault::Cut(Cut::default()), &[Peer::Clients]);
    assert!(!bench.reaches(&n1, &Peer::Clients) && !bench.reaches(&Peer::Clients, &n1));
    assert!(bench.reaches(&n1, &n2) && bench.reaches(&n2, &Peer::Clients));
    bench.heal(1);
    assert!(bench.reaches(&Peer::Clients, &n1));
}

#[test]
fn an_isolated_node_reaches_only_itself() {
    let Some(mut bench) = Bench::new() else { return };
    let others = [node(2), node(3), Peer::Clients];
    let fault = Fault::Isolate { how: PacketAction::Drop, connections: Connections::All };
    let evidence = bench.cut(1, fault, &others);
    assert_eq!(*field(&evidence, "paths_cut", "count"), 6);
    for other in &others {
        assert!(!bench.reaches(&node(1), other) && !bench.reaches(other, &node(1)), "{other}");
    }
    assert!(bench.reaches(&node(1), &node(1)) && bench.reaches(&node(2), &node(3)));
    bench.heal(1);
    assert!(others.iter().all(|other| bench.reaches(&node(1), other)));
    assert_eq!(bench.tables(), "");
}

#[test]
fn connections_hang_during_a_dropping_cut_and_continue_after_it() {
    let Some(mut bench) = Bench::new() else { return };
    let (n1, n2) = (node(1), node(2));
    let (mut near, mut far) = bench.connection(&n1, &n2).unwrap();
    assert!(passes(&mut near, &mut far));
    bench.cut(1, Fault::Cut(Cut::default()), &[node(2)]);
    near.write_all(&[7]).unwrap();
    assert!(!bench.reaches(&n1, &n2));
    far.set_nonblocking(true).unwrap();
    assert_eq!(far.read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
    let listener = bench.listener(&node(2));
    let dialled = bench.dial(&n1, &listener, Duration::from_millis(50));
    assert_eq!(dialled.unwrap_err().kind(), ErrorKind::TimedOut);
    bench.heal(1);
    far.set_nonblocking(false).unwrap();
    far.read_exact(&mut [0]).expect("it was sent again");
    assert!(passes(&mut near, &mut far) && passes(&mut far, &mut near));
}

#[test]
fn a_rejecting_cut_resets_connections_and_refuses_new_ones() {
    let Some(mut bench) = Bench::new() else { return };
    let (n1, n2) = (node(1), node(2));
    let (mut near, mut far) = bench.connection(&n1, &n2).unwrap();
    assert!(passes(&mut near, &mut far));
    let fault = cut(Direction::Both, PacketAction::Reject, Connections::All);
    bench.cut(1, fault, &[node(2)]);
    near.write_all(&[7]).unwrap();
    assert_eq!(near.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
    let listener = bench.listener(&n2);
    let dialled = bench.dial(&n1, &listener, TIMEOUT);
    assert_eq!(dialled.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    bench.heal(1);
    bench.dial(&n1, &listener, TIMEOUT).expect("it is whole again");
}

#[test]
fn a_cut_of_established_connections_allows_new_ones() {
    for how in [PacketAction::Drop, PacketAction::Reject] {
        let Some(mut bench) = Bench::new() else { return };
        let (n1, n2) = (node(1), node(2));
        let (mut near, far) = bench.connection(&n1, &n2).unwrap();
        let fault = cut(Direction::Both, how, Connections::Established);
        let inject =
            Action::Inject { fault_id: 1, node: "n1".into(), fault, peers: vec![n2.clone()] };
        assert!(matches!(bench.act(inject), Event::Done { .. }));
        // Without traffic, the cut cannot be confirmed.
        let probe = Action::Probe { fault_id: 1, node: "n1".into(), expect: Expect::InEffect };
        assert!(matches!(bench.act(probe), Event::NotConfirmed { .. }));
        near.write_all(&[7]).unwrap();
        let evidence = bench.probed(1, Expect::InEffect);
        let stopped =
            if how == PacketAction::Drop { "packets_dropped" } else { "packets_rejected" };
        assert!(field(&evidence, stopped, "count").as_u64() > Some(0));
        if how == PacketAction::Reject {
            assert_eq!(near.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
        } else {
            far.set_nonblocking(true).unwrap();
            let error = (&far).read(&mut [0]).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::WouldBlock);
        }
        for (from, to) in [(&n1, &n2), (&n2, &n1)] {
            let (mut near, mut far) = bench.connection(from, to).unwrap();
            assert!(passes(&mut near, &mut far) && passes(&mut far, &mut near), "{how:?}");
        }
        bench.heal(1);
    }
}

#[test]
fn a_connection_made_during_one_cut_is_established_for_the_next() {
    let Some(mut bench) = Bench::new() else { return };
    let (n1, n2) = (node(1), node(2));
    let fault = cut(Direction::Both, PacketAction::Drop, Connections::Established);
    let inject =
        |fault_id| Action::Inject { fault_id, node: "n1".into(), fault, peers: vec![n2.clone()] };
    bench.act(inject(1));
    let (mut near, mut far) = bench.connection(&n1, &n2).unwrap();
    assert!(passes(&mut near, &mut far));
    bench.act(inject(2));
    near.write_all(&[7]).unwrap();
    bench.probed(2, Expect::InEffect);
    far.set_nonblocking(true).unwrap();
    assert_eq!(far.read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
    bench.heal(2);
    far.set_nonblocking(false).unwrap();
    far.read_exact(&mut [0]).expect("the connection is new for the first cut");
    bench.heal(1);
}

#[test]
fn a_cut_of_new_connections_does_not_affect_established_ones() {
    for (how, kind) in [
        (PacketAction::Drop, ErrorKind::TimedOut),
        (PacketAction::Reject, ErrorKind::ConnectionRefused),
    ] {
        let Some(mut bench) = Bench::new() else { return };
        let (n1, n2) = (node(1), node(2));
        let (mut near, mut far) = bench.connection(&n1, &n2).unwrap();
        let fault = cut(Direction::Both, how, Connections::New);
        let evidence = bench.cut(1, fault, &[node(2)]);
        let stopped =
            if how == PacketAction::Drop { "packets_dropped" } else { "packets_rejected" };
        assert!(field(&evidence, stopped, "count").as_u64() > Some(0));
        assert!(passes(&mut near, &mut far) && passes(&mut far, &mut near));
        let listener = bench.listener(&n2);
        let within = if how == PacketAction::Drop { Duration::from_millis(50) } else { TIMEOUT };
        let dialled = bench.dial(&n1, &listener, within);
        assert_eq!(dialled.unwrap_err().kind(), kind);
        bench.heal(1);
        bench.dial(&n1, &listener, TIMEOUT).expect("it is whole again");
    }
}

#[test]
fn cuts_overlap_and_are_healed_in_any_order() {
    for order in [[1, 2], [2, 1]] {
        let Some(mut bench) = Bench::new() else { return };
        let (n1, n2, n3) = (node(1), node(2), node(3));
        let evidence = bench.cut(1, Fault::Cut(Cut::default()), &[node(2)]);
        assert_eq!(*field(&evidence, "paths_cut", "count"), 2);
        let fault = Fault::Isolate { how: PacketAction::Reject, connections: Connections::All };
        let evidence = bench.cut(2, fault, &[n2.clone(), n3.clone(), Peer::Clients]);
        assert_eq!(*field(&evidence, "paths_cut", "count"), 6);
        let evidence = bench.heal(order[0]);
        assert_eq!(*field(&evidence, "other_fault_still_holds", "fault"), order[1]);
        assert_eq!(*field(&evidence, "other_fault_still_holds", "paths"), 2);
        assert_eq!(*field(&evidence, "paths_open", "count"), if order[0] == 2 { 4 } else { 0 });
        assert!(!bench.reaches(&n1, &n2) && !bench.reaches(&n2, &n1));
        assert_eq!(bench.reaches(&n1, &n3), order[0] == 2);
        bench.heal(order[1]);
        assert!(bench.reaches(&n1, &n2) && bench.reaches(&n2, &n1) && bench.reaches(&n1, &n3));
        assert_eq!(bench.tables(), "");
    }
}

#[test]
fn a_flapping_path_is_cut_and_restored() {
    let Some(mut bench) = Bench::new() else { return };
    let (n1, n2) = (node(1), node(2));
    bench.cut(1, Fault::Flap { cut: Millis(500), whole: Millis(500) }, &[node(2)]);
    for _ in 0..3 {
        assert!(!bench.reaches(&n1, &n2));
        bench.act(Action::Pulse { fault_id: 1, node: "n1".to_string(), on: false });
        assert!(bench.reaches(&n1, &n2));
        bench.act(Action::Pulse { fault_id: 1, node: "n1".to_string(), on: true });
    }
    let evidence = bench.heal(1);
    assert_eq!(*field(&evidence, "times_cut", "count"), 4);
    assert!(bench.reaches(&n1, &n2));
    assert_eq!(bench.tables(), "");
}

/// The nodes that each of five nodes reaches, including itself.
fn reached(bench: &Bench) -> Vec<BTreeSet<u32>> {
    let reached_from = |from: u32| (1..=5).filter(move |to| bench.reaches(&node(from), &node(*to)));
    (1..=5).map(|from| reached_from(from).collect()).collect()
}

#[test]
fn nodes_of_a_split_cluster_reach_only_their_side() {
    let names = |ids: &[u32]| ids.iter().map(|id| format!("n{id}")).collect::<Vec<_>>();
    let racks = Racks::new(&[names(&[1, 4]), names(&[2]), names(&[3, 5])]).expect("each once");
    for shape in [Shape::Halves, Shape::Bridge, Shape::MajoritiesRing, Shape::Racks(racks)] {
        let Some(mut bench) = Bench::with_nodes(5) else { return };
        let (fault_id, fault) = (1, Fault::Split { shape });
        let cuts = shape.cuts(&names(&[1, 2, 3, 4, 5]), 7);
        for (node, others) in cuts.clone() {
            let peers = others.into_iter().map(Peer::Node).collect();
            let done = bench.act(Action::Inject { fault_id, node, fault, peers });
            assert!(matches!(done, Event::Done { .. }), "{done:?}");
        }
        for node in cuts.keys() {
            bench.probed_at(node, fault_id, Expect::InEffect);
        }
        let reached_now = reached(&bench);
        let sides: BTreeSet<BTreeSet<u32>> = reached_now.iter().cloned().collect();
        let sizes = |sides: &BTreeSet<BTreeSet<u32>>| {
            let mut sizes: Vec<usize> = sides.iter().map(BTreeSet::len).collect();
            sizes.sort_unstable();
            sizes
        };
        match shape {
            Shape::Halves => assert_eq!(sizes(&sides), [2, 3], "{reached_now:?}"),
            // The node in the middle reaches all nodes; the others reach their side and that node.
            Shape::Bridge => assert_eq!(sizes(&sides), [3, 3, 5], "{reached_now:?}"),
            // Five different majorities.
            Shape::MajoritiesRing => assert_eq!(sizes(&sides), [3; 5], "{reached_now:?}"),
            Shape::Racks(_) => {
                let racks = [vec![1, 4], vec![2], vec![3, 5]].map(BTreeSet::from_iter);
                assert_eq!(sides, BTreeSet::from(racks));
            }
        }
        assert!(bench.reaches(&node(1), &Peer::Clients) && bench.reaches(&Peer::Clients, &node(1)));
        for node in cuts.keys() {
            bench.act(Action::Heal { fault_id, node: node.clone() });
        }
        for node in cuts.keys() {
            bench.probed_at(node, fault_id, Expect::Over);
        }
        assert_eq!(reached(&bench), vec![BTreeSet::from_iter(1..=5); 5]);
    }
}

#[test]
fn a_command_runs_in_its_nodes_namespace_under_the_pid_that_was_started() {
    let Some(bench) = Bench::new() else { return };
    let mut command = bench.network.command("n2", "sh").unwrap();
    let script = "echo $$; ip -brief -4 address";
    let child = command.args(["-c", script]).stdout(std::process::Stdio::piped()).spawn().unwrap();
    let pid = child.id();
    let printed = String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap();
    assert_eq!(printed.lines().next(), Some(pid.to_string().as_str()), "{printed}");
    assert!(printed.contains("10.88.0.12/24") && !printed.contains("10.88.0.1/24"), "{printed}");
    assert!(bench.network.command("n9", "sh").is_err());
}

#[test]
fn a_cut_that_is_impossible_fails_with_a_reason() {
    let Some(mut bench) = Bench::new() else { return };
    let inject = |peers: Vec<Peer>| Action::Inject {
        fault_id: 1,
        node: "n1".to_string(),
        fault: Fault::Cut(Cut::default()),
        peers,
    };
    let Event::Failed { error, .. } = bench.act(inject(vec![node(9)])) else { panic!("n9 is cut") };
    assert_eq!(error, "n9 has no network namespace");
    let Event::Failed { error, .. } = bench.act(inject(Vec::new())) else {
        panic!("there are no peers")
    };
    assert!(error.contains("no peers"), "{error}");
    let answer = bench.injector.act(&inject(vec![node(2)]), &mut OnlyNetwork(None));
    let Event::Failed { error, .. } = answer else { panic!("without a network") };
    assert!(error.contains("no network namespaces of their own"), "{error}");
    assert!(bench.network.add_node("n4", 0).is_err() && bench.network.add_node("n4", 300).is_err());
}

#[test]
fn the_machines_network_is_not_changed() {
    let look = || {
        let links = run("ip", &["-oneline", "link"], "").unwrap_or_default();
        let tables = run("nft", &["list", "tables"], "").unwrap_or_default();
        (links.contains("highwater") || links.contains("hw-"), tables.contains("highwater"))
    };
    let before = look();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let Some(mut bench) = Bench::new() else { return };
            bench.cut(1, Fault::Cut(Cut::default()), &[node(2), Peer::Clients]);
            // Not removed: it ends with this thread.
        });
    });
    assert_eq!((before, look()), ((false, false), (false, false)));
}

#[test]
fn can_enter_checks_what_enter_needs() {
    match can_enter() {
        Ok(()) => std::thread::scope(|scope| {
            // Without root, only a process with one thread can enter: see tests/rootless.rs.
            let entered = scope.spawn(|| NetworkNamespaces::enter().map(|_| ())).join().unwrap();
            if let Err(error) = entered {
                skipped::skip(error);
            }
        }),
        Err(why) => {
            assert!(why.contains("user namespaces"), "{why}");
            skipped::skip(why);
        }
    }
}
