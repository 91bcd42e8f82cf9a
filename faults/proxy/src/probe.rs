//! Probes: connections that measure whether a broker responds, through its proxy or directly.
//!
//! Each probe runs on a thread of its own, so that no caller waits. It sends ApiVersions requests,
//! to which every broker responds and which change nothing.

use crate::kafka::metadata::Snapshot;
use crate::network::{Network, Stream};
use bytes::Bytes;
use kafka_protocol::messages::ApiKey;
use running_time::Instant;
use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// A longer response is an error.
const ANSWER_BYTES_MAX: usize = 64 << 20;

/// The end of a probe's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseReason {
    /// The probe got all its responses, and closed it.
    ByProbe,
    /// No response in time, and the connection stayed open.
    TimedOut,
    /// ECONNRESET.
    Reset,
    Closed,
    /// It was not established.
    Refused,
}

/// What a probe measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProbeObservation {
    /// Responses.
    pub round_trips: u32,
    /// The longest round trip.
    pub longest: Duration,
    /// The whole probe.
    pub took: Duration,
    pub ended: CloseReason,
}

impl ProbeObservation {
    /// Whether at least one response arrived.
    pub fn is_answered(&self) -> bool {
        self.round_trips > 0
    }
}

impl CloseReason {
    /// Its name in the evidence of a fault.
    pub fn as_str(self) -> &'static str {
        match self {
            CloseReason::ByProbe => "answered",
            CloseReason::TimedOut => "timed_out",
            CloseReason::Reset => "reset",
            CloseReason::Closed => "closed",
            CloseReason::Refused => "refused",
        }
    }
}

impl fmt::Display for ProbeObservation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |time: Duration| time.as_secs_f64() * 1e3;
        match (self.round_trips, self.ended) {
            (0, CloseReason::TimedOut) => {
                write!(f, "no response within {:.0} ms, connection still open", ms(self.took))
            }
            (0, CloseReason::Reset) => f.write_str("connection reset before a response"),
            (0, CloseReason::Closed | CloseReason::ByProbe) => {
                f.write_str("connection closed before a response")
            }
            (0, CloseReason::Refused) => f.write_str("connection refused"),
            (trips, ended) => {
                write!(f, "response after {:.1} ms", ms(self.longest))?;
                if trips > 1 {
                    write!(f, " at most, {trips} times")?;
                }
                match ended {
                    CloseReason::Reset => f.write_str(", then connection reset"),
                    CloseReason::Closed => f.write_str(", then connection closed"),
                    CloseReason::TimedOut => f.write_str(", then no response"),
                    CloseReason::ByProbe | CloseReason::Refused => Ok(()),
                }
            }
        }
    }
}

/// The client id and the network that a probe connects with.
#[derive(Clone, Debug)]
pub struct Caller {
    pub client_id: String,
    pub network: Network,
}

/// A running or finished probe.
#[derive(Clone, Debug)]
pub struct Probe(Arc<Mutex<Option<ProbeObservation>>>);

impl Probe {
    /// Sends `round_trips` requests on one connection, until it ends. `timeout`: for each response.
    pub fn ask(at: SocketAddr, caller: &Caller, round_trips: u32, timeout: Duration) -> Probe {
        Probe::spawn(caller, move |caller| {
            let begun = Instant::now();
            let mut connection = match Connection::connect(at, caller, timeout) {
                Ok(connection) => connection,
                Err(_) => return nothing(begun, CloseReason::Refused),
            };
            connection.ask(round_trips, begun)
        })
    }

    /// Sends one request, then calls `ready`, also after a failure, and waits for the connection to
    /// be reset or closed.
    pub fn stay_connected(
        at: SocketAddr,
        caller: &Caller,
        timeout: Duration,
        ready: impl FnOnce() + Send + 'static,
    ) -> Probe {
        Probe::spawn(caller, move |caller| {
            let begun = Instant::now();
            let connected = Connection::connect(at, caller, timeout);
            let mut connection = match connected {
                Ok(connection) => connection,
                Err(_) => {
                    ready();
                    return nothing(begun, CloseReason::Refused);
                }
            };
            let seen = connection.ask(1, begun);
            ready();
            if seen.ended != CloseReason::ByProbe {
                return seen;
            }
            let ended = match connection.stream.read(&mut [0]) {
                Ok(0) => CloseReason::Closed,
                Ok(_) => CloseReason::ByProbe,
                Err(error) => end_of(&error),
            };
            ProbeObservation { ended, took: begun.elapsed(), ..seen }
        })
    }

    /// Sends one Metadata request.
    pub fn metadata(at: SocketAddr, caller: &Caller, timeout: Duration) -> Probe {
        Probe::spawn(caller, move |caller| {
            let begun = Instant::now();
            match metadata(at, caller, timeout) {
                Ok(_) => {
                    let took = begun.elapsed();
                    ProbeObservation {
                        round_trips: 1,
                        longest: took,
                        took,
                        ended: CloseReason::ByProbe,
                    }
                }
                Err(error) => nothing(begun, end_of(&error)),
            }
        })
    }

    /// The result, once the probe has finished.
    pub fn seen(&self) -> Option<ProbeObservation> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn spawn(
        caller: &Caller,
        look: impl FnOnce(&Caller) -> ProbeObservation + Send + 'static,
    ) -> Probe {
        let found = Arc::new(Mutex::new(None));
        let (probe, caller) = (Probe(found.clone()), caller.clone());
        std::thread::spawn(move || {
            let begun = Instant::now();
            let seen = match caller.network.enter() {
                Ok(()) => look(&caller),
                Err(_) => nothing(begun, CloseReason::Refused),
            };
            *found.lock().unwrap_or_else(PoisonError::into_inner) = Some(seen);
        });
        probe
    }
}

/// The median time in which a node responds to ApiVersions.
///
/// # Errors
/// The network cannot be entered, the connection fails, or a request gets no response.
pub fn round_trip(at: SocketAddr, caller: &Caller, timeout: Duration) -> io::Result<Duration> {
    caller.network.within(|| {
        let mut connection = Connection::connect(at, caller, timeout)?;
        let mut times = [Duration::ZERO; 21];
        for time in &mut times {
            let seen = connection.ask(1, Instant::now());
            if !seen.is_answered() {
                return Err(io::Error::other(seen.to_string()));
            }
            *time = seen.longest;
        }
        times.sort_unstable();
        Ok(times[times.len() / 2])
    })
}

/// A broker's current metadata.
///
/// # Errors
/// The network cannot be entered, the request fails, or the response cannot be decoded.
pub fn snapshot(at: SocketAddr, caller: &Caller, timeout: Duration) -> io::Result<Snapshot> {
    caller.network.within(|| metadata(at, caller, timeout))
}

fn metadata(at: SocketAddr, caller: &Caller, timeout: Duration) -> io::Result<Snapshot> {
    let (api, version, body) = Snapshot::request()?;
    let mut connection = Connection::connect(at, caller, timeout)?;
    // The request header ends with an empty list of tagged fields.
    Snapshot::decode(connection.exchange(api, version, &[&[0], &body[..]].concat())?)
}

fn nothing(begun: Instant, ended: CloseReason) -> ProbeObservation {
    ProbeObservation { round_trips: 0, longest: Duration::ZERO, took: begun.elapsed(), ended }
}

fn end_of(error: &io::Error) -> CloseReason {
    match error.kind() {
        ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => CloseReason::Reset,
        ErrorKind::WouldBlock | ErrorKind::TimedOut => CloseReason::TimedOut,
        _ => CloseReason::Closed,
    }
}

struct Connection {
    stream: Box<dyn Stream>,
    client_id: String,
    correlation_id: i32,
}

impl Connection {
    fn connect(at: SocketAddr, caller: &Caller, timeout: Duration) -> io::Result<Connection> {
        let stream = TcpStream::connect_timeout(&at, timeout)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        let stream = caller.network.stream(stream)?;
        Ok(Connection { stream, client_id: caller.client_id.clone(), correlation_id: 0 })
    }

    fn ask(&mut self, round_trips: u32, begun: Instant) -> ProbeObservation {
        let mut seen = nothing(begun, CloseReason::ByProbe);
        while seen.round_trips < round_trips {
            let sent = Instant::now();
            match self.exchange(ApiKey::ApiVersions as i16, 0, &[]) {
                Ok(_) => {
                    seen.round_trips += 1;
                    seen.longest = seen.longest.max(sent.elapsed());
                }
                Err(error) => {
                    seen.ended = end_of(&error);
                    break;
                }
            }
        }
        ProbeObservation { took: begun.elapsed(), ..seen }
    }

    /// Sends a request, and returns the response with its header.
    fn exchange(&mut self, api: i16, version: i16, body: &[u8]) -> io::Result<Bytes> {
        self.correlation_id += 1;
        let mut request = vec![0; 4];
        request.extend(api.to_be_bytes());
        request.extend(version.to_be_bytes());
        request.extend(self.correlation_id.to_be_bytes());
        request.extend((self.client_id.len() as i16).to_be_bytes());
        request.extend(self.client_id.as_bytes());
        request.extend(body);
        let length = (request.len() - 4) as u32;
        request[..4].copy_from_slice(&length.to_be_bytes());
        self.stream.write_all(&request)?;
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length) as usize;
        if length > ANSWER_BYTES_MAX {
            return Err(io::Error::other(format!("a response of {length} bytes is too long")));
        }
        let mut answer = vec![0; length];
        self.stream.read_exact(&mut answer)?;
        Ok(Bytes::from(answer))
    }
}
