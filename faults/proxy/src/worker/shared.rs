//! The state that the proxy shares with its workers: the current rules, and the request to stop.

use crate::route::{BrokerByClientId, Route, UsedBy};
use crate::rule::Rule;
use crate::tap::Tap;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// Shared by all workers.
pub struct Shared {
    rules: Mutex<Vec<Arc<Rule>>>,
    version: AtomicU64,
    stop: AtomicBool,
    pub broker_by_client_id: BrokerByClientId,
    pub brokers: BTreeSet<i32>,
    pub tap: OnceLock<Arc<dyn Tap>>,
}

impl Shared {
    pub fn new(routes: &[Route], broker_by_client_id: BrokerByClientId) -> Shared {
        Shared {
            rules: Mutex::new(Vec::new()),
            version: AtomicU64::new(0),
            stop: AtomicBool::new(false),
            broker_by_client_id,
            tap: OnceLock::new(),
            brokers: routes
                .iter()
                .filter(|route| route.used_by != UsedBy::Quorum)
                .map(|route| route.node)
                .collect(),
        }
    }

    pub fn stop(&self) {
        self.stop.store(true, Ordering::Release);
    }

    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Ends a change of the locked rules.
    pub fn publish(&self, _rules: MutexGuard<'_, Vec<Arc<Rule>>>) {
        self.version.fetch_add(1, Ordering::AcqRel);
    }

    pub fn stops(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }

    /// The rules, if they have changed since that version.
    pub fn rules_after(&self, version: u64) -> Option<(u64, Vec<Arc<Rule>>)> {
        if self.version.load(Ordering::Acquire) == version {
            return None;
        }
        let rules = self.lock();
        Some((self.version.load(Ordering::Acquire), rules.clone()))
    }

    pub fn lock(&self) -> MutexGuard<'_, Vec<Arc<Rule>>> {
        self.rules.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
