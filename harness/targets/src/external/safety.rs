//! Refuses a run whose faults would harm other topics or could not be confirmed, and starts what
//! watches the faults.

use super::monitor::{self, Monitor, Setup};
use super::watch::{Watch, Watcher};
use super::{External, is_ours, placements};
use admin::Admin;
use model::settings::DurabilityModel;
use plan::external::Via;

impl External {
    pub(super) fn require_safe_faults(&mut self, admin: &mut Admin) -> Result<(), String> {
        let targets = self.targets();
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
        if !self.has_voters() && !self.faults.is_empty() {
            require_no_voters(admin)?;
        }
        let unknown =
            |error| format!("cannot tell what the faults would do to other topics: {error}");
        let (cluster, failed) = admin.cluster_and_failed_topics(None).map_err(unknown)?;
        if let Some(why) = super::health::undescribed(&failed) {
            return Err(format!("{why}; start this run when the topic can be described"));
        }
        let mut others = cluster.topics;
        others.retain(|topic| !is_ours(&topic.name));
        let placed = self.placements.of(admin, &others).map_err(unknown)?;
        let reachable = targets.iter().map(|(_, target)| target.id).collect();
        let harmed = self.plan.harmed_topics(&placed, &self.topology, &reachable);
        placements::refusal(&harmed).map_or(Ok(()), Err)
    }

    pub(super) fn start_watching(&mut self) {
        let setup = Setup {
            topology: self.topology.clone(),
            may_harm_all: self.plan.target.damaged_max() >= self.brokers.len(),
            has_isr: self.plan.target.durability.unwrap_or_default() == DurabilityModel::Isr,
        };
        let monitor = Monitor::start(&self.bootstrap, &self.plan.topic.name, setup);
        let watcher = Watcher {
            has_voters: self.has_voters(),
            limit: self.others_offline,
            placements: self.placements.clone(),
            monitor: monitor.shared(),
        };
        (self.watch, self.monitor) = (Some(Watch::start(&self.bootstrap, watcher)), Some(monitor));
    }
}

/// The survey also finds no voters if its request fails. The quorum would then not be watched.
fn require_no_voters(admin: &mut Admin) -> Result<(), String> {
    let why = match admin.quorum() {
        Ok(quorum) if !quorum.voters.is_empty() => "it did not respond at first".to_string(),
        Err(error) if error.is_retriable() => error.to_string(),
        // Managed services refuse the request.
        _ => return Ok(()),
    };
    Err(format!("cannot tell what the faults would do to the quorum: {why}; start this run again"))
}
