//! Measures the latency of each setting at rising rates, until it does not sustain one.
//!
//! What counts is the growth of the high watermarks: with acks=0 and acks=1, a producer can send
//! faster than the followers replicate. No step is above the plan's `limits.highest_rate`.

use super::{base_rate, percentile_ms};
use crate::processors::ProcessorTimes;
use admin::{Admin, Bootstrap, log_bounds};
use anyhow::{Context, Result, anyhow};
use clients::meter::Meter;
use plan::{Plan, TargetKind};
use reports::compare::{Cost, LoadStep, Samples};
use running_time::{Instant, WaitError, wait_for};
use std::sync::mpsc::channel;
use std::time::Duration;
use targets::external::volume;

/// The highest load of a plan without a limit.
const BYTES_PER_S_MAX: u64 = 128_000_000;
/// The rates that are measured, called steps, in thousandths of the highest rate.
const STEPS_PER_MILLE: [u64; 5] = [4, 20, 100, 400, 1_000];
/// A rate is sustained if the high watermarks grow by this part of it. They move once in a round
/// trip, so a short measurement is not more exact.
const SUSTAINED_SHARE: f64 = 0.9;
/// A machine that is busy for this part of the time may limit the load. Threads that wait for each
/// other leave some time idle even if the processors limit them.
const BUSY_SHARE: f64 = 0.8;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// The rates of the steps for these paired plans, in records a second and in rising order.
///
/// # Errors
/// Why the load does not rise: a driver, no usable `limits.highest_rate`, or steps without length.
pub fn rates(plans: &[&Plan]) -> Result<Vec<u64>, &'static str> {
    let plan = plans[0];
    if plans.iter().any(|plan| !plan.workload.client.is_built_in()) {
        return Err("the pipe to a driver would limit it; use --client librdkafka");
    }
    if plan.limits.highest_rate.is_none() && plan.target.kind == TargetKind::External {
        return Err("your cluster needs a limit, such as --set limits.highest_rate=20000/s");
    }
    if step_length(plan).is_zero() {
        return Err("its steps have no length; use --set time.throughput=2s");
    }
    let limit = plan.limits.highest_rate.and_then(|limit| limit.per_second);
    let highest = limit.unwrap_or(BYTES_PER_S_MAX / record_bytes(plan));
    if highest <= base_rate(plan) {
        return Err("limits.highest_rate is not above the plan's rate");
    }
    let steps = STEPS_PER_MILLE.iter().map(|part| highest.saturating_mul(*part) / 1_000);
    Ok(steps.filter(|rate| *rate > base_rate(plan)).collect())
}

/// The most bytes that the steps with these rates write to a broker, for so many settings.
pub fn bytes_max(plan: &Plan, rates: &[u64], settings: usize, trials: u32) -> u64 {
    // Each step begins with one more load, which warms up the brokers.
    let loads = f64::from(trials) * settings as f64 + 1.0;
    let records = rates.iter().sum::<u64>() as f64 * step_length(plan).as_secs_f64() * loads;
    let bytes = (records * record_bytes(plan) as f64) as u64;
    // A topic with few partitions may use only some of the brokers.
    let brokers =
        plan.target.nodes.min(plan.topic.partitions.max(plan.topic.replication_factor.into()));
    let even_share =
        bytes.saturating_mul(plan.topic.replication_factor.into()) / u64::from(brokers);
    plan.topic.share_of_fullest_broker(bytes).unwrap_or(even_share)
}

fn record_bytes(plan: &Plan) -> u64 {
    super::settings(plan).record_bytes.mean() as u64
}

fn step_length(plan: &Plan) -> Duration {
    Duration::from_millis(plan.time.throughput.map_or(0, |length| length.0))
}

pub struct RisingLoad<'a> {
    plan: &'a Plan,
    /// The producer of each setting, in the order of the costs.
    meters: &'a [Meter],
    bootstrap: &'a Bootstrap,
    admin: Admin,
    trials: u32,
    may_continue: &'a dyn Fn() -> Result<()>,
    /// The most that the steps so far have written to a disk.
    written_bytes: u64,
}

/// The trials of one setting at one rate.
#[derive(Clone, Default)]
struct Measurements {
    latency_p50_ms: Samples,
    latency_p99_ms: Samples,
    committed_per_s: Samples,
    /// The part of the time in which the processors were busy, or the busiest thread of highwater,
    /// whichever is higher. Empty: unknown.
    busy_share: Samples,
}

impl<'a> RisingLoad<'a> {
    pub fn new(
        plan: &'a Plan,
        meters: &'a [Meter],
        bootstrap: &'a Bootstrap,
        trials: u32,
        may_continue: &'a dyn Fn() -> Result<()>,
    ) -> Self {
        let admin = Admin::new(bootstrap, Duration::from_secs(10));
        RisingLoad { plan, meters, bootstrap, admin, trials, may_continue, written_bytes: 0 }
    }

    /// Adds a step to the cost of each setting that has sustained all earlier ones.
    pub fn measure(&mut self, rate: u64, costs: &mut [Cost]) -> Result<()> {
        let is_rising =
            |cost: &Cost| cost.missing.is_none() && cost.steps.iter().all(|step| step.is_sustained);
        // The settings that take part, by their index in `costs`.
        let mut settings =
            Vec::from_iter((0..costs.len()).filter(|setting| is_rising(&costs[*setting])));
        let Some(&last) = settings.last() else { return Ok(()) };
        if let Err(why) = self.reserve_space(rate, settings.len()) {
            let why = format!("the load did not rise to {rate} records a second: {why:#}");
            settings.iter().for_each(|setting| costs[*setting].missing = Some(why.clone()));
            return Ok(());
        }
        // The first load only warms up the brokers, and its result is dropped.
        self.run_trial(last, rate, &mut Measurements::default())?;
        let mut measured = vec![Measurements::default(); costs.len()];
        for _ in 0..self.trials {
            for &setting in &settings {
                self.run_trial(setting, rate, &mut measured[setting])?;
            }
            // The order alternates, so that a drift in the machine's speed favours no setting.
            settings.reverse();
        }
        for setting in settings {
            std::mem::take(&mut measured[setting]).add_to(&mut costs[setting], rate);
        }
        Ok(())
    }

    /// Counts the bytes of the next step as written, and fails if the disks have no room for them.
    fn reserve_space(&mut self, rate: u64, settings: usize) -> Result<()> {
        let brokers = self.admin.cluster(Some(&[]))?.brokers;
        // Local brokers share one disk.
        let brokers_per_disk =
            if self.plan.target.kind == TargetKind::External { 1 } else { brokers.len() };
        let bytes = bytes_max(self.plan, &[rate], settings, self.trials);
        self.written_bytes =
            self.written_bytes.saturating_add(bytes.saturating_mul(brokers_per_disk as u64));
        volume::check(self.written_bytes, self.bootstrap, &brokers, "time.throughput=1s")
            .map(drop)
            .map_err(|why| anyhow!(why))
    }

    /// Sends at this rate with one setting, adds the result to `measured`, and waits until the
    /// followers have caught up.
    fn run_trial(&mut self, setting: usize, rate: u64, measured: &mut Measurements) -> Result<()> {
        (self.may_continue)()?;
        let (meter, length) = (&self.meters[setting], step_length(self.plan));
        let (load, samples, machine_share) = std::thread::scope(|scope| {
            let (connecting, connected) = channel::<()>();
            let producer = scope.spawn(move || meter.load(rate, length, || drop(connecting)));
            // Returns when the producer has dropped the sender.
            let _ = connected.recv();
            let (began, times_before) = (Instant::now(), ProcessorTimes::now());
            let mut samples = Vec::new();
            while !producer.is_finished() && began.elapsed() < length {
                samples.extend(self.committed(meter).map(|records| (began.elapsed(), records)));
                std::thread::park_timeout(SAMPLE_INTERVAL);
            }
            let machine_share = times_before.and_then(ProcessorTimes::busy_share);
            let load = producer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            (load, samples, machine_share)
        });
        let load = load.with_context(|| format!("a send failed at {rate} records a second"))?;
        measured.latency_p50_ms.push(percentile_ms(&load.latencies, 50));
        measured.latency_p99_ms.push(percentile_ms(&load.latencies, 99));
        measured.committed_per_s.push(
            growth_per_s(&samples)
                .context("too few offsets could be read under load; raise [time] throughput")?,
        );
        if let Some(busy) = machine_share {
            measured.busy_share.push(load.busy_share.max(busy));
        }
        self.wait_for_followers(meter)
    }

    fn wait_for_followers(&mut self, meter: &Meter) -> Result<()> {
        let (limit, may_continue) =
            (Duration::from_millis(self.plan.time.settle.0), self.may_continue);
        wait_for("the followers have caught up", limit, &|| may_continue().is_err(), || {
            let before = self.committed(meter);
            log_bounds::check_replicated(&mut self.admin, &meter.topic, meter.partitions)?;
            if self.committed(meter) != before {
                return Err(WaitError::Retry("they still copy records".into()));
            }
            Ok(())
        })?;
        Ok(())
    }

    /// The sum of the high watermarks, if all are known.
    fn committed(&mut self, meter: &Meter) -> Option<i64> {
        let bounds = log_bounds::present(&mut self.admin, &meter.topic);
        (bounds.len() == meter.partitions as usize)
            .then(|| bounds.iter().map(|(_, log)| log.end).sum())
    }
}

impl Measurements {
    fn add_to(self, cost: &mut Cost, rate_per_s: u64) {
        let Measurements { latency_p50_ms, latency_p99_ms, committed_per_s, busy_share } = self;
        let needed_per_s = SUSTAINED_SHARE * rate_per_s as f64;
        let is_sustained = committed_per_s.median().is_some_and(|median| median >= needed_per_s);
        let is_machine_busy = busy_share.median().map(|share| share >= BUSY_SHARE);
        // The throughput is the cluster's limit only if this machine had time left.
        if !is_sustained && is_machine_busy == Some(false) {
            cost.throughput_per_s = committed_per_s;
        }
        cost.steps.push(LoadStep {
            rate_per_s,
            latency_p50_ms,
            latency_p99_ms,
            is_sustained,
            is_machine_busy,
        });
    }
}

/// The records a second by which the sampled high watermarks grew. It leaves out the first quarter
/// of the time, in which the queues fill.
fn growth_per_s(samples: &[(Duration, i64)]) -> Option<f64> {
    let ((end, last), earlier) = samples.split_last()?;
    let (start, first) = earlier.iter().rfind(|(at, _)| *at <= *end / 4).or(earlier.first())?;
    Some((last - first) as f64 / (*end - *start).as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_of_the_load_is_not_part_of_the_throughput() {
        let samples = [(0, 0), (1, 10), (2, 110), (4, 310)]
            .map(|(s, records)| (Duration::from_secs(s), records));
        assert_eq!(growth_per_s(&samples), Some(100.0));
        assert_eq!(growth_per_s(&samples[..1]), None);
    }

    #[test]
    fn on_an_external_cluster_the_load_rises_only_to_a_given_limit() {
        let rates = |limit: &str| {
            let text = format!(
                "schema = 1\nname = 'p'\ntime.throughput = '2s'\n{limit}\n\
                 target = {{ kind = 'external', bootstrap = ['kafka:9092'] }}"
            );
            rates(&[&plan::load("p", &text, &[]).expect("a valid plan").plan]).ok()
        };
        assert_eq!(rates(""), None);
        assert_eq!(rates("limits.highest_rate = '500/s'"), None);
        assert_eq!(rates("limits.highest_rate = '20000/s'"), Some(vec![2_000, 8_000, 20_000]));
    }

    #[test]
    fn a_highest_rate_is_a_figure_only_if_the_processors_had_time_left() {
        let highest = |committed_per_s: f64, busy_share: Option<f64>| {
            let mut cost = Cost::default();
            let (committed_per_s, busy_share) =
                (Samples::from_iter([committed_per_s]), Samples::from_iter(busy_share));
            Measurements { committed_per_s, busy_share, ..Default::default() }
                .add_to(&mut cost, 1_000);
            cost.throughput_per_s.median()
        };
        assert_eq!(highest(600.0, Some(0.3)), Some(600.0));
        assert_eq!(highest(600.0, Some(0.95)), None);
        assert_eq!(highest(600.0, None), None);
        assert_eq!(highest(990.0, Some(0.3)), None, "the limit was not reached");
    }
}
