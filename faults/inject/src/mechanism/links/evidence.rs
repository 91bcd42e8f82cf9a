//! Probes of link faults, and their evidence.

use super::translate::least_round_trip;
use super::{ANSWER_TIMEOUT, LinkFault};
use crate::machine::proxies::ProbeTarget;
use crate::probe::{ProbeResult, milliseconds, other_fault_still_holds};
use model::evidence;
use model::evidence::{Count, EvidenceItem, List, Value, texts};
use plan::fault::link::Link;
use proxy::probe::{CloseReason, Probe, ProbeObservation};
use proxy::{Proxy, Rule};
use std::sync::Arc;
use std::time::Duration;

/// Round trips of one probe for faults that need traffic to take effect.
const MANY_ROUND_TRIPS: u32 = 200;
/// A delay lengthens the round trip.
const DELAYED_ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// The current probes of a node, through its proxy and directly.
#[derive(Debug, Default)]
pub struct Probes {
    proxy: Option<Probe>,
    direct: Option<Probe>,
}

impl Probes {
    /// Opens a connection, and adds the rule once it is established.
    pub fn connected(target: &ProbeTarget, proxy: &Arc<Proxy>, rule: &Arc<Rule>) -> Probes {
        let (proxy, rule) = (proxy.clone(), rule.clone());
        let add_rule = move || proxy.add(rule);
        let probe = Probe::stay_connected(target.proxy, &target.caller, ANSWER_TIMEOUT, add_rule);
        Probes { proxy: Some(probe), direct: None }
    }

    /// The results of both probes, if they have finished. Starts those that are missing.
    fn results(
        &mut self,
        target: &ProbeTarget,
        round_trips: u32,
        timeout: Duration,
    ) -> Option<(ProbeObservation, ProbeObservation)> {
        let ProbeTarget { proxy, direct, caller } = target;
        let by_proxy =
            self.proxy.get_or_insert_with(|| Probe::ask(*proxy, caller, round_trips, timeout));
        let by_proxy = by_proxy.seen();
        let direct = self.direct.get_or_insert_with(|| Probe::ask(*direct, caller, 1, timeout));
        Some((by_proxy?, direct.seen()?))
    }

    /// The same with a Metadata request to the proxy.
    fn metadata_results(
        &mut self,
        target: &ProbeTarget,
    ) -> Option<(ProbeObservation, ProbeObservation)> {
        let ProbeTarget { proxy, caller, .. } = target;
        self.proxy.get_or_insert_with(|| Probe::metadata(*proxy, caller, ANSWER_TIMEOUT));
        self.results(target, 1, ANSWER_TIMEOUT)
    }

    fn restart(&mut self) {
        *self = Probes::default();
    }
}

impl LinkFault {
    pub fn probe_effect(&mut self, proxy: &Arc<Proxy>) -> ProbeResult {
        let seen = match self.link {
            Link::Delay { .. } => self.probes.results(&self.targets[0], 1, DELAYED_ANSWER_TIMEOUT),
            // For a reset, the probe connected before the rule was added.
            Link::HalfOpen | Link::Reset { .. } => {
                self.probes.results(&self.targets[0], 1, ANSWER_TIMEOUT)
            }
            Link::StaleMetadata => self.probes.metadata_results(&self.targets[0]),
            Link::Rate { .. }
            | Link::Slice { .. }
            | Link::LimitBytes { .. }
            | Link::Loss { .. } => {
                self.probes.results(&self.targets[0], MANY_ROUND_TRIPS, ANSWER_TIMEOUT)
            }
            // A probe's own Produce request would add a record that no client sent: requests of the
            // clients have to be affected.
            Link::LoseResponse { .. }
            | Link::DelayApi { .. }
            | Link::StallRequest { .. }
            | Link::FailApi { .. }
            | Link::HoldRequest { .. }
            | Link::HoldResponse { .. } => None,
        };
        let affected = self.rule.tally.affected();
        let is_counted =
            !matches!(self.link, Link::Delay { .. } | Link::HalfOpen | Link::Reset { .. });
        if is_counted && affected > 0 {
            // The count is proof enough: no need to wait for the probes.
            return Ok(vec![self.counted()]);
        }
        let Some((by_proxy, direct)) = seen else {
            return Err(self.counted().text);
        };
        let is_affected = match self.link {
            Link::Delay { .. } => {
                let least = least_round_trip(self.link).unwrap_or_default();
                affected > 0 && by_proxy.is_answered() && by_proxy.longest >= least
            }
            Link::HalfOpen => {
                by_proxy.round_trips == 0
                    && by_proxy.ended == CloseReason::TimedOut
                    && direct.is_answered()
            }
            // A connection to a node that does not listen is reset too, without the fault.
            Link::Reset { .. } => {
                affected > 0 && by_proxy.is_answered() && by_proxy.ended == CloseReason::Reset
            }
            _ => false,
        };
        let evidence = vec![self.counted(), probed("proxy", by_proxy), probed("direct", direct)];
        if is_affected {
            return Ok(evidence);
        }
        self.targets.rotate_left(1);
        match self.link {
            // The probe was not connected when the rule was added: the node was starting, or slow.
            Link::Reset { .. } => {
                proxy.remove(&self.rule);
                self.rule = Arc::new(self.rule.renewed());
                self.probes = Probes::connected(&self.targets[0], proxy, &self.rule);
            }
            _ => self.probes.restart(),
        }
        Err(texts(&evidence))
    }

    /// Called once its rule is removed. `others`: faults whose rules still apply. `distance`: the
    /// round trip between nodes without faults.
    pub fn probe_cleared(&mut self, others: &[u32], distance: Duration) -> ProbeResult {
        let Some((by_proxy, direct)) = self.probes.results(&self.targets[0], 1, ANSWER_TIMEOUT)
        else {
            return Err("the probe has not returned yet".to_string());
        };
        let removed = evidence!("rule_removed", "its rule is removed from every connection");
        let mut evidence =
            vec![self.counted(), removed, probed("proxy", by_proxy), probed("direct", direct)];
        // On a busy machine the proxy may be slower than the direct connection, but not by the
        // fault's minimal delay.
        let is_fast = least_round_trip(self.link)
            .filter(|least| *least >= Duration::from_millis(2))
            .is_none_or(|least| by_proxy.longest < direct.longest + distance + least);
        // If the node itself does not respond, the removed rule is the only evidence.
        if (by_proxy.is_answered() && is_fast) || !direct.is_answered() {
            return Ok(evidence);
        }
        if !others.is_empty() {
            evidence.extend(others.iter().copied().map(other_fault_still_holds));
            return Ok(evidence);
        }
        self.probes.restart();
        Err(texts(&evidence[2..]))
    }

    /// What the rule has affected so far.
    fn counted(&self) -> EvidenceItem {
        let tally = &self.rule.tally;
        let (affected, bytes, delayed_ms) =
            (tally.affected(), tally.bytes(), milliseconds(tally.delayed()));
        match self.link {
            Link::Delay { .. } => evidence!(
                "chunks_delayed",
                "{count} of data delayed by {total_ms:.0} ms in total",
                count = Count(affected, "chunk"),
                total_ms = delayed_ms,
            ),
            Link::Rate { bytes_per_second } => evidence!(
                "rate_limited",
                "{bytes} bytes carried at {bytes_per_second} bytes per second, held back {count}",
                bytes = bytes,
                bytes_per_second = bytes_per_second.0,
                count = Count(affected, "time"),
            ),
            Link::Reset { .. } => {
                evidence!("connections_reset", "{count} reset", count = Count(affected, CONNECTION))
            }
            Link::HalfOpen => evidence!(
                "connections_held",
                "{count} held open without data",
                count = Count(tally.connections(), CONNECTION),
            ),
            Link::Slice { .. } => evidence!(
                "bytes_sliced",
                "{bytes} bytes carried in {slices}",
                bytes = bytes,
                slices = Count(affected, "slice"),
            ),
            Link::LimitBytes { .. } => evidence!(
                "connections_closed",
                "{count} closed at the limit of bytes",
                count = Count(affected, CONNECTION),
            ),
            Link::Loss { .. } => evidence!(
                "segments_lost",
                "{count} lost of {bytes} bytes carried, stopped for {stopped_ms:.0} ms in total",
                count = Count(affected, "segment"),
                bytes = bytes,
                stopped_ms = delayed_ms,
            ),
            _ => self.counted_frames(affected, delayed_ms),
        }
    }

    /// For faults on requests.
    fn counted_frames(&self, affected: u64, delayed_ms: f64) -> EvidenceItem {
        match self.link {
            Link::LoseResponse { api, .. } => evidence!(
                "responses_lost",
                "{count} of {api} lost",
                api = api.name,
                count = Count(affected, "response"),
            ),
            Link::DelayApi { api, .. } | Link::StallRequest { api, .. } => evidence!(
                "requests_delayed",
                "{count} of {api} delayed by {total_ms:.0} ms in total",
                api = api.name,
                count = Count(affected, "request"),
                total_ms = delayed_ms,
            ),
            Link::FailApi { api, error, .. } => evidence!(
                "requests_rejected",
                "{count} of {api} rejected with {error}",
                api = api.name,
                error = error.name,
                count = Count(affected, "request"),
            ),
            Link::StaleMetadata => {
                let each = self.leaders.iter().map(|(log, leader)| format!("{log}: {leader}"));
                let stale = List(each.collect::<Vec<String>>());
                evidence!(
                    "metadata_replaced",
                    "{count} replaced by the one with the leaders {stale}",
                    count = Count(affected, "Metadata response"),
                    leaders = Value::from_iter(self.leaders.clone()),
                )
            }
            other => unreachable!("{other:?} is not a fault on requests"),
        }
    }
}

const CONNECTION: &str = "connection";

/// `route`: `proxy` or `direct`.
fn probed(route: &'static str, seen: ProbeObservation) -> EvidenceItem {
    let by = if route == "proxy" { "through the proxy" } else { "past the proxy" };
    evidence!(
        "connection_probed",
        "ApiVersions {by}: {seen}",
        route = route,
        round_trips = seen.round_trips,
        longest_ms = milliseconds(seen.longest),
        result = seen.ended.as_str(),
    )
}
