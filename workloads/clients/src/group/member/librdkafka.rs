//! A group member of librdkafka. Its rebalances are callbacks within its polls.

use super::ledger::Ledger;
use super::{MemberTask, POLL_TIMEOUT, Subscriber};
use crate::connection::Connected;
use crate::librdkafka::commit::{commit_within, time_limit};
use crate::librdkafka::statistics::report_throttling;
use crate::librdkafka::watchdog::{self, LibraryStatus, Watchdog};
use crate::producer::Membership;
use crate::reader::Batch;
use crate::reader::follower_reads::FollowerReads;
use crate::reader::librdkafka::{log_library_error, log_library_message};
use crate::{ClientError, History, outcome};
use model::history::{ReaderEvent, Time};
use model::settings::Commits;
use rdkafka::client::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext, RebalanceProtocol};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList, TopicPartitionListElem};
use rdkafka::types::RDKafkaRespErr;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Timeout for fetching the committed offsets of newly assigned partitions.
const COMMITTED_TIMEOUT: Duration = Duration::from_secs(5);
/// A seek needs no broker. The library performs it even after its timeout, and the history would
/// lack it.
const SEEK_TIMEOUT: Duration = Duration::from_secs(30);

/// Fetches a group's committed offsets from its coordinator, without joining the group, and records
/// them.
///
/// # Errors
/// The consumer cannot be created, or the coordinator does not return the offsets in time.
pub fn record_committed_offsets(
    task: &MemberTask,
    wait: Duration,
    history: &Arc<dyn History>,
) -> Result<(), KafkaError> {
    let context = MemberContext::new(Arc::new(Ledger::new(task.clone(), history.clone())));
    let consumer = task.reader.consumer(context)?;
    let mut all = TopicPartitionList::new();
    for topic in task.reader.topics() {
        all.add_partition_range(topic, 0, task.reader.partitions as i32 - 1);
    }
    consumer.context().fetch_committed(&consumer, &all, wait).map(|_| ())
}

/// The context with librdkafka's callbacks.
struct MemberContext {
    ledger: Arc<Ledger>,
    /// The earliest time at which the library may have begun the next automatic commit.
    commit_since: Mutex<Time>,
    /// Counts assignments and revocations.
    rebalances: AtomicU64,
    status: LibraryStatus,
    follower_reads: FollowerReads,
}

impl MemberContext {
    fn new(ledger: Arc<Ledger>) -> MemberContext {
        MemberContext {
            commit_since: Mutex::new(ledger.history.now()),
            rebalances: AtomicU64::new(0),
            status: LibraryStatus::new(&ledger.task.reader.connection.bootstrap_servers),
            follower_reads: FollowerReads::for_task(&ledger.task.reader),
            ledger,
        }
    }

    fn partitions(&self, list: &TopicPartitionList) -> Vec<u32> {
        list.elements().iter().filter_map(|element| self.number_of(element)).collect()
    }

    fn number_of(&self, element: &TopicPartitionListElem<'_>) -> Option<u32> {
        self.ledger.task.reader.number_of(element.topic(), element.partition())
    }

    /// Fetches the committed offsets of these partitions and records them. `None`: the group has
    /// none.
    fn fetch_committed(
        &self,
        consumer: &BaseConsumer<MemberContext>,
        partitions: &TopicPartitionList,
        wait: Duration,
    ) -> KafkaResult<BTreeMap<u32, Option<i64>>> {
        let asked_mono_ns = self.ledger.history.now().mono_ns;
        let committed = consumer.committed_offsets(partitions.clone(), wait)?;
        let mut offsets = BTreeMap::new();
        for element in committed.elements() {
            element.error()?;
            let Some(partition) = self.number_of(&element) else { continue };
            let offset = match element.offset() {
                Offset::Offset(offset) => Some(offset),
                _ => None,
            };
            self.ledger.record_committed(partition, offset, asked_mono_ns);
            offsets.insert(partition, offset);
        }
        Ok(offsets)
    }

    /// Sets the first offset of each newly assigned partition. If the coordinator does not respond,
    /// the library fetches the offsets itself.
    fn on_assigned(&self, consumer: &BaseConsumer<MemberContext>, list: &mut TopicPartitionList) {
        let partitions = self.partitions(list);
        let answer = self.fetch_committed(consumer, list, COMMITTED_TIMEOUT);
        if let Err(error) = &answer {
            self.ledger
                .record_reader(ReaderEvent::Error { code: outcome::name(error), fatal: false });
        }
        for (partition, offset) in answer.iter().flatten() {
            let begin = offset.map_or(Offset::Beginning, Offset::Offset);
            let (topic, partition) = self.ledger.task.reader.partition(*partition);
            // Cannot fail: these partitions are from the list itself.
            let _ = list.set_partition_offset(topic, partition, begin);
        }
        self.ledger.assign(&partitions, answer.as_ref().ok());
    }

    fn on_revoked(&self, consumer: &BaseConsumer<MemberContext>, list: &TopicPartitionList) {
        self.ledger.revoke(&self.partitions(list), |done| {
            // These records are processed: committed now, they are not processed again by the next
            // owner.
            if self.ledger.task.commits == Commits::After
                && !done.is_empty()
                && !consumer.assignment_lost()
            {
                let _ = self.ledger.commit(done, || commit(consumer, done));
            }
        });
    }
}

fn commit(
    consumer: &BaseConsumer<MemberContext>,
    next: &BTreeMap<u32, i64>,
) -> Result<(), ClientError> {
    let reader = &consumer.context().ledger.task.reader;
    let mut list = TopicPartitionList::new();
    for (number, offset) in next {
        let (topic, partition) = reader.partition(*number);
        list.add_partition_offset(topic, partition, Offset::Offset(*offset))?;
    }
    Ok(commit_within(consumer.client(), &list, time_limit(&reader.settings.properties))?)
}

impl ClientContext for MemberContext {
    fn stats_raw(&self, statistics: &[u8]) {
        self.status.on_statistics(statistics);
        report_throttling(statistics, crate::ClientKind::Consumer, &*self.ledger.history);
        self.follower_reads.on_statistics(statistics);
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        log_library_message(level, facility, message);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        log_library_error(&error, reason);
    }
}

impl ConsumerContext for MemberContext {
    fn rebalance(
        &self,
        consumer: &BaseConsumer<Self>,
        err: RDKafkaRespErr,
        list: &mut TopicPartitionList,
    ) {
        self.rebalances.fetch_add(1, Ordering::Relaxed);
        let is_cooperative =
            matches!(consumer.rebalance_protocol(), RebalanceProtocol::Cooperative);
        let result = match err {
            RDKafkaRespErr::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS => {
                self.on_assigned(consumer, list);
                if is_cooperative {
                    consumer.incremental_assign(list)
                } else {
                    consumer.assign(list)
                }
            }
            RDKafkaRespErr::RD_KAFKA_RESP_ERR__REVOKE_PARTITIONS => {
                self.on_revoked(consumer, list);
                if is_cooperative {
                    consumer.incremental_unassign(list)
                } else {
                    consumer.unassign()
                }
            }
            other => {
                let code = format!("{other:?}");
                self.ledger.record_reader(ReaderEvent::Error { code, fatal: false });
                consumer.unassign()
            }
        };
        if let Err(error) = result {
            self.ledger
                .record_reader(ReaderEvent::Error { code: outcome::name(&error), fatal: false });
        }
    }

    /// Records automatic commits. Synchronous ones are recorded by [`Ledger::commit`].
    fn commit_callback(&self, result: KafkaResult<()>, list: &TopicPartitionList) {
        if self.ledger.task.commits != Commits::Automatic {
            return;
        }
        let now = self.ledger.history.now();
        let mut since = self.commit_since.lock().expect("no holder of this lock panics");
        let began = std::mem::replace(&mut *since, now);
        let elements = list.elements();
        let offset = |element: &TopicPartitionListElem<'_>| {
            let partition = self.number_of(element)?;
            let Offset::Offset(offset) = element.offset() else { return None };
            Some((partition, offset))
        };
        let offsets: BTreeMap<_, _> = elements.iter().filter_map(offset).collect();
        if offsets.is_empty() {
            return;
        }
        let commit = self.ledger.record_commit_began(began, &offsets);
        self.ledger.record_commit_ended(commit, &result.map_err(ClientError::from));
    }
}

pub(super) struct LibrdkafkaMember {
    /// Shared with the thread of [`Watchdog::call`].
    consumer: Arc<Connected<BaseConsumer<MemberContext>>>,
    watchdog: Watchdog,
    ledger: Arc<Ledger>,
}

impl LibrdkafkaMember {
    pub(super) fn open(ledger: Arc<Ledger>) -> KafkaResult<LibrdkafkaMember> {
        let reader = &ledger.task.reader;
        ledger.record_opened(reader.settings.clone());
        let consumer = Arc::new(reader.consumer(MemberContext::new(ledger.clone()))?);
        consumer.subscribe(&Vec::from_iter(reader.topics()))?;
        Ok(LibrdkafkaMember { consumer, watchdog: Watchdog::default(), ledger })
    }
}

impl Subscriber for LibrdkafkaMember {
    fn poll(&mut self, records_max: usize) -> (Batch, bool) {
        let LibrdkafkaMember { consumer, watchdog, ledger } = self;
        let MemberContext { rebalances, status, .. } = &**consumer.context();
        let (before, task) = (rebalances.load(Ordering::Relaxed), &ledger.task.reader);
        let batch = Batch::poll(consumer, task, POLL_TIMEOUT, records_max, watchdog, status);
        // The library may have returned some of the records before it revoked their partition.
        (batch, rebalances.load(Ordering::Relaxed) != before)
    }

    fn is_assignment_lost(&self) -> bool {
        self.consumer.assignment_lost()
    }

    fn membership(&self) -> Membership {
        Membership::Librdkafka(self.consumer.group_metadata())
    }

    fn commit(&self, next: &BTreeMap<u32, i64>) -> Result<(), ClientError> {
        commit(&self.consumer, next)
    }

    fn store_offsets(&self, next: &BTreeMap<u32, i64>) {
        for (number, at) in next {
            let (topic, partition) = self.ledger.task.reader.partition(*number);
            // Fails if the partition was revoked.
            let _ = self.consumer.store_offset(topic, partition, *at - 1);
        }
    }

    fn seek(&self, partition: u32, offset: i64) -> Result<(), ClientError> {
        let (topic, partition) = self.ledger.task.reader.partition(partition);
        Ok(self.consumer.seek(topic, partition, Offset::Offset(offset), SEEK_TIMEOUT)?)
    }

    fn is_dead(&self) -> bool {
        self.watchdog.is_deadlocked()
    }

    fn close(self: Box<Self>) {
        let name = &self.ledger.task.reader.name;
        match self.is_dead() {
            true => watchdog::abandon(name, self.consumer),
            false => watchdog::close(name, self.consumer),
        }
    }
}
