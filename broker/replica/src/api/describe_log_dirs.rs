//! DescribeLogDirs: the replicas in each log directory, their sizes, and the free space.
//!
//! The size of the file system is read from the disk, so that the response waits for it.

use std::collections::BTreeMap;

use log::io::IoResult;
use metadata::defect::Defect;
use request::{Context, Request};
use wire::error::ErrorCode;
use wire::fields::text;
use wire::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use wire::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, TopicName};

use crate::broker::Broker;
use crate::log_manager::LogManager;
use crate::partition::{Partition, Stage};

/// Kafka's value for an unknown size of the volume.
const UNKNOWN_BYTES: i64 = -1;
/// The first version with the size of the volume.
const WITH_VOLUMES: i16 = 4;
/// The first version that says whether a directory is cordoned (KIP-1066).
const WITH_CORDONED: i16 = 5;

/// Requests that wait for the free space of directories.
#[derive(Default)]
pub(crate) struct PendingDescriptions {
    next: u64,
    requests: BTreeMap<u64, PendingDescription>,
}

struct PendingDescription {
    request: Request,
    body: DescribeLogDirsRequest,
    outstanding: usize,
    /// Total and usable bytes by the number of the directory.
    volumes: BTreeMap<usize, (i64, i64)>,
}

impl PendingDescriptions {
    pub fn handle(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &Broker,
        logs: &mut LogManager,
        request: &Request,
    ) {
        let Some(body) = request.decode::<DescribeLogDirsRequest>(ctx) else { return };
        let numbers = match request.head.api_version >= WITH_VOLUMES {
            true => logs.online_numbers(),
            false => Vec::new(),
        };
        let pending = PendingDescription {
            request: request.clone(),
            body,
            outstanding: numbers.len(),
            volumes: BTreeMap::new(),
        };
        if numbers.is_empty() {
            return describe_log_dirs(ctx, broker, logs, &pending);
        }
        self.next += 1;
        let number = self.next;
        self.requests.insert(number, pending);
        for directory in numbers {
            logs.read_space(ctx, directory, number);
        }
    }

    pub fn space_read(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &Broker,
        logs: &LogManager,
        request: u64,
        directory: usize,
        result: &IoResult,
    ) {
        let Some(pending) = self.requests.get_mut(&request) else { return };
        pending.outstanding -= 1;
        if let IoResult::Space { total_bytes, usable_bytes } = result {
            // Kafka's values for larger volumes (JDK-8162520).
            let bytes = |bytes: &u64| i64::try_from(*bytes).unwrap_or(i64::MAX);
            pending.volumes.insert(directory, (bytes(total_bytes), bytes(usable_bytes)));
        }
        if pending.outstanding == 0
            && let Some(pending) = self.requests.remove(&request)
        {
            describe_log_dirs(ctx, broker, logs, &pending);
        }
    }
}

fn describe_log_dirs(
    ctx: &mut Context<'_>,
    broker: &Broker,
    logs: &LogManager,
    pending: &PendingDescription,
) {
    let results =
        logs.directories().iter().enumerate().filter(|(_, directory)| directory.has_partitions);
    let results = results.map(|(number, directory)| {
        let result = DescribeLogDirsResult::default()
            .with_log_dir(text(&directory.path))
            .with_total_bytes(UNKNOWN_BYTES)
            .with_usable_bytes(UNKNOWN_BYTES);
        if !directory.is_online {
            return result.with_error_code(ErrorCode::KafkaStorageError.code());
        }
        let volume = pending.volumes.get(&number).copied();
        let (total, usable) = volume.unwrap_or((UNKNOWN_BYTES, UNKNOWN_BYTES));
        let is_cordoned = pending.request.head.api_version >= WITH_CORDONED
            && ctx.config.is_cordoned(&directory.path);
        let result = result.with_is_cordoned(is_cordoned);
        result.with_total_bytes(total).with_usable_bytes(usable).with_topics(describe_topics(
            broker,
            number,
            &pending.body,
        ))
    });
    let response = DescribeLogDirsResponse::default().with_results(results.collect());
    ctx.respond(&pending.request, &response);
}

fn describe_topics(
    broker: &Broker,
    number: usize,
    body: &DescribeLogDirsRequest,
) -> Vec<DescribeLogDirsTopic> {
    let is_wanted = |partition: &&Partition| {
        let Some(topics) = &body.topics else { return true };
        topics.iter().any(|topic| {
            *topic.topic.0 == *partition.topic && topic.partitions.contains(&partition.id.partition)
        })
    };
    let mut topics: BTreeMap<&str, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
    let online = broker.partitions.values().filter(|partition| partition.stage == Stage::Online);
    for partition in online.filter(is_wanted) {
        topics.entry(&partition.topic).or_default().extend(partition.described_in(number));
    }
    topics.retain(|_, partitions| {
        !partitions.is_empty() || broker.defects.has(Defect::EmptyTopicsDescribed)
    });
    let topic = |(name, partitions)| {
        DescribeLogDirsTopic::default().with_name(TopicName(text(name))).with_partitions(partitions)
    };
    topics.into_iter().map(topic).collect()
}

impl Partition {
    /// The partition's current or future replica, if it is in this log directory.
    fn described_in(&self, number: usize) -> Option<DescribeLogDirsPartition> {
        let current = self.log.as_ref()?;
        let future = self.future.as_ref().filter(|future| future.directory == number);
        let (log, lag) = match future {
            Some(future) => {
                let log = future.log.as_ref()?;
                (log, current.log_end_offset() - log.log_end_offset())
            }
            None if self.directory == Some(number) => {
                (current, (current.high_watermark() - current.log_end_offset()).max(0))
            }
            None => return None,
        };
        Some(
            DescribeLogDirsPartition::default()
                .with_partition_index(self.id.partition)
                .with_partition_size(i64::try_from(log.size_bytes()).unwrap_or(i64::MAX))
                .with_offset_lag(lag)
                .with_is_future_key(future.is_some()),
        )
    }
}
