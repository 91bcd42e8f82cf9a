//! A consumer of librdkafka that returns whole records of any topics, and records nothing.
//!
//! It has the protections of the other consumers against failures of the library: after a deadlock
//! it [is dead](RawConsumer::is_dead), and dropping it never waits for a broker.

use crate::ClientError;
use crate::connection::{Connected, Connection};
use crate::headers::Header;
use crate::librdkafka::commit::{commit_within, time_limit};
use crate::librdkafka::offset_fetch;
use crate::librdkafka::watchdog::{self, LibraryStatus, Watchdog};
use crate::reader::librdkafka::{log_library_error, log_library_message};
use rdkafka::client::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::message::{BorrowedMessage, Headers, Message, Timestamp};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use running_time::Instant;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const POLL_RECORDS_MAX: usize = 2_000;
const NAME: &str = "raw consumer";

/// By topic and partition.
pub type Offsets<O = i64> = BTreeMap<(String, u32), O>;

/// A copy of a fetched record, with its position.
#[derive(Clone, Debug, Default)]
pub struct Record {
    pub topic: String,
    pub partition: u32,
    pub offset: i64,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<Header>,
    /// `None`: the broker has set the timestamp. -1: the record has none.
    pub create_time_ms: Option<i64>,
}

impl Record {
    fn from_message(message: &BorrowedMessage<'_>) -> Record {
        let headers = message.headers().into_iter().flat_map(|headers| headers.iter());
        Record {
            topic: message.topic().to_string(),
            partition: message.partition() as u32,
            offset: message.offset(),
            key: message.key().map(Vec::from),
            value: message.payload().map(Vec::from),
            headers: headers
                .map(|header| (header.key.to_string(), header.value.map(Vec::from)))
                .collect(),
            create_time_ms: match message.timestamp() {
                Timestamp::CreateTime(time) => Some(time),
                Timestamp::NotAvailable => Some(-1),
                Timestamp::LogAppendTime(_) => None,
            },
        }
    }
}

struct Context(LibraryStatus);

impl ClientContext for Context {
    fn stats_raw(&self, statistics: &[u8]) {
        self.0.on_statistics(statistics);
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        log_library_message(level, facility, message);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        log_library_error(&error, reason);
    }
}

impl ConsumerContext for Context {}

type Shared = Arc<Connected<BaseConsumer<Context>>>;

/// A consumer whose caller gets the records, instead of the history.
pub struct RawConsumer {
    /// `None` once it is closed.
    consumer: Option<Shared>,
    watchdog: Watchdog,
    commit_limit: Duration,
    last_error: Option<ClientError>,
}

impl RawConsumer {
    /// `properties`: those of a [`crate::profile`].
    ///
    /// # Errors
    /// librdkafka refuses the properties.
    pub fn open(
        connection: &Connection,
        properties: &BTreeMap<String, String>,
    ) -> Result<RawConsumer, ClientError> {
        let context = Context(LibraryStatus::new(&connection.bootstrap_servers));
        let consumer = Some(Arc::new(connection.consumer(properties, context)?));
        Ok(RawConsumer {
            consumer,
            watchdog: Watchdog::default(),
            commit_limit: time_limit(properties),
            last_error: None,
        })
    }

    fn shared(&self) -> Shared {
        self.consumer.clone().expect("only closing takes it")
    }

    /// Must be called only once (librdkafka issue 5573). `None`: from the start of the log.
    ///
    /// # Errors
    /// librdkafka refuses an offset or the assignment.
    pub fn assign(&self, from: &Offsets<Option<i64>>) -> Result<(), ClientError> {
        Ok(self.shared().assign(&list_of(from)?)?)
    }

    /// Joins its group.
    ///
    /// # Errors
    /// librdkafka refuses the subscription.
    pub fn subscribe(&self, topics: &[&str]) -> Result<(), ClientError> {
        Ok(self.shared().subscribe(topics)?)
    }

    /// The records that are available, after waiting for the first one.
    pub fn poll(&mut self, mut wait: Duration) -> Vec<Record> {
        let (consumer, began, mut records) = (self.shared(), Instant::now(), Vec::new());
        for _ in 0..POLL_RECORDS_MAX {
            match consumer.poll(std::mem::take(&mut wait)) {
                None => break,
                Some(Ok(message)) => records.push(Record::from_message(&message)),
                Some(Err(KafkaError::PartitionEOF(_))) => {}
                Some(Err(error)) => {
                    offset_fetch::rejoin_if_failed(&consumer, &error, &mut self.watchdog);
                    self.last_error = Some(error.into());
                }
            }
        }
        let Context(status) = &**consumer.context();
        self.watchdog.after_poll(began.elapsed(), !records.is_empty(), status);
        status.restore_brokers(consumer.client());
        records
    }

    /// The last error of a poll since the previous call. The library retries by itself.
    pub fn take_error(&mut self) -> Option<ClientError> {
        self.last_error.take()
    }

    /// The offset after the last record or transaction marker of each partition that had one.
    pub fn positions(&mut self) -> Offsets {
        let consumer = self.shared();
        let list = self.watchdog.call(move || consumer.position().ok()).flatten();
        let elements = list.iter().flat_map(TopicPartitionList::elements);
        let known = elements.filter_map(|element| match element.offset() {
            Offset::Offset(at) => {
                Some(((element.topic().to_string(), element.partition() as u32), at))
            }
            _ => None,
        });
        known.collect()
    }

    /// Waits for the coordinator's response, or for the timeouts of the library.
    ///
    /// # Errors
    /// The commit is refused, or gets no response in time. In that case it may still take effect.
    pub fn commit(&self, offsets: &Offsets) -> Result<(), ClientError> {
        Ok(commit_within(self.shared().client(), &list_of(offsets)?, self.commit_limit)?)
    }

    /// If so, it must be replaced.
    pub fn is_dead(&self) -> bool {
        self.watchdog.is_deadlocked()
    }

    /// Waits for a limited time until it has left its group and closed its connections.
    pub fn close(mut self) {
        if !self.is_dead() {
            watchdog::close(NAME, self.consumer.take());
        }
    }
}

impl Drop for RawConsumer {
    fn drop(&mut self) {
        match self.consumer.take() {
            Some(consumer) if self.is_dead() => watchdog::abandon(NAME, consumer),
            Some(consumer) => drop(std::thread::spawn(move || drop(consumer))),
            None => {}
        }
    }
}

fn list_of<O: Copy + Into<Option<i64>>>(offsets: &Offsets<O>) -> KafkaResult<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    for ((topic, partition), &offset) in offsets {
        let offset = offset.into().map_or(Offset::Beginning, Offset::Offset);
        list.add_partition_offset(topic, *partition as i32, offset)?;
    }
    Ok(list)
}
