//! Recognises the known bugs of Apache Kafka in a run (docs/reference/known-findings.md).
//!
//! A violation is a known finding only if the release is affected and the records of the run show
//! the bug's mechanism. The same symptom under the same conditions makes it only similar.

mod proofs;
#[cfg(test)]
mod tests;

use super::evidence::{Evidence, MARKER_SKIPPED};
use known_bugs::{Bug, Release};
use model::fault::Destroys;
use model::finding::Kind;
use reports::Violation;

/// How a run shows a bug of the catalogue.
struct Traces {
    id: &'static str,
    /// The protocol has the bug, and so has the bundled broker.
    is_protocol_bug: bool,
    symptoms: &'static [Kind],
    /// The name of its symptom, if that is no finding of a cluster's checker.
    other_symptom: Option<&'static str>,
    /// The causes that a violation may have, if it has one.
    causes: &'static [&'static str],
    /// Whether the run had what the bug needs.
    is_possible: fn(&Evidence) -> bool,
    /// Whether the mechanism caused this violation. `None`: the run lacks the records to tell.
    proof: fn(&Violation, &Evidence) -> Option<bool>,
}

const DEFAULTS: Traces = Traces {
    id: "",
    is_protocol_bug: false,
    symptoms: &[],
    other_symptom: None,
    causes: &[],
    is_possible: |_| true,
    proof: |_, _| None,
};

static KNOWN: &[Traces] = &[
    Traces {
        id: "late-alter-partition",
        symptoms: &[Kind::LostWrite],
        causes: &["destroyed copy"],
        proof: proofs::wiped_during_isr_change,
        ..DEFAULTS
    },
    Traces {
        id: "last-replica-standing",
        symptoms: &[Kind::LostWrite],
        causes: &["destroyed copy", "leader change"],
        is_possible: |run| run.faults.iter().any(|fault| fault.destroys != Destroys::Nothing),
        proof: proofs::last_replica_destroyed,
        ..DEFAULTS
    },
    Traces {
        id: "last-known-leader",
        symptoms: &[Kind::LostWrite],
        causes: &["destroyed copy"],
        proof: proofs::last_leader_destroyed,
        ..DEFAULTS
    },
    Traces {
        id: "first-batch",
        is_protocol_bug: true,
        symptoms: &[Kind::LostWrite],
        causes: &["inferred acknowledgement"],
        is_possible: |run| run.client.starts_with("librdkafka"),
        proof: proofs::sequences_skipped,
        ..DEFAULTS
    },
    Traces {
        id: "reassigned-partition",
        symptoms: &[Kind::LostWrite],
        causes: &["election from the ELR", "destroyed copy"],
        is_possible: |run| run.faults.iter().any(|fault| fault.name == "reassign"),
        proof: proofs::removed_replica_elected,
        ..DEFAULTS
    },
    Traces {
        id: "leaderless-partition",
        symptoms: &[Kind::NeverRecovered],
        causes: &["no leader"],
        is_possible: |run| run.faults.iter().any(|fault| fault.name == "reassign"),
        proof: proofs::only_removed_replicas_eligible,
        ..DEFAULTS
    },
    Traces {
        id: "late-end-txn",
        is_protocol_bug: true,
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
    Traces {
        id: "skipped-markers",
        symptoms: &[
            Kind::LostWrite,
            Kind::G1a,
            Kind::G1b,
            Kind::TornTransaction,
            Kind::StaleEpochWrite,
            Kind::PollSkip,
            Kind::LostCommit,
            Kind::Stuck,
        ],
        causes: &["abort marker"],
        is_possible: |run| run.entries.iter().any(|entry| entry.text.contains(MARKER_SKIPPED)),
        proof: proofs::marker_skipped,
        ..DEFAULTS
    },
    Traces {
        id: "flush-after-removal",
        other_symptom: Some(super::NOT_RETURNED),
        causes: &["NoSuchFileException"],
        proof: |symptom, _| {
            symptom.cause.map(|_| symptom.summary.contains("Error while flushing log"))
        },
        ..DEFAULTS
    },
    Traces {
        id: "renouncing-controller",
        other_symptom: Some(super::NOT_RETURNED),
        causes: &["NullPointerException"],
        proof: |symptom, _| {
            symptom.cause.map(|_| symptom.summary.contains("while renouncing leadership"))
        },
        ..DEFAULTS
    },
    Traces {
        id: "stuck-follower",
        symptoms: &[Kind::NeverRecovered],
        causes: &["shrunk ISR"],
        is_possible: |run| run.faults.iter().any(|fault| fault.name == "delete-records"),
        proof: proofs::batch_across_log_start,
        ..DEFAULTS
    },
    Traces {
        id: "failed-index-sync",
        symptoms: &[Kind::NeverRecovered],
        causes: &["shrunk ISR"],
        is_possible: |run| {
            run.faults
                .iter()
                .any(|fault| matches!(&*fault.name, "fsync-error" | "io-error" | "full"))
        },
        proof: proofs::index_sync_failed,
        ..DEFAULTS
    },
    Traces {
        id: "failed-uploads-counted",
        symptoms: &[Kind::LostWrite],
        causes: &["log start offset"],
        is_possible: |run| run.is_tiered,
        proof: proofs::deleted_after_failed_uploads,
        ..DEFAULTS
    },
    Traces {
        id: "tiered-retention",
        symptoms: &[Kind::LostWrite],
        causes: &["log start offset"],
        is_possible: |run| run.is_tiered,
        proof: proofs::deleted_after_failed_deletions,
        ..DEFAULTS
    },
    Traces {
        id: "tiered-aborted-reads",
        symptoms: &[Kind::G1a],
        is_possible: |run| run.is_tiered,
        proof: proofs::producer_snapshot_lost,
        ..DEFAULTS
    },
    Traces {
        id: "tiered-search",
        symptoms: &[Kind::WrongOffsetForTime],
        is_possible: |run| run.is_tiered,
        proof: proofs::search_found_no_epoch,
        ..DEFAULTS
    },
    Traces {
        id: "forgotten-isr-change",
        symptoms: &[Kind::LostWrite],
        causes: &["leader change"],
        ..DEFAULTS
    },
    Traces {
        id: "compacted-divergence",
        symptoms: &[Kind::ReplicaDivergence, Kind::InconsistentOffsets],
        is_possible: |run| run.is_compacted,
        ..DEFAULTS
    },
    Traces {
        id: "late-heartbeat",
        symptoms: &[Kind::Stuck],
        is_possible: |run| matches!(run.workload, "groups" | "exactly-once"),
        ..DEFAULTS
    },
    Traces {
        id: "lost-streams-tasks",
        symptoms: &[Kind::Stuck],
        is_possible: |run| run.workload == "streams",
        ..DEFAULTS
    },
    Traces { id: "copied-aborts", symptoms: &[Kind::G1a], ..DEFAULTS },
    Traces { id: "share-start-offset", symptoms: &[Kind::ShareDeliveredAgain], ..DEFAULTS },
    Traces {
        id: "reused-buffer",
        symptoms: &[Kind::Phantom],
        is_possible: |run| run.has_indeterminate_sends,
        proof: proofs::sent_to_another_partition,
        ..DEFAULTS
    },
    Traces {
        id: "stalled-mirror-worker",
        other_symptom: Some("unsafe-translation"),
        is_possible: |run| run.mirror.is_some_and(|mirror| mirror.has_duplicates),
        proof: proofs::replaced_worker_returned,
        ..DEFAULTS
    },
    Traces {
        id: "translated-markers",
        other_symptom: Some("unsafe-translation"),
        is_possible: |run| run.workload == "transactions",
        ..DEFAULTS
    },
    Traces { id: "stale-translation", other_symptom: Some("stale-translation"), ..DEFAULTS },
    Traces { id: "restarted-checkpoints", other_symptom: Some("missing-translation"), ..DEFAULTS },
];

impl Traces {
    fn bug(&self) -> &'static Bug {
        known_bugs::by_id(self.id).expect("a test compares the ids with the catalogue")
    }

    fn affects(&self, run: &Evidence) -> bool {
        match run.release_of(self.bug().component) {
            Some(release) => self.bug().affects(Release(release)),
            None => self.is_protocol_bug && run.is_bundled_without_defects,
        }
    }

    fn has_symptom(&self, violation: &Violation) -> bool {
        let Some(check) = violation.check else { return false };
        let has_check = self.symptoms.iter().any(|kind| kind.as_str() == check)
            || self.other_symptom == Some(check);
        has_check && violation.cause.is_none_or(|cause| self.causes.contains(&cause))
    }
}

/// The traces with this symptom that this release can have in this run.
fn matching(violation: &Violation, run: &Evidence) -> impl Iterator<Item = &'static Traces> {
    KNOWN.iter().filter(move |known| {
        known.affects(run) && known.has_symptom(violation) && (known.is_possible)(run)
    })
}

/// The known bugs that could have caused the violation, with or without proof.
pub fn similar(violation: &Violation, run: &Evidence) -> impl Iterator<Item = &'static Bug> {
    matching(violation, run).map(Traces::bug)
}

/// The known bug that the evidence proves to have caused the violation.
pub fn recognise(violation: &Violation, run: &Evidence) -> Option<&'static Bug> {
    let is_proven = |known: &&Traces| (known.proof)(violation, run) == Some(true);
    matching(violation, run).find(is_proven).map(Traces::bug)
}

/// The known bug of another violation that explains this one.
pub fn recognise_consequence(
    violation: &Violation,
    all: &[Violation],
    run: &Evidence,
) -> Option<&'static Bug> {
    let explains_it = |other: &&Violation| {
        follows_from_aborted_read(violation, other)
            || is_replaced_by_phantoms(violation, other)
            || is_repeated_after_lost_commit(violation, other)
    };
    all.iter().filter(explains_it).find_map(|other| recognise(other, run))
}

/// Whether an aborted transaction is torn, or counts as the write of a fenced producer, because
/// readers have received some of its records.
fn follows_from_aborted_read(effect: &Violation, read: &Violation) -> bool {
    let abort = |violation: &Violation, kind: Kind| {
        let finding = violation.finding.filter(|_| violation.check == Some(kind.as_str()))?;
        let step = finding.evidence.iter().find(|step| step.what == "fail")?;
        Some((step.session, step.at_ms))
    };
    let own = abort(effect, Kind::TornTransaction).or(abort(effect, Kind::StaleEpochWrite));
    own.is_some() && own == abort(read, Kind::G1a)
}

/// Whether records are lost because the leader has acknowledged others in their place, which no
/// client sent to that log.
fn is_replaced_by_phantoms(lost: &Violation, phantoms: &Violation) -> bool {
    let offsets = |violation: &Violation, kind: Kind| {
        let finding = violation.finding.filter(|_| violation.check == Some(kind.as_str()))?;
        Some((finding.log, finding.first_offset?, finding.last_offset?))
    };
    let Some((log, first, last)) = offsets(lost, Kind::LostWrite) else { return false };
    let Some((other_log, from, to)) = offsets(phantoms, Kind::Phantom) else { return false };
    lost.cause == Some("overwritten") && other_log == log && from <= first && last <= to
}

/// Whether a group processed records again because the commit that covered them was lost.
fn is_repeated_after_lost_commit(repeated: &Violation, lost: &Violation) -> bool {
    let (Some(again), Some(commit)) = (repeated.finding, lost.finding) else { return false };
    // The committed offset is that of the next record.
    let is_covered = again.last_offset.zip(commit.first_offset).is_some_and(|(at, end)| at < end);
    repeated.check == Some(Kind::Repeated.as_str())
        && lost.check == Some(Kind::LostCommit.as_str())
        && again.log == commit.log
        && is_covered
}
