//! `transactions`: producers send and read in transactions, of which some are aborted or fenced.
//! Each consumer reads the committed records of all partitions.

use crate::{Context, Load, LogAdmin, Workload};
use anyhow::{Context as _, Result};
use clients::driver::Capability;
use clients::profile::ProducerChoice;
use clients::transaction::fencing::TransactionalId;
use clients::transaction::transactional_producer::{self, TransactionalProducerTask};
use model::cluster::Coordinated;
use model::finding::Scope;
use model::history::TopicRef;
use model::random::Random;

pub struct Transactions;

impl Workload for Transactions {
    fn start(&mut self, context: &Context, _: &mut dyn LogAdmin) -> Result<Load> {
        let mut load = Load::default();
        load.start_readers(context)?;
        for number in 1..=context.settings.producers {
            start_producer(&mut load, context, number)?;
        }
        Ok(load)
    }

    fn checks(&self) -> &'static [Scope] {
        &[Scope::Records, Scope::Transactions]
    }
}

fn start_producer(load: &mut Load, context: &Context, number: u32) -> Result<()> {
    let (settings, name) = (&context.settings, format!("p{number}"));
    let id = context.transactional_id(&name);
    let choice = ProducerChoice { transactional_id: Some(id.clone()), ..settings.producer.clone() };
    let producer = context.producer(&name, &choice);
    let mut reader =
        context.reader(&format!("t{number}"), TopicRef((number - 1) % settings.topics));
    if settings.drivers.as_ref().is_some_and(|drivers| drivers.has(Capability::Reader)) {
        reader.driver = producer.session.driver.clone();
    }
    let task = TransactionalProducerTask {
        producer,
        reader,
        id: TransactionalId::default(),
        records_max: settings.transaction_records_max,
        aborts_per_mille: settings.aborts_per_mille,
        fenced_every: settings.churn,
        random: Random::new(context.seed, &format!("transactions/{name}")),
    };
    load.controls.ids.insert(name, task.id.clone());
    load.coordinated.push(Coordinated::TransactionalId(id));
    let producer = transactional_producer::start(task, context.history.clone());
    load.add_producer(producer.context("cannot start a producer")?);
    Ok(())
}
