//! A producer that measures what its settings cost: the latency at a fixed rate.
//!
//! It keeps no history and its records are not checked, so that the harness limits the throughput
//! as little as possible.

mod driver;

use crate::connection::{Connected, Connection};
use generator::sizes::Sizes;
use generator::stamp::Filler;
use model::history::{RecordId, Session};
use rdkafka::client::ClientContext;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer, ProducerContext};
use running_time::Instant;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

/// How often delivery reports are polled, and so the error of a latency.
const POLL_INTERVAL: Duration = Duration::from_micros(200);
/// A producer that is behind its schedule polls after so many sends.
const SENDS_PER_POLL: u64 = 64;
/// The default of Java's `buffer.memory`. A larger queue would drain slowly after an overload.
const QUEUE_KIB: &str = "32768";
/// A send that takes longer has failed.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The topic, the records and the producer's properties of a measurement.
pub struct Meter {
    pub connection: Connection,
    /// Of librdkafka.
    pub properties: BTreeMap<String, String>,
    pub topic: String,
    pub partitions: u32,
    pub record_bytes: Sizes,
    pub filler: Filler,
    /// A compacted topic requires keys.
    pub has_keys: bool,
}

/// The result of a load at one rate.
pub struct Load {
    /// From when each send was due until its delivery report. Sorted, and not empty.
    pub latencies: Vec<Duration>,
    /// The part of the time in which the sending thread did not wait, from 0 to 1.
    pub busy_share: f64,
}

struct Reports {
    began: Instant,
    /// The time for which the sending thread has waited.
    idle_us: AtomicU64,
    latencies: Mutex<Vec<Duration>>,
    error: OnceLock<KafkaError>,
}

impl ClientContext for Reports {
    fn error(&self, error: KafkaError, reason: &str) {
        tracing::debug!(%error, "{reason}");
    }
}

impl ProducerContext for Reports {
    /// When the send was due, in microseconds since `began`.
    type DeliveryOpaque = usize;

    fn delivery(&self, report: &DeliveryResult<'_>, due_us: usize) {
        if let Err((error, _)) = report {
            self.error.get_or_init(|| error.clone());
        }
        let latency = self.began.elapsed().saturating_sub(Duration::from_micros(due_us as u64));
        self.latencies.lock().expect("no holder of this lock panics").push(latency);
    }
}

type Client = Connected<BaseProducer<Reports>>;

impl Meter {
    /// Sends records on an open-loop schedule. Those that it could not send within `length` are
    /// left out. Calls `begun` once it is connected.
    ///
    /// # Errors
    /// librdkafka refuses the properties, or a send fails.
    pub fn load(
        &self,
        per_second: u64,
        length: Duration,
        begun: impl FnOnce(),
    ) -> Result<Load, KafkaError> {
        let client = self.connect()?;
        let Reports { began, latencies, idle_us, .. } = client.context().as_ref();
        let take =
            || std::mem::take(&mut *latencies.lock().expect("no holder of this lock panics"));
        take();
        idle_us.store(0, Ordering::Relaxed);
        begun();
        let first = began.elapsed();
        let schedule = (0..)
            .map(|number| (number, Duration::from_secs_f64(number as f64 / per_second as f64)));
        for (number, after) in schedule.take_while(|(_, after)| *after < length) {
            while began.elapsed() < first + after {
                wait(&client)?;
            }
            self.send(&client, number, first + after)?;
            if number % SENDS_PER_POLL == 0 {
                client.poll(Duration::ZERO);
                if began.elapsed() >= first + length {
                    break;
                }
            }
        }
        let idle = Duration::from_micros(idle_us.load(Ordering::Relaxed));
        let busy_share = 1.0 - idle.div_duration_f64(length).min(1.0);
        drain(&client)?;
        let mut latencies = take();
        latencies.sort_unstable();
        Ok(Load { latencies, busy_share })
    }

    /// Returns a client that has sent a record to each partition, and so has its connections and
    /// its producer id.
    fn connect(&self) -> Result<Client, KafkaError> {
        let mut properties = self.properties.clone();
        let timeout_ms = TIMEOUT.as_millis().to_string();
        let own = [("statistics.interval.ms", "0"), ("message.timeout.ms", &timeout_ms)];
        properties.extend(own.map(|(name, value)| (name.to_string(), value.to_string())));
        properties.entry("queue.buffering.max.kbytes".into()).or_insert(QUEUE_KIB.into());
        let reports = Reports {
            began: Instant::now(),
            idle_us: AtomicU64::new(0),
            latencies: Mutex::default(),
            error: OnceLock::new(),
        };
        let client = self.connection.producer(&properties, reports)?;
        (0..self.partitions)
            .try_for_each(|number| self.send(&client, number.into(), Duration::ZERO))?;
        drain(&client).map(|()| client)
    }

    fn value(&self, number: u64) -> &[u8] {
        let bytes =
            self.record_bytes.for_record(RecordId { session: Session(0), sequence: number });
        self.filler.window(number, bytes)
    }

    fn send(&self, client: &Client, number: u64, due: Duration) -> Result<(), KafkaError> {
        let key = number.to_be_bytes();
        let mut record = BaseRecord::with_opaque_to(&self.topic, due.as_micros() as usize)
            .partition((number % u64::from(self.partitions)) as i32)
            .payload(self.value(number));
        record.key = self.has_keys.then_some(&key[..]);
        loop {
            match client.send(record) {
                Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), refused)) => {
                    record = refused
                }
                result => return result.map_err(|(error, _)| error),
            }
            wait(client)?;
        }
    }
}

/// Handles one event of the library, or pauses if there is none. A failed send ends the
/// measurement.
fn wait(client: &Client) -> Result<(), KafkaError> {
    let open = client.in_flight_count();
    client.poll(Duration::ZERO);
    if client.in_flight_count() >= open {
        let paused = Instant::now();
        std::thread::park_timeout(POLL_INTERVAL);
        client.context().idle_us.fetch_add(paused.elapsed().as_micros() as u64, Ordering::Relaxed);
    }
    client.context().error.get().cloned().map_or(Ok(()), Err)
}

fn drain(client: &Client) -> Result<(), KafkaError> {
    while client.in_flight_count() > 0 {
        wait(client)?;
    }
    client.context().error.get().cloned().map_or(Ok(()), Err)
}
