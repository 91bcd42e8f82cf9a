//! What the checks of transactions need from the partitions: which ones a write adds to its
//! transaction, and which transactions are open.

use std::collections::BTreeSet;

use metadata::defect::Defect;
use metadata::image::TopicPartitionId;
use request::Request;
use wire::api::key;
use wire::batch::BatchHeader;
use wire::messages::ProduceRequest;

use super::ReplicaManager;
use crate::api::produce::first_write::{
    ADDS_PARTITIONS, TransactionalWrite, has_transactional_id, transactional_producers,
};
use crate::api::produce::topic_id_of;
use crate::partition::Stage;

impl ReplicaManager {
    /// What a produce request writes in a transaction. `None`: nothing that a coordinator can
    /// check.
    pub fn transactional_write(&self, request: &Request) -> Option<TransactionalWrite> {
        assert!(request.head.api_key == key::PRODUCE, "only produce requests write records");
        if !has_transactional_id(request) {
            return None;
        }
        let version = request.head.api_version;
        let mut body = request.body.clone();
        let produce = wire::frame::decode_request::<ProduceRequest>(&mut body, version).ok()?;
        let producers = transactional_producers(&produce);
        let (producer_id, producer_epoch) =
            producers.first().copied().filter(|_| producers.len() == 1)?;
        let mut partitions = BTreeSet::new();
        for topic in &produce.topic_data {
            let Ok(topic_id) = topic_id_of(&self.broker, version, topic) else { continue };
            for data in &topic.partition_data {
                let id = TopicPartitionId { topic_id, partition: data.index };
                let records = data.records.as_deref().unwrap_or_default();
                let Ok(header) = BatchHeader::parse(records) else { continue };
                if header.is_transactional()
                    && self.lacks_transaction(id, header.producer_id, header.producer_epoch)
                {
                    partitions.insert(id);
                }
            }
        }
        Some(TransactionalWrite {
            transactional_id: produce.transactional_id?.to_string(),
            producer_id,
            producer_epoch,
            partitions: partitions.into_iter().collect(),
            adds_partitions: version >= ADDS_PARTITIONS,
        })
    }

    /// Whether this broker leads the partition, or will once its log is open, and the producer has
    /// no open transaction with this epoch there. With another epoch, the open one is the
    /// producer's last, whose end marker is still to come.
    pub fn lacks_transaction(
        &self,
        id: TopicPartitionId,
        producer_id: i64,
        producer_epoch: i16,
    ) -> bool {
        let is_leader = self
            .broker
            .partitions
            .get(&id)
            .is_some_and(|partition| partition.leadership().is_some());
        let leads = is_leader || self.broker.is_opening_to_lead(id);
        if leads && !is_leader {
            cov_mark::hit!(transactional_write_waits_for_its_log);
        }
        let any_epoch = self.broker.has(Defect::JoinEndingTransaction);
        let open = self.open_transaction_epoch(id, producer_id);
        leads && open.is_none_or(|epoch| epoch != producer_epoch && !any_epoch)
    }

    /// The producer epoch of the records in the producer's open transaction.
    pub fn open_transaction_epoch(&self, id: TopicPartitionId, producer_id: i64) -> Option<i16> {
        // The state of a log that is being recovered is incomplete.
        let partition =
            self.broker.partitions.get(&id).filter(|partition| partition.stage == Stage::Online)?;
        let producer = partition.log.as_ref()?.producer_state().get(producer_id)?;
        producer.current_txn_first_offset.map(|_| producer.producer_epoch)
    }

    /// An end marker of the producer was appended: what waits may belong to the transaction that it
    /// ended. `None`: this broker became the leader again, and another one may have appended
    /// markers of any producer.
    pub fn outdate_deferred(&mut self, id: TopicPartitionId, producer_id: Option<i64>) {
        self.produces.outdate_deferred(id, producer_id)
    }
}
