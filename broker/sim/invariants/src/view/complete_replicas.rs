//! Which replicas of each partition had all committed records when they were last in ISR or ELR.
//!
//! One of them without damage suffices for a leader that lacks none (KIP-966), so records may be
//! lost only if faults damaged all of them. Tracked from ISR, ELR and `min.insync.replicas` alone,
//! because the controller's own list can be what is wrong.

use super::replay::Change;
use super::state::{LogId, Members};
use metadata::image::MetadataImage;
use rustc_hash::FxHashMap;

const ELR: &str = "eligible.leader.replicas.version";

#[derive(Default)]
pub struct CompleteReplicas(FxHashMap<LogId, Members>);

impl CompleteReplicas {
    pub fn of(&self, id: LogId) -> Members {
        self.0.get(&id).copied().unwrap_or(Members(0))
    }

    /// Applies a change of a partition, and returns its complete replicas. `image`: after the
    /// change.
    pub fn update(&mut self, change: &Change, image: &MetadataImage) -> Members {
        let Change { id, topic, after, .. } = change;
        let now = Members::from(&*after.isr).or((&*after.elr).into());
        let least = image.recorded_min_insync_replicas(topic).min(after.replicas.len());
        // With fewer members in the ISR nothing is committed, so those that left it remain
        // complete.
        let is_committing = after.isr.len() >= least || image.feature(ELR) == 0;
        let before = if is_committing { Members(0) } else { self.of(*id) };
        let complete = now.or(before.and((&*after.replicas).into()));
        self.0.insert(*id, complete);
        complete
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{LOG, partition_image};

    #[test]
    fn replicas_stay_complete_until_the_isr_can_commit_again() {
        let mut image = MetadataImage::empty();
        image.features.insert(ELR.to_owned(), 1);
        let topic = metadata::image::ConfigResource::topic("orders");
        let least = [("min.insync.replicas".to_owned(), "2".to_owned())];
        image.configs.insert(topic, least.into());
        let mut complete = CompleteReplicas::default();
        let mut after = |isr: &[i32], elr: &[i32]| {
            let mut after = partition_image();
            (after.replicas, after.isr, after.elr) = (vec![1, 2, 3], isr.to_vec(), elr.to_vec());
            let change = Change {
                id: LOG,
                topic: "orders".to_owned(),
                before: None,
                after,
                fenced: Vec::new(),
            };
            complete.update(&change, &image)
        };
        assert_eq!(after(&[1, 2, 3], &[]), Members::from(&[1, 2, 3][..]));
        assert_eq!(after(&[2, 3], &[]), Members::from(&[2, 3][..]));
        assert_eq!(after(&[3], &[2]), Members::from(&[2, 3][..]));
        assert_eq!(after(&[], &[3]), Members::from(&[2, 3][..]));
        assert_eq!(after(&[], &[]), Members::from(&[2, 3][..]));
        assert_eq!(after(&[2], &[]), Members::from(&[2, 3][..]));
        assert_eq!(after(&[2, 1], &[]), Members::from(&[1, 2][..]));
    }
}
