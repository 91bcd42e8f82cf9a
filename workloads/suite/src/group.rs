//! A group whose members are replaced regularly.
//!
//! Every second member leaves without a final commit or acknowledgement, like a process that
//! crashes during its work.

use crate::Context;
use anyhow::Result;
use clients::History;
use clients::driver::{Capability, Driver};
use clients::group::member::{self, MemberTask};
use clients::group::slot::MemberSlot;
use clients::group::thread::RunningMember;
use clients::transaction::fencing::TransactionalId;
use model::settings::Commits;
use std::collections::BTreeMap;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

/// How long the coordinator is asked for the group's final offsets.
const FINAL_OFFSETS_TIMEOUT: Duration = Duration::from_secs(10);

/// The kind of members that a workload has in its group.
pub trait Members: Send + 'static {
    /// Starts the group's `number`th member, from 1 on.
    fn start(&self, context: &Context, number: u32, slot: &Slot) -> Result<RunningMember>;

    /// When the members commit offsets; `None`: the group has no offsets.
    fn commits(&self) -> Option<Commits>;

    /// Whether a member may be replaced now.
    fn may_replace(&self, _slots: &[Slot]) -> bool {
        true
    }
}

/// The place of one member. The member that replaces it gets the same slot.
#[derive(Clone, Default)]
pub struct Slot {
    /// From 1 on.
    pub number: u32,
    pub member: MemberSlot,
    /// Only members that copy records use it.
    pub id: TransactionalId,
    /// The process of its members; `None`: they use librdkafka.
    pub driver: Option<Arc<Driver>>,
}

impl Slot {
    /// The configuration of a consumer group's `number`th member in this slot.
    pub fn member_task(&self, context: &Context, number: u32, commits: Commits) -> MemberTask {
        let mut task = context.member(&format!("m{number}"), self.member.clone(), commits);
        task.reader.driver = self.driver.clone();
        context.place_in_rack(&mut task.reader, self.number);
        task
    }
}

/// The present members, the oldest first.
type Running = Mutex<Vec<(Slot, RunningMember)>>;

pub struct Group {
    pub slots: Vec<Slot>,
    running: Arc<Running>,
    /// Dropping it ends the replacement of members.
    stop: Option<Sender<()>>,
    churn: Option<JoinHandle<()>>,
    /// The configuration with which the committed offsets are fetched at the end; `None`: they
    /// were, or the group is a share group.
    task: Option<MemberTask>,
    history: Arc<dyn History>,
}

impl Group {
    pub fn start(context: &Context, members: impl Members) -> Result<Group> {
        let mut number = context.settings.consumers;
        let slots = Vec::from_iter((1..=number).map(|number| Slot {
            number,
            driver: context.driver(&format!("m{number}"), Capability::Group),
            ..Slot::default()
        }));
        let mut running = Vec::new();
        for slot in &slots {
            running.push((slot.clone(), members.start(context, slot.number, slot)?));
        }
        let running = Arc::new(Mutex::new(running));
        let task = members
            .commits()
            .map(|commits| context.member("committed", MemberSlot::default(), commits));
        let (stop, stopped) = channel();
        let churn = context.settings.churn.map(|period| {
            let (running, slots, context) = (running.clone(), slots.clone(), context.clone());
            std::thread::Builder::new()
                .name("churn".into())
                .spawn(move || {
                    while stopped.recv_timeout(period) == Err(RecvTimeoutError::Timeout) {
                        if members.may_replace(&slots) {
                            number += 1;
                            replace_oldest(&running, &members, &context, number);
                        }
                    }
                })
                .expect("the operating system refused a thread")
        });
        Ok(Group {
            slots,
            running,
            stop: Some(stop),
            churn,
            task,
            history: context.history.clone(),
        })
    }

    /// The highest position of any member in each partition.
    pub fn positions(&self) -> BTreeMap<u32, i64> {
        let mut highest = BTreeMap::new();
        for (partition, offset) in self.slots.iter().flat_map(|slot| slot.member.positions()) {
            let so_far = highest.entry(partition).or_insert(offset);
            *so_far = offset.max(*so_far);
        }
        highest
    }

    /// Ends the replacement of members.
    pub fn stop_replacing(&mut self) -> Result<()> {
        self.stop = None;
        self.churn.take().map_or(Ok(()), |churn| churn.join().map_err(panicked))
    }

    /// Makes all members leave, and records the offsets that the group has committed. Further calls
    /// do nothing.
    pub fn finish(&mut self) -> Result<()> {
        self.stop_replacing()?;
        let running = std::mem::take(&mut *self.running.lock().expect("no holder panics"));
        running.iter().for_each(|(_, member)| member.leave());
        for (_, member) in running {
            member.join().map_err(panicked)?;
        }
        let Some(task) = self.task.take() else { return Ok(()) };
        let since = running_time::Instant::now();
        let request =
            || member::record_committed_offsets(&task, FINAL_OFFSETS_TIMEOUT, &self.history);
        // The library's timeout also counts the time in which the harness did not run.
        let requested = request().or_else(|error| match running_time::resumed() > Some(since) {
            true => request(),
            false => Err(error),
        });
        if let Err(error) = requested {
            tracing::warn!(%error, "the coordinator did not return the group's committed offsets");
        }
        Ok(())
    }
}

fn panicked(_: Box<dyn std::any::Any + Send>) -> anyhow::Error {
    anyhow::anyhow!("a member's thread panicked: a bug in highwater")
}

/// Replaces the oldest member. Stalled members are skipped, because they do not react to the
/// request to leave.
fn replace_oldest(running: &Running, kind: &impl Members, context: &Context, number: u32) {
    let mut members = running.lock().expect("no holder of this lock panics");
    let Some(at) = members.iter().position(|(slot, _)| !slot.member.is_stalled()) else {
        return;
    };
    let (slot, oldest) = members.remove(at);
    drop(members);
    if number.is_multiple_of(2) {
        oldest.leave();
    } else {
        oldest.leave_without_commit();
    }
    // If its thread panicked, checks will miss its events.
    let _ = oldest.join();
    match kind.start(context, number, &slot) {
        Ok(member) => running.lock().expect("no holder of this lock panics").push((slot, member)),
        Err(error) => tracing::warn!(error = format!("{error:#}"), "cannot start a group member"),
    }
}
