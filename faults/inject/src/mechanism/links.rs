//! Faults on connections and on Kafka requests, by proxies in front of the brokers.
//!
//! In effect: the fault affected a probe's connection, or requests of the cluster's clients, by the
//! proxy's counts and by what the probe measured. Ended: the rule is removed from every connection,
//! and a probe gets a response, unless the node itself does not respond. Faults can overlap and end
//! in any order. Nothing has to be undone after a crash of highwater: the proxies run in its
//! process.

mod audit;
mod cuts;
mod evidence;
mod holds;
mod translate;

pub(crate) use cuts::ProxyCuts;
pub(crate) use holds::Holds;

use super::{Context, Mechanism, not_carried_out_here};
use crate::machine::proxies::ProbeTarget;
use crate::probe::{NOT_INJECTED, ProbeResult, nothing_to_undo};
use evidence::Probes;
use plan::fault::link::Link;
use plan::{Fault, Peer};
use proxy::probe::snapshot;
use proxy::{Effect, End, Rule};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// How long a probe waits for a response to ApiVersions, which a broker sends at once.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// One fault on the connections of one node.
#[derive(Debug)]
struct LinkFault {
    link: Link,
    rule: Arc<Rule>,
    /// Probes use the first one. After a failure it is the next, because a broker may be down.
    targets: Vec<ProbeTarget>,
    probes: Probes,
    /// Stale metadata: the leader of each partition when the fault was injected.
    leaders: BTreeMap<String, i32>,
    healed: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Links {
    faults: BTreeMap<(u32, String), LinkFault>,
}

impl Links {
    /// The earlier rule of the same fault that has the link of this rule's probes. Only that one
    /// applies to a link between two nodes of the fault, so the two have to count together.
    fn applied_instead(&self, rule: &Rule) -> Option<&Rule> {
        let probing_as = rule.links.peers.iter().min()?;
        self.faults.values().filter(|fault| !fault.healed).map(|fault| &*fault.rule).find(
            |earlier| {
                earlier.fault == rule.fault
                    && End::Node(earlier.links.node) == *probing_as
                    && earlier.links.peers.contains(&End::Node(rule.links.node))
            },
        )
    }
}

impl Mechanism for Links {
    fn inject(
        &mut self,
        fault_id: u32,
        node: &str,
        fault: Fault,
        peers: &[Peer],
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let Fault::Link(link) = fault else { return Err(not_carried_out_here(fault)) };
        let proxies = context.nodes.require_proxies()?;
        let id = proxies.id(node)?;
        let ends: Vec<End> =
            peers.iter().map(|peer| proxies.end(peer)).collect::<io::Result<_>>()?;
        let targets = proxies.link_targets(id, &ends)?;
        let (effect, leaders) = match translate::effect(link) {
            Some(effect) => (effect, BTreeMap::new()),
            None => {
                if proxies.is_redirected(id) && ends.len() > 1 {
                    return Err(io::Error::other(
                        "metadata is that of one cluster; name it in `peers`",
                    ));
                }
                let ask = |at: &ProbeTarget| snapshot(at.direct, &at.caller, ANSWER_TIMEOUT);
                let now =
                    ask(&targets[0]).or_else(|error| targets.get(1).map_or(Err(error), ask))?;
                let leaders = now.leaders();
                (Effect::StaleMetadata(Arc::new(now)), leaders)
            }
        };
        let links = proxy::Links { node: id, peers: ends.into_iter().collect() };
        let seed = proxies.seed ^ (u64::from(fault_id) << 32) ^ id as u64;
        let mut rule = Rule::new(fault_id, links, effect, seed);
        // A worker without a task sends few requests, so all workers of a fault count together.
        let of_other_worker = self.faults.values().map(|fault| &*fault.rule).find(|earlier| {
            earlier.fault == fault_id && rule.is_on_frames() && proxies.is_redirected(id)
        });
        if let Some(earlier) = self.applied_instead(&rule).or(of_other_worker) {
            rule.tally = earlier.tally.clone();
        }
        let rule = Arc::new(rule);
        let probes = match link {
            Link::Reset { .. } => Probes::connected(&targets[0], &proxies.proxy, &rule),
            _ => {
                proxies.proxy.add(rule.clone());
                Probes::default()
            }
        };
        let fault = LinkFault { link, rule, targets, probes, leaders, healed: false };
        self.faults.insert((fault_id, node.to_string()), fault);
        Ok(())
    }

    fn probe_effect(
        &mut self,
        fault_id: u32,
        node: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let proxies = context.nodes.require_proxies().map_err(|error| error.to_string())?;
        let fault = self.faults.get_mut(&(fault_id, node.to_string())).ok_or(NOT_INJECTED)?;
        if !proxies.proxy.is_in_force() {
            return Err("its rule does not apply to every connection yet".to_string());
        }
        let mut evidence = fault.probe_effect(&proxies.proxy)?;
        // Probes use the routes even if the node does not.
        if proxies.is_redirected(fault.rule.links.node) {
            evidence.push(audit::audit(proxies, context.nodes)?);
        }
        Ok(evidence)
    }

    fn heal(&mut self, fault_id: u32, node: &str, context: &mut Context<'_>) -> io::Result<()> {
        let fault = self.faults.get_mut(&(fault_id, node.to_string()));
        if let (Some(fault), Some(proxies)) = (fault, context.nodes.proxies()) {
            proxies.proxy.remove(&fault.rule);
            if !fault.healed {
                fault.healed = true;
                fault.probes = Probes::default();
            }
        }
        Ok(())
    }

    fn probe_cleared(
        &mut self,
        fault_id: u32,
        node: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let fault = self.faults.get_mut(&(fault_id, node.to_string()));
        let (Some(fault), Some(proxies)) = (fault, context.nodes.proxies()) else {
            return Ok(vec![nothing_to_undo()]);
        };
        if !fault.healed || !proxies.proxy.is_in_force() {
            return Err("its rule still applies to some connections".to_string());
        }
        let others: Vec<u32> =
            proxies.proxy.faults().into_iter().filter(|other| *other != fault_id).collect();
        fault.probe_cleared(&others, proxies.distance)
    }
}

#[cfg(test)]
mod tests;
