//! The known bugs of Apache Kafka (docs/reference/known-findings.md).
//!
//! A violation is a known finding only if the release is affected and the records of the run show
//! the bug's mechanism. The same symptom under the same conditions makes it only similar.

mod proofs;
#[cfg(test)]
mod tests;

use super::evidence::{Evidence, MARKER_SKIPPED};
use model::fault::Destroys;
use model::finding::Kind;
use reports::Violation;
use std::fmt;

pub struct KnownFinding {
    pub id: &'static str,
    pub title: &'static str,
    pub ticket: Option<&'static str>,
    pub page: Option<&'static str>,
    /// The first release with the feature that has the bug.
    since: [u32; 3],
    fixed_in: Option<[u32; 3]>,
    /// The protocol has the bug, and so has the bundled broker.
    is_of_protocol: bool,
    symptoms: &'static [Kind],
    /// Its symptom is a node that has not returned.
    ends_node: bool,
    /// The causes that a violation may have, if it has one.
    causes: &'static [&'static str],
    /// Whether the run had what the bug needs.
    is_possible: fn(&Evidence) -> bool,
    /// Whether the mechanism caused this violation. `None`: the run lacks the records to tell.
    proof: fn(&Violation, &Evidence) -> Option<bool>,
}

const DEFAULTS: KnownFinding = KnownFinding {
    id: "",
    title: "",
    ticket: None,
    page: None,
    since: [0, 0, 0],
    fixed_in: None,
    is_of_protocol: false,
    symptoms: &[],
    ends_node: false,
    causes: &[],
    is_possible: |_| true,
    proof: |_, _| None,
};

static KNOWN: &[KnownFinding] = &[
    KnownFinding {
        id: "late-alter-partition",
        title: "a late AlterPartition request adds a broker to the ISR that has lost its disk",
        ticket: Some("KAFKA-14139"),
        fixed_in: Some([3, 5, 0]),
        symptoms: &[Kind::LostWrite],
        causes: &["destroyed copy"],
        proof: proofs::wiped_during_isr_change,
        ..DEFAULTS
    },
    KnownFinding {
        id: "last-replica-standing",
        title: "the last in-sync replica is elected although it has lost data",
        ticket: Some("KIP-966"),
        page: Some("docs/findings/last-replica-standing.md"),
        fixed_in: Some([4, 1, 0]),
        symptoms: &[Kind::LostWrite],
        causes: &["destroyed copy", "leader change"],
        is_possible: |run| run.faults.iter().any(|fault| fault.destroys != Destroys::Nothing),
        proof: proofs::last_replica_destroyed,
        ..DEFAULTS
    },
    KnownFinding {
        id: "first-batch",
        title: "a leader accepts a new producer's second batch without its first",
        ticket: Some("KAFKA-19880"),
        page: Some("docs/findings/first-batch.md"),
        is_of_protocol: true,
        symptoms: &[Kind::LostWrite],
        causes: &["inferred acknowledgement"],
        is_possible: |run| run.client.starts_with("librdkafka"),
        proof: proofs::sequences_skipped,
        ..DEFAULTS
    },
    KnownFinding {
        id: "reassigned-partition",
        title: "a replica that was removed and added again is elected from the ELR",
        ticket: Some("KAFKA-21266"),
        page: Some("docs/findings/reassigned-partition.md"),
        since: [4, 0, 0],
        symptoms: &[Kind::LostWrite],
        causes: &["election from the ELR", "destroyed copy"],
        is_possible: |run| run.faults.iter().any(|fault| fault.name == "reassign"),
        proof: proofs::removed_replica_elected,
        ..DEFAULTS
    },
    KnownFinding {
        id: "leaderless-partition",
        title: "a partition gets no leader, because only removed replicas are in its ELR",
        page: Some("docs/findings/leaderless-partition.md"),
        since: [4, 0, 0],
        symptoms: &[Kind::NeverRecovered],
        causes: &["no leader"],
        is_possible: |run| run.faults.iter().any(|fault| fault.name == "reassign"),
        proof: proofs::only_removed_replicas_eligible,
        ..DEFAULTS
    },
    KnownFinding {
        id: "late-end-txn",
        title: "a late EndTxn request ends the producer's next transaction",
        ticket: Some("KAFKA-17754"),
        is_of_protocol: true,
        symptoms: &[Kind::LostWrite, Kind::G1a, Kind::G1b, Kind::TornTransaction],
        causes: &["abort marker", "overwritten", "leader change", "election from the ELR"],
        // KIP-890 prevents it only if the client implements it too.
        is_possible: |run| {
            matches!(run.workload, "transactions" | "exactly-once" | "streams")
                && (run.release.is_some_and(|release| release < [4, 0, 0])
                    || run.client.starts_with("librdkafka") && run.workload != "streams")
        },
        proof: proofs::end_txn_released,
        ..DEFAULTS
    },
    KnownFinding {
        id: "skipped-markers",
        title: "a partition without a leader gets no transaction marker",
        ticket: Some("KAFKA-20734"),
        page: Some("docs/findings/skipped-markers.md"),
        since: [4, 3, 0],
        symptoms: &[
            Kind::LostWrite,
            Kind::G1a,
            Kind::G1b,
            Kind::TornTransaction,
            Kind::StaleEpochWrite,
        ],
        causes: &["abort marker"],
        is_possible: |run| run.entries.iter().any(|it| it.text.contains(MARKER_SKIPPED)),
        proof: proofs::marker_skipped,
        ..DEFAULTS
    },
    KnownFinding {
        id: "flush-after-removal",
        title: "a broker exits if a replica is removed while it flushes a segment",
        ticket: Some("KAFKA-15391"),
        fixed_in: Some([3, 6, 0]),
        ends_node: true,
        causes: &["NoSuchFileException"],
        proof: |of, _| of.cause.map(|_| of.summary.contains("Error while flushing log")),
        ..DEFAULTS
    },
    KnownFinding {
        id: "renouncing-controller",
        title: "a controller fails when it loses the leadership with uncommitted changes",
        ticket: Some("KAFKA-14946"),
        fixed_in: Some([3, 4, 1]),
        ends_node: true,
        causes: &["NullPointerException"],
        proof: |of, _| of.cause.map(|_| of.summary.contains("while renouncing leadership")),
        ..DEFAULTS
    },
    KnownFinding {
        id: "stuck-follower",
        title: "a follower stops replicating after DeleteRecords and a change of leaders",
        page: Some("docs/findings/stuck-follower.md"),
        symptoms: &[Kind::NeverRecovered],
        causes: &["shrunk ISR"],
        is_possible: |run| run.faults.iter().any(|fault| fault.name == "delete-records"),
        proof: proofs::batch_across_log_start,
        ..DEFAULTS
    },
    KnownFinding {
        id: "failed-index-sync",
        title: "a follower stops replicating after one failed sync of an index",
        page: Some("docs/findings/failed-index-sync.md"),
        symptoms: &[Kind::NeverRecovered],
        causes: &["shrunk ISR"],
        is_possible: |run| {
            run.faults.iter().any(|it| matches!(&*it.name, "fsync-error" | "io-error" | "full"))
        },
        proof: proofs::index_sync_failed,
        ..DEFAULTS
    },
    KnownFinding {
        id: "failed-uploads-counted",
        title: "retention by size counts failed uploads",
        ticket: Some("KAFKA-17062"),
        since: [3, 6, 0],
        fixed_in: Some([3, 9, 0]),
        symptoms: &[Kind::LostWrite],
        causes: &["log start offset"],
        is_possible: |run| run.is_tiered,
        proof: proofs::deleted_after_failed_uploads,
        ..DEFAULTS
    },
    KnownFinding {
        id: "tiered-retention",
        title: "retention by size deletes too much while the object store refuses deletions",
        page: Some("docs/findings/tiered-retention.md"),
        since: [3, 6, 0],
        symptoms: &[Kind::LostWrite],
        causes: &["log start offset"],
        is_possible: |run| run.is_tiered,
        proof: proofs::deleted_after_failed_deletions,
        ..DEFAULTS
    },
    KnownFinding {
        id: "tiered-aborted-reads",
        title: "a new replica of a tiered topic returns aborted records",
        page: Some("docs/findings/tiered-aborted-reads.md"),
        since: [3, 6, 0],
        symptoms: &[Kind::G1a],
        is_possible: |run| run.is_tiered,
        proof: proofs::producer_snapshot_lost,
        ..DEFAULTS
    },
    KnownFinding {
        id: "tiered-search",
        title: "a search by time skips the remote tier while the log start offset moves",
        page: Some("docs/findings/tiered-search.md"),
        since: [3, 6, 0],
        symptoms: &[Kind::WrongOffsetForTime],
        is_possible: |run| run.is_tiered,
        proof: proofs::log_start_moved_during_search,
        ..DEFAULTS
    },
    KnownFinding {
        id: "compacted-divergence",
        title: "replicas diverge after compaction has removed the first batch of a leader epoch",
        page: Some("docs/findings/compacted-divergence.md"),
        symptoms: &[Kind::ReplicaDivergence, Kind::InconsistentOffsets],
        is_possible: |run| run.is_compacted,
        ..DEFAULTS
    },
    KnownFinding {
        id: "late-heartbeat",
        title: "a consumer never reads a partition after one late heartbeat",
        page: Some("docs/findings/late-heartbeat.md"),
        since: [4, 0, 0],
        symptoms: &[Kind::Stuck],
        is_possible: |run| matches!(run.workload, "groups" | "exactly-once"),
        ..DEFAULTS
    },
    KnownFinding {
        id: "lost-streams-tasks",
        title: "Kafka Streams stops processing after one lost response",
        page: Some("docs/findings/lost-streams-tasks.md"),
        since: [4, 1, 0],
        symptoms: &[Kind::Stuck],
        is_possible: |run| run.workload == "streams",
        ..DEFAULTS
    },
    KnownFinding {
        id: "share-start-offset",
        title: "the start offset of a share partition moves back",
        page: Some("docs/findings/share-start-offset.md"),
        since: [4, 1, 0],
        fixed_in: Some([4, 4, 0]),
        symptoms: &[Kind::ShareDeliveredAgain],
        ..DEFAULTS
    },
];

impl fmt::Display for KnownFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sources: Vec<&str> = self.ticket.into_iter().chain(self.page).collect();
        write!(f, "{} ({})", self.title, sources.join(", "))
    }
}

pub fn known_finding(id: &str) -> Option<&'static KnownFinding> {
    KNOWN.iter().find(|known| known.id == id)
}

/// The findings with this symptom that this release can have in this run.
pub fn similar(of: &Violation, run: &Evidence) -> impl Iterator<Item = &'static KnownFinding> {
    KNOWN.iter().filter(move |known| {
        let is_affected =
            |release| known.since <= release && known.fixed_in.is_none_or(|fixed| release < fixed);
        run.release.map_or(known.is_of_protocol && run.is_bundled_without_defects, is_affected)
            && (known.symptoms.iter().any(|kind| Some(kind.as_str()) == of.check)
                || known.ends_node && of.check == Some(super::NOT_RETURNED))
            && of.cause.is_none_or(|cause| known.causes.contains(&cause))
            && (known.is_possible)(run)
    })
}

pub fn recognise(violation: &Violation, run: &Evidence) -> Option<&'static KnownFinding> {
    similar(violation, run).find(|known| (known.proof)(violation, run) == Some(true))
}
