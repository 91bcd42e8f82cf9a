//! Producers that are fenced by a second session with their transactional id.
//!
//! In effect: the first session's client library reported that it was fenced when it used the id
//! again. Ended: a transaction was committed with the id since. Nothing has to be undone after a
//! crash of highwater: its clients end with it.

use crate::mechanism::{Context, Mechanism};
use crate::nodes::clients::FencingState;
use crate::probe::{NOT_INJECTED, ProbeResult, nothing_to_undo};
use model::evidence;
use model::evidence::Count;
use plan::Fault;
use plan::target::Peer;
use std::collections::BTreeSet;
use std::io;

/// Whether it is PRODUCER_FENCED or INVALID_PRODUCER_EPOCH, which each library spells in its own
/// way.
fn is_fenced(error: &str) -> bool {
    let name = error.to_lowercase().replace('_', "");
    name == "fenced" || name.contains("producerfenced") || name.contains("invalidproducerepoch")
}

#[derive(Debug, Default)]
pub(crate) struct Fencing {
    requested: BTreeSet<(u32, String)>,
}

impl Mechanism for Fencing {
    fn inject(
        &mut self,
        fault_id: u32,
        client: &str,
        _fault: Fault,
        _peers: &[Peer],
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        context.nodes.require_clients()?.fence(client)?;
        self.requested.insert((fault_id, client.to_string()));
        Ok(())
    }

    fn probe_effect(
        &mut self,
        fault_id: u32,
        client: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let clients = context.nodes.require_clients().map_err(|error| error.to_string())?;
        if !self.requested.contains(&(fault_id, client.to_string())) {
            return Err(NOT_INJECTED.to_string());
        }
        match clients.fencing(client).map_err(|error| error.to_string())? {
            FencingState::Idle | FencingState::Requested => {
                Err("it has had no transaction open".to_string())
            }
            FencingState::Started { fenced } => {
                Err(format!("session {fenced} has not used its id since"))
            }
            FencingState::Finished { fenced, successor, error: Some(error), .. }
                if is_fenced(&error) =>
            {
                Ok(vec![evidence!(
                    "producer_fenced",
                    "session {by_session} took the transactional id of session {session}, \
                     which got the error {error}",
                    session = fenced,
                    by_session = successor,
                    error = error,
                )])
            }
            FencingState::Finished { fenced, successor, error, .. } => {
                let error = error.unwrap_or_else(|| "no error".to_string());
                Err(format!(
                    "session {successor} took the transactional id of session {fenced}, \
                     which got {error}"
                ))
            }
        }
    }

    fn heal(&mut self, fault_id: u32, client: &str, context: &mut Context<'_>) -> io::Result<()> {
        let injected = self.requested.contains(&(fault_id, client.to_string()));
        // After the end of the workload there are no clients to heal.
        match context.nodes.clients().filter(|_| injected) {
            Some(clients) => clients.stop_fencing(client),
            None => Ok(()),
        }
    }

    fn probe_cleared(
        &mut self,
        fault_id: u32,
        client: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let clients = context.nodes.require_clients().map_err(|error| error.to_string())?;
        if !self.requested.contains(&(fault_id, client.to_string())) {
            return Ok(vec![nothing_to_undo()]);
        }
        match clients.fencing(client).map_err(|error| error.to_string())? {
            FencingState::Idle => Ok(vec![nothing_to_undo()]),
            FencingState::Requested => Err("it may still be fenced".to_string()),
            FencingState::Started { fenced } => {
                Err(format!("session {fenced} has not used its id since"))
            }
            FencingState::Finished { last_session, transactions: 0, .. } => {
                Err(format!("session {last_session} has committed no transaction yet"))
            }
            FencingState::Finished { last_session, transactions, .. } => Ok(vec![evidence!(
                "transactions_committed",
                "{count} committed under the id since, the last by session {session}",
                count = Count(transactions, "transaction"),
                session = last_session,
            )]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mechanism::clients::fake::Fake;
    use crate::mechanism::fake_nodes::MechanismTester;
    use crate::probe::testing::field;
    use plan::fault::client::ClientFault;

    const FAULT: Fault = Fault::Client(ClientFault::Fence);

    #[test]
    fn fencing_is_confirmed_by_the_error_and_cleared_by_a_later_commit() {
        let mut load = Fake::default();
        let mut fences = MechanismTester::<Fencing>::default();
        assert!(fences.inject(1, "p7", FAULT, &mut load).is_err(), "an unknown client");
        fences.inject(1, "p1", FAULT, &mut load).unwrap();
        assert!(
            fences.probe_effect(1, "p1", &mut load).unwrap_err().contains("no transaction open")
        );
        load.fencing = FencingState::Started { fenced: 3 };
        assert!(fences.probe_effect(1, "p1", &mut load).is_err());
        assert!(fences.probe_cleared(1, "p1", &mut load).is_err());
        let tried = |error: Option<&str>, transactions| FencingState::Finished {
            fenced: 3,
            successor: 8,
            error: error.map(str::to_string),
            last_session: 8,
            transactions,
        };
        load.fencing = tried(None, 0);
        assert!(fences.probe_effect(1, "p1", &mut load).unwrap_err().ends_with("got no error"));
        load.fencing = tried(Some("Fenced"), 0);
        let evidence = fences.probe_effect(1, "p1", &mut load).unwrap();
        assert_eq!(*field(&evidence, "producer_fenced", "session"), 3);
        assert_eq!(*field(&evidence, "producer_fenced", "by_session"), 8);
        fences.heal(1, "p1", &mut load).unwrap();
        assert!(
            fences.probe_cleared(1, "p1", &mut load).unwrap_err().contains("no transaction yet")
        );
        load.fencing = tried(Some("Fenced"), 2);
        let evidence = fences.probe_cleared(1, "p1", &mut load).unwrap();
        assert_eq!(*field(&evidence, "transactions_committed", "count"), 2);
        assert_eq!(load.requests, ["fence", "stop fencing"]);
        assert!(fences.probe_effect(2, "p1", &mut load).is_err(), "another fault's");
    }
}
