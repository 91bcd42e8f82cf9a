//! The outages of writes, reads and metadata, in tables and sentences.

mod advice;
mod groups;

pub(crate) use advice::Proposal;
pub(crate) use groups::{OutageGroup, groups};

use crate::formatting::{duration, percent, role};
use model::fault::FaultRecord;
use model::outages::{Outage, Outages};
use model::verdict::{Availability, Recovery, Verdict};

/// The maximum number of partitions in the table of one kind of operation. `verdict.json` has more.
const PARTITIONS_MAX: usize = 10;
/// The maximum number of faults that are named for one outage.
const FAULTS_MAX: usize = 3;

/// The row of one kind of operation.
pub(crate) struct OutageRow<'a> {
    /// What clients could not do during an outage.
    pub operation: &'static str,
    /// The part of the load's time without an outage; empty: not measured.
    pub share: String,
    /// The longest outage of each partition.
    pub longest: Vec<OutageView<'a>>,
}

pub(crate) struct OutageView<'a> {
    pub outage: &'a Outage,
    pub faults: String,
}

/// One row for each kind of operation; none if the load did not begin.
pub(crate) fn rows(verdict: &Verdict) -> Vec<OutageRow<'_>> {
    let availability = &verdict.availability;
    if availability.writes.is_none() {
        return Vec::new();
    }
    let kinds = [
        ("write", &availability.writes),
        ("read", &availability.reads),
        ("describe topics", &availability.metadata),
        ("reach the controller", &availability.controller),
    ];
    kinds
        .into_iter()
        .map(|(operation, outages)| row(verdict, operation, outages.as_ref()))
        .collect()
}

fn row<'a>(
    verdict: &'a Verdict,
    operation: &'static str,
    outages: Option<&'a Outages>,
) -> OutageRow<'a> {
    let share = outages.map(|outages| percent(outages.share)).unwrap_or_default();
    let longest = outages.map_or(&[][..], |outages| &outages.longest);
    let view =
        |outage: &'a Outage| OutageView { outage, faults: faults(&verdict.faults, &outage.faults) };
    OutageRow { operation, share, longest: longest.iter().take(PARTITIONS_MAX).map(view).collect() }
}

/// `kill n1 (leader), stall n2 (follower)`
fn faults(all: &[FaultRecord], ids: &[u32]) -> String {
    let found = all.iter().filter(|fault| ids.contains(&fault.id));
    let name = |fault: &FaultRecord| {
        format!("{} {} ({})", fault.name, fault.nodes.join(" "), role(&fault.role))
    };
    let mut names: Vec<String> = found.take(FAULTS_MAX).map(name).collect();
    if ids.len() > FAULTS_MAX {
        names.push(format!("{} more", ids.len() - FAULTS_MAX));
    }
    if names.is_empty() { "none".to_string() } else { names.join(", ") }
}

pub(crate) fn longest_of_writes(availability: &Availability) -> String {
    if availability.is_unmeasured {
        "unknown".into()
    } else {
        duration(availability.longest_outage_ms)
    }
}

/// `reads 1.9 s, metadata none, controller 1.1 s`: the longest outages of what is not a write;
/// `None` if none of them was measured.
pub fn longest_of_others(availability: &Availability) -> Option<String> {
    let kinds = [
        ("reads", &availability.reads),
        ("metadata", &availability.metadata),
        ("controller", &availability.controller),
    ];
    let measured = kinds.iter().filter_map(|(name, outages)| Some((name, outages.as_ref()?)));
    let words: Vec<String> = measured
        .map(|(name, outages)| match outages.longest_ms() {
            0 => format!("{name} none"),
            longest_ms => format!("{name} {}", duration(longest_ms)),
        })
        .collect();
    (!words.is_empty()).then(|| words.join(", "))
}

/// When the load had recovered from a fault, or for how long it had not.
pub(crate) fn recovery_time(recovery: &Recovery) -> String {
    match (recovery.recovery_time_ms, recovery.unrecovered_ms, recovery.next_fault_ms) {
        (Some(ms), ..) => duration(ms),
        (None, Some(ms), next) => format!("not recovered {}: > {}", before(next), duration(ms)),
        (None, None, Some(next_ms)) => {
            format!("no bad second until the next fault after {}", duration(next_ms))
        }
        (None, None, None) => "–".to_string(),
    }
}

/// When all ISRs were full again after a fault, or for how long they were not.
pub(crate) fn isr_time(recovery: &Recovery) -> String {
    match (recovery.full_isr_ms, recovery.incomplete_isr_ms) {
        (Some(ms), _) => duration(ms),
        (None, Some(ms)) => {
            format!("not full {}: > {}", before(recovery.next_fault_ms), duration(ms))
        }
        (None, None) => "–".to_string(),
    }
}

fn before(next_fault_ms: Option<u64>) -> &'static str {
    match next_fault_ms {
        Some(_) => "before the next fault",
        None => "before the end of the load",
    }
}
