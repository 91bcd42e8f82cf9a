//! Requests that write in a transaction, and the end of transactions: they concern the transaction
//! coordinator, the group coordinator and the replica manager.

use coordinators::transaction::partition_checks::Finished;
use replica::{Checked, TransactionalWrite};
use request::{CallResult, Request};
use wire::api::key;
use wire::error::ErrorCode;
use wire::messages::InitProducerIdRequest;

use crate::node::Node;

impl Node {
    pub(crate) fn on_transaction_request(&mut self, request: &Request) {
        let Some(broker) = &mut self.broker else { return };
        let ctx = &mut self.shared.context();
        broker.transactions.handle(ctx, &mut broker.replicas, &self.image, request);
    }

    /// A producer with a transactional id belongs to its coordinator; any broker gives an id to the
    /// others.
    pub(crate) fn on_init_producer_id(&mut self, request: &Request) {
        let Some(body) = self.read::<InitProducerIdRequest>(request) else { return };
        if body.transactional_id.is_some() {
            return self.on_transaction_request(request);
        }
        let Some(broker) = &mut self.broker else { return };
        let broker_epoch = broker.lifecycle.broker_epoch();
        broker.producer_ids.handle(&mut self.shared.context(), request, broker_epoch);
    }

    pub(crate) fn on_produce(&mut self, request: Request) {
        let Some(broker) = &mut self.broker else { return };
        let write = broker.replicas.transactional_write(&request);
        let Some(write) = write.filter(|write| write.is_checked(&self.shared.config)) else {
            return broker.replicas.handle(&mut self.shared.context(), request);
        };
        let Some(request) = broker.partition_checks.wait_behind(write.producer_id, request) else {
            return;
        };
        match write.partitions.is_empty() {
            true => broker.replicas.handle(&mut self.shared.context(), request),
            false => self.check_partitions(request, write),
        }
    }

    pub(crate) fn on_txn_offset_commit(&mut self, request: Request) {
        let Some(broker) = &mut self.broker else { return };
        let write = broker.groups.transactional_write(&mut self.shared.context(), &request);
        let first = write.filter(|write| {
            let lacks =
                |id| broker.replicas.lacks_transaction(id, write.producer_id, write.producer_epoch);
            write.partitions.iter().copied().any(lacks)
        });
        let Some(write) = first.filter(|write| write.is_checked(&self.shared.config)) else {
            return self.write_in_transaction(request, &Checked::new());
        };
        if let Some(request) = broker.partition_checks.wait_behind(write.producer_id, request) {
            self.check_partitions(request, write);
        }
    }

    fn check_partitions(&mut self, request: Request, write: TransactionalWrite) {
        let Some(broker) = &mut self.broker else { return };
        let ctx = &mut self.shared.context();
        let finished = broker.partition_checks.start(ctx, &self.image, request, write);
        self.on_check_finished(finished);
    }

    pub(crate) fn on_partitions_checked(&mut self, check: u64, answer: CallResult) {
        let Some(broker) = &mut self.broker else { return };
        let ctx = &mut self.shared.context();
        let finished = broker.partition_checks.on_response(ctx, &self.image, check, answer);
        self.on_check_finished(finished);
    }

    pub(crate) fn repeat_partition_checks(&mut self) {
        let Some(broker) = &mut self.broker else { return };
        let ctx = &mut self.shared.context();
        let finished = broker.partition_checks.on_tick(ctx, &self.image);
        self.on_check_finished(finished);
    }

    fn on_check_finished(&mut self, finished: Option<Finished>) {
        let Some(Finished { request, mut checked, behind }) = finished else { return };
        if request.head.api_key == key::PRODUCE {
            self.reject_unchecked(&request, &mut checked);
        }
        self.write_in_transaction(request, &checked);
        for request in behind {
            match request.head.api_key {
                key::PRODUCE => self.on_produce(request),
                _ => self.on_txn_offset_commit(request),
            }
        }
    }

    /// While a produce request waits, its other partitions can begin to need a check: this broker
    /// becomes their leader, or a marker ends their transaction. They get an error after which
    /// every client retries.
    fn reject_unchecked(&self, request: &Request, checked: &mut Checked) {
        let Some(broker) = &self.broker else { return };
        let Some(write) = broker.replicas.transactional_write(request) else { return };
        for partition in write.partitions {
            checked.entry(partition).or_insert(ErrorCode::NotEnoughReplicas);
        }
    }

    /// Handles a request whose partitions were checked. Those without a result need no check.
    fn write_in_transaction(&mut self, request: Request, checked: &Checked) {
        let Some(broker) = &mut self.broker else { return };
        let ctx = &mut self.shared.context();
        if request.head.api_key == key::PRODUCE {
            return broker.replicas.produce(ctx, &request, checked);
        }
        let log = &mut broker.replicas;
        broker.groups.handle_txn_offset_commit(ctx, log, &self.image, &request, checked);
    }

    pub(crate) fn on_write_markers(&mut self, request: &Request) {
        let Some(broker) = &mut self.broker else { return };
        let ctx = &mut self.shared.context();
        let (log, groups) = (&mut broker.replicas, &mut broker.groups);
        for ended in broker.end_markers.handle(ctx, log, &self.image, groups, request) {
            broker.partition_checks.on_ended(&ended);
            broker.replicas.outdate_deferred(ended.partition, Some(ended.producer_id));
        }
    }
}
