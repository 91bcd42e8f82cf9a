//! Gives records to the program: one thread for each key, with one record in flight.
//!
//! So the acknowledged records of a key have an order with every kind of input. A send that is due
//! while the one before is in flight is left out.

use crate::history::History;
use crate::ids::Ids;
use crate::placeholders::Placeholders;
use crate::{CLIENT_ID, keeper};
use anyhow::{Context, Result};
use clients::connection::Connection;
use clients::profile::{self, ProducerChoice, Profile};
use clients::raw_producer::RawProducer;
use model::settings::Acks;
use plan::Input;
use program_checker::history::{Event, Phase};
use running_time::background::Background;
use running_time::{Instant, wall_ms};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

/// After this time, a record counts as not acknowledged, and the next one is sent.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// Between two records of a key in the phase [`Phase::Probing`], and while the program catches up.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// What the threads of all keys share.
#[derive(Clone)]
pub struct Feed {
    pub history: Arc<History>,
    pub ids: Ids,
    pub template: String,
    /// Between two records of a key.
    pub interval: Duration,
}

/// The way to the program for one key.
pub enum Channel {
    Topic { name: String, partition: u32, connection: Connection, producer: Option<RawProducer> },
    File(File),
    Http { url: String, client: reqwest::blocking::Client },
    Command { script: String, environment: Vec<(&'static str, String)> },
}

impl Channel {
    /// `instance`: the one that gets the records, unless they go to a partition.
    pub fn open(
        input: &Input,
        partition: u32,
        instance: &Placeholders,
        connection: &Connection,
    ) -> Result<Channel> {
        Ok(match input {
            Input::Topic(name) => {
                let (name, connection) = (name.clone(), connection.clone());
                Channel::Topic { name, partition, connection, producer: None }
            }
            Input::File(path) => {
                let path = instance.expand(path);
                let file = File::options().create(true).append(true).open(&path);
                Channel::File(file.with_context(|| format!("cannot append to {path}"))?)
            }
            Input::Http(url) => {
                let builder = http_client::builder(http_client::RootCertStore::empty());
                // A redirect would send the record again, and a reused connection may be closed.
                let builder = builder.redirect(reqwest::redirect::Policy::none()).no_proxy();
                let client = builder.pool_max_idle_per_host(0).timeout(SEND_TIMEOUT).build()?;
                Channel::Http { url: instance.expand(url), client }
            }
            Input::Command(script) => Channel::Command {
                script: instance.expand(script),
                environment: instance.environment(),
            },
        })
    }

    /// The error says why the record was not acknowledged.
    fn send(&mut self, key: &str, record: &str) -> Result<(), String> {
        match self {
            Channel::Topic { name, partition, connection, producer } => {
                let ready = producer.take().map_or_else(|| open_producer(connection), Ok);
                let sent = ready.and_then(|producer| {
                    producer.send((name, *partition), key, record, SEND_TIMEOUT)
                });
                *producer = Some(sent.map_err(|error| error.to_string())?);
                Ok(())
            }
            // With a single call, so that the lines of several keys do not mix.
            Channel::File(file) => {
                file.write_all(format!("{record}\n").as_bytes()).map_err(|error| error.to_string())
            }
            Channel::Http { url, client } => post(client, url, record),
            Channel::Command { script, environment } => {
                let script = script.replace("{record}", &plan::shell::quoted(record));
                keeper::output_of(&script, environment, SEND_TIMEOUT).map(drop)
            }
        }
    }
}

fn open_producer(connection: &Connection) -> Result<RawProducer, clients::ClientError> {
    let choice = ProducerChoice {
        acks: Acks::All,
        idempotence: true,
        retries: None,
        in_flight_requests_max: None,
        transactional_id: None,
        properties: BTreeMap::from([("linger.ms".into(), "0".into())]),
    };
    // It follows a new leader at once, so that the program has input during its own outage.
    RawProducer::open(connection, &profile::producer(Profile::Fast, CLIENT_ID, &choice).properties)
}

fn post(client: &reqwest::blocking::Client, url: &str, record: &str) -> Result<(), String> {
    let is_json = record.trim_start().starts_with(['{', '[']);
    let content_type = if is_json { "application/json" } else { "text/plain" };
    let request = client.post(url).header("content-type", content_type).body(record.to_string());
    let response = request.send().map_err(|error| format!("{:#}", anyhow::Error::from(error)))?;
    match response.status() {
        status if status.is_success() => Ok(()),
        status => Err(format!("{url} responded with {status}")),
    }
}

impl Feed {
    pub fn start(&self, key: u32, mut channel: Channel) -> Background {
        let (feed, key_text) = (self.clone(), format!("key-{key}"));
        Background::spawn("program-input", move |stop| {
            while !stop.is_set() {
                let began = Instant::now();
                let Some(record) = feed.history.record_send(key) else { return };
                let text = (feed.template.replace("{id}", &feed.ids.id(record).to_string()))
                    .replace("{key}", &key_text)
                    .replace("{time}", &wall_ms().to_string());
                let error = channel.send(&key_text, &text).err();
                feed.history.record(Event::Sent { record, error });
                stop.sleep(feed.next_interval().saturating_sub(began.elapsed()));
            }
        })
    }

    /// At the full rate, the backlog of a slow program would grow with each wait for it, and the
    /// next wait with the backlog.
    fn next_interval(&self) -> Duration {
        let now_ms = self.history.clock.ms();
        let is_slowed = (self.history)
            .ask(|observed| observed.phase == Phase::Probing || observed.is_catching_up(now_ms));
        if is_slowed { self.interval.max(PROBE_INTERVAL) } else { self.interval }
    }
}
