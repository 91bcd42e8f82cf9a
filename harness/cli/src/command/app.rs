//! `highwater app`: a run of the shipped plan, with the program that the options describe.

use crate::cli::{AppArgs, RunArgs};
use crate::plan_options::{PlanOptions, SetArgs};
use anyhow::Result;
use campaigns::plans;
use plan::Override;
use std::process::ExitCode;
use toml::Value;

pub fn app(args: AppArgs, quiet: bool) -> Result<ExitCode> {
    let set = SetArgs { overrides: [program_overrides(&args), args.set.overrides].concat() };
    let run = RunArgs {
        plan: Some(plans::APP.into()),
        seed: args.seed,
        defect: None,
        time: None,
        dry_run: args.dry_run,
        fail_on: None,
        keep_data: args.keep_data,
        options: PlanOptions { set, software: args.software, ..PlanOptions::default() },
        output: args.output,
    };
    super::run::run_repeated_by(&run, quiet, |seed| repeat_command(args.seed.is_some(), seed))
}

/// The keys of `[program]` that the options stand for.
fn program_overrides(args: &AppArgs) -> Vec<Override> {
    let text = |value: &Option<String>| value.clone().map(Value::from);
    let list = |names: &[String]| (!names.is_empty()).then(|| Value::from(names.to_vec()));
    let command = Vec::from_iter(args.command.iter().map(|word| plans::quoted(word))).join(" ");
    let mut overrides = vec![Override::new("program.command", command).by_option("the program")];
    for (option, key, value) in [
        ("--instances", "instances", args.instances.map(Value::from)),
        ("--config", "config", text(&args.config)),
        ("--port", "port", args.port.map(|port| Value::from(u32::from(port)))),
        ("--input", "input", text(&args.input)),
        ("--input-file", "input_file", text(&args.input_file)),
        ("--input-http", "input_http", text(&args.input_http)),
        ("--input-command", "input_command", text(&args.input_command)),
        ("--record", "record", text(&args.record)),
        ("--rate", "rate", text(&args.rate)),
        ("--output", "output", list(&args.output_topics)),
        ("--output-command", "output_command", text(&args.output_command)),
        ("--dead-letter", "dead_letter", text(&args.dead_letter)),
        ("--topic", "topics", list(&args.topic)),
        ("--promise", "promise", text(&args.promise)),
        ("--ordered", "ordered", args.ordered.then_some(Value::from(true))),
        ("--patience", "patience", text(&args.patience)),
        ("--long-outage", "long_outage", text(&args.long_outage)),
    ] {
        if let Some(value) = value {
            overrides.push(Override::new(format!("program.{key}"), value).by_option(option));
        }
    }
    overrides
}

/// The command line of this process, with its seed.
fn repeat_command(has_seed: bool, seed: u64) -> String {
    let mut words = Vec::from_iter(std::env::args().skip(1).map(|word| plans::quoted(&word)));
    if !has_seed {
        let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
        words.insert(end, format!("--seed {seed}"));
    }
    format!("highwater {}", words.join(" "))
}
