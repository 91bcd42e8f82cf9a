//! Changes of this broker's own settings that the controller cannot check: certificates and log directories. The broker checks them before
//! it forwards the request, so that a client learns why they are refused.
//!
//! The owner reads the certificates. As in Apache Kafka, after each change of this broker's settings its listeners use what the files contain
//! then.

use std::collections::BTreeMap;

use bytes::Bytes;
use wire::api::key;
use wire::error::ErrorCode;
use wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use wire::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};

use super::Node;
use crate::acl::Operation;
use crate::api::text;
use crate::config::operation::{APPEND, SET};
use crate::config::security::TlsSettings;
use crate::config::{NodeConfig, dynamic};
use crate::context::Request;
use crate::image::{ConfigResource, ConfigResourceKind};
use crate::step::Effect;

/// Changes whose certificates the owner is reading.
#[derive(Default)]
pub struct CertificateChecks {
    last: u64,
    waiting: BTreeMap<u64, (Request, Bytes)>,
}

/// Also the controllers' listener, to which a broker connects.
fn listeners_with_tls(config: &NodeConfig) -> impl Iterator<Item = &String> {
    let with_tls = config.security.iter().filter(|(_, security)| security.protocol.has_tls());
    with_tls.map(|(name, _)| name)
}

/// The changes of this broker's own settings.
fn own_changes<'a>(
    config: &NodeConfig,
    body: &'a IncrementalAlterConfigsRequest,
) -> impl Iterator<Item = &'a AlterableConfig> {
    let own = config.node_id.to_string();
    let is_own = move |resource: &&AlterConfigsResource| {
        resource.resource_type == ConfigResourceKind::Broker as i8
            && resource.resource_name.as_str() == own
    };
    body.resources.iter().filter(is_own).flat_map(|own| &own.configs)
}

impl Node {
    /// All listeners with TLS get the certificates that their settings name now.
    pub(super) fn replace_certificates(&mut self) {
        let values = self.own_settings();
        let config = &self.shared.config;
        for name in listeners_with_tls(config) {
            // The request was checked. Settings that are wrong all the same change nothing.
            if let Ok(tls) = config.tls_with(name, &values) {
                let listeners = vec![(name.clone(), tls)];
                self.effects.push(Effect::ReadCertificates { listeners, check: None });
            }
        }
    }

    fn own_settings(&self) -> BTreeMap<String, String> {
        let own = ConfigResource::broker(self.shared.config.node_id);
        self.image.configs.get(&own).cloned().unwrap_or_default()
    }

    /// Returns the request if it can be forwarded at once. Otherwise the owner reads the new certificates first.
    pub(super) fn check_own_settings(
        &mut self,
        request: Request,
        frame: Bytes,
    ) -> Option<(Request, Bytes)> {
        if request.head.api_key != key::INCREMENTAL_ALTER_CONFIGS
            || !self.access(&request).may_on_cluster(Operation::AlterConfigs)
        {
            return Some((request, frame));
        }
        let body = self.read::<IncrementalAlterConfigsRequest>(&request)?;
        match self.check_cordoned(&body).and_then(|()| self.changed_listeners(&body)) {
            Ok(listeners) if listeners.is_empty() => return Some((request, frame)),
            Ok(listeners) => {
                let checks = &mut self.certificate_checks;
                checks.last += 1;
                checks.waiting.insert(checks.last, (request, frame));
                self.effects.push(Effect::ReadCertificates { listeners, check: Some(checks.last) });
            }
            Err(problem) => self.refuse_settings(&request, &problem),
        }
        None
    }

    /// Only this broker knows its log directories.
    fn check_cordoned(&self, body: &IncrementalAlterConfigsRequest) -> Result<(), String> {
        let config = &self.shared.config;
        let adds = |one: &&AlterableConfig| matches!(one.config_operation, SET | APPEND);
        let changes =
            own_changes(config, body).filter(|one| one.name.as_str() == "cordoned.log.dirs");
        changes.filter(adds).try_for_each(|change| {
            let entries = change.value.iter().flat_map(|value| value.split(',')).map(str::trim);
            let entries: Vec<&str> = entries.filter(|entry| !entry.is_empty()).collect();
            config.check_cordoned(&entries).map_err(|why| format!("requirement failed: {why}"))
        })
    }

    /// The listeners of this node whose keystore or truststore the request changes, with their new settings.
    fn changed_listeners(
        &self,
        body: &IncrementalAlterConfigsRequest,
    ) -> Result<Vec<(String, TlsSettings)>, String> {
        let config = &self.shared.config;
        let mut values = self.own_settings();
        let mut changed = Vec::new();
        for alteration in own_changes(config, body) {
            let name = alteration.name.to_string();
            if !dynamic::is_of_store(&name) {
                continue;
            }
            match &alteration.value {
                Some(value) if alteration.config_operation == SET => {
                    values.insert(name.clone(), value.to_string());
                }
                _ => drop(values.remove(&name)),
            }
            changed.push(name);
        }
        let listeners = listeners_with_tls(config).filter(|name| {
            let prefix = format!("listener.name.{}.", name.to_lowercase());
            changed.iter().any(|one| one.starts_with(&prefix))
        });
        listeners.map(|name| Ok((name.clone(), config.tls_with(name, &values)?))).collect()
    }

    pub(super) fn on_certificates_checked(&mut self, check: u64, result: Result<(), String>) {
        let Some((request, frame)) = self.certificate_checks.waiting.remove(&check) else { return };
        match (result, &mut self.broker) {
            (Err(problem), _) => self.refuse_settings(&request, &problem),
            (Ok(()), Some(broker)) => {
                broker.forwards.forward(&mut self.shared.context(), request, frame);
            }
            (Ok(()), None) => {}
        }
    }

    fn refuse_settings(&mut self, request: &Request, problem: &str) {
        let Some(body) = self.read::<IncrementalAlterConfigsRequest>(request) else { return };
        let responses = body.resources.into_iter().map(|resource| {
            AlterConfigsResourceResponse::default()
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name)
                .with_error_code(ErrorCode::InvalidRequest.code())
                .with_error_message(Some(text(problem)))
        });
        let response =
            IncrementalAlterConfigsResponse::default().with_responses(responses.collect());
        self.shared.context().respond(request, &response);
    }
}
