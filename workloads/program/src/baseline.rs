//! Shows before any fault that the program delivers every record with its id, or says why not.
//!
//! A program that filters records would otherwise be reported as losing them.

use crate::history::History;
use crate::instances::Supervisor;
use anyhow::Result;
use console::{Progress, Refused};
use model::text::counted;
use program_checker::history::{Client, Event, Phase};
use program_checker::observed::{Observed, Record};
use running_time::background::Waiter;
use std::time::Duration;

/// For so long the program gets records at the plan's rate.
const LENGTH_MS: u64 = 5_000;
/// For so long its processes are stopped. Each key gets two records in this time.
const STOP: Duration = Duration::from_millis(2_500);

pub struct Baseline<'a> {
    pub history: &'a History,
    pub supervisor: &'a Supervisor,
    pub bootstrap: &'a str,
    pub has_faults_on_instances: bool,
}

impl Baseline<'_> {
    /// Fails with a [`Refused`] that has the end of the program's log.
    pub fn run(&self, progress: &mut Progress, interrupted: &dyn Fn() -> bool) -> Result<()> {
        let (history, clock) = (self.history, self.history.clock);
        progress.phase("up", "starting the program, and waiting for its first records");
        let report = &mut |waiting_for: &str| {
            progress.tick(&format!("waiting for {waiting_for}"));
            self.require_running()
        };
        let mut waiter = Waiter { interrupted, report };

        // A consumer may begin at the end of its input, so these records need not arrive.
        let began_ms = clock.ms();
        while history.ask(|observed| observed.resumed_ms(began_ms)).is_none() {
            if history.ask(|observed| observed.is_idle(began_ms, clock.ms())) {
                return Err(self.refusal(&history.ask(|observed| self.why_silent(observed)), None));
            }
            waiter.pause("records of all keys in the outputs")?;
        }

        // Records may have reached a sink through another cluster, which gets no fault.
        if !history.ask(|observed| observed.clients.contains(&Client::Connected)) {
            return Err(self.refusal(&self.not_connected(), None));
        }

        if self.has_faults_on_instances {
            self.require_own_processes(&mut waiter)?;
        }

        history.record(Event::Phase { phase: Phase::Baseline });
        let end_ms = clock.ms() + LENGTH_MS;
        while clock.ms() < end_ms {
            waiter.pause("the end of the baseline")?;
        }
        history.record(Event::Phase { phase: Phase::Probing });
        let ended_ms = clock.ms();
        let may_still_arrive = |observed: &Observed| {
            missing(observed).next().is_some() && !observed.is_idle(ended_ms, clock.ms())
        };
        while history.ask(may_still_arrive) {
            waiter.pause("the records of the baseline")?;
        }
        history.ask(defect).map_or(Ok(()), |why| Err(self.refusal(&why, None)))
    }

    /// A kill of `docker run` leaves its container running, and would test nothing.
    fn require_own_processes(&self, waiter: &mut Waiter<'_>) -> Result<()> {
        let is_bypassed = self.supervisor.while_stalled(|| {
            let first = self.history.ask(Observed::sent);
            let is_processed = |record: &Record| record.number >= first && record.is_written();
            let any_is_processed =
                || self.history.ask(|observed| observed.records().any(is_processed));
            waiter.until("a short stop of the program", STOP, any_is_processed)
        })??;
        if is_bypassed {
            let why = "records were processed while all processes of the command were stopped, so \
                       a fault on them would test nothing; start the program itself instead of \
                       `docker run` or a service, and stop its other copies";
            return Err(self.refusal(why, None));
        }
        Ok(())
    }

    fn require_running(&self) -> Result<()> {
        let exit = |observed: &Observed| {
            observed.exits.first().map(|exit| (exit.instance.clone(), exit.status.clone()))
        };
        let Some((instance, status)) = self.history.ask(exit) else { return Ok(()) };
        let why = format!(
            "{instance} exited ({status}); the command must keep running, in the foreground"
        );
        Err(self.refusal(&why, Some(&instance)))
    }

    /// Why the records of some key have not arrived.
    fn why_silent(&self, observed: &Observed) -> String {
        let setup = &observed.setup;
        let within = format!("within {} s", setup.patience_ms / 1000);
        if !observed.clients.contains(&Client::Connected) {
            return self.not_connected();
        }
        if let Some(error) = &observed.input_error
            && !observed.records().any(|record| record.is_acknowledged)
        {
            return format!("{} accepted no record: {error}; check it, and --record", setup.input);
        }
        if let Some(output) = observed.dead_letter_output()
            && observed.records().any(|record| record.arrivals_ms(output).next().is_some())
        {
            let name = &setup.outputs[output].name;
            return format!(
                "the program sent records to {name}; give it a --record that it accepts"
            );
        }
        let is_empty = |output: &usize| {
            observed.records().all(|record| record.arrivals_ms(*output).next().is_none())
        };
        let Some(output) = observed.required_outputs().find(is_empty) else {
            return format!(
                "the records of only some keys reached all outputs {within}; the program must \
                 read all partitions, and must not filter records"
            );
        };
        let name = &setup.outputs[output].name;
        match (observed.unidentified.get(&output), observed.output_errors.get(&output)) {
            (Some(text), _) => format!(
                "{name} has records without an id, such as `{text}`; put {{id}} into a field of \
                 --record that the program keeps as text"
            ),
            (None, Some(error)) => format!("cannot read {name}: {error}"),
            (None, None) => format!(
                "no record with an id reached {name} {within}; check that the program uses these \
                 names and accepts --record, or raise --patience"
            ),
        }
    }

    fn not_connected(&self) -> String {
        format!(
            "the program did not connect to this cluster; give it the address {} with \
             {{bootstrap}} in its command or in --config, with $KAFKA_BOOTSTRAP_SERVERS, or with \
             --port",
            self.bootstrap
        )
    }

    fn refusal(&self, why: &str, instance: Option<&str>) -> anyhow::Error {
        let log = match self.supervisor.tail(instance).join("\n  ") {
            lines if lines.is_empty() => "The program has printed nothing.".to_string(),
            lines => format!("Its output ends with:\n  {lines}"),
        };
        Refused::could_not_run(format!("no fault was injected, because {why}\n{log}")).into()
    }
}

fn missing(observed: &Observed) -> impl Iterator<Item = &Record> {
    observed.due().filter(|record| record.delivered_ms.is_none())
}

/// Why the records of the baseline show that the program cannot be checked.
fn defect(observed: &Observed) -> Option<String> {
    let (setup, accepted) = (&observed.setup, observed.due().count() as u64);
    let of_all = |count: usize| format!("{count} of {}", counted(accepted, "record", "records"));
    let with_copies = |output: usize, least: usize| {
        observed.due().filter(|record| record.arrivals_ms(output).count() >= least).count()
    };
    if accepted == 0 {
        let error = observed.input_error.as_deref().unwrap_or("no send has ended");
        return Some(format!("{} accepted no record of the baseline: {error}", setup.input));
    }
    if let Some(output) = observed.dead_letter_output()
        && let count @ 1.. = with_copies(output, 1)
    {
        return Some(format!(
            "the program sent {} to {}; give it a --record that it accepts",
            of_all(count),
            setup.outputs[output].name
        ));
    }
    for output in observed.required_outputs() {
        let name = &setup.outputs[output].name;
        if let count @ 1.. = accepted as usize - with_copies(output, 1) {
            return Some(format!(
                "{} did not reach {name} even without a fault; use a --record that the program \
                 does not filter, and name only outputs that get every record",
                of_all(count)
            ));
        }
        if !setup.delivery.allows_duplicates()
            && let count @ 1.. = with_copies(output, 2)
        {
            return Some(format!(
                "{name} has {} several times even without a fault; `{}` can be checked only if \
                 one record of an output has the id",
                of_all(count),
                setup.delivery.words()
            ));
        }
    }
    None
}
