//! Checks `hold-request` and `hold-response`, and rejects those that can never catch a message.

use super::Validator;
use crate::fault::link::names::{APIS, CONTROLLER_APIS};
use crate::fault::link::{Api, Link};
use crate::fault::{Direction, FaultName};
use crate::parse::raw::RawParameters;
use crate::plan::{Peers, Plan, TargetKind};
use crate::problem::suggest;

impl Validator<'_> {
    pub(super) fn read_hold(
        &mut self,
        path: &str,
        name: FaultName,
        raw: &mut RawParameters,
        plan: &Plan,
    ) -> Option<(Link, Peers)> {
        if plan.target.kind == TargetKind::External {
            let message = format!("`{name}` needs a proxy, and an external cluster has none");
            self.error(path, message, "use [target] kind = \"kafka\" with the cluster's release");
            return None;
        }
        let api = self.read_held_api(&format!("{path}.api"), raw)?;
        let peers = self.read_hold_peers(path, name, api, raw, plan)?;
        let direction = raw.direction.take().unwrap_or_default();
        self.check_hold_direction(path, name, direction, &peers);
        let link = if name == FaultName::HoldRequest {
            let disconnect = raw.disconnect.take().unwrap_or(true);
            Link::HoldRequest { api, direction, disconnect }
        } else {
            Link::HoldResponse { api, direction }
        };
        Some((link, peers))
    }

    /// Rejects a direction in which a client would have to receive the request. `direction` is that
    /// of the held message, as seen from the target:
    ///
    /// | fault           | direction | receiver of the request |
    /// |-----------------|-----------|-------------------------|
    /// | `hold-request`  | `out`     | a peer                  |
    /// | `hold-request`  | `in`      | the target              |
    /// | `hold-response` | `out`     | the target              |
    /// | `hold-response` | `in`      | a peer                  |
    fn check_hold_direction(
        &mut self,
        path: &str,
        name: FaultName,
        direction: Direction,
        peers: &Peers,
    ) {
        let peer_is_client = *peers == Peers::Clients;
        // The workers of a mirror are clients of both clusters.
        let target_is_client = self.is_of_workers();
        let receiver_is_client = match (name, direction) {
            (_, Direction::Both) => false,
            (FaultName::HoldRequest, Direction::Out) => peer_is_client,
            (FaultName::HoldResponse, Direction::In) => peer_is_client,
            _ => target_is_client,
        };
        if receiver_is_client {
            let message = "clients receive no requests, and send no responses";
            self.error(&format!("{path}.direction"), message, "remove `direction`");
        }
    }

    /// Reads the API whose message is held; by default `produce`.
    fn read_held_api(&mut self, path: &str, raw: &mut RawParameters) -> Option<Api> {
        let Some(name) = raw.api.take() else { return Some(Api::PRODUCE) };
        let Some(api) = Api::named(&name) else {
            let known = Vec::from_iter(APIS.iter().chain(&CONTROLLER_APIS).map(|api| api.name));
            self.error(path, format!("unknown API `{name}`"), suggest(&name, &known));
            return None;
        };
        let help = "use another API, such as `produce`";
        if name == "api-versions" {
            self.error(path, format!("a hold of `{name}` could catch a probe of highwater"), help);
            return None;
        }
        if api.is_between_nodes() && self.is_of_workers() {
            self.error(path, format!("a mirror's workers do not send `{name}`"), help);
            return None;
        }
        Some(api)
    }

    /// Reads the peers. Unlike those of other faults on links, they may include controllers.
    fn read_hold_peers(
        &mut self,
        path: &str,
        name: FaultName,
        api: Api,
        raw: &mut RawParameters,
        plan: &Plan,
    ) -> Option<Peers> {
        let path_of_peers = format!("{path}.peers");
        let given = raw.peers.take();
        match given.as_deref() {
            // Clients, the usual default, never send such an API.
            None if api.is_between_nodes() => Some(Peers::Nodes),
            Some("nodes") if !self.is_of_workers() => Some(Peers::Nodes),
            Some("clients" | "all" | "everyone") if api.is_between_nodes() => {
                let message = format!("clients do not send `{}`", api.name);
                self.error(&path_of_peers, message, "remove `peers`, or use a role");
                None
            }
            // With an API of controllers, the role may select a dedicated controller.
            Some(role) if role != "brokers" && api.is_of_controllers() => {
                self.read_role(&path_of_peers, role, plan).map(Peers::Role)
            }
            // All other values are put back, and read as for any fault on links.
            _ => {
                raw.peers = given;
                self.read_link_peers(path, name, raw, plan)
            }
        }
    }
}
