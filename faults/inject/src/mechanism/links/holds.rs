//! `hold-request` and `hold-response`: the proxy keeps one message until the fault is healed.
//!
//! In effect: the proxy has caught a message of a client or a node. Ended: the message has left the
//! proxy, so that it cannot arrive during the final reads. All targets of a fault share one hold;
//! the evidence belongs to the target on whose link it caught the message.

use super::translate::traffic;
use crate::machine::proxies::Proxies;
use crate::mechanism::{Context, Mechanism, not_carried_out_here};
use crate::probe::{NOT_INJECTED, ProbeResult, nothing_to_undo};
use model::evidence;
use model::evidence::{Count, EvidenceItem, List};
use plan::fault::link::names::ERRORS;
use plan::fault::link::{Api, Link};
use plan::{Fault, Peer};
use proxy::{Caught, Delivery, Effect, Hold, Message, Rule, Selection, Summary};
use running_time::Instant;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Of highwater's administration, observers and probes. A late copy of their requests would change
/// the cluster without a record of it, and a late response would be a wrong observation.
const OWN_CLIENT_IDS: &[&str] = &["highwater", "highwater-probe"];
/// How long the fault's end waits for the response to the late request. The node may be stalled.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Of a message with many partitions, the evidence names this many.
const DETAILS_MAX: usize = 3;

/// By fault id.
#[derive(Debug, Default)]
pub(crate) struct Holds(BTreeMap<u32, HoldFault>);

#[derive(Debug)]
struct HoldFault {
    api: Api,
    hold: Arc<Hold>,
    /// By target node.
    rules: BTreeMap<String, Arc<Rule>>,
    unanswered_since: Option<Instant>,
}

impl Mechanism for Holds {
    fn inject(
        &mut self,
        fault_id: u32,
        node: &str,
        fault: Fault,
        peers: &[Peer],
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let proxies = context.nodes.require_proxies()?;
        let peers = peers.iter().map(|peer| proxies.end(peer)).collect::<io::Result<_>>()?;
        let links = proxy::Links { node: proxies.id(node)?, peers };
        let fault = self.0.entry(fault_id).or_insert(HoldFault::new(fault)?);
        let rule = Arc::new(Rule::new(fault_id, links, Effect::Hold(fault.hold.clone()), 0));
        proxies.proxy.add(rule.clone());
        fault.rules.insert(node.to_string(), rule);
        Ok(())
    }

    fn probe_effect(&mut self, id: u32, node: &str, context: &mut Context<'_>) -> ProbeResult {
        let proxies = context.nodes.require_proxies().map_err(|error| error.to_string())?;
        let fault = self.0.get(&id).ok_or(NOT_INJECTED)?;
        let caught = fault.hold.caught().ok_or_else(|| fault.nothing_held().text)?;
        Ok(Vec::from_iter(fault.is_on(node, &caught).then(|| fault.held(&caught, proxies))))
    }

    fn heal(&mut self, id: u32, node: &str, context: &mut Context<'_>) -> io::Result<()> {
        let rule = self.0.get(&id).and_then(|fault| fault.rules.get(node));
        if let (Some(rule), Some(proxies)) = (rule, context.nodes.proxies()) {
            proxies.proxy.remove(rule);
        }
        Ok(())
    }

    fn probe_cleared(&mut self, id: u32, node: &str, _: &mut Context<'_>) -> ProbeResult {
        let Some(fault) = self.0.get_mut(&id) else { return Ok(vec![nothing_to_undo()]) };
        if !fault.hold.is_released() {
            return Err("the hold is not released yet".to_string());
        }
        match fault.hold.caught() {
            None => Ok(vec![fault.nothing_held()]),
            Some(caught) if fault.is_on(node, &caught) => fault.probe_delivery(&caught),
            Some(_) => Ok(Vec::new()),
        }
    }
}

impl HoldFault {
    fn new(fault: Fault) -> io::Result<HoldFault> {
        let (api, direction, message) = match fault {
            Fault::Link(Link::HoldRequest { api, direction, disconnect }) => {
                (api, direction, Message::Request { disconnect })
            }
            Fault::Link(Link::HoldResponse { api, direction }) => {
                (api, direction, Message::Response)
            }
            _ => return Err(not_carried_out_here(fault)),
        };
        let hold = Arc::new(Hold::new(Selection {
            message,
            api: api.key,
            is_of_controllers: api.is_of_controllers(),
            direction: traffic(direction),
            spared: OWN_CLIENT_IDS,
        }));
        Ok(HoldFault { api, hold, rules: BTreeMap::new(), unanswered_since: None })
    }

    fn is_on(&self, node: &str, caught: &Caught) -> bool {
        self.rules.get(node).is_some_and(|rule| rule.links.node == caught.target)
    }

    fn is_of_response(&self) -> bool {
        self.hold.selection.message == Message::Response
    }

    fn noun(&self) -> &'static str {
        if self.is_of_response() { "response" } else { "request" }
    }

    fn nothing_held(&self) -> EvidenceItem {
        let noun = self.noun();
        evidence!("nothing_held", "no {noun} of {api} was on these links", api = self.api.name)
    }

    fn held(&self, caught: &Caught, proxies: &Proxies) -> EvidenceItem {
        let server = proxies.name(caught.server).unwrap_or_default();
        let client = proxies.node_of_client_id(&caught.client_id).unwrap_or(&caught.client_id);
        let (from, to) = if self.is_of_response() { (server, client) } else { (client, server) };
        let (noun, colon) = (self.noun(), if caught.summary.is_some() { ": " } else { "" });
        evidence!(
            "message_held",
            "holding a {noun} of {api} v{version} from {from} to {to}{colon}{content}",
            api = self.api.name,
            version = caught.version,
            from = from,
            to = to,
            content = caught.summary.as_ref().map(describe).unwrap_or_default(),
        )
    }

    fn probe_delivery(&mut self, caught: &Caught) -> ProbeResult {
        let (noun, held_ms) = (self.noun(), caught.held_for.as_millis() as u64);
        let delivered = evidence!(
            "message_delivered",
            "the {noun} was delivered after {held_ms} ms, overtaken by {overtaken_by}",
            held_ms = held_ms,
            overtaken_by = Count(caught.overtaken_by, noun),
        );
        let unanswered = evidence!("late_request_unanswered", "it got no response");
        Ok(match &caught.delivery {
            Delivery::Waiting => return Err(format!("the {noun} has not left the proxy yet")),
            Delivery::Lost => vec![evidence!(
                "message_lost",
                "the {noun} was not delivered: its receiver's connection ended after {held_ms} ms",
                held_ms = held_ms,
            )],
            Delivery::Unanswered => {
                let since = self.unanswered_since.get_or_insert_with(Instant::now);
                if since.elapsed() < RESPONSE_TIMEOUT {
                    return Err("the late request has no response yet".to_string());
                }
                vec![delivered, unanswered]
            }
            Delivery::Sent if self.is_of_response() => vec![delivered],
            Delivery::Sent => vec![delivered, unanswered],
            Delivery::Answered(summary) => vec![delivered, answered(summary.as_ref())],
        })
    }
}

fn answered(summary: Option<&Summary>) -> EvidenceItem {
    evidence!(
        "late_request_answered",
        "its response: {content}",
        content = summary.map_or("not decoded".to_string(), describe),
        error_codes =
            List(Vec::from_iter(summary.iter().flat_map(|summary| &summary.error_codes).copied())),
    )
}

fn describe(summary: &Summary) -> String {
    let error = |code: &i16| match ERRORS.iter().find(|error| error.code == *code) {
        Some(error) => error.name.to_string(),
        None if *code == 0 => "no error".to_string(),
        None => format!("error {code}"),
    };
    let details = summary.details.iter().take(DETAILS_MAX).cloned();
    let more = summary.details.len().saturating_sub(DETAILS_MAX);
    let more = (more > 0).then(|| format!("and {more} more"));
    Vec::from_iter(summary.error_codes.iter().map(error).chain(details).chain(more)).join(", ")
}
