//! A variant is one of the plans that share a cluster and its faults. A single run has one, a
//! paired run of a comparison several.
//!
//! Each variant has its own topics, clients, history, verdict and run directory, so that no setting
//! can excuse the loss of another one. It is a [`Variant`] before the load, an [`ActiveVariant`]
//! during it, and a [`FinishedHistory`] after it.

use crate::driver::Driver;
use crate::recorder::Recorder;
use admin::Bootstrap;
use analysis::live::{Counters, LiveAnalysis};
use analysis::measure::Measure;
use anyhow::Result;
use checker::Checker;
use model::history::{Event, Phase};
use plan::Plan;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use store::RunDir;
use store::run_record::RunRecord;
use suite::{Context, Load, Settings, Workload};

pub struct Variant {
    pub plan: Plan,
    pub directory: RunDir,
    pub record: RunRecord,
    pub workload: Box<dyn Workload>,
    pub settings: Settings,
    pub driver: Option<Driver>,
}

pub struct ActiveVariant {
    pub directory: RunDir,
    /// `run.json` as it was when the load began. Later stages return what they add to it.
    pub record: RunRecord,
    pub workload: Box<dyn Workload>,
    pub context: Context,
    pub load: Load,
    pub bootstrap: Bootstrap,
    pub recorder: Arc<Recorder>,
    pub analysis: LiveAnalysis,
    /// Its plan asks for tiered storage. A default of the cluster does not count.
    pub tests_tiering: bool,
    pub driver: Option<Driver>,
}

/// A variant whose history is complete. The checker and the measurement have received all events.
pub struct FinishedHistory {
    pub directory: RunDir,
    pub record: RunRecord,
    pub checker: Checker,
    pub measure: Measure,
    /// A warning for each kind of client that was throttled.
    pub quotas: Vec<String>,
}

impl ActiveVariant {
    pub fn counters(&self) -> &Counters {
        &self.analysis.counters
    }

    /// The first topic that its producers write to.
    pub fn topic(&self) -> &str {
        &self.context.topics[0].name
    }

    pub fn topics(&self) -> Vec<String> {
        self.context.topics.iter().map(|topic| topic.name.clone()).collect()
    }

    /// Whether its driver has failed. Then its load says nothing about the cluster any more.
    pub fn has_failed_driver(&self) -> bool {
        self.driver.as_ref().is_some_and(Driver::has_failed)
    }

    pub fn record_phase(&self, phase: Phase) {
        self.context.history.note(Event::Phase { phase });
    }

    /// Ends the clients and the history. After an error, clients may still be running.
    fn finish(mut self) -> Result<FinishedHistory> {
        let clients = self.load.finish_producers().and(self.load.finish_readers());
        self.record_phase(Phase::Done);
        if let Some(driver) = self.driver.take() {
            driver.finish(&mut self.record);
        }
        let quotas = self.recorder.obstacles.quotas();
        let history = self.recorder.finish();
        let (checker, measure) = clients.and(history).and(self.analysis.join())?;
        Ok(FinishedHistory {
            directory: self.directory,
            record: self.record,
            checker,
            measure,
            quotas,
        })
    }
}

/// The variants whose clients run. If a stage fails, dropping it ends the clients and the
/// histories.
#[derive(Default)]
pub struct Loads(Vec<ActiveVariant>);

impl Loads {
    pub fn finish(&mut self) -> Result<Vec<FinishedHistory>> {
        in_parallel(self.drain(..), ActiveVariant::finish)
    }
}

impl Drop for Loads {
    fn drop(&mut self) {
        // After a panic, healing the faults must not wait for the clients.
        if !std::thread::panicking() {
            // The error of the stage is the one to report.
            let _ = self.finish();
        }
    }
}

impl Deref for Loads {
    type Target = Vec<ActiveVariant>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for Loads {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

/// Does the same for all variants at the same time, so that their time limits do not add up.
/// Returns when all are done.
///
/// # Errors
/// The first error of `work`, in the order of `variants`.
pub fn in_parallel<V: Send, T: Send>(
    variants: impl IntoIterator<Item = V>,
    work: impl Fn(V) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    std::thread::scope(|scope| {
        let threads =
            Vec::from_iter(variants.into_iter().map(|variant| scope.spawn(|| work(variant))));
        let results = threads.into_iter().map(|thread| thread.join());
        results
            .map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}
