//! What all threads share: the way to each cluster, the catalogue, the history and the newest
//! observations.

use crate::catalogue::{Catalogue, Topic};
use crate::observed::{Channel, Observed};
use crate::recorder::Recorder;
use crate::setup::{Setup, SiteSetup, Timing};
use admin::{Admin, OffsetSpec, log_bounds};
use clients::ClientError;
use clients::producer::{ProducerControl, Sessions};
use clients::raw_consumer::{Offsets, RawConsumer};
use mirror_checker::history::{Event, LogRef, Site};
use model::settings::Isolation;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Short, because a stalled broker delays the other requests of a thread.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Sites {
    pub setup: Setup,
    pub catalogue: Catalogue,
    pub recorder: Recorder,
    /// Of the producers on both clusters.
    pub sessions: Arc<Sessions>,
    observed: Mutex<Observed>,
    load: Mutex<Load>,
}

/// Lets any thread end all producers, also those that start later.
#[derive(Default)]
pub struct Load {
    producers: Vec<ProducerControl>,
    is_stopped: bool,
}

impl Load {
    pub fn add(&mut self, producer: ProducerControl) {
        self.producers.push(producer);
        if self.is_stopped {
            self.stop();
        }
    }

    pub fn stop(&mut self) {
        self.is_stopped = true;
        self.producers.drain(..).for_each(|producer| producer.kill());
    }
}

impl SiteSetup {
    pub(crate) fn admin(&self) -> Admin {
        Admin::new(&self.bootstrap, REQUEST_TIMEOUT)
    }

    /// For requests that are repeated during the faults.
    pub(crate) fn polling_admin(&self) -> Admin {
        Admin::new(&self.bootstrap, POLL_TIMEOUT)
    }

    /// After a truncation or retention, it continues where it can.
    pub(crate) fn reader(
        &self,
        isolation: Isolation,
        from: &Offsets<Option<i64>>,
    ) -> Result<RawConsumer, ClientError> {
        let settings = suite::Settings { isolation, ..self.context.settings.clone() };
        let mut properties = settings.reader("mirror-reader").properties;
        properties.insert("auto.offset.reset".into(), "earliest".into());
        properties.insert("enable.partition.eof".into(), "false".into());
        let consumer = RawConsumer::open(&self.context.connection, &properties)?;
        consumer.assign(from).map(|()| consumer)
    }
}

impl Sites {
    pub fn new(setup: Setup, catalogue: Catalogue, recorder: Recorder) -> Sites {
        let (sessions, observed, load) = Default::default();
        Sites { setup, catalogue, recorder, sessions, observed, load }
    }

    pub fn get(&self, site: Site) -> &SiteSetup {
        &self.setup.sites[site as usize]
    }

    pub fn record(&self, event: Event) {
        self.recorder.record(event);
    }

    pub fn observed(&self) -> MutexGuard<'_, Observed> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn load(&self) -> MutexGuard<'_, Load> {
        self.load.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn warn(&self, warning: String) {
        self.observed().warnings.insert(warning);
    }

    /// Of an unknown mirror: MirrorMaker's defaults.
    pub fn timing(&self) -> Timing {
        self.setup.timing.unwrap_or_default()
    }

    /// The possible names of the topic with the checkpoints for the copies on this site.
    pub fn checkpoint_topics(&self, site: Site) -> Vec<String> {
        self.setup.naming.checkpoint_topics(&self.get(site.other()).alias)
    }

    /// The channels that the mirror is said to use, or has used.
    pub fn channels(&self) -> Vec<Channel> {
        let (claims, observed) = (self.setup.claims, self.observed());
        [(Channel::Checkpoints, claims.checkpoints), (Channel::GroupOffsets, claims.group_offsets)]
            .into_iter()
            .filter_map(|(by, is_claimed)| (is_claimed || observed.has_used(by)).then_some(by))
            .collect()
    }

    /// Records a commit before its request, and again if it succeeds.
    pub fn commit<E>(
        &self,
        group: &str,
        offsets: Vec<(LogRef, i64)>,
        send: impl FnOnce(&Offsets) -> Result<(), E>,
    ) -> Result<(), E> {
        if !offsets.is_empty() {
            self.record(Event::Commit { group: group.to_string(), offsets: offsets.clone() });
            send(&self.catalogue.by_name(&offsets))?;
            self.record(Event::Committed { group: group.to_string(), offsets });
        }
        Ok(())
    }

    /// Whether the live readers have reached these offsets.
    pub fn has_read(&self, ends: &[(LogRef, i64)]) -> bool {
        let observed = self.observed();
        ends.iter().all(|(log, end)| observed.logs.get(log).map_or(0, |log| log.position) >= *end)
    }
}

/// The last stable offsets of a topic. `None`: a leader did not respond.
pub fn stable_ends(admin: &mut Admin, topic: &Topic) -> Option<Vec<(LogRef, i64)>> {
    let ends = log_bounds::all_partitions(admin, &topic.name, OffsetSpec::LastStable).ok()?;
    Some(ends.into_iter().map(|(partition, end)| (topic.log(partition), end)).collect())
}
