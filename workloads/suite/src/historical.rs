//! Readers that start at old offsets, each time with another fetch size and length. They run beside
//! any workload whose topic has tiered storage.

use crate::{Context, CreatedTopic};
use clients::ClientError;
use clients::reader::historical;
use model::history::LogRef;
use model::random::Random;
use model::settings::Isolation;
use running_time::Instant;
use std::time::Duration;

/// From less than one batch, which a broker must return nevertheless, to several segments.
const FETCH_BYTES: [u32; 5] = [1, 10_000, 100_000, 1 << 20, 8 << 20];
/// The number of offsets of a read. The long ones cross segments, and into the local tier.
const LENGTHS: [i64; 3] = [20, 400, 3_000];
/// A read that takes longer is given up: the store may be unavailable.
const READ_MAX: Duration = Duration::from_secs(3);

/// Makes reads at old offsets, each with a new consumer and a drawn fetch size and length.
pub struct HistoricalReader {
    name: String,
    context: Context,
    random: Random,
}

impl HistoricalReader {
    /// The run's seed and `name` determine its draws.
    pub fn new(name: &str, context: &Context, isolation: Isolation) -> HistoricalReader {
        let mut context = context.clone();
        context.settings.isolation = isolation;
        let random = Random::new(context.seed, &format!("historical/{name}"));
        HistoricalReader { name: name.to_owned(), context, random }
    }

    /// Reads a log of this topic from an offset, at most for as long as `goes_on` is true.
    ///
    /// # Errors
    /// The consumer cannot be opened.
    pub fn read(
        &mut self,
        topic: &CreatedTopic,
        log: LogRef,
        from: i64,
        goes_on: impl Fn() -> bool,
    ) -> Result<(), ClientError> {
        let mut task = self.context.reader_of(&self.name, log.topic, topic);
        let properties = [
            ("fetch.message.max.bytes", self.one_of(&FETCH_BYTES)),
            // The library would otherwise fetch the whole log for a short read.
            ("queued.min.messages", 100),
            // Before Kafka 3.8, this is also the timeout of a remote read (KIP-1018).
            ("fetch.wait.max.ms", 500),
            ("fetch.error.backoff.ms", 500),
        ];
        task.settings.properties.extend(properties.map(|(key, to)| (key.into(), to.to_string())));
        let offsets = from..from.saturating_add(self.one_of(&LENGTHS));
        let began = Instant::now();
        historical::read(task, log.partition, offsets, self.context.history.clone(), || {
            began.elapsed() < READ_MAX && goes_on()
        })
    }

    fn one_of<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.random.below(values.len() as u64) as usize]
    }
}
