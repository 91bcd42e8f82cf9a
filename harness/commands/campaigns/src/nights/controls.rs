//! Seeded defects that must be found: without them, a night without findings would prove nothing.

use reports::nights::Control;

/// Defects that the simulation finds soon (`docs/reference/defects.md`). Each night tries the next
/// few.
const DEFECTS: [&str; 12] = [
    "ack-before-isr",
    "truncate-to-high-watermark",
    "forget-producer-state",
    "high-watermark-by-majority",
    "min-insync-unchecked",
    "follower-commits-its-tail",
    "offset-commit-before-isr",
    "read-past-high-watermark",
    "unsynced-metadata-log",
    "minority-commit",
    "recovery-point-before-sync",
    "restart-keeps-leadership",
];
const EACH_NIGHT: usize = 3;
/// The most schedules for one defect: so many that chance alone does not make a night miss it.
const SCHEDULES_MAX: u64 = 2_000;

/// Searches for the defects of the night with this number, in schedules drawn from `seed`.
pub fn run(night: usize, seed: u64, is_interrupted: &dyn Fn() -> bool) -> Vec<Control> {
    let chosen = (0..EACH_NIGHT).map(|nth| DEFECTS[(night * EACH_NIGHT + nth) % DEFECTS.len()]);
    chosen.map_while(|defect| search(defect, seed, is_interrupted)).collect()
}

/// Simulates schedules with the defect until one fails. `None`: the search was interrupted.
fn search(defect: &str, seed: u64, is_interrupted: &dyn Fn() -> bool) -> Option<Control> {
    let control = |schedules, found| Some(Control { defect: defect.to_string(), schedules, found });
    for number in 1..=SCHEDULES_MAX {
        if is_interrupted() {
            return None;
        }
        let mut scenario = sim::search::swarm::draw(seed.wrapping_add(number));
        scenario.defects.push(defect.to_string());
        if sim::run::run(&scenario, false).failure.is_some() {
            return control(number, true);
        }
    }
    control(SCHEDULES_MAX, false)
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_control_is_a_seeded_defect() {
        let known = |name: &&str| metadata::defect::Defect::from_name(name).is_some();
        assert!(super::DEFECTS.iter().all(known));
    }
}
