//! The regression schedules hold, the stored schedules of seeded defects hold without them, and
//! drawn schedules reach every state of the coverage list.
//!
//! `cargo xtask test --long` runs these tests; `cargo test --workspace` neither builds nor runs
//! them.

#[path = "../support/defects.rs"]
mod defects;
mod events;
mod regressions;
#[path = "../support/schedules.rs"]
mod schedules;

/// The minimum and maximum number of schedules until every state is reached. Any change of the
/// broker changes when that happens.
const SCHEDULES: u64 = 250;
const SCHEDULES_MAX: u64 = 2_000;

#[test]
fn the_schedules_of_defects_hold_without_them() {
    let errors = defects::errors(|defect| {
        let mut scenario = defects::revealing(defect)?;
        scenario.defects.clear();
        let failure = sim::run::run(&scenario, false).failure;
        failure.map_or(Ok(()), |failure| Err(format!("without {}: {failure:?}", defect.name())))
    });
    assert_eq!(errors, [""; 0]);
}

#[test]
fn schedules_reach_every_state() {
    let mut tally = schedules::hold_and_repeat(0..SCHEDULES);
    let mut next = SCHEDULES;
    while !tally.unreached().is_empty() && next < SCHEDULES_MAX {
        schedules::add(&mut tally, next..next + SCHEDULES);
        next += SCHEDULES;
    }
    assert_eq!(tally.unreached(), [""; 0], "states that no schedule of {next} reaches");
}
