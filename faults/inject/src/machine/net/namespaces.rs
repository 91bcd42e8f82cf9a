//! A network of the run's own: a network namespace for each node and one for highwater and its
//! clients, and probes between them.

use super::rules;
use crate::machine::namespace::{create, move_into, separate, within};
use crate::machine::program::run;
use plan::Peer;
use plan::fault::Cut;
use rustix::net::{AddressFamily, SocketFlags, SocketType, connect, socket_with};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

/// The port of the probes' sockets, which no broker uses.
const PROBE_PORT: u16 = 9;
const BRIDGE: &str = "highwater";
/// The address of highwater and its clients.
const OWN_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 88, 0, 1);
/// The highest node id with an address in the network.
const NODE_ID_MAX: u32 = 244;

/// The namespace of a node or of the clients, with the probes' sockets in it.
#[derive(Debug)]
struct Endpoint {
    namespace: File,
    address: Ipv4Addr,
    datagrams: UdpSocket,
    listener: TcpListener,
}

/// A network that only this process and its children are in.
#[derive(Debug)]
pub struct NetworkNamespaces {
    endpoints: BTreeMap<Peer, Endpoint>,
    next_datagram: AtomicU64,
    /// The latest datagram received, by source and destination.
    received: Mutex<BTreeMap<(Ipv4Addr, Ipv4Addr), u64>>,
}

impl NetworkNamespaces {
    /// Moves the calling thread from the machine's network into a new one. To be called before any
    /// other thread is started: only threads and processes that this thread starts afterwards are
    /// in it. Without root this needs a user namespace.
    ///
    /// # Errors
    /// `ip`, `nft` or `nsenter` is missing, or the namespaces or the bridge cannot be created.
    pub fn enter() -> io::Result<NetworkNamespaces> {
        // Programs that faults need later: fail now if one is missing.
        for program in ["nft", "nsenter"] {
            run(program, &["--version"], "")?;
        }
        let namespace = separate()?;
        // A bridge without a MAC address of its own takes that of one of its ports, and changes it
        // with them.
        let links = format!(
            "link set lo up\n\
             link add name {BRIDGE} address 02:00:0a:58:00:01 type bridge\n\
             addr add {OWN_ADDRESS}/24 dev {BRIDGE}\n\
             link set {BRIDGE} up\n"
        );
        within(&namespace, || run("ip", &["-batch", "-"], &links))?;
        let own = Endpoint::new(namespace, OWN_ADDRESS)?;
        Ok(NetworkNamespaces {
            endpoints: BTreeMap::from([(Peer::Clients, own)]),
            next_datagram: AtomicU64::new(1),
            received: Mutex::new(BTreeMap::new()),
        })
    }

    /// Creates a node's namespace, and returns its address. `id`: the node's id, from 1.
    ///
    /// # Errors
    /// The id is not from 1 to 244, or the namespace or its link cannot be created.
    pub fn add_node(&mut self, node: &str, id: u32) -> io::Result<Ipv4Addr> {
        let host = u8::try_from(id).ok().filter(|id| (1..=NODE_ID_MAX).contains(&u32::from(*id)));
        let host = host.ok_or_else(|| {
            io::Error::other(format!("node id {id} has no address: ids from 1 to {NODE_ID_MAX} do"))
        })?;
        let address = Ipv4Addr::new(10, 88, 0, 10 + host);
        let namespace = create()?;
        let link = format!("hw-{id}");
        let path = path_of(&namespace);
        let links = format!(
            "link add {link} type veth peer name eth0 netns {path}\n\
             link set {link} master {BRIDGE} up\n"
        );
        self.inside(&Peer::Clients, || run("ip", &["-batch", "-"], &links))?;
        let links = format!("addr add {address}/24 dev eth0\nlink set eth0 up\n");
        within(&namespace, || run("ip", &["-batch", "-"], &links))?;
        let endpoint = Endpoint::new(namespace, address)?;
        self.endpoints.insert(Peer::Node(node.to_string()), endpoint);
        Ok(address)
    }

    /// The address of highwater and its clients.
    pub fn own_address(&self) -> Ipv4Addr {
        OWN_ADDRESS
    }

    /// The address that a node listens on.
    pub fn address(&self, node: &str) -> Option<Ipv4Addr> {
        self.endpoints.get(&Peer::Node(node.to_string())).map(|endpoint| endpoint.address)
    }

    /// A command that runs `program` in the node's namespace. The pid does not change.
    ///
    /// # Errors
    /// The node has no namespace.
    pub fn command(&self, node: &str, program: impl AsRef<OsStr>) -> io::Result<Command> {
        let endpoint = self.endpoint(&Peer::Node(node.to_string()))?;
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", path_of(&endpoint.namespace))).arg("--").arg(program);
        Ok(command)
    }

    /// A function that moves the calling thread into the node's namespace, for the rest of that
    /// thread.
    ///
    /// # Errors
    /// The node has no namespace, or its file descriptor cannot be duplicated.
    pub fn entrance(
        &self,
        node: &str,
    ) -> io::Result<impl Fn() -> io::Result<()> + Send + Sync + use<>> {
        let namespace = self.endpoint(&Peer::Node(node.to_string()))?.namespace.try_clone()?;
        Ok(move || move_into(&namespace))
    }

    pub(crate) fn address_of(&self, end: &Peer) -> io::Result<Ipv4Addr> {
        self.endpoint(end).map(|endpoint| endpoint.address)
    }

    /// Runs a function in the namespace of a node or of the clients.
    pub(crate) fn inside<T: Send>(
        &self,
        end: &Peer,
        act: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<T> {
        within(&self.endpoint(end)?.namespace, act)
    }

    /// Sends a datagram, and returns its number.
    pub(crate) fn send(&self, from: &Peer, to: &Peer) -> io::Result<u64> {
        let number = self.next_datagram.fetch_add(1, Ordering::Relaxed);
        let to = SocketAddr::from((self.address_of(to)?, PROBE_PORT));
        self.endpoint(from)?.datagrams.send_to(&number.to_be_bytes(), to)?;
        Ok(number)
    }

    /// The number of the latest datagram that arrived; 0: none.
    pub(crate) fn received(&self, from: &Peer, to: &Peer) -> io::Result<u64> {
        let endpoint = self.endpoint(to)?;
        let mut received = self.received.lock().unwrap_or_else(PoisonError::into_inner);
        let mut datagram = [0; 8];
        loop {
            match endpoint.datagrams.recv_from(&mut datagram) {
                Ok((8, SocketAddr::V4(source))) => {
                    let latest = received.entry((*source.ip(), endpoint.address)).or_insert(0);
                    *latest = u64::from_be_bytes(datagram).max(*latest);
                }
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
        }
        Ok(received.get(&(self.address_of(from)?, endpoint.address)).copied().unwrap_or(0))
    }

    /// Starts to connect, without waiting for the connection.
    pub(crate) fn connect(&self, from: &Peer, to: &Peer) -> io::Result<ConnectionAttempt> {
        let receiver = self.endpoint(to)?;
        // Closes earlier connections, so that the backlog does not fill up.
        while receiver.listener.accept().is_ok() {}
        let to = SocketAddrV4::new(receiver.address, PROBE_PORT);
        let socket = self.inside(from, || {
            let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
            Ok(socket_with(AddressFamily::INET, SocketType::STREAM, flags, None)?)
        })?;
        match connect(&socket, &to) {
            Ok(()) | Err(rustix::io::Errno::INPROGRESS | rustix::io::Errno::CONNREFUSED) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(ConnectionAttempt(TcpStream::from(socket)))
    }

    fn endpoint(&self, end: &Peer) -> io::Result<&Endpoint> {
        let missing = || io::Error::other(format!("{end} has no network namespace"));
        self.endpoints.get(end).ok_or_else(missing)
    }
}

impl Endpoint {
    /// The sockets stay in the namespace that they were created in, whichever thread uses them.
    fn new(namespace: File, address: Ipv4Addr) -> io::Result<Endpoint> {
        let (datagrams, listener) = within(&namespace, || {
            let at = (IpAddr::from(address), PROBE_PORT);
            let (datagrams, listener) = (UdpSocket::bind(at)?, TcpListener::bind(at)?);
            datagrams.set_nonblocking(true)?;
            listener.set_nonblocking(true)?;
            Ok((datagrams, listener))
        })?;
        Ok(Endpoint { namespace, address, datagrams, listener })
    }
}

/// A connection that may still be established.
#[derive(Debug)]
pub(crate) struct ConnectionAttempt(TcpStream);

impl ConnectionAttempt {
    pub fn is_connected(&self) -> bool {
        self.0.peer_addr().is_ok()
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.0.take_error(), Ok(Some(_)) | Err(_))
    }
}

/// A path to an open file of this process that its children can open without inheriting the file.
fn path_of(file: &File) -> String {
    format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd())
}

/// Creates a network with a node and a cut. For a process of its own: even after an error it may
/// have left the machine's network.
///
/// # Errors
/// The network cannot be created, or `nft` refuses the rules of the cut.
pub fn try_packet_filter() -> io::Result<()> {
    let address = NetworkNamespaces::enter()?.add_node("n1", 1)?;
    rules::install(&rules::script(BRIDGE, &[address], Cut::default(), 1))
}

/// Whether [`NetworkNamespaces::enter`] would work here; otherwise why not, and what it needs.
/// Tried in a child process, so that nothing is left behind.
///
/// # Errors
/// The trial fails both with this user's privileges and in a user namespace.
pub fn can_enter() -> Result<(), String> {
    let attempt = format!(
        "ip link add name {BRIDGE} type bridge && nft add table inet {BRIDGE} && nsenter --version"
    );
    let as_root = ["--net", "--mount", "--", "sh", "-c", &attempt];
    let as_user = ["--user", "--map-root-user", "--net", "--mount", "--", "sh", "-c", &attempt];
    match run("unshare", &as_root, "").or_else(|_| run("unshare", &as_user, "")) {
        Ok(_) => Ok(()),
        Err(error) => Err(format!(
            "{error}; namespaces need Linux, root or user namespaces (sysctl \
             user.max_user_namespaces), and the programs `ip`, `nft`, `nsenter` and `unshare`"
        )),
    }
}
