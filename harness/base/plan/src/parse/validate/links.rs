//! Checks faults on links and on the protocol: parameters, defaults, and the peers of a link.

use super::Validator;
use super::parameters::is_dedicated_controller;
use crate::fault::FaultName;
use crate::fault::link::names::{APIS, ERRORS, REFUSABLE};
use crate::fault::link::{Api, ErrorCode, Link};
use crate::parse::raw::RawParameters;
use crate::plan::*;
use crate::problem::{did_you_mean, suggest};
use crate::units::{Bytes, Millis};
use model::fault::Role;

/// The minimum time before a sender retransmits a lost segment (Linux: TCP_RTO_MIN).
const STOP_DEFAULT: Millis = Millis(200);
const PAUSE_DEFAULT: Millis = Millis(10);
/// The shortest period of repeated resets.
const AGAIN_MS_MIN: u64 = 50;
/// With 100 % no data ever arrives: that is `half-open`.
const LOSS_PERCENT_MAX: u8 = 90;
/// The error for a fault on a controller's links that is not `hold-request` or `hold-response`.
const ONLY_HOLDS: &str = "on links to controllers, the proxy only holds messages of their own APIs";

/// The APIs of brokers to which a fault can apply.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Apis {
    Any,
    /// Those for which the proxy can create an error response.
    Refusable,
}

impl Validator<'_> {
    pub(super) fn read_link(
        &mut self,
        path: &str,
        name: FaultName,
        raw: &mut RawParameters,
        plan: &Plan,
    ) -> Option<(Link, Peers)> {
        if let FaultName::HoldRequest | FaultName::HoldResponse = name {
            return self.read_hold(path, name, raw, plan);
        }
        let peers = self.read_link_peers(path, name, raw, plan)?;
        let link = match name {
            FaultName::Delay => Link::Delay {
                delay: self.require(path, raw.delay.take(), "delay", "delay = \"100ms\"")?,
                spread: raw.spread.take().unwrap_or_default(),
                distribution: raw.distribution.take().unwrap_or_default(),
                direction: raw.direction.take().unwrap_or_default(),
            },
            FaultName::Rate => {
                let given = raw.bytes_per_second.take();
                let help = "bytes_per_second = \"100KiB\"";
                Link::Rate {
                    bytes_per_second: self.read_bytes(path, "bytes_per_second", given, help)?,
                }
            }
            FaultName::Reset => {
                Link::Reset { again: self.read_reset_period(path, raw.again.take()) }
            }
            FaultName::HalfOpen => Link::HalfOpen,
            FaultName::Slice => Link::Slice {
                bytes: self.read_bytes(path, "bytes", raw.bytes.take(), "bytes = \"100B\"")?,
                pause: raw.pause.take().unwrap_or(PAUSE_DEFAULT),
            },
            FaultName::LimitBytes => {
                let given = raw.bytes.take();
                Link::LimitBytes {
                    bytes: self.read_bytes(path, "bytes", given, "bytes = \"1MiB\"")?,
                }
            }
            FaultName::Loss => {
                let percent = raw.percent.take();
                let percent = self.require(path, percent, "percent", "percent = 5")?;
                let percent = self.read_percent(path, percent, LOSS_PERCENT_MAX)?;
                Link::Loss { percent, stop: raw.stop.take().unwrap_or(STOP_DEFAULT) }
            }
            FaultName::LoseResponse => {
                let percent = self.read_percent(path, raw.percent.take().unwrap_or(100), 100);
                Link::LoseResponse { api: self.read_api(path, raw, Apis::Any)?, percent: percent? }
            }
            FaultName::DelayApi => Link::DelayApi {
                api: self.read_api(path, raw, Apis::Any)?,
                delay: self.require(path, raw.delay.take(), "delay", "delay = \"2s\"")?,
            },
            FaultName::StallRequest => Link::StallRequest {
                api: self.read_api(path, raw, Apis::Any)?,
                pause: self.require(path, raw.pause.take(), "pause", "pause = \"500ms\"")?,
            },
            FaultName::FailApi => {
                let percent = self.read_percent(path, raw.percent.take().unwrap_or(100), 100);
                let api = self.read_api(path, raw, Apis::Refusable)?;
                Link::FailApi { api, error: self.read_error_code(path, raw)?, percent: percent? }
            }
            _ => Link::StaleMetadata,
        };
        Some((link, peers))
    }

    /// Rejects a fault without a required parameter. `help`: an example.
    fn require<T>(&mut self, path: &str, given: Option<T>, key: &str, help: &str) -> Option<T> {
        if given.is_none() {
            self.error(path, format!("`{key}` is missing"), format!("add {help}"));
        }
        given
    }

    fn read_bytes(
        &mut self,
        path: &str,
        key: &str,
        given: Option<Bytes>,
        help: &str,
    ) -> Option<Bytes> {
        let bytes = self.require(path, given, key, help)?;
        if bytes.0 == 0 {
            self.error(&format!("{path}.{key}"), format!("`{key}` is 0"), format!("use {help}"));
            return None;
        }
        Some(bytes)
    }

    fn read_percent(&mut self, path: &str, percent: u64, most: u8) -> Option<u8> {
        let found = u8::try_from(percent).ok().filter(|percent| (1..=most).contains(percent));
        if found.is_none() {
            let message = format!("{percent} percent is out of range");
            self.error(&format!("{path}.percent"), message, format!("use 1 to {most}"));
        }
        found
    }

    fn read_reset_period(&mut self, path: &str, again: Option<Millis>) -> Option<Millis> {
        if again.is_some_and(|again| again.0 < AGAIN_MS_MIN) {
            let help = format!("use {AGAIN_MS_MIN}ms or more");
            self.error(&format!("{path}.again"), "the period of resets is too short", help);
        }
        again
    }

    /// Reads the parameter `api`; by default `produce`.
    fn read_api(&mut self, path: &str, raw: &mut RawParameters, allowed: Apis) -> Option<Api> {
        let Some(name) = raw.api.take() else { return Some(Api::PRODUCE) };
        let path = format!("{path}.api");
        let known: Vec<&str> = match allowed {
            Apis::Refusable => REFUSABLE.to_vec(),
            Apis::Any => APIS.iter().map(|api| api.name).collect(),
        };
        match Api::named(&name) {
            Some(api) if api.is_of_controllers() => {
                self.error(&path, ONLY_HOLDS, "use `hold-request` or `hold-response`");
                None
            }
            Some(api) if allowed == Apis::Any || api.is_refusable() => Some(api),
            Some(_) => {
                let message =
                    format!("`{name}` has no response in which the proxy could return an error");
                self.error(&path, message, format!("use one of {}", known.join(", ")));
                None
            }
            None => {
                self.error(&path, format!("unknown API `{name}`"), suggest(&name, &known));
                None
            }
        }
    }

    fn read_error_code(&mut self, path: &str, raw: &mut RawParameters) -> Option<ErrorCode> {
        let example = "error = \"NOT_LEADER_OR_FOLLOWER\"";
        let name = self.require(path, raw.error.take(), "error", example)?;
        let found = ErrorCode::named(&name);
        if found.is_none() {
            let help = match did_you_mean(&name, ERRORS.iter().map(|error| error.name)) {
                Some(meant) => format!("did you mean `{meant}`?"),
                None => format!("use the name of an error in Kafka's protocol, such as {example}"),
            };
            self.error(&format!("{path}.error"), format!("unknown error `{name}`"), help);
        }
        found
    }

    pub(super) fn read_link_peers(
        &mut self,
        path: &str,
        name: FaultName,
        raw: &mut RawParameters,
        plan: &Plan,
    ) -> Option<Peers> {
        if self.is_of_workers() {
            return self.read_worker_peers(path, raw);
        }
        let help = "peers = \"clients\", \"brokers\", \"all\" or a role such as \"leader\"";
        let path_of_peers = format!("{path}.peers");
        match raw.peers.take().as_deref() {
            None if name.is_on_messages() => Some(Peers::Clients),
            None => self.require(path, None, "peers", help),
            Some("clients") => Some(Peers::Clients),
            Some(_) if name == FaultName::StaleMetadata => {
                let message = "only clients receive stale metadata";
                self.error(&path_of_peers, message, "remove `peers`");
                None
            }
            Some("brokers" | "all") if plan.target.nodes == 1 => {
                self.error(&path_of_peers, "there is no other broker", "use peers = \"clients\"");
                None
            }
            Some("brokers") => Some(Peers::Brokers),
            Some("all") => Some(Peers::BrokersAndClients),
            Some("nodes" | "everyone") => {
                self.error(&path_of_peers, ONLY_HOLDS, format!("use {help}"));
                None
            }
            Some(role) => {
                let role = self.read_role(&path_of_peers, role, plan)?;
                self.require_links(&path_of_peers, &role, plan).then_some(Peers::Role(role))
            }
        }
    }

    /// Rejects dedicated controllers, which have no listener of a broker. Returns whether the role
    /// is accepted.
    pub(super) fn require_links(&mut self, path: &str, role: &Role, plan: &Plan) -> bool {
        let is_controller = is_dedicated_controller(role, plan);
        if is_controller {
            self.error(
                path,
                ONLY_HOLDS,
                "use a broker, such as \"leader\", \"followers\" or \"n1\"",
            );
        }
        !is_controller
    }
}
