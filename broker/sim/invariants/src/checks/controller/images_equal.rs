//! Every node's metadata image equals the result of replaying the committed records up to the same
//! offset.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct ImagesEqual;

impl Invariant for ImagesEqual {
    fn name(&self) -> &'static str {
        "images-equal"
    }

    fn source(&self) -> &'static str {
        "Schneider, Implementing Fault-Tolerant Services Using the State Machine Approach; \
         KIP-630 (snapshots are the log)"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Image]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Image { node, offset, digest, expected: Some(expected) } = event else {
            return Ok(());
        };
        if digest == expected {
            return Ok(());
        }
        let image = &view.replay.image;
        Err(format!(
            "n{node}'s metadata image at offset {offset} differs from the committed records \
             (replayed up to offset {})",
            image.offset
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::replay::digest;

    #[test]
    fn a_diverging_metadata_image_is_a_violation() {
        let mut fixture = Fixture::with_invariant(ImagesEqual);
        let image = |digest, expected| Event::Image { node: 2, offset: 9, digest, expected };
        assert_eq!(fixture.publish(&image(1, Some(1))), Ok(()));
        assert_eq!(fixture.publish(&image(1, None)), Ok(()), "no expectation for that offset");
        assert!(fixture.publish(&image(1, Some(2))).is_err());
    }

    #[test]
    fn digests_are_equal_exactly_for_equal_images() {
        let mut fixture = Fixture::with_invariant(ImagesEqual);
        let empty = digest(&fixture.invariants.view().replay.image);
        fixture.broker(1, false);
        let expected = digest(&fixture.invariants.view().replay.image.clone());
        assert_eq!(expected, digest(&fixture.invariants.view().replay.image));
        fixture.broker(1, true);
        let fenced = digest(&fixture.invariants.view().replay.image);
        assert!(empty != expected && expected != fenced);
    }
}
