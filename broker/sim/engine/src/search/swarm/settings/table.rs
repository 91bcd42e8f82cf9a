//! The values of settings, by the feature that a schedule needs for them to matter.
//!
//! Any values of different rows are valid together, also with the simulation's defaults, so that
//! shrinking can remove each one. Times are scaled to schedules of some seconds.

use super::Values::{OneOf, Scaled};
use super::{Row, Values};
use crate::search::swarm::features::*;

const OFF: Values = OneOf(&["false"]);
const CODECS: Values = OneOf(&["uncompressed", "gzip", "snappy", "lz4", "zstd"]);

pub const OF_BROKERS: &[(Feature, &[Row])] = &[
    (
        ANY,
        &[
            // The log. The defaults of topics also apply to the internal ones.
            ("min.insync.replicas", OneOf(&["2"])),
            ("log.segment.bytes", Scaled(30_000, 200_000)),
            ("log.roll.ms", Scaled(300, 5_000)),
            ("log.index.interval.bytes", Scaled(1, 8_000)),
            ("log.index.size.max.bytes", Scaled(200, 4_000)),
            ("log.flush.interval.messages", Scaled(5, 200)),
            ("log.flush.interval.ms", Scaled(20, 2_000)),
            ("log.flush.start.offset.checkpoint.interval.ms", Scaled(50, 10_000)),
            ("log.segment.delete.delay.ms", Scaled(1, 5_000)),
            ("log.retention.check.interval.ms", Scaled(50, 2_000)),
            ("queued.max.request.bytes", Scaled(8_000, 500_000)),
            // Replication.
            ("replica.fetch.response.max.bytes", Scaled(500, 100_000)),
            ("replica.fetch.backoff.ms", Scaled(10, 600)),
            ("replica.socket.timeout.ms", Scaled(450, 4_000)),
            ("max.incremental.fetch.session.cache.slots", OneOf(&["0", "1", "3"])),
            ("fetch.max.bytes", Scaled(2_000, 50_000)),
            ("request.timeout.ms", Scaled(400, 4_000)),
            // The quorum and the controller.
            ("controller.quorum.election.backoff.max.ms", Scaled(20, 1_000)),
            ("controller.quorum.request.timeout.ms", Scaled(400, 2_000)),
            ("initial.broker.registration.timeout.ms", Scaled(2_000, 6_000)),
            ("metadata.max.idle.interval.ms", OneOf(&["0", "100", "2000"])),
            ("auto.leader.rebalance.enable", OFF),
            ("controlled.shutdown.enable", OFF),
            ("highwater.controlled.shutdown.max.ms", Scaled(5, 4_000)),
            ("unclean.recovery.timeout.ms", Scaled(1, 4_000)),
            ("highwater.crash.detection", OFF),
        ],
    ),
    (
        is_rare,
        &[
            ("replica.fetch.min.bytes", Scaled(100, 10_000)),
            ("unclean.recovery.manager.enabled", OFF),
            ("compression.type", CODECS),
            ("compression.gzip.level", Scaled(1, 9)),
            ("compression.zstd.level", Scaled(1, 4)),
        ],
    ),
    (
        // The operator tries the limits of timestamps, which a broker ignores with these.
        |s| !OPERATOR(s) && is_rare(s),
        &[
            ("log.message.timestamp.type", OneOf(&["LogAppendTime"])),
            ("highwater.validate", OneOf(&["header"])),
        ],
    ),
    (|s| COMPACTION(s) && is_rare(s), &[("log.cleaner.enable", OFF)]),
    (
        COMPACTION,
        &[
            ("log.cleaner.min.compaction.lag.ms", Scaled(10, 500)),
            ("log.cleaner.max.compaction.lag.ms", Scaled(2_000, 4_000)),
        ],
    ),
    (
        DIRECTORIES,
        &[
            ("log.dir.failure.timeout.ms", Scaled(20, 1_000)),
            ("cordoned.log.dirs", OneOf(&["data"])),
        ],
    ),
    (
        OPERATOR,
        &[
            ("replication.quota.window.num", Scaled(2, 5)),
            ("replication.quota.window.size.seconds", OneOf(&["2"])),
            ("quota.window.size.seconds", OneOf(&["2"])),
            ("connection.failed.authentication.delay.ms", Scaled(1, 300)),
            ("delegation.token.expiry.check.interval.ms", Scaled(100, 2_000)),
        ],
    ),
    (
        COORDINATORS,
        &[
            ("offsets.topic.num.partitions", OneOf(&["1", "3"])),
            ("offsets.topic.segment.bytes", Scaled(4_000, 30_000)),
            ("highwater.offsets.snapshot.records", Scaled(5, 500)),
        ],
    ),
    (
        CLASSIC_GROUPS,
        &[
            ("group.initial.rebalance.delay.ms", OneOf(&["0", "20", "800"])),
            ("group.max.size", Scaled(2, 3)),
        ],
    ),
    (
        CONSUMER_GROUPS,
        &[
            ("group.consumer.session.timeout.ms", Scaled(1_200, 5_000)),
            ("group.consumer.heartbeat.interval.ms", Scaled(50, 500)),
            ("group.consumer.assignment.interval.ms", OneOf(&["0", "20", "1000"])),
            ("group.consumer.assignors", OneOf(&["range,uniform"])),
            ("group.consumer.migration.policy", OneOf(&["upgrade"])),
            ("group.consumer.max.size", Scaled(2, 3)),
        ],
    ),
    (
        STREAMS_GROUPS,
        &[
            ("group.streams.session.timeout.ms", Scaled(1_200, 5_000)),
            ("group.streams.heartbeat.interval.ms", Scaled(50, 500)),
            ("group.streams.assignment.interval.ms", OneOf(&["0", "20", "1000"])),
            ("group.streams.initial.rebalance.delay.ms", OneOf(&["0", "20", "800"])),
            ("group.streams.max.size", Scaled(2, 3)),
        ],
    ),
    (
        SHARE_GROUPS,
        &[
            ("group.share.session.timeout.ms", Scaled(1_200, 5_000)),
            ("group.share.heartbeat.interval.ms", Scaled(50, 500)),
            ("group.share.assignment.interval.ms", OneOf(&["0", "20", "1000"])),
            ("group.share.max.size", Scaled(3, 4)),
            ("group.share.max.share.sessions", Scaled(3, 5)),
            ("group.share.record.lock.duration.ms", Scaled(1_000, 3_000)),
            ("group.share.delivery.count.limit", Scaled(2, 10)),
            ("group.share.partition.max.record.locks", Scaled(100, 400)),
            ("group.share.initialize.retry.interval.ms", Scaled(100, 3_000)),
            ("share.coordinator.state.topic.num.partitions", OneOf(&["1", "3"])),
            ("share.coordinator.state.topic.segment.bytes", Scaled(20_000, 60_000)),
            ("share.coordinator.write.timeout.ms", Scaled(300, 3_000)),
        ],
    ),
    (
        TRANSACTIONS,
        &[
            ("transaction.state.log.num.partitions", OneOf(&["1", "3"])),
            ("transaction.state.log.segment.bytes", Scaled(2_000, 30_000)),
            ("transactional.id.expiration.ms", Scaled(800, 3_000)),
            ("producer.id.expiration.ms", Scaled(100, 3_000)),
            ("add.partitions.to.txn.retry.backoff.ms", Scaled(2, 100)),
            ("add.partitions.to.txn.retry.backoff.max.ms", OneOf(&["0", "20", "500"])),
        ],
    ),
];

/// Settings of topics that can also change at any time.
pub const OF_LOGS: &[Row] = &[
    ("segment.bytes", Scaled(1_000, 60_000)),
    ("segment.index.bytes", Scaled(24, 1_000)),
    ("index.interval.bytes", Scaled(1, 8_000)),
    ("file.delete.delay.ms", Scaled(1, 5_000)),
    ("flush.ms", Scaled(10, 2_000)),
];

pub const OF_TOPICS: &[(Feature, &[Row])] = &[
    (ANY, OF_LOGS),
    (ANY, &[("flush.messages", Scaled(2, 100))]),
    (
        is_rare,
        &[
            ("compression.type", CODECS),
            ("compression.gzip.level", Scaled(1, 9)),
            ("compression.zstd.level", Scaled(1, 4)),
            ("max.message.bytes", Scaled(3_500, 10_000)),
            ("message.timestamp.before.max.ms", Scaled(1_500, 4_000)),
            ("message.timestamp.after.max.ms", Scaled(1_500, 4_000)),
        ],
    ),
    (COMPACTION, &[("max.compaction.lag.ms", Scaled(2_000, 4_000))]),
    (|s| s.exceeds_promise, &[("unclean.leader.election.enable", OneOf(&["true"]))]),
];

/// Groups also override the rows of [`OF_BROKERS`].
pub const OF_GROUPS: &[(Feature, &[Row])] = &[(
    SHARE_GROUPS,
    &[
        // Not `by_duration`: as in Kafka, fetches fail until the partition has so new a record.
        ("share.auto.offset.reset", OneOf(&["earliest"])),
        ("share.isolation.level", OneOf(&["read_committed"])),
    ],
)];

/// For settings that make a schedule slow, or let it test less.
fn is_rare(scenario: &scenario::Scenario) -> bool {
    super::Draw::new(scenario.seed, "rare settings").percent(25)
}
