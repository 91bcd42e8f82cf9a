//! Broker epochs are unique and increasing: every registration gets a higher epoch than all before
//! it, and no broker returns to an older one.
//!
//! A process that registers again, because the response was lost or it was fenced, keeps its epoch,
//! as in Kafka's `ClusterControlManager.registerBroker`.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::replay::Registered;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct BrokerEpochs {
    newest: Option<i64>,
    /// The latest registration of each broker.
    registered: BTreeMap<i32, Registered>,
    own: BTreeMap<u16, i64>,
}

impl BrokerEpochs {
    fn register(&mut self, now: Registered) -> Result<(), String> {
        let before = self.registered.insert(now.broker, now);
        if before == Some(now) {
            return Ok(());
        }
        if self.newest.is_some_and(|newest| now.epoch <= newest) {
            return Err(format!(
                "broker {} was registered with epoch {}, although epoch {:?} was already assigned",
                now.broker, now.epoch, self.newest
            ));
        }
        self.newest = Some(now.epoch);
        Ok(())
    }
}

impl Invariant for BrokerEpochs {
    fn name(&self) -> &'static str {
        "broker-epochs"
    }

    fn source(&self) -> &'static str {
        "KIP-500, KIP-631 (the offset of the registration record); KIP-903"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Metadata, Kind::Broker]
    }

    fn on_event(&mut self, event: &Event<'_>, _glimpse: &ClusterView) -> Result<(), String> {
        match event {
            Event::Metadata { batch } => {
                batch.registered.iter().try_for_each(|registered| self.register(*registered))
            }
            Event::Broker { node, epoch } => {
                let before = self.own.insert(*node, *epoch).unwrap_or(i64::MIN);
                if *epoch < before {
                    return Err(format!(
                        "n{node}'s broker epoch decreased from {before} to {epoch}"
                    ));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::replay::MetadataBatch;
    use uuid::Uuid;

    fn register(fixture: &mut Fixture, broker: i32, incarnation: u128, epoch: i64) -> CheckResult {
        let incarnation = Uuid::from_u128(incarnation);
        let registered = vec![Registered { broker, incarnation, epoch }];
        let batch = MetadataBatch { registered, ..MetadataBatch::default() };
        fixture.publish(&Event::Metadata { batch: &batch })
    }

    #[test]
    fn a_broker_epoch_is_assigned_once() {
        let mut fixture = Fixture::with_invariant(BrokerEpochs::default());
        assert_eq!(register(&mut fixture, 1, 1, 5).and(register(&mut fixture, 2, 2, 9)), Ok(()));
        assert!(register(&mut fixture, 1, 3, 9).is_err());
    }

    #[test]
    fn the_same_incarnation_keeps_its_broker_epoch() {
        let mut fixture = Fixture::with_invariant(BrokerEpochs::default());
        assert_eq!(register(&mut fixture, 1, 1, 5).and(register(&mut fixture, 2, 2, 9)), Ok(()));
        assert_eq!(register(&mut fixture, 1, 1, 5), Ok(()));
        assert!(register(&mut fixture, 1, 3, 5).is_err(), "another incarnation needs a new epoch");
    }

    #[test]
    fn a_broker_epoch_never_decreases() {
        let mut fixture = Fixture::with_invariant(BrokerEpochs::default());
        let result = |epoch| Event::Broker { node: 1, epoch };
        assert_eq!(fixture.publish(&result(5)).and(fixture.publish(&result(8))), Ok(()));
        assert!(fixture.publish(&result(6)).is_err());
    }
}
