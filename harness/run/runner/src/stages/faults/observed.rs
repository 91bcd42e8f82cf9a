//! Records *events*, which are what others do to the cluster, and runs the main loop of a watch.
//! An event is recorded like a fault.

use super::FaultStage;
use crate::watch::{InterimReport, Watch};
use analysis::live::Truncation;
use anyhow::{Context, Result};
use model::fault::{FaultRecord, FaultState};
use reports::prometheus::Watched;
use std::process::{Child, Command};
use std::sync::atomic::{AtomicU64, Ordering};

/// A watch lasts so long after its command, because the cluster's monitor needs some seconds to
/// notice the last thing that the command has done.
const AFTER_COMMAND_MS: u64 = 4_000;

impl FaultStage<'_, '_> {
    pub(super) fn record_events(&mut self) -> Result<()> {
        for mut event in self.cluster.take_events(self.control.clock) {
            event.id += self.event_ids_from;
            // After the load has stopped, no write could show the recovery from a new event.
            if self.load_status.is_stopped && self.events().all(|known| known.id != event.id) {
                continue;
            }
            self.per_variant[0].log.print(&event, &self.control.progress);
            self.per_variant
                .iter_mut()
                .try_for_each(|variant| variant.log.record(event.clone()))?;
        }
        Ok(())
    }

    pub(super) fn events(&self) -> impl Iterator<Item = &FaultRecord> {
        self.per_variant[0].log.iter().filter(|record| record.is_observed())
    }

    pub(super) fn open_events(&self) -> usize {
        self.events().filter(|event| event.state != FaultState::Cleared).count()
    }

    pub(super) fn watch(&mut self, watch: &Watch, end_ms: u64) -> Result<()> {
        let run = &self.variants[0].directory;
        self.control.progress.phase(
            "watch",
            &format!(
                "{} stays current; Ctrl-C ends the watch with a verdict",
                run.file("report.html").display()
            ),
        );
        self.interim = Some(InterimReport::start(run.clone()));
        if let Some(why) = self.watch_command(watch, end_ms)? {
            let failure = watch.failure.get_or_init(|| why);
            self.per_variant[0].warnings.push(failure.clone());
        }
        Ok(())
    }

    pub(super) fn skip_command(&mut self, watch: &Watch) {
        if !watch.command.is_empty() {
            self.per_variant[0].warnings.push("the command was not started".into());
        }
    }

    /// Starts the watch's command, if it has one, and steps until the watch is over. Returns why
    /// the command did not succeed.
    fn watch_command(&mut self, watch: &Watch, mut end_ms: u64) -> Result<Option<String>> {
        let mut child = self.start_command(&watch.command)?;
        let mut failure = None;
        // The first signal is the normal end of a watch, so `take` clears it.
        while self.now_ms() < end_ms && !self.control.interrupt.take() {
            if self.cluster.must_end().is_some()
                || self.interrupted.is_some()
                || self.control.interrupt.is_urgent()
            {
                break;
            }
            self.step(end_ms)?;
            if let Some(running) = &mut child
                && let Some(status) = running.try_wait()?
            {
                self.control.progress.event(&format!("the command has ended ({status})"));
                failure = (!status.success()).then(|| {
                    format!("the command failed ({status}); see its output, and check the cluster")
                });
                child = None;
                end_ms = self.now_ms() + AFTER_COMMAND_MS;
            }
        }
        if self.open_events() > 0 {
            let limit = self.plan.time.heal;
            self.control.progress.event(&format!(
                "waiting up to {limit} until all nodes are back; Ctrl-C stops that"
            ));
        }
        let Some(running) = child else { return Ok(failure) };
        Ok(Some(format!(
            "the watch ended before the command (pid {}), which highwater leaves alone; its later \
             work is not checked, so give it more time with --time",
            running.id()
        )))
    }

    fn start_command(&self, words: &[String]) -> Result<Option<Child>> {
        let Some((program, arguments)) = words.split_first() else { return Ok(None) };
        let mut command = Command::new(program);
        // The command's output goes to stderr, because stdout is only for highwater's result.
        command
            .args(arguments)
            .env("HIGHWATER_TOPIC", self.variants[0].topic())
            .stdout(std::io::stderr());
        command
            .spawn()
            .map(Some)
            .with_context(|| format!("cannot start {program}; check its path and its permissions"))
    }

    /// Tells the terminal, the report and Prometheus what a watch has seen.
    pub(super) fn publish_watch(&mut self) {
        let (now_ms, counters) = (self.now_ms(), self.variants[0].counters());
        let Some(watch) = self.control.watch else { return };
        for Truncation { partition, offsets } in counters.take_truncations() {
            let (first, last) = offsets.into_inner();
            let text = format!(
                "LOSS in partition {partition}: the acknowledged offsets {first} to {last} were \
                 truncated"
            );
            self.control.progress.event(&format!("  {text}"));
            self.interim.iter().for_each(|report| report.add(text.clone()));
            self.truncations += 1;
        }
        let Some(exporter) = watch.exporter.as_ref() else { return };
        let value = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        exporter.publish(reports::prometheus::watch(&Watched {
            sends: [&counters.ok, &counters.fail, &counters.info].map(value),
            outage_ms: now_ms.saturating_sub(value(&counters.all_written_since_ms)),
            truncations: self.truncations,
            events: self.events().count() as u64,
            open_events: self.open_events() as u64,
        }));
    }
}
