//! Reassignments of replicas to other brokers and back, and a reassignment that is cancelled while
//! it is in progress.

use super::{Change, former_text, not_changed};
use crate::mechanism::numbers;
use crate::nodes::topic_admin::{Partition, TopicAdmin};
use model::evidence;
use model::evidence::EvidenceItem;
use plan::fault::topic::Replicas;
use std::io;

/// A partition's replicas as the cluster reports them.
pub(super) struct CurrentReplicas {
    pub now: Partition,
    pub reassigning: bool,
}

impl CurrentReplicas {
    pub fn look(partition: u32, admin: &mut dyn TopicAdmin) -> io::Result<CurrentReplicas> {
        Ok(CurrentReplicas {
            now: admin.partition(partition)?,
            reassigning: admin.is_reassigning(partition)?,
        })
    }

    /// `former`: the replicas when the fault was injected.
    fn evidence(&self, former: &[i32]) -> EvidenceItem {
        let (replicas, former) = (numbers(&self.now.replicas), numbers(former));
        let change = former_text(&replicas.to_string(), &former.to_string());
        evidence!(
            "replicas",
            "replicas {replicas}{change}, ISR {isr}",
            replicas = replicas,
            isr = numbers(&self.now.isr),
            former = former,
        )
    }

    /// An error unless the replicas are `target`, in this order, and no reassignment is in
    /// progress.
    pub fn expect_replicas(&self, target: &[i32], former: &[i32]) -> io::Result<EvidenceItem> {
        let seen = self.evidence(former);
        match (self.reassigning, self.now.replicas == target) {
            (true, _) => {
                Err(io::Error::other(format!("{}, reassignment still in progress", seen.text)))
            }
            (false, false) => Err(io::Error::other(seen.text)),
            (false, true) => Ok(seen),
        }
    }

    fn expect_in_sync(&self, target: &[i32], former: &[i32]) -> io::Result<EvidenceItem> {
        match target.iter().all(|id| self.now.isr.contains(id)) {
            true => self.expect_replicas(target, former),
            false => Err(io::Error::other(self.evidence(former).text)),
        }
    }
}

#[derive(Debug)]
pub(super) struct Reassignment {
    partition: u32,
    target: Vec<i32>,
    former: Vec<i32>,
}

impl Reassignment {
    pub fn prepare(
        partition: u32,
        to: Replicas,
        admin: &mut dyn TopicAdmin,
    ) -> io::Result<Reassignment> {
        let now = admin.partition(partition)?;
        let target = target_replicas(to, &now, admin)?;
        if target == now.replicas {
            let replicas = numbers(&target);
            return Err(io::Error::other(format!("its replicas are {replicas} already")));
        }
        Ok(Reassignment { partition, target, former: now.replicas })
    }
}

impl Change for Reassignment {
    fn request(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<()> {
        admin.reassign(self.partition, &self.target)
    }

    fn probe_effect(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        let current = CurrentReplicas::look(self.partition, admin)?;
        if current.now.replicas != self.target && !current.reassigning {
            return not_changed(current.evidence(&self.former).text, self.request(admin));
        }
        Ok(vec![current.expect_in_sync(&self.target, &self.former)?])
    }

    fn heal(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<()> {
        admin.reassign(self.partition, &self.former)
    }

    fn probe_cleared(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        let current = CurrentReplicas::look(self.partition, admin)?;
        Ok(vec![current.expect_in_sync(&self.former, &self.former)?])
    }
}

/// A reassignment that healing cancels, unless it was completed before.
#[derive(Debug)]
pub(super) struct CancelledReassignment {
    reassignment: Reassignment,
    cancelled: bool,
}

impl CancelledReassignment {
    pub fn new(reassignment: Reassignment) -> CancelledReassignment {
        CancelledReassignment { reassignment, cancelled: false }
    }
}

impl Change for CancelledReassignment {
    fn request(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<()> {
        self.reassignment.request(admin)
    }

    fn probe_effect(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        let CurrentReplicas { now, reassigning } =
            CurrentReplicas::look(self.reassignment.partition, admin)?;
        if reassigning {
            return Ok(vec![evidence!(
                "reassignment_in_progress",
                "reassignment from replicas {former} to {target} in progress, ISR {isr}",
                target = numbers(&self.reassignment.target),
                isr = numbers(&now.isr),
                former = numbers(&self.reassignment.former),
            )]);
        }
        // The request may not have arrived.
        if now.replicas == self.reassignment.former {
            return not_changed("no reassignment in progress".to_string(), self.request(admin));
        }
        let late = "the reassignment was completed before it could be cancelled";
        Err(io::Error::other(late))
    }

    fn heal(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<()> {
        self.cancelled |= admin.cancel_reassignment(self.reassignment.partition)?;
        // Otherwise it was completed before it could be cancelled.
        if self.cancelled { Ok(()) } else { self.reassignment.heal(admin) }
    }

    fn probe_cleared(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        let mut evidence = self.reassignment.probe_cleared(admin)?;
        if self.cancelled {
            evidence.push(evidence!("reassignment_cancelled", "the reassignment was cancelled"));
        }
        Ok(evidence)
    }
}

/// The replicas that `to` means for the partition as it is now.
fn target_replicas(to: Replicas, now: &Partition, admin: &dyn TopicAdmin) -> io::Result<Vec<i32>> {
    match to {
        Replicas::Nodes(list) => {
            let id = |name: &String| {
                admin
                    .broker_id(name)
                    .ok_or_else(|| io::Error::other(format!("there is no broker {name}")))
            };
            list.names().iter().map(id).collect()
        }
        Replicas::Count(count) => {
            let mut order: Vec<i32> = Vec::new();
            let leader = Some(now.leader).filter(|leader| now.replicas.contains(leader));
            for id in
                leader.into_iter().chain(now.replicas.iter().copied()).chain(admin.broker_ids())
            {
                if !order.contains(&id) {
                    order.push(id);
                }
            }
            order.truncate(count.into());
            Ok(order)
        }
    }
}
