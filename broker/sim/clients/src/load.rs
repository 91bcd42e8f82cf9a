//! When the sends of a producer are due.

use crate::client::Target;
use generator::open_loop::{Bursts, OpenLoop, Rate};
use model::random::Random;

/// How many overdue sends one step issues after a stall.
const OVERDUE_MAX: usize = 500;
/// By this factor the rate within a burst exceeds the mean.
const BURST_FACTOR: u64 = 1_000;

pub(crate) fn schedule(
    settings: &scenario::Producer,
    target: &Target,
    now_ns: u64,
    random: Random,
) -> OpenLoop {
    let send_every_us = settings.send_every_us.max(1);
    let mut rate = Rate { per_second: 1e6 / send_every_us as f64, burst_max: OVERDUE_MAX };
    let mut bursts = None;
    if settings.burst_records > 1 {
        let period_ns = u64::from(settings.burst_records) * send_every_us * 1_000;
        let burst_ns = period_ns / BURST_FACTOR;
        rate.per_second *= BURST_FACTOR as f64;
        bursts = Some(Bursts { burst_ns, idle_ns: period_ns - burst_ns });
    }
    OpenLoop::new(target.topic, target.partitions, rate, now_ns, random).with_bursts(bursts)
}
