//! Whether a connection to the gateway comes from the user who runs it.
//!
//! Every user of this machine can connect to the loopback interface, and the gateway would log in for them. Linux lists the owner of each
//! socket (proc_net_tcp(5)). Not guaranteed on other systems, where every connection is accepted.

use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;

/// Of the calling thread, which may be in a network namespace of its own.
const SOCKETS: &str = "/proc/thread-self/net/tcp";

/// `client`, `gateway`: the two ends of the connection. Blocks for some milliseconds.
pub(crate) fn is_own(client: SocketAddr, gateway: SocketAddr) -> bool {
    let Ok(own) = std::fs::metadata("/proc/thread-self") else { return true };
    // The kernel may skip a socket while others are opened and closed.
    let found =
        (0..3).find_map(|_| owner(&std::fs::read_to_string(SOCKETS).ok()?, client, gateway));
    found == Some(own.uid())
}

/// The user of the socket with these addresses. `None`: it is closed.
fn owner(sockets: &str, local: SocketAddr, remote: SocketAddr) -> Option<u32> {
    let (local, remote) = (listed(local)?, listed(remote)?);
    sockets.lines().find_map(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
        // A socket that its process has closed has no inode, and is listed as root's.
        [_, from, to, _, _, _, _, uid, _, inode, ..] if from == local && to == remote => {
            uid.parse().ok().filter(|_| inode != "0")
        }
        _ => None,
    })
}

fn listed(address: SocketAddr) -> Option<String> {
    let SocketAddr::V4(address) = address else { return None };
    Some(format!("{:08X}:{:04X}", u32::from_ne_bytes(address.ip().octets()), address.port()))
}
