//! The network of a broker, in which its proxies and probes run.
//!
//! Sockets that listen at a broker's address or connect to it are created by threads that have
//! entered this network. The caller supplies the function that enters it, for example a network
//! namespace.

use std::fmt;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

/// A connection of a probe, with or without TLS.
pub trait Stream: Read + Write {}

impl<T: Read + Write> Stream for T {}

type Wrap = dyn Fn(TcpStream) -> io::Result<Box<dyn Stream>> + Send + Sync;

/// A network that a thread can enter.
#[derive(Clone)]
pub struct Network {
    enter: Arc<dyn Fn() -> io::Result<()> + Send + Sync>,
    wrap: Arc<Wrap>,
}

impl Network {
    /// The network of this process.
    pub fn own() -> Network {
        Network::entered_by(|| Ok(()))
    }

    /// `enter` moves the calling thread.
    pub fn entered_by(enter: impl Fn() -> io::Result<()> + Send + Sync + 'static) -> Network {
        Network { enter: Arc::new(enter), wrap: Arc::new(|socket| Ok(Box::new(socket))) }
    }

    /// For a broker that demands TLS: `wrap` adds it to the sockets of probes.
    pub fn secured_by(
        self,
        wrap: impl Fn(TcpStream) -> io::Result<Box<dyn Stream>> + Send + Sync + 'static,
    ) -> Network {
        Network { wrap: Arc::new(wrap), ..self }
    }

    pub(crate) fn stream(&self, socket: TcpStream) -> io::Result<Box<dyn Stream>> {
        (self.wrap)(socket)
    }

    /// Moves this thread into the network, for the rest of the thread.
    pub(crate) fn enter(&self) -> io::Result<()> {
        (self.enter)()
    }

    /// Runs a function in the network, on a thread that ends before this returns.
    pub(crate) fn within<T: Send>(
        &self,
        act: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<T> {
        on_a_thread(|| self.enter().and_then(|()| act()))
    }
}

/// Runs a function on a new thread, which ends before this returns, so that a change of its
/// namespaces affects no other thread.
///
/// # Errors
/// The thread cannot be started, or the function fails or panics.
pub fn on_a_thread<T: Send>(act: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, act)?;
        thread.join().unwrap_or_else(|_| Err(io::Error::other("a thread panicked")))
    })
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Network")
    }
}
