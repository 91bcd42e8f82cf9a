//! Connects the explorer to the fault stage of a run that is a round of an exploration.

use crate::observe::OffsetReports;
use crate::request::Round;
use crate::variant::ActiveVariant;
use anyhow::Result;
use explorer::{Explored, Explorer, STEPS_FILE};
use nemesis::Nemesis;
use running_time::Clock;
use store::RunDir;

pub struct Exploration {
    explorer: Explorer,
    offsets: OffsetReports,
}

impl Exploration {
    /// Starts the explorer, at the beginning of the fault phase.
    pub fn start(round: Round<'_>, variant: &ActiveVariant, clock: Clock) -> Exploration {
        let (topic, seed) = (&variant.context.topics[0], variant.context.seed);
        let brokers = variant.record.brokers.values().copied();
        Exploration {
            explorer: Explorer::new(clock.ms(), round.plan, &topic.settings, round.guidance, seed),
            offsets: OffsetReports::start(&variant.bootstrap, &topic.name, brokers, clock),
        }
    }

    pub fn steer(&mut self, now_ms: u64, nemesis: &mut Nemesis) {
        self.offsets.take().for_each(|report| self.explorer.observe(report));
        self.explorer.steer(now_ms, nemesis);
    }

    /// Saves the steps that were taken.
    pub fn finish(self, directory: &RunDir) -> Result<Explored> {
        directory.write(STEPS_FILE, self.explorer.steps().to_toml().as_bytes())?;
        Ok(self.explorer.finish())
    }
}
