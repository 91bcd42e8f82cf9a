//! The member of the drill's consumer group on one cluster.
//!
//! Guarantees: it commits only what it has recorded as processed. It is the only member, so no
//! rebalance between members adds to the records that a failover makes the group read again.

use crate::catalogue::Reads;
use crate::sites::Sites;
use clients::raw_consumer::RawConsumer;
use clients::{ClientError, profile};
use mirror_checker::history::{Event, LogRef, Site};
use model::settings::{Commits, GroupSettings, Isolation};
use running_time::Instant;
use running_time::background::{Background, Stop};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// Records of this time become one event.
const BETWEEN_POLLS: Duration = Duration::from_millis(20);
const COMMIT_INTERVAL: Duration = Duration::from_millis(500);
/// For the last commit, and for leaving the group.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Dropping it ends it without a last commit.
pub struct Member {
    signals: Arc<Signals>,
    thread: Background,
}

#[derive(Default)]
struct Signals {
    has_committed: AtomicBool,
    is_closing: AtomicBool,
}

impl Member {
    /// Without a committed offset, it begins at the start of a log.
    pub fn start(sites: &Arc<Sites>, site: Site, group: &str, topics: Vec<String>) -> Member {
        let signals = Arc::new(Signals::default());
        let mut worker = Worker {
            sites: sites.clone(),
            site,
            group: group.to_string(),
            topics,
            signals: signals.clone(),
            uncommitted: BTreeMap::new(),
        };
        let thread = Background::spawn("drill consumer", move |stop| {
            if let Err(error) = worker.run(stop) {
                worker.sites.recorder.fail(format!("cannot start a consumer on {site}: {error}"));
            }
        });
        Member { signals, thread }
    }

    /// Whether it has processed records and committed them.
    pub fn has_committed(&self) -> bool {
        self.signals.has_committed.load(Ordering::Relaxed)
    }

    /// Commits, and leaves the group.
    pub fn close(self, stop: &Stop) {
        self.signals.is_closing.store(true, Ordering::Relaxed);
        stop.wait_until(CLOSE_TIMEOUT, || self.thread.has_ended());
    }
}

struct Worker {
    sites: Arc<Sites>,
    site: Site,
    group: String,
    topics: Vec<String>,
    signals: Arc<Signals>,
    uncommitted: BTreeMap<LogRef, i64>,
}

impl Worker {
    fn run(&mut self, stop: &Stop) -> Result<(), ClientError> {
        let (mut consumer, mut committed_at) = (self.open()?, Instant::now());
        while !self.signals.is_closing.load(Ordering::Relaxed) {
            let mut reads = Reads::new();
            for record in consumer.poll(POLL_TIMEOUT) {
                self.sites.catalogue.classify(self.site, &record, &mut reads);
            }
            if stop.is_set() {
                return Ok(());
            }
            for (log, records) in reads {
                self.uncommitted.extend(records.last().map(|(offset, _)| (log, offset + 1)));
                self.sites.record(Event::Processed { log, records });
            }
            if consumer.is_dead() {
                consumer = self.open()?;
            } else if committed_at.elapsed() >= COMMIT_INTERVAL {
                self.commit(&consumer);
                committed_at = Instant::now();
            }
            std::thread::park_timeout(BETWEEN_POLLS);
        }
        self.commit(&consumer);
        consumer.close();
        Ok(())
    }

    fn open(&self) -> Result<RawConsumer, ClientError> {
        let context = &self.sites.get(self.site).context;
        let group = GroupSettings { name: self.group.clone(), commits: Commits::After };
        let settings = profile::member(
            context.settings.profile,
            "drill-consumer",
            Isolation::ReadCommitted,
            (group, context.settings.group_protocol),
            &BTreeMap::new(),
        );
        let consumer = RawConsumer::open(&context.connection, &settings.properties)?;
        consumer.subscribe(&Vec::from_iter(self.topics.iter().map(String::as_str)))?;
        Ok(consumer)
    }

    /// The next commit repeats one that has failed.
    fn commit(&mut self, consumer: &RawConsumer) {
        let offsets = Vec::from_iter(self.uncommitted.clone());
        let send = |offsets: &_| consumer.commit(offsets);
        if !offsets.is_empty() && self.sites.commit(&self.group, offsets, send).is_ok() {
            self.uncommitted.clear();
            self.signals.has_committed.store(true, Ordering::Relaxed);
        }
    }
}
