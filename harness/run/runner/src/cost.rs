//! Measures the latency and throughput that a comparison's settings cost, without faults.
//!
//! Each setting is a plan with its own topic and producer on one shared cluster. At the base rate,
//! all plans are measured at the same time, so that they share the noise. Then `rising_load`
//! measures higher rates, for one plan at a time. A *trial* is one repetition of a measurement.

mod rising_load;

pub use rising_load::{bytes_max, rates};

use crate::driver::Driver;
use crate::gate::Gate;
use crate::request::Request;
use crate::stages::prepare::{settings, with_own_topics};
use crate::testbed::Testbed;
use crate::variant::in_parallel;
use admin::Bootstrap;
use anyhow::{Context, Result, bail, ensure};
use clients::meter::Meter;
use clients::profile;
use plan::Plan;
use reports::compare::Cost;
use rising_load::RisingLoad;
use running_time::{Clock, Instant, wall_ms};
use std::time::Duration;
use suite::CreatedTopic;
use targets::{Cluster, Found, connection, startup};

/// The length of a trial at the base rate.
const TRIAL_LENGTH: Duration = Duration::from_secs(4);
/// The warm-up repeats a load of this length until the latency stops falling.
const WARM_UP_LOAD_LENGTH: Duration = Duration::from_secs(2);
/// The base rate of a plan whose rate is unlimited.
const DEFAULT_RATE_PER_S: u64 = 1_000;
const CLIENT_ID: &str = "p1";

/// Sets up a cluster, measures the request's plan and the `paired` ones, and removes the cluster.
/// `costs` has an entry for each plan in that order, and keeps what was measured before an error.
///
/// # Errors
/// The cluster is in quarantine or cannot be set up, a measurement fails, or a signal arrives.
pub fn measure(
    mut request: Request<'_>,
    paired: &[Plan],
    trials: u32,
    costs: &mut [Cost],
) -> Result<()> {
    let (found, started_wall_ms) = (Found::for_plan(request.plan)?, wall_ms());
    Gate::admit(&found, &request)?;
    running_time::start().context("the operating system refused a thread")?;
    let runs = with_own_topics(&request, paired, started_wall_ms);
    let directory = request.store.create_run("no-faults", request.seed, started_wall_ms)?;
    let start_driver = |(run_id, plan): &(u64, Plan)| {
        Driver::start(plan, *run_id, &mut settings(plan), directory.path(), request.store)
    };
    let drivers: Vec<_> = runs.iter().map(start_driver).collect::<Result<_>>()?;
    let mut testbed = Testbed::create(found, &mut request, &runs, directory, started_wall_ms)?;

    let plans = Vec::from_iter(runs.iter().map(|(_, plan)| plan));
    let interrupted = || request.interrupt.is_set();
    let measured =
        start_and_measure(&plans, &drivers, testbed.cluster.as_mut(), trials, costs, &interrupted);

    testbed.stop_nodes();
    let keeps_data = false;
    let removed = testbed.remove(keeps_data).into_result();
    measured.and(removed)
}

/// The rate of the plan's workload, in records a second.
fn base_rate(plan: &Plan) -> u64 {
    plan.workload.rate.per_second.unwrap_or(DEFAULT_RATE_PER_S)
}

fn percentile_ms(sorted: &[Duration], percent: usize) -> f64 {
    sorted[(sorted.len() - 1) * percent / 100].as_secs_f64() * 1000.0
}

/// Measures the round trip between the first two brokers, through their proxies. `None`: the plan
/// sets no `round_trip`, or the cluster has no proxies or only one broker.
fn measure_round_trip_ms(plan: &Plan, cluster: &dyn Cluster) -> Result<Option<f64>> {
    if plan.target.round_trip.is_none() {
        return Ok(None);
    }
    let Some(proxies) = cluster.proxies() else { return Ok(None) };
    let brokers = cluster.topology().brokers;
    let [from, to, ..] = &brokers[..] else { return Ok(None) };
    let time =
        proxies.measure_round_trip(from.id, to.id).context("cannot measure the round trip")?;
    Ok(Some(time.as_secs_f64() * 1000.0))
}

/// Starts the cluster, and measures the base rate, the round trip and the higher rates. `drivers`
/// and `costs` have an entry for each plan. The rates and times are those of the first plan.
fn start_and_measure(
    plans: &[&Plan],
    drivers: &[Option<Driver>],
    cluster: &mut dyn Cluster,
    trials: u32,
    costs: &mut [Cost],
    interrupted: &dyn Fn() -> bool,
) -> Result<()> {
    let started = startup::start(plans, cluster, Clock::start(), interrupted)?;
    let (first_plan, bootstrap) = (plans[0], cluster.bootstrap());
    let mut meters: Vec<Meter> = Vec::new();
    for (plan, variant) in plans.iter().zip(&started) {
        meters.push(create_meter(plan, &variant.topics[0], &bootstrap));
    }
    let may_continue = || -> Result<()> {
        if let Some(why) = cluster.must_end() {
            bail!(why);
        }
        ensure!(!interrupted(), "interrupted");
        Ok(())
    };

    // The base rate comes first, before the higher rates keep the disks busy.
    let probes = plans
        .iter()
        .zip(&meters)
        .zip(drivers)
        .map(|((plan, meter), driver)| LatencyProbe::new(plan, meter, driver.as_ref()));
    measure_base_rate(first_plan, &Vec::from_iter(probes), trials, costs, &may_continue)?;

    let round_trip_ms = measure_round_trip_ms(first_plan, cluster)?;
    let (higher_rates, why_missing) = match rates(plans) {
        Ok(higher_rates) => (higher_rates, None),
        Err(why) => (Vec::new(), Some(format!("the load did not rise: {why}"))),
    };
    for cost in costs.iter_mut() {
        cost.round_trip_ms = round_trip_ms;
        cost.missing = why_missing.clone();
    }
    let mut load = RisingLoad::new(first_plan, &meters, &bootstrap, trials, &may_continue);
    higher_rates.into_iter().try_for_each(|rate| load.measure(rate, costs))
}

/// Measures latencies with the client library of its plan.
struct LatencyProbe<'a> {
    plan: &'a Plan,
    meter: &'a Meter,
    /// The process that sends the records; `None`: the built-in librdkafka does. The warm-up and
    /// all trials use the same process, so that a JVM stays warm.
    driver: Option<clients::driver::Driver>,
}

impl<'a> LatencyProbe<'a> {
    fn new(plan: &'a Plan, meter: &'a Meter, plan_driver: Option<&Driver>) -> Self {
        let driver = plan_driver.map(|started| started.processes.meter(meter.connection.clone()));
        LatencyProbe { plan, meter, driver }
    }

    /// Sends records at this rate. Returns their latencies, sorted.
    fn send(&self, rate: u64, length: Duration) -> Result<Vec<Duration>> {
        let Some(driver) = &self.driver else {
            let on_connected = || ();
            return Ok(self.meter.load(rate, length, on_connected)?.latencies);
        };
        let settings = settings(self.plan);
        let producer = profile::producer(settings.profile, CLIENT_ID, &settings.producer);
        self.meter.latencies_through(driver, &producer, rate, length)
    }
}

/// Warms up for at most `time.warm_up`, and then adds the latencies of each trial to `costs`.
fn measure_base_rate(
    plan: &Plan,
    probes: &[LatencyProbe<'_>],
    trials: u32,
    costs: &mut [Cost],
    may_continue: &dyn Fn() -> Result<()>,
) -> Result<()> {
    let rate = base_rate(plan);
    let send_with_all = |length| {
        may_continue()?;
        in_parallel(probes, |probe| probe.send(rate, length).context("a send failed"))
    };
    let (began, warm_up_max) = (Instant::now(), Duration::from_millis(plan.time.warm_up.0));
    // For each load of the warm-up, the median latency of the slowest plan.
    let mut slowest_ms = Vec::new();
    while !is_warm(&slowest_ms) && began.elapsed() < warm_up_max {
        let latencies = send_with_all(WARM_UP_LOAD_LENGTH)?;
        let medians_ms = latencies.iter().map(|sorted| percentile_ms(sorted, 50));
        slowest_ms.push(medians_ms.fold(0.0, f64::max));
    }
    for _ in 0..trials {
        for (cost, sorted) in costs.iter_mut().zip(send_with_all(TRIAL_LENGTH)?) {
            cost.rate_per_s = Some(rate);
            cost.latency_p50_ms.push(percentile_ms(&sorted, 50));
            cost.latency_p99_ms.push(percentile_ms(&sorted, 99));
        }
    }
    Ok(())
}

/// Whether the latency has stopped falling: none of the last three values is more than 10% below
/// the best earlier one. Kafka is many times slower on a JVM that has just started.
fn is_warm(latencies_ms: &[f64]) -> bool {
    let (earlier, last) = latencies_ms.split_at(latencies_ms.len().saturating_sub(3));
    let Some(best_ms) = earlier.iter().copied().reduce(f64::min) else { return false };
    last.iter().all(|latency_ms| *latency_ms >= 0.9 * best_ms)
}

/// A meter is a producer that records only its latencies, and no history.
fn create_meter(plan: &Plan, topic: &CreatedTopic, bootstrap: &Bootstrap) -> Meter {
    let (settings, seed) = (settings(plan), 0);
    Meter {
        connection: connection::for_cluster(bootstrap),
        properties: profile::producer(settings.profile, CLIENT_ID, &settings.producer).properties,
        topic: topic.name.clone(),
        partitions: plan.topic.partitions,
        record_bytes: settings.record_bytes,
        filler: settings.filler(seed),
        has_keys: topic.settings.is_compacted(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warm_up_lasts_while_the_latency_falls() {
        let latencies_ms = [400.0, 500.0, 180.0, 20.0, 19.0, 25.0, 21.0];
        assert_eq!((0..=7).find(|rounds| is_warm(&latencies_ms[..*rounds])), Some(7));
    }
}
