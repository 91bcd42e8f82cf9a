//! Leadership transferred to another in-sync replica: by a new replica order and a preferred
//! election, as administrators do it.

use super::elections::leader_elected;
use super::reassignment::CurrentReplicas;
use super::{Change, not_changed};
use crate::mechanism::numbers;
use crate::nodes::topic_admin::{Partition, TopicAdmin};
use model::evidence::EvidenceItem;
use std::io;

#[derive(Debug)]
pub(super) struct LeadershipTransfer {
    partition: u32,
    /// The replicas with the new leader first.
    target: Vec<i32>,
    former: Partition,
}

impl LeadershipTransfer {
    pub fn prepare(partition: u32, admin: &mut dyn TopicAdmin) -> io::Result<LeadershipTransfer> {
        let now = admin.partition(partition)?;
        let target = led_by_another(&now)?;
        Ok(LeadershipTransfer { partition, target, former: now })
    }
}

impl Change for LeadershipTransfer {
    fn request(&mut self, _admin: &mut dyn TopicAdmin) -> io::Result<()> {
        // The probe requests what is missing: there may be no controller just now.
        Ok(())
    }

    fn probe_effect(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        let current = CurrentReplicas::look(self.partition, admin)?;
        // The chosen replica has left the ISR since, and would not be elected.
        if self.target.first().is_some_and(|chosen| !current.now.isr.contains(chosen)) {
            self.target = led_by_another(&current.now)?;
        }
        if current.now.replicas != self.target {
            let (now, target) = (numbers(&current.now.replicas), numbers(&self.target));
            let seen = format!("replicas {now}, not {target}");
            return not_changed(seen, admin.reassign(self.partition, &self.target));
        }
        let replicas = current.expect_replicas(&self.target, &self.former.replicas)?;
        let leader = current.now.leader;
        match self.target.first() == Some(&leader) {
            true => Ok(vec![leader_elected(&current.now, &self.former), replicas]),
            false => {
                let seen = format!("broker {leader} is still the leader");
                not_changed(seen, admin.elect_preferred(self.partition))
            }
        }
    }

    fn heal(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<()> {
        admin.reassign(self.partition, &self.former.replicas)
    }

    fn probe_cleared(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        let former = &self.former.replicas;
        Ok(vec![CurrentReplicas::look(self.partition, admin)?.expect_replicas(former, former)?])
    }
}

/// The replicas with an in-sync one first that is not the leader.
fn led_by_another(now: &Partition) -> io::Result<Vec<i32>> {
    if now.leader < 0 {
        return Err(io::Error::other("it has no leader"));
    }
    let is_candidate = |id: &&i32| **id != now.leader && now.isr.contains(id);
    let chosen = now.replicas.iter().find(is_candidate).copied();
    let chosen = chosen.ok_or_else(|| io::Error::other("no other replica is in sync"))?;
    let others = now.replicas.iter().copied().filter(|id| *id != chosen);
    Ok([chosen].into_iter().chain(others).collect())
}
