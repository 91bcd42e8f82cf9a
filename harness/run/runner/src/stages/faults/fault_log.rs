//! Records every state change of a fault in `faults.jsonl`, and prints those that matter to the
//! user.

use anyhow::Result;
use console::Progress;
use model::fault::{FaultRecord, FaultState, Role};
use reports::formatting::{evidence, role};
use std::collections::BTreeMap;
use std::fs::File;
use store::write_line;

/// The faults of one variant.
pub struct FaultLog {
    file: File,
    topic: String,
    /// The last state of each fault.
    records: BTreeMap<u32, FaultRecord>,
    /// The last printed state of each fault, and the number of its entries of evidence at that
    /// time.
    printed: BTreeMap<u32, (FaultState, usize)>,
}

impl FaultLog {
    pub fn new(file: File, topic: &str) -> FaultLog {
        FaultLog {
            file,
            topic: topic.to_string(),
            records: BTreeMap::new(),
            printed: BTreeMap::new(),
        }
    }

    /// Records a fault of the nemesis. The nemesis names a partition of the first variant's topic,
    /// which is replaced by the same partition of this variant's topic.
    pub fn record_planned(&mut self, fault: &FaultRecord) -> Result<()> {
        let number = fault.partition.as_ref().and_then(|log| log.rsplit('-').next());
        let partition = number.map(|number| format!("{}-{number}", self.topic));
        self.record(FaultRecord { partition, ..fault.clone() })
    }

    pub fn record(&mut self, fault: FaultRecord) -> Result<()> {
        write_line(&mut self.file, &fault)?;
        self.records.insert(fault.id, fault);
        Ok(())
    }

    /// Prints a progress line if the fault's state differs from the one that was printed last.
    pub fn print(&mut self, fault: &FaultRecord, progress: &Progress) {
        let printed = self.printed.get(&fault.id).copied();
        let (state, entries) = printed.unwrap_or((FaultState::Planned, 0));
        if state != fault.state
            && let Some(line) = progress_line(fault, entries)
        {
            self.printed.insert(fault.id, (fault.state, fault.evidence.len()));
            progress.event(&line);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &FaultRecord> {
        self.records.values()
    }

    /// The last state of each fault, by id.
    pub fn records(&self) -> Vec<FaultRecord> {
        self.records.values().cloned().collect()
    }
}

/// The progress line for the fault's state; `None`: the state is not printed. `printed`: number of
/// entries of evidence in earlier lines.
fn progress_line(fault: &FaultRecord, printed: usize) -> Option<String> {
    let name = &fault.name;
    let nodes = fault.nodes.join(" ");
    if fault.is_observed() {
        return Some(match fault.state {
            FaultState::Cleared => format!("  {nodes}: the {name} is over"),
            _ => format!("  {nodes}: {}", evidence(&fault.evidence)),
        });
    }
    let target = match fault.role {
        // These faults are about the topic, its partitions or clients, and not about a node with a
        // role.
        Role::Partition | Role::Topic => format!("{name} {nodes}"),
        _ if fault.role.is_of_clients() => format!("{name} {nodes}"),
        _ => {
            let partition =
                fault.partition.as_ref().map(|log| format!(" of {log}")).unwrap_or_default();
            format!("{name} {nodes} ({}{partition})", role(&fault.role))
        }
    };
    // Only the evidence of the last node: the report has all of it.
    let new = fault.evidence.get(printed..).unwrap_or_default();
    let last_node = new.last().and_then(|item| item.node.as_ref());
    let measured = evidence(new.iter().filter(|item| item.node.as_ref() == last_node));
    // The line names a single node already.
    let measured = match fault.nodes.as_slice() {
        [node] => measured.strip_prefix(&format!("{node}: ")).unwrap_or(&measured),
        _ => &measured,
    };
    Some(match fault.state {
        FaultState::Confirmed if fault.healed_ms.is_none() => format!("  {target}: {measured}"),
        FaultState::Cleared => format!("  {target}: cleared, {measured}"),
        FaultState::NotInjected => {
            format!("  {name} ({}): NOT injected, {measured}", role(&fault.role))
        }
        FaultState::NotConfirmed => format!("  {target}: NOT confirmed, {measured}"),
        FaultState::NotCleared => format!("  {target}: NOT cleared, {measured}"),
        FaultState::NotReturned => format!("  {target}: undone, but the node did NOT return"),
        _ => return None,
    })
}

/// One warning for each way in which faults were confirmed with a reservation.
pub fn warnings(faults: &[FaultRecord]) -> impl Iterator<Item = String> {
    let kinds = [
        "effect_invisible",
        "returned_early",
        "others_down",
        "others_paused",
        "no_handover",
        "stall_ended_by_restart",
    ];
    kinds.into_iter().filter_map(|kind| {
        let mut found = faults.iter().filter_map(|fault| {
            Some((fault, fault.evidence.iter().find(|item| item.kind == kind)?))
        });
        let (fault, item) = found.next()?;
        let more = match found.count() {
            0 => String::new(),
            count => format!("; likewise {count} more"),
        };
        Some(format!("fault {} ({}) on {item}{more}", fault.id, fault.name))
    })
}

/// A warning for the first fault that was not confirmed. Its command or request may only have
/// queued it, so that it takes effect after it was healed.
pub fn may_arrive_late(faults: &[FaultRecord]) -> Option<String> {
    let timed_out =
        |fault: &&FaultRecord| fault.evidence.iter().any(|item| item.kind == "not_confirmed");
    let FaultRecord { id, name, nodes, .. } = faults.iter().find(timed_out)?;
    let nodes = nodes.join(", ");
    Some(format!(
        "if fault {id} ({name}) takes effect only after the run, nothing heals it; check {nodes}"
    ))
}
