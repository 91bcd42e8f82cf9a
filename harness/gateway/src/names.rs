//! A local listener for each broker, created when a client first hears of the broker.

use crate::forward;
use crate::security::Security;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::runtime::Handle;

pub(crate) struct Listeners {
    pub security: Security,
    runtime: Handle,
    /// By the broker's `host:port`.
    local: Mutex<BTreeMap<String, SocketAddr>>,
    last_error: Mutex<Option<String>>,
}

pub(crate) fn lock<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    of.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Listeners {
    pub fn new(security: Security, runtime: Handle) -> Listeners {
        Listeners { security, runtime, local: Mutex::default(), last_error: Mutex::default() }
    }

    /// The local `host:port` for a broker.
    pub fn address_of(self: &Arc<Self>, broker: &str) -> io::Result<String> {
        self.socket_of(broker).map(|address| address.to_string())
    }

    pub fn socket_of(self: &Arc<Self>, broker: &str) -> io::Result<SocketAddr> {
        let mut local = lock(&self.local);
        if let Some(address) = local.get(broker) {
            return Ok(*address);
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let _entered = self.runtime.enter();
        let listener = tokio::net::TcpListener::from_std(listener)?;
        self.runtime.spawn(forward::accept(listener, broker.to_string(), Arc::downgrade(self)));
        local.insert(broker.to_string(), address);
        Ok(address)
    }

    /// The `host:port` of the broker that a local address stands for.
    pub fn broker_at(&self, address: &str) -> Option<String> {
        let local = lock(&self.local);
        let mut brokers = local.iter();
        brokers.find(|(_, local)| local.to_string() == address).map(|(broker, _)| broker.clone())
    }

    pub fn failed(&self, broker: &str, why: &str) {
        tracing::info!(broker, why, "cannot forward a connection");
        *lock(&self.last_error) = Some(format!("{broker}: {why}"));
    }

    pub fn last_error(&self) -> Option<String> {
        lock(&self.last_error).clone()
    }
}
