//! Lists the known bugs, the worst effects first.

use crate::{Bug, Component, Effect, Feature, Plan, Release};

/// The date of the last review of the entries and of the list of releases.
pub const DATE: &str = "2027-01-10";

const DEFAULTS: Bug = Bug {
    id: "",
    title: "",
    ticket: None,
    page: None,
    component: Component::Broker,
    effect: Effect::Loss,
    since: None,
    fixed_in: &[],
    seen_in: &[],
    needs: &[],
    conditions: "",
    remedy: "",
    plan: None,
};

/// Every known bug, the worst effects first.
pub static ALL: &[Bug] = &[
    Bug {
        id: "reassigned-partition",
        title: "a replica that was removed and added again is elected from the ELR",
        ticket: Some("KAFKA-21266"),
        page: Some("docs/findings/reassigned-partition.md"),
        effect: Effect::Loss,
        since: Some(Release([4, 0, 0])),
        seen_in: &[Release([4, 3, 1]), Release([4, 3, 2]), Release([4, 4, 0])],
        needs: &[Feature::Elr],
        conditions: "A partition other than 0 is reassigned to fewer replicas than \
                     min.insync.replicas, and then to more again. Its leader fails before the \
                     added replicas have copied its log.",
        remedy: "Do not reassign a partition to fewer replicas than min.insync.replicas, or lower \
                 that setting first.",
        plan: Some(Plan {
            text: include_str!("../../../../harness/base/plan/plans/reassignment-with-a-kill.toml"),
            seed: 2,
            remedy: Some(("topic.min_insync_replicas", "1")),
        }),
        ..DEFAULTS
    },
    Bug {
        id: "forgotten-isr-change",
        title: "a leader forgets that it is adding a follower to the ISR",
        page: Some("docs/findings/forgotten-isr-change.md"),
        effect: Effect::Loss,
        seen_in: &[Release([4, 3, 1]), Release([4, 4, 0])],
        needs: &[Feature::Kraft],
        conditions: "The ISR changes twice within a moment, the second time by gaining a follower \
                     that is behind. That follower is elected before it fetches again.",
        remedy: "No setting is known to prevent it. After an election, search the brokers' logs \
                 for \"below high watermark\".",
        ..DEFAULTS
    },
    Bug {
        id: "skipped-markers",
        title: "a partition without a leader gets no transaction marker",
        ticket: Some("KAFKA-20734"),
        page: Some("docs/findings/skipped-markers.md"),
        effect: Effect::Loss,
        since: Some(Release([4, 3, 0])),
        seen_in: &[Release([4, 3, 1]), Release([4, 4, 0])],
        needs: &[Feature::Kraft, Feature::Transactions],
        conditions: "A transaction ends while one of its partitions has no leader. The producer's \
                     next transaction then decides whether its records are committed.",
        remedy: "No setting is known to prevent it. After a partition was offline, search the \
                 brokers' logs for \"Couldn't find leader endpoint\".",
        plan: Some(Plan {
            text: include_str!("../../../../docs/findings/skipped-markers/plan.toml"),
            seed: 1,
            remedy: None,
        }),
        ..DEFAULTS
    },
    Bug {
        id: "last-replica-standing",
        title: "the last in-sync replica is elected although it has lost data",
        ticket: Some("KIP-966"),
        page: Some("docs/findings/last-replica-standing.md"),
        effect: Effect::Loss,
        fixed_in: &[Release([4, 1, 0])],
        seen_in: &[Release([3, 3, 2]), Release([3, 9, 1])],
        needs: &[Feature::NoElr],
        conditions: "The ISR has shrunk to one broker, which then loses its disk or its page \
                     cache.",
        remedy: "Enable the feature `eligible.leader.replicas.version`: the fix has no effect \
                 without it. Otherwise, do not start a broker with a replaced disk while it is \
                 the only in-sync replica of a partition; first elect another replica by an \
                 unclean election.",
        ..DEFAULTS
    },
    Bug {
        id: "last-known-leader",
        title: "after all eligible replicas have crashed, the last leader is elected although it \
                has lost data",
        ticket: Some("KIP-966"),
        page: Some("docs/findings/last-known-leader.md"),
        effect: Effect::Loss,
        since: Some(Release([4, 0, 0])),
        seen_in: &[Release([4, 3, 1]), Release([4, 4, 0])],
        needs: &[Feature::Elr],
        conditions: "All brokers in the ISR and the ELR of a partition stop without a clean \
                     shutdown, and its last leader loses its disk or its page cache.",
        remedy: "No setting prevents the election. Keep the broker that has lost data stopped \
                 until an unclean election has chosen the replica with the most complete log.",
        ..DEFAULTS
    },
    Bug {
        id: "late-alter-partition",
        title: "a late AlterPartition request adds a broker to the ISR that has lost its disk",
        ticket: Some("KAFKA-14139"),
        page: Some("docs/findings/late-requests.md"),
        effect: Effect::Loss,
        fixed_in: &[Release([3, 5, 0])],
        seen_in: &[Release([3, 3, 2])],
        conditions: "A request that adds a follower to the ISR is delayed while that follower \
                     restarts with an empty disk. Then the other replicas fail.",
        remedy: "No setting is known to prevent it.",
        plan: Some(Plan {
            text: include_str!("../../../../docs/findings/late-requests/late-alter-partition.toml"),
            seed: 1,
            remedy: None,
        }),
        ..DEFAULTS
    },
    Bug {
        id: "late-end-txn",
        title: "a late EndTxn request ends the producer's next transaction",
        ticket: Some("KAFKA-17754"),
        page: Some("docs/findings/late-requests.md"),
        effect: Effect::Loss,
        seen_in: &[Release([3, 9, 1])],
        needs: &[Feature::Transactions],
        conditions: "An EndTxn request arrives after its retry. The brokers are older than 4.0, \
                     transaction.version is below 2, or the client lacks KIP-890, as librdkafka \
                     does.",
        remedy: "Use transaction.version 2 with a client that implements KIP-890, such as the Java \
                 client from 4.0 on.",
        plan: Some(Plan {
            text: include_str!("../../../../docs/findings/late-requests/late-end-txn.toml"),
            seed: 1,
            remedy: None,
        }),
        ..DEFAULTS
    },
    Bug {
        id: "first-batch",
        title: "a leader accepts a new producer's second batch without its first",
        ticket: Some("KAFKA-19880"),
        page: Some("docs/findings/first-batch.md"),
        effect: Effect::Loss,
        seen_in: &[Release([3, 3, 2]), Release([4, 3, 1]), Release([4, 4, 0])],
        needs: &[Feature::PipeliningLibrdkafkaProducer],
        conditions: "An idempotent producer uses librdkafka. Its first batch for a partition is \
                     refused while the second is in flight.",
        remedy: "Set max.in.flight.requests.per.connection=1 in such producers.",
        plan: Some(Plan {
            text: include_str!("../../../../docs/findings/first-batch/plan.toml"),
            seed: 1,
            remedy: Some(("workload.in_flight", "1")),
        }),
        ..DEFAULTS
    },
    Bug {
        id: "compacted-divergence",
        title: "replicas diverge after compaction has removed the first batch of a leader epoch",
        page: Some("docs/findings/compacted-divergence.md"),
        effect: Effect::Loss,
        seen_in: &[Release([4, 3, 1]), Release([4, 4, 0])],
        needs: &[Feature::Compaction],
        conditions: "A leader fails with records that no other replica has. Its successor compacts \
                     the log before a third replica fetches it, and that replica leads when the \
                     former leader returns.",
        remedy: "A min.compaction.lag.ms that is longer than any outage of a broker should prevent \
                 it; this was not tested.",
        ..DEFAULTS
    },
    Bug {
        id: "interrupted-move",
        title: "a kill during the move of a replica to another log directory loses records",
        page: Some("docs/findings/interrupted-move.md"),
        effect: Effect::Loss,
        since: Some(Release([3, 7, 1])),
        seen_in: &[Release([4, 3, 1]), Release([4, 4, 0])],
        needs: &[Feature::Kraft, Feature::SeveralLogDirectories],
        conditions: "A broker is killed at the end of a move between its log directories, and the \
                     partition has no other in-sync replica.",
        remedy: "Move a replica only while other replicas are in sync.",
        ..DEFAULTS
    },
    Bug {
        id: "failed-uploads-counted",
        title: "retention by size counts failed uploads",
        ticket: Some("KAFKA-17062"),
        effect: Effect::Loss,
        since: Some(Release([3, 6, 0])),
        fixed_in: &[Release([3, 9, 0])],
        seen_in: &[Release([3, 8, 0])],
        needs: &[Feature::TieredRetentionBySize],
        conditions: "Uploads to the object store fail.",
        remedy: "Limit tiered topics by retention.ms, with retention.bytes=-1.",
        ..DEFAULTS
    },
    Bug {
        id: "tiered-retention",
        title: "retention by size deletes too much while the object store refuses deletions",
        page: Some("docs/findings/tiered-retention.md"),
        effect: Effect::Loss,
        since: Some(Release([3, 6, 0])),
        seen_in: &[Release([4, 3, 1]), Release([4, 4, 0])],
        needs: &[Feature::TieredRetentionBySize],
        conditions: "A tiered topic has reached retention.bytes, and deletions in the object store \
                     fail while producers write about three more segments.",
        remedy: "Limit tiered topics by retention.ms, with retention.bytes=-1; this was not \
                 tested.",
        ..DEFAULTS
    },
    Bug {
        id: "reused-buffer",
        title: "the Java producer writes records to another topic",
        ticket: Some("KAFKA-19012"),
        component: Component::JavaClient,
        effect: Effect::Loss,
        since: Some(Release([2, 8, 0])),
        fixed_in: &[Release([3, 9, 2]), Release([4, 0, 2]), Release([4, 1, 2]), Release([4, 2, 0])],
        seen_in: &[Release([3, 9, 1])],
        needs: &[Feature::JavaProducer],
        conditions: "A batch expires while its request is half sent, and a batch for another topic \
                     reuses its buffer.",
        remedy: "No setting is known to prevent it.",
        ..DEFAULTS
    },
    Bug {
        id: "stalled-mirror-worker",
        title: "after a stalled worker has copied records again, a group's offset is translated \
                too high",
        page: Some("docs/findings/stalled-mirror-worker.md"),
        component: Component::MirrorMaker,
        effect: Effect::Skip,
        seen_in: &[Release([3, 7, 0]), Release([4, 3, 1]), Release([4, 3, 2]), Release([4, 4, 0])],
        needs: &[Feature::MirrorMaker],
        conditions: "Without exactly-once, a worker is stalled until another has taken over its \
                     task. It then copies old records again, and is killed before it has caught \
                     up. A group fails over.",
        remedy: "Enable exactly.once.source.support in MirrorMaker.",
        ..DEFAULTS
    },
    Bug {
        id: "translated-markers",
        title: "the translation of a group's offset counts markers and aborted records",
        ticket: Some("KAFKA-12468"),
        component: Component::MirrorMaker,
        effect: Effect::Skip,
        fixed_in: &[Release([3, 4, 1])],
        seen_in: &[Release([3, 4, 0])],
        needs: &[Feature::MirrorMaker],
        conditions: "A mirrored topic has transactions, and a group fails over.",
        remedy: "No setting is known to prevent it.",
        ..DEFAULTS
    },
    Bug {
        id: "tiered-search",
        title: "a search by time skips the remote tier",
        page: Some("docs/findings/tiered-search.md"),
        effect: Effect::Skip,
        since: Some(Release([3, 6, 0])),
        seen_in: &[Release([4, 3, 1]), Release([4, 4, 0])],
        needs: &[Feature::TieredStorage],
        conditions: "A client searches a tiered topic by time at the moment in which its log start \
                     offset rises, or after a leader has crashed within a minute of that. Or the \
                     leader's replica was created while the object store was unavailable.",
        remedy: "Search twice, and use the lower offset. After a crash or an outage of the object \
                 store, distrust an answer that is not in the remote tier.",
        ..DEFAULTS
    },
    Bug {
        id: "copied-aborts",
        title: "a replica that has copied several transactions with one fetch returns aborted \
                records",
        page: Some("docs/findings/copied-aborts.md"),
        effect: Effect::AbortedRead,
        seen_in: &[Release([4, 3, 1]), Release([4, 4, 0])],
        needs: &[Feature::Transactions],
        conditions: "One fetch of a follower has two aborted transactions of a producer, and then \
                     the start of another producer's. The follower becomes the leader, and a \
                     consumer's fetch ends between the second transaction and the third.",
        remedy: "No setting is known to prevent it. Larger fetches of consumers make it rarer.",
        ..DEFAULTS
    },
    Bug {
        id: "tiered-aborted-reads",
        title: "a new replica of a tiered topic returns aborted records",
        page: Some("docs/findings/tiered-aborted-reads.md"),
        effect: Effect::AbortedRead,
        since: Some(Release([3, 6, 0])),
        seen_in: &[Release([4, 3, 1]), Release([4, 4, 0])],
        needs: &[Feature::TieredStorage, Feature::Transactions],
        conditions: "A replica starts at the leader's local log start offset, within a transaction \
                     that is aborted, and becomes the leader.",
        remedy: "No setting is known to prevent it.",
        ..DEFAULTS
    },
    Bug {
        id: "share-start-offset",
        title: "the start offset of a share partition moves back",
        page: Some("docs/findings/share-start-offset.md"),
        effect: Effect::Duplicate,
        since: Some(Release([4, 1, 0])),
        fixed_in: &[Release([4, 4, 0])],
        seen_in: &[Release([4, 3, 1])],
        conditions: "The leader or the share coordinator of a partition changes while a share \
                     group acknowledges records.",
        remedy: "Make the processing of records idempotent.",
        ..DEFAULTS
    },
    Bug {
        id: "stale-translation",
        title: "no offset sync follows the last records of an idle partition",
        ticket: Some("KAFKA-15906"),
        component: Component::MirrorMaker,
        effect: Effect::Duplicate,
        fixed_in: &[Release([3, 7, 0])],
        seen_in: &[Release([3, 6, 2])],
        needs: &[Feature::MirrorMaker],
        conditions: "A group that has consumed an idle partition fails over. It reads up to \
                     offset.lag.max records again.",
        remedy: "Lower offset.lag.max.",
        ..DEFAULTS
    },
    Bug {
        id: "restarted-checkpoints",
        title: "a checkpoint task translates no offset that was copied before its start",
        ticket: Some("KAFKA-15905"),
        component: Component::MirrorMaker,
        effect: Effect::Duplicate,
        fixed_in: &[Release([3, 7, 1])],
        seen_in: &[Release([3, 7, 0])],
        needs: &[Feature::MirrorMaker],
        conditions: "A checkpoint task starts while a group is behind the mirror. The group fails \
                     over before it has reached the records that were copied since.",
        remedy: "No setting is known to prevent it. The fix needs the right to read the topic of \
                 checkpoints.",
        ..DEFAULTS
    },
    Bug {
        id: "leaderless-partition",
        title: "a partition gets no leader, because only removed replicas are in its ELR",
        page: Some("docs/findings/leaderless-partition.md"),
        effect: Effect::Outage,
        since: Some(Release([4, 0, 0])),
        seen_in: &[Release([4, 4, 0])],
        needs: &[Feature::Elr],
        conditions: "A partition other than 0 is reassigned to one replica, below \
                     min.insync.replicas, and that broker is killed.",
        remedy: "Do not reassign a partition to fewer replicas than min.insync.replicas.",
        ..DEFAULTS
    },
    Bug {
        id: "stuck-follower",
        title: "a follower stops replicating after DeleteRecords and a change of leaders",
        page: Some("docs/findings/stuck-follower.md"),
        effect: Effect::Outage,
        seen_in: &[Release([4, 3, 1])],
        conditions: "A leader fails with records that no other replica has. Before it returns, its \
                     successor's log start offset moves into the middle of a batch.",
        remedy: "Delete records only at the boundaries of batches.",
        ..DEFAULTS
    },
    Bug {
        id: "failed-index-sync",
        title: "a follower stops replicating after one failed sync of an index",
        page: Some("docs/findings/failed-index-sync.md"),
        effect: Effect::Outage,
        seen_in: &[Release([4, 3, 1])],
        conditions: "A topic has flush.messages or flush.ms, and a disk fails the write of an \
                     index.",
        remedy: "Alert on UnderReplicatedPartitions; then restart the broker, or move the \
                 partition's leadership.",
        ..DEFAULTS
    },
    Bug {
        id: "late-heartbeat",
        title: "a consumer never reads a partition after one late heartbeat",
        page: Some("docs/findings/late-heartbeat.md"),
        effect: Effect::Outage,
        since: Some(Release([4, 0, 0])),
        seen_in: &[Release([4, 3, 1]), Release([4, 4, 0])],
        conditions: "With group.protocol=consumer, a heartbeat arrives during a rebalance after \
                     the consumer has opened another connection.",
        remedy: "Alert on the lag of each partition, and restart the consumer.",
        ..DEFAULTS
    },
    Bug {
        id: "lost-streams-tasks",
        title: "Kafka Streams stops processing after one lost response",
        page: Some("docs/findings/lost-streams-tasks.md"),
        effect: Effect::Outage,
        since: Some(Release([4, 1, 0])),
        seen_in: &[Release([4, 3, 1]), Release([4, 4, 0])],
        conditions: "With group.protocol=streams, the response that assigns tasks is lost.",
        remedy: "Alert on the lag of the group, and restart an instance.",
        ..DEFAULTS
    },
    Bug {
        id: "flush-after-removal",
        title: "a broker exits if a replica is removed while it flushes a segment",
        ticket: Some("KAFKA-15391"),
        page: Some("docs/findings/failed-nodes.md"),
        effect: Effect::Outage,
        fixed_in: &[Release([3, 6, 0])],
        seen_in: &[Release([3, 3, 2])],
        conditions: "A reassignment removes a replica while its broker flushes a rolled segment.",
        remedy: "Restart the broker.",
        ..DEFAULTS
    },
    Bug {
        id: "renouncing-controller",
        title: "a controller fails when it loses the leadership with uncommitted changes",
        ticket: Some("KAFKA-14946"),
        page: Some("docs/findings/failed-nodes.md"),
        effect: Effect::Outage,
        fixed_in: &[Release([3, 4, 1])],
        seen_in: &[Release([3, 3, 2])],
        needs: &[Feature::Kraft],
        conditions: "The quorum leader is replaced while it has uncommitted changes.",
        remedy: "Restart the controller.",
        ..DEFAULTS
    },
    Bug {
        id: "unsigned-fencing-request",
        title: "a task with exactly-once fails after a stall of the leading worker",
        page: Some("docs/findings/unsigned-fencing-request.md"),
        component: Component::MirrorMaker,
        effect: Effect::Outage,
        since: Some(Release([3, 5, 0])),
        seen_in: &[Release([4, 3, 1])],
        needs: &[Feature::MirrorMaker],
        conditions: "With exactly-once, the leading worker is stalled during a rebalance until \
                     another one leads.",
        remedy: "Alert on failed tasks, and restart their workers.",
        ..DEFAULTS
    },
];
