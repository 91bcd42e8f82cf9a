//! Refuses a run whose faults would harm other topics or could not be confirmed, and starts what
//! watches the faults.

use super::monitor::{self, Monitor, Setup};
use super::watch::{Watch, Watcher};
use super::{External, hidden_topics, is_ours};
use admin::{Admin, AdminError, Broker, BrokerSetting};
use inject::HookTarget;
use model::settings::DurabilityModel;
use plan::external::Via;
use plan::fault::{Fault, ProcessEffect, Resource};
use plan::harm::Consent;
use std::collections::BTreeMap;

/// The longest time that a crashed broker is assumed to stay in its ISRs. ZooKeeper may grant a
/// shorter session than a broker has requested (`maxSessionTimeout`).
const IN_ISR_AFTER_CRASH_MAX_MS: u64 = 2_000;
/// The timeouts that remove a crashed broker from an ISR, with their defaults before Kafka 2.5
/// (KIP-537), which are the lowest.
const ISR_TIMEOUTS_MS: [(&str, u64); 2] =
    [("zookeeper.session.timeout.ms", 6_000), ("replica.lag.time.max.ms", 10_000)];

impl External {
    /// Refuses faults that could not be confirmed or healed, or that could harm other topics.
    pub(super) fn require_safe_faults(&mut self, admin: &mut Admin) -> Result<(), String> {
        let targets = self.targets();
        self.require_confirmation(&targets)?;
        self.require_restartable()?;
        let has_faults = !self.faults.is_empty();
        if has_faults && !self.has_voters() {
            require_no_voters(admin)?;
        }
        self.require_unharmed_topics(admin, &targets)?;
        if !has_faults {
            return Ok(());
        }
        // Only with ZooKeeper is it known how long a crashed broker stays in its ISRs. With KRaft,
        // the session is a setting of the controllers, which brokers do not report, and some
        // implementations notice a crash at once.
        if !self.has_voters() && admin.has_zookeeper().map_err(unknown_harm)? {
            let settings = |broker: &Broker| admin.broker_settings(broker.id).unwrap_or_default();
            self.in_isr_after_crash_ms =
                self.brokers.iter().map(settings).map(in_isr_after_crash_ms).min();
        }
        // With shared storage, any broker can take over any partition.
        if self.plan.target.durability == Some(DurabilityModel::SharedStorage) {
            return Ok(());
        }
        let hidden = hidden_topics::find(admin, &self.brokers);
        hidden_topics::refusal(hidden, &Consent::from_target(&self.plan.target), &self.faults)
            .map_or(Ok(()), Err)
    }

    /// Refuses a fault that only a probe could confirm, if a node has no probe.
    fn require_confirmation(&self, targets: &[(String, HookTarget)]) -> Result<(), String> {
        let lacks_probe = |via: &Via| {
            matches!(via, Via::Command { probe: None, .. } | Via::Http { probe: None, .. })
        };
        if let Some(fault) = self.faults.iter().find(|fault| !monitor::is_ever_visible(**fault))
            && let Some((node, _)) = targets.iter().find(|(_, target)| lacks_probe(&target.via))
        {
            return Err(format!(
                "{node}: nothing could confirm `{fault}`, because the Kafka protocol does not show \
                 its effect; add `probe` to [[target.node]]"
            ));
        }
        Ok(())
    }

    /// Checks the topics of others that the account can see.
    fn require_unharmed_topics(
        &mut self,
        admin: &mut Admin,
        targets: &[(String, HookTarget)],
    ) -> Result<(), String> {
        let (cluster, failed) = admin.cluster_and_failed_topics(None).map_err(unknown_harm)?;
        if let Some(why) = super::health::why_undescribed(&failed) {
            return Err(format!("{why}; start this run when the topic can be described"));
        }
        let mut others = cluster.topics;
        others.retain(|topic| !is_ours(&topic.name));
        let placed = self.placements.describe(admin, &others).map_err(unknown_harm)?;
        let reachable = targets.iter().map(|(_, target)| target.id).collect();
        let harmed = self.plan.harmed_topics(&placed, &self.topology, &reachable);
        if let Some(why) = self.placements.refusal(&harmed) {
            return Err(why);
        }
        self.plan.lasting_outage(&placed, &self.topology, &reachable).map_or(Ok(()), Err)
    }

    /// Refuses a fault that ends a broker which nothing would start again. Over SSH, highwater can
    /// start only a systemd unit.
    pub(super) fn require_restartable(&self) -> Result<(), String> {
        let ends_process = |fault: &&Fault| {
            matches!(fault.process(), ProcessEffect::Crashes | ProcessEffect::ShutsDown)
                || fault.resource() == Resource::Disk
        };
        let stays_down = |node: &String| {
            self.entry(node).is_some_and(|(_, entry)| {
                matches!(entry.via, Some(Via::Ssh { unit: None, .. })) && !entry.supervised
            })
        };
        let Some(node) = self.topology.nodes().into_iter().find(stays_down) else { return Ok(()) };
        let Some(fault) = self.faults.iter().find(ends_process) else { return Ok(()) };
        Err(format!(
            "{node}: highwater could not start the broker again after `{fault}`; in its \
             [[target.node]], name the systemd `unit` instead of `process`, or add \
             supervised = true if a supervisor restarts it"
        ))
    }

    pub(super) fn start_monitor(&self) -> Monitor {
        let setup = Setup {
            topology: self.topology.clone(),
            may_harm_all: self.plan.target.damaged_max() >= self.brokers.len(),
            has_isr: self.plan.target.durability.unwrap_or_default() == DurabilityModel::Isr,
            in_isr_after_crash_ms: self.in_isr_after_crash_ms,
        };
        Monitor::start(&self.bootstrap, &self.planned_topic, setup)
    }

    pub(super) fn start_watching(&mut self) {
        let mut monitor = self.start_monitor();
        let mut pods = self.targets();
        pods.retain(|(_, target)| matches!(target.via, Via::Kubernetes { .. }));
        // The access to the pods was checked only if the plan has faults on nodes.
        if !pods.is_empty() && !self.faults.is_empty() {
            monitor.watch_pods(pods);
        }
        let watcher = Watcher {
            has_voters: self.has_voters(),
            limit: self.others_offline,
            placements: self.placements.clone(),
            monitor: monitor.shared(),
        };
        self.watch = Some(Watch::start(&self.bootstrap, watcher));
        self.monitor = Some(monitor);
    }
}

fn unknown_harm(error: AdminError) -> String {
    format!("cannot tell what the faults would do to other topics: {error}")
}

/// How long a crashed broker with ZooKeeper stays in its ISRs at least. For a timeout that it does
/// not report, the default is assumed: otherwise a controlled shutdown could pass as a kill.
fn in_isr_after_crash_ms(settings: BTreeMap<String, BrokerSetting>) -> u64 {
    let reported = |name: &str| settings.get(name)?.value.as_ref()?.parse().ok();
    let timeouts_ms = ISR_TIMEOUTS_MS.map(|(name, default)| reported(name).unwrap_or(default));
    // Both count from the last heartbeat or fetch, which is earlier than the crash.
    timeouts_ms.into_iter().map(|ms| ms / 4).fold(IN_ISR_AFTER_CRASH_MAX_MS, u64::min)
}

/// Checks that the cluster really reports no voters. The survey also finds none if its request
/// fails, and the quorum would then not be watched.
fn require_no_voters(admin: &mut Admin) -> Result<(), String> {
    let why = match admin.quorum() {
        Ok(quorum) if !quorum.voters.is_empty() => "it did not respond at first".to_string(),
        Err(error) if error.is_retriable() => error.to_string(),
        // Managed services refuse the request.
        _ => return Ok(()),
    };
    Err(format!("cannot tell what the faults would do to the quorum: {why}; start this run again"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_that_a_broker_does_not_report_has_its_lowest_default() {
        let with_session = |ms: &str| {
            let setting = BrokerSetting { value: Some(ms.into()), is_default: false };
            in_isr_after_crash_ms([("zookeeper.session.timeout.ms".into(), setting)].into())
        };
        assert_eq!([with_session("18000"), with_session("2000")], [2_000, 500]);
        assert_eq!(in_isr_after_crash_ms(BTreeMap::new()), 1_500);
    }
}
