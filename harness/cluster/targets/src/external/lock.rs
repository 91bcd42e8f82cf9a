//! Only one run at a time injects faults into a cluster.
//!
//! The lock is a topic, because a cluster creates a topic only once. The run that has created it
//! appends a record every few seconds. A lock without new records belongs to a run that was killed,
//! and is taken over. If that run was only stopped, it learns that from the topic's id, or, on a
//! cluster without topic ids, from the offset of its next record. Locks with other prefixes count
//! if the account can describe them.

use super::names::{is_lock, lock_topic};
use admin::refusals::explained;
use admin::{Admin, AdminError, Bootstrap, NewTopic, OffsetSpec};
use console::note;
use model::settings::Acks;
use running_time::{Instant, wall_ms};
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const RENEWED_EVERY: Duration = Duration::from_secs(3);
/// A lock without a new record for this time may be taken over. The faults of most plans make the
/// lock's partition unavailable for a shorter time.
const EXPIRES_AFTER: Duration = Duration::from_secs(30);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How often in succession the lock must be missing until it is lost: a broker may have old
/// metadata.
const MISSING_MAX: u32 = 2;

type TopicId = [u8; 16];
/// From a cluster that does not report the ids of topics.
const NO_ID: TopicId = [0; 16];

/// The offset of the last renewal before there is one.
const NO_OFFSET: i64 = -1;
/// The offset of the last renewal after a takeover. No record follows it, so the other run's log is
/// not taken for this one's when it has grown as long.
const TAKEN_OVER: i64 = i64::MIN;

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

/// Held until it is released or dropped.
pub struct Lock {
    /// Why this run does not have it any more.
    lost: Arc<OnceLock<String>>,
    /// The thread that renews the lock. It stops when the sender is dropped.
    renewal: Option<(Sender<()>, JoinHandle<Holder>)>,
}

impl Lock {
    /// Takes the lock. If another run has it, waits until it is released or expires, and fails if
    /// that run is alive. `planned`: the topic of the run.
    pub fn acquire(
        bootstrap: &Bootstrap,
        prefix: &str,
        planned: &NewTopic,
        brokers: usize,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<Lock, LockError> {
        let mut admin = Admin::new(bootstrap, REQUEST_TIMEOUT);
        let name = lock_topic(prefix);
        let failed = |error| {
            LockError::Failed(format!(
                "cannot lock the cluster with the topic {name}: {}",
                explained(&error, prefix)
            ))
        };
        let began = Instant::now();
        let id = loop {
            match create(&mut admin, &name, planned, brokers) {
                Ok(id) => break id,
                // With ZooKeeper, a topic exists for a while after its deletion.
                Err(error)
                    if error.has_code("TOPIC_ALREADY_EXISTS")
                        && began.elapsed() < 4 * EXPIRES_AFTER =>
                {
                    if let Some(id) = wait_for_expiry(&mut admin, &name, interrupted)? {
                        match delete(&mut admin, &name, id) {
                            // No pause: a mirror's consumer makes the cluster create it again.
                            Ok(()) => continue,
                            Err(error) if error.is_retriable() => {}
                            Err(error) => return Err(failed(error)),
                        }
                    }
                }
                // If the cluster creates the topic all the same, it expires like that of a killed
                // run.
                Err(error) if error.is_retriable() && began.elapsed() < EXPIRES_AFTER => {}
                Err(error) => return Err(failed(error)),
            }
            if interrupted() {
                return Err(LockError::Interrupted);
            }
            std::thread::park_timeout(RETRY_INTERVAL);
        };
        let last = Renewal { wall_ms: wall_ms(), offset: NO_OFFSET };
        let holder =
            Holder { admin: Admin::new(bootstrap, REQUEST_TIMEOUT), topic: name.clone(), id, last };
        let lock = Lock::hold(holder, prefix.to_string())?;
        // Locks with other prefixes are checked after this one exists, so that one of two runs that
        // begin together sees the other.
        let (cluster, with_errors) = admin.cluster_and_failed_topics(None).map_err(failed)?;
        let topics = cluster.topics.into_iter().map(|topic| topic.name).chain(with_errors);
        for other in topics.filter(|other| is_lock(other) && *other != name) {
            wait_for_expiry(&mut admin, &other, interrupted)?;
        }
        Ok(lock)
    }

    fn hold(mut holder: Holder, prefix: String) -> Result<Lock, LockError> {
        let (stop, stops) = channel();
        let lost = Arc::new(OnceLock::new());
        let reason = lost.clone();
        let thread = std::thread::Builder::new().name("lock".to_string()).spawn(move || {
            holder.keep_renewing(&stops, &reason, &prefix);
            holder
        });
        let thread =
            thread.map_err(|error| LockError::Failed(format!("cannot start a thread: {error}")))?;
        Ok(Lock { lost, renewal: Some((stop, thread)) })
    }

    /// Why the run must end, if another one may use the cluster now.
    pub fn why_lost(&self) -> Option<String> {
        self.lost.get().cloned()
    }

    /// Deletes the topic, unless it may be that of another run by now.
    pub fn release(&mut self) -> Result<(), AdminError> {
        let Some((stop, thread)) = self.renewal.take() else { return Ok(()) };
        drop(stop);
        let Ok(mut holder) = thread.join() else { return Ok(()) };
        let is_in_doubt = self.lost.get().is_some() || holder.last.has_expired(wall_ms());
        if is_in_doubt && matches!(holder.renew(), Ok(false)) {
            return Ok(());
        }
        delete(&mut holder.admin, &holder.topic, holder.id)
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if let Err(error) = self.release() {
            note!(
                "cannot release the lock: {error}; the next run takes it over after {} s",
                EXPIRES_AFTER.as_secs()
            );
        }
    }
}

/// Creates the lock's topic, without settings. If a policy refuses that, the lock gets those of the
/// plan's topic, which has to pass the same policy.
fn create(
    admin: &mut Admin,
    name: &str,
    planned: &NewTopic,
    brokers: usize,
) -> Result<TopicId, AdminError> {
    let plain = NewTopic {
        name: name.to_string(),
        partitions: 1,
        replication_factor: brokers.min(3) as u16,
        settings: BTreeMap::new(),
    };
    let created = match admin.create_topic(&plain) {
        Err(error) if error.has_code("POLICY_VIOLATION") => {
            admin.create_topic(&NewTopic { name: plain.name, ..planned.clone() })
        }
        created => created,
    };
    created.map(|id| *id.as_bytes())
}

/// Deletes by the id if the cluster can, because another run may have created a topic with this
/// name since.
fn delete(admin: &mut Admin, name: &str, id: TopicId) -> Result<(), AdminError> {
    if id != NO_ID {
        match admin.delete_topic_by_id(id) {
            Err(AdminError::Unsupported { .. }) => {}
            Err(error) if error.has_code("UNKNOWN_TOPIC_ID") => return Ok(()),
            result => return result,
        }
    }
    super::delete_topics(admin, &[name.to_string()])
}

/// The run that has created the lock.
struct Holder {
    admin: Admin,
    topic: String,
    id: TopicId,
    last: Renewal,
}

/// A record of the lock.
#[derive(Clone, Copy)]
struct Renewal {
    /// The wall clock also advances while this process is stopped.
    wall_ms: i64,
    /// The record's offset, or [`NO_OFFSET`] or [`TAKEN_OVER`].
    offset: i64,
}

impl Renewal {
    fn has_expired(self, now_wall_ms: i64) -> bool {
        now_wall_ms - self.wall_ms >= EXPIRES_AFTER.as_millis() as i64
    }

    /// Whether both are records of the same lock. Before the expiry, only a lost record or response
    /// explains another offset.
    fn is_followed_by(self, next: Renewal) -> bool {
        !self.has_expired(next.wall_ms) || next.offset == self.offset + 1
    }
}

impl Holder {
    /// Renews the lock until the sender of `stops` is dropped, or until the lock is lost. Then
    /// `lost` has the reason.
    fn keep_renewing(&mut self, stops: &Receiver<()>, lost: &OnceLock<String>, prefix: &str) {
        let mut missing = 0;
        while lost.get().is_none()
            && stops.recv_timeout(RENEWED_EVERY) == Err(RecvTimeoutError::Timeout)
        {
            match self.renew() {
                Ok(true) => missing = 0,
                Ok(false) => missing += 1,
                // The cluster refuses even the first record, so the lock would expire in the run.
                Err(error @ AdminError::Broker { .. })
                    if !error.is_retriable() && self.last.offset < 0 =>
                {
                    let why = explained(&error, prefix);
                    lost.get_or_init(|| format!("cannot renew the lock {}: {why}", self.topic));
                }
                // A fault may cause other errors for a while.
                Err(_) => {}
            }
            if missing == MISSING_MAX {
                lost.get_or_init(|| self.why_missing());
            }
        }
    }

    /// Appends a record to the lock; `false`: it is not this run's any more.
    fn renew(&mut self) -> Result<bool, AdminError> {
        let Some(topic) = self.admin.cluster(Some(&[&self.topic]))?.topics.pop() else {
            return Ok(false);
        };
        let has_ids = self.id != NO_ID && !topic.id.is_nil();
        if has_ids && *topic.id.as_bytes() != self.id {
            return Ok(false);
        }
        let leader = topic.partitions.first().map_or(-1, |partition| partition.leader);
        let offset = self.admin.append(leader, &self.topic, Acks::Leader, wall_ms())?;
        let next = Renewal { wall_ms: wall_ms(), offset };
        let is_held = has_ids || self.last.is_followed_by(next);
        match is_held {
            true => self.last = next,
            false => self.last.offset = TAKEN_OVER,
        }
        Ok(is_held)
    }

    fn why_missing(&self) -> String {
        let topic = &self.topic;
        match self.last.has_expired(wall_ms()) {
            true => format!(
                "another run has taken over the lock {topic}, which this one had not renewed for \
                 {} s, or another client deletes topics",
                EXPIRES_AFTER.as_secs()
            ),
            false => format!(
                "the lock {topic} does not exist any more: the cluster has lost it, \
                 or another client deletes topics"
            ),
        }
    }
}

/// A lock that another run has, or had.
struct Watched {
    id: TopicId,
    since: Instant,
    /// The number of its records when it was first read.
    first: Option<i64>,
}

/// What is known of the run that has a watched lock.
#[derive(Debug, PartialEq, Eq)]
enum Liveness {
    /// Its run may be alive.
    Unclear,
    Alive,
    Expired,
}

impl Watched {
    fn new(id: TopicId, now: Instant) -> Watched {
        Watched { id, since: now, first: None }
    }

    /// Takes note of the lock's current id and number of records, which is `None` if it could not
    /// be read.
    fn observe(&mut self, id: TopicId, records: Option<i64>, now: Instant) -> Liveness {
        // Without topic ids, only its shorter log reveals a new lock.
        let is_shorter = matches!((records, self.first), (Some(end), Some(first)) if end < first);
        if id != self.id || is_shorter {
            // Another run that waited for the same lock has it now.
            *self = Watched::new(id, now);
        }
        match (self.first, records) {
            (Some(first), Some(records)) if records > first => return Liveness::Alive,
            (None, Some(records)) => self.first = Some(records),
            _ => {}
        }
        match now.saturating_duration_since(self.since) >= EXPIRES_AFTER {
            true => Liveness::Expired,
            false => Liveness::Unclear,
        }
    }
}

/// Waits until a lock has expired, and returns its id; `None`: it does not exist any more. An error
/// if its run is alive.
fn wait_for_expiry(
    admin: &mut Admin,
    name: &str,
    interrupted: &dyn Fn() -> bool,
) -> Result<Option<TopicId>, LockError> {
    let mut watched: Option<Watched> = None;
    let mut described = Instant::now();
    loop {
        // A fault of the other run can make the request fail, so an error says nothing.
        let topic = match admin.topics(&[name]) {
            Ok(mut topics) => topics.pop(),
            Err(_) if interrupted() => return Err(LockError::Interrupted),
            Err(_) if described.elapsed() < EXPIRES_AFTER => {
                std::thread::park_timeout(RETRY_INTERVAL);
                continue;
            }
            Err(error) => {
                let why = format!("cannot tell whether the run with the lock {name} is alive");
                return Err(LockError::Failed(format!("{why}: {error}")));
            }
        };
        let Some(topic) = topic else { return Ok(None) };
        described = Instant::now();
        if watched.is_none() {
            note!(
                "the cluster is locked ({name}); waiting up to {} s to see whether that run is \
                 alive",
                EXPIRES_AFTER.as_secs()
            );
        }
        let leader = topic.partitions.first().map_or(-1, |partition| partition.leader);
        // The high watermark does not advance while that run's fault leaves too few replicas in
        // sync.
        let records = admin.offset(leader, name, 0, OffsetSpec::LogEnd).ok().map(|(end, _)| end);
        let (id, now) = (*topic.id.as_bytes(), Instant::now());
        match watched.get_or_insert(Watched::new(id, now)).observe(id, records, now) {
            Liveness::Unclear if interrupted() => return Err(LockError::Interrupted),
            Liveness::Unclear => std::thread::park_timeout(RETRY_INTERVAL),
            Liveness::Alive => return Err(LockError::Held),
            Liveness::Expired => return Ok(Some(id)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_topic_ids_offsets_reveal_that_a_lock_was_taken_over() {
        let last = Renewal { wall_ms: 0, offset: 7 };
        assert!(last.is_followed_by(Renewal { wall_ms: 6_000, offset: 7 }), "a record was lost");
        assert!(last.is_followed_by(Renewal { wall_ms: 60_000, offset: 8 }));
        assert!(!last.is_followed_by(Renewal { wall_ms: 60_000, offset: 3 }));
        let began = Instant::now();
        let mut watched = Watched::new(NO_ID, began);
        assert_eq!(watched.observe(NO_ID, Some(100), began), Liveness::Unclear);
        assert_eq!(watched.observe(NO_ID, Some(0), began + EXPIRES_AFTER), Liveness::Unclear);
    }

    #[test]
    fn a_lock_that_cannot_be_described_does_not_count_as_released() {
        let mut admin = Admin::plaintext("127.0.0.1:1", Duration::from_secs(1));
        let waited = wait_for_expiry(&mut admin, "team-highwater-lock", &|| true);
        assert!(matches!(waited, Err(LockError::Interrupted)));
    }

    #[test]
    fn a_lock_without_new_records_expires() {
        let (id, began) = ([1; 16], Instant::now());
        let mut watched = Watched::new(id, began);
        assert_eq!(watched.observe(id, Some(100), began), Liveness::Unclear);
        assert_eq!(watched.observe(id, None, began + EXPIRES_AFTER), Liveness::Expired);
        assert_eq!(watched.observe(id, Some(101), began + EXPIRES_AFTER), Liveness::Alive);
    }

    #[test]
    fn a_lock_that_another_run_has_taken_over_is_watched_anew() {
        let (expired, taken, began) = ([1; 16], [2; 16], Instant::now());
        let mut watched = Watched::new(expired, began);
        assert_eq!(watched.observe(expired, Some(100), began), Liveness::Unclear);
        let later = began + EXPIRES_AFTER;
        assert_eq!(watched.observe(taken, Some(0), later), Liveness::Unclear);
        assert_eq!(watched.observe(taken, Some(1), later + RENEWED_EVERY), Liveness::Alive);
    }
}
