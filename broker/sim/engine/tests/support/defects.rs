//! Each seeded defect has a stored schedule that reveals it, in `tests/simulation/defects`. So
//! these tests do not depend on how schedules are drawn; `cargo xtask defects` measures that.
//!
//! `highwater sim --defect NAME` writes such a schedule.
#![allow(clippy::disallowed_methods, reason = "schedules run in parallel on independent threads")]

use metadata::defect::Defect;
use scenario::Scenario;
use sim::run::run;
use std::path::Path;
use std::sync::Mutex;

/// Any change of the broker shifts the times of messages, so that a schedule may need another seed.
const SEEDS: u64 = 300;

/// The defect's stored schedule, with the first seed from its own on with which it fails.
pub fn revealing(defect: Defect) -> Result<Scenario, String> {
    let name = defect.name();
    let file = format!("tests/simulation/defects/{name}.toml");
    let advice =
        format!("store the schedule of `highwater sim --defect {name} --budget 10m` there");
    let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(&file))
        .map_err(|error| format!("cannot read {file}: {error}; {advice}"))?;
    let stored: Scenario = toml::from_str(&text).map_err(|error| format!("{file}: {error}"))?;
    assert_eq!(stored.defects, [name], "{file}");
    (stored.seed..stored.seed + SEEDS)
        .map(|seed| Scenario { seed, ..stored.clone() })
        .find(|scenario| run(scenario, false).failure.is_some())
        .ok_or(format!("{file} holds with {SEEDS} seeds; unless a check is broken, {advice}"))
}

/// The errors of a test of each defect, which runs on all cores.
pub fn errors(test: impl Fn(Defect) -> Result<(), String> + Sync) -> Vec<String> {
    let remaining = Mutex::new(Defect::all().iter().copied());
    let next = || remaining.lock().expect("no thread fails while it has the lock").next();
    let work = || -> Vec<String> {
        std::iter::from_fn(next).filter_map(|defect| test(defect).err()).collect()
    };
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("no test panics")).collect()
    })
}
