//! Seeded random streams. Each subsystem has its own, selected by a salt, so that an additional
//! draw in one does not change the others.
//!
//! The same seed and salt give the same numbers in every version, because a seed in a report must
//! repeat the run. Not for cryptography.

/// The increment of SplitMix64's state.
const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;
const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x0100_0000_01b3;

/// SplitMix64 (Steele, Lea, Flood: "Fast splittable pseudorandom number generators", 2014): fast,
/// and good enough to choose partitions and payloads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Random(u64);

impl Random {
    /// The stream of `salt` under `seed`.
    pub fn new(seed: u64, salt: &str) -> Self {
        let mut random = Random(fnv_1a(seed ^ GAMMA, salt));
        random.next();
        random
    }

    /// The same for the faults of plans. It mixes seed and salt in another way, on which the seeds
    /// of stored runs depend.
    pub fn for_faults(seed: u64, salt: &str) -> Self {
        Random(Random(seed ^ fnv_1a(FNV_OFFSET_BASIS, salt)).next())
    }

    /// The stream with this number under `seed`.
    pub fn numbered(seed: u64, number: u64) -> Self {
        Random(Random(seed ^ number.wrapping_mul(GAMMA)).next())
    }

    /// The stream that begins in this state, without mixing.
    pub fn from_state(state: u64) -> Self {
        Random(state)
    }

    /// Uniform over all 64-bit values.
    #[expect(
        clippy::should_implement_trait,
        reason = "a random stream never ends, so it is not an iterator"
    )]
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(GAMMA);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Uniform in `0..bound`, by multiplication: the bias is below 2⁻³² for the bounds used here.
    pub fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "the range to draw from is empty");
        ((u128::from(self.next()) * u128::from(bound)) >> 64) as u64
    }

    /// Uniform in `least..=most`.
    pub fn between(&mut self, least: u64, most: u64) -> u64 {
        assert!(least <= most, "an empty range");
        match (most - least).checked_add(1) {
            Some(width) => least + self.below(width),
            None => self.next(),
        }
    }

    /// Fisher–Yates shuffle.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            let other = self.below(last as u64 + 1) as usize;
            items.swap(last, other);
        }
    }
}

fn fnv_1a(basis: u64, text: &str) -> u64 {
    text.bytes().fold(basis, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_repeat_and_differ_by_salt() {
        let draw = |seed, salt| {
            let mut random = Random::new(seed, salt);
            (0..8).map(|_| random.next()).collect::<Vec<_>>()
        };
        assert_eq!(draw(7, "load"), draw(7, "load"));
        assert_ne!(draw(7, "load"), draw(7, "faults"));
        assert_ne!(draw(7, "load"), draw(8, "load"));
    }

    #[test]
    fn below_returns_every_value_under_its_bound() {
        let mut random = Random::new(1, "test");
        let mut seen = [0u32; 10];
        for _ in 0..1000 {
            seen[random.below(10) as usize] += 1;
        }
        assert!(seen.iter().all(|&count| count > 50), "{seen:?}");
    }

    #[test]
    fn a_seed_and_a_salt_always_give_the_same_draws() {
        let draws = |mut stream: Random| [(); 3].map(|()| stream.below(1000));
        assert_eq!(draws(Random::new(8412, "load")), [503, 313, 212]);
        assert_eq!(draws(Random::for_faults(8412, "schedule")), [478, 92, 563]);
        assert_eq!(draws(Random::numbered(8412, 3)), [668, 285, 141]);
    }

    #[test]
    fn draws_stay_in_their_range_and_reach_its_ends() {
        let mut stream = Random::for_faults(1, "test");
        let draws: Vec<u64> = (0..1000).map(|_| stream.between(3, 7)).collect();
        assert!(draws.iter().all(|draw| (3..=7).contains(draw)));
        assert!((3..=7).all(|value| draws.contains(&value)));
        assert!(stream.between(0, u64::MAX) != stream.between(0, u64::MAX));
    }
}
