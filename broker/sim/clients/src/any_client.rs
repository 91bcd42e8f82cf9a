//! One type for all model clients, so that the simulation can step them and its callers can inspect
//! them.

use crate::client::{Client, ClientEffect};
use crate::{
    Admin, Consumer, Copier, FinalReader, LogEnds, Operator, Producer, ShareConsumer,
    TransactionalProducer,
};
use node::step::{Input, Now};

pub enum AnyClient {
    Producer(Box<Producer>),
    TransactionalProducer(Box<TransactionalProducer>),
    Consumer(Box<Consumer>),
    Copier(Box<Copier>),
    ShareConsumer(Box<ShareConsumer>),
    Admin(Box<Admin>),
    Operator(Box<Operator>),
    LogEnds(Box<LogEnds>),
    FinalReader(Box<FinalReader>),
}

impl AnyClient {
    pub fn as_client(&self) -> &dyn Client {
        match self {
            AnyClient::Producer(client) => &**client,
            AnyClient::TransactionalProducer(client) => &**client,
            AnyClient::Consumer(client) => &**client,
            AnyClient::Copier(client) => &**client,
            AnyClient::ShareConsumer(client) => &**client,
            AnyClient::Admin(client) => &**client,
            AnyClient::Operator(client) => &**client,
            AnyClient::LogEnds(client) => &**client,
            AnyClient::FinalReader(client) => &**client,
        }
    }

    pub fn as_client_mut(&mut self) -> &mut dyn Client {
        match self {
            AnyClient::Producer(client) => &mut **client,
            AnyClient::TransactionalProducer(client) => &mut **client,
            AnyClient::Consumer(client) => &mut **client,
            AnyClient::Copier(client) => &mut **client,
            AnyClient::ShareConsumer(client) => &mut **client,
            AnyClient::Admin(client) => &mut **client,
            AnyClient::Operator(client) => &mut **client,
            AnyClient::LogEnds(client) => &mut **client,
            AnyClient::FinalReader(client) => &mut **client,
        }
    }

    pub fn step(&mut self, now: Now, input: Input, effects: &mut Vec<ClientEffect>) {
        self.as_client_mut().step(now, input, effects);
    }

    /// Whether the client is about to take its transactional id, and so to fence other processes.
    pub fn is_initializing(&self) -> bool {
        match self {
            AnyClient::TransactionalProducer(client) => client.is_initializing(),
            AnyClient::Copier(client) => client.producer().is_initializing(),
            _ => false,
        }
    }

    /// The group member that the client has or is.
    pub fn group_member(&self) -> Option<&Consumer> {
        match self {
            AnyClient::Consumer(client) => Some(client),
            AnyClient::Copier(client) => Some(client.consumer()),
            _ => None,
        }
    }
}
