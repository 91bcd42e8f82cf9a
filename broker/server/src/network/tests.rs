use std::io::Write;

use super::*;

/// A network with a listener for clients. `lines`: further properties.
pub fn bind(lines: &str) -> Network {
    let text = format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@127.0.0.1:9093\n\
         listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n\
         controller.listener.names=CONTROLLER\nlog.dirs=unused\n{lines}"
    );
    let (config, _) = NodeConfig::parse(&text).expect("a valid configuration");
    Network::bind(&config).expect("binds")
}

/// Runs the network until it reports an event.
pub fn next(network: &mut Network) -> NetworkEvent {
    next_events(network).remove(0)
}

/// Runs the network until it reports events.
fn next_events(network: &mut Network) -> Vec<NetworkEvent> {
    let (mut events, mut out) = (Events::with_capacity(16), Vec::new());
    let until = Instant::now() + Duration::from_secs(60);
    while out.is_empty() {
        network.wait(&mut events, Some(Duration::from_secs(1))).expect("polls");
        let now = Instant::now();
        assert!(now < until, "no event");
        events.iter().for_each(|event| network.on_event(event, now, &mut out));
        network.read_ready(now, &mut out);
    }
    out
}

/// Otherwise any client could use up the memory for requests (CVE-2022-34917).
#[test]
fn only_a_client_that_has_logged_in_can_send_long_requests() {
    let mut network = bind(
        "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         sasl.enabled.mechanisms=SCRAM-SHA-256\nsasl.server.max.receive.size=100\n\
         sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256\n\
         listener.name.plaintext.scram-sha-256.sasl.jaas.config=X required username=a \
         password=b;\n",
    );
    let address = network.local_address(Listener::Broker).expect("an address");
    for has_logged_in in [false, true] {
        let mut client = std::net::TcpStream::connect(address).expect("connects");
        let NetworkEvent::Opened { conn, .. } = next(&mut network) else { panic!("not opened") };
        if has_logged_in {
            network.on_authenticated(conn);
        }
        client.write_all(&[0, 0, 0, 101]).expect("a length");
        if has_logged_in {
            client.write_all(&[7; 101]).expect("a request");
        }
        match next(&mut network) {
            NetworkEvent::Frames { frames, .. } => assert!(has_logged_in && frames.len() == 1),
            NetworkEvent::Closed { .. } => assert!(!has_logged_in),
            _ => panic!("neither read nor closed"),
        }
    }
}

/// Otherwise clients could use up the descriptors that the node needs for files: it would exit.
#[test]
fn clients_leave_descriptors_for_files_and_other_nodes() {
    let mut network = bind("");
    let address = |network: &Network, kind| network.local_address(kind).expect("an address");
    let connect = |address| std::net::TcpStream::connect(address).expect("connects");
    network.client_descriptors_end = 0;
    let refused = connect(address(&network, Listener::Broker));
    let _node = connect(address(&network, Listener::Controller));
    let NetworkEvent::Opened { listener, .. } = next(&mut network) else { panic!("not opened") };
    assert_eq!(listener, Listener::Controller);
    assert!(std::io::Read::read(&mut &refused, &mut [0]).is_ok_and(|read| read == 0));
    network.client_descriptors_end = RawFd::MAX;
    let _client = connect(address(&network, Listener::Broker));
    assert!(matches!(next(&mut network), NetworkEvent::Opened { listener: Listener::Broker, .. }));
}

/// The kernel accepts connections for a killed process until it closes the listener, and then
/// resets them. After a failed dial the node would not probe again, and wait for the session.
#[test]
fn a_connection_that_is_reset_before_the_first_poll_was_dialed_and_closed() {
    let mut network = bind("");
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("binds");
    let (conn, mut out) = (ConnId(ConnId::DIALED + 1), Vec::new());
    network.connect(conn, listener.local_addr().expect("an address"), Instant::now(), &mut out);
    let (accepted, _) = listener.accept().expect("accepts");
    sockopt::set_socket_linger(&accepted, Some(Duration::ZERO)).expect("set");
    drop(accepted);
    while network.connections.contains_key(&conn.0) {
        out.extend(next_events(&mut network));
    }
    assert!(matches!(out[..], [NetworkEvent::Dialed { .. }, NetworkEvent::Closed { .. }]));
}

/// Otherwise a probe stays open for a whole session if the listener closed during its handshake.
#[test]
fn a_dialed_connection_that_sends_nothing_checks_its_peer() {
    let mut network = bind("");
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("binds");
    let (conn, address) = (ConnId(ConnId::DIALED + 1), listener.local_addr().expect("an address"));
    network.connect(conn, address, Instant::now(), &mut Vec::new());
    assert!(matches!(next(&mut network), NetworkEvent::Dialed { .. }));
    let stream = &network.connections[&conn.0].stream;
    assert_eq!(sockopt::socket_keepalive(stream), Ok(true));
    assert_eq!(sockopt::tcp_keepidle(stream), Ok(KEEPALIVE_IDLE));
}
