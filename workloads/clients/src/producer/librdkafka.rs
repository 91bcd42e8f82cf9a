//! A producer of librdkafka. Its outcomes are recorded in its polls.

use super::{Membership, Producer, ScheduledRecord, SessionTask};
use crate::connection::Connected;
use crate::librdkafka::event_queue::EventQueue;
use crate::librdkafka::offset_list;
use crate::librdkafka::statistics::report_throttling;
use crate::librdkafka::watchdog::LibraryStatus;
use crate::{ClientError, History, headers, outcome};
use model::history::{Event, Outcome, RecordId, Session};
use model::settings::{Acks, ProducerSettings};
use rdkafka::client::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{
    BaseProducer, BaseRecord, DeliveryResult, Producer as _, ProducerContext, PurgeConfig,
};
use running_time::Instant;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// Timeout of one call about a transaction. Between calls, deadlines are checked.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// If a send is open, the crate's commit polls for this time, however early it is acknowledged.
const CRATE_POLL: Duration = Duration::from_millis(100);
/// Timeout for the metadata of a changed topic. Sends wait for it, too.
const METADATA_TIMEOUT: Duration = Duration::from_millis(200);
/// How long the delivery reports of purged sends may take. The purge itself queues them.
const PURGE_TIMEOUT: Duration = Duration::from_secs(2);
/// The error of a send that has no delivery report after a purge (`docs/reference/outcomes.md`).
const NO_REPORT: &str = "NoDeliveryReport";

/// Records delivery reports. librdkafka calls it from `poll`, on the producer's own thread.
struct Reports {
    session: Session,
    failed: AtomicBool,
    /// The library has removed a send from its queue.
    has_purged: AtomicBool,
    acks: Acks,
    retries: u32,
    status: LibraryStatus,
    history: Arc<dyn History>,
    /// The sequence numbers of the sends without an outcome.
    open: Mutex<BTreeSet<u64>>,
    /// Outcomes that a poll is about to record together. `None` in polls of the rdkafka crate
    /// itself, as during a commit.
    collected: Mutex<Option<Vec<Delivery>>>,
}

/// A send, its outcome and its error.
type Delivery = (RecordId, Outcome, Option<String>);

impl Reports {
    fn collected(&self) -> MutexGuard<'_, Option<Vec<Delivery>>> {
        self.collected.lock().expect("no holder of this lock panics")
    }

    fn open(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.open.lock().expect("no holder of this lock panics")
    }

    /// Records the open sends as indeterminate. Their later reports are ignored.
    fn give_up(&self) {
        let open = std::mem::take(&mut *self.open());
        if open.is_empty() {
            return;
        }
        let (session, sends) = (self.session, open.len());
        tracing::warn!(sends, "librdkafka did not report purged sends; their outcome is unknown");
        self.failed.store(true, Ordering::Relaxed);
        let outcome = outcome::indeterminate(self.acks);
        let delivery = |sequence| (RecordId { session, sequence }, outcome, Some(NO_REPORT.into()));
        self.record(open.into_iter().map(delivery));
    }

    fn record(&self, deliveries: impl IntoIterator<Item = Delivery>) {
        let sent = |(id, outcome, error)| Event::Sent { id, outcome, error };
        self.history.record_all(self.history.now(), &mut deliveries.into_iter().map(sent));
    }
}

impl ClientContext for Reports {
    fn stats_raw(&self, statistics: &[u8]) {
        self.status.on_statistics(statistics);
        report_throttling(statistics, crate::ClientKind::Producer, &*self.history);
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        tracing::debug!(?level, facility, session = self.session.0, "{message}");
    }

    fn error(&self, error: KafkaError, reason: &str) {
        tracing::debug!(session = self.session.0, %error, "{reason}");
    }
}

impl ProducerContext for Reports {
    type DeliveryOpaque = usize;

    fn delivery(&self, report: &DeliveryResult<'_>, sequence: usize) {
        let id = RecordId { session: self.session, sequence: sequence as u64 };
        if !self.open().remove(&id.sequence) {
            return;
        }
        let (outcome, error) = outcome::classify(report, self.acks, self.retries);
        if !outcome.is_success() {
            self.failed.store(true, Ordering::Relaxed);
        }
        if let Err((KafkaError::MessageProduction(RDKafkaErrorCode::PurgeQueue), _)) = report {
            self.has_purged.store(true, Ordering::Relaxed);
        }
        match &mut *self.collected() {
            Some(collected) => collected.push((id, outcome, error)),
            None => self.record([(id, outcome, error)]),
        }
    }
}

pub(super) struct LibrdkafkaProducer {
    /// Dropped before the producer.
    events: EventQueue,
    producer: Connected<BaseProducer<Reports>>,
    settings: ProducerSettings,
}

impl LibrdkafkaProducer {
    pub(super) fn open(task: &SessionTask, history: &Arc<dyn History>) -> Result<Self, KafkaError> {
        let session = task.sessions.open();
        let ProducerSettings { acks, retries, .. } = task.settings;
        let (failed, has_purged) = (AtomicBool::new(false), AtomicBool::new(false));
        let status = LibraryStatus::new(&task.connection.bootstrap_servers);
        let (history, open, collected) = (history.clone(), Mutex::default(), Mutex::default());
        let reports = Reports {
            session,
            failed,
            has_purged,
            acks,
            retries,
            status,
            history,
            open,
            collected,
        };
        let producer = task.connection.producer(&task.settings.properties, reports)?;
        #[allow(unsafe_code, reason = "the rdkafka crate does not expose the queue of a producer")]
        // SAFETY: the producer owns the handle, and is dropped after the queue.
        let events = unsafe { EventQueue::attach(producer.client().native_ptr()) };
        Ok(LibrdkafkaProducer { events, producer, settings: task.settings.clone() })
    }
}

impl Producer for LibrdkafkaProducer {
    fn session(&self) -> Session {
        self.producer.context().session
    }

    fn settings(&self) -> &ProducerSettings {
        &self.settings
    }

    fn send(
        &self,
        task: &SessionTask,
        sends: &[ScheduledRecord],
        timestamp_ms: i64,
        value: &mut Vec<u8>,
    ) {
        let (client, history) = (&self.producer, &self.producer.context().history);
        for ScheduledRecord { id, log, .. } in sends.iter().copied() {
            let key = task.write_record(id, log, timestamp_ms, value);
            let key = key.as_ref().map(|key| &key[..]);
            let mut record: BaseRecord<'_, [u8], [u8], usize> =
                BaseRecord::with_opaque_to(task.topic_of(log), id.sequence as usize)
                    .partition(log.partition as i32)
                    .timestamp(timestamp_ms)
                    .payload(value);
            record.key = key;
            record.headers = task.has_headers.then(|| headers::to_send(id));
            if let Err((error, _)) = client.send(record) {
                // The library refused the record, so there will be no delivery report.
                client.context().failed.store(true, Ordering::Relaxed);
                let error = Some(outcome::name(&error));
                history.record(history.now(), Event::Sent { id, outcome: Outcome::Fail, error });
                continue;
            }
            let is_new = client.context().open().insert(id.sequence);
            assert!(is_new, "a session sends each record once");
        }
    }

    fn poll(&self, wait: Duration) {
        let reports = self.producer.context();
        let mut deliveries = Vec::new();
        for _ in 0..self.events.wait(wait) {
            *reports.collected() = Some(deliveries);
            // Handles one event, which has the reports of one record batch.
            self.producer.poll(Duration::ZERO);
            deliveries = reports.collected().take().unwrap_or_default();
            reports.record(deliveries.drain(..));
        }
        reports.status.restore_brokers(self.producer.client());
    }

    fn flush(&self) {
        let _ = self.producer.flush(CALL_TIMEOUT);
    }

    fn open_sends(&self) -> u64 {
        self.producer.in_flight_count() as u64
    }

    fn has_failed_send(&self) -> &AtomicBool {
        &self.producer.context().failed
    }

    fn purge(&self) {
        self.producer.purge(PurgeConfig::default().queue().inflight());
        let began = Instant::now();
        while self.open_sends() > 0 && began.elapsed() < PURGE_TIMEOUT {
            self.poll(Duration::from_millis(20));
        }
        self.producer.context().give_up();
    }

    fn fatal_error(&self) -> Option<ClientError> {
        let (code, reason) = self.producer.client().fatal_error()?;
        Some(ClientError::fatal(&format!("{code:?}"), reason))
    }

    /// The metadata are requested once here; later the library refreshes them itself.
    fn on_topic_recreated(&self, topic: &str) {
        if let Err(error) = self.producer.client().fetch_metadata(Some(topic), METADATA_TIMEOUT) {
            tracing::debug!(%error, "cannot fetch the metadata of the re-created topic");
        }
        self.producer.context().status.on_topic_recreated();
    }

    fn has_deleted_topic(&self) -> bool {
        self.producer.context().status.has_old_epochs()
    }

    fn knows_partitions(&self, topic: &str, count: u32) -> bool {
        self.producer.client().fetch_metadata(Some(topic), METADATA_TIMEOUT).is_ok_and(|metadata| {
            let known = metadata.topics().iter().find(|known| known.name() == topic);
            known.is_some_and(|known| known.partitions().len() >= count as usize)
        })
    }

    fn init_transactions(&self) -> Result<(), ClientError> {
        Ok(self.producer.init_transactions(CALL_TIMEOUT)?)
    }

    fn begin_transaction(&self) -> Result<(), ClientError> {
        Ok(self.producer.begin_transaction()?)
    }

    fn send_offsets(
        &self,
        member: &Membership,
        topic: &str,
        next: &BTreeMap<u32, i64>,
    ) -> Result<(), ClientError> {
        // The member has received records, so the library knows its group metadata.
        let Membership::Librdkafka(Some(member)) = member else {
            return Err(KafkaError::Canceled.into());
        };
        let list = offset_list(topic, next)?;
        Ok(self.producer.send_offsets_to_transaction(&list, member, CALL_TIMEOUT)?)
    }

    fn commit_transaction(&self) -> Result<(), ClientError> {
        let began = Instant::now();
        while self.open_sends() > 0 && began.elapsed() < CRATE_POLL {
            self.poll(Duration::from_millis(1));
        }
        Ok(self.producer.commit_transaction(CALL_TIMEOUT)?)
    }

    fn abort_transaction(&self) -> Result<(), ClientError> {
        Ok(self.producer.abort_transaction(CALL_TIMEOUT)?)
    }

    /// An abort purges the queue and frees the sequence numbers of its sends, also of those that
    /// wait for a retry (`rd_kafka_toppar_purge_queues`; `docs/reference/outcomes.md`).
    fn may_reuse_sequences(&self) -> bool {
        self.producer.context().has_purged.load(Ordering::Relaxed)
    }
}
