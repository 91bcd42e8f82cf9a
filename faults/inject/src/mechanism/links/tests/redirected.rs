//! Faults on the links of processes that have routes of their own to a cluster.

use super::*;
use crate::machine::redirect::Redirector;
use std::process::{Child, Command, Stdio};

/// n1 and n2 reach `A`, whose first broker is down. Also returns the address of the other one.
fn redirected() -> (Cluster, SocketAddr) {
    let (down, up) = (SocketAddr::from(([127, 0, 0, 1], 9)), broker());
    let route = |(id, upstream)| {
        let listen = SocketAddr::from(([127, 0, 0, 1], 0));
        Route {
            node: 3,
            used_by: UsedBy::Only(id),
            listen,
            upstream,
            network: proxy::Network::own(),
        }
    };
    let routes = [(1, down), (1, up), (2, down), (2, up)].map(route).into();
    let ids = ["n1", "n2", "A"].into_iter().map(String::from).zip(1..).collect();
    let proxies = Proxies::start(routes, ids, |_| None, |_| "probe".into(), 7).unwrap();
    (Cluster { proxies, ..cluster() }, up)
}

fn a() -> Vec<Peer> {
    vec![Peer::Node("A".into())]
}

/// A process of n2 that has got a response to ApiVersions. It exits when its input is closed.
fn connect_n2(cluster: &mut Cluster, to: SocketAddr, by: Option<&Redirector>) -> Child {
    let request = r"\0\0\0\12\0\22\0\0\0\0\0\1\377\377";
    let port = to.port();
    let mut bash = Command::new("bash");
    bash.arg("-c").arg(format!(
        "exec 3<>/dev/tcp/127.0.0.1/{port}; printf '{request}' >&3; head -c 408 <&3; read"
    ));
    by.iter().for_each(|redirector| redirector.apply(&cluster.proxies, 2, &mut bash));
    let mut child = bash.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdout.take().unwrap().read_exact(&mut [0; 408]).unwrap();
    cluster.pid_of_n2 = Some(child.id());
    child
}

#[test]
fn faults_are_confirmed_while_a_broker_is_down_and_spare_the_other_process() {
    let (mut cluster, up) = redirected();
    let directory = tempfile::tempdir().unwrap();
    let redirector = Redirector::create_in(directory.path()).unwrap();
    let links = [delay(20), Link::Reset { again: None }].map(Fault::Link);
    for (fault_id, fault) in (1..).zip(links.into_iter().chain([Fault::Cut(Default::default())])) {
        cluster.act(Action::Inject { fault_id, node: "n1".into(), fault, peers: a() });
        let mut n2 = connect_n2(&mut cluster, up, Some(&redirector));
        let evidence = cluster.until(fault_id, Expect::InEffect);
        assert_eq!(*field(&evidence, "sockets_audited", "count"), 1);
        cluster.heal(fault_id);
        cluster.until(fault_id, Expect::Over);
        n2.wait().unwrap();
    }
}

#[test]
fn requests_of_one_process_confirm_a_fault_on_all_unless_a_connection_is_direct() {
    let (mut cluster, up) = redirected();
    let directory = tempfile::tempdir().unwrap();
    let redirector = Redirector::create_in(directory.path()).unwrap();
    let link = Link::DelayApi { api: Api { key: 18, name: "ApiVersions" }, delay: Millis(1) };
    ["n1", "n2"].iter().for_each(|node| cluster.inject_on(node, 1, link, &a()));
    connect_n2(&mut cluster, up, Some(&redirector)).wait().unwrap();
    cluster.until(1, Expect::InEffect);
    let mut direct = connect_n2(&mut cluster, up, None);
    let event =
        cluster.act(Action::Probe { fault_id: 1, node: "n2".into(), expect: Expect::InEffect });
    assert!(format!("{event:?}").contains("bypasses the proxy"), "{event:?}");
    direct.wait().unwrap();
}
