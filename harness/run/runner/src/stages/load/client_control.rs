//! Controls the load's clients, for faults on them.

use clients::group::slot::{self, GroupMember, MemberSlot};
use clients::producer::{self, ProducerControl};
use clients::transaction::fencing::{self, TransactionalId};
use inject::Clients;
use inject::nodes::clients::{FencingState, Instances, MemberState, ProducerState};
use running_time::Instant;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

pub struct ClientControl {
    pub controls: suite::Controls,
    /// The instances of the plan's program, if it has one.
    pub instances: Option<Arc<dyn Instances>>,
}

impl ClientControl {
    fn producer_control(&self, producer: &str) -> io::Result<&ProducerControl> {
        let found = self.controls.producers.get(producer);
        found.ok_or_else(|| io::Error::other(format!("the load has no producer {producer}")))
    }

    /// A slot is a named place in a group, which one member after another fills.
    fn slot(&self, slot_name: &str) -> io::Result<&MemberSlot> {
        let found = self.controls.slots.get(slot_name);
        found.ok_or_else(|| io::Error::other(format!("the group has no member {slot_name}")))
    }

    fn transactional_id(&self, client: &str) -> io::Result<&TransactionalId> {
        let found = self.controls.ids.get(client);
        found.ok_or_else(|| io::Error::other(format!("{client} has no transactional id")))
    }

    /// The slot of the polling member that owns this partition. A share group has no owners, so
    /// there it is a member that has received records of the partition at or after `since`. In
    /// other groups, `since` is `None`.
    fn owner(&self, partition: u32, since: Option<Instant>) -> Option<&String> {
        let owns = |slot: &MemberSlot| {
            slot.member().is_some_and(|member| {
                member.state == slot::MemberState::Polling
                    && member.partitions.contains(&partition)
                    && (since.is_none() || member.last_received_at >= since)
            })
        };
        self.controls.slots.iter().find(|(_, slot)| owns(slot)).map(|(name, _)| name)
    }
}

impl Clients for ClientControl {
    fn instances(&self) -> io::Result<&dyn Instances> {
        self.instances.as_deref().ok_or_else(|| io::Error::other("the plan has no program"))
    }

    fn kill_producer(&mut self, producer: &str) -> io::Result<()> {
        self.producer_control(producer).map(ProducerControl::kill)
    }

    fn restart_producer(&mut self, producer: &str) -> io::Result<()> {
        self.producer_control(producer).map(ProducerControl::restart)
    }

    fn producer(&self, producer: &str) -> io::Result<ProducerState> {
        match self.producer_control(producer)?.state() {
            Some(producer::ProducerState::Running(session)) => {
                Ok(ProducerState::Active { session: session.0 })
            }
            Some(producer::ProducerState::Killed { session, in_flight: sends_in_flight }) => {
                Ok(ProducerState::Killed { session: session.0, sends_in_flight })
            }
            None => Err(io::Error::other("producers of this workload cannot be killed")),
        }
    }

    fn stall_member(&mut self, slot_name: &str) -> io::Result<()> {
        self.slot(slot_name).map(MemberSlot::stall)
    }

    fn kill_member(&mut self, slot_name: &str) -> io::Result<()> {
        self.slot(slot_name).map(MemberSlot::kill)
    }

    fn resume_member(&mut self, slot_name: &str) -> io::Result<()> {
        self.slot(slot_name).map(MemberSlot::resume)
    }

    fn member(&self, slot_name: &str) -> io::Result<MemberState> {
        let not_joined = || io::Error::other("this member has not joined the group yet");
        let GroupMember { session, state, partitions, last_received_at } =
            self.slot(slot_name)?.member().ok_or_else(not_joined)?;
        let session = session.0;
        Ok(match state {
            slot::MemberState::Joining => MemberState::Idle { session },
            slot::MemberState::Polling => MemberState::Polling { session, partitions },
            slot::MemberState::Stalled => {
                let mut reassigned: BTreeMap<String, Vec<u32>> = BTreeMap::new();
                let mut not_reassigned = Vec::new();
                for partition in partitions {
                    match self.owner(partition, last_received_at) {
                        Some(new_owner) => {
                            reassigned.entry(new_owner.clone()).or_default().push(partition)
                        }
                        None => not_reassigned.push(partition),
                    }
                }
                MemberState::Stalled { session, reassigned, not_reassigned }
            }
        })
    }

    fn fence(&mut self, client: &str) -> io::Result<()> {
        self.transactional_id(client).map(TransactionalId::fence)
    }

    fn stop_fencing(&mut self, client: &str) -> io::Result<()> {
        self.transactional_id(client).map(TransactionalId::cancel_fencing)
    }

    fn fencing(&self, client: &str) -> io::Result<FencingState> {
        Ok(match self.transactional_id(client)?.fencing() {
            fencing::Fencing::Idle => FencingState::Idle,
            fencing::Fencing::Requested => FencingState::Requested,
            fencing::Fencing::Started { fenced } => FencingState::Started { fenced: fenced.0 },
            fencing::Fencing::Finished { fenced, successor, error, commits } => {
                FencingState::Finished {
                    fenced: fenced.0,
                    successor: successor.0,
                    error,
                    transactions: commits.transactions,
                    last_session: commits.session.0,
                }
            }
        })
    }
}
