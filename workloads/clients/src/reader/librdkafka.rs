//! A reader of librdkafka, and the polls of all its consumers.

use super::follower_reads::FollowerReads;
use super::{Assignment, BATCH_RECORDS_MAX, Batch, Reader, ReaderTask};
use crate::connection::Connected;
use crate::librdkafka::statistics::report_throttling;
use crate::librdkafka::watchdog::{self, LibraryStatus, Watchdog};
use crate::librdkafka::{offset_fetch, offset_list};
use crate::{ClientError, History};
use model::history::{PassKind, Seen};
use rdkafka::client::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::message::{Message, Timestamp};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use running_time::Instant;
use std::sync::Arc;
use std::time::Duration;

/// Timeout for the offsets of a log whose reader is out of range.
const WATERMARKS_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for the metadata before a short pass, which also works without them.
const LEADERS_TIMEOUT: Duration = Duration::from_millis(500);

struct ReaderContext {
    history: Arc<dyn History>,
    status: LibraryStatus,
    follower_reads: FollowerReads,
}

impl ClientContext for ReaderContext {
    fn stats_raw(&self, statistics: &[u8]) {
        self.status.on_statistics(statistics);
        report_throttling(statistics, crate::ClientKind::Consumer, &*self.history);
        self.follower_reads.on_statistics(statistics);
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        log_library_message(level, facility, message);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        log_library_error(&error, reason);
    }
}

pub(crate) fn log_library_message(level: RDKafkaLogLevel, facility: &str, message: &str) {
    tracing::debug!(?level, facility, "{message}");
}

pub(crate) fn log_library_error(error: &KafkaError, reason: &str) {
    tracing::debug!(%error, "{reason}");
}

impl ConsumerContext for ReaderContext {}

impl Batch {
    /// Polls until no records are available, or there are `records_max`.
    pub(crate) fn poll<C: ConsumerContext + 'static>(
        consumer: &Arc<Connected<BaseConsumer<C>>>,
        task: &ReaderTask,
        wait: Duration,
        records_max: usize,
        watchdog: &mut Watchdog,
        status: &LibraryStatus,
    ) -> Batch {
        let began = Instant::now();
        let mut batch = Batch::default();
        let mut timeout = wait;
        let mut count = 0;
        while count < records_max {
            match consumer.poll(timeout) {
                None => break,
                Some(Ok(message)) => {
                    let Some(partition) = task.number_of(message.topic(), message.partition())
                    else {
                        continue;
                    };
                    let seen = task.seen(&message, partition);
                    batch.records.entry(partition).or_default().push((message.offset(), seen));
                    count += 1;
                }
                Some(Err(KafkaError::PartitionEOF(partition))) => {
                    batch.ends.push((partition as u32, None))
                }
                Some(Err(error)) => {
                    offset_fetch::rejoin_if_failed(consumer, &error, watchdog);
                    batch.errors.push(error.into());
                    break;
                }
            }
            timeout = Duration::ZERO;
        }
        let has_result = count + batch.ends.len() + batch.errors.len() > 0;
        watchdog.after_poll(began.elapsed(), has_result, status);
        status.restore_brokers(consumer.client());
        batch
    }
}

impl ReaderTask {
    pub(crate) fn consumer<C: ConsumerContext>(
        &self,
        context: C,
    ) -> Result<Connected<BaseConsumer<C>>, KafkaError> {
        self.connection.consumer(&self.settings.properties, context)
    }

    fn seen(&self, message: &impl Message, partition: u32) -> Seen {
        let create_time = match message.timestamp() {
            Timestamp::CreateTime(time) => Some(time),
            _ => None,
        };
        self.identify(partition, message.key(), message.payload(), create_time)
    }
}

/// Shared with the thread of [`Watchdog::call`].
type ReaderConsumer = Arc<Connected<BaseConsumer<ReaderContext>>>;

/// Closes a consumer when it is dropped. The rdkafka crate does so too, but notices the end only
/// after a poll of 100 ms.
struct Closing(ReaderConsumer);

impl Drop for Closing {
    fn drop(&mut self) {
        let mut wait = Duration::from_millis(1);
        let is_closing = self.0.close_queue().is_ok();
        while is_closing && !self.0.closed() {
            self.0.poll(wait);
            wait = (2 * wait).min(Duration::from_millis(100));
        }
    }
}

pub(super) struct LibrdkafkaReader {
    consumer: ReaderConsumer,
    watchdog: Watchdog,
}

impl LibrdkafkaReader {
    pub(super) fn create(task: &ReaderTask, history: &Arc<dyn History>) -> KafkaResult<Self> {
        let context = ReaderContext {
            history: history.clone(),
            status: LibraryStatus::new(&task.connection.bootstrap_servers),
            follower_reads: FollowerReads::for_task(task),
        };
        let consumer = Arc::new(task.consumer(context)?);
        Ok(LibrdkafkaReader { consumer, watchdog: Watchdog::default() })
    }

    /// Must be called only once (see `Pass::reassign`).
    pub(super) fn assign(&self, topic: &str, from: &Assignment, kind: PassKind) -> KafkaResult<()> {
        if kind != PassKind::Live {
            // If the library does not know a partition's leader when it is assigned, it asks for
            // its first offset only after 500 ms.
            let _ = self.consumer.fetch_metadata(Some(topic), LEADERS_TIMEOUT);
        }
        self.consumer.assign(&offset_list(topic, from)?)
    }

    /// The library's position. Unlike the last record, it counts skipped offsets (control records,
    /// compacted records).
    #[allow(
        unsafe_code,
        reason = "the rdkafka crate first waits for the library's main thread to copy the whole \
                  assignment"
    )]
    fn position(consumer: &ReaderConsumer, topic: &str, partition: u32) -> Option<i64> {
        let mut list = TopicPartitionList::with_capacity(1);
        list.add_partition(topic, partition as i32);
        // SAFETY: both pointers are valid, and nothing else uses the list. An unknown position
        // stays invalid.
        unsafe { rdkafka_sys::rd_kafka_position(consumer.client().native_ptr(), list.ptr()) };
        match list.elements().first()?.offset() {
            Offset::Offset(offset) => Some(offset),
            _ => None,
        }
    }
}

impl Reader for LibrdkafkaReader {
    fn poll(&mut self, task: &ReaderTask, wait: Duration) -> Batch {
        let LibrdkafkaReader { consumer, watchdog } = self;
        let status = &consumer.context().status;
        let mut batch = Batch::poll(consumer, task, wait, BATCH_RECORDS_MAX, watchdog, status);
        if !batch.ends.is_empty() {
            let (consumer, topic, ends) = (consumer.clone(), task.topic.clone(), batch.ends);
            let locate = move |(end, _)| (end, Self::position(&consumer, &topic, end));
            let ask = move || Vec::from_iter(ends.into_iter().map(locate));
            batch.ends = watchdog.call(ask).unwrap_or_default();
        }
        batch
    }

    fn watermarks(&mut self, task: &ReaderTask, partition: u32) -> Result<(i64, i64), ClientError> {
        Ok(self.consumer.fetch_watermarks(&task.topic, partition as i32, WATERMARKS_TIMEOUT)?)
    }

    fn is_dead(&self) -> bool {
        self.watchdog.is_deadlocked()
    }

    fn close(self: Box<Self>, name: &str) {
        match self.is_dead() {
            true => watchdog::abandon(name, self.consumer),
            false => watchdog::close(name, Closing(self.consumer)),
        }
    }
}
