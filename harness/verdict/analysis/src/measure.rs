//! Measures availability, latency and recovery from the history, and the availability of metadata
//! from the observations.
//!
//! Latency counts from the *intended* time of a send (open loop, no coordinated omission). Sends
//! without an outcome count against availability, and an outage that is open at the end counts too.
//! Losses and promises are left to the checker and the judge.
//!
//! A deleted topic has no outages. A send that fails or is late because the harness did not run is
//! not measured, as if it had not been due.

mod assignments;
mod open_sends;
mod outages;
mod reads;
mod recovery;
mod windows;

pub(crate) use assignments::Assignment;
use assignments::Assignments;
use hdrhistogram::Histogram;
use model::cluster::Observation;
use model::facts::HarnessPause;
use model::fault::FaultRecord;
use model::history::{
    Event, LogRef, Outcome, PassKind, Phase, RecordId, Seen, Session, Time, TopicRef,
};
use model::settings::ConsumerSettings;
use model::verdict::{Availability, Recovery};
pub use open_sends::OpenSends;
pub use outages::union_ms;
use reads::Reads;
use reports::facts::Series;
use rustc_hash::FxHashSet;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use windows::{Window, Windows};

/// The histogram's maximum. Latencies have three significant digits, and longer ones count as the
/// maximum.
const LATENCY_US_MAX: u64 = 600_000_000;
/// A partition with due sends and no acknowledgement for longer than this has an outage.
pub const OUTAGE_MS_MIN: u64 = 250;
/// How long the clients may need to reconnect after a pause of the harness: their requests had
/// timed out.
const RECONNECT_NS: u64 = 2_000_000_000;
/// Maximum number of points in a chart.
const SERIES_POINTS_MAX: u64 = 1000;

/// An outage of one partition: a period in which sends were due, and it acknowledged nothing, or
/// its readers received nothing. Times are milliseconds since the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    pub log: LogRef,
    pub from_ms: u64,
    pub to_ms: u64,
    /// No success came before the end of the load or of its topic, or a pause of the harness.
    pub is_open: bool,
    /// When the last send that was due during it was acknowledged; at least `to_ms`.
    pub drained_ms: u64,
}

impl Gap {
    fn ended(log: LogRef, from_ms: u64, to_ms: u64) -> Gap {
        Gap { log, from_ms, to_ms, is_open: false, drained_ms: to_ms }
    }
}

/// Every outage of every partition, and what the clients did meanwhile.
#[derive(Default)]
pub(crate) struct Gaps {
    pub writes: Vec<Gap>,
    pub reads: Vec<Gap>,
    pub assignments: Vec<Assignment>,
    /// The settings of the first group member, or else of the first reader, as its library uses
    /// them.
    pub consumer: Option<ConsumerSettings>,
}

/// A send in flight.
#[derive(Clone, Copy)]
struct Open {
    log: LogRef,
    intended_ns: u64,
    /// It was due after the start of the baseline.
    measured: bool,
    /// It was also due before the first fault.
    in_baseline: bool,
    /// The harness paused while it was in flight, or shortly before it was sent.
    disturbed: bool,
}

/// The sends that were due during the baseline.
#[derive(Default)]
struct Baseline {
    offered: u64,
    in_time: u64,
    misses: Vec<MissedSend>,
}

/// A send that was not acknowledged in time.
struct MissedSend {
    intended_ns: u64,
    answered_ns: Option<u64>,
}

impl Baseline {
    /// The share of sends that were acknowledged in time. Sends that were still open and in time at
    /// the first fault are excluded; if there are no others, the result is NaN.
    fn share(&self, first_fault_ms: u64, deadline_ms: u64) -> f64 {
        let is_cut_short = |miss: &&MissedSend| {
            let answered_ms = miss.answered_ns.map_or(u64::MAX, |at_ns| at_ns / 1_000_000);
            miss.intended_ns / 1_000_000 + deadline_ms >= first_fault_ms
                && answered_ms >= first_fault_ms
        };
        let cut_short = self.misses.iter().filter(is_cut_short).count();
        match self.offered {
            0 => 1.0,
            offered => self.in_time as f64 / (offered - cut_short as u64) as f64,
        }
    }
}

/// The acknowledgements of one partition.
#[derive(Clone, Copy)]
struct PartitionProgress {
    last_success_ns: u64,
    /// Intended time of the first send after the last success.
    waiting_since_ns: Option<u64>,
    /// The index of its last outage in [`Measure::gaps`].
    last_gap: Option<usize>,
}

/// Receives the events of a history; [`Measure::finish`] returns the results.
pub struct Measure {
    deadline_ms: u64,
    open: OpenSends<Open>,
    /// The sends before the first fault with their intended times, in the order in which they
    /// began. The front is the oldest one that is still in flight.
    begun: VecDeque<(RecordId, u64)>,
    /// Copies of other records that are about to be sent. No schedule offers them, so they are not
    /// measured.
    copies: FxHashSet<RecordId>,
    /// When a send last failed or got its response after the deadline.
    late_ns: u64,
    /// The latest intended time of a send that was acknowledged in time.
    in_time_ns: u64,
    windows: Windows,
    /// Latency of acknowledged sends in microseconds: of all, and of those before the first fault.
    latency: Histogram<u64>,
    baseline_latency: Histogram<u64>,
    progress: BTreeMap<LogRef, PartitionProgress>,
    reads: Reads,
    assignments: Assignments,
    topic_names: BTreeMap<TopicRef, String>,
    deleted_topics: BTreeSet<TopicRef>,
    /// Until when the clients reconnect after a pause of the harness.
    disturbed_until_ns: u64,
    /// The pauses of the harness that were long enough to disturb the clients.
    pauses: Vec<HarnessPause>,
    /// The outages of writes.
    gaps: Vec<Gap>,
    errors: BTreeMap<String, u64>,
    phases: Vec<(Phase, u64)>,
    /// The session and the pass of each reader that follows the load.
    live_readers: BTreeSet<(Session, u32)>,
    /// The name of the first consumer, and its first sessions: one for each topic.
    first_consumer: Option<(String, Vec<Session>)>,
    /// Number of acknowledged records, and of records that the first live reader has read.
    acknowledged: u64,
    seen_live: u64,
    /// When the baseline began.
    baseline_ns: Option<u64>,
    baseline: Baseline,
    load_ended_ns: Option<u64>,
    /// The time of the latest event.
    last_ns: u64,
}

/// The writes from the start of the baseline to the end of the load.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Service {
    pub load_ms: u64,
    /// The mean time between two sends to one partition.
    pub send_interval_ms: u64,
    pub deadline_ms: u64,
    pub sends: u64,
    /// Acknowledged within the deadline.
    pub sends_in_time: u64,
    /// The p99 latency of all sends. `None`: more than 1 % of them were never acknowledged.
    pub latency_p99_ms: Option<f64>,
    pub longest_outage_ms: u64,
    /// An outage had not ended when the load did.
    pub has_open_outage: bool,
    /// For how long highwater itself did not run. An outage can be that much longer.
    pub paused_ms: u64,
    /// A watch observed an event that began before the baseline.
    pub has_event_in_warm_up: bool,
}

/// The results.
pub struct Measured {
    pub availability: Availability,
    pub recoveries: Vec<Recovery>,
    pub series: Series,
    pub errors: BTreeMap<String, u64>,
    pub duration_ms: u64,
    /// Sends were due during the baseline.
    pub has_baseline: bool,
    pub(crate) service: Service,
    pub(crate) gaps: Gaps,
    windows: Windows,
}

impl Measured {
    /// Number of sends in flight at this time, in milliseconds since the start of the run.
    pub(crate) fn in_flight_at(&self, at_ms: u64) -> u64 {
        self.windows.open_at(at_ms)
    }
}

fn histogram() -> Histogram<u64> {
    Histogram::new_with_max(LATENCY_US_MAX, 3).expect("the bounds of the histogram are constants")
}

impl Measure {
    /// `deadline_ms`: maximum time from the intended time of a send to its acknowledgement, for a
    /// success.
    pub fn new(deadline_ms: u64) -> Self {
        Measure {
            deadline_ms,
            open: OpenSends::default(),
            begun: VecDeque::new(),
            copies: FxHashSet::default(),
            late_ns: 0,
            in_time_ns: 0,
            windows: Windows::default(),
            latency: histogram(),
            baseline_latency: histogram(),
            progress: BTreeMap::new(),
            reads: Reads::default(),
            assignments: Assignments::default(),
            topic_names: BTreeMap::new(),
            deleted_topics: BTreeSet::new(),
            disturbed_until_ns: 0,
            pauses: Vec::new(),
            gaps: Vec::new(),
            errors: BTreeMap::new(),
            phases: Vec::new(),
            live_readers: BTreeSet::new(),
            first_consumer: None,
            acknowledged: 0,
            seen_live: 0,
            baseline_ns: None,
            baseline: Baseline::default(),
            load_ended_ns: None,
            last_ns: 0,
        }
    }

    /// Whether enough of the baseline's sends that have an outcome were acknowledged in time.
    pub fn is_baseline_healthy(&self) -> bool {
        let Baseline { in_time, misses, .. } = &self.baseline;
        *in_time as f64 / (in_time + misses.len() as u64).max(1) as f64 >= judge::BASELINE_MIN
    }

    /// When a send last failed or got its response after the deadline, on the history's clock.
    pub fn late_ns(&self) -> u64 {
        self.late_ns
    }

    /// The latest intended time of a send that was acknowledged in time, on the history's clock.
    pub(crate) fn in_time_ns(&self) -> u64 {
        self.in_time_ns
    }

    /// The intended time of the oldest send in flight, on the history's clock. Only available
    /// before the first fault.
    pub fn oldest_open_ns(&self) -> Option<u64> {
        self.begun.front().map(|(_, intended_ns)| *intended_ns)
    }

    /// Adds the next event. Feed the events in the order of the history.
    pub fn feed(&mut self, time: &Time, event: &Event) {
        self.last_ns = self.last_ns.max(time.mono_ns);
        self.assignments.feed(time.mono_ns / 1_000_000, event);
        match event {
            Event::Phase { phase } => self.enter_phase(*phase, time.mono_ns),
            Event::TopicDeleted { topic } => self.on_topic_deleted(*topic, time.mono_ns),
            Event::HarnessPaused { for_ms } if *for_ms >= HarnessPause::DISTURBING_MS => {
                self.on_harness_pause(*for_ms, time.mono_ns)
            }
            Event::Copied { id, .. } => {
                self.copies.insert(*id);
            }
            Event::Send { id, .. } if self.copies.remove(id) => {}
            Event::Send { id, log, intended_mono_ns } => {
                self.on_send(*id, *log, *intended_mono_ns, time.mono_ns)
            }
            Event::Sent { id, outcome, error } => {
                self.on_outcome(*id, *outcome, error.as_deref(), time.mono_ns)
            }
            Event::ConsumerOpened { session, name, .. } if self.baseline_ns.is_none() => {
                let (first, sessions) =
                    self.first_consumer.get_or_insert((name.clone(), Vec::new()));
                if first == name {
                    sessions.push(*session);
                }
            }
            Event::PassBegan { reader, pass, kind: PassKind::Live } => {
                self.live_readers.insert((*reader, *pass));
                self.reads.reader_began();
            }
            Event::Polled { reader, pass, log, records } => {
                self.on_poll((*reader, *pass), *log, records, time.mono_ns)
            }
            Event::TransactionBegan { session, .. } => self.reads.transaction_began(*session),
            Event::TransactionEnding { session, commit, .. } => {
                self.reads.transaction_ending(*session, *commit, time.mono_ns)
            }
            Event::Topic { topic, name, .. } => {
                self.topic_names.insert(*topic, name.clone());
            }
            _ => {}
        }
    }

    /// Marks the sends in flight as disturbed by a pause that ended at `now_ns`.
    fn on_harness_pause(&mut self, length_ms: u64, now_ns: u64) {
        self.disturbed_until_ns = now_ns + RECONNECT_NS;
        self.pauses.push(HarnessPause { until_ms: now_ns / 1_000_000, length_ms });
        // A send that had missed its deadline before the pause is not excused by it.
        let missed_ns = self.deadline_ms * 1_000_000 + running_time::ALLOWANCE.as_nanos() as u64;
        for open in self.open.values_mut() {
            open.disturbed |= open.intended_ns + missed_ns >= now_ns;
        }
        self.reads.paused(now_ns, self.disturbed_until_ns);
    }

    fn on_poll(
        &mut self,
        reader: (Session, u32),
        log: LogRef,
        records: &[(i64, Seen)],
        now_ns: u64,
    ) {
        if !self.live_readers.contains(&reader) {
            return;
        }
        self.reads.received(log, now_ns);
        // A single live reader shows which records had become visible.
        let is_of_first =
            self.first_consumer.as_ref().is_some_and(|(_, all)| all.contains(&reader.0));
        if is_of_first || self.live_readers.first() == Some(&reader) {
            self.seen_live += records.len() as u64;
            self.windows.set_unread(now_ns, self.acknowledged.saturating_sub(self.seen_live));
        }
    }

    fn enter_phase(&mut self, phase: Phase, now_ns: u64) {
        if phase == Phase::Baseline && self.in_baseline() {
            self.restart_baseline(now_ns);
        }
        self.phases.push((phase, now_ns / 1_000_000));
        if phase == Phase::Heal && self.load_ended_ns.is_none() {
            self.load_ended_ns = Some(now_ns);
        }
    }

    /// Starts the baseline, or restarts it after a disturbance. Earlier events are checked, but not
    /// measured.
    fn restart_baseline(&mut self, now_ns: u64) {
        self.baseline_ns = Some(now_ns);
        self.open.values_mut().for_each(|open| (open.measured, open.in_baseline) = (false, false));
        self.windows = Windows::default();
        self.latency.reset();
        self.baseline_latency.reset();
        self.progress.clear();
        self.gaps.clear();
        self.reads.restart(now_ns);
        self.errors.clear();
        self.baseline = Baseline::default();
        self.phases.clear();
    }

    fn in_baseline(&self) -> bool {
        !self.phases.iter().any(|(phase, _)| *phase > Phase::Baseline)
    }

    /// No client can write to a deleted topic, so its outages end here.
    fn on_topic_deleted(&mut self, topic: TopicRef, now_ns: u64) {
        self.close_gaps(now_ns, |log| log.topic == topic);
        self.progress.retain(|log, _| log.topic != topic);
        self.reads.topic_deleted(topic, now_ns);
        self.deleted_topics.insert(topic);
    }

    fn on_send(&mut self, id: RecordId, log: LogRef, intended_ns: u64, now_ns: u64) {
        let measured = self.baseline_ns.is_some_and(|baseline_ns| intended_ns >= baseline_ns);
        let in_baseline = measured && self.in_baseline();
        let disturbed = now_ns < self.disturbed_until_ns;
        self.open.insert(id, Open { log, intended_ns, measured, in_baseline, disturbed });
        if self.in_baseline() {
            self.begun.push_back((id, intended_ns));
        }
        if !measured {
            return;
        }
        self.baseline.offered += u64::from(in_baseline);
        self.windows.open_send(now_ns);
        if self.deleted_topics.contains(&log.topic) {
            return;
        }
        let partition = self.progress.entry(log).or_insert(PartitionProgress {
            last_success_ns: intended_ns,
            waiting_since_ns: None,
            last_gap: None,
        });
        partition.waiting_since_ns.get_or_insert(intended_ns);
        self.reads.due(id.session, log, intended_ns);
    }

    fn on_outcome(&mut self, id: RecordId, outcome: Outcome, error: Option<&str>, now_ns: u64) {
        let Some(open) = self.open.remove(&id) else { return };
        // Keeps the oldest send in flight at the front.
        while self.begun.pop_front_if(|(begun, _)| !self.open.contains_key(begun)).is_some() {}
        let is_late = now_ns.saturating_sub(open.intended_ns) > self.deadline_ms * 1_000_000;
        let is_miss = is_late || !outcome.is_success();
        match is_miss {
            true => self.late_ns = now_ns,
            false => self.in_time_ns = self.in_time_ns.max(open.intended_ns),
        }
        if open.disturbed && is_miss {
            // An acknowledgement ends an outage, even if it is late.
            if outcome.is_success() && open.measured {
                self.record_success(&open, now_ns);
            }
            self.acknowledged += u64::from(outcome.is_success());
            return self.disregard(&open, now_ns);
        }
        if open.in_baseline && is_miss {
            let miss = MissedSend { intended_ns: open.intended_ns, answered_ns: Some(now_ns) };
            self.baseline.misses.push(miss);
        }
        self.baseline.in_time += u64::from(open.in_baseline && !is_miss);
        if !open.measured {
            self.acknowledged += u64::from(outcome.is_success());
            return;
        }
        self.windows.close_send(now_ns);
        if let Some(error) = error {
            *self.errors.entry(error.to_string()).or_default() += 1;
        }
        let latency_us = now_ns.saturating_sub(open.intended_ns) / 1000;
        match outcome {
            Outcome::Fail => self.windows.at(open.intended_ns).fail += 1,
            Outcome::Info => self.windows.at(open.intended_ns).info += 1,
            Outcome::Ok { .. } | Outcome::Unacknowledged => {
                let acknowledged = matches!(outcome, Outcome::Ok { .. });
                let in_time = latency_us <= self.deadline_ms * 1000;
                self.windows.add_success(open.intended_ns, acknowledged, in_time, latency_us);
                self.acknowledged += 1;
                self.latency.saturating_record(latency_us);
                if self.in_baseline() {
                    self.baseline_latency.saturating_record(latency_us);
                }
                self.record_success(&open, now_ns);
            }
        }
    }

    /// Leaves a send out whose outcome says nothing about the cluster.
    fn disregard(&mut self, open: &Open, now_ns: u64) {
        self.baseline.offered -= u64::from(open.in_baseline);
        if open.measured {
            self.windows.close_send(now_ns);
        }
    }

    /// Ends the partition's wait for an acknowledgement, and records the wait if it was an outage.
    /// Otherwise the send may belong to the backlog of the last outage.
    fn record_success(&mut self, open: &Open, now_ns: u64) {
        let Some(partition) = self.progress.get_mut(&open.log) else { return };
        let waiting_since_ns = partition.waiting_since_ns.unwrap_or(now_ns).min(now_ns);
        let from_ns = partition.last_success_ns.max(waiting_since_ns);
        let (from_ms, to_ms) = (from_ns / 1_000_000, now_ns / 1_000_000);
        (partition.last_success_ns, partition.waiting_since_ns) = (now_ns, None);
        if to_ms.saturating_sub(from_ms) >= OUTAGE_MS_MIN {
            partition.last_gap = Some(self.gaps.len());
            // The healing of all faults follows the load, and may be what ended the outage.
            let outage_ms = from_ms + OUTAGE_MS_MIN..to_ms;
            let is_open =
                self.load_ended_ns.is_some_and(|ns| outage_ms.contains(&(ns / 1_000_000)));
            self.gaps.push(Gap { is_open, ..Gap::ended(open.log, from_ms, to_ms) });
        } else if let Some(gap) = partition.last_gap.map(|index| &mut self.gaps[index])
            && open.intended_ns / 1_000_000 < gap.to_ms
        {
            gap.drained_ms = gap.drained_ms.max(to_ms);
        }
    }

    /// Counts open sends as failures and returns the results. `faults` in the order of their plan,
    /// `observations` in the order of time.
    pub fn finish(mut self, faults: &[FaultRecord], observations: &[Observation]) -> Measured {
        let end_ns = self.load_ended_ns.unwrap_or(self.last_ns);
        for open in std::mem::take(&mut self.open).into_values().filter(|open| open.measured) {
            if open.disturbed {
                self.disregard(&open, end_ns);
                continue;
            }
            self.windows.at(open.intended_ns).info += 1;
            if open.in_baseline {
                let intended_ns = open.intended_ns;
                self.baseline.misses.push(MissedSend { intended_ns, answered_ns: None });
            }
        }
        self.close_gaps(end_ns, |_| true);
        self.gaps.sort_by_key(|gap| (gap.from_ms, gap.to_ms, gap.log));
        let recoveries = recovery::recoveries(&self, faults, observations, end_ns / 1_000_000);
        let mut availability = self.availability(faults, &recoveries);
        let read_gaps = std::mem::take(&mut self.reads).finish(end_ns);
        self.add_outages(&mut availability, read_gaps.as_deref(), end_ns, faults, observations);
        Measured {
            service: self.service(availability.longest_outage_ms, end_ns / 1_000_000, faults),
            gaps: Gaps {
                writes: self.gaps,
                reads: read_gaps.unwrap_or_default(),
                assignments: self.assignments.all,
                consumer: self.assignments.consumer,
            },
            availability,
            recoveries,
            series: self.windows.series(SERIES_POINTS_MAX, self.phases),
            errors: self.errors,
            duration_ms: self.last_ns / 1_000_000,
            has_baseline: self.baseline.offered > 0,
            windows: self.windows,
        }
    }

    /// A partition without any further acknowledgement has an outage until the end of the load, or
    /// until its topic is deleted.
    fn close_gaps(&mut self, end_ns: u64, is_selected: impl Fn(&LogRef) -> bool) {
        for (log, partition) in self.progress.iter().filter(|(log, _)| is_selected(log)) {
            let Some(waiting_since_ns) = partition.waiting_since_ns else { continue };
            let (from_ms, to_ms) =
                (partition.last_success_ns.max(waiting_since_ns) / 1_000_000, end_ns / 1_000_000);
            if to_ms.saturating_sub(from_ms) >= OUTAGE_MS_MIN {
                self.gaps.push(Gap { is_open: true, ..Gap::ended(*log, from_ms, to_ms) });
            }
        }
    }

    fn service(&self, longest_outage_ms: u64, end_ms: u64, faults: &[FaultRecord]) -> Service {
        let total: Window = self.windows.iter().sum();
        let sends = u64::from(total.offered());
        // A send without an acknowledgement is slower than any other.
        let (rank, acknowledged) = ((sends * 99).div_ceil(100), self.latency.len());
        // The histogram rounds up to the next rank.
        let p99_us = || self.latency.value_at_quantile((rank as f64 - 0.5) / acknowledged as f64);
        let from_ms = self.baseline_ns.unwrap_or(0) / 1_000_000;
        let load_ms = end_ms.saturating_sub(from_ms);
        let pauses =
            self.pauses.iter().filter(|pause| (from_ms..=end_ms).contains(&pause.until_ms));
        let is_early = |fault: &FaultRecord| fault.asked_ms.is_some_and(|at_ms| at_ms < from_ms);
        Service {
            load_ms,
            send_interval_ms: load_ms.saturating_mul(self.progress.len() as u64) / sends.max(1),
            deadline_ms: self.deadline_ms,
            sends,
            sends_in_time: total.ok.into(),
            latency_p99_ms: (1..=acknowledged).contains(&rank).then(|| p99_us() as f64 / 1000.0),
            longest_outage_ms,
            has_open_outage: self.gaps.iter().any(|gap| gap.is_open),
            paused_ms: pauses.map(|pause| pause.length_ms).sum(),
            has_event_in_warm_up: faults.iter().any(|fault| fault.is_observed() && is_early(fault)),
        }
    }

    fn availability(&self, faults: &[FaultRecord], recoveries: &[Recovery]) -> Availability {
        let quantile_ms = |quantile: f64| self.latency.value_at_quantile(quantile) as f64 / 1000.0;
        let total: Window = self.windows.iter().sum();
        let (mut good_seconds, mut all_seconds) = (0, 0);
        for second in self.windows.seconds().filter(|second| second.offered() > 0) {
            all_seconds += 1;
            good_seconds += u64::from(second.is_good());
        }
        let first_fault_ms =
            faults.iter().filter_map(|fault| fault.asked_ms).min().unwrap_or(u64::MAX);
        let affected = recovery::affected(faults, recoveries, &self.gaps);
        let outside = |from_ms: u64| {
            !affected.iter().any(|&(from, to)| from_ms + 1000 > from && from_ms < to)
        };
        let seconds = self.windows.seconds_at().filter(|(from_ms, _)| outside(*from_ms));
        let outside_faults: Window = seconds.map(|(_, second)| second).sum();
        let outages = || self.gaps.iter().map(|gap| (gap.from_ms, gap.to_ms));
        Availability {
            is_unmeasured: total.offered() == 0,
            request: total.success_share(),
            windowed: if all_seconds == 0 { 0.0 } else { good_seconds as f64 / all_seconds as f64 },
            longest_outage_ms: outages().map(|(from_ms, to_ms)| to_ms - from_ms).max().unwrap_or(0),
            total_outage_ms: union_ms(outages()),
            deadline_ms: self.deadline_ms,
            latency_p50_ms: quantile_ms(0.5),
            latency_p99_ms: quantile_ms(0.99),
            latency_p999_ms: quantile_ms(0.999),
            latency_max_ms: self.latency.max() as f64 / 1000.0,
            outside_faults: outside_faults.success_share(),
            baseline: self.baseline.share(first_fault_ms, self.deadline_ms),
            ..Availability::default()
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
