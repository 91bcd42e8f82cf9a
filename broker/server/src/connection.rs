//! A client or broker connection: splits the received bytes into frames, and sends queued frames.
//!
//! Guarantees: only whole frames are delivered. Their bytes are copied at most once after the
//! kernel's copy, and large frames not at all. Memory for a frame grows with the received bytes,
//! not with the announced length. The caller limits the queued bytes, and the bytes read in one
//! call. While the memory budget is used up, a client's requests are read only if it admits them.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice, Write};
use std::time::Instant;

use bytes::Bytes;
use mio::net::TcpStream;
use wire::frame::assembler::{FrameAssembler, InvalidFrameLength, frame_len};
use wire::memory::Reservation;

use crate::memory::{MemoryBudget, REQUEST_START_BYTES, RequestStart};
use crate::tls::TlsStream;

/// Maximum number of buffers in one vectored write.
const SLICES_MAX: usize = 256;

pub struct Connection {
    pub stream: TcpStream,
    /// `None`: bytes are sent as they are.
    tls: Option<Box<TlsStream>>,
    /// An outbound connection that is not established yet.
    pub dialing: bool,
    pub inbound: bool,
    /// The node closed the connection. It ends when all queued frames are sent.
    pub closing: bool,
    pub last_active: Instant,
    pub peer: String,
    /// More bytes may be available.
    pub readable: bool,
    /// The peer will send no more bytes, or the connection has failed.
    pub ended: bool,
    /// The next request is not read until memory is freed.
    pub held_back: bool,
    /// Nothing is read before this time, because the client has exceeded a quota.
    pub muted_until: Option<Instant>,
    /// It exceeds a limit of its listener, and is not read yet.
    pub is_waiting: bool,
    /// The longest message of a client that has to log in first. `None`: it has, or does not have
    /// to.
    pub login_bytes_max: Option<i32>,
    /// Clients' requests wait for memory, those of other nodes do not.
    waits_for_memory: bool,
    /// The node at this end knows that no other node sends the requests, although their client id
    /// is that of one.
    pub is_client: bool,
    writable: bool,
    memory: MemoryBudget,
    assembler: FrameAssembler,
    out: VecDeque<OutgoingPart>,
    out_bytes: u64,
    /// Bytes that were received or sent since the connection was opened.
    transferred: u64,
    /// The value of `transferred` at the last [`Connection::is_stalled`], if the connection held
    /// memory then.
    transferred_before: Option<u64>,
}

/// A buffer to send. Records are slices of buffers that are already counted; what was encoded for
/// this connection is counted here.
struct OutgoingPart {
    bytes: Bytes,
    _reservation: Option<Reservation>,
}

/// The reason why reading from a connection ended.
#[derive(Debug)]
pub enum CloseReason {
    /// The peer or the network closed the connection.
    Disconnected,
    /// A frame's length prefix is negative or exceeds the maximum.
    InvalidLength(i32),
    /// The TLS handshake failed, or what followed was invalid.
    Tls(String),
}

impl Connection {
    pub fn new(
        stream: TcpStream,
        tls: Option<TlsStream>,
        inbound: bool,
        waits_for_memory: bool,
        peer: String,
        memory: &MemoryBudget,
        now: Instant,
    ) -> Connection {
        Connection {
            stream,
            tls: tls.map(Box::new),
            dialing: !inbound,
            inbound,
            closing: false,
            last_active: now,
            peer,
            readable: false,
            ended: false,
            held_back: false,
            muted_until: None,
            is_waiting: false,
            login_bytes_max: None,
            waits_for_memory,
            is_client: false,
            writable: inbound,
            memory: memory.clone(),
            assembler: FrameAssembler::new(memory.counter().clone()),
            out: VecDeque::new(),
            out_bytes: 0,
            transferred: 0,
            transferred_before: None,
        }
    }

    /// Reads about `budget` bytes, or less if the next request must wait for memory
    /// ([`Connection::held_back`]). Whole frames are delivered even if the connection ends in this
    /// call.
    pub fn read(
        &mut self,
        scratch: &mut [u8],
        frame_bytes_max: i32,
        budget: usize,
        frames: &mut Vec<Bytes>,
    ) -> Result<(), CloseReason> {
        let mut read = 0;
        while read < budget {
            // The node decides first whether this one is from a follower.
            if !frames.is_empty() && self.waits_for_memory && self.memory.is_used_up() {
                return Ok(());
            }
            let Some(room) = self.admitted_bytes(scratch.len(), frame_bytes_max) else {
                return Ok(());
            };
            let got = match self.read_once(&mut scratch[..room], frame_bytes_max, frames) {
                // The peer may only have closed its side. The next call reports that, after the
                // responses that need no waiting.
                Ok(0) if read > 0 => return Ok(()),
                Ok(0) => return Err(CloseReason::Disconnected),
                Ok(got) => got,
                Err(ReadError::Bad(InvalidFrameLength(length))) => {
                    return Err(CloseReason::InvalidLength(length));
                }
                Err(ReadError::Io(error)) => match error.kind() {
                    ErrorKind::WouldBlock => {
                        self.readable = false;
                        return Ok(());
                    }
                    ErrorKind::Interrupted => continue,
                    ErrorKind::InvalidData => return Err(CloseReason::Tls(error.to_string())),
                    _ => return Err(CloseReason::Disconnected),
                },
            };
            read += got;
            self.transferred += got as u64;
        }
        Ok(())
    }

    /// How many bytes may be read now, at most `max`. `None`: none before memory is freed or more
    /// bytes arrive.
    fn admitted_bytes(&mut self, max: usize, frame_bytes_max: i32) -> Option<usize> {
        self.held_back = false;
        if !self.waits_for_memory || !self.memory.is_used_up() {
            return Some(max);
        }
        // A request that was begun is read to its end, but no byte of the next one.
        if let Some(missing) = self.assembler.missing() {
            return Some(missing.min(max));
        }
        let mut start = [0; REQUEST_START_BYTES];
        let head = self.assembler.head().len();
        start[..head].copy_from_slice(self.assembler.head());
        let peeked = match &mut self.tls {
            Some(tls) => tls.peek(&mut self.stream, &mut start[head..]),
            None => self.stream.peek(&mut start[head..]),
        };
        match peeked {
            Ok(0) => return Some(max),
            // The read reports the length, which closes the connection and needs no memory.
            Ok(peeked) if !has_valid_length(&start[..head + peeked], frame_bytes_max) => {
                return Some(max);
            }
            Ok(peeked) => match RequestStart::parse(&start[..head + peeked]) {
                Some(request) if self.memory.admits(&request, self.is_client) => {
                    let frame = usize::try_from(request.frame_bytes).unwrap_or(0);
                    return Some((4 - head + frame).min(max));
                }
                Some(_) => self.held_back = true,
                None if self.ended => return Some(max),
                // The poll reports when more bytes arrive.
                None => self.readable = false,
            },
            // The read reports the error.
            Err(_) => return Some(max),
        }
        None
    }

    /// Whether the connection holds memory, for a partial request or for unsent responses, and has
    /// made no progress since the last call.
    pub fn is_stalled(&mut self) -> bool {
        let holds_memory = self.has_unsent() || self.assembler.missing().is_some();
        let before = self.transferred_before.take();
        self.transferred_before = holds_memory.then_some(self.transferred);
        holds_memory && before == Some(self.transferred)
    }

    fn read_once(
        &mut self,
        scratch: &mut [u8],
        frame_bytes_max: i32,
        frames: &mut Vec<Bytes>,
    ) -> Result<usize, ReadError> {
        if let Some(tls) = &mut self.tls {
            let got = tls.read(&mut self.stream, scratch).map_err(ReadError::Io)?;
            self.assembler.feed(&scratch[..got], frame_bytes_max, frames)?;
            return Ok(got);
        }
        let Some(buffer) = self.assembler.direct() else {
            let got = io::Read::read(&mut self.stream, scratch).map_err(ReadError::Io)?;
            self.assembler.feed(&scratch[..got], frame_bytes_max, frames)?;
            return Ok(got);
        };
        let before = buffer.len();
        let spare = rustix::buffer::spare_capacity(buffer);
        let got = rustix::io::read(&self.stream, spare).map_err(|e| ReadError::Io(e.into()))?;
        assert_eq!(buffer.len(), before + got);
        self.assembler.fed(frame_bytes_max, frames)?;
        Ok(got)
    }

    /// Queues a frame and adds its length prefix. Returns the number of queued bytes.
    pub fn queue(&mut self, parts: Vec<Bytes>) -> u64 {
        let len: usize = parts.iter().map(Bytes::len).sum();
        let length = u32::try_from(len).expect("a frame is shorter than 4 GiB");
        let prefix = Bytes::copy_from_slice(&length.to_be_bytes());
        let parts = parts.into_iter().filter(|part| !part.is_empty());
        self.out.extend(std::iter::once(prefix).chain(parts).map(|bytes| {
            let encoded_here = bytes.is_unique();
            let reservation = encoded_here.then(|| self.memory.counter().reserve(bytes.len()));
            OutgoingPart { bytes, _reservation: reservation }
        }));
        self.out_bytes += len as u64 + 4;
        self.out_bytes
    }

    pub fn has_unsent(&self) -> bool {
        !self.out.is_empty() || self.tls.as_ref().is_some_and(|tls| tls.has_unsent())
    }

    /// Whether the connection needs a handshake before it carries frames.
    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Once, when the TLS handshake is complete: the peer's certificate, if it has shown one.
    pub fn take_handshake(&mut self) -> Option<Option<Bytes>> {
        let tls = self.tls.as_mut()?;
        tls.has_opened().then(|| tls.certificate())
    }

    /// Tells the peer that no more bytes follow, if the protocol can.
    pub fn say_end(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.close(&mut self.stream);
        }
    }

    pub fn set_writable(&mut self) {
        self.writable = true;
    }

    /// Sends as many queued bytes as possible. An error means that the connection has failed.
    pub fn flush(&mut self) -> io::Result<()> {
        while self.writable && self.has_unsent() {
            let slices: Vec<IoSlice<'_>> =
                self.out.iter().take(SLICES_MAX).map(|part| IoSlice::new(&part.bytes)).collect();
            let written = match &mut self.tls {
                Some(tls) => tls.write(&mut self.stream, &slices),
                None => self.stream.write_vectored(&slices),
            };
            match written {
                // Only what was encrypted before was left.
                Ok(0) if self.out.is_empty() => {}
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(sent) => self.sent(sent),
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.writable = false,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn sent(&mut self, mut bytes: usize) {
        self.out_bytes -= bytes as u64;
        self.transferred += bytes as u64;
        while bytes > 0 {
            let first = self.out.front_mut().expect("the sent bytes were queued");
            if first.bytes.len() > bytes {
                bytes::Buf::advance(&mut first.bytes, bytes);
                return;
            }
            bytes -= first.bytes.len();
            self.out.pop_front();
        }
    }
}

enum ReadError {
    Io(io::Error),
    Bad(InvalidFrameLength),
}

impl From<InvalidFrameLength> for ReadError {
    fn from(length: InvalidFrameLength) -> ReadError {
        ReadError::Bad(length)
    }
}

/// Whether a request can start so. An incomplete length may become a valid one.
fn has_valid_length(start: &[u8], frame_bytes_max: i32) -> bool {
    start.first_chunk().is_none_or(|prefix| frame_len(*prefix, frame_bytes_max).is_ok())
}

#[cfg(test)]
mod tests;
