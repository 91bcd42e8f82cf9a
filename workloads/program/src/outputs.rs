//! Reads the program's outputs: all the time, for its progress, and once more after it has stopped.
//!
//! Topics are read with `read_committed`, as a consumer of an exactly-once program must.

use crate::history::History;
use crate::ids::{Found, Ids};
use crate::{CLIENT_ID, keeper};
use admin::{Admin, log_bounds};
use anyhow::{Result, bail};
use clients::connection::Connection;
use clients::profile::{self, Profile};
use clients::raw_consumer::{Offsets, RawConsumer, Record};
use model::settings::Isolation;
use program_checker::history::{Event, FoundCopy, Position};
use running_time::background::Background;
use running_time::{Instant, wait_for};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const POLL_TIMEOUT: Duration = Duration::from_millis(50);
/// The pause between two runs of the command that lists a sink, and the time limit of each.
const LIST_PAUSE: Duration = Duration::from_millis(500);
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub struct Readers {
    pub history: Arc<History>,
    pub ids: Ids,
    pub connection: Connection,
    pub partitions: u32,
}

/// The command that lists a sink.
#[derive(Clone)]
pub struct Sink {
    pub output: usize,
    pub script: String,
    pub environment: Vec<(&'static str, String)>,
}

impl Readers {
    pub fn follow_topic(&self, output: usize, topic: &str) -> Result<Background> {
        let readers = self.clone();
        let mut next = self.beginning(topic);
        let mut consumer = self.consumer(&next)?;
        Ok(Background::spawn("program-output", move |stop| {
            while !stop.is_set() {
                let mut records = Vec::new();
                for record in consumer.poll(POLL_TIMEOUT) {
                    let found = readers.ids_in(&record);
                    if found.is_empty() {
                        readers.unidentified(output, record.value.as_deref().unwrap_or_default());
                    }
                    records.extend(found.iter().map(|found| found.record));
                    next.insert((record.topic, record.partition), Some(record.offset + 1));
                }
                readers.arrived(output, records);
                if consumer.is_dead()
                    && let Ok(replacement) = readers.consumer(&next)
                {
                    consumer = replacement;
                }
            }
        }))
    }

    pub fn follow_sink(&self, sink: Sink) -> Background {
        let (readers, mut known) = (self.clone(), BTreeMap::<u32, usize>::new());
        Background::repeat("program-sink", LIST_PAUSE, move || {
            let Ok(listed) = readers.list(&sink) else { return };
            let (mut copies, mut records) = (BTreeMap::<u32, usize>::new(), Vec::new());
            for FoundCopy { record, .. } in listed {
                let (count, known) =
                    (copies.entry(record).or_default(), known.entry(record).or_default());
                *count += 1;
                if *count > *known {
                    *known = *count;
                    records.push(record);
                }
            }
            readers.arrived(sink.output, records);
        })
    }

    /// The final read of a sink.
    pub fn read_sink(&self, sink: &Sink) {
        let listed = wait_for("the sink is listed", LIST_TIMEOUT, &|| false, || self.list(sink));
        if let Ok(records) = listed {
            self.history.record(Event::Read { output: Some(sink.output), records });
            self.history.record(Event::ReadToEnd { output: Some(sink.output) });
        }
    }

    /// The final read of a topic. `output`: `None` for the input.
    pub fn read_topic(
        &self,
        output: Option<usize>,
        topic: &str,
        admin: &mut Admin,
        limit: Duration,
    ) {
        match (self.read_to_end(output, topic, admin, limit), output) {
            (Ok(()), _) => self.history.record(Event::ReadToEnd { output }),
            (Err(error), Some(output)) => self.unreadable(output, format!("{error:#}")),
            (Err(_), None) => {}
        }
    }

    fn read_to_end(
        &self,
        output: Option<usize>,
        topic: &str,
        admin: &mut Admin,
        limit: Duration,
    ) -> Result<()> {
        let mut unread = BTreeMap::new();
        wait_for("the ends of its logs are known", limit, &|| false, || {
            log_bounds::determine(admin, topic, self.partitions, &mut unread)
        })?;
        if unread.values().any(|log| log.start > 0) {
            bail!("its first records were deleted");
        }
        unread.retain(|_, log| log.end > 0);
        let (mut consumer, mut read_at) = (self.consumer(&self.beginning(topic))?, Instant::now());
        while !unread.is_empty() {
            let mut records = Vec::new();
            for record in consumer.poll(POLL_TIMEOUT) {
                records.extend(copies(self.ids_in(&record), record.partition, record.offset));
                read_at = Instant::now();
            }
            if !records.is_empty() {
                self.history.record(Event::Read { output, records });
            }
            let positions = consumer.positions();
            unread.retain(|at, log| positions.get(&(topic.to_string(), *at)) < Some(&log.end));
            if read_at.elapsed() >= limit {
                let error = consumer.take_error().map(|error| error.to_string());
                bail!(error.unwrap_or_else(|| "a transaction in it may still be open".into()));
            }
        }
        consumer.close();
        Ok(())
    }

    /// Each id in the sink, with its line.
    fn list(&self, sink: &Sink) -> Result<Vec<FoundCopy>, String> {
        let printed = keeper::output_of(&sink.script, &sink.environment, LIST_TIMEOUT)
            .inspect_err(|error| self.unreadable(sink.output, error.clone()))?;
        let mut records = Vec::new();
        for (offset, line) in (0..).zip(printed.split(|byte| *byte == b'\n')) {
            records.extend(copies(self.ids.find([line]), 0, offset));
        }
        Ok(records)
    }

    fn beginning(&self, topic: &str) -> Offsets<Option<i64>> {
        (0..self.partitions).map(|partition| ((topic.to_string(), partition), None)).collect()
    }

    fn consumer(&self, from: &Offsets<Option<i64>>) -> Result<RawConsumer> {
        // After an unclean election it must go on. Only the final reads decide what is there.
        let chosen = BTreeMap::from([("auto.offset.reset".to_string(), "earliest".to_string())]);
        let settings = profile::reader(Profile::Fast, CLIENT_ID, Isolation::ReadCommitted, &chosen);
        let consumer = RawConsumer::open(&self.connection, &settings.properties)?;
        consumer.assign(from)?;
        Ok(consumer)
    }

    /// The value is first: the key or a header of a batch may have any of its ids.
    fn ids_in(&self, record: &Record) -> Vec<Found> {
        let headers = record.headers.iter().filter_map(|(_, value)| value.as_deref());
        self.ids
            .find(record.value.as_deref().into_iter().chain(record.key.as_deref()).chain(headers))
    }

    fn arrived(&self, output: usize, records: Vec<u32>) {
        if !records.is_empty() {
            self.history.record(Event::Arrived { output, records });
        }
    }

    fn unidentified(&self, output: usize, value: &[u8]) {
        if !self.history.ask(|observed| observed.unidentified.contains_key(&output)) {
            let text = format!("{:.200}", secrets::mask_foreign(&String::from_utf8_lossy(value)));
            self.history.record(Event::Unidentified { output, text });
        }
    }

    fn unreadable(&self, output: usize, error: String) {
        self.history.record(Event::Unreadable { output, error });
    }
}

/// Of one record or line.
fn copies(found: Vec<Found>, partition: u32, offset: i64) -> impl Iterator<Item = FoundCopy> {
    (0..).zip(found).map(move |(index, Found { record, times })| FoundCopy {
        record,
        position: Position { partition, offset, index },
        times,
    })
}
