//! A reader in a driver's process, and the polls of all consumers there.

use super::librdkafka::LibrdkafkaReader;
use super::{Assignment, BATCH_RECORDS_MAX, Batch, Reader, ReaderTask};
use crate::driver::protocol::{Position, Reply, Request, printable};
use crate::driver::{Driver, Instance};
use crate::error::Class;
use crate::{ClientError, History};
use model::settings::ConsumerSettings;
use std::sync::Arc;
use std::time::Duration;

/// No log has such offsets, and sums of them could overflow.
const OFFSET_MAX: i64 = 1 << 60;

pub(super) struct DriverReader {
    instance: Instance,
    history: Arc<dyn History>,
    /// The library may have reset a position, so it is not polled again.
    is_out_of_range: bool,
    /// Only asks for the offsets of logs, so that drivers need no request for them.
    watermarks: Option<LibrdkafkaReader>,
}

impl DriverReader {
    pub(super) fn open(
        driver: &Driver,
        task: &ReaderTask,
        assignment: &Assignment,
        history: &Arc<dyn History>,
    ) -> Result<(DriverReader, ConsumerSettings), ClientError> {
        let (instance, settings) =
            driver.open_reader(&task.settings, Position::list(&task.topic, assignment))?;
        let history = history.clone();
        Ok((DriverReader { instance, history, is_out_of_range: false, watermarks: None }, settings))
    }
}

impl Reader for DriverReader {
    fn poll(&mut self, task: &ReaderTask, wait: Duration) -> Batch {
        if self.is_out_of_range || self.is_dead() {
            std::thread::park_timeout(wait);
            return Batch::default();
        }
        let polled = request_poll(&self.instance, wait, BATCH_RECORDS_MAX).and_then(|reply| {
            batch_of(task, &reply).map_err(|violation| self.instance.fail(&violation))
        });
        let batch = polled.unwrap_or_else(Batch::from_error);
        self.is_out_of_range = batch.errors.iter().any(|error| error.class == Class::OutOfRange);
        batch
    }

    fn watermarks(&mut self, task: &ReaderTask, partition: u32) -> Result<(i64, i64), ClientError> {
        let reader = match &mut self.watermarks {
            Some(reader) => reader,
            none => none.insert(LibrdkafkaReader::create(task, &self.history)?),
        };
        reader.watermarks(task, partition)
    }

    fn is_dead(&self) -> bool {
        self.instance.fatal_error().is_some()
    }

    fn close(self: Box<Self>, name: &str) {
        if let Some(reader) = self.watermarks {
            Box::new(reader).close(name);
        }
    }
}

pub(crate) fn request_poll(
    instance: &Instance,
    wait: Duration,
    records_max: usize,
) -> Result<Box<Reply>, ClientError> {
    instance.request(&Request::Poll { wait_ms: wait.as_millis() as u64, records_max })
}

/// The error is a violation of the protocol.
pub(crate) fn batch_of(task: &ReaderTask, reply: &Reply) -> Result<Batch, String> {
    let mut batch = Batch { errors: Vec::from_iter(reply.error.clone()), ..Batch::default() };
    for record in &reply.records {
        let number = check(task, &record.topic, record.partition, Some(record.offset))?;
        let [key, value] =
            [&record.key, &record.value].map(|field| field.as_ref().map(|bytes| &bytes.0[..]));
        let seen = task.identify(number, key, value, record.timestamp_ms);
        batch.records.entry(number).or_default().push((record.offset, seen));
    }
    let positions = offsets_of(task, &reply.positions)?.into_iter();
    batch.positions.extend(positions.filter_map(|(partition, at)| Some((partition, at?))));
    Ok(batch)
}

/// The error is a violation of the protocol.
pub(crate) fn offsets_of(task: &ReaderTask, positions: &[Position]) -> Result<Assignment, String> {
    let checked = |Position { topic, partition, offset }: &Position| {
        check(task, topic, *partition, *offset).map(|number| (number, *offset))
    };
    positions.iter().map(checked).collect()
}

/// Returns the number of the partition.
fn check(task: &ReaderTask, topic: &str, partition: u32, at: Option<i64>) -> Result<u32, String> {
    let Some(number) = task.number_of(topic, partition) else {
        return Err(format!("reported {}-{partition}, which it does not read", printable(topic)));
    };
    let invalid = at.filter(|offset| !(0..OFFSET_MAX).contains(offset));
    invalid.map_or(Ok(number), |offset| Err(format!("reported the invalid offset {offset}")))
}
