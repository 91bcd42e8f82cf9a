//! A group member in a driver's process. Its rebalances arrive with its polls, before the records.
//!
//! After a fatal error of the library, a new instance joins the group in the same session.

use super::ledger::Ledger;
use super::{POLL_TIMEOUT, Subscriber};
use crate::ClientError;
use crate::driver::protocol::{Position, Rebalance, Reply, Request};
use crate::driver::{Driver, Instance};
use crate::producer::Membership;
use crate::reader::Batch;
use crate::reader::driver::{batch_of, offsets_of, request_poll};
use model::settings::ConsumerSettings;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) struct DriverMember {
    instance: Instance,
    driver: Arc<Driver>,
    ledger: Arc<Ledger>,
}

fn join(driver: &Driver, ledger: &Ledger) -> Result<(Instance, ConsumerSettings), ClientError> {
    let reader = &ledger.task.reader;
    driver.open_member(&reader.settings, reader.topics().map(str::to_owned).collect())
}

impl DriverMember {
    pub(super) fn open(driver: Arc<Driver>, ledger: Arc<Ledger>) -> Result<Self, ClientError> {
        let (instance, settings) = join(&driver, &ledger)?;
        ledger.record_opened(settings);
        Ok(DriverMember { instance, driver, ledger })
    }

    fn try_poll(&mut self, records_max: usize) -> Result<Batch, ClientError> {
        if self.instance.fatal_error().is_some() {
            self.leave();
            self.instance = join(&self.driver, &self.ledger)?.0;
        }
        let polled_ns = self.ledger.history.now().mono_ns;
        let reply = request_poll(&self.instance, POLL_TIMEOUT, records_max)?;
        self.accept(&reply, polled_ns).map_err(|violation| self.instance.fail(&violation))
    }

    /// The error is a violation of the protocol.
    fn accept(&self, reply: &Reply, polled_ns: u64) -> Result<Batch, String> {
        let batch = batch_of(&self.ledger.task.reader, reply)?;
        reply.rebalances.iter().try_for_each(|change| self.rebalance(change, polled_ns))?;
        let owned = self.ledger.owned();
        match batch.records.keys().find(|partition| !owned.contains_key(partition)) {
            Some(other) => Err(format!("returned records of the unassigned partition {other}")),
            None => Ok(batch),
        }
    }

    fn rebalance(&self, change: &Rebalance, polled_ns: u64) -> Result<(), String> {
        let (ledger, reader) = (&self.ledger, &self.ledger.task.reader);
        let (Rebalance::Revoked { partitions } | Rebalance::Assigned { partitions, .. }) = change;
        let partitions = Vec::from_iter(offsets_of(reader, partitions)?.into_keys());
        let Rebalance::Assigned { committed, age_ms, .. } = change else {
            ledger.revoke(&partitions, |_| ());
            return Ok(());
        };
        let committed = committed.as_ref().map(|all| offsets_of(reader, all)).transpose()?;
        if let Some((offsets, age_ms)) = committed.as_ref().zip(*age_ms) {
            // The reply was written after `polled_ns`, and the age may be rounded down.
            let asked_ns = polled_ns.saturating_sub((u64::from(age_ms) + 1) * 1_000_000);
            offsets
                .iter()
                .for_each(|(partition, at)| ledger.record_committed(*partition, *at, asked_ns));
        }
        ledger.assign(&partitions, committed.as_ref());
        Ok(())
    }

    fn leave(&self) {
        self.instance.close();
        let owned = Vec::from_iter(self.ledger.owned().keys().copied());
        self.ledger.revoke(&owned, |_| ());
    }

    fn list(&self, offsets: &BTreeMap<u32, i64>) -> Vec<Position> {
        let position = |(number, offset): (&u32, &i64)| {
            let (topic, partition) = self.ledger.task.reader.partition(*number);
            Position { topic: topic.to_owned(), partition: partition as u32, offset: Some(*offset) }
        };
        offsets.iter().map(position).collect()
    }
}

impl Subscriber for DriverMember {
    fn poll(&mut self, records_max: usize) -> (Batch, bool) {
        (self.try_poll(records_max).unwrap_or_else(Batch::from_error), false)
    }

    fn is_assignment_lost(&self) -> bool {
        self.instance.fatal_error().is_some()
    }

    fn membership(&self) -> Membership {
        Membership::Driver(self.instance.number)
    }

    fn commit(&self, next: &BTreeMap<u32, i64>) -> Result<(), ClientError> {
        self.instance.call(&Request::Commit { offsets: self.list(next) })
    }

    fn store_offsets(&self, _: &BTreeMap<u32, i64>) {
        unreachable!("automatic commits with a driver are refused before the run");
    }

    fn seek(&self, partition: u32, offset: i64) -> Result<(), ClientError> {
        let seek = Request::Seek { offsets: self.list(&[(partition, offset)].into()) };
        // Its position is unknown, so it could skip records.
        self.instance.call(&seek).inspect_err(|error| self.instance.set_unusable(error.clone()))
    }

    fn is_dead(&self) -> bool {
        self.instance.has_process_ended()
    }

    fn close(self: Box<Self>) {
        self.leave();
    }
}
