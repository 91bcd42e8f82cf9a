//! A producer of librdkafka that sends one record at a time with any content, and records nothing.

use crate::ClientError;
use crate::connection::{Connected, Connection};
use crate::reader::librdkafka::{log_library_error, log_library_message};
use rdkafka::client::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{BaseProducer, BaseRecord, DeliveryResult, ProducerContext};
use running_time::Instant;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The result of the last send, until it is taken.
#[derive(Default)]
struct Context(Mutex<Option<Result<(), KafkaError>>>);

impl ClientContext for Context {
    fn stats_raw(&self, _: &[u8]) {}

    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        log_library_message(level, facility, message);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        log_library_error(&error, reason);
    }
}

impl ProducerContext for Context {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        let result = result.as_ref().map(drop).map_err(|(error, _)| error.clone());
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(result);
    }
}

/// A producer with at most one send in flight, which no history records.
pub struct RawProducer(Connected<BaseProducer<Context>>);

impl RawProducer {
    /// `properties`: those of a [`crate::profile`].
    ///
    /// # Errors
    /// librdkafka refuses the properties.
    pub fn open(
        connection: &Connection,
        properties: &BTreeMap<String, String>,
    ) -> Result<RawProducer, ClientError> {
        Ok(RawProducer(connection.producer(properties, Context::default())?))
    }

    /// Waits for the acknowledgement, and returns the producer for the next send. After an error
    /// the record may still be written, and its sequence number must not be used again.
    ///
    /// # Errors
    /// The send fails, or is not acknowledged within `limit`.
    pub fn send(
        self,
        (topic, partition): (&str, u32),
        key: &str,
        value: &str,
        limit: Duration,
    ) -> Result<RawProducer, ClientError> {
        use rdkafka::producer::Producer as _;
        let record = BaseRecord::to(topic).partition(partition as i32).key(key).payload(value);
        self.0.send(record).map_err(|(error, _)| error)?;
        let began = Instant::now();
        while began.elapsed() < limit {
            std::thread::park_timeout(POLL_INTERVAL.min(began.elapsed()));
            self.0.poll(Duration::ZERO);
            let result = self.0.context().0.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some(result) = result {
                return Ok(result.map(|()| self)?);
            }
        }
        Err(KafkaError::MessageProduction(RDKafkaErrorCode::MessageTimedOut).into())
    }
}
