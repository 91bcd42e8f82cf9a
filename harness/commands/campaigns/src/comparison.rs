//! Runs a comparison: the cost of each setting without faults, then the trials of each column
//! (decision 43). Its table has a row for each setting, and a column for each recipe of faults.
//!
//! Guarantees: the page is saved after every run, and says why each missing result is missing. A
//! column that cannot run does not keep the others from running. On an external cluster, no fault
//! follows a run whose fault had an unexpected effect.

mod course;
pub mod layout;
mod method;
mod overview;
mod recommend;
mod trial;
pub mod year;

pub use overview::overview;

use anyhow::{Result, bail};
use console::{Exit, Interrupt, ProgressMode, note};
use layout::{Group, Layout};
use plan::{Profile, TargetKind};
use reports::compare::year::Assumptions;
use reports::compare::{Comparison, Cost};
use reports::facts::{CLIENT, RunInfo};
use runner::processors::ProcessorTimes;
use runner::{Finished, Request, cost};
use running_time::wall_ms;
use std::collections::BTreeSet;
use store::{RunDir, Store};
use targets::local::isolation;

/// The name of the data file in the directory of a comparison.
pub const FILE: &str = "comparison.json";
/// With busier processors, clusters that run side by side delay each other.
const BUSY_SHARE_MAX: f64 = 0.9;

/// A comparison without results.
pub fn planned(layout: &Layout, info: RunInfo, trials: u32) -> Comparison {
    let mut comparison = Comparison {
        schema: reports::compare::SCHEMA.to_string(),
        info,
        trials,
        columns: layout.columns.clone(),
        settings: layout.settings.clone(),
        recommended: None,
        year: None,
        has_short_timeouts: layout.plans().any(|plan| plan.target.profile == Profile::Fast),
        has_bundled_brokers: layout.plans().any(|plan| plan.target.kind == TargetKind::Bundled),
        was_overloaded: false,
        method: method::sentences(layout),
        warnings: Vec::new(),
    };
    for group in &layout.groups {
        set_missing(
            &mut comparison,
            group,
            Some("highwater is still running, or was killed".into()),
        );
    }
    comparison
}

/// Sets the reason why the group's results are missing. `None`: they are complete.
fn set_missing(comparison: &mut Comparison, group: &Group, why: Option<String>) {
    for row in &group.rows {
        let setting = &mut comparison.settings[*row];
        match group.column {
            Some(column) => setting.cells[column].missing.clone_from(&why),
            None => setting.cost.missing.clone_from(&why),
        }
    }
}

/// Writes the comparison and its reports.
///
/// # Errors
/// A file cannot be written.
pub fn save(comparison: &Comparison, directory: &RunDir) -> Result<()> {
    directory.write_json(FILE, comparison)?;
    directory.write("report.html", reports::compare::render(comparison).as_bytes())?;
    directory.write("summary.md", reports::compare::markdown(comparison).as_bytes())
}

/// What all runs of a comparison share.
pub struct Runs<'a> {
    pub layout: &'a Layout,
    /// The plan's source text.
    pub text: &'a str,
    pub directory: &'a RunDir,
    /// The store in which the runs are created.
    pub store: &'a Store,
    pub assumptions: Option<Assumptions>,
    pub progress: ProgressMode,
    pub interrupt: &'a Interrupt,
}

/// A comparison in progress.
struct Results {
    comparison: Comparison,
    exit: Exit,
    /// Why no further run may begin.
    why_stopped: Option<String>,
}

impl Runs<'_> {
    /// Fills in a [`planned`] comparison.
    ///
    /// # Errors
    /// The comparison cannot be saved. A run that fails only leaves its results missing.
    pub fn execute(&self, comparison: Comparison) -> Result<(Comparison, Exit)> {
        let mut results = Results { comparison, exit: Exit::Held, why_stopped: None };
        self.save(&mut results.comparison)?;
        // Each connection through a proxy has two sockets in this process.
        inject::machine::open_files::raise_limit();
        for group in self.layout.groups.iter().filter(|group| group.column.is_none()) {
            if let Err(error) = self.measure_cost(group, &mut results) {
                self.record_error(group, &error, &mut results);
            }
            self.save(&mut results.comparison)?;
        }
        for mut groups in self.layout.side_by_side() {
            for trial in 0..results.comparison.trials {
                groups = self.run_trial(&groups, trial, &mut results)?;
                self.save(&mut results.comparison)?;
            }
        }
        Ok((results.comparison, results.exit))
    }

    fn record_error(&self, group: &Group, error: &anyhow::Error, results: &mut Results) {
        self.announce(group, &format!("{error:#}"));
        set_missing(&mut results.comparison, group, Some(format!("{error:#}")));
        results.exit = results.exit.worst(if self.interrupt.is_set() {
            self.interrupt.exit()
        } else if results.why_stopped.is_some() {
            Exit::Unknown
        } else {
            Exit::for_error(error)
        });
    }

    fn measure_cost(&self, group: &Group, results: &mut Results) -> Result<()> {
        let request = self.request(group, 0, results)?;
        self.announce(group, "measuring latency and throughput");
        let mut costs = vec![Cost::default(); group.rows.len()];
        let measured =
            cost::measure(request, &group.plans[1..], results.comparison.trials, &mut costs);
        for (row, cost) in group.rows.iter().zip(costs) {
            results.comparison.settings[*row].cost = cost;
        }
        measured
    }

    /// Runs one trial of each group at the same time. Returns the groups that get a further one.
    fn run_trial<'a>(
        &self,
        groups: &[&'a Group],
        trial: u32,
        results: &mut Results,
    ) -> Result<Vec<&'a Group>> {
        let trials = results.comparison.trials;
        let title = format!("trial {} of {trials}", trial + 1);
        let run = |group: &Group, progress| {
            let request = Request { progress, ..self.request(group, trial, results)? };
            self.announce(group, &title);
            runner::run_paired(request, &group.plans[1..])
        };
        // The result of each group, and how busy the processors were if it ran beside others.
        let runs = match groups {
            // Only this thread may enter namespaces.
            [group] => vec![(run(group, self.progress), None)],
            _ => runner::in_parallel(groups, |group| {
                let (before, finished) = (ProcessorTimes::now(), run(group, ProgressMode::None));
                if finished.is_ok() {
                    self.announce(group, &format!("{title} has ended"));
                }
                Ok((finished, before.and_then(ProcessorTimes::busy_share)))
            })?,
        };
        let mut remaining = Vec::new();
        for (group, (run, busy_share)) in groups.iter().copied().zip(runs) {
            let variants = match run {
                Ok(variants) => variants,
                Err(error) => {
                    self.record_error(group, &error, results);
                    continue;
                }
            };
            results.comparison.was_overloaded |=
                busy_share.is_some_and(|share| share > BUSY_SHARE_MAX);
            let column = group.column.expect("it has faults");
            for (row, finished) in group.rows.iter().zip(&variants) {
                let cell = &mut results.comparison.settings[*row].cells[column];
                cell.trials.push(trial::from_run(finished, self.directory.path()));
                results.add(finished);
            }
            if results.why_stopped.is_none() {
                results.why_stopped = variants[0].stop.clone().map(runner::Stop::into_message);
            }
            if trial + 1 == trials {
                set_missing(&mut results.comparison, group, None);
            } else if let Some(why) = &variants[0].record.interrupted {
                let why = format!("no trial followed trial {}: {why}", trial + 1);
                set_missing(&mut results.comparison, group, Some(why));
            } else {
                remaining.push(group);
            }
        }
        Ok(remaining)
    }

    /// The request for a trial of the group. Fails if no further run may begin.
    fn request<'a>(
        &'a self,
        group: &'a Group,
        trial: u32,
        results: &Results,
    ) -> Result<Request<'a>> {
        if self.interrupt.is_set() {
            bail!("interrupted by {}", self.interrupt.signal());
        }
        if let Some(why) = &results.why_stopped {
            bail!("no further fault was injected after an earlier run: {why}");
        }
        let (plan, info) = (&group.plans[0], &results.comparison.info);
        Ok(Request {
            plan,
            text: self.text,
            seed: info.seed.wrapping_add(trial.into()),
            store: self.store,
            progress: self.progress,
            keep_data: false,
            again: info.again.clone(),
            interrupt: self.interrupt,
            namespaces: isolation::enter(plan)?,
            explore: None,
            allows_repeated_failures: false,
        })
    }

    fn announce(&self, group: &Group, what: &str) {
        if self.progress != ProgressMode::None {
            note!("{}: {what}", self.layout.title(group));
        }
    }

    fn save(&self, comparison: &mut Comparison) -> Result<()> {
        comparison.info.duration_ms = (wall_ms() - comparison.info.started_wall_ms).max(0) as u64;
        comparison.info.interrupted = self.interrupt.is_set();
        comparison.recommended = recommend::recommend(comparison, self.layout);
        comparison.year =
            self.assumptions.clone().map(|assumptions| year::estimate(comparison, assumptions));
        save(comparison, self.directory)
    }
}

impl Results {
    /// Adds what a run says about the whole comparison.
    fn add(&mut self, finished: &Finished) {
        self.exit = self.exit.worst(finished.exit);
        let (record, verdict) = (&finished.record, &finished.facts.verdict);
        let Comparison { info, warnings, settings, .. } = &mut self.comparison;
        let trials =
            settings.iter().flat_map(|setting| &setting.cells).flat_map(|cell| &cell.trials);
        let is_first = trials.count() == 1;
        let is_only_target = is_first || info.target == record.target;
        info.target =
            if is_only_target { record.target.clone() } else { "several clusters".into() };
        // The version of the client lists those of all runs so far.
        let earlier = info.versions.remove(CLIENT).filter(|_| !is_first);
        let lists = earlier.iter().chain(record.versions.get(CLIENT));
        let clients = BTreeSet::from_iter(lists.flat_map(|list| list.split(", ")));
        info.versions.extend(record.versions.clone());
        info.versions.insert(CLIENT.into(), Vec::from_iter(clients).join(", "));
        let repair_on_b = finished.facts.cluster_b().and_then(|b| b.info.next.clone());
        info.next = record.repair.clone().or(repair_on_b).or(info.next.take());
        let not_checked = verdict.not_checked.iter().map(|what| format!("not checked: {what}"));
        let defects = verdict.defects.iter().map(|name| format!("the seeded defect {name} is on"));
        warnings.extend(verdict.warnings.iter().chain(&finished.left_behind).cloned());
        warnings.extend(not_checked.chain(defects));
        warnings.sort_unstable();
        warnings.dedup();
    }
}
