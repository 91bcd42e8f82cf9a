//! The schedule of `docs/guide/lose-a-write.md` behaves as the guide says.

use scenario::Scenario;
use sim::run::run;

const SCHEDULE: &str = include_str!("../../../../../docs/guide/lose-a-write.schedule.toml");

#[test]
fn the_guides_schedule_loses_writes_only_with_the_defect() {
    let scenario: Scenario = toml::from_str(SCHEDULE).expect("a schedule");
    assert_eq!(scenario.check(), Ok(()));
    let check = |scenario: &Scenario| run(scenario, false).failure.map(|failure| failure.check);
    assert_eq!(check(&scenario).as_deref(), Some("durability"));
    let check_invariants = Scenario { check_invariants: true, ..scenario.clone() };
    assert_eq!(check(&check_invariants).as_deref(), Some("acknowledged-in-sync"));
    let healthy = Scenario { defects: Vec::new(), check_invariants: true, ..scenario };
    assert_eq!(check(&healthy), None);
}
