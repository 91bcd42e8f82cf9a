//! Completes produce requests (Kafka's DelayedProduce): acks=all when the high watermark has passed
//! their records, acks=1 when the leader's log has them.
//!
//! Appends of a partition complete in offset order. If the ISR has become too small in the
//! meantime, a committed acks=all append gets NOT_ENOUGH_REPLICAS_AFTER_APPEND. After the request's
//! timeout the outcome is unknown to the producer, and the records may still be committed.

use std::collections::BTreeSet;

use log::LogAppendInfo;
use metadata::image::TopicPartitionId;
use request::{Context, RequestId};
use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use wire::error::ErrorCode;
use wire::frame::RequestHead;
use wire::messages::ProduceResponse;
use wire::messages::produce_response::PartitionProduceResponse;

use super::{Produces, add_current_leaders};
use crate::broker::{Broker, mark_changed};
use crate::events::ReplicaEvent;
use crate::partition::waiters::{AwaitedOffset, CompletedAppend, DelayedAppend};

pub(super) enum Requester {
    Client {
        id: RequestId,
        head: RequestHead,
        response: ProduceResponse,
    },
    /// An append of the group coordinator.
    Internal {
        tag: u64,
    },
}

pub(super) struct DelayedProduce {
    pub deadline_ms: u64,
    pub timeout_ms: u64,
    /// The partitions of the response that are not complete, as topic and partition index.
    pub outstanding: SmallVec<(u32, u32), 4>,
    pub acks: i16,
    pub requester: Requester,
}

/// Produce requests and internal appends that wait for an offset.
#[derive(Default)]
pub(super) struct DelayedProduces {
    next: u64,
    ops: FxHashMap<u64, DelayedProduce>,
    deadlines: BTreeSet<(u64, u64)>,
}

impl DelayedProduces {
    pub(crate) fn add(&mut self, op: DelayedProduce) -> u64 {
        self.next += 1;
        self.deadlines.insert((op.deadline_ms, self.next));
        self.ops.insert(self.next, op);
        self.next
    }

    pub(crate) fn next_op(&self) -> u64 {
        self.next + 1
    }

    fn remove(&mut self, op: u64) -> Option<DelayedProduce> {
        let removed = self.ops.remove(&op)?;
        self.deadlines.remove(&(removed.deadline_ms, op));
        Some(removed)
    }

    /// Kafka begins a request, and so its timeout, when the earlier ones of its connection have
    /// their responses. Clients notice that: the later requests outlast their socket timeout, and
    /// the client then leaves a deposed leader.
    fn restart_timeouts_after(&mut self, expired: RequestId, now_ms: u64) {
        for (number, op) in &mut self.ops {
            let Requester::Client { id, .. } = &op.requester else { continue };
            if id.conn == expired.conn && id.slot > expired.slot {
                self.deadlines.remove(&(op.deadline_ms, *number));
                op.deadline_ms = now_ms.saturating_add(op.timeout_ms);
                self.deadlines.insert((op.deadline_ms, *number));
            }
        }
    }

    /// A partition's part of a response that was not sent yet.
    pub(crate) fn partition_response(
        &mut self,
        op: u64,
        position: (u32, u32),
    ) -> Option<&mut PartitionProduceResponse> {
        let Requester::Client { response, .. } = &mut self.ops.get_mut(&op)?.requester else {
            return None;
        };
        let topic = response.responses.get_mut(position.0 as usize)?;
        topic.partition_responses.get_mut(position.1 as usize)
    }
}

impl Produces {
    /// Completes delayed appends, and sends the responses of requests whose partitions are all
    /// complete.
    pub fn complete(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        completed: &mut Vec<CompletedAppend>,
    ) {
        for (append, error) in completed.drain(..) {
            let Some(op) = self.delayed.ops.get_mut(&append.op) else { continue };
            let Some(at) = op.outstanding.iter().position(|position| *position == append.position)
            else {
                continue;
            };
            op.outstanding.swap_remove(at);
            let complete = op.outstanding.is_empty();
            if error == ErrorCode::None
                && let Some(acknowledged) = &mut self.acknowledged
                && let Requester::Client { response, head, .. } = &op.requester
            {
                let version = head.api_version;
                acknowledged.extend(broker.metadata.acknowledged(
                    response,
                    append.position,
                    op.acks,
                    version,
                ));
            }
            match &mut op.requester {
                Requester::Client { response, .. } => {
                    if error != ErrorCode::None {
                        set_error(response, append.position, error);
                    }
                    if complete {
                        self.respond(ctx, broker, append.op);
                    }
                }
                Requester::Internal { tag } => {
                    let result =
                        if error == ErrorCode::None { Ok(append.required) } else { Err(error) };
                    broker.events.push(ReplicaEvent::AppendDone { tag: *tag, result });
                    self.delayed.remove(append.op);
                }
            }
        }
    }

    /// Responds to requests that timed out. Their appends may still be committed; the remaining
    /// delayed appends have no effect then. Internal ones get that result too.
    pub fn expire(&mut self, ctx: &mut Context<'_>, broker: &mut Broker) {
        let now_ms = ctx.now.mono_ms();
        while let Some((deadline_ms, op)) = self.delayed.deadlines.first().copied() {
            if deadline_ms > now_ms {
                break;
            }
            let Some(entry) = self.delayed.ops.get_mut(&op) else {
                self.delayed.deadlines.remove(&(deadline_ms, op));
                continue;
            };
            match &mut entry.requester {
                Requester::Client { id, response, .. } => {
                    let id = *id;
                    for position in entry.outstanding.drain(..) {
                        set_error(response, position, ErrorCode::RequestTimedOut);
                    }
                    self.respond(ctx, broker, op);
                    self.delayed.restart_timeouts_after(id, now_ms);
                }
                Requester::Internal { tag } => {
                    let result = Err(ErrorCode::RequestTimedOut);
                    broker.events.push(ReplicaEvent::AppendDone { tag: *tag, result });
                    self.delayed.deadlines.remove(&(deadline_ms, op));
                }
            }
        }
    }

    fn respond(&mut self, ctx: &mut Context<'_>, broker: &Broker, op: u64) {
        let Some(op) = self.delayed.remove(op) else { return };
        if let Requester::Client { id, head, mut response } = op.requester {
            add_current_leaders(ctx, broker, id.conn, head.api_version, &mut response);
            ctx.respond_to(id, &head, &response);
        }
    }

    pub fn deadline_ms(&self) -> Option<u64> {
        self.delayed.deadlines.first().map(|(deadline_ms, _)| *deadline_ms)
    }

    #[cfg(test)]
    pub fn waiting(&self) -> usize {
        self.delayed.ops.len()
    }
}

/// Delays the append until its offset is reached. Returns `false` if the partition is not hosted
/// any more.
pub(super) fn delay_produce(
    broker: &mut Broker,
    id: TopicPartitionId,
    awaited: AwaitedOffset,
    op: u64,
    position: (u32, u32),
    appended: &LogAppendInfo,
) -> bool {
    let Some(partition) = broker.partitions.get_mut(&id) else { return false };
    partition
        .delay_append(awaited, DelayedAppend { required: appended.last_offset + 1, op, position });
    // Completed at the end of this step if its offset is already reached, as for a duplicate of a
    // committed batch.
    mark_changed(&mut broker.changed, partition);
    true
}

fn set_error(response: &mut ProduceResponse, position: (u32, u32), error: ErrorCode) {
    let partition = response
        .responses
        .get_mut(position.0 as usize)
        .and_then(|topic| topic.partition_responses.get_mut(position.1 as usize));
    if let Some(partition) = partition {
        partition.error_code = error.code();
        partition.base_offset = -1;
        partition.log_append_time_ms = -1;
    }
}
