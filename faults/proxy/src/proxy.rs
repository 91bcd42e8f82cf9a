//! The proxies of a cluster: a route for each listener of each node, and the rules for all of them.

use crate::route::{BrokerByClientId, Route};
use crate::rule::Rule;
use crate::rule::active::OpenedBy;
use crate::tap::Tap;
use crate::worker::shared::Shared;
use crate::worker::{Worker, WorkerHandle};
use mio::net::TcpListener;
use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard};
use std::thread::JoinHandle;

/// Forwards connections to brokers until it is dropped.
pub struct Proxy {
    shared: Arc<Shared>,
    routes: Vec<Route>,
    workers: Vec<Arc<WorkerHandle>>,
    threads: Vec<JoinHandle<()>>,
}

impl std::fmt::Debug for Proxy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Proxy").field("routes", &self.routes).finish_non_exhaustive()
    }
}

impl Proxy {
    /// Listens on each route, with a thread for each. Port 0 is replaced by a free port.
    ///
    /// # Errors
    /// A route's address cannot be bound in its network, or its thread cannot be started.
    pub fn start(routes: Vec<Route>, broker_by_client_id: BrokerByClientId) -> io::Result<Proxy> {
        let shared = Arc::new(Shared::new(&routes, broker_by_client_id));
        let mut proxy = Proxy { shared, routes, workers: Vec::new(), threads: Vec::new() };
        for route in &mut proxy.routes {
            let listen = route.listen;
            // A socket stays in the network that it was created in, whichever thread uses it.
            let listener = route.network.within(|| TcpListener::bind(listen))?;
            route.listen = listener.local_addr()?;
            let (worker, handle) = Worker::new(listener, route.clone(), proxy.shared.clone())?;
            let name = format!("proxy-{}-{}", route.node, route.listen.port());
            let thread = std::thread::Builder::new().name(name).spawn(move || worker.run())?;
            proxy.workers.push(handle);
            proxy.threads.push(thread);
        }
        Ok(proxy)
    }

    /// The routes, with the ports that are in use.
    pub fn routes(&self) -> &[Route] {
        &self.routes
    }

    /// Shows the traffic of all further connections of clients to this tap. There is at most one.
    pub fn set_tap(&self, tap: Arc<dyn Tap>) {
        assert!(self.shared.tap.set(tap).is_ok(), "the proxy has a tap already");
    }

    /// To be called before a node is started again: the ports of its routes are closed while it is
    /// down.
    pub fn node_starts(&self, node: i32) {
        for (route, worker) in self.routes.iter().zip(&self.workers) {
            worker.node_starts.fetch_or(route.node == node, Ordering::AcqRel);
        }
        self.wake();
    }

    /// The source to which a route attributes its connection from this port.
    pub fn opened_by(&self, route: &Route, source_port: u16) -> OpenedBy {
        let at = self.routes.iter().position(|known| known.listen == route.listen);
        let source = at.and_then(|at| self.workers[at].sources().get(&source_port).copied());
        source.unwrap_or(OpenedBy::Unknown)
    }

    /// Adds a rule, unless it was removed before. It applies to all connections once
    /// [`Proxy::is_in_force`], which takes microseconds.
    pub fn add(&self, rule: Arc<Rule>) {
        let mut rules = self.shared.lock();
        if !rule.removed.load(Ordering::Relaxed) {
            rules.push(rule);
            self.changed(rules);
        }
    }

    /// Removes a rule permanently.
    pub fn remove(&self, rule: &Arc<Rule>) {
        let mut rules = self.shared.lock();
        rule.removed.store(true, Ordering::Relaxed);
        if let Some(hold) = rule.hold() {
            hold.release();
        }
        rules.retain(|added| !Arc::ptr_eq(added, rule));
        self.changed(rules);
    }

    fn changed(&self, rules: MutexGuard<'_, Vec<Arc<Rule>>>) {
        self.shared.publish(rules);
        self.wake();
    }

    /// Whether all added and removed rules have taken effect on every connection.
    pub fn is_in_force(&self) -> bool {
        let version = self.shared.version();
        self.workers.iter().all(|worker| worker.applied.load(Ordering::Acquire) >= version)
    }

    /// The faults that have rules now.
    pub fn faults(&self) -> BTreeSet<u32> {
        let rules = self.shared.lock();
        rules.iter().map(|rule| rule.fault).filter(|fault| *fault != Rule::DISTANCE).collect()
    }

    fn wake(&self) {
        // An error means that the worker has ended.
        self.workers.iter().for_each(|worker| drop(worker.waker.wake()));
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.stop();
        self.wake();
        for thread in self.threads.drain(..) {
            // A panic has been reported already.
            let _ = thread.join();
        }
    }
}
