//! Cuts between nodes that share a network, by the proxies in front of all their listeners.
//!
//! In effect: on each link, probes in the name of either end got no response from any listener of
//! the other end, the proxy counted their connections, and the nodes have no connection that evades
//! it ([`audit`]). For a cut of established connections, stopped data of the cluster replaces the
//! probes. Ended: the probes get a response, unless the node itself does not respond or another
//! fault has rules.

use super::audit::audit;
use super::{ANSWER_TIMEOUT, translate};
use crate::machine::proxies::{ProbeTarget, Proxies};
use crate::mechanism::cuts::paths;
use crate::mechanism::cuts::paths::NO_PEERS;
use crate::mechanism::{Context, Mechanism, Refuted, not_carried_out_here};
use crate::probe::{NOT_INJECTED, ProbeResult, nothing_to_undo, other_fault_still_holds};
use model::evidence;
use model::evidence::{Count, EvidenceItem};
use plan::fault::{Connections, Cut, CutMechanism, PacketAction};
use plan::{Fault, Peer};
use proxy::probe::Probe;
use proxy::{End, Links, Rule};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// How long a probe waits on a link that is cut. A busy node is silent for longer: the proxy's
/// count shows the difference.
const SILENCE: Duration = Duration::from_millis(50);

/// The cut between a node and one peer.
#[derive(Debug)]
struct CutLink {
    /// `n1 ↔ n2`
    name: String,
    rule: Arc<Rule>,
    /// The listeners of both ends.
    targets: Vec<ProbeTarget>,
    /// For each target: through the proxy, and directly.
    probes: Vec<[Probe; 2]>,
}

/// The cut of one fault around one node.
#[derive(Debug)]
struct InjectedCut {
    cut: Cut,
    links: Vec<CutLink>,
    paths_per_link: u64,
    is_confirmed: bool,
    /// Later pulses have no effect.
    is_healed: bool,
    /// How often the rules were added.
    times: u32,
}

#[derive(Debug, Default)]
pub(crate) struct ProxyCuts {
    cuts: BTreeMap<(u32, String), InjectedCut>,
}

impl Mechanism for ProxyCuts {
    fn inject(
        &mut self,
        fault_id: u32,
        node: &str,
        fault: Fault,
        peers: &[Peer],
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let Some(cut) = fault.cut() else { return Err(not_carried_out_here(fault)) };
        let proxies = context.nodes.require_proxies()?;
        let first = peers.get(..1).ok_or_else(|| io::Error::other(NO_PEERS))?;
        let link = |peer| CutLink::new(fault_id, node, peer, cut, proxies);
        let mut injected = InjectedCut {
            cut,
            links: peers.iter().map(link).collect::<io::Result<_>>()?,
            paths_per_link: paths::closed(node, first, cut).len() as u64,
            is_confirmed: false,
            is_healed: false,
            times: 0,
        };
        injected.switch(true, proxies);
        self.cuts.insert((fault_id, node.to_string()), injected);
        Ok(())
    }

    fn probe_effect(
        &mut self,
        fault_id: u32,
        node: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let proxies = context.nodes.require_proxies().map_err(|error| error.to_string())?;
        let is_last = self.on_other_nodes(fault_id, node).all(|cut| cut.is_confirmed);
        let cut = self.cuts.get_mut(&(fault_id, node.to_string())).ok_or(NOT_INJECTED)?;
        if !proxies.proxy.is_in_force() {
            return Err("its rules do not apply to every connection yet".to_string());
        }
        if cut.cut.connections != Connections::Established {
            cut.links.iter_mut().for_each(|link| link.start_probes(SILENCE + proxies.distance));
            cut.links.iter_mut().try_for_each(CutLink::require_cut)?;
        } else if cut.stopped_connections() == 0 {
            return Err("no established connection has sent data yet".to_string());
        }
        let count = cut.links.len() as u64 * cut.paths_per_link;
        let mut evidence = vec![paths::cut(count, CutMechanism::Proxy), cut.stopped()];
        // An audit covers all nodes, so only the last node of a fault needs one.
        if is_last {
            evidence.push(audit(proxies, context.nodes)?);
        }
        cut.is_confirmed = true;
        Ok(evidence)
    }

    fn pulse(
        &mut self,
        fault_id: u32,
        node: &str,
        on: bool,
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let cut = self.cuts.get_mut(&(fault_id, node.to_string()));
        if let Some(cut) = cut.filter(|cut| !cut.is_healed) {
            cut.switch(on, context.nodes.require_proxies()?);
        }
        Ok(())
    }

    fn heal(&mut self, fault_id: u32, node: &str, context: &mut Context<'_>) -> io::Result<()> {
        let is_last = self.on_other_nodes(fault_id, node).next().is_none();
        let cut = self.cuts.get_mut(&(fault_id, node.to_string()));
        let Some(cut) = cut.filter(|cut| !cut.is_healed) else { return Ok(()) };
        let proxies = context.nodes.require_proxies()?;
        cut.is_healed = true;
        cut.switch(false, proxies);
        if is_last && cut.is_confirmed {
            // Elections during the cut make the nodes open other connections.
            audit(proxies, context.nodes).map_err(|why| io::Error::other(Refuted(why)))?;
        }
        Ok(())
    }

    fn probe_cleared(
        &mut self,
        fault_id: u32,
        node: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let cut = self.cuts.get_mut(&(fault_id, node.to_string()));
        let (Some(cut), Some(proxies)) = (cut, context.nodes.proxies()) else {
            return Ok(vec![nothing_to_undo()]);
        };
        if !cut.is_healed || !proxies.proxy.is_in_force() {
            return Err("its rules are still in force".to_string());
        }
        let mut others = proxies.proxy.faults();
        others.remove(&fault_id);
        cut.links.iter_mut().for_each(|link| link.start_probes(ANSWER_TIMEOUT));
        let mut open = 0;
        for link in &mut cut.links {
            open += usize::from(link.is_open(!others.is_empty())?);
        }
        let mut evidence = vec![paths::open(open as u64 * cut.paths_per_link), cut.stopped()];
        evidence.extend(paths::times_cut(cut.times));
        if open < cut.links.len() {
            evidence.extend(others.into_iter().map(other_fault_still_holds));
        }
        Ok(evidence)
    }
}

impl ProxyCuts {
    /// The fault's other cuts that are not healed.
    fn on_other_nodes(&self, fault_id: u32, node: &str) -> impl Iterator<Item = &InjectedCut> {
        let others =
            self.cuts.iter().filter(move |((id, name), _)| *id == fault_id && name != node);
        others.map(|(_, cut)| cut).filter(|cut| !cut.is_healed)
    }
}

impl InjectedCut {
    fn switch(&mut self, on: bool, proxies: &Proxies) {
        self.times += u32::from(on);
        for link in &mut self.links {
            link.probes.clear();
            proxies.proxy.remove(&link.rule);
            if on {
                link.rule = Arc::new(link.rule.renewed());
                proxies.proxy.add(link.rule.clone());
            }
        }
    }

    fn stopped_connections(&self) -> u64 {
        self.links.iter().map(|link| link.rule.tally.affected()).sum()
    }

    fn stopped(&self) -> EvidenceItem {
        let count = Count(self.stopped_connections(), "connection");
        match self.cut.how {
            PacketAction::Drop => {
                evidence!("connections_stopped", "data of {count} stopped", count = count)
            }
            PacketAction::Reject => evidence!("connections_reset", "{count} reset", count = count),
        }
    }
}

impl CutLink {
    fn new(
        fault_id: u32,
        node: &str,
        peer: &Peer,
        cut: Cut,
        proxies: &Proxies,
    ) -> io::Result<CutLink> {
        let (id, other) = (proxies.id(node)?, proxies.end(peer)?);
        let own = End::Node(id);
        let links = Links { node: id, peers: [other].into() };
        Ok(CutLink {
            name: format!("{node} ↔ {peer}"),
            rule: Arc::new(Rule::new(fault_id, links, translate::cut(cut), 0)),
            targets: [proxies.probe_targets(own, other), proxies.probe_targets(other, own)]
                .concat(),
            probes: Vec::new(),
        })
    }

    fn start_probes(&mut self, timeout: Duration) {
        if self.probes.is_empty() {
            let ask = |target: &ProbeTarget| {
                [target.proxy, target.direct].map(|at| Probe::ask(at, &target.caller, 1, timeout))
            };
            self.probes = self.targets.iter().map(ask).collect();
        }
    }

    /// For each target: whether it has responded through the proxy, and directly.
    fn responses(&self) -> Result<Vec<(bool, bool)>, String> {
        let answers = |[proxied, direct]: &[Probe; 2]| {
            Some((proxied.seen()?.is_answered(), direct.seen()?.is_answered()))
        };
        let responses: Option<_> = self.probes.iter().map(answers).collect();
        responses.ok_or_else(|| format!("{}: the probes have not returned yet", self.name))
    }

    fn require_cut(&mut self) -> Result<(), String> {
        if self.responses()?.iter().any(|(proxied, _)| *proxied) {
            return Err(self.probe_again("a probe got a response"));
        }
        if self.rule.tally.affected() < self.targets.len() as u64 {
            return Err(self.probe_again("the proxy has not stopped all probes"));
        }
        Ok(())
    }

    /// Whether all probes got a response; an error if nothing explains that one was not.
    fn is_open(&mut self, has_other_faults: bool) -> Result<bool, String> {
        let responses = self.responses()?;
        if !has_other_faults && responses.contains(&(false, true)) {
            return Err(self.probe_again("a node responds directly, but not through the proxy"));
        }
        Ok(responses.iter().all(|(proxied, _)| *proxied))
    }

    fn probe_again(&mut self, why: &str) -> String {
        self.probes.clear();
        format!("{}: {why}", self.name)
    }
}
