//! Faults on the requests to the object store: they are refused, delayed or stalled.
//!
//! Only a broker's request, as the plugin has logged it, confirms such a fault and its end.

pub mod lost_objects;

use super::{Context, Mechanism, not_carried_out_here};
use crate::machine::object_store::{Outcome, Request, RequestLog, Rule};
use crate::probe::{NOT_INJECTED, ProbeResult, nothing_to_undo};
use crate::process::Process;
use model::evidence;
use model::evidence::{Count, EvidenceItem};
use plan::fault::store::StoreFault;
use plan::{Fault, Peer};
use std::io;

/// The latest fault: the store has one at a time.
#[derive(Debug, Default)]
pub(crate) struct StoreRequests(Option<Injected>);

#[derive(Debug)]
struct Injected {
    id: u32,
    fault: StoreFault,
    log: RequestLog,
    /// Since the injection.
    requests: Vec<Request>,
    /// How many of them were logged before it was healed.
    before_healing: Option<usize>,
}

impl StoreRequests {
    /// The fault with all requests until now.
    fn updated(&mut self, id: u32) -> io::Result<Option<&mut Injected>> {
        let Some(injected) = self.0.as_mut().filter(|injected| injected.id == id) else {
            return Ok(None);
        };
        injected.requests.extend(injected.log.take()?);
        Ok(Some(injected))
    }
}

impl Mechanism for StoreRequests {
    fn inject(
        &mut self,
        id: u32,
        target: &str,
        fault: Fault,
        _: &[Peer],
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let Fault::Store(on_store) = fault else { return Err(not_carried_out_here(fault)) };
        let rule = match on_store {
            StoreFault::Unavailable => Rule::Refuse,
            StoreFault::Slow { delay } => Rule::Delay { delay_ms: delay.0 },
            StoreFault::StallUpload => Rule::StallUpload { partition: target, fault_id: id },
            StoreFault::LoseObject => return Err(not_carried_out_here(fault)),
        };
        let store = context.nodes.require_object_store()?;
        let log = store.requests_from_now()?;
        self.0 =
            Some(Injected { id, fault: on_store, log, requests: Vec::new(), before_healing: None });
        store.set_rule(Some(rule))
    }

    fn probe_effect(&mut self, id: u32, _: &str, _: &mut Context<'_>) -> ProbeResult {
        let injected = self.updated(id).map_err(|error| error.to_string())?.ok_or(NOT_INJECTED)?;
        let first = injected.affected().next().ok_or(
            "no broker has sent such a request to the store; a higher rate fills segments sooner",
        )?;
        Ok(vec![logged(first)])
    }

    fn heal(&mut self, id: u32, _: &str, context: &mut Context<'_>) -> io::Result<()> {
        let Some(injected) = self.updated(id)? else { return Ok(()) };
        injected.before_healing.get_or_insert(injected.requests.len());
        context.nodes.require_object_store()?.set_rule(None)
    }

    fn probe_cleared(&mut self, id: u32, _: &str, _: &mut Context<'_>) -> ProbeResult {
        let Some(injected) = self.updated(id).map_err(|error| error.to_string())? else {
            return Ok(vec![nothing_to_undo()]);
        };
        let healed_at = injected.before_healing.ok_or("the fault is not healed")?;
        let (during, after) = injected.requests.split_at(healed_at);
        match injected.affected().next() {
            None => Ok(vec![injected.total()]),
            Some(upload) if upload.outcome == Outcome::Stalled => {
                end_of_stall(upload, during, after)
            }
            Some(_) => {
                let served = after.iter().find(|request| request.outcome == Outcome::Served);
                let served = served.ok_or("the store has not served a request yet")?;
                Ok(vec![injected.total(), logged(served)])
            }
        }
    }
}

impl Injected {
    fn affected(&self) -> impl Iterator<Item = &Request> {
        self.requests.iter().filter(|request| match self.fault {
            StoreFault::Slow { delay } => request.took_ms >= delay.0,
            StoreFault::StallUpload => request.outcome == Outcome::Stalled,
            _ => request.outcome == Outcome::Refused,
        })
    }

    fn total(&self) -> EvidenceItem {
        let count = |operation: &'static str| {
            let such = self.affected().filter(|request| request.operation.starts_with(operation));
            Count(such.count() as u64, operation)
        };
        evidence!(
            "store_requests_affected",
            "the fault affected {uploads}, {reads} and {deletes}",
            uploads = count("upload"),
            reads = count("read"),
            deletes = count("delete"),
        )
    }
}

/// How the upload has ended, after the first upload of its partition that overtook it.
fn end_of_stall(upload: &Request, during: &[Request], after: &[Request]) -> ProbeResult {
    let is_upload = |request: &&Request| {
        request.operation == "upload"
            && request.partition == upload.partition
            && request.outcome == Outcome::Served
    };
    let end = match after
        .iter()
        .filter(is_upload)
        .find(|request| request.segment_id == upload.segment_id)
    {
        Some(finished) => logged(finished),
        None if Process::find(upload.pid).is_some_and(|process| process.is_alive()) => {
            return Err("the upload is still stalled".to_string());
        }
        None => evidence!(
            "upload_interrupted",
            "broker {broker} (pid {pid}) exited during its upload",
            broker = upload.broker,
            pid = upload.pid,
        ),
    };
    let overtaking =
        during.iter().skip_while(|request| request.outcome != Outcome::Stalled).find(is_upload);
    Ok(overtaking.map(logged).into_iter().chain([end]).collect())
}

fn logged(request: &Request) -> EvidenceItem {
    evidence!(
        "store_request",
        "broker {broker}'s {operation} of {partition}, offsets {first_offset} to {last_offset}: \
         {outcome} after {took_ms} ms",
        broker = request.broker,
        operation = request.operation.as_str(),
        partition = request.partition.as_str(),
        first_offset = *request.offsets.start(),
        last_offset = *request.offsets.end(),
        outcome = match request.outcome {
            Outcome::Served => "served",
            Outcome::Refused => "refused",
            Outcome::NotFound => "not found",
            Outcome::Failed => "failed",
            Outcome::Stalled => "stalled",
        },
        took_ms = request.took_ms,
    )
}

#[cfg(test)]
mod tests;
