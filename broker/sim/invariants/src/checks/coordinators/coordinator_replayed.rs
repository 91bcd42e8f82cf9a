//! The state of a coordinator is what its successor would load: that of the committed records of
//! its partition. This holds for offsets, groups of all kinds, transactions and share partitions.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct CoordinatorReplayed;

impl Invariant for CoordinatorReplayed {
    fn name(&self) -> &'static str {
        "coordinator-replayed"
    }

    fn source(&self) -> &'static str {
        "KIP-98, KIP-848, KIP-932; Kafka's CoordinatorRuntime"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Coordinator]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Coordinator { node, id, difference: Some(difference) } = event else {
            return Ok(());
        };
        Err(format!("{}: at n{node}, {difference}", view.name(*id)))
    }
}
