//! The producers of the probe topics and of the drill: idempotent, with acks=all, keys and headers.

use crate::catalogue::{Purpose, Topic};
use crate::sites::Sites;
use anyhow::{Context, Result, anyhow};
use clients::producer::{self, ProducerTask, RunningProducer, SessionTask};
use clients::profile::{self, ProducerChoice};
use clients::{History, TopicInUse};
use generator::open_loop::{OpenLoop, Rate};
use generator::sizes::Sizes;
use generator::stamp::Filler;
use mirror_checker::history::{Event, LogRef, RecordId, Site};
use model::history::{Event as ClientEvent, Outcome, Time};
use model::random::Random;
use model::settings::Acks;
use running_time::{Instant, wall_ms};
use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

const RECORD_BYTES: usize = 100;

/// Dropping it ends it like a crash: its open sends are indeterminate.
pub struct Producer {
    running: Option<RunningProducer>,
    sends: Arc<Sends>,
}

/// Of the probe topic and the drill's topic.
pub fn partitions(sites: &Sites) -> u32 {
    /// With more, a low rate would leave partitions without records for long.
    const PARTITIONS_MAX: u32 = 6;
    sites.get(Site::A).context.topics[0].settings.partitions.min(PARTITIONS_MAX)
}

impl Producer {
    pub fn start(sites: &Arc<Sites>, topic: &Topic, rate_per_s: u64) -> Result<Producer> {
        let sends = Arc::new(Sends {
            sites: sites.clone(),
            topic: topic.clone(),
            open: Mutex::default(),
            has_written: AtomicBool::new(false),
        });
        let (number, partitions) = (topic.stamps.topic, partitions(sites));
        let rate = Rate { per_second: rate_per_s.max(1) as f64, burst_max: 500 };
        let seed = sites.get(topic.site).context.seed;
        let random = Random::new(seed, &format!("mirror/{}", topic.number.0));
        let task = ProducerTask {
            session: session(sites, topic),
            topic: Arc::new(TopicInUse::new(number, partitions)),
            schedule: OpenLoop::new(number, partitions, rate, sends.now().mono_ns, random),
        };
        let running = producer::start(task, sends.clone())
            .with_context(|| format!("cannot start a producer on cluster {}", topic.site))?;
        sites.load().add(running.control());
        Ok(Producer { running: Some(running), sends })
    }

    pub fn has_written(&self) -> bool {
        self.sends.has_written.load(Ordering::Relaxed)
    }

    /// Stops sending, and waits for the outcomes of the open sends.
    pub fn finish(mut self) -> Result<()> {
        let running = self.running.take().expect("only this method takes it");
        running.stop();
        running.join().map_err(|_| anyhow!("a producer panicked; please report this"))
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        if let Some(running) = &self.running {
            running.control().kill();
            running.stop();
        }
    }
}

fn session(sites: &Sites, topic: &Topic) -> SessionTask {
    let (context, name) = (&sites.get(topic.site).context, "mirror-producer");
    // Each batch costs both clusters and the mirror several requests. The drill's adds to its RTO.
    let linger_ms = if topic.purpose == Purpose::Drill { "30" } else { "300" };
    let choice = ProducerChoice {
        acks: Acks::All,
        idempotence: true,
        retries: None,
        in_flight_requests_max: None,
        transactional_id: None,
        properties: BTreeMap::from([("linger.ms".into(), linger_ms.into())]),
    };
    let mut settings = profile::producer(context.settings.profile, name, &choice);
    settings.sends_per_key = Some(NonZeroU16::MIN);
    SessionTask {
        name: name.to_string(),
        run: topic.stamps.run,
        connection: context.connection.clone(),
        driver: None,
        topic: topic.name.clone(),
        further_topics: Vec::new(),
        settings,
        record_bytes: Sizes::exactly(RECORD_BYTES),
        has_headers: true,
        filler: Arc::new(Filler::new(context.seed, RECORD_BYTES)),
        sessions: sites.sessions.clone(),
        drain_max: context.settings.drain_max,
    }
}

/// Turns the events of the drill's producer into those of the mirror history. What a probe topic
/// contains is known from its readers.
struct Sends {
    sites: Arc<Sites>,
    topic: Topic,
    open: Mutex<BTreeMap<RecordId, LogRef>>,
    has_written: AtomicBool,
}

impl History for Sends {
    fn now(&self) -> Time {
        Time { mono_ns: self.sites.setup.clock.ns_at(Instant::now()), wall_ms: wall_ms() }
    }

    fn record(&self, time: Time, event: ClientEvent) {
        self.record_all(time, &mut std::iter::once(event));
    }

    fn record_all(&self, _: Time, events: &mut dyn Iterator<Item = ClientEvent>) {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let [mut sent, mut acknowledged]: [BTreeMap<LogRef, Vec<RecordId>>; 2] = Default::default();
        for event in events.filter(|_| self.topic.purpose == Purpose::Drill) {
            match event {
                ClientEvent::Send { id, log, .. } => {
                    let log = self.topic.log(log.partition);
                    open.insert(id, log);
                    sent.entry(log).or_default().push(id);
                }
                ClientEvent::Sent { id, outcome, .. } => {
                    if let (Some(log), Outcome::Ok { .. }) = (open.remove(&id), outcome) {
                        acknowledged.entry(log).or_default().push(id);
                    }
                }
                _ => {}
            }
        }
        sent.into_iter().for_each(|(log, ids)| self.sites.record(Event::Send { log, ids }));
        for (log, ids) in acknowledged {
            self.sites.record(Event::Acknowledged { log, ids });
            self.has_written.store(true, Ordering::Relaxed);
        }
    }

    /// The recorder has no buffer.
    fn commit(&self) {}
}
