//! What the proxy sees of the program: how its clients are configured, what they write, and which
//! offsets they commit.
//!
//! It explains a loss, and never decides whether there is one. So a request that cannot be decoded
//! is left out.

use crate::history::History;
use crate::ids::Ids;
use bytes::Bytes;
use model::settings::{Acks, Isolation};
use program_checker::history::{Client, Event, Response, Write};
use std::sync::Arc;
use wire::api::key;
use wire::frame::{self, RequestHead};
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::messages::{
    FetchRequest, JoinGroupRequest, OffsetCommitRequest, OffsetCommitResponse, ProduceRequest,
    ProduceResponse, TxnOffsetCommitRequest,
};
use wire::{Guarded, Uuid, batch};

/// Newer versions of a request name a topic only by its id (KIP-516).
pub struct Topic {
    pub name: String,
    pub id: Uuid,
}

impl Topic {
    fn is(&self, name: &str, id: Uuid) -> bool {
        self.name == name || self.id == id
    }
}

pub struct Traffic {
    pub history: Arc<History>,
    pub ids: Ids,
    pub input: Option<Topic>,
    /// In the order of the history's outputs.
    pub outputs: Vec<Topic>,
}

struct Exchange {
    head: RequestHead,
    request: Bytes,
    response: Option<Bytes>,
}

impl Exchange {
    fn request<T: Guarded>(&self) -> Option<T> {
        frame::decode_request(&mut self.request.clone(), self.head.api_version).ok()
    }

    fn response<T: Guarded>(&self) -> Option<T> {
        let (mut response, version) = (self.response.clone()?, self.head.api_version);
        frame::read_response_head(&mut response, self.head.api_key, version).ok()?;
        frame::decode(&mut response, version).ok()
    }
}

impl proxy::Tap for Traffic {
    /// The clients of the plan's workload use none of the program's topics.
    fn watches(&self, client_id: &str) -> bool {
        !client_id.starts_with("highwater")
    }

    fn exchange(&self, mut request: Bytes, response: Option<Bytes>) {
        self.history.record_client(Client::Connected);
        let Ok(head) = frame::read_request_head(&mut request) else { return };
        let exchange = Exchange { head, request, response };
        match exchange.head.api_key {
            key::PRODUCE => self.produce(&exchange),
            key::FETCH => self.fetch(&exchange),
            key::JOIN_GROUP => self.join(&exchange),
            key::OFFSET_COMMIT => self.commit(&exchange),
            key::TXN_OFFSET_COMMIT => self.commit_in_transaction(&exchange),
            _ => None,
        };
    }
}

impl Traffic {
    fn produce(&self, exchange: &Exchange) -> Option<()> {
        let request: ProduceRequest = exchange.request()?;
        let response: Option<ProduceResponse> = exchange.response();
        let acks = match request.acks {
            0 => Acks::None,
            1 => Acks::Leader,
            _ => Acks::All,
        };
        for topic in &request.topic_data {
            let is_output = |output: &Topic| output.is(&topic.name, topic.topic_id);
            let Some(output) = self.outputs.iter().position(is_output) else { continue };
            for partition in &topic.partition_data {
                let response = response_to(topic, partition.index, response.as_ref());
                self.write(output, partition, acks, &response);
            }
        }
        Some(())
    }

    fn write(&self, output: usize, data: &PartitionProduceData, acks: Acks, response: &Response) {
        let batches = data.records.clone().and_then(|bytes| batch::split_batches(bytes).ok());
        for batch in batches.into_iter().flatten() {
            let (is_idempotent, is_transactional) =
                (batch.header().has_producer(), batch.header().is_transactional());
            self.history.record_client(Client::Producer { acks, is_idempotent, is_transactional });
            let mut records = Vec::new();
            for record in batch.records().into_iter().flatten().flatten() {
                let headers = record.headers.iter().filter_map(|header| header.value.as_deref());
                let parts = record.key.as_deref().into_iter().chain(record.value.as_deref());
                records.extend(self.ids.records(parts.chain(headers)));
            }
            let write = Write { acks, is_transactional, response: response.clone() };
            self.history.record(Event::Produced { output, records, write });
        }
    }

    fn fetch(&self, exchange: &Exchange) -> Option<()> {
        let (input, request): (_, FetchRequest) = (self.input.as_ref()?, exchange.request()?);
        request.topics.iter().find(|topic| input.is(&topic.topic, topic.topic_id))?;
        let isolation = match request.isolation_level {
            0 => Isolation::ReadUncommitted,
            _ => Isolation::ReadCommitted,
        };
        self.history.record_client(Client::Consumer { isolation });
        Some(())
    }

    fn join(&self, exchange: &Exchange) -> Option<()> {
        let request: JoinGroupRequest = exchange.request()?;
        self.history.record_client(Client::Member { group: request.group_id.to_string() });
        Some(())
    }

    fn commit(&self, exchange: &Exchange) -> Option<()> {
        let (input, request): (_, OffsetCommitRequest) =
            (self.input.as_ref()?, exchange.request()?);
        let asked = request.topics.iter().find(|topic| input.is(&topic.name, topic.topic_id))?;
        self.history.record_client(Client::Committer { group: request.group_id.to_string() });
        let response: OffsetCommitResponse = exchange.response()?;
        let results = response.topics.iter().find(|topic| input.is(&topic.name, topic.topic_id))?;
        for result in results.partitions.iter().filter(|result| result.error_code == 0) {
            let index = result.partition_index;
            let asked = asked.partitions.iter().find(|asked| asked.partition_index == index)?;
            let (partition, offset) = (index.try_into().ok()?, asked.committed_offset);
            self.history.record(Event::Committed { partition, offset });
        }
        Some(())
    }

    /// Such a commit counts only with its transaction, so it is never early.
    fn commit_in_transaction(&self, exchange: &Exchange) -> Option<()> {
        let (input, request): (_, TxnOffsetCommitRequest) =
            (self.input.as_ref()?, exchange.request()?);
        request.topics.iter().find(|topic| topic.name.as_str() == input.name)?;
        self.history.record_client(Client::Committer { group: request.group_id.to_string() });
        Some(())
    }
}

fn response_to(
    topic: &TopicProduceData,
    index: i32,
    response: Option<&ProduceResponse>,
) -> Response {
    let topics = response.iter().flat_map(|response| &response.responses);
    let mut results = topics
        .filter(|result| (&result.name, result.topic_id) == (&topic.name, topic.topic_id))
        .flat_map(|result| &result.partition_responses);
    match results.find(|result| result.index == index).map(|result| result.error_code) {
        None => Response::Missing,
        Some(0) => Response::Acknowledged,
        Some(code) => Response::Error(wire::error::name_of(code)),
    }
}
