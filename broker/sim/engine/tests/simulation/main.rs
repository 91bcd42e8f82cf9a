//! A sample of fresh schedules, one seeded defect of each broker subsystem, and conformance
//! with the real disk and network.
//!
//! Regression schedules and the tests of all defects and states are in the long tests
//! (`cargo xtask test --long`).

mod conformance_disk;
mod conformance_network;
#[path = "../support/defects.rs"]
mod defects;
mod guide;
#[path = "../support/schedules.rs"]
mod schedules;

use metadata::defect::Defect;

#[test]
fn fresh_schedules_hold_and_are_deterministic() {
    schedules::hold_and_repeat(0..6);
}

#[test]
fn the_first_defect_of_each_subsystem_is_detected_in_its_stored_schedule() {
    let errors = defects::errors(|defect| {
        let first = Defect::all().iter().find(|other| other.subsystem() == defect.subsystem());
        if first == Some(&defect) { defects::revealing(defect).map(drop) } else { Ok(()) }
    });
    assert_eq!(errors, [""; 0]);
}

#[test]
fn every_defect_is_in_the_table_of_searches() {
    let page = include_str!("../../../../../docs/reference/defects.md");
    let (_, table) = page.split_once("| defect | schedules |").expect("the table");
    for name in Defect::all().iter().map(|defect| defect.name()) {
        assert!(table.contains(&format!("\n| `{name}` |")), "run `cargo xtask defects {name}`");
    }
}
