//! Each block of producer ids lies above all earlier ones, so that no two producers have one id.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct ProducerIds;

impl Invariant for ProducerIds {
    fn name(&self) -> &'static str {
        "producer-ids"
    }

    fn source(&self) -> &'static str {
        "KIP-730; Kafka's ProducerIdControlManager.replay"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Metadata]
    }

    fn on_event(&mut self, event: &Event<'_>, _: &ClusterView) -> Result<(), String> {
        let Event::Metadata { batch } = event else { return Ok(()) };
        match batch.producer_id_blocks.iter().find(|block| block.is_empty()) {
            None => Ok(()),
            Some(block) => Err(format!(
                "a block of producer ids ends at {}, although the first unassigned id was {}",
                block.end, block.start
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::replay::MetadataBatch;

    #[test]
    fn a_block_raises_the_first_unassigned_id() {
        let allocate = |block| {
            let batch = MetadataBatch { producer_id_blocks: vec![block], ..Default::default() };
            Fixture::with_invariant(ProducerIds).publish(&Event::Metadata { batch: &batch })
        };
        assert_eq!(allocate(0..1_000), Ok(()));
        assert!(allocate(1_000..1_000).is_err());
    }
}
