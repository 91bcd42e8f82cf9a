//! Measures the latency of a library through its driver, and so with the way there and back.

use super::{Meter, TIMEOUT};
use crate::driver::protocol::{Bytes, OutcomeClass, Request, SendOutcome, SentRecord, printable};
use crate::driver::{Driver, Instance};
use anyhow::{Context, Result, bail};
use model::settings::ProducerSettings;
use running_time::{Instant, wall_ms};
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

struct Measurement<'a> {
    meter: &'a Meter,
    instance: Instance,
    outcomes: Receiver<(Instant, Vec<SendOutcome>)>,
    next_id: u64,
}

impl Meter {
    /// The latencies of a load like that of [`Meter::load`].
    ///
    /// # Errors
    /// The driver fails or refuses the settings, or a send is not acknowledged in time.
    pub fn latencies_through(
        &self,
        driver: &Driver,
        settings: &ProducerSettings,
        per_second: u64,
        length: Duration,
    ) -> Result<Vec<Duration>> {
        let (sender, outcomes) = channel();
        let forward = move |all| {
            // A measurement that has failed needs no further outcomes.
            let _ = sender.send((Instant::now(), all));
            Ok(())
        };
        let (instance, _) = driver.open_producer(settings, Box::new(forward))?;
        let mut measurement = Measurement { meter: self, instance, outcomes, next_id: 0 };
        // For the connections and the producer id.
        measurement.run((0..self.partitions).map(|_| Duration::ZERO))?;
        let schedule =
            (0u64..).map(|number| Duration::from_secs_f64(number as f64 / per_second as f64));
        measurement.run(schedule.take_while(|after| *after < length))
    }
}

impl Measurement<'_> {
    /// Sends a record after each of these times, and returns the latencies, sorted.
    fn run(&mut self, schedule: impl Iterator<Item = Duration>) -> Result<Vec<Duration>> {
        let (began, mut open, mut latencies) = (Instant::now(), BTreeMap::new(), Vec::new());
        for after in schedule {
            while let Some(left) = after.checked_sub(began.elapsed()) {
                std::thread::park_timeout(left);
            }
            open.insert(self.send(), began + after);
        }
        while !open.is_empty() {
            self.instance.fatal_error().map_or(Ok(()), Err)?;
            let (at, outcomes) =
                self.outcomes.recv_timeout(TIMEOUT).context("it has no outcome")?;
            for SendOutcome { id, outcome, error, .. } in outcomes {
                if !matches!(outcome, OutcomeClass::Ok) {
                    bail!("{}", printable(&error.unwrap_or_default()));
                }
                latencies.extend(open.remove(&id).map(|due| at.saturating_duration_since(due)));
            }
        }
        latencies.sort_unstable();
        Ok(latencies)
    }

    fn send(&mut self) -> u64 {
        let (meter, id) = (self.meter, self.next_id);
        self.next_id += 1;
        let record = SentRecord {
            id,
            topic: &meter.topic,
            partition: (id % u64::from(meter.partitions)) as u32,
            timestamp_ms: wall_ms(),
            key: meter.has_keys.then(|| Bytes(id.to_be_bytes().to_vec())),
            value: Bytes(meter.value(id).to_vec()),
        };
        self.instance.send(&Request::Send { records: vec![record] });
        id
    }
}
