//! Checks `hold-request` and `hold-response`, and rejects those that can never catch a message.

use super::Validator;
use crate::fault::link::names::{APIS, CONTROLLER_APIS};
use crate::fault::link::{Api, Link};
use crate::fault::{Direction, FaultName};
use crate::parse::raw::RawParameters;
use crate::plan::{Peers, Plan, TargetKind};
use crate::problem::suggest;

impl Validator<'_> {
    pub(super) fn hold(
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
        let api = self.held_api(&format!("{path}.api"), raw)?;
        let peers = self.hold_peers(path, name, api, raw, plan)?;
        let direction = raw.direction.take().unwrap_or_default();
        let (link, target_sends_request) = if name == FaultName::HoldRequest {
            let disconnect = raw.disconnect.take().unwrap_or(true);
            (Link::HoldRequest { api, direction, disconnect }, direction == Direction::Out)
        } else {
            (Link::HoldResponse { api, direction }, direction == Direction::In)
        };
        let is_to_clients = match target_sends_request {
            true => peers == Peers::Clients,
            false => self.is_of_workers() && direction != Direction::Both,
        };
        if is_to_clients {
            let message = "clients receive no requests, and send no responses";
            self.error(&format!("{path}.direction"), message, "remove `direction`");
        }
        Some((link, peers))
    }

    fn held_api(&mut self, path: &str, raw: &mut RawParameters) -> Option<Api> {
        let Some(name) = raw.api.take() else { return Some(Api::PRODUCE) };
        let message = match Api::named(&name) {
            None => {
                let known = Vec::from_iter(APIS.iter().chain(&CONTROLLER_APIS).map(|api| api.name));
                self.error(path, format!("unknown API `{name}`"), suggest(&name, &known));
                return None;
            }
            Some(_) if name == "api-versions" => {
                format!("a hold of `{name}` could catch a probe of highwater")
            }
            Some(api) if api.is_between_nodes() && self.is_of_workers() => {
                format!("a mirror's workers do not send `{name}`")
            }
            Some(api) => return Some(api),
        };
        self.error(path, message, "use another API, such as `produce`");
        None
    }

    fn hold_peers(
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
            None if api.is_between_nodes() => Some(Peers::Nodes),
            Some("nodes") if !self.is_of_workers() => Some(Peers::Nodes),
            Some("clients" | "all" | "everyone") if api.is_between_nodes() => {
                let message = format!("clients do not send `{}`", api.name);
                self.error(&path_of_peers, message, "remove `peers`, or use a role");
                None
            }
            Some(role) if role != "brokers" && api.is_of_controllers() => {
                self.role(&path_of_peers, role, plan).map(Peers::Role)
            }
            _ => {
                raw.peers = given;
                self.link_peers(path, name, raw, plan)
            }
        }
    }
}
