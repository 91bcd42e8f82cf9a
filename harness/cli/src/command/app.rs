//! `highwater app`: a run of the shipped plan, with the program that the options describe.

use crate::cli::{AppArgs, RunArgs, TargetArgs};
use anyhow::Result;
use campaigns::plans;
use std::process::ExitCode;
use toml::Value;

pub fn app(args: AppArgs, quiet: bool) -> Result<ExitCode> {
    let set = [keys(&args), args.set].concat();
    let (kind, kafka, kafka_home) = (args.target, args.kafka, args.kafka_home);
    let target = TargetArgs { kind, kafka, kafka_home, ..Default::default() };
    let run = RunArgs {
        plan: Some(plans::APP.into()),
        seed: args.seed,
        defect: None,
        set,
        target,
        application: Default::default(),
        time: None,
        dry_run: args.dry_run,
        fail_on: None,
        keep_data: args.keep_data,
        json: args.json,
        progress: args.progress,
        store: args.store,
    };
    super::run::run_repeated_by(&run, quiet, |seed| again(args.seed.is_some(), seed))
}

/// The options as values of `--set`.
fn keys(args: &AppArgs) -> Vec<String> {
    let text = |value: &Option<String>| value.clone().map(Value::from);
    let list = |names: &[String]| (!names.is_empty()).then(|| Value::from(names.to_vec()));
    let command = Vec::from_iter(args.command.iter().map(|word| plans::quoted(word))).join(" ");
    let keys = [
        ("command", Some(Value::from(command))),
        ("instances", args.instances.map(Value::from)),
        ("config", text(&args.config)),
        ("port", args.port.map(|port| Value::from(u32::from(port)))),
        ("input", text(&args.input)),
        ("input_file", text(&args.input_file)),
        ("input_http", text(&args.input_http)),
        ("input_command", text(&args.input_command)),
        ("record", text(&args.record)),
        ("rate", text(&args.rate)),
        ("output", list(&args.output)),
        ("output_command", text(&args.output_command)),
        ("dead_letter", text(&args.dead_letter)),
        ("topics", list(&args.topic)),
        ("promise", text(&args.promise)),
        ("ordered", args.ordered.then_some(Value::from(true))),
        ("patience", text(&args.patience)),
        ("long_outage", text(&args.long_outage)),
    ];
    keys.into_iter().filter_map(|(key, value)| Some(format!("program.{key}={}", value?))).collect()
}

/// The command line of this process, with its seed.
fn again(has_seed: bool, seed: u64) -> String {
    let mut words = Vec::from_iter(std::env::args().skip(1).map(|word| plans::quoted(&word)));
    if !has_seed {
        let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
        words.insert(end, format!("--seed {seed}"));
    }
    format!("highwater {}", words.join(" "))
}
