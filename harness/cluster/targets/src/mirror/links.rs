//! The links between the workers and the clusters: a proxy for each worker and each broker.
//!
//! To the mechanisms of faults, a cluster is one peer, `A` or `B`, with many listeners. A broker
//! that gets another address during the run is reached directly; the audit of sockets then keeps
//! faults on links from being confirmed.

use super::{REQUEST_TIMEOUT, Setup};
use crate::Cluster;
use admin::Admin;
use anyhow::{Context, Result, bail};
use console::Refused;
use inject::machine::redirect::Redirector;
use inject::{Network, Proxies, Route, UsedBy};
use plan::{Member, Mirror, Needs, Site, TargetKind};
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::Path;
use std::process::Command;

pub struct Links {
    pub proxies: Proxies,
    redirector: Redirector,
}

impl Links {
    /// Starts the proxies if the plan has faults on links, or a drill that must not kill A.
    pub fn if_needed(
        setup: &Setup<'_>,
        mirror: &Mirror,
        workers: &[Member],
        directory: &Path,
    ) -> Result<Option<Links>> {
        let needs = mirror.of_workers.needs();
        let drill_cuts = mirror.drill.is_some() && setup.plan.target.kind == TargetKind::External;
        if !(drill_cuts || needs.contains(&Needs::Cuts) || needs.contains(&Needs::Proxy)) {
            return Ok(None);
        }
        let links = Links::start(setup, workers, directory).map_err(|error| {
            Refused::could_not_run(format!(
                "cannot prepare faults on the mirror's links: {error:#}"
            ))
        })?;
        Ok(Some(links))
    }

    fn start(setup: &Setup<'_>, workers: &[Member], directory: &Path) -> Result<Links> {
        let redirector = Redirector::create_in(directory)?;
        let mut ids =
            BTreeMap::from_iter(workers.iter().map(|worker| (worker.name.clone(), worker.id)));
        let mut routes: Vec<Route> = Vec::new();
        let first_cluster_id = workers.len() as i32 + 1;
        for (site, node) in Site::ALL.into_iter().zip(first_cluster_id..) {
            ids.insert(site.as_str().to_string(), node);
            let cluster = setup.sites[site as usize].cluster;
            for (upstream, host) in listeners(cluster)? {
                if routes.iter().any(|route| route.upstream == upstream) {
                    bail!("both clusters are behind {upstream}; remove these faults from the plan");
                }
                let bootstrap = cluster.bootstrap();
                let network = Network::own().secured_by(move |socket| {
                    Ok(Box::new(ProbeStream(bootstrap.security().stream(socket, &host)?)))
                });
                routes.extend(workers.iter().map(|worker| Route {
                    node,
                    used_by: UsedBy::Only(worker.id),
                    listen: (Ipv4Addr::LOCALHOST, 0).into(),
                    upstream,
                    network: network.clone(),
                }));
            }
        }
        let proxies =
            Proxies::start(routes, ids, |_| None, |_| "highwater-probe".into(), setup.seed)?;
        Ok(Links { proxies, redirector })
    }

    pub fn redirect(&self, worker: i32, command: &mut Command) {
        self.redirector.apply(&self.proxies, worker, command);
    }
}

/// Refuses faults on requests and responses that the workers encrypt. `protocol`: their
/// `security.protocol` for this cluster.
pub fn require_readable(mirror: &Mirror, site: Site, protocol: &str) -> Result<()> {
    let fault = mirror.of_workers.faults_towards(site).find(|fault| fault.name().is_on_messages());
    if let Some(fault) = fault.filter(|_| protocol.to_ascii_uppercase().ends_with("SSL")) {
        bail!(Refused::could_not_run(format!(
            "cannot inject `{fault}` between the mirror's workers and cluster {}: they use TLS, so \
             the proxy cannot read their requests\n\
             use a fault on connections, such as `delay` or `reset`, or name a cluster without TLS \
             in `peers`",
            site.as_str()
        )));
    }
    Ok(())
}

/// Every address at which a client may reach the cluster, with its host name.
fn listeners(cluster: &dyn Cluster) -> Result<BTreeMap<SocketAddr, String>> {
    let bootstrap = cluster.bootstrap();
    let mut found = BTreeMap::new();
    // Spare brokers are not in the metadata yet.
    let known = cluster.brokers().into_keys().filter_map(|name| cluster.listener(&name));
    found.extend(known.map(|at| (at, at.ip().to_string())));
    for address in bootstrap.addresses() {
        let host =
            address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        // Clients skip a bootstrap address that they cannot resolve.
        if let Ok(resolved) = address.to_socket_addrs() {
            found.extend(resolved.map(|at| (at, host.to_string())));
        }
    }
    for broker in Admin::new(&bootstrap, REQUEST_TIMEOUT).cluster(Some(&[]))?.brokers {
        let resolved = (broker.host.as_str(), u16::try_from(broker.port)?).to_socket_addrs();
        let resolved = resolved.with_context(|| format!("cannot resolve {}", broker.host))?;
        found.extend(resolved.map(|at| (at, broker.host.clone())));
    }
    Ok(found)
}

/// A probe's connection to a broker. Probes send ApiVersions, which needs TLS but no login.
struct ProbeStream(security::Stream);

impl Read for ProbeStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for ProbeStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
