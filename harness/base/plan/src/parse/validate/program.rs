//! Checks the section `[program]`, and the faults on its instances.

use super::Validator;
use crate::fault::client::Interruption;
use crate::fault::{CutMechanism, FaultName};
use crate::parse::raw::{RawParameters, RawPlan, RawProgram, RawRecipe};
use crate::plan::{Input, Plan, Program, Target, TargetKind, Topic};
use crate::units::{Millis, Rate};
use serde::Deserialize;
use std::collections::BTreeSet;

const RECORD_DEFAULT: &str = r#"{"id":"{id}","key":"{key}"}"#;
const RATE_DEFAULT: u64 = 20;
/// Each record key has only one record in flight, so no kind of input reaches a much higher rate.
const RATE_MAX: u64 = 2_000;
const INSTANCES_MAX: u32 = 16;
/// Twice the 45 s for which a group keeps the partitions of a killed member by default.
const PATIENCE_DEFAULT: Millis = Millis(90_000);
const PATIENCE_MIN: Millis = Millis(1_000);
/// The default of `terminationGracePeriodSeconds` in Kubernetes.
const GRACE_DEFAULT: Millis = Millis(30_000);

impl RawPlan {
    /// Adds the recipe that `program.long_outage` stands for.
    pub(super) fn add_long_outage(&mut self) {
        let Some(length) = self.program.as_ref().and_then(|program| program.long_outage) else {
            return;
        };
        // Only the followers are killed, so clients reach a leader, and wait until they time out.
        let recipe = format!(
            r#"name = "long-outage"
            about = "too few replicas, for longer than the timeouts of clients"
            damage = "any"
            from = "0s"
            step = [
              {{ id = "stop", do = "kill", on = "followers" }},
              {{ wait = "time", for = "{length}" }},
            ]"#
        );
        let recipe: toml::Table = recipe.parse().expect("a duration needs no escapes");
        self.recipe.push(RawRecipe::deserialize(recipe).expect("it has the keys of a recipe"));
    }
}

impl Validator<'_> {
    pub(super) fn read_program(
        &mut self,
        mut raw: RawProgram,
        target: &Target,
        topic: &Topic,
    ) -> Option<Program> {
        self.check_target_of_program(target);
        let input = self.read_input(&mut raw);
        if raw.output.is_empty() && raw.output_command.is_none() {
            let help = "name a topic with --output (the key `output`), or a command that lists a \
                        sink with --output-command (`output_command`)";
            self.error("program", "the program has no output", help);
        }
        if raw.command.is_none() {
            let help = "give it after `--`, or add command = \"…\" to [program]";
            self.error("program", "the program has no command", help);
        }
        let program = Program {
            command: raw.command?,
            instances: raw.instances.unwrap_or(1),
            config: raw.config,
            port: raw.port.map(u16::from),
            input: input?,
            record: raw.record.unwrap_or_else(|| RECORD_DEFAULT.into()),
            rate: raw
                .rate
                .unwrap_or(Rate { per_second: Some(RATE_DEFAULT), is_upper_limit: false }),
            output: raw.output,
            output_command: raw.output_command,
            dead_letter: raw.dead_letter,
            topics: raw.topics,
            promise: raw.promise,
            ordered: raw.ordered,
            patience: raw.patience.unwrap_or(PATIENCE_DEFAULT),
        };
        self.check_numbers_of_program(&program);
        self.check_templates(&program);
        let mut names = BTreeSet::from([topic.name.as_str()]);
        for name in program.all_topics() {
            self.check_topic_name("program", name);
            if !names.insert(name) {
                let help = "give the input, each output and [topic] names of their own";
                self.error("program", format!("the topic `{name}` is named twice"), help);
            }
        }
        Some(program)
    }

    fn check_target_of_program(&mut self, target: &Target) {
        if target.kind == TargetKind::External {
            let message = "a program is tested only on a cluster that highwater starts";
            self.error("target", message, "use bundled brokers, or --kafka VERSION");
        } else if target.cuts != Some(CutMechanism::Proxy) {
            let message = "a program needs this machine's network, so the proxy must make the cuts";
            self.error("target.cuts", message, "use cuts = \"proxy\" in [target]");
        }
    }

    fn read_input(&mut self, raw: &mut RawProgram) -> Option<Input> {
        let given = [
            raw.input.take().map(Input::Topic),
            raw.input_file.take().map(Input::File),
            raw.input_http.take().map(Input::Http),
            raw.input_command.take().map(Input::Command),
        ];
        let mut given = Vec::from_iter(given.into_iter().flatten());
        if given.len() != 1 {
            let problem = if given.is_empty() { "no input" } else { "several inputs" };
            let help = "use one of --input, --input-file, --input-http and --input-command (the \
                        keys `input`, `input_file`, `input_http` and `input_command`)";
            self.error("program", format!("the program has {problem}"), help);
        }
        given.pop()
    }

    fn check_numbers_of_program(&mut self, program: &Program) {
        if !(1..=INSTANCES_MAX).contains(&program.instances) {
            let message = format!("{} instances are out of range", program.instances);
            self.error("program.instances", message, format!("use 1 to {INSTANCES_MAX}"));
        }
        if !program.rate.per_second.is_some_and(|rate| (1..=RATE_MAX).contains(&rate)) {
            let message = format!("a rate of {} is out of range", program.rate);
            self.error("program.rate", message, format!("use 1/s to {RATE_MAX}/s"));
        }
        if program.patience < PATIENCE_MIN {
            let message = "every program would be stuck before its first record";
            self.error("program.patience", message, format!("use {PATIENCE_MIN} or more"));
        }
    }

    fn check_templates(&mut self, program: &Program) {
        if !program.record.contains("{id}") {
            let help = format!("put {{id}} where the program keeps it, as in {RECORD_DEFAULT}");
            self.error("program.record", "the template of a record has no {id}", help);
        }
        match &program.input {
            Input::File(_) if program.record.contains('\n') => {
                let message = "a record that is appended to a file must be one line";
                self.error("program.record", message, "remove the line breaks");
            }
            Input::Http(url) if !url.starts_with("http://") => {
                let help = "use one such as http://127.0.0.1:{port}/orders";
                self.error("program.input_http", format!("`{url}` is no URL of plain HTTP"), help);
            }
            Input::Command(command) if !command.contains("{record}") => {
                let help = "add it where the command takes the record; it is quoted for the shell";
                self.error("program.input_command", "the command has no {record}", help);
            }
            _ => {}
        }
        if program.config.is_none() && program.command.text.contains("{config}") {
            let help = "name its template with --config (the key `config`)";
            self.error("program.command", "{config} stands for no file", help);
        }
    }

    /// Reads a fault on an instance of the program. `None`: `name` is another kind of fault.
    pub(super) fn read_interruption(
        &mut self,
        path: &str,
        name: FaultName,
        raw: &mut RawParameters,
        plan: &Plan,
    ) -> Option<Interruption> {
        let interruption = match name {
            FaultName::KillProgram => Interruption::Kill,
            FaultName::StallProgram => Interruption::Stall,
            FaultName::TerminateProgram => {
                Interruption::Terminate { grace: raw.grace.take().unwrap_or(GRACE_DEFAULT) }
            }
            _ => return None,
        };
        // An invalid [program] has its own error.
        if plan.program.is_none() && self.problems.is_empty() {
            self.error(path, format!("`{name}` needs a program"), "add [program]");
        }
        Some(interruption)
    }
}
