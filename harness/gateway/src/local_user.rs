//! Whether a connection to the gateway comes from the user who runs it.
//!
//! Every user of this machine can connect to the loopback interface, and the gateway would log in for them. Linux lists the owner of each
//! socket (proc_net_tcp(5)). Not guaranteed on other systems, where every connection is accepted.

use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;

/// Of the calling thread, which may be in a network namespace of its own.
const SOCKETS: &str = "/proc/thread-self/net/tcp";
/// Java connects to IPv4 addresses from IPv6 sockets, which are listed here with mapped addresses.
const IPV6_SOCKETS: &str = "/proc/thread-self/net/tcp6";

/// `client`, `gateway`: the two ends of the connection. Blocks for some milliseconds.
pub(crate) fn is_own(client: SocketAddr, gateway: SocketAddr) -> bool {
    let Ok(own) = std::fs::metadata("/proc/thread-self") else { return true };
    // The kernel may skip a socket while others are opened and closed.
    let find = |path, client, gateway| owner(&std::fs::read_to_string(path).ok()?, client, gateway);
    let found = (0..3).find_map(|_| {
        find(SOCKETS, client, gateway)
            .or_else(|| find(IPV6_SOCKETS, mapped(client), mapped(gateway)))
    });
    found == Some(own.uid())
}

/// The user of the socket with these addresses. `None`: it is closed.
fn owner(sockets: &str, local: SocketAddr, remote: SocketAddr) -> Option<u32> {
    let (local, remote) = (listed(local), listed(remote));
    sockets.lines().find_map(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
        // A socket that its process has closed has no inode, and is listed as root's.
        [_, from, to, _, _, _, _, uid, _, inode, ..] if from == local && to == remote => {
            uid.parse().ok().filter(|_| inode != "0")
        }
        _ => None,
    })
}

fn mapped(address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V4(address) => (address.ip().to_ipv6_mapped(), address.port()).into(),
        SocketAddr::V6(_) => address,
    }
}

fn listed(address: SocketAddr) -> String {
    let octets = match address {
        SocketAddr::V4(address) => address.ip().octets().to_vec(),
        SocketAddr::V6(address) => address.ip().octets().to_vec(),
    };
    let words = octets.as_chunks().0.iter().map(|word| u32::from_ne_bytes(*word));
    let host: String = words.map(|word| format!("{word:08X}")).collect();
    format!("{host}:{:04X}", address.port())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    /// Regression test: the gateway closed all connections of Java's clients.
    #[test]
    fn a_connection_from_an_ipv6_socket_has_an_owner() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let gateway = listener.local_addr().expect("its address");
        let Ok(_client) = TcpStream::connect(mapped(gateway)) else {
            return skipped::skip("this machine has no IPv6 sockets");
        };
        let (_accepted, client) = listener.accept().expect("a connection");
        assert!(is_own(client, gateway));
    }
}
