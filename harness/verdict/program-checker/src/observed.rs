//! What a history has shown so far. A run reads its progress from it, and the checks their input.

use crate::history::{
    Client, Entry, Event, FoundCopy, Output, OutputKind, Phase, Position, Setup, Write,
};
use std::collections::{BTreeMap, BTreeSet};

/// For so long after a delivery, the program counts as working.
const RECENT_MS: u64 = 2_000;
/// A record that took so long has waited in a backlog.
const LATE_MS: u64 = 10_000;

/// The sum of the entries passed to [`Observed::add`], during a run or after it.
#[derive(Debug, Default)]
pub struct Observed {
    pub setup: Setup,
    pub phase: Phase,
    pub clients: BTreeSet<Client>,
    /// In the order of time.
    pub exits: Vec<Exit>,
    /// The status of each process that has ended for any reason, by the time of that.
    pub(crate) ends: BTreeMap<u64, String>,
    /// The latest reason for which the input has not acknowledged a record.
    pub input_error: Option<String>,
    /// By output: the latest error of a read, and the first record without an id.
    pub output_errors: BTreeMap<usize, String>,
    pub unidentified: BTreeMap<usize, String>,
    /// The records by their number.
    pub(crate) records: BTreeMap<u32, Record>,
    /// By key: the deliveries of its records, in the order of time.
    deliveries: BTreeMap<u32, Vec<Delivered>>,
    /// By key: the records that have not arrived, and precede no record that has.
    waiting: BTreeMap<u32, BTreeSet<u32>>,
    /// The records that have not arrived although a later one of their key has: by number, the time
    /// of that arrival.
    gaps: BTreeMap<u32, u64>,
    /// By partition of the input topic: the program's commits, in the order of time.
    pub(crate) commits: BTreeMap<u32, Vec<Commit>>,
    /// The committed offsets in the input topic at the end, by group and partition.
    pub(crate) final_offsets: BTreeMap<String, BTreeMap<u32, i64>>,
    /// By output: the values of [`FoundCopy::times`].
    pub(crate) times_of_ids: BTreeMap<usize, BTreeSet<u32>>,
    /// When the phase [`Phase::Load`] began, and when it ended.
    load_began_ms: Option<u64>,
    pub(crate) load_ended_ms: Option<u64>,
    pub(crate) is_drained: bool,
    /// The outputs that the final reads covered completely. `None` stands for the input topic.
    read_to_end: BTreeSet<Option<usize>>,
}

/// An exit of an instance that highwater had not stopped.
#[derive(Debug)]
pub struct Exit {
    pub at_ms: u64,
    pub instance: String,
    pub status: String,
}

/// One record of the input.
#[derive(Debug, Default)]
pub struct Record {
    pub number: u32,
    pub key: u32,
    pub phase: Phase,
    pub sent_ms: u64,
    pub is_acknowledged: bool,
    /// When its send had ended.
    pub outcome_ms: Option<u64>,
    /// When it had appeared in all required outputs, or as a dead letter, while the program ran.
    pub delivered_ms: Option<u64>,
    /// The output and the time of each copy that appeared while the program ran.
    pub(crate) arrivals: Vec<(usize, u64)>,
    pub(crate) writes: Vec<Attempt>,
    /// The output and the position of each copy that the final reads found.
    pub(crate) copies: Vec<(usize, Position)>,
    /// Where the final reads found it in the input topic.
    pub(crate) in_input: Vec<Position>,
}

/// A Produce request with a record, as the proxy saw it.
#[derive(Debug)]
pub(crate) struct Attempt {
    pub output: usize,
    /// The time of the response.
    pub at_ms: u64,
    pub write: Write,
}

/// The time at which a record had reached all outputs, or the dead-letter topic.
#[derive(Clone, Copy, Debug)]
struct Delivered {
    at_ms: u64,
    sent_ms: u64,
    is_dead_letter: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Commit {
    pub at_ms: u64,
    pub offset: i64,
}

impl Record {
    /// When each of its copies appeared in an output while the program ran, by the run's clock.
    pub fn arrivals_ms(&self, output: usize) -> impl Iterator<Item = u64> {
        self.arrivals.iter().filter(move |(number, _)| *number == output).map(|(_, at_ms)| *at_ms)
    }

    /// Whether the program must deliver it: it is no probe, and the input has accepted it. An input
    /// topic may have a record whose acknowledgement highwater did not get.
    fn is_due(&self) -> bool {
        self.phase != Phase::Probing && (self.is_acknowledged || !self.in_input.is_empty())
    }

    pub(crate) fn delay_ms(&self) -> Option<u64> {
        self.delivered_ms?.checked_sub(self.sent_ms)
    }

    /// Whether the proxy or a reader has seen it on its way to any output.
    pub fn is_written(&self) -> bool {
        !self.writes.is_empty() || !self.arrivals.is_empty()
    }

    pub(crate) fn positions(&self, output: usize) -> impl Iterator<Item = Position> {
        self.copies
            .iter()
            .filter(move |(number, _)| *number == output)
            .map(|(_, position)| *position)
    }

    pub(crate) fn is_in(&self, output: usize) -> bool {
        self.positions(output).next().is_some()
    }
}

impl Observed {
    /// Adds the next entry of the history. It ignores what an event says about a record that was
    /// never sent.
    pub fn add(&mut self, Entry { at_ms, event }: Entry) {
        match event {
            Event::Setup(setup) => self.setup = setup,
            Event::Phase { phase } => {
                match (self.phase, phase) {
                    (_, Phase::Load) => self.load_began_ms = Some(at_ms),
                    (Phase::Load, _) => self.load_ended_ms = Some(at_ms),
                    _ => {}
                }
                self.phase = phase;
            }
            Event::Send { record: number, key } => {
                let (phase, sent_ms) = (self.phase, at_ms);
                let record = Record { number, key, phase, sent_ms, ..Record::default() };
                self.records.insert(number, record);
                self.waiting.entry(key).or_default().insert(number);
            }
            Event::Sent { record, error } => {
                self.change(record, |record| {
                    (record.outcome_ms, record.is_acknowledged) = (Some(at_ms), error.is_none());
                });
                self.input_error = error.or(self.input_error.take());
            }
            Event::Arrived { output, records } => {
                records.into_iter().for_each(|number| self.add_arrival(number, output, at_ms));
            }
            Event::Unidentified { output, text } => {
                self.unidentified.insert(output, text);
            }
            Event::Unreadable { output, error } => {
                self.output_errors.insert(output, error);
            }
            Event::Exited { instance, status } => {
                self.ends.insert(at_ms, status.clone());
                self.exits.push(Exit { at_ms, instance, status });
            }
            Event::Stopped { status } => {
                self.ends.insert(at_ms, status);
            }
            Event::Client { client } => {
                self.clients.insert(client);
            }
            Event::Produced { output, records, write } => {
                for number in records {
                    self.change(number, |record| {
                        record.writes.push(Attempt { output, at_ms, write: write.clone() });
                    });
                }
            }
            Event::Committed { partition, offset } => {
                self.commits.entry(partition).or_default().push(Commit { at_ms, offset });
            }
            Event::Drained => self.is_drained = true,
            Event::Read { output, records } => {
                for FoundCopy { record: number, position, times } in records {
                    if let Some(output) = output {
                        self.times_of_ids.entry(output).or_default().insert(times);
                    }
                    self.change(number, |record| match output {
                        Some(output) => record.copies.push((output, position)),
                        None => record.in_input.push(position),
                    });
                }
            }
            Event::ReadToEnd { output } => {
                self.read_to_end.insert(output);
            }
            Event::Offsets { group, offsets } => {
                self.final_offsets.insert(group, offsets.into_iter().collect());
            }
        }
    }

    fn change(&mut self, number: u32, change: impl FnOnce(&mut Record)) {
        if let Some(record) = self.records.get_mut(&number) {
            change(record);
        }
    }

    fn add_arrival(&mut self, number: u32, output: usize, at_ms: u64) {
        self.change(number, |record| record.arrivals.push((output, at_ms)));
        let Some(record) = self.records.get(&number) else { return };
        let is_in = |output| record.arrivals_ms(output).next().is_some();
        let is_dead_letter = self.dead_letter_output().is_some_and(is_in);
        let is_delivered = is_dead_letter || self.required_outputs().all(is_in);
        if is_delivered && record.delivered_ms.is_none() {
            let delivered = Delivered { at_ms, sent_ms: record.sent_ms, is_dead_letter };
            self.deliveries.entry(record.key).or_default().push(delivered);
            let waiting = self.waiting.entry(record.key).or_default();
            // The earlier records of the key that still wait have now been passed over.
            self.gaps.extend(waiting.extract_if(..=number, |_| true).map(|passed| (passed, at_ms)));
            self.gaps.remove(&number);
            self.change(number, |record| record.delivered_ms = Some(at_ms));
        }
    }

    /// The number of the next record.
    pub fn sent(&self) -> u32 {
        self.records.len() as u32
    }

    /// The number of records that have reached the outputs.
    pub fn delivered(&self) -> u64 {
        self.deliveries.values().map(|deliveries| deliveries.len() as u64).sum()
    }

    /// All records by number, including probes and those that were not acknowledged.
    pub fn records(&self) -> impl Iterator<Item = &Record> {
        self.records.values()
    }

    /// The records that the program is responsible for.
    pub fn due(&self) -> impl Iterator<Item = &Record> {
        self.records().filter(|record| record.is_due())
    }

    /// The outputs that every record must reach.
    pub fn required_outputs(&self) -> impl Iterator<Item = usize> {
        (0..self.setup.outputs.len()).filter(|output| Some(*output) != self.dead_letter_output())
    }

    /// Its place in [`Setup::outputs`]; `None`: the program has no dead-letter topic.
    pub fn dead_letter_output(&self) -> Option<usize> {
        self.setup.outputs.iter().position(|output| output.kind == OutputKind::DeadLetterTopic)
    }

    pub(crate) fn is_dead_letter(&self, record: &Record) -> bool {
        self.dead_letter_output().is_some_and(|output| record.is_in(output))
    }

    /// When a further record of this key first arrived after this time. A program that writes only
    /// dead letters has not resumed.
    fn next_delivery_ms(&self, key: u32, since_ms: u64) -> Option<u64> {
        let deliveries = self.deliveries.get(&key)?;
        let next = deliveries.partition_point(|delivered| delivered.at_ms < since_ms);
        let regular = deliveries[next..].iter().find(|delivered| !delivered.is_dead_letter);
        regular.map(|delivered| delivered.at_ms)
    }

    /// When further records of all keys had arrived after this time.
    pub fn resumed_ms(&self, since_ms: u64) -> Option<u64> {
        let mut latest_ms = since_ms;
        for key in 0..self.setup.keys {
            latest_ms = latest_ms.max(self.next_delivery_ms(key, since_ms)?);
        }
        Some(latest_ms)
    }

    /// Whether [`Setup::patience_ms`] has passed without the delivery of a record from before
    /// `since_ms`. Later records are no progress: they may overtake those of a stuck partition.
    pub fn is_idle(&self, since_ms: u64, now_ms: u64) -> bool {
        let latest = self.deliveries.values().filter_map(|deliveries| {
            let recent = deliveries.partition_point(|delivered| delivered.at_ms <= since_ms);
            deliveries[recent..].iter().rfind(|delivered| delivered.sent_ms <= since_ms)
        });
        let progress_ms = latest.map(|delivered| delivered.at_ms).max().unwrap_or(since_ms);
        now_ms >= progress_ms.saturating_add(self.setup.patience_ms)
    }

    /// Whether the program is delivering records that have waited for long. In an outage it is not.
    pub fn is_catching_up(&self, now_ms: u64) -> bool {
        let mut latest = self.deliveries.values().filter_map(|deliveries| deliveries.last());
        latest.any(|delivered| {
            now_ms <= delivered.at_ms + RECENT_MS && delivered.at_ms >= delivered.sent_ms + LATE_MS
        })
    }

    /// Whether the program has passed over a record from before `since_ms` within its patience, and
    /// has committed no offset since. Its next commit decides whether that record is lost.
    pub fn may_commit_past_gap(&self, since_ms: u64, now_ms: u64) -> bool {
        let commits = self.commits.values().filter_map(|commits| commits.last());
        let committed_ms = commits.map(|commit| commit.at_ms).max().unwrap_or(0);
        let oldest_ms = committed_ms.max(now_ms.saturating_sub(self.setup.patience_ms));
        let is_open = |(number, passed_ms): (&u32, &u64)| {
            let record = &self.records[number];
            *passed_ms > oldest_ms && record.is_due() && record.sent_ms <= since_ms
        };
        self.setup.is_input_topic && self.gaps.iter().any(is_open)
    }

    /// The copies in this output that each record of the baseline had before any fault; at least 1.
    /// A program may write several records for one.
    pub(crate) fn regular_copies(&self, output: usize) -> usize {
        let baseline = Vec::from_iter(self.due().filter(|record| record.phase == Phase::Baseline));
        let is_before_load = |at_ms: &u64| self.load_began_ms.is_some_and(|ms| *at_ms <= ms);
        // Only the first half counts: of later records, only the first copy is certain to have
        // arrived.
        let earlier = baseline[..baseline.len() / 2].iter();
        let copies =
            earlier.map(|record| record.arrivals_ms(output).filter(is_before_load).count());
        copies.min().unwrap_or(1).max(1)
    }

    /// Why the absence of a record in the final reads shows nothing.
    pub(crate) fn why_incomplete(&self) -> Option<String> {
        if !self.is_drained {
            return Some("the run ended before the program had delivered its records".into());
        }
        if self.setup.is_input_topic && !self.read_to_end.contains(&None) {
            return Some(format!("{} was not read to its end", self.setup.input));
        }
        (0..self.setup.outputs.len()).find_map(|output| self.why_unread(output))
    }

    fn why_unread(&self, output: usize) -> Option<String> {
        let Output { name, kind } = &self.setup.outputs[output];
        if !self.read_to_end.contains(&Some(output)) {
            let error = self.output_errors.get(&output).map(|error| format!(": {error}"));
            return Some(format!("{name} was not read to its end{}", error.unwrap_or_default()));
        }
        // A pipe hides the failure of its first command.
        let is_empty = !self.records().any(|record| record.is_in(output));
        (*kind == OutputKind::Sink && is_empty).then(|| {
            "the output command listed no record after the program's shutdown; it must work \
             without the program"
                .into()
        })
    }
}
