//! The lanes of tiered storage: the size of each tier.

use super::lane::{Curves, Lane};
use crate::facts::tiers::Tiers;

pub(super) fn lanes(tiers: &Tiers) -> String {
    let lanes = [
        ("local", "Local tier", "offsets that a replica has on its disk", &tiers.local),
        ("remote", "Remote tier", "offsets that only the store has", &tiers.remote_only),
    ];
    let observed = lanes.into_iter().filter(|(.., counts)| !counts.is_empty());
    let lanes = observed.map(|(id, title, summary, counts)| {
        let mut lane = Lane::new(id, title, summary, &[]);
        lane.curves(Curves::from_counts(title, "n3", tiers.bucket_ms, counts));
        lane.finish()
    });
    lanes.collect()
}
