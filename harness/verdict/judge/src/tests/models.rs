//! The same losses in clusters with different durability models.

use super::*;
use VerdictKind::{Broken, NotPromised, Unknown};

/// The verdicts on a loss with an ISR, with a majority, and with shared storage.
fn verdicts(run: Run) -> [VerdictKind; 3] {
    let mut run = run.lost(29_000, 29_500);
    [DurabilityModel::Isr, DurabilityModel::Majority, DurabilityModel::SharedStorage].map(|model| {
        run.durability = model;
        run.judge().verdict
    })
}

#[test]
fn a_power_loss_excuses_only_unsynced_records() {
    let run = || all(2).fault("power-loss", &["n1", "n2", "n3"], 30_000, Destroys::Unsynced);
    assert_eq!(verdicts(run()), [NotPromised, Broken, Broken]);
    let cached =
        run().topic(|topic| topic.properties.extend([("write.caching".into(), "true".into())]));
    assert_eq!(verdicts(cached), [NotPromised, NotPromised, Broken]);
}

#[test]
fn destroyed_disks_count_by_the_model() {
    let wiped_run = || all(1).wiped("n1", 30_000);
    assert_eq!(verdicts(all(1)), [Broken; 3]);
    assert_eq!(verdicts(wiped_run().seen(25_000, 1, 1, &[1])), [NotPromised, Broken, Broken]);
    assert_eq!(verdicts(wiped_run().wiped("n2", 31_000)), [Broken, NotPromised, Broken]);
    assert_eq!(verdicts(wiped_run().wiped("n2", 50_000)), [Broken, Unknown, Broken]);
    assert_eq!(verdicts(leader().wiped("n1", 30_000)), [NotPromised, NotPromised, Broken]);
}
