//! The clocks of a node: both may run fast or slow, and the wall clock may jump.
//!
//! Guarantee: the monotonic clock never goes back. Its origin differs from node to node, so that
//! comparing monotonic times of two nodes shows up as a bug. Injected jumps and drifts change only
//! the wall clock.

use node::step::Now;
use scenario::WALL_MS;

#[derive(Clone, Debug)]
pub struct Clock {
    origin_ns: u64,
    drift_ppm: i64,
    jumped_ms: i64,
    /// Faults on the wall clock.
    shifts: Vec<WallShift>,
}

/// A fault on the wall clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WallShift {
    pub by_ms: i64,
    /// Drift in parts per million; positive: fast.
    pub ppm: i32,
    /// The shift applies in every other period, beginning with the first; 0: always.
    pub period_ns: u64,
    /// The simulated time at which it began.
    pub from_ns: u64,
}

impl Clock {
    pub fn new(origin_ns: u64, drift_ppm: i32) -> Clock {
        assert!(drift_ppm.abs() < 1_000_000, "the clock must go forward");
        Clock { origin_ns, drift_ppm: i64::from(drift_ppm), jumped_ms: 0, shifts: Vec::new() }
    }

    /// The readings of both clocks at a simulated time.
    pub fn now(&self, sim_ns: u64) -> Now {
        let passed_ns = self.passed_ns(sim_ns);
        let passed_ms = i64::try_from(passed_ns / 1_000_000).expect("less than centuries");
        let shifted_ms: i64 = self.shifts.iter().map(|shift| shift.ms(sim_ns)).sum();
        let wall_ms = WALL_MS + passed_ms + self.jumped_ms + shifted_ms;
        Now { mono_ns: self.origin_ns + passed_ns, wall_ms }
    }

    /// The first simulated time at which the monotonic clock has reached `mono_ns`.
    pub fn sim_ns(&self, mono_ns: u64) -> u64 {
        let wanted_ns = u128::from(mono_ns.saturating_sub(self.origin_ns));
        let rate = u128::try_from(1_000_000 + self.drift_ppm).expect("a clock that goes forward");
        let mut sim_ns = u64::try_from(wanted_ns * 1_000_000 / rate).unwrap_or(u64::MAX);
        // Rounding in both directions can be off by a step or two.
        while u128::from(self.passed_ns(sim_ns)) < wanted_ns {
            sim_ns += 1;
        }
        while sim_ns > 0 && u128::from(self.passed_ns(sim_ns - 1)) >= wanted_ns {
            sim_ns -= 1;
        }
        sim_ns
    }

    pub fn jump(&mut self, by_ms: i64) {
        self.jumped_ms += by_ms;
    }

    /// Shifts the wall clock until [`Clock::remove_shift`].
    pub fn add_shift(&mut self, shift: WallShift) {
        self.shifts.push(shift);
    }

    /// Removes a shift together with the drift that it has accumulated.
    pub fn remove_shift(&mut self, shift: WallShift) {
        let at = self.shifts.iter().position(|held| *held == shift);
        at.map(|at| self.shifts.remove(at));
    }

    fn passed_ns(&self, sim_ns: u64) -> u64 {
        let drift_ns = i128::from(sim_ns) * i128::from(self.drift_ppm) / 1_000_000;
        u64::try_from(i128::from(sim_ns) + drift_ns).expect("less than centuries")
    }
}

impl WallShift {
    fn ms(&self, sim_ns: u64) -> i64 {
        let since_ns = sim_ns.saturating_sub(self.from_ns);
        if since_ns.checked_div(self.period_ns).is_some_and(|beat| beat % 2 == 1) {
            return 0;
        }
        let drifted_ms = i128::from(since_ns) * i128::from(self.ppm) / 1_000_000_000_000;
        self.by_ms + i64::try_from(drifted_ms).expect("less than centuries")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_maps_to_the_first_simulated_time_that_reaches_it() {
        for drift_ppm in [0, 200, -200, 50_000, -50_000] {
            let clock = Clock::new(77_000_000_000, drift_ppm);
            for deadline_ns in (77_000_000_000..77_000_050_000).step_by(777) {
                let at_ns = clock.sim_ns(deadline_ns);
                assert!(clock.now(at_ns).mono_ns >= deadline_ns);
                assert!(at_ns == 0 || clock.now(at_ns - 1).mono_ns < deadline_ns);
            }
        }
    }

    #[test]
    fn wall_clock_shifts_add_up_and_end_in_any_order() {
        let mut clock = Clock::new(5, 0);
        let at = |clock: &Clock, s: u64| clock.now(s * 1_000_000_000);
        let before = [at(&clock, 11), at(&clock, 12)];
        let second = 1_000_000_000;
        let fast = WallShift { ppm: 50_000, from_ns: second, ..WallShift::default() };
        let strobe =
            WallShift { by_ms: -700, period_ns: second, from_ns: second, ..WallShift::default() };
        clock.add_shift(fast);
        clock.add_shift(strobe);
        assert_eq!(at(&clock, 11).mono_ns, before[0].mono_ns);
        assert_eq!(at(&clock, 11).wall_ms, before[0].wall_ms + 500 - 700);
        assert_eq!(at(&clock, 12).wall_ms, before[1].wall_ms + 550);
        clock.remove_shift(fast);
        assert_eq!(at(&clock, 11).wall_ms, before[0].wall_ms - 700);
        clock.remove_shift(strobe);
        assert_eq!([at(&clock, 11), at(&clock, 12)], before);
    }

    #[test]
    fn only_the_wall_clock_jumps() {
        let mut clock = Clock::new(5, 0);
        let before = clock.now(1_000_000_000);
        clock.jump(-3_000);
        let after = clock.now(1_000_000_000);
        assert_eq!(after.mono_ns, before.mono_ns);
        assert_eq!(after.wall_ms, before.wall_ms - 3_000);
    }
}
