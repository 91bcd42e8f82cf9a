//! Sees which brokers are down, with none of highwater's code.

use super::lab::BROKERS;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddrV4, TcpStream};
use std::ops::Range;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

/// A broker on a busy machine responds within this time.
const TIMEOUT: Duration = Duration::from_secs(3);
const INTERVAL: Duration = Duration::from_millis(100);
/// Version 0, without a client id.
const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255];
/// Below the kernel's ephemeral ports and Kubernetes' node ports.
const SOURCE_PORTS: Range<u16> = 20_000..30_000;

/// A port that no connection has used lately. After an unanswered SYN to a Service, conntrack sends
/// connections from the same port to the same pod for two minutes, even if that pod was replaced
/// (`nf_conntrack_tcp_timeout_syn_sent`). A healthy broker would then seem to be down.
fn next_source_port() -> u16 {
    static USED: AtomicU16 = AtomicU16::new(0);
    let count = SOURCE_PORTS.end - SOURCE_PORTS.start;
    SOURCE_PORTS.start + USED.fetch_add(1, Ordering::Relaxed) % count
}

fn connect(broker: &str, source_port: u16) -> io::Result<TcpStream> {
    let socket =
        net::socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    net::bind(&socket, &SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, source_port))
        .expect("nothing listens at the port");
    // It also limits `connect`.
    sockopt::set_socket_timeout(&socket, sockopt::Timeout::Send, Some(TIMEOUT))?;
    net::connect(&socket, &broker.parse::<SocketAddrV4>().expect("an address"))?;
    Ok(socket.into())
}

fn ask(broker: &str, source_port: u16) -> io::Result<()> {
    let mut stream = connect(broker, source_port)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(&API_VERSIONS)?;
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    stream.read_exact(&mut vec![0; u32::from_be_bytes(length) as usize])
}

/// Asks all brokers at the same time. Returns the address and the error of each that is down.
pub fn down() -> Vec<String> {
    let port = next_source_port();
    let failure = move |broker| ask(broker, port).err().map(|error| format!("{broker}: {error}"));
    let requests = BROKERS.map(|broker| std::thread::spawn(move || failure(broker)));
    requests.into_iter().filter_map(|request| request.join().expect("no panic")).collect()
}

/// Returns the result of `run`, and the most brokers that were down at the same time during it.
pub fn during<T>(run: impl FnOnce() -> T) -> (T, usize) {
    let (running, ended) = channel::<()>();
    let watcher = std::thread::spawn(move || {
        let began = Instant::now();
        let mut most = 0;
        while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let asked = began.elapsed();
            let down = down();
            if down.len() > 1 {
                eprintln!("  down from {asked:.1?} to {:.1?}: {down:?}", began.elapsed());
            }
            most = most.max(down.len());
        }
        most
    });
    let result = run();
    drop(running);
    (result, watcher.join().expect("no panic"))
}
