//! Gives clients without TLS and SASL access to a cluster that demands them.
//!
//! Each broker has a listener on the loopback interface. A connection of this user to it is encrypted, authenticated and forwarded. Where a response
//! names brokers, the gateway replaces their addresses by those of its listeners; it changes nothing else. So librdkafka needs no TLS
//! library, which would take longer to compile than everything else, and secrets are in one place.
//!
//! Not guaranteed: that a connection attempt fails if the broker is down. The gateway accepts it, and closes it at once.
#![allow(clippy::disallowed_methods, reason = "it forwards real connections")]

mod forward;
mod local_user;
mod login;
mod names;
mod opening;
mod sasl;
mod security;
mod token;
mod upstream;

pub use security::Security;
pub use token::ReadSecret;

use names::Listeners;
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use tokio::sync::oneshot;

/// A running gateway. Dropping it closes all connections.
pub struct Gateway {
    listeners: Arc<Listeners>,
    bootstrap: String,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Gateway {
    /// `bootstrap`: the `host:port` of some brokers.
    pub fn start(bootstrap: &[String], security: Security) -> io::Result<Gateway> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listeners = Arc::new(Listeners::new(security, runtime.handle().clone()));
        let bootstrap: io::Result<Vec<String>> =
            bootstrap.iter().map(|broker| listeners.address_of(broker)).collect();
        let bootstrap = bootstrap?.join(",");
        let (stop, stopped) = oneshot::channel::<()>();
        let thread = std::thread::Builder::new().name("gateway".into()).spawn(move || {
            // Ends when the sender is dropped. All connections end with the runtime.
            let _ = runtime.block_on(stopped);
        })?;
        Ok(Gateway { listeners, bootstrap, stop: Some(stop), thread: Some(thread) })
    }

    /// The addresses for clients: `host:port`, separated by commas.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// The `host:port` of the broker that a local address stands for.
    pub fn broker_at(&self, address: &str) -> Option<String> {
        self.listeners.broker_at(address)
    }

    /// Why the last connection to a broker failed, if one did.
    pub fn last_error(&self) -> Option<String> {
        self.listeners.last_error()
    }
}

/// Connects to a broker once, as the gateway does (TCP, TLS, SASL), and waits for a response: the operating system accepts connections also
/// for a process that is stopped. The error says which step failed.
pub fn check_broker(broker: &str, security: &Security) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    runtime.block_on(upstream::check(broker, security))
}

impl Drop for Gateway {
    fn drop(&mut self) {
        drop(self.stop.take());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

#[cfg(test)]
mod tests;
