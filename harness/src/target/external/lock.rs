//! Only one run at a time injects faults into a cluster.
//!
//! The lock is a topic, because a cluster creates a topic only once. The run that has created it appends a record every few seconds. A lock
//! without new records belongs to a run that was killed, and is taken over. If that run was only stopped, it learns that from the topic's id.

use crate::stderr::note;
use admin::{Admin, AdminError, Bootstrap, NewTopic, OffsetSpec};
use running_time::Instant;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

pub const TOPIC: &str = "highwater-lock";
const RENEWED_EVERY: Duration = Duration::from_secs(3);
/// Longer than the faults of most plans keep the lock's partition from its holder.
const EXPIRES_AFTER: Duration = Duration::from_secs(30);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How often in succession the lock must be missing until it is lost: a broker may have old metadata.
const MISSING_MAX: u32 = 2;

type TopicId = [u8; 16];

#[derive(Debug, thiserror::Error)]
pub enum LockError {
    #[error(
        "another run is injecting faults into this cluster; start this command when it has ended"
    )]
    Held,
    #[error("interrupted while waiting for the lock of the cluster")]
    Interrupted,
    #[error("{0}")]
    Failed(String),
}

/// Held until it is dropped.
pub struct Lock {
    admin: Admin,
    id: TopicId,
    /// Another run has taken it over.
    is_lost: Arc<AtomicBool>,
    stop: Option<Sender<()>>,
    renewal: Option<JoinHandle<()>>,
}

impl Lock {
    /// Waits until another run has released the lock, unless that run is alive.
    pub fn acquire(
        bootstrap: &Bootstrap,
        brokers: usize,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<Lock, LockError> {
        let mut admin = Admin::new(bootstrap, REQUEST_TIMEOUT);
        let topic = NewTopic {
            name: TOPIC.to_string(),
            partitions: 1,
            replication_factor: brokers.min(3) as u16,
            settings: BTreeMap::from([
                ("message.timestamp.type".to_string(), "LogAppendTime".to_string()),
                ("min.insync.replicas".to_string(), "1".to_string()),
            ]),
        };
        let began = Instant::now();
        loop {
            if interrupted() {
                return Err(LockError::Interrupted);
            }
            match admin.create_topic(&topic) {
                Ok(id) => return Lock::hold(bootstrap, admin, *id.as_bytes()),
                Err(AdminError::Broker { code, .. }) if code == "TOPIC_ALREADY_EXISTS" => {
                    take_over(&mut admin, interrupted)?;
                }
                // If the cluster creates the topic all the same, it expires like that of a killed run.
                Err(error) if error.is_retriable() && began.elapsed() < EXPIRES_AFTER => {
                    std::thread::park_timeout(Duration::from_millis(500));
                }
                Err(error) => {
                    let why = format!("cannot lock the cluster: {error}{}", advice(&error));
                    return Err(LockError::Failed(why));
                }
            }
        }
    }

    fn hold(bootstrap: &Bootstrap, admin: Admin, id: TopicId) -> Result<Lock, LockError> {
        let (stop, stops) = channel();
        let mut renewing = Admin::new(bootstrap, REQUEST_TIMEOUT);
        let is_lost = Arc::new(AtomicBool::new(false));
        let (lost, mut missing) = (is_lost.clone(), 0);
        let renewal = std::thread::Builder::new().name("lock".to_string()).spawn(move || {
            while stops.recv_timeout(RENEWED_EVERY) == Err(RecvTimeoutError::Timeout) {
                // After an error the next attempt follows soon enough: a fault may keep the partition from this run.
                if let Ok(is_held) = renew(&mut renewing, id) {
                    missing = if is_held { 0 } else { missing + 1 };
                }
                if missing == MISSING_MAX {
                    lost.store(true, Ordering::Relaxed);
                    return;
                }
            }
        });
        let renewal = renewal
            .map_err(|error| LockError::Failed(format!("cannot start a thread: {error}")))?;
        Ok(Lock { admin, id, is_lost, stop: Some(stop), renewal: Some(renewal) })
    }

    /// Why the run must end, if another one uses the cluster now.
    pub fn lost(&self) -> Option<String> {
        self.is_lost.load(Ordering::Relaxed).then(|| {
            format!(
                "another run has taken over the lock {TOPIC}, which this one had not renewed for {} s, or another client deletes topics",
                EXPIRES_AFTER.as_secs()
            )
        })
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        drop(self.stop.take());
        let _ = self.renewal.take().map(JoinHandle::join);
        if self.is_lost.load(Ordering::Relaxed) {
            return;
        }
        if let Err(error) = self.admin.delete_topic_by_id(self.id) {
            note!(
                "cannot release the lock {TOPIC}: {error}; the next run takes it over after {} s",
                EXPIRES_AFTER.as_secs()
            );
        }
    }
}

/// The lock is the first thing that needs rights for names with this prefix.
fn advice(error: &AdminError) -> &'static str {
    match error {
        AdminError::Broker { code, .. } if code.ends_with("AUTHORIZATION_FAILED") => {
            "\nallow this account all operations on topics, groups and transactional ids that begin with `highwater-`"
        }
        _ => "",
    }
}

/// Appends a record to the lock, if it still has this id; `false`: it has not.
fn renew(admin: &mut Admin, id: TopicId) -> Result<bool, AdminError> {
    let cluster = admin.cluster(Some(&[TOPIC]))?;
    let Some(topic) = cluster.topics.first().filter(|topic| *topic.id.as_bytes() == id) else {
        return Ok(false);
    };
    let leader = topic.partitions.first().map(|partition| partition.leader);
    if let Some(at) = cluster.brokers.iter().find(|broker| Some(broker.id) == leader) {
        admin.broker_time_ms(&format!("{}:{}", at.host, at.port), TOPIC, 0)?;
    }
    Ok(true)
}

/// A lock that another run has, or had.
struct Watched {
    id: TopicId,
    since: Instant,
    /// The number of its records when it was first read.
    first: Option<i64>,
}

#[derive(Debug, PartialEq, Eq)]
enum Sight {
    /// Its run may be alive.
    Unclear,
    Alive,
    Expired,
}

impl Watched {
    fn new(id: TopicId, now: Instant) -> Watched {
        Watched { id, since: now, first: None }
    }

    /// `records`: `None` if they could not be read.
    fn look(&mut self, id: TopicId, records: Option<i64>, now: Instant) -> Sight {
        if id != self.id {
            // Another run that waited for the same lock has it now.
            *self = Watched::new(id, now);
        }
        match (self.first, records) {
            (Some(first), Some(records)) if records > first => return Sight::Alive,
            (None, Some(records)) => self.first = Some(records),
            _ => {}
        }
        match now.saturating_duration_since(self.since) >= EXPIRES_AFTER {
            true => Sight::Expired,
            false => Sight::Unclear,
        }
    }
}

/// Waits until the lock is gone, or expired and deleted. An error if its run is alive.
fn take_over(admin: &mut Admin, interrupted: &dyn Fn() -> bool) -> Result<(), LockError> {
    note!(
        "the cluster is locked ({TOPIC}); waiting up to {} s to see whether that run is alive",
        EXPIRES_AFTER.as_secs()
    );
    let mut watched: Option<Watched> = None;
    loop {
        let topics = admin.cluster(Some(&[TOPIC])).map(|cluster| cluster.topics);
        let Some(topic) = topics.ok().and_then(|mut topics| topics.pop()) else { return Ok(()) };
        let leader = topic.partitions.first().map_or(-1, |partition| partition.leader);
        let records = admin.offset(leader, TOPIC, 0, OffsetSpec::Latest).ok().map(|(end, _)| end);
        let (id, now) = (*topic.id.as_bytes(), Instant::now());
        match watched.get_or_insert(Watched::new(id, now)).look(id, records, now) {
            Sight::Unclear if interrupted() => return Err(LockError::Interrupted),
            Sight::Unclear => std::thread::park_timeout(Duration::from_millis(500)),
            Sight::Alive => return Err(LockError::Held),
            Sight::Expired => {
                return match admin.delete_topic_by_id(id) {
                    Err(error) if !error.is_retriable() => {
                        let why = format!("cannot take over the expired lock: {error}");
                        Err(LockError::Failed(why))
                    }
                    _ => Ok(()),
                };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_lock_names_the_missing_rights() {
        let refused = |code: &str| AdminError::Broker {
            address: "kafka-1:9092".to_string(),
            api: "CreateTopics",
            code: code.to_string(),
            error_code: 29,
            message: None,
        };
        assert!(advice(&refused("TOPIC_AUTHORIZATION_FAILED")).contains("`highwater-`"));
        assert_eq!(advice(&refused("POLICY_VIOLATION")), "");
    }

    #[test]
    fn a_lock_without_new_records_expires() {
        let (id, began) = ([1; 16], Instant::now());
        let mut watched = Watched::new(id, began);
        assert_eq!(watched.look(id, Some(100), began), Sight::Unclear);
        assert_eq!(watched.look(id, None, began + EXPIRES_AFTER), Sight::Expired);
        assert_eq!(watched.look(id, Some(101), began + EXPIRES_AFTER), Sight::Alive);
    }

    #[test]
    fn a_lock_that_another_run_has_taken_over_is_watched_anew() {
        let (expired, taken, began) = ([1; 16], [2; 16], Instant::now());
        let mut watched = Watched::new(expired, began);
        assert_eq!(watched.look(expired, Some(100), began), Sight::Unclear);
        let later = began + EXPIRES_AFTER;
        assert_eq!(watched.look(taken, Some(0), later), Sight::Unclear);
        assert_eq!(watched.look(taken, Some(1), later + RENEWED_EVERY), Sight::Alive);
    }
}
