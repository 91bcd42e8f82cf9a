//! Requested leader elections: preferred and unclean.

use super::{Change, not_changed};
use crate::mechanism::numbers;
use crate::nodes::topic_admin::{Partition, TopicAdmin};
use crate::probe::nothing_to_undo;
use model::evidence;
use model::evidence::EvidenceItem;
use std::io;

/// `former`: the partition when the fault was injected.
pub(super) fn leader_elected(now: &Partition, former: &Partition) -> EvidenceItem {
    let former_leader = Some(former.leader).filter(|leader| *leader >= 0);
    let before = former_leader.map_or("none".to_string(), |leader| format!("broker {leader}"));
    evidence!(
        "leader_elected",
        "broker {leader} leads replicas {replicas} (leader before: {before}, ISR before: \
         {former_isr})",
        leader = now.leader,
        former = former_leader,
        replicas = numbers(&now.replicas),
        former_isr = numbers(&former.isr),
    )
}

#[derive(Debug)]
pub(super) struct PreferredElection {
    partition: u32,
    former: Partition,
}

impl PreferredElection {
    pub fn prepare(partition: u32, admin: &mut dyn TopicAdmin) -> io::Result<PreferredElection> {
        Ok(PreferredElection { partition, former: admin.partition(partition)? })
    }
}

impl Change for PreferredElection {
    fn request(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<()> {
        admin.elect_preferred(self.partition)
    }

    fn probe_effect(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        let now = admin.partition(self.partition)?;
        match now.replicas.first() == Some(&now.leader) {
            true => Ok(vec![leader_elected(&now, &self.former)]),
            false => not_changed(
                format!("broker {} is still the leader", now.leader),
                self.request(admin),
            ),
        }
    }

    fn probe_cleared(&mut self, _admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        Ok(vec![nothing_to_undo()])
    }
}

/// For a partition without a leader: any live replica may be elected.
#[derive(Debug)]
pub(super) struct UncleanElection {
    partition: u32,
    former: Partition,
}

impl UncleanElection {
    pub fn prepare(partition: u32, admin: &mut dyn TopicAdmin) -> io::Result<UncleanElection> {
        let now = admin.partition(partition)?;
        if now.leader >= 0 {
            return Err(io::Error::other(format!("it has a leader, broker {}", now.leader)));
        }
        Ok(UncleanElection { partition, former: now })
    }
}

impl Change for UncleanElection {
    fn request(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<()> {
        admin.elect_unclean(self.partition)
    }

    fn probe_effect(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        let now = admin.partition(self.partition)?;
        if now.leader < 0 {
            return not_changed("it has no leader".to_string(), self.request(admin));
        }
        Ok(vec![leader_elected(&now, &self.former)])
    }

    fn probe_cleared(&mut self, _admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        Ok(vec![nothing_to_undo()])
    }
}
