//! Members of a share group (KIP-932): librdkafka share consumers that accept most records, and
//! release or reject a few.
//!
//! Guarantees: a member's decisions are in the history before it sends them, and it has their
//! outcome before it polls again. It releases a record only at its first delivery or after a stall,
//! so that its own decisions do not use up the limit of deliveries.

use super::share_consumer::{Failure, ShareConsumer};
use super::slot::MemberSlot;
use super::thread::{MemberCommandCell, RunningMember, run_until_stopped};
use crate::History;
use crate::librdkafka::watchdog;
use crate::reader::ReaderTask;
use model::history::{
    AcknowledgeType, AcknowledgedRange, AcquiredRange, Event, LogRef, PassKind, ReaderEvent, Seen,
};
use model::random::Random;
use model::settings::ShareGroupSettings;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

/// How long a poll waits for records.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);
/// Longer than `socket.timeout.ms` of the profile `fast`, and than Kafka's
/// `share.coordinator.write.timeout.ms`.
const ACKNOWLEDGE_TIMEOUT: Duration = Duration::from_secs(10);
/// A member takes up to this time for every tenth poll, so that others get ahead of its records. It
/// is too short to count as an outage.
const PROCESSING_MS_MAX: u64 = 150;

/// The parameters of a member.
pub struct ShareMemberTask {
    pub reader: ReaderTask,
    pub group: ShareGroupSettings,
    /// Decides how long it processes records, and which ones it releases and rejects.
    pub random: Random,
    /// Its slot, through which faults stall it.
    pub slot: MemberSlot,
}

/// Starts a member, which then joins its group.
///
/// # Errors
/// librdkafka refuses the settings or the subscription.
pub fn start(
    task: ShareMemberTask,
    history: Arc<dyn History>,
) -> Result<RunningMember, KafkaError> {
    let consumer = ShareConsumer::subscribe(&task.reader)?;
    let ReaderTask { session, name, settings, .. } = task.reader.clone();
    let mut member = ShareMember { asked_mono_ns: history.now().mono_ns, task, consumer, history };
    member.record(Event::ConsumerOpened { session, name: name.clone(), settings });
    member.record(Event::ShareSubscribed { reader: session, group: member.task.group.clone() });
    member.record(Event::PassBegan { reader: session, pass: 0, kind: PassKind::Live });
    member.task.slot.joined(session);
    Ok(RunningMember::spawn(name, move |command| {
        run_until_stopped(&command, |crashes| member.work(&command, crashes));
        member.close();
    }))
}

struct ShareMember {
    task: ShareMemberTask,
    consumer: ShareConsumer,
    history: Arc<dyn History>,
    /// No record of the next poll was requested before this time. The library fetches only for a
    /// poll, from one broker at a time, and returns a whole response at once
    /// (`rd_kafka_share_poll`, rdkafka.c).
    asked_mono_ns: u64,
}

/// The records of one partition that one poll returned.
#[derive(Default)]
struct Delivery {
    broker: i32,
    records: Vec<(i64, Seen)>,
    ranges: Vec<AcquiredRange>,
}

impl ShareMember {
    fn record(&self, event: Event) {
        self.history.record(self.history.now(), event);
    }

    fn record_error(&self, code: RDKafkaErrorCode, fatal: bool) {
        let what = ReaderEvent::Error { code: format!("{code:?}"), fatal };
        self.record(Event::Reader { reader: self.task.reader.session, pass: 0, what });
    }

    fn log(&self, partition: u32) -> LogRef {
        LogRef { topic: self.task.reader.topic_ref, partition }
    }

    /// Polls records and acknowledges them, unless the member `crashes`. It stalls between the two.
    /// `false`: there were none. Breaks after a fatal error.
    fn work(&mut self, command: &MemberCommandCell, crashes: bool) -> ControlFlow<(), bool> {
        let deliveries = match self.poll() {
            Ok(deliveries) if deliveries.is_empty() => return ControlFlow::Continue(false),
            Ok(deliveries) => deliveries,
            Err(failure) => return self.failed(failure),
        };
        self.task.slot.set_received(deliveries.keys().copied().collect());
        let is_stalled = self.task.slot.is_stalled();
        self.task.slot.wait_while_stalled(command);
        if self.task.random.below(10) == 0 {
            let processing_ms = self.task.random.below(PROCESSING_MS_MAX);
            std::thread::park_timeout(Duration::from_millis(processing_ms));
        }
        if !crashes && let Err(failure) = self.acknowledge(&deliveries, is_stalled) {
            return self.failed(failure);
        }
        self.asked_mono_ns = self.history.now().mono_ns;
        ControlFlow::Continue(true)
    }

    fn failed(&self, failure: Failure) -> ControlFlow<(), bool> {
        self.record_error(failure.code, failure.is_fatal);
        if failure.is_fatal { ControlFlow::Break(()) } else { ControlFlow::Continue(false) }
    }

    /// Returns the records by partition, and records them.
    fn poll(&mut self) -> Result<BTreeMap<u32, Delivery>, Failure> {
        let (mut deliveries, mut errors) = (BTreeMap::<u32, Delivery>::new(), Vec::new());
        let task = &self.task.reader;
        self.consumer.poll(POLL_TIMEOUT, |record| {
            let record = match record {
                Ok(record) => record,
                Err(code) => return errors.push(code),
            };
            let (offset, delivery_count) = (record.offset, record.delivery_count);
            let seen =
                task.identify(record.partition, record.key, record.value, record.create_time);
            let delivery = deliveries.entry(record.partition).or_default();
            delivery.broker = record.broker;
            delivery.records.push((offset, seen));
            match delivery.ranges.last_mut() {
                Some(last) if (last.to, last.delivery_count) == (offset, delivery_count) => {
                    last.to += 1
                }
                _ => delivery.ranges.push(AcquiredRange {
                    from: offset,
                    to: offset + 1,
                    delivery_count,
                }),
            }
        })?;
        errors.dedup();
        errors.into_iter().for_each(|code| self.record_error(code, false));
        let (reader, asked_mono_ns) = (self.task.reader.session, self.asked_mono_ns);
        for (partition, delivery) in &mut deliveries {
            let (log, records) = (self.log(*partition), std::mem::take(&mut delivery.records));
            self.record(Event::Polled { reader, pass: 0, log, records });
            let (broker, ranges) = (delivery.broker, delivery.ranges.clone());
            self.record(Event::Acquired { reader, log, broker, asked_mono_ns, ranges });
        }
        Ok(deliveries)
    }

    /// A member that `was_stalled` releases all records. If it processed them, a broker that skips
    /// them meanwhile would go unnoticed.
    fn acknowledge(
        &mut self,
        deliveries: &BTreeMap<u32, Delivery>,
        was_stalled: bool,
    ) -> Result<(), Failure> {
        let reader = self.task.reader.session;
        for (partition, delivery) in deliveries {
            let mut ranges = decide(&delivery.ranges, &mut self.task.random);
            if was_stalled {
                ranges.iter_mut().for_each(|range| range.r#type = AcknowledgeType::Release);
            }
            for range in &ranges {
                for offset in range.from..range.to {
                    // The library refuses every further poll if a record stays unacknowledged.
                    let acknowledged = self.consumer.acknowledge(*partition, offset, range.r#type);
                    acknowledged.map_err(|code| Failure { code, is_fatal: true })?;
                }
            }
            let (log, broker) = (self.log(*partition), delivery.broker);
            self.record(Event::AcknowledgeBegan { reader, log, broker, ranges });
        }
        self.history.commit();
        let results = self.consumer.commit(ACKNOWLEDGE_TIMEOUT)?;
        for partition in deliveries.keys() {
            let result = results.get(partition).copied().unwrap_or(Err(RDKafkaErrorCode::Partial));
            let error = result.err().map(|code| format!("{code:?}"));
            self.record(Event::AcknowledgeEnded { reader, log: self.log(*partition), error });
        }
        Ok(())
    }

    fn close(self) {
        let ShareMember { task, consumer, history, .. } = self;
        let session = task.reader.session;
        watchdog::close(&task.reader.name, consumer);
        history
            .record(history.now(), Event::PassEnded { reader: session, pass: 0, complete: false });
        history.record(history.now(), Event::SessionClosed { session });
        history.commit();
    }
}

/// Rejects 1 % of the records, and releases 2 % of those that are delivered for the first time.
/// Brokers then keep a state for each record of a batch, and later records are finished before
/// earlier ones.
fn decide(acquired: &[AcquiredRange], random: &mut Random) -> Vec<AcknowledgedRange> {
    let mut ranges: Vec<AcknowledgedRange> = Vec::new();
    for range in acquired {
        for offset in range.from..range.to {
            let r#type = match random.below(100) {
                0 => AcknowledgeType::Reject,
                1 | 2 if range.delivery_count == 1 => AcknowledgeType::Release,
                _ => AcknowledgeType::Accept,
            };
            match ranges.last_mut() {
                Some(last) if (last.to, last.r#type) == (offset, r#type) => last.to += 1,
                _ => ranges.push(AcknowledgedRange { from: offset, to: offset + 1, r#type }),
            }
        }
    }
    ranges
}
