//! The ports of a cluster's nodes.
//!
//! On Linux a port stays reserved until the cluster is dropped, also while its node is down: the
//! kernel assigns it to no other socket that asks for a free port. So two clusters that start at
//! the same time share no port, and no other process responds at a dead node's address. A process
//! that binds such a port explicitly still gets it; the node then fails to listen.

use anyhow::{Context, Result};
use std::io;

/// A bound socket that does not listen. Servers set SO_REUSEADDR and can listen on its port.
#[cfg(target_os = "linux")]
type Held = std::os::fd::OwnedFd;
/// On other systems no process could listen on a bound port: the ports are released once all of
/// them are chosen.
#[cfg(not(target_os = "linux"))]
type Held = std::net::TcpListener;

/// Free ports on 127.0.0.1. On Linux, they are reserved until this value is dropped.
#[derive(Debug)]
pub struct Ports {
    pub numbers: Vec<u16>,
    _held: Vec<Held>,
}

impl Ports {
    /// Reserves this number of distinct free ports.
    ///
    /// # Errors
    /// The system has too few free ports or file descriptors.
    pub fn choose(count: usize) -> Result<Ports> {
        let chosen: io::Result<Vec<(u16, Held)>> = (0..count).map(|_| hold()).collect();
        let chosen = chosen.context("cannot find free ports on 127.0.0.1")?;
        let (numbers, mut held): (Vec<u16>, Vec<Held>) = chosen.into_iter().unzip();
        if cfg!(not(target_os = "linux")) {
            held.clear();
        }
        Ok(Ports { numbers, _held: held })
    }
}

#[cfg(target_os = "linux")]
fn hold() -> io::Result<(u16, Held)> {
    use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, getsockname, socket_with};
    use std::net::{Ipv4Addr, SocketAddrV4};
    let socket = socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    rustix::net::sockopt::set_socket_reuseaddr(&socket, true)?;
    bind(&socket, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0))?;
    let address = SocketAddrV4::try_from(getsockname(&socket)?)?;
    Ok((address.port(), socket))
}

#[cfg(not(target_os = "linux"))]
fn hold() -> io::Result<(u16, Held)> {
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    Ok((listener.local_addr()?.port(), listener))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn a_reserved_port_is_available_only_to_its_node() {
        // With 500 of them, a kernel that ignored the reservation would soon assign one.
        let ports = Ports::choose(500).expect("ports");
        for _ in 0..2_000 {
            let other = TcpListener::bind("127.0.0.1:0").and_then(|other| other.local_addr());
            assert!(!ports.numbers.contains(&other.expect("a port").port()));
        }
        // The node can listen on it, and again after a restart.
        for _ in 0..2 {
            TcpListener::bind(("127.0.0.1", ports.numbers[0])).expect("it is the node's");
        }
    }
}
