//! Runs the shipped plans on the bundled cluster and on Apache Kafka, and checks their verdicts.

use crate::interrupt;
use crate::workspace::Highwater;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::path::Path;
use xshell::{Shell, cmd};

const DEFAULT_PLAN: &str = "acked-writes-survive";
const HELD: &str = "held";
const NOT_PROMISED: &str = "not promised";
const BROKEN: &str = "broken";
const UNSIGNED_REQUEST: &str = "Internal request missing required signature";

/// A plan with its options, and its verdicts on the bundled cluster and on Apache Kafka 4.3.
const EXPECTED: &[(&str, &str, &str)] = &[
    (DEFAULT_PLAN, HELD, HELD),
    ("smoke", HELD, HELD),
    ("followers-slowed-leader-killed --set acks=1", NOT_PROMISED, NOT_PROMISED),
    ("followers-slowed-leader-killed --set acks=all", HELD, HELD),
    ("leader-cut-from-followers", HELD, HELD),
    ("leader-cut-from-controller", HELD, HELD),
    ("one-follower-link-cut", HELD, HELD),
    ("unclean-election --set unclean=false", HELD, HELD),
    ("unclean-election --set unclean=true", NOT_PROMISED, NOT_PROMISED),
    ("power-cut-on-all", NOT_PROMISED, NOT_PROMISED),
    ("power-cut-on-all --set flush=every-batch --set rate=100/s", HELD, HELD),
    ("tail-lost-elected-first", HELD, BROKEN),
    ("last-in-sync-wiped", NOT_PROMISED, NOT_PROMISED),
    ("response-lost --set idempotence=false", HELD, HELD),
    ("response-lost --set idempotence=true", HELD, HELD),
    ("rolling-restart", HELD, HELD),
    ("rolling-upgrade", HELD, HELD),
    // The seed decides which partitions are reassigned; partition 0 loses nothing
    // (docs/findings/reassigned-partition.md).
    ("reassignment-with-a-kill --seed 2", HELD, BROKEN),
    ("reassignment-with-a-kill --set min_insync=1", HELD, HELD),
    ("zombie-leader", HELD, HELD),
    ("rack-lost", HELD, HELD),
    ("quorum-majority-lost", HELD, HELD),
    ("disk-full", HELD, HELD),
    ("old-snapshot", HELD, HELD),
    ("clocks-apart", HELD, HELD),
    ("everything-at-random", HELD, HELD),
    ("groups", HELD, HELD),
    ("transactions", HELD, HELD),
    ("exactly-once", HELD, HELD),
    ("share-groups", HELD, HELD),
    ("streams", HELD, HELD),
    ("application-load", HELD, HELD),
    ("mirror-failover", HELD, HELD),
    ("mirror-active-active", HELD, HELD),
    ("mirror-exactly-once", HELD, HELD),
    ("mirror-at-random", HELD, HELD),
];

#[derive(clap::Args)]
pub struct Args {
    /// Run only plans whose name or options contain a WORD
    #[arg(value_name = "WORD")]
    words: Vec<String>,
    /// Seed of the fault schedules
    #[arg(long, default_value = "1")]
    seed: String,
    #[command(flatten)]
    highwater: Highwater,
}

/// One plan on one target.
pub struct PlanRun {
    pub plan: &'static str,
    pub target: &'static str,
    pub expected: &'static str,
    /// The arguments of highwater.
    pub arguments: Vec<String>,
}

impl PlanRun {
    /// Whether it starts several JVMs, or has a high rate.
    pub fn needs_whole_machine(&self) -> bool {
        self.target == "kafka"
            || self.plan.starts_with("mirror-")
            || ["streams", DEFAULT_PLAN].contains(&self.plan)
    }
}

pub fn run(sh: &Shell, args: Args) -> Result<()> {
    let highwater = args.highwater.path(sh)?;
    let mut runs = all(sh, &highwater);
    let words = &args.words;
    runs.retain(|run| words.is_empty() || words.iter().any(|word| run.plan.contains(word)));
    ensure!(!runs.is_empty(), "no shipped plan contains {}", words.join(" or "));
    let store = tempfile::TempDir::with_prefix("highwater-plans-")?.keep();
    println!("| plan | target | verdict | acknowledged | of them lost | longest outage |");
    println!("|---|---|---|---|---|---|");
    let mut as_expected = true;
    for PlanRun { plan, target, expected, arguments } in runs {
        let seed = (!plan.contains("--seed")).then(|| format!("--seed={}", args.seed));
        let command = cmd!(sh, "{highwater} {arguments...} {seed...} --quiet --store {store}");
        let output = command.ignore_status().read()?;
        interrupt::check()?;
        let cells = cells(&output).unwrap_or_else(|| format!("{target} | could not run | | |"));
        println!("| `{plan}` | {cells} |");
        if let Err(error) = check_verdict(&output, expected) {
            eprintln!("{plan} on {target}: {error}");
            as_expected = false;
        }
    }
    ensure!(as_expected, "unexpected verdicts; the runs are in {}", store.display());
    Ok(sh.remove_path(store)?)
}

/// Each plan on each target that this machine has.
pub fn all(sh: &Shell, highwater: &Path) -> Vec<PlanRun> {
    let mut runs = Vec::new();
    for &(plan, on_bundled, on_kafka) in EXPECTED {
        for (target, expected) in [("bundled", on_bundled), ("kafka", on_kafka)] {
            let Some(options) = target_options(sh, plan, target, highwater) else { continue };
            let command = format!("run {plan} --json --progress none");
            let arguments = command.split(' ').map(String::from).chain(options).collect();
            runs.push(PlanRun { plan, target, expected, arguments });
        }
    }
    runs
}

/// The options that select the target. `None`: this machine lacks a release of Apache Kafka that
/// the plan needs on it.
fn target_options(sh: &Shell, plan: &str, target: &str, highwater: &Path) -> Option<Vec<String>> {
    let home = sh.var("HIGHWATER_KAFKA_HOME").ok();
    let former = sh.var("HIGHWATER_KAFKA_FORMER_HOME").ok();
    let upgrade = |release: Value| format!("--set=target.upgrade_to={release}");
    Some(match (target, plan) {
        // There is no other release, so the nodes start the same binary.
        ("bundled", "rolling-upgrade") => {
            vec!["--target=bundled".into(), upgrade(json!(highwater))]
        }
        ("bundled", _) => vec!["--target=bundled".into()],
        (_, "rolling-upgrade") => vec![format!("--kafka-home={}", former?), upgrade(json!(home?))],
        _ => vec![format!("--kafka-home={}", home?)],
    })
}

/// Checks the output of `highwater run --json`.
pub fn check_verdict(output: &str, expected: &str) -> Result<()> {
    let result: Value = output.parse().context("no verdict")?;
    let actual = &result["verdict"];
    if actual == NOT_PROMISED && has_only_unsigned_fencing_request(&result) {
        eprintln!("a known defect of MirrorMaker: {}", result["because"]);
        return Ok(());
    }
    ensure!(actual == expected, "expected {expected:?}, actual {actual}: {}", result["because"]);
    Ok(())
}

/// Whether the only promise that did not hold is due to a known defect of MirrorMaker. A race
/// decides whether `mirror-exactly-once` meets it, and highwater is right to report it
/// (docs/findings/unsigned-fencing-request.md).
fn has_only_unsigned_fencing_request(result: &Value) -> bool {
    let promises = result["promises"].as_array().into_iter().flatten();
    // The plan's mirror copies no ACLs.
    let unheld =
        promises.filter(|promise| promise["verdict"] != HELD && promise["name"] != "mirror-acls");
    let [only] = Vec::from_iter(unheld)[..] else { return false };
    result["plan"] == "mirror-exactly-once"
        && only["name"] == "mirror-catch-up"
        && only["because"].as_str().is_some_and(|why| why.contains(UNSIGNED_REQUEST))
}

/// The cells of a run's row after the first, from the output of `highwater run --json`.
fn cells(output: &str) -> Option<String> {
    let result: Value = output.parse().ok()?;
    let count = |name: &str| {
        let check = result["checks"].as_array()?.iter().find(|check| check["name"] == name)?;
        check["count"].as_u64().filter(|count| *count > 0)
    };
    let (target, verdict) = (result["target"].as_str()?, result["verdict"].as_str()?);
    let duplicates =
        count("duplicate").map_or(String::new(), |number| format!(", {number} duplicates"));
    let (acknowledged, lost) = (&result["counts"]["ok"], count("lost-write").unwrap_or(0));
    let outage_s = result["availability"]["longest_outage_ms"].as_f64()? / 1000.0;
    Some(format!("{target} | {verdict}{duplicates} | {acknowledged} | {lost} | {outage_s:.1} s"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_known_defect_of_mirror_maker_excuses_nothing_else() {
        for (because, other, passes) in [
            (UNSIGNED_REQUEST, HELD, true),
            (UNSIGNED_REQUEST, NOT_PROMISED, false),
            ("another error", HELD, false),
        ] {
            let promises = json!([
                { "name": "mirror-catch-up", "verdict": NOT_PROMISED, "because": because },
                { "name": "mirror-exactly-once", "verdict": other },
            ]);
            let plan = "mirror-exactly-once";
            let result = json!({ "plan": plan, "verdict": NOT_PROMISED, "promises": promises });
            assert_eq!(check_verdict(&result.to_string(), HELD).is_ok(), passes, "{result}");
        }
    }
}
