//! Finds the records that are missing, repeated or out of order, and what the proxy saw of them.

use crate::history::{Client, OutputKind, Position, Response};
use crate::observed::{Attempt, Observed, Record};
use crate::report::{Cause, Kind};
use model::settings::Acks;
use std::collections::{BTreeMap, BTreeSet};

/// By default, clients retry within a second. A program may wait a little longer.
const BACKOFF_MAX_MS: u64 = 5_000;
/// The proxy may see the end of a connection after that of its process was recorded.
const PROXY_DELAY_MS: u64 = 500;

#[derive(Debug)]
pub(crate) struct Anomaly {
    pub kind: Kind,
    /// Where the record was lost; `None` for the other kinds.
    pub cause: Option<Cause>,
    pub output: usize,
    /// The record's number. `None`: no record of some key has arrived since the last fault.
    pub record: Option<u32>,
    /// The latest time at which it can have happened. [`u64::MAX`]: at the end of the run.
    pub at_ms: u64,
    /// The program committed the record's offset before a broker had acknowledged its output.
    pub is_committed_early: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Checked {
    pub anomalies: Vec<Anomaly>,
    /// The due records that are in all required outputs.
    pub delivered: u64,
    /// The neighbouring records of a key whose order was compared.
    pub ordered_pairs: u64,
    /// Why a record may be lost although each output has its id.
    pub delivery_unknown: Option<String>,
    /// Why a record may be repeated although no output has its id in two records.
    pub duplicates_unknown: Option<String>,
    /// Why the order of some records could not be compared.
    pub order_unknown: Option<String>,
}

impl Anomaly {
    fn new(kind: Kind, output: usize, record: &Record, at_ms: Option<u64>) -> Anomaly {
        let (record, at_ms) = (Some(record.number), at_ms.unwrap_or(u64::MAX));
        Anomaly { kind, cause: None, output, record, at_ms, is_committed_early: false }
    }
}

/// Runs all checks. `healed_ms`: when the last fault was healed.
pub(crate) fn all(observed: &Observed, healed_ms: u64) -> Checked {
    let mut checked = Checked::default();
    let is_complete = observed.why_incomplete().is_none();
    let successors = Successors::new(observed);
    for record in observed.due() {
        match observed.required_outputs().find(|output| !record.is_in(*output)) {
            None => checked.delivered += 1,
            Some(_) if !is_complete || observed.is_dead_letter(record) => {}
            Some(output) => {
                checked.anomalies.push(lost_or_stuck(observed, record, output, &successors))
            }
        }
    }
    for output in observed.required_outputs() {
        check_copies(observed, output, &mut checked);
        if observed.setup.is_ordered {
            check_order(observed, output, &mut checked);
        }
    }
    // Without the end of the input, a repeated record may be a repeated input.
    if is_complete || !observed.setup.is_input_topic {
        checked.anomalies.extend(duplicates(observed));
    }
    // What the program has written only during its shutdown does not count here.
    let last_ms = healed_ms.max(observed.load_ended_ms.unwrap_or(0));
    if is_complete && observed.resumed_ms(last_ms).is_none() {
        checked.anomalies.push(idle_key(observed));
    }
    checked
}

/// For each output and key: the records in that output, each with the time of its arrival.
struct Successors(BTreeMap<(usize, u32), BTreeMap<u32, Option<u64>>>);

#[derive(Clone, Copy)]
struct Successor {
    /// `None`: only the final reads found it.
    arrival_ms: Option<u64>,
}

impl Successors {
    fn new(observed: &Observed) -> Successors {
        let mut all = BTreeMap::<_, BTreeMap<_, _>>::new();
        for record in observed.records() {
            for (output, _) in &record.copies {
                let at_ms = record.arrivals_ms(*output).next();
                all.entry((*output, record.key)).or_default().insert(record.number, at_ms);
            }
        }
        Successors(all)
    }

    /// The next record of the same key that is in this output.
    fn after(&self, record: &Record, output: usize) -> Option<Successor> {
        let arrivals = self.0.get(&(output, record.key))?;
        let (_, arrival_ms) = arrivals.range(record.number..).next()?;
        Some(Successor { arrival_ms: *arrival_ms })
    }
}

/// The anomaly of a record that is missing in this output. It is stuck if it never arrived and the
/// program has not moved past it, and otherwise lost.
fn lost_or_stuck(
    observed: &Observed,
    record: &Record,
    output: usize,
    later: &Successors,
) -> Anomaly {
    let successor = later.after(record, output);
    let at_ms = successor.and_then(|successor| successor.arrival_ms);
    let anomaly = |kind| Anomaly::new(kind, output, record, at_ms);
    let lost = |cause| Anomaly { cause: Some(cause), ..anomaly(Kind::Lost) };
    if observed.setup.is_input_topic && record.in_input.is_empty() {
        return lost(Cause::InputLost);
    }
    let had_arrived = record.arrivals_ms(output).next().is_some();
    let has_moved_past = is_committed(observed, record).unwrap_or(successor.is_some());
    if !had_arrived && !has_moved_past {
        return anomaly(Kind::Stuck);
    }
    let attempts = || record.writes.iter().filter(|attempt| attempt.output == output);
    let acknowledged = attempts().rfind(|attempt| attempt.write.response == Response::Acknowledged);
    let decisive = acknowledged.or_else(|| attempts().next_back());
    let cause = match (observed.setup.outputs[output].kind, decisive) {
        (OutputKind::Sink, _) if had_arrived => Cause::RemovedFromSink,
        (OutputKind::Sink, _) => Cause::NotInSink,
        // Only what all in-sync replicas have is visible, whatever the producer has asked for.
        _ if had_arrived => Cause::LostAfterAcknowledgement { acks: Acks::All },
        (_, Some(attempt)) => cause_of(attempt, observed),
        (_, None) => Cause::NotSent,
    };
    let acknowledged_ms = acknowledged.map(|attempt| attempt.at_ms);
    let is_committed_early = !had_arrived
        && first_commit_ms(observed, record)
            .is_some_and(|commit_ms| acknowledged_ms.is_none_or(|ack_ms| commit_ms < ack_ms));
    Anomaly { is_committed_early, ..lost(cause) }
}

/// The status of a process that may have ended between this attempt and its retry.
fn end_near(attempt_ms: u64, observed: &Observed) -> Option<String> {
    let times_ms = attempt_ms.saturating_sub(PROXY_DELAY_MS)..=attempt_ms + BACKOFF_MAX_MS;
    observed.ends.range(times_ms).next().map(|(_, status)| status.clone())
}

/// Why no reader received a record after this attempt to write it.
fn cause_of(Attempt { at_ms, write, .. }: &Attempt, observed: &Observed) -> Cause {
    let error = match &write.response {
        Response::Acknowledged if write.is_transactional => return Cause::NotCommitted,
        Response::Acknowledged => return Cause::LostAfterAcknowledgement { acks: write.acks },
        Response::Missing if write.acks == Acks::None => return Cause::Unacknowledged,
        Response::Missing => None,
        Response::Error(error) => Some(error.clone()),
    };
    match end_near(*at_ms, observed) {
        Some(status) => Cause::Interrupted { status },
        None => Cause::NotRetried { error },
    }
}

/// Whether a restart would skip the record. `None`: the program has no committed offsets.
fn is_committed(observed: &Observed, record: &Record) -> Option<bool> {
    let Position { partition, offset, .. } = *record.in_input.last()?;
    let mut has_committer = false;
    for client in &observed.clients {
        let Client::Committer { group } = client else { continue };
        has_committer = true;
        let offsets = observed.final_offsets.get(group);
        let committed = offsets.and_then(|offsets| offsets.get(&partition));
        if committed.is_none_or(|committed| *committed <= offset) {
            return Some(false);
        }
    }
    has_committer.then_some(true)
}

fn first_commit_ms(observed: &Observed, record: &Record) -> Option<u64> {
    let Position { partition, offset, .. } = *record.in_input.last()?;
    let commit = observed.commits.get(&partition)?.iter().find(|commit| commit.offset > offset)?;
    Some(commit.at_ms)
}

/// One anomaly for each surplus copy.
fn duplicates(observed: &Observed) -> Vec<Anomaly> {
    let mut anomalies = Vec::new();
    for output in 0..observed.setup.outputs.len() {
        let regular_copies = observed.regular_copies(output);
        let is_of_dead_letters = observed.dead_letter_output() == Some(output);
        // Records that are not due must not be repeated either.
        for record in observed.records() {
            let mut allowed = regular_copies * record.in_input.len().max(1);
            // A dead letter that is also in all required outputs is a duplicate.
            if is_of_dead_letters && observed.required_outputs().all(|other| record.is_in(other)) {
                allowed -= 1;
            }
            for surplus in allowed..record.positions(output).count() {
                let at_ms = record.arrivals_ms(output).nth(surplus);
                anomalies.push(Anomaly::new(Kind::Duplicate, output, record, at_ms));
            }
        }
    }
    anomalies
}

/// Notes in `checked` if an id in this output does not stand for exactly one record, so that a loss
/// or a duplicate may be hidden.
fn check_copies(observed: &Observed, output: usize, checked: &mut Checked) {
    let (name, regular) = (&observed.setup.outputs[output].name, observed.regular_copies(output));
    let is_partial = |record: &&Record| {
        (1..regular).contains(&record.positions(output).count()) && !observed.is_dead_letter(record)
    };
    if let Some(record) = observed.due().find(is_partial) {
        let id = observed.setup.first_id + u64::from(record.number);
        checked.delivery_unknown = Some(format!(
            "without faults {name} had each id in at least {regular} records, but it has {id} in \
             fewer"
        ));
    }
    if observed.times_of_ids.get(&output).is_some_and(|times| times.len() > 1) {
        checked.duplicates_unknown = Some(format!(
            "a record or line of {name} has an id more often than others do, which may be a \
             duplicate within a batch"
        ));
    }
}

/// Checks the order of each key's records in this output. A restarted program repeats records, so
/// only the first copy of each counts. A record without an acknowledgement may have reached the
/// input at any later time, so it is left out.
fn check_order(observed: &Observed, output: usize, checked: &mut Checked) {
    let mut by_key = BTreeMap::<u32, Vec<(Position, &Record)>>::new();
    for record in observed.due().filter(|record| record.is_acknowledged) {
        let first = record.positions(output).min();
        by_key.entry(record.key).or_default().extend(first.map(|position| (position, record)));
    }
    for records in by_key.values_mut() {
        records.sort_by_key(|(position, _)| *position);
        let partitions = BTreeSet::from_iter(records.iter().map(|(first, _)| first.partition));
        if partitions.len() > 1 {
            let name = &observed.setup.outputs[output].name;
            checked.order_unknown = Some(format!(
                "the records of one key are in several partitions of {name}, which have no common \
                 order"
            ));
        }
        for neighbours in
            records.chunk_by(|(first, _), (next, _)| first.partition == next.partition)
        {
            checked.ordered_pairs += neighbours.len() as u64 - 1;
            let mut highest = 0;
            for (_, record) in neighbours {
                if record.number < highest {
                    let at_ms = record.arrivals_ms(output).next();
                    checked.anomalies.push(Anomaly::new(Kind::Reordered, output, record, at_ms));
                }
                highest = highest.max(record.number);
            }
        }
    }
}

/// The anomaly that no record of some key has arrived since the last fault.
fn idle_key(observed: &Observed) -> Anomaly {
    Anomaly {
        kind: Kind::Stuck,
        cause: None,
        output: observed.required_outputs().next().unwrap_or_default(),
        record: None,
        at_ms: u64::MAX,
        is_committed_early: false,
    }
}
