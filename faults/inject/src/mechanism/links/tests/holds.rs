//! The evidence of holds.

use super::*;

fn hold_heartbeat(cluster: &mut Cluster, node: &str) {
    let (api, direction) = (Api::named("broker-heartbeat").unwrap(), Direction::Out);
    let link = Link::HoldRequest { api, direction, disconnect: true };
    cluster.inject_on(node, 1, link, &[Peer::Node("n3".to_string())]);
}

/// Whether the controller n3 responds to a BrokerHeartbeat request.
fn is_answered(cluster: &Cluster, client_id: &str) -> bool {
    let mut stream = TcpStream::connect(cluster.proxies.controller(3).unwrap()).unwrap();
    let length = client_id.len() as u8;
    let head = [0, 0, 0, 11 + length, 0, 63, 0, 0, 0, 0, 0, 5, 0, length];
    stream.write_all(&[&head[..], client_id.as_bytes(), &[0]].concat()).unwrap();
    stream.read_exact(&mut [0; 4]).is_ok()
}

#[test]
fn the_targets_of_a_hold_catch_one_request_in_all() {
    let mut cluster = cluster();
    hold_heartbeat(&mut cluster, "n1");
    hold_heartbeat(&mut cluster, "n2");
    let senders = ["highwater-1", "highwater-1", "highwater-2"];
    assert_eq!(senders.map(|sender| is_answered(&cluster, sender)), [false, true, true]);
    let held = cluster.until(1, Expect::InEffect);
    assert_eq!(held[0].text, "holding a request of broker-heartbeat v0 from n1 to n3");
    assert_eq!(cluster.until_on("n2", 1, Expect::InEffect), []);
    cluster.heal(1);
    let released = cluster.until(1, Expect::Over);
    assert_eq!(*field(&released, "message_delivered", "overtaken_by"), 1);
    assert_eq!(*field(&released, "late_request_answered", "content"), "no error");
}

#[test]
fn a_hold_that_caught_nothing_is_not_confirmed() {
    let mut cluster = cluster();
    hold_heartbeat(&mut cluster, "n1");
    assert!(is_answered(&cluster, "highwater-2"));
    let (fault_id, node, expect) = (1, "n1".to_string(), Expect::InEffect);
    let event = cluster.act(Action::Probe { fault_id, node, expect });
    assert!(matches!(event, Event::NotConfirmed { .. }), "{event:?}");
    cluster.heal(1);
    assert!(is_answered(&cluster, "highwater-1"));
    assert_eq!(kinds(&cluster.until(1, Expect::Over)), ["nothing_held"]);
}
