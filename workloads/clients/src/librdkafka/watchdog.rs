//! Detects consumers whose librdkafka instance has deadlocked, brokers that librdkafka has
//! forgotten, and leader epochs that it should forget.
//!
//! librdkafka can deadlock: its main thread waits for a lock of a broker thread, which waits for a
//! lock of the main thread (issue 5476: a broker is decommissioned while an OffsetForLeaderEpoch
//! request to it is in flight). Such a consumer returns no records, and closing it blocks for ever;
//! to the checker that would look like a cluster that does not deliver records. The main thread
//! reports statistics every second, so a consumer without statistics for a long time counts as
//! deadlocked.
//!
//! librdkafka can also drop all its brokers: a broker that has just started together with all
//! others returns an empty broker list, and the library accepts it (issue 5301). The statistics
//! reveal that, and the bootstrap servers are added again.
//!
//! librdkafka keeps the leader epochs of a deleted topic, and ignores leaders with lower ones
//! (`rd_kafka_toppar_leader_update`, 2.16). A producer then cannot write to a re-created topic, at
//! once or after its first election. The statistics reveal that too.
//!
//! Guarantees: a consumer that returns anything is not deadlocked. Only time spent in calls to the
//! library counts, and one long poll is not enough, so neither a slow machine nor a slow callback
//! causes a false report. Closing a consumer returns in bounded time.

use rdkafka::client::{Client, ClientContext};
use running_time::Instant;
use serde::Deserialize;
use std::ffi::CString;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

/// The property that makes the library report statistics every second.
pub(crate) const STATISTICS_INTERVAL: (&str, &str) = ("statistics.interval.ms", "1000");
/// Time without statistics after which the library counts as deadlocked.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The most that one poll adds to that time. A longer poll has run a rebalance callback, which may
/// wait for the coordinator. The statistics then stay in the queue until the next poll.
const POLL_SILENCE_MAX: Duration = Duration::from_secs(1);
/// How long closing a consumer may take. It may have to wait for the group coordinator.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a client thread may take to end: longer than any request of the library, and than
/// [`CLOSE_TIMEOUT`].
const JOIN_TIMEOUT: Duration = Duration::from_secs(120);
/// The error code with which the history records a deadlocked library.
pub(crate) const DEADLOCKED: &str = "LibraryDead";

/// Sources of real brokers in the statistics. The library's internal ones have other sources.
const KNOWN_BROKERS: [&[u8]; 2] = [br#""source":"configured""#, br#""source":"learned""#];

/// What the library's statistics say, shared with the client's context.
#[derive(Debug)]
pub(crate) struct LibraryStatus {
    has_statistics: AtomicBool,
    has_no_brokers: AtomicBool,
    /// The next statistics are the first since the topic was re-created.
    is_topic_new: AtomicBool,
    has_old_epochs: AtomicBool,
    bootstrap_servers: String,
}

impl LibraryStatus {
    pub(crate) fn new(bootstrap_servers: &str) -> LibraryStatus {
        let bootstrap_servers = bootstrap_servers.to_string();
        LibraryStatus {
            has_statistics: false.into(),
            has_no_brokers: false.into(),
            is_topic_new: false.into(),
            has_old_epochs: false.into(),
            bootstrap_servers,
        }
    }

    pub(crate) fn on_statistics(&self, statistics: &[u8]) {
        let has = |word: &&[u8]| statistics.windows(word.len()).any(|part| part == *word);
        let has_no_brokers = !KNOWN_BROKERS.iter().any(has);
        self.has_no_brokers.store(has_no_brokers, Ordering::Relaxed);
        self.has_statistics.store(true, Ordering::Relaxed);
        if self.is_topic_new.swap(false, Ordering::Relaxed) {
            self.has_old_epochs.store(has_seen_election(statistics), Ordering::Relaxed);
        }
    }

    /// The client's topic has just been re-created, so its partitions have leader epoch 0.
    pub(crate) fn on_topic_recreated(&self) {
        self.is_topic_new.store(true, Ordering::Relaxed);
    }

    /// Whether the library had higher leader epochs than that in its next statistics. An election
    /// in that second looks the same.
    pub(crate) fn has_old_epochs(&self) -> bool {
        self.has_old_epochs.load(Ordering::Relaxed)
    }

    /// Adds the bootstrap servers again if the library has no brokers left.
    #[allow(unsafe_code, reason = "the rdkafka crate does not expose rd_kafka_brokers_add")]
    pub(crate) fn restore_brokers<C: ClientContext>(&self, client: &Client<C>) {
        if !self.has_no_brokers.swap(false, Ordering::Relaxed) {
            return;
        }
        tracing::warn!(
            "librdkafka had lost all its brokers; added the bootstrap servers again (librdkafka \
             issue 5301)"
        );
        let Ok(servers) = CString::new(self.bootstrap_servers.as_str()) else { return };
        // SAFETY: the client outlives this borrow, and the function copies the string.
        unsafe { rdkafka_sys::rd_kafka_brokers_add(client.native_ptr(), servers.as_ptr()) };
    }
}

/// Whether the statistics have a partition with a leader epoch above 0.
fn has_seen_election(statistics: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Partition {
        leader_epoch: i32,
    }
    super::statistics::partitions(statistics).any(|Partition { leader_epoch }| leader_epoch > 0)
}

/// Measures for how long the library has reported nothing.
#[derive(Debug, Default)]
pub(crate) struct Watchdog {
    silent_for: Duration,
    is_deadlocked: bool,
    /// To the thread of [`Watchdog::call`], which ends with this value.
    calls: Option<Sender<Box<dyn FnOnce() + Send>>>,
}

impl Watchdog {
    /// Call it after a poll that took `polled`; `has_result`: the poll returned something.
    pub(crate) fn after_poll(
        &mut self,
        polled: Duration,
        has_result: bool,
        status: &LibraryStatus,
    ) {
        let is_alive = status.has_statistics.swap(false, Ordering::Relaxed) || has_result;
        let silent_for = self.silent_for + polled.min(POLL_SILENCE_MAX);
        self.silent_for = if is_alive { Duration::ZERO } else { silent_for };
        self.is_deadlocked |= self.silent_for >= SILENCE_MAX;
    }

    /// Makes a call that takes a lock of the library, and so never returns after a deadlock.
    /// `None`: the library has deadlocked.
    pub(crate) fn call<T: Send + 'static>(
        &mut self,
        call: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let calls = self.calls.get_or_insert_with(|| {
            let (calls, received) = channel::<Box<dyn FnOnce() + Send>>();
            let thread = std::thread::Builder::new()
                .name("watched calls".into())
                .spawn(|| received.into_iter().for_each(|call| call()));
            thread.expect("the operating system refused a thread");
            calls
        });
        let ((result, returned), began) = (channel(), Instant::now());
        calls.send(Box::new(move || drop(result.send(call())))).expect("no call has panicked");
        while !self.is_deadlocked {
            match returned.recv_timeout(Duration::from_millis(100)) {
                Err(RecvTimeoutError::Timeout) => {
                    self.is_deadlocked = self.silent_for + began.elapsed() >= SILENCE_MAX
                }
                result => return Some(result.expect("the call has not panicked")),
            }
        }
        None
    }

    pub(crate) fn is_deadlocked(&self) -> bool {
        self.is_deadlocked
    }
}

/// Closes a consumer on a separate thread, which never ends if the library has deadlocked. The
/// receiver gets a message when the consumer is closed.
fn begin_closing(name: &str, consumer: impl Send + 'static) -> Receiver<()> {
    let (closed, done) = channel();
    let closing = std::thread::Builder::new().name(format!("{name} closes")).spawn(move || {
        drop(consumer);
        // The caller may no longer wait.
        let _ = closed.send(());
    });
    closing.expect("the operating system refused a thread");
    done
}

/// Closes a consumer, and waits for that for at most [`CLOSE_TIMEOUT`].
pub(crate) fn close(name: &str, consumer: impl Send + 'static) {
    if begin_closing(name, consumer).recv_timeout(CLOSE_TIMEOUT).is_err() {
        tracing::warn!(
            client = name,
            "librdkafka did not close this consumer within {CLOSE_TIMEOUT:?}; \
             abandoned it (possibly librdkafka issue 5476)"
        );
    }
}

/// Closes a consumer that counts as deadlocked, without waiting. If it stayed open and its library
/// continued, it would send heartbeats, and keep its partitions from the other members.
pub(crate) fn abandon(name: &str, consumer: impl Send + 'static) {
    tracing::warn!(
        client = name,
        "librdkafka has reported nothing for {SILENCE_MAX:?}; abandoned this consumer (possibly \
         librdkafka issue 5476)"
    );
    begin_closing(name, consumer);
}

/// Joins a client thread, or abandons it if it does not end in time: some calls have no timeout,
/// and block if the library has deadlocked.
pub(crate) fn join(thread: JoinHandle<()>) -> std::thread::Result<()> {
    let deadline = Instant::now() + JOIN_TIMEOUT;
    while !thread.is_finished() {
        if Instant::now() >= deadline {
            let client = thread.thread().name().unwrap_or_default();
            tracing::warn!(
                client,
                "this client did not end within {JOIN_TIMEOUT:?}; abandoned its thread"
            );
            return Ok(());
        }
        std::thread::park_timeout(Duration::from_millis(5));
    }
    thread.join()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_does_not_return_is_a_deadlock() {
        let mut watchdog = Watchdog::default();
        assert_eq!(watchdog.call(|| 7), Some(7));
        let (_held, lock) = channel::<()>();
        watchdog.silent_for = SILENCE_MAX;
        assert_eq!(watchdog.call(move || lock.recv()), None);
        assert!(watchdog.is_deadlocked());
    }

    #[test]
    fn only_time_in_polls_without_any_result_counts_as_silence() {
        let (mut watchdog, status) = (Watchdog::default(), LibraryStatus::new(""));
        let second = Duration::from_secs(1);
        let mut poll = |has_result: bool| {
            watchdog.after_poll(second, has_result, &status);
            watchdog.is_deadlocked()
        };
        for _ in 0..9 {
            assert!(!poll(false));
        }
        status.on_statistics(b"{}");
        assert!(!poll(false), "there were statistics");
        for _ in 0..9 {
            assert!(!poll(false));
        }
        assert!(!poll(true), "the poll had a result");
        for _ in 0..9 {
            assert!(!poll(false));
        }
        assert!(poll(false));
    }

    /// Regression test: a commit in a rebalance callback waited 14 s for a new coordinator.
    #[test]
    fn one_long_poll_is_no_deadlock() {
        let mut watchdog = Watchdog::default();
        watchdog.after_poll(2 * SILENCE_MAX, false, &LibraryStatus::new(""));
        assert!(!watchdog.is_deadlocked());
    }

    /// Regression test: it stayed in its group, which was then reported as stuck.
    #[test]
    fn an_abandoned_consumer_is_closed_if_its_library_continues() {
        struct Consumer {
            lock: Receiver<()>,
            closed: Sender<()>,
        }
        impl Drop for Consumer {
            fn drop(&mut self) {
                self.lock.recv().unwrap();
                self.closed.send(()).unwrap();
            }
        }
        let ((unlock, lock), (closed, done)) = (channel(), channel());
        abandon("m1", Consumer { lock, closed });
        unlock.send(()).unwrap();
        done.recv_timeout(CLOSE_TIMEOUT).unwrap();
    }

    #[test]
    fn the_first_statistics_of_a_recreated_topic_reveal_old_leader_epochs() {
        let status = LibraryStatus::new("");
        let has_old_epochs = |epoch: i32| {
            let partitions =
                format!(r#"{{"0":{{"leader_epoch":{epoch}}},"-1":{{"leader_epoch":-1}}}}"#);
            let statistics = format!(r#"{{"topics":{{"queue":{{"partitions":{partitions}}}}}}}"#);
            status.on_statistics(statistics.as_bytes());
            status.has_old_epochs()
        };
        status.on_topic_recreated();
        assert!(!has_old_epochs(0));
        assert!(!has_old_epochs(1), "an election in the new topic");
        status.on_topic_recreated();
        assert!(has_old_epochs(1));
    }

    #[test]
    fn statistics_reveal_a_library_without_brokers() {
        let has_none = |statistics: &str| {
            let status = LibraryStatus::new("");
            status.on_statistics(statistics.as_bytes());
            status.has_no_brokers.into_inner()
        };
        let broker =
            |source| format!(r#"{{"brokers":{{"a":{{"nodeid":-1,"source":"{source}"}}}}}}"#);
        assert!(
            has_none(r#"{"brokers":{}}"#)
                && has_none(&broker("internal"))
                && has_none(&broker("logical"))
        );
        assert!(!has_none(&broker("configured")) && !has_none(&broker("learned")));
    }
}
