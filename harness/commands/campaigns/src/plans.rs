//! Loads plans: from a file, or a shipped one by its name.

pub use plan::shell::quoted;

use crate::application::Reading;
use anyhow::{Context, Result};
use console::{Refused, note};
use plan::Override;
use plan::present::Present;
use plan::problem::did_you_mean;
use plan::shipped;
use runner::environment::IS_OPTIMISED;
use std::path::Path;
use targets::external::{Size, Survey};

/// Stands for the plan of `highwater watch`, which no other command can run.
const WATCH: &str = "`highwater watch`";
/// Stands for the plan of `highwater app`. Many projects have a file with the name `app`.
pub const APP: &str = "`highwater app`";
/// In a watch, each partition gets enough sends to show an outage of 250 ms.
const WATCH_SENDS_PER_S: u32 = 15;

/// A plan with its source text.
pub struct LoadedPlan {
    pub loaded: plan::Loaded,
    pub text: String,
}

impl LoadedPlan {
    fn print_warnings(&self) {
        self.loaded.warnings.iter().for_each(|warning| note!("{warning}"));
    }
}

/// Loads the plan `name`. A file with that name takes precedence over a shipped plan.
///
/// # Errors
/// The plan is unknown or cannot be read, or it is invalid with the overrides.
pub fn load(name: &str, overrides: &[Override]) -> Result<LoadedPlan> {
    let found = read_and_check(name, overrides)?;
    found.print_warnings();
    Ok(found)
}

/// Like [`load`], for a plan that is about to run: an external cluster decides how many nodes there
/// are.
///
/// # Errors
/// As for [`load`]; or the cluster or the application cannot be read, or the plan does not fit.
pub fn load_to_run(name: &str, overrides: &[Override]) -> Result<LoadedPlan> {
    load_without_warnings(name, overrides).inspect(LoadedPlan::print_warnings)
}

/// Like [`load_to_run`], for a plan that the user did not write.
pub(crate) fn load_without_warnings(name: &str, overrides: &[Override]) -> Result<LoadedPlan> {
    let mut found = read_and_check(name, overrides)?;
    if found.loaded.plan.has_external_site() {
        found = for_clusters(name, overrides, sizes(&found.loaded.plan)?)?;
    } else if !found.loaded.plan.application.sources.is_empty() {
        found = fitted(name, overrides, &found.loaded.plan)?;
    }
    Ok(found)
}

/// The plan of a watch, with a partition for each broker to lead unless it copies a topic.
///
/// # Errors
/// As for [`load_to_run`]; or the overrides do not describe one external cluster without faults.
pub fn load_to_watch(overrides: &[Override]) -> Result<LoadedPlan> {
    let plan = read_and_check(WATCH, overrides)?.loaded.plan;
    let is_passive = plan.faults().next().is_none()
        && plan.mirror.is_none()
        && plan.program.is_none()
        && plan.matrix.is_empty();
    if !is_passive || plan.target.kind != plan::TargetKind::External {
        let why = "a watch needs one running cluster, and has no faults; use `highwater run`";
        return Err(Refused::usage(why).into());
    }
    let size = Survey::take(&plan)?.size();
    let largest_rack = size.racks.iter().map(Vec::len).max().unwrap_or(0);
    // Kafka gives each rack the same number of leaders, whatever its size.
    let by_racks = size.racks.len() * largest_rack;
    let partitions = size.brokers.max(by_racks as u32);
    let rate = (partitions * WATCH_SENDS_PER_S).max(100);
    let mut all = vec![Override::new("workload.rate", format!("up to {rate}/s"))];
    if plan.application.sources.topic.is_none() {
        all.push(Override::new("topic.partitions", partitions));
    }
    all.extend_from_slice(overrides);
    for_clusters(WATCH, &all, vec![Some(size)])
}

/// Asks each external cluster of the plan for its size.
fn sizes(plan: &plan::Plan) -> Result<Vec<Option<Size>>> {
    let mut sizes = Vec::new();
    for (site, own) in plan::Site::ALL.into_iter().zip(plan.sites()) {
        if own.target.kind != plan::TargetKind::External {
            sizes.push(None);
            continue;
        }
        let mut survey = Survey::take(own);
        if plan.mirror.is_some() {
            survey = survey.context(format!("cluster {}", site.as_str()));
        }
        sizes.push(Some(survey?.size()));
    }
    Ok(sizes)
}

/// The plan for clusters of these sizes, one for each of its sites. `None`: a local cluster.
///
/// # Errors
/// As for [`load`]; or the application's settings cannot be read, or the plan does not fit.
pub fn for_clusters(
    name: &str,
    overrides: &[Override],
    sizes: Vec<Option<Size>>,
) -> Result<LoadedPlan> {
    let plan = read_and_check(name, overrides)?.loaded.plan;
    let mut overrides = overrides.to_vec();
    for ((table, site), size) in ["target", "mirror.target"].iter().zip(plan.sites()).zip(sizes) {
        overrides.extend(size.into_iter().flat_map(|size| size_overrides(table, site, size)));
    }
    fitted(name, &overrides, &plan)
}

/// The overrides of a plan's `table` for an external cluster of this size.
pub(crate) fn size_overrides(table: &str, site: &plan::Plan, size: Size) -> Vec<Override> {
    let mut overrides = Vec::new();
    let mut set = |key: &str, text: String| {
        overrides.push(Override::parse(&format!("{table}.{key}"), &text).by_option("the cluster"));
    };
    set("nodes", size.brokers.to_string());
    if let Some(count) = size.dedicated_controllers {
        set("controllers", if count == 0 { "combined".to_string() } else { count.to_string() });
    }
    if site.target.racks.is_none() && !size.racks.is_empty() {
        set("racks", format!("{:?}", size.racks));
    }
    if let Some(factor) = size.replication_factor {
        set("default_replication_factor", factor.to_string());
    }
    overrides
}

/// Loads a valid `plan` again, with the present settings of its application.
fn fitted(name: &str, overrides: &[Override], plan: &plan::Plan) -> Result<LoadedPlan> {
    let Reading { present, notes, .. } = Reading::for_plan(plan)?;
    notes.iter().for_each(|line| note!("{line}"));
    let what = if plan.application.sources.is_empty() {
        "this cluster"
    } else {
        "this cluster or application"
    };
    // The same plan may fit another cluster, or this one on another day.
    let unfit = |error| Refused::could_not_run(format!("{name} does not fit {what}: {error:#}"));
    read_with(name, overrides, &present).map_err(|error| unfit(error).into())
}

fn read_and_check(name: &str, overrides: &[Override]) -> Result<LoadedPlan> {
    read_with(name, overrides, &Present::default())
}

/// Reads the plan `name`, and loads it with the overrides and an application's `present` settings.
fn read_with(name: &str, overrides: &[Override], present: &Present) -> Result<LoadedPlan> {
    let (file, text) = match shipped::plan(name) {
        _ if name == WATCH => (name.into(), include_str!("watch.toml").into()),
        _ if name == APP => (name.into(), shipped::PROGRAM_PLAN.into()),
        Some(shipped) if !Path::new(name).is_file() => {
            (format!("{name} (shipped)"), sustainable(shipped.text, IS_OPTIMISED))
        }
        _ => (name.to_string(), read(name)?),
    };
    secrets::register_found(&text);
    let mut loaded = plan::load_with(&file, &text, overrides, present);
    if let Some(config) =
        loaded.as_ref().ok().and_then(|loaded| loaded.plan.mirror_maker()?.config.as_ref())
    {
        // The user's MirrorMaker file overrides the plan, and the command line overrides both.
        let overrides = [&targets::mirror::overrides(config)?, overrides].concat();
        loaded = plan::load_with(&file, &text, &overrides, present);
    }
    match loaded {
        Ok(loaded) => Ok(LoadedPlan { loaded, text }),
        Err(mut error) => {
            for problem in &mut error.problems {
                // The suffix is `-b` in the options for cluster B.
                if let Some(suffix) = problem.origin.strip_prefix("--command-config") {
                    let help =
                        format!("add --bootstrap{suffix} HOST:PORT or --cluster{suffix} FILE");
                    problem.help = Some(help);
                }
            }
            Err(Refused::usage(secrets::mask_foreign(&format!("invalid plan\n{error}"))).into())
        }
    }
}

/// The text of a shipped plan, with a rate that this build sustains on two cores. An override
/// would take precedence over the user's application, and would be missing from the stored text.
fn sustainable(text: &str, is_optimised: bool) -> String {
    if is_optimised {
        return text.to_string();
    }
    text.replace(r#"10000/s""#, r#"1000/s"   # 10000/s with an optimised build"#)
}

fn read(name: &str) -> Result<String> {
    std::fs::read_to_string(name).map_err(|error| {
        let message = if error.kind() == std::io::ErrorKind::NotFound {
            let names = shipped::PLANS.iter().map(|plan| plan.name);
            unknown("plan or file", name, names, "highwater list plans")
        } else {
            format!("cannot read the plan {name}: {error}")
        };
        Refused::usage(message).into()
    })
}

/// The table `[target]` of a cluster file. Errors begin with `option`.
///
/// # Errors
/// The file cannot be read, is not TOML, or has no table `[target]`.
pub fn read_target(option: &str, file: &str) -> Result<toml::Table, Refused> {
    let refused = |why: String| Refused::usage(format!("{option}: {why}"));
    let text = std::fs::read_to_string(file).map_err(|error| refused(error.to_string()))?;
    secrets::register_found(&text);
    let mut tables: toml::Table = text.parse().map_err(|error| refused(not_toml(&text, &error)))?;
    if tables.contains_key("limits") {
        note!("{option}: only [target] is used; `damaged` there limits all plans on this cluster");
    }
    match tables.remove("target") {
        Some(toml::Value::Table(target)) => Ok(target),
        _ => Err(refused("it has no table [target]".to_string())),
    }
}

/// Why a cluster file cannot be parsed. Only a file with a `[target]` is quoted: any line of
/// another one may be a secret.
fn not_toml(text: &str, error: &toml::de::Error) -> String {
    match text.contains("[target") {
        true => secrets::mask_foreign(&format!("\n{error}")),
        false => "it is not a TOML file with a table [target]\n  help: for a client.properties of \
                  Kafka's tools, use --bootstrap HOST:PORT --command-config FILE"
            .to_string(),
    }
}

/// The message for an unknown name, with the name that was probably meant. `list`: the command that
/// prints all names.
pub fn unknown<'a>(
    what: &str,
    name: &str,
    known: impl Iterator<Item = &'a str>,
    list: &str,
) -> String {
    match did_you_mean(name, known) {
        Some(meant) => format!("no {what} `{name}`; did you mean `{meant}`? (`{list}`)"),
        None => format!("no {what} `{name}`; `{list}` prints the known names"),
    }
}

/// An option with its value, for a shell.
pub fn option(name: &str, value: &str) -> String {
    format!("{name} {}", quoted(value))
}

/// A random seed with few digits, so that it is easy to type.
pub fn drawn_seed() -> u64 {
    let nanos = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .map_or(1, |elapsed| elapsed.as_nanos() as u64);
    model::random::Random::new(nanos, "seed").below(1_000_000)
}

/// Refuses a plan with a matrix, which stands for several plans.
///
/// # Errors
/// The plan has a matrix. The error says how `command` can run one of its cells.
pub fn is_one(plan: &plan::Plan, name: &str, command: &str) -> Result<()> {
    if plan.matrix.is_empty() {
        return Ok(());
    }
    let axes: Vec<String> = plan.matrix.keys().map(|axis| format!("--set {axis}=…")).collect();
    Err(Refused::usage(format!(
        "{name} has a [matrix]; run all of its cells with `highwater compare {name}`, \
         or one of them with `highwater {command} {name} {}`",
        axes.join(" ")
    ))
    .into())
}

#[cfg(test)]
mod tests {
    use super::{Override, load_to_run, quoted, shipped, sustainable};

    #[test]
    fn only_an_optimised_build_sends_more_than_1000_records_a_second() {
        let highest_rate = |is_optimised| {
            let rates = shipped::PLANS.iter().map(|shipped| {
                let text = sustainable(shipped.text, is_optimised);
                let loaded = plan::load(shipped.name, &text, &[]).expect("a valid plan");
                loaded.plan.workload.rate.per_second.expect("a limited rate")
            });
            rates.max()
        };
        assert_eq!([false, true].map(highest_rate), [Some(1_000), Some(10_000)]);
    }

    #[test]
    fn a_shell_reads_a_quoted_word_unchanged() {
        for word in ["smoke", "my plans/a.toml", "name='it''s'", "$HOME `id` \\ \"*\"", "~", ""] {
            let script = format!("printf '%s|' {} end", quoted(word));
            let output = std::process::Command::new("sh").args(["-c", &script]).output();
            assert_eq!(output.expect("a shell").stdout, format!("{word}|end|").as_bytes());
        }
    }

    #[test]
    fn an_invalid_time_is_reported_as_the_option_that_the_user_typed() {
        let time = Override::parse("time.run", "5").by_option("--time 5");
        let error = load_to_run("smoke", &[time]).err().expect("5 has no unit");
        let shown = format!("{error:#}");
        assert!(shown.contains("--time 5: ") && !shown.contains("--set"), "{shown}");
    }
}
