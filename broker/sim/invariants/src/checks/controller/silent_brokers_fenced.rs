//! The active controller fences every broker from which it has had no heartbeat for
//! `broker.session.timeout.ms`.
//!
//! Tolerance: a tenth of that time and 50 ms. A session restarts with a new controller, and lasts
//! at least half of its time after the controller's process was stopped. The broker in the
//! controller's own process is not checked.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use std::collections::BTreeMap;

const TOLERANCE_NS: u64 = 50_000_000;

#[derive(Default)]
pub struct SilentBrokersFenced {
    /// By controller: its epoch, and since when it has been active.
    active: BTreeMap<u16, (i32, u64)>,
    /// By controller and broker: the broker epoch in the last heartbeat, and when it arrived.
    heartbeats: BTreeMap<(u16, i32), (i64, u64)>,
    /// By node: when its process continued after it was stopped.
    resumed_ns: BTreeMap<u16, u64>,
}

impl Invariant for SilentBrokersFenced {
    fn name(&self) -> &'static str {
        "silent-brokers-fenced"
    }

    fn source(&self) -> &'static str {
        "KIP-631 (broker sessions); Kafka's BrokerHeartbeatManager"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Controller, Kind::Heartbeat, Kind::Resumed]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let now_ns = view.now_ns;
        let (node, epoch, controller) = match event {
            Event::Controller { node, epoch, controller } => (*node, *epoch, controller),
            Event::Heartbeat { node, broker, broker_epoch } => {
                let last = self.heartbeats.entry((*node, *broker)).or_default();
                // Heartbeats of an earlier process can arrive later.
                if *broker_epoch >= last.0 {
                    *last = (*broker_epoch, now_ns);
                }
                return Ok(());
            }
            Event::Resumed { node } => {
                self.resumed_ns.insert(*node, now_ns);
                return Ok(());
            }
            _ => return Ok(()),
        };
        let timeout_ns = controller.session_timeout_ms * 1_000_000;
        let active = self.active.entry(node).or_insert((epoch, now_ns));
        if active.0 != epoch {
            *active = (epoch, now_ns);
        }
        let resumed_ns = self.resumed_ns.get(&node).copied().unwrap_or(0);
        let since_ns = active.1.max(resumed_ns.saturating_sub(timeout_ns / 2));
        let others =
            controller.image.brokers.values().filter(|broker| broker.id != i32::from(node));
        for broker in others.filter(|broker| !broker.fenced) {
            let heartbeat = self.heartbeats.get(&(node, broker.id));
            let heartbeat = heartbeat.filter(|(broker_epoch, _)| *broker_epoch == broker.epoch);
            let last_ns = heartbeat.map_or(since_ns, |(_, at_ns)| since_ns.max(*at_ns));
            let silent_ns = now_ns - last_ns;
            if silent_ns > timeout_ns + timeout_ns / 10 + TOLERANCE_NS {
                return Err(format!(
                    "controller n{node} has not fenced broker {}, although it has had no heartbeat \
                     from it for {} ms; broker.session.timeout.ms is {}",
                    broker.id,
                    silent_ns / 1_000_000,
                    controller.session_timeout_ms
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use node::inspect::ControllerInspection;

    const MS: u64 = 1_000_000;

    /// The state of controller 1 at this time, with a session timeout of one second.
    fn check(fixture: &mut Fixture, at_ms: u64, epoch: i32) -> CheckResult {
        fixture.invariants.view.now_ns = at_ms * MS;
        let image = fixture.invariants.view.replay.image.clone();
        let controller = ControllerInspection { image: &image, session_timeout_ms: 1_000 };
        fixture.publish(&Event::Controller { node: 1, epoch, controller })
    }

    fn heartbeat(fixture: &mut Fixture, at_ms: u64, broker_epoch: i64) {
        fixture.invariants.view.now_ns = at_ms * MS;
        let heartbeat = Event::Heartbeat { node: 1, broker: 2, broker_epoch };
        assert_eq!(fixture.publish(&heartbeat), Ok(()));
    }

    fn fixture() -> Fixture {
        let mut fixture = Fixture::with_invariant(SilentBrokersFenced::default());
        // Broker 1 runs in the controller's process, and broker 3 is fenced already.
        (1..=3).for_each(|id| fixture.broker(id, id == 3));
        fixture
    }

    #[test]
    fn a_silent_broker_is_fenced_when_its_session_ends() {
        let mut fixture = fixture();
        assert_eq!(check(&mut fixture, 5_000, 1), Ok(()));
        heartbeat(&mut fixture, 5_500, 1);
        assert_eq!(check(&mut fixture, 6_600, 1), Ok(()));
        let result = check(&mut fixture, 6_700, 1).unwrap_err();
        assert!(result.contains("not fenced broker 2"), "{result}");
        fixture.broker(2, true);
        assert_eq!(check(&mut fixture, 6_700, 1), Ok(()));
    }

    #[test]
    fn a_heartbeat_of_an_earlier_process_does_not_count() {
        let mut fixture = fixture();
        assert_eq!(check(&mut fixture, 5_000, 1), Ok(()));
        heartbeat(&mut fixture, 6_000, 0);
        assert!(check(&mut fixture, 6_200, 1).is_err());
        heartbeat(&mut fixture, 6_200, 1);
        heartbeat(&mut fixture, 6_300, 0);
        assert_eq!(check(&mut fixture, 7_200, 1), Ok(()));
    }

    #[test]
    fn a_new_controller_and_one_that_was_stopped_wait_longer() {
        let mut fixture = fixture();
        assert_eq!(check(&mut fixture, 5_000, 1), Ok(()));
        assert_eq!(check(&mut fixture, 6_500, 2), Ok(()));
        fixture.invariants.view.now_ns = 9_000 * MS;
        assert_eq!(fixture.publish(&Event::Resumed { node: 1 }), Ok(()));
        assert_eq!(check(&mut fixture, 9_600, 2), Ok(()));
        assert!(check(&mut fixture, 9_700, 2).is_err());
    }
}
