//! Runs fresh schedules of the broker without defects, on all cores.
#![allow(clippy::disallowed_methods, reason = "schedules run in parallel on independent threads")]

use sim::run::run;
use sim::search::swarm;
use sim::search::tally::Tally;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// Runs the schedule of each seed twice, once with its timeline. None may fail, and both traces
/// must be equal.
pub fn hold_and_repeat(seeds: Range<u64>) -> Tally {
    let mut tally = Tally::default();
    add(&mut tally, seeds);
    tally
}

pub fn add(tally: &mut Tally, seeds: Range<u64>) {
    let next = AtomicU64::new(seeds.start);
    let tally = Mutex::new(tally);
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end {
                return;
            }
            let scenario = swarm::draw(seed);
            let (first, second) = (run(&scenario, false), run(&scenario, true));
            assert_eq!(first.failure, None, "seed {seed}");
            assert_eq!(
                first.trace_hash, second.trace_hash,
                "seed {seed}, without and with its timeline"
            );
            tally.lock().expect("no other thread has failed").add(seed, &first);
        }
    };
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    std::thread::scope(|scope| (0..cores).for_each(|_| drop(scope.spawn(work))));
}
