//! A leader sends a consumer only to an in-sync follower in the consumer's rack, and does so at
//! once.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct ReadReplicaFit;

impl Invariant for ReadReplicaFit {
    fn name(&self) -> &'static str {
        "read-replica"
    }

    fn source(&self) -> &'static str {
        "KIP-392; KAFKA-13767, KAFKA-14372"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Redirected]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Redirected { node, redirect, isr } = event else { return Ok(()) };
        let broker = view.replay.image.broker(redirect.replica);
        let problem = if !isr.iter().any(|member| i32::from(member) == redirect.replica) {
            format!("which is not in the ISR {isr}")
        } else if broker.is_some_and(|broker| broker.rack.as_deref() != Some(redirect.rack)) {
            format!("which is not in its rack {}", redirect.rack)
        } else if redirect.waits {
            "but lets its fetch wait for records".to_owned()
        } else {
            return Ok(());
        };
        let (name, replica) = (view.name(redirect.id), redirect.replica);
        Err(format!("{name}: n{node} sends a consumer to n{replica}, {problem}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use node::inspect::Redirect;

    #[test]
    fn the_follower_is_in_sync_and_named_at_once() {
        let mut fixture = Fixture::with_invariant(ReadReplicaFit);
        let mut redirect = |replica, waits| {
            let redirect = Redirect { id: LOG, replica, rack: "r2", waits };
            fixture.publish(&Event::Redirected { node: 1, redirect, isr: [1, 2][..].into() })
        };
        assert_eq!(redirect(2, false), Ok(()));
        assert!(redirect(3, false).is_err());
        assert!(redirect(2, true).is_err());
    }
}
