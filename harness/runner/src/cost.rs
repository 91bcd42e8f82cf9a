//! Measures what the settings of paired plans cost on a cluster without faults.
//!
//! The latencies of all settings are measured at the same time, so that they share the noise.
//! Throughput is measured for one setting at a time, as the growth of the high watermarks: with
//! acks=0 and acks=1, a producer can send faster than the followers replicate.

use crate::driver::Driver;
use crate::gate::Gate;
use crate::request::Request;
use crate::stages::prepare::{settings, with_own_topics};
use crate::testbed::Testbed;
use crate::variant::in_parallel;
use admin::{Admin, Bootstrap, log_bounds};
use anyhow::{Context, Result, anyhow};
use clients::meter::Meter;
use clients::profile;
use plan::{Plan, TargetKind};
use reports::compare::Cost;
use running_time::{Clock, Instant, WaitError, wait_for, wall_ms};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;
use suite::CreatedTopic;
use targets::external::volume;
use targets::{Cluster, Found, connection, startup};

const LATENCY_LENGTH: Duration = Duration::from_secs(4);
const WARM_UP_LENGTH: Duration = Duration::from_secs(2);
/// For a plan without a limit.
const LATENCY_RATE: u64 = 1_000;
/// A measurement of throughput ends early when it has written this much for each of its planned
/// milliseconds: 128 MiB a second.
const BYTES_PER_MS_MAX: u64 = (128 << 20) / 1_000;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// Adds `trials` measurements to the cost of each plan, also if an error ends them early. The plans
/// have no faults.
pub fn measure(
    mut request: Request<'_>,
    paired: &[Plan],
    trials: u32,
    costs: &mut [Cost],
) -> Result<()> {
    let (found, started_wall_ms) = (Found::of(request.plan)?, wall_ms());
    Gate::admit(&found, &request)?;
    running_time::start().context("the operating system refused a thread")?;
    let plans = with_own_topics(&request, paired, started_wall_ms);
    let directory = request.store.create_run("no-faults", request.seed, started_wall_ms)?;
    let start = |(run, plan): &(u64, Plan)| {
        Driver::start(plan, *run, &mut settings(plan), directory.path(), request.store)
    };
    let drivers: Vec<_> = plans.iter().map(start).collect::<Result<_>>()?;
    let mut testbed = Testbed::create(found, &mut request, &plans, directory, started_wall_ms)?;
    let plans = Vec::from_iter(plans.iter().map(|(_, plan)| plan));
    let measured = rounds(&plans, &drivers, testbed.cluster.as_mut(), trials, costs, &|| {
        request.interrupt.is_set()
    });
    testbed.stop();
    measured.and(testbed.remove(false).1)
}

/// The most bytes that the measurements of throughput write to each broker, for so many settings.
pub fn bytes_max(plan: &Plan, settings: usize, trials: u32) -> u64 {
    let rounds = (u64::from(trials) + 1) * settings as u64;
    let bytes = throughput_ms(plan).saturating_mul(BYTES_PER_MS_MAX * rounds);
    // On a large cluster, few partitions are on few brokers.
    let brokers =
        plan.target.nodes.min(plan.topic.partitions.max(plan.topic.replication_factor.into()));
    let even = bytes.saturating_mul(plan.topic.replication_factor.into()) / u64::from(brokers);
    plan.topic.share_of_fullest_broker(bytes).unwrap_or(even)
}

fn throughput_ms(plan: &Plan) -> u64 {
    plan.time.throughput.map_or(0, |length| length.0)
}

fn rounds(
    plans: &[&Plan],
    drivers: &[Option<Driver>],
    cluster: &mut dyn Cluster,
    trials: u32,
    costs: &mut [Cost],
    interrupted: &dyn Fn() -> bool,
) -> Result<()> {
    let started = startup::start(plans, cluster, Clock::start(), interrupted)?;
    let (plan, bootstrap) = (plans[0], cluster.bootstrap());
    let meters =
        plans.iter().zip(&started).map(|(plan, one)| meter(plan, &one.topics[0], &bootstrap));
    let meters = Vec::from_iter(meters);
    let mut admin = Admin::new(&bootstrap, Duration::from_secs(10));
    let no_throughput = match throughput_ms(plan) {
        _ if drivers.iter().any(Option::is_some) => {
            Some("the pipe to a driver would limit it; use --client librdkafka".to_string())
        }
        0 => Some(
            "it needs the highest possible load; to allow that, use --set time.throughput=2s"
                .to_string(),
        ),
        _ => {
            let brokers = admin.cluster(Some(&[]))?.brokers;
            // Local brokers share one disk.
            let sharing = if plan.target.kind == TargetKind::External { 1 } else { brokers.len() };
            let bytes = bytes_max(plan, plans.len() * sharing, trials);
            volume::check(bytes, &bootstrap, &brokers, "time.throughput=500ms").err()
        }
    };
    for cost in costs.iter_mut() {
        cost.missing =
            no_throughput.as_ref().map(|why| format!("throughput was not measured: {why}"));
    }
    let go_on = || match cluster.must_end().or(interrupted().then(|| "interrupted".to_string())) {
        Some(why) => Err(anyhow!(why)),
        None => Ok(()),
    };
    // First, before the disks are busy with the other measurements.
    let probes = plans.iter().zip(&meters).zip(drivers).map(|((plan, meter), driver)| {
        let driver = driver.as_ref().map(|of| of.processes.meter(meter.connection.clone()));
        LatencyProbe { plan, meter, driver }
    });
    measure_latency(plan, &Vec::from_iter(probes), trials, costs, &go_on)?;
    match no_throughput {
        Some(_) => Ok(()),
        None => measure_throughput(plan, &meters, &mut admin, trials, costs, &go_on),
    }
}

/// Measures latencies with the client library of its plan.
struct LatencyProbe<'a> {
    plan: &'a Plan,
    meter: &'a Meter,
    /// One process for all rounds, so that a virtual machine warms up.
    driver: Option<clients::driver::Driver>,
}

impl LatencyProbe<'_> {
    fn latencies(&self, rate: u64, length: Duration) -> Result<Vec<Duration>> {
        let Some(driver) = &self.driver else { return Ok(self.meter.latencies(rate, length)?) };
        let settings = settings(self.plan);
        let producer = profile::producer(settings.profile, "p1", &settings.producer);
        self.meter.latencies_through(driver, &producer, rate, length)
    }
}

fn measure_latency(
    plan: &Plan,
    probes: &[LatencyProbe<'_>],
    trials: u32,
    costs: &mut [Cost],
    go_on: &dyn Fn() -> Result<()>,
) -> Result<()> {
    let rate = plan.workload.rate.per_second.unwrap_or(LATENCY_RATE);
    let round = |length| {
        go_on()?;
        in_parallel(probes, |probe| probe.latencies(rate, length).context("a send failed"))
    };
    let percentile = |sorted: &[Duration], percent: usize| {
        sorted[(sorted.len() - 1) * percent / 100].as_secs_f64() * 1000.0
    };
    let (began, mut slowest_ms) = (Instant::now(), Vec::new());
    while !is_warm(&slowest_ms) && began.elapsed() < Duration::from_millis(plan.time.warm_up.0) {
        slowest_ms.push(
            round(WARM_UP_LENGTH)?.iter().map(|sorted| percentile(sorted, 50)).fold(0.0, f64::max),
        );
    }
    for _ in 0..trials {
        for (cost, sorted) in costs.iter_mut().zip(round(LATENCY_LENGTH)?) {
            cost.latency_p50_ms.push(percentile(&sorted, 50));
            cost.latency_p99_ms.push(percentile(&sorted, 99));
        }
    }
    Ok(())
}

/// Whether the last three rounds were not clearly faster than the best one before. A new virtual
/// machine of Kafka is many times slower.
fn is_warm(latencies_ms: &[f64]) -> bool {
    let (earlier, last) = latencies_ms.split_at(latencies_ms.len().saturating_sub(3));
    earlier.iter().any(|best| last.iter().all(|latency| *latency >= 0.9 * best))
}

fn measure_throughput(
    plan: &Plan,
    meters: &[Meter],
    admin: &mut Admin,
    trials: u32,
    costs: &mut [Cost],
    go_on: &dyn Fn() -> Result<()>,
) -> Result<()> {
    // Round 0 warms up the brokers.
    for round in 0..=trials {
        // The order alternates, so that a drift of the machine favours no setting.
        let mut order = Vec::from_iter(meters.iter().zip(costs.iter_mut()));
        if round % 2 == 0 {
            order.reverse();
        }
        for (meter, cost) in order {
            go_on()?;
            let length_ms = throughput_ms(plan) / if round == 0 { 2 } else { 1 };
            let samples = saturate(meter, admin, length_ms)?;
            if round > 0 {
                cost.throughput_per_s.push(sustained(&samples).context(
                    "too few offsets could be read under load; raise [time] throughput",
                )?);
            }
            wait_for(
                "the followers have caught up",
                Duration::from_millis(plan.time.settle.0),
                &|| go_on().is_err(),
                || {
                    let before = committed(meter, admin);
                    log_bounds::check_replicated(admin, &meter.topic, meter.partitions)?;
                    (committed(meter, admin) == before)
                        .then_some(())
                        .ok_or(WaitError::Retry("they still copy records".into()))
                },
            )?;
        }
    }
    Ok(())
}

fn meter(plan: &Plan, topic: &CreatedTopic, bootstrap: &Bootstrap) -> Meter {
    let settings = settings(plan);
    Meter {
        connection: connection::of(bootstrap),
        properties: profile::producer(settings.profile, "p1", &settings.producer).properties,
        topic: topic.name.clone(),
        partitions: plan.topic.partitions,
        record_bytes: settings.record_bytes,
        filler: settings.filler(0),
        has_keys: topic.settings.is_compacted(),
    }
}

/// The sum of the high watermarks, if all are known.
fn committed(meter: &Meter, admin: &mut Admin) -> Option<i64> {
    let bounds = log_bounds::present(admin, &meter.topic);
    (bounds.len() == meter.partitions as usize).then(|| bounds.iter().map(|(_, of)| of.end).sum())
}

/// Returns the committed records over time, under the highest load.
fn saturate(meter: &Meter, admin: &mut Admin, length_ms: u64) -> Result<Vec<(Duration, i64)>> {
    let is_over = &AtomicBool::new(false);
    let records_max = length_ms.saturating_mul(BYTES_PER_MS_MAX) / meter.record_bytes.mean() as u64;
    std::thread::scope(|scope| {
        let (connecting, connected) = channel::<()>();
        let producer = scope.spawn(move || {
            meter.saturate(records_max, || drop(connecting), || is_over.load(Ordering::Relaxed))
        });
        let _ = connected.recv();
        let (began, mut samples) = (Instant::now(), Vec::new());
        while !producer.is_finished() && began.elapsed() < Duration::from_millis(length_ms) {
            samples.extend(committed(meter, admin).map(|records| (began.elapsed(), records)));
            std::thread::park_timeout(SAMPLE_INTERVAL);
        }
        is_over.store(true, Ordering::Relaxed);
        let sent = producer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        sent.context("a send failed under the highest load").map(|()| samples)
    })
}

/// Records a second, without the first quarter of the time, in which the queues fill.
fn sustained(samples: &[(Duration, i64)]) -> Option<f64> {
    let ((end, last), earlier) = samples.split_last()?;
    let (start, first) = earlier.iter().rfind(|(at, _)| *at <= *end / 4).or(earlier.first())?;
    Some((last - first) as f64 / (*end - *start).as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warm_up_lasts_while_the_latency_falls() {
        let latencies_ms = [400.0, 500.0, 180.0, 20.0, 19.0, 25.0, 21.0];
        assert_eq!((0..=7).find(|rounds| is_warm(&latencies_ms[..*rounds])), Some(7));
    }

    #[test]
    fn the_start_of_the_load_is_not_part_of_the_throughput() {
        let samples = [(0, 0), (1, 10), (2, 110), (4, 310)]
            .map(|(s, records)| (Duration::from_secs(s), records));
        assert_eq!(sustained(&samples), Some(100.0));
        assert_eq!(sustained(&samples[..1]), None);
    }
}
