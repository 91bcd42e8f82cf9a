//! The simulation finds every seeded defect within its bound, and reaches every state of the
//! coverage list.
//!
//! `cargo xtask long-tests` runs these tests; `cargo test --workspace` neither builds nor runs
//! them.

#[path = "../support/defects.rs"]
mod defects;
mod events;
#[path = "../support/schedules.rs"]
mod schedules;

use metadata::defect::{Defect, Subsystem};

/// The minimum and maximum number of schedules until every state is reached. Any change of the
/// broker changes when that happens.
const SCHEDULES: u64 = 250;
const SCHEDULES_MAX: u64 = 2_000;

/// One test for the defects of each subsystem, so that each test takes only minutes.
macro_rules! every_defect_is_found_within_its_bound {
    ($($test:ident $subsystem:ident)+) => {
        $(#[test]
        fn $test() {
            let defects = Defect::all().iter().copied();
            let defects = defects.filter(|defect| defect.subsystem() == Subsystem::$subsystem);
            assert_eq!(defects::missed(&defects.collect::<Vec<_>>()), [""; 0]);
        })+

        #[test]
        fn every_subsystem_has_its_test() {
            assert_eq!([$(Subsystem::$subsystem),+], Subsystem::ALL);
            assert_eq!(defects::bounds().len(), Defect::all().len(), "one row for each defect");
        }
    };
}

every_defect_is_found_within_its_bound! {
    defects_of_raft Raft
    defects_of_logs Log
    defects_of_recovery Recovery
    defects_of_the_controller Controller
    defects_of_replication Replication
    defects_of_idempotence Idempotence
    defects_of_groups Group
    defects_of_transactions Transaction
    defects_of_what_clients_see ClientView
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

/// Prints the table for `docs/reference/defects.md`. Run it after adding a defect, or if a bound is
/// missed.
#[test]
#[ignore = "prints a table and checks nothing"]
fn print_the_table_of_bounds() {
    defects::print_table();
}
