//! Reads the replicas of a running cluster through the protocol.
//!
//! A log is omitted if the cluster does not let clients read its followers, or if the time is over.
//! Any other error leaves the comparison unknown, and so does a replica that uses up the time with
//! errors or empty responses. Only a replica's own log end offset shows that it lacks records: its
//! high watermark may lag.

use super::{Cleanup, FinalLog, Omitted, Replica, Stored, compare_all};
use admin::{Admin, AdminError, Fetched, OffsetSpec};
use anyhow::{Context, Result, bail};
use model::replicas::{LogReplicas, ReplicaReport};
use model::settings::DurabilityModel;
use running_time::Instant;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use wire::batch::{BatchHeader, HEADER_BYTES};

/// The pause before the first repetition of a request. It doubles with each further one.
const BACKOFF: Duration = Duration::from_millis(100);
const RETRIES_MAX: u32 = 3;
/// The errors of brokers that serve a partition only as its leader, or not to the replica id for
/// debugging.
const REFUSALS: [&str; 4] = [
    "NOT_LEADER_OR_FOLLOWER",
    "REPLICA_NOT_AVAILABLE",
    "CLUSTER_AUTHORIZATION_FAILED",
    "INVALID_REQUEST",
];
/// The errors for records that the broker has removed from its disk.
const REMOVALS: [&str; 2] = ["OFFSET_OUT_OF_RANGE", "OFFSET_MOVED_TO_TIERED_STORAGE"];

/// A cluster whose replicas are read with Fetch requests until `deadline`.
pub struct RunningCluster<'a> {
    pub admin: RefCell<Admin>,
    /// Broker ids by node name.
    pub brokers: &'a BTreeMap<String, i32>,
    pub durability: DurabilityModel,
    pub deadline: Instant,
    pub interrupted: &'a dyn Fn() -> bool,
}

impl RunningCluster<'_> {
    /// Compares the replicas of these logs, one log at a time. Errors are part of the report.
    pub fn compare(&self, logs: &[FinalLog]) -> ReplicaReport {
        compare_all(logs, |log, node| {
            // Below its local log start offset, every replica would return the same remote segment.
            let is_tiered =
                logs.iter().any(|known| known.log == log.log && known.cleanup == Cleanup::Tiered);
            let start = if is_tiered { OffsetSpec::LocalLogStart } else { OffsetSpec::LogStart };
            self.open(log, node, start)
        })
    }

    fn open(&self, log: &LogReplicas, node: &str, start: OffsetSpec) -> Result<Replica<'_>> {
        if self.durability == DurabilityModel::SharedStorage {
            bail!(Omitted("brokers with shared storage have no copies of their own".into()));
        }
        self.require_time()?;
        let broker = *self.brokers.get(node).with_context(|| format!("{node} is no broker"))?;
        let (topic, partition) = (log.topic.clone(), log.log.partition);
        let offset = |spec| self.request(|admin| admin.offset(broker, &topic, partition, spec));
        let (mut next, _) = offset(start)?;
        let (log_end, _) = offset(OffsetSpec::LogEnd)?;
        let end = log_end.min(log.to);
        if next < 0 || end < 0 {
            bail!(Omitted(format!("{node} does not report the offsets of its replica")));
        }
        if end < log.to && self.durability == DurabilityModel::Majority {
            bail!(Omitted(format!("the replica on {node} lags, which a minority may")));
        }
        let mut batches = VecDeque::new();
        Ok(Box::new(std::iter::from_fn(move || {
            if batches.is_empty() && next < end {
                let send = |admin: &mut Admin| admin.fetch_replica(broker, &topic, partition, next);
                match self.require_time().and_then(|()| self.fetch(broker, next, send)) {
                    Ok(fetched) => batches = fetched,
                    Err(error) => return Some(Err(error)),
                }
            }
            let batch: Stored = batches.pop_front()?;
            next = next.max(batch.next_offset);
            Some(Ok(batch))
        })))
    }

    fn require_time(&self) -> Result<()> {
        if Instant::now() >= self.deadline {
            bail!(Omitted(
                "they could not be read within `time.check`; raise it, or the clients' quota"
                    .into()
            ));
        }
        Ok(())
    }

    /// Repeats the fetch until it returns at least one batch that ends above this offset.
    fn fetch(
        &self,
        broker: i32,
        offset: i64,
        send: impl Fn(&mut Admin) -> Result<Fetched, AdminError>,
    ) -> Result<VecDeque<Stored>> {
        let mut retries = 0;
        loop {
            let Fetched { bytes, is_throttled } = self.request(&send)?;
            let mut batches = complete_batches(&bytes).with_context(|| {
                format!("broker {broker} returned an invalid batch after offset {offset}")
            })?;
            batches.retain(|batch| batch.next_offset > offset);
            if !batches.is_empty() {
                return Ok(batches);
            }
            if is_throttled {
                self.require_time()?;
            } else if retries == RETRIES_MAX && Instant::now() >= self.deadline {
                bail!(
                    "broker {broker} returned no records from offset {offset} within `time.check`, \
                     although it reports a higher log end offset"
                );
            }
            std::thread::park_timeout(BACKOFF * (1 << retries));
            retries = RETRIES_MAX.min(retries + 1);
        }
    }

    /// Sends a request, and repeats it after a retriable error.
    fn request<T>(&self, send: impl Fn(&mut Admin) -> Result<T, AdminError>) -> Result<T> {
        let mut retries = 0;
        loop {
            if (self.interrupted)() {
                bail!("the run was interrupted");
            }
            let error = match send(&mut self.admin.borrow_mut()) {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            if let Some(omitted) = omitted(&error) {
                bail!(omitted);
            }
            if !error.is_retriable() || retries == RETRIES_MAX {
                bail!(error);
            }
            std::thread::park_timeout(BACKOFF * (1 << retries));
            retries += 1;
        }
    }
}

/// Why this error only omits the log from the comparison. `None`: something may be wrong with the
/// replica.
fn omitted(error: &AdminError) -> Option<Omitted> {
    let refused = "the cluster does not let clients read each replica";
    let why = match error {
        AdminError::Unsupported { .. } => refused,
        AdminError::Broker { code, .. } if REFUSALS.contains(&code.as_str()) => refused,
        AdminError::Broker { code, .. } if REMOVALS.contains(&code.as_str()) => {
            "records were removed during the comparison"
        }
        _ => return None,
    };
    Some(Omitted(format!("{why} ({error})")))
}

/// The complete batches of a response, which may end within a batch.
pub(super) fn complete_batches(mut bytes: &[u8]) -> Result<VecDeque<Stored>> {
    let mut batches = VecDeque::new();
    while bytes.len() >= HEADER_BYTES {
        let Some((batch, rest)) = bytes.split_at_checked(BatchHeader::parse(bytes)?.size_bytes())
        else {
            break;
        };
        batches.push_back(Stored::parse(batch)?);
        bytes = rest;
    }
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error of a fetch during which the time ends.
    fn late_error(send: impl Fn(&mut Admin) -> Result<Fetched, AdminError>) -> anyhow::Error {
        let cluster = RunningCluster {
            admin: RefCell::new(Admin::plaintext("127.0.0.1:1", BACKOFF)),
            brokers: &BTreeMap::new(),
            durability: DurabilityModel::Isr,
            deadline: Instant::now(),
            interrupted: &|| false,
        };
        cluster.fetch(1, 0, send).map(drop).expect_err("no batch arrives")
    }

    #[test]
    fn only_a_quota_excuses_a_replica_that_returns_no_records() {
        for is_throttled in [false, true] {
            let error = late_error(|_| Ok(Fetched { bytes: Vec::new(), is_throttled }));
            assert_eq!(error.is::<Omitted>(), is_throttled, "{error:#}");
        }
    }

    #[test]
    fn the_time_limit_does_not_excuse_a_replica_that_cannot_be_reached() {
        let error = late_error(|admin| admin.fetch_replica(1, "events", 0, 0));
        assert!(error.is::<AdminError>(), "{error:#}");
    }
}
