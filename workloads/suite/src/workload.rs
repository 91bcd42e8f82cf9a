//! What a run asks of its workload. The model is a workload in Jepsen's tests.

use crate::{Context, Load, LogAdmin, Settings, TopicBounds, reads};
use anyhow::Result;
use model::finding::Scope;
use std::path::Path;

/// The state of a workload's clients after a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    Complete,
    Pending,
    /// They make no progress. A further fault could hide that, by restarting them.
    Failed,
}

/// The topics, clients, final reads and checks of one run. The methods are in the order in which
/// the runner calls them.
pub trait Workload: Send + Sync {
    /// Fails if this machine lacks something that the clients need. Creates nothing.
    ///
    /// # Errors
    /// A program or a library is missing.
    fn require(&self, _settings: &Settings) -> Result<()> {
        Ok(())
    }

    /// Builds what the clients need in the run directory, before the cluster starts. Returns the
    /// name and the version of each client library other than librdkafka.
    ///
    /// # Errors
    /// The build fails.
    fn build(&mut self, _settings: &Settings, _directory: &Path) -> Result<Vec<(String, String)>> {
        Ok(Vec::new())
    }

    /// The topics that the runner creates, observes and deletes. The first one is `topic`, the
    /// plan's own. The other names must begin with it: that marks them as the run's.
    fn topics(&self, topic: &str) -> Vec<String> {
        vec![topic.to_string()]
    }

    /// The topics that the clients of this group create themselves. The runner deletes them.
    fn internal_topics(&self, _group: &str) -> Vec<String> {
        Vec::new()
    }

    /// Starts the clients. Every partition has a leader and a full ISR.
    ///
    /// # Errors
    /// A client cannot be started, or the cluster cannot be prepared for it.
    fn start(&mut self, context: &Context, admin: &mut dyn LogAdmin) -> Result<Load>;

    /// Whether the baseline waits until a consumer has received a record. Otherwise a slow start
    /// would count as an outage of reads.
    fn starts_slowly(&self) -> bool {
        false
    }

    /// For the progress line, instead of the counts of sends.
    fn status(&self) -> Option<String> {
        None
    }

    /// Whether the next fault may begin, if the last one was healed at this time of the run.
    fn recovery(&self, _healed_ms: u64) -> Recovery {
        Recovery::Complete
    }

    /// Waits until the consumers have received all records, or make no more progress. The checker
    /// reports those that stay behind. The producers have stopped, and the faults are healed.
    ///
    /// # Errors
    /// The wait ended before either was seen, so the checker may miss a stuck consumer.
    fn catch_up(
        &self,
        context: &Context,
        load: &Load,
        admin: &mut dyn LogAdmin,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<()> {
        reads::catch_up(context, load, admin, interrupted)
    }

    /// Reads these logs from start to end. Losses are judged only by these reads.
    ///
    /// # Errors
    /// A reader cannot be opened, or has panicked. An incomplete read is not an error.
    fn final_reads(&self, context: &Context, topics: &[TopicBounds<'_>]) -> Result<()> {
        reads::read_twice(context, topics)
    }

    /// What the user should know about the clients. They have stopped.
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// The checks that this workload is for. The checker applies every check for which the history
    /// has operations. If it has none for a check of this list, the run cannot be held.
    fn checks(&self) -> &'static [Scope];
}
