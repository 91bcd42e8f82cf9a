//! Measures what the settings of paired plans cost on a cluster without faults.
//!
//! At the plan's rate, all settings are measured at the same time, so that they share the noise.
//! Then the load rises, for one setting at a time.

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

const LATENCY_LENGTH: Duration = Duration::from_secs(4);
const WARM_UP_LENGTH: Duration = Duration::from_secs(2);
/// For a plan without a limit.
const LATENCY_RATE: u64 = 1_000;

/// Adds `trials` measurements to the cost of each plan, also if an error ends them early. The plans
/// have no faults.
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
    testbed.stop_nodes();
    measured.and(testbed.remove(false).into_result())
}

fn base_rate(plan: &Plan) -> u64 {
    plan.workload.rate.per_second.unwrap_or(LATENCY_RATE)
}

fn percentile_ms(sorted: &[Duration], percent: usize) -> f64 {
    sorted[(sorted.len() - 1) * percent / 100].as_secs_f64() * 1000.0
}

/// Between two brokers. `None`: the plan sets none, or has one broker.
fn round_trip_ms(plan: &Plan, cluster: &dyn Cluster) -> Result<Option<f64>> {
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
    let meters = plans
        .iter()
        .zip(&started)
        .map(|(plan, variant)| meter(plan, &variant.topics[0], &bootstrap));
    let meters = Vec::from_iter(meters);
    let may_continue = || -> Result<()> {
        if let Some(why) = cluster.must_end() {
            bail!(why);
        }
        ensure!(!interrupted(), "interrupted");
        Ok(())
    };
    // First, before the disks are busy with the other measurements.
    let probes = plans.iter().zip(&meters).zip(drivers).map(|((plan, meter), driver)| {
        let driver =
            driver.as_ref().map(|running| running.processes.meter(meter.connection.clone()));
        LatencyProbe { plan, meter, driver }
    });
    measure_latency(plan, &Vec::from_iter(probes), trials, costs, &may_continue)?;
    let round_trip_ms = round_trip_ms(plan, cluster)?;
    let rates = rates(plans);
    for cost in costs.iter_mut() {
        cost.round_trip_ms = round_trip_ms;
        cost.missing = rates.as_ref().err().map(|why| format!("the load did not rise: {why}"));
    }
    let mut load = RisingLoad::new(plan, &meters, &bootstrap, trials, &may_continue);
    rates.into_iter().flatten().try_for_each(|rate| load.measure(rate, costs))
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
        let Some(driver) = &self.driver else {
            return Ok(self.meter.load(rate, length, || ())?.latencies);
        };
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
    may_continue: &dyn Fn() -> Result<()>,
) -> Result<()> {
    let rate = base_rate(plan);
    let round = |length| {
        may_continue()?;
        in_parallel(probes, |probe| probe.latencies(rate, length).context("a send failed"))
    };
    let (began, mut slowest_ms) = (Instant::now(), Vec::new());
    while !is_warm(&slowest_ms) && began.elapsed() < Duration::from_millis(plan.time.warm_up.0) {
        let latencies = round(WARM_UP_LENGTH)?;
        let medians_ms = latencies.iter().map(|sorted| percentile_ms(sorted, 50));
        slowest_ms.push(medians_ms.fold(0.0, f64::max));
    }
    for _ in 0..trials {
        for (cost, sorted) in costs.iter_mut().zip(round(LATENCY_LENGTH)?) {
            cost.rate_per_s = Some(rate);
            cost.latency_p50_ms.push(percentile_ms(&sorted, 50));
            cost.latency_p99_ms.push(percentile_ms(&sorted, 99));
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

fn meter(plan: &Plan, topic: &CreatedTopic, bootstrap: &Bootstrap) -> Meter {
    let settings = settings(plan);
    Meter {
        connection: connection::for_cluster(bootstrap),
        properties: profile::producer(settings.profile, "p1", &settings.producer).properties,
        topic: topic.name.clone(),
        partitions: plan.topic.partitions,
        record_bytes: settings.record_bytes,
        filler: settings.filler(0),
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
