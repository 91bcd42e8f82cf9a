//! Observes the cluster during the faults, and records every observation in `cluster.jsonl`, with
//! those of the describe probes.
//!
//! Paired plans share the observer. Each gets the observations of the cluster, and those of its own
//! topics and coordinators.

use super::pollers::Pollers;
use super::{describe_probe, observer};
use crate::variant::ActiveVariant;
use anyhow::{Result, bail};
use model::cluster::{Coordinated, Observation};
use running_time::Clock;
use std::fs::File;
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError, channel};
use std::time::Duration;
use store::write_line;

const OBSERVER_INTERVAL: Duration = Duration::from_millis(100);

pub struct ClusterLog {
    observer: Pollers,
    probes: Pollers,
    received: Receiver<Observation>,
    sinks: Vec<Sink>,
}

/// The observations of one variant.
struct Sink {
    topics: Vec<String>,
    /// Its groups, transactional ids and share partitions, each of which has a coordinator.
    coordinated: Vec<Coordinated>,
    observations: Vec<Observation>,
    file: File,
}

impl Sink {
    fn create(variant: &ActiveVariant) -> Result<Sink> {
        let file = variant.directory.create("cluster.jsonl")?;
        let (topics, coordinated) = (variant.topics(), variant.load.coordinated.clone());
        Ok(Sink { topics, coordinated, observations: Vec::new(), file })
    }

    fn record(&mut self, observation: &Observation) -> Result<()> {
        let is_own = match observation {
            Observation::Partition(state) => self.topics.contains(&state.topic),
            Observation::Coordinator { of, .. } => self.coordinated.contains(of),
            _ => true,
        };
        if is_own {
            write_line(&mut self.file, observation)?;
            self.observations.push(observation.clone());
        }
        Ok(())
    }
}

impl ClusterLog {
    /// Starts the observer.
    pub fn start(variants: &[ActiveVariant], clock: Clock) -> Result<ClusterLog> {
        let sinks: Vec<Sink> = variants.iter().map(Sink::create).collect::<Result<_>>()?;
        let (sender, received) = channel();
        let probe_sender = sender.clone();
        let bootstrap = &variants[0].bootstrap;
        let topics: Vec<String> = sinks.iter().flat_map(|sink| sink.topics.clone()).collect();
        let probes = describe_probe::start(bootstrap, &topics, clock, move |observation| {
            // The receiver is dropped at the end of the run.
            let _ = probe_sender.send(observation);
        });
        let observer = observer::start(
            bootstrap,
            topics,
            sinks.iter().flat_map(|sink| sink.coordinated.clone()).collect(),
            clock,
            OBSERVER_INTERVAL,
            move |observation| {
                let _ = sender.send(observation);
            },
        );
        Ok(ClusterLog { observer, probes, received, sinks })
    }

    /// Waits for the next observation, for `timeout` at most. Records and returns all observations
    /// that have arrived.
    pub fn receive(&mut self, timeout: Duration) -> Result<Vec<Observation>> {
        let mut new = Vec::new();
        let mut next = self.received.recv_timeout(timeout);
        while let Ok(observation) = next {
            self.record(&observation)?;
            new.push(observation);
            next = self.received.try_recv().map_err(|error| match error {
                TryRecvError::Empty => RecvTimeoutError::Timeout,
                TryRecvError::Disconnected => RecvTimeoutError::Disconnected,
            });
        }
        if next == Err(RecvTimeoutError::Disconnected) {
            bail!("the observer's thread ended during the run; this is a bug in highwater")
        }
        Ok(new)
    }

    pub fn record(&mut self, observation: &Observation) -> Result<()> {
        self.sinks.iter_mut().try_for_each(|sink| sink.record(observation))
    }

    /// Stops the observer after a last complete observation, and returns those of each variant.
    pub fn finish(self) -> Result<Vec<Vec<Observation>>> {
        let ClusterLog { observer, probes, received, mut sinks } = self;
        drop((probes, observer));
        for observation in received {
            sinks.iter_mut().try_for_each(|sink| sink.record(&observation))?;
        }
        Ok(sinks.into_iter().map(|sink| sink.observations).collect())
    }
}
