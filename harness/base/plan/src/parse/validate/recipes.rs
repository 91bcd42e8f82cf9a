//! Checks recipes: fills in the parameters of shipped recipes, and checks that the steps of a
//! recipe fit together.

use super::Validator;
use super::faults::RawTrigger;
use super::mix::Trigger;
use super::parameters::ResolvedFault;
use crate::fault::{Fault, FaultName};
use crate::parse::raw::{RawParameters, RawRecipe, RawStep};
use crate::plan::recipe::{Change, Damage, PartitionChoice, Step, Wait};
use crate::plan::*;
use crate::problem::{did_you_mean, suggest};
use crate::shipped;
use crate::units::{DurationRange, Millis};
use model::fault::Role;
use serde::Deserialize;
use std::collections::BTreeMap;
use toml::Value;

const TIMEOUT_DEFAULT: Millis = Millis(10_000);
const WAITS: [&str; 14] = [
    "time",
    "leader",
    "leaders",
    "isr",
    "isr-full",
    "isr-without",
    "acked",
    "fenced",
    "unfenced",
    "cleared",
    "held",
    "leader-changed",
    "isr-changed",
    "controller-changed",
];

/// The ids of the earlier `do` steps, to which a step may refer.
struct EarlierSteps {
    ids: Vec<String>,
    /// Those that hold a request or response.
    holds: Vec<String>,
}

/// What a recipe takes either from the plan or from a shipped file.
struct Definition {
    about: String,
    damage: Damage,
    partition: PartitionChoice,
    steps: Vec<RawStep>,
    /// The most brokers that it harms at the same time; `None`: as many as there are replicas.
    damaged: Option<u16>,
}

impl Validator<'_> {
    pub(super) fn read_recipe<T: Trigger>(
        &mut self,
        path: &str,
        mut raw: RawRecipe,
        plan: &Plan,
    ) -> Option<PlannedRecipe<T>> {
        if self.is_of_workers() {
            if !self.require_no_partition(path, &raw) {
                return None;
            }
            raw.partition = Some(PartitionChoice::None);
        }
        let before = self.problems.len();
        let is_inline = raw.step.is_some();
        let Definition { about, damage, partition, steps, damaged } = match raw.step.take() {
            Some(steps) => self.read_inline_recipe(path, &raw, steps),
            None => self.read_shipped_recipe(path, &raw, plan)?,
        };
        if let PartitionChoice::Number(number) = partition {
            self.require_partition(&format!("{path}.partition"), number, plan);
        }
        if damage != Damage::Limited {
            let brokers = usize::from(damaged.unwrap_or(plan.topic.replication_factor));
            self.require_consent(path, &format!("`{}`", raw.name), brokers, plan);
        }
        let times = RawTrigger {
            from: raw.from,
            every: raw.every,
            until: raw.until,
            count: raw.count,
            jitter: raw.jitter,
            weight: raw.weight,
        };
        let trigger = T::read(self, path, times, plan);
        let mut earlier = EarlierSteps { ids: Vec::new(), holds: Vec::new() };
        let mut checked = Vec::new();
        for (step_at, step) in steps.into_iter().enumerate() {
            if step.local == Some(true) && plan.target.kind == TargetKind::External {
                continue;
            }
            // The steps of a shipped recipe are not in the plan, so errors point to its parameters.
            let step_path = match is_inline {
                true => format!("{path}.step.{step_at}"),
                false => format!("{path}.with"),
            };
            checked.extend(self.read_step(&step_path, step, &mut earlier, plan));
        }
        if earlier.ids.is_empty() && self.problems.len() == before {
            self.error(path, "the recipe injects no fault", "add a step with `do`");
        }
        let recipe = PlannedRecipe {
            name: raw.name,
            about,
            damage,
            partition,
            tentative: raw.tentative,
            trigger,
            steps: checked,
        };
        (self.problems.len() == before).then_some(recipe)
    }

    /// A recipe whose steps are in the plan.
    fn read_inline_recipe(
        &mut self,
        path: &str,
        raw: &RawRecipe,
        steps: Vec<RawStep>,
    ) -> Definition {
        if !raw.with.is_empty() {
            let message = "a recipe with steps of its own has no parameters";
            let help = "remove `with`, and write the values into the steps";
            self.error(&format!("{path}.with"), message, help);
        }
        Definition {
            about: raw.about.clone().unwrap_or_default(),
            damage: raw.damage.unwrap_or_default(),
            partition: raw.partition.unwrap_or_default(),
            steps,
            damaged: None,
        }
    }

    /// A shipped recipe, with the plan's values for its parameters.
    fn read_shipped_recipe(
        &mut self,
        path: &str,
        raw: &RawRecipe,
        plan: &Plan,
    ) -> Option<Definition> {
        let name = &raw.name;
        let Some(file) = shipped::recipe(name) else {
            let names: Vec<&str> = shipped::recipe_names().collect();
            let help = match did_you_mean(name, names.iter().copied()) {
                Some(meant) => format!("did you mean `{meant}`?"),
                None => {
                    format!("use one of {}, or add [[recipe.step]]s of your own", names.join(", "))
                }
            };
            self.error(&format!("{path}.name"), format!("unknown recipe `{name}`"), help);
            return None;
        };
        if raw.about.is_some() || raw.damage.is_some() || raw.partition.is_some() {
            let message = "`about`, `damage` and `partition` of a shipped recipe cannot be changed";
            self.error(path, message, "remove them, or add [[recipe.step]]s of your own");
        }
        let factor = plan.topic.replication_factor;
        if factor < file.needs.replication_factor {
            let needed = file.needs.replication_factor;
            let message = format!("`{name}` needs {needed} replicas, but the topic has {factor}");
            let help = format!("use [topic] replication_factor = {needed}");
            self.error(&format!("{path}.name"), message, help);
        }
        let local_help = "use dedicated controllers: [target] controllers = 1";
        if file.needs.dedicated_controllers
            && let Some(help) = self.help_if_controllers_combined(plan, local_help)
        {
            let message = format!(
                "`{name}` would also stop the controllers, because they run on the brokers"
            );
            self.error(&format!("{path}.name"), message, help);
        }
        let mut parameters = file.with.clone();
        for (parameter, value) in &raw.with {
            let parameter_path = format!("{path}.with.{parameter}");
            let Some(value) = self.value_for_recipe(&parameter_path, value, name) else { continue };
            if parameters.insert(parameter.clone(), value.clone()).is_none() {
                let names: Vec<&str> = file.with.keys().map(String::as_str).collect();
                let message = format!("`{name}` has no parameter `{parameter}`");
                let help = format!("use one of {}", names.join(", "));
                self.error(&parameter_path, message, help);
            }
        }
        let mut steps = Vec::new();
        for step in file.step {
            match RawStep::deserialize(fill(step, &parameters)) {
                Ok(step) => steps.push(step),
                Err(error) => {
                    self.error(&format!("{path}.with"), error.message().trim(), "");
                    return None;
                }
            }
        }
        Some(Definition {
            about: file.about,
            damage: file.damage,
            partition: file.partition,
            steps,
            damaged: file.needs.damaged,
        })
    }

    /// The value of a parameter for the recipe `name`. For a matrix of recipes, `value` may be a
    /// table with a value for each. `None`: the table has none, so the default applies.
    fn value_for_recipe<'a>(
        &mut self,
        path: &str,
        value: &'a Value,
        name: &str,
    ) -> Option<&'a Value> {
        let Value::Table(by_recipe) = value else { return Some(value) };
        let names = Vec::from_iter(shipped::recipe_names());
        for unknown in by_recipe.keys().filter(|key| !names.contains(&key.as_str())) {
            self.error(path, format!("unknown recipe `{unknown}`"), suggest(unknown, &names));
        }
        by_recipe.get(name)
    }

    fn read_step(
        &mut self,
        path: &str,
        mut raw: RawStep,
        earlier: &mut EarlierSteps,
        plan: &Plan,
    ) -> Option<Step> {
        let kinds = [raw.fault.is_some(), raw.heal.is_some(), raw.wait.is_some()];
        if kinds.iter().filter(|kind| **kind).count() != 1 {
            let message = "a step must have exactly one of `do`, `heal` and `wait`";
            self.error(path, message, "split it into several steps");
            return None;
        }
        let unknown_wait = raw.wait.as_deref().is_some_and(|word| !WAITS.contains(&word));
        let parameters = raw.take_parameters();
        // Only a `do` step has parameters, and `resolve_fault` checks those.
        let stray_parameter = if raw.fault.is_some() { None } else { parameters.stray() };
        let stray = stray_field(&raw).or(stray_parameter);
        // An unknown condition has a more helpful error than the keys that belong to it.
        if !unknown_wait && let Some(stray) = stray {
            let message = format!("`{stray}` does not apply to this step");
            self.error(&format!("{path}.{stray}"), message, format!("remove `{stray}`"));
            return None;
        }
        if let Some(step) = &raw.heal {
            let step = self.require_earlier_step(&format!("{path}.heal"), step, earlier)?;
            return Some(Step::Heal { step });
        }
        if let Some(name) = raw.fault {
            return self.read_fault_step(path, name, raw, parameters, earlier, plan);
        }
        self.read_wait_step(path, raw, earlier, plan)
    }

    fn read_fault_step(
        &mut self,
        path: &str,
        name: FaultName,
        raw: RawStep,
        parameters: RawParameters,
        earlier: &mut EarlierSteps,
        plan: &Plan,
    ) -> Option<Step> {
        let ResolvedFault { fault, on, peers } =
            self.resolve_fault(path, name, raw.on.as_deref(), parameters, plan)?;
        let pick = raw.pick.unwrap_or_default();
        self.check_roles(path, fault, &on, pick, peers.as_ref(), plan);
        if let Some(partitions) = &raw.of {
            self.check_selected_partitions(&format!("{path}.of"), partitions, fault, &on, plan);
        }
        let id = raw.id.unwrap_or_else(|| format!("step-{}", earlier.ids.len() + 1));
        if earlier.ids.contains(&id) {
            let message = format!("two steps have the id `{id}`");
            self.error(&format!("{path}.id"), message, "use a different id");
            return None;
        }
        if fault.is_hold() {
            earlier.holds.push(id.clone());
        }
        earlier.ids.push(id.clone());
        Some(Step::Do { id, fault, on, pick, peers, of: raw.of.unwrap_or_default() })
    }

    fn check_selected_partitions(
        &mut self,
        path: &str,
        partitions: &[u32],
        fault: Fault,
        on: &Role,
        plan: &Plan,
    ) {
        let is_divisible = matches!(fault, Fault::Topic(fault) if fault.is_of_partitions());
        if !is_divisible || *on != Role::Topic || partitions.is_empty() {
            let message = "`of` selects one or more partitions of an election, a reassignment or a \
                           deletion of records";
            self.error(path, message, "use such a fault with on = \"topic\", or remove `of`");
        }
        partitions.iter().for_each(|number| self.require_partition(path, *number, plan));
    }

    fn require_partition(&mut self, path: &str, number: u32, plan: &Plan) {
        if number >= plan.topic.partitions {
            let help = format!("use a number below {}", plan.topic.partitions);
            self.error(path, format!("the topic has no partition {number}"), help);
        }
    }

    fn read_wait_step(
        &mut self,
        path: &str,
        raw: RawStep,
        earlier: &EarlierSteps,
        plan: &Plan,
    ) -> Option<Step> {
        let word = raw.wait.as_deref()?;
        // Reads the required key `field`, whose value is the id of an earlier step.
        let referred_step = |validator: &mut Self, field: &str, value: Option<String>| {
            let Some(step) = value else {
                let message = format!("`wait = \"{word}\"` needs the key `{field}`");
                let help = format!("add {field} = \"<id of an earlier step>\"");
                validator.error(path, message, help);
                return None;
            };
            validator.require_earlier_step(&format!("{path}.{field}"), &step, earlier)
        };
        let until = match word {
            "time" => match raw.hold {
                Some(time) => Wait::Time(time),
                None => {
                    self.error(
                        path,
                        "`for` is missing",
                        "add the duration, such as for = \"500ms\"",
                    );
                    return None;
                }
            },
            "leader" => Wait::Leader,
            "leaders" => Wait::Leaders,
            "isr" => {
                let mut roles = Vec::new();
                for role in raw.is.iter().flatten() {
                    let path = format!("{path}.is");
                    let role = self.read_role(&path, role, plan)?;
                    self.require_possible_role(&path, &role, plan);
                    roles.push(role);
                }
                if roles.is_empty() {
                    let help = "add the expected ISR, such as is = [\"previous-leader\"]";
                    self.error(path, "`is` is missing", help);
                    return None;
                }
                Wait::Isr(roles)
            }
            "isr-full" => Wait::IsrFull,
            "acked" => {
                let count = raw.count.unwrap_or(1);
                Wait::Acked { count, since: referred_step(self, "since", raw.since)? }
            }
            "fenced" => Wait::Fenced { step: referred_step(self, "step", raw.step)? },
            "isr-without" => Wait::IsrWithout { step: referred_step(self, "step", raw.step)? },
            "cleared" => Wait::Cleared { step: referred_step(self, "step", raw.step)? },
            "unfenced" => Wait::Unfenced { step: referred_step(self, "step", raw.step)? },
            "held" => {
                let step = referred_step(self, "step", raw.step)?;
                if !earlier.holds.contains(&step) {
                    let help = "use the id of a `hold-request` or `hold-response`";
                    self.error(&format!("{path}.step"), format!("`{step}` holds no message"), help);
                }
                Wait::Held { step }
            }
            other => {
                let Some(what) = Change::named(other) else {
                    let message = format!("unknown condition `{other}`");
                    self.error(&format!("{path}.wait"), message, suggest(other, &WAITS));
                    return None;
                };
                Wait::Changed { what, since: referred_step(self, "since", raw.since)? }
            }
        };
        let timeout = match &until {
            Wait::Time(DurationRange { most, .. }) => *most,
            _ => raw.timeout.unwrap_or(TIMEOUT_DEFAULT),
        };
        Some(Step::Wait { until, timeout, otherwise: raw.otherwise.unwrap_or_default() })
    }

    /// The id `step`, if an earlier step has it.
    fn require_earlier_step(
        &mut self,
        path: &str,
        step: &str,
        earlier: &EarlierSteps,
    ) -> Option<String> {
        if earlier.ids.iter().any(|id| id == step) {
            return Some(step.to_string());
        }
        let help = match earlier.ids.len() {
            0 => "no earlier step injects a fault".to_string(),
            _ => format!("use one of {}", earlier.ids.join(", ")),
        };
        self.error(path, format!("no earlier step has the id `{step}`"), help);
        None
    }
}

/// A key that belongs to another kind of step or wait.
fn stray_field(raw: &RawStep) -> Option<&'static str> {
    let wait = raw.wait.as_deref();
    let timed = wait.is_some_and(|word| word != "time");
    let has_since = wait.is_some_and(|word| word == "acked" || Change::named(word).is_some());
    let has_step = matches!(wait, Some("fenced" | "unfenced" | "isr-without" | "cleared" | "held"));
    // Each key, whether the step has it, and whether it may have it.
    let fields = [
        ("id", raw.id.is_some(), raw.fault.is_some()),
        ("on", raw.on.is_some(), raw.fault.is_some()),
        ("pick", raw.pick.is_some(), raw.fault.is_some()),
        ("of", raw.of.is_some(), raw.fault.is_some()),
        ("for", raw.hold.is_some(), wait == Some("time")),
        ("is", raw.is.is_some(), wait == Some("isr")),
        ("count", raw.count.is_some(), wait == Some("acked")),
        ("since", raw.since.is_some(), has_since),
        ("step", raw.step.is_some(), has_step),
        ("timeout", raw.timeout.is_some(), timed),
        ("otherwise", raw.otherwise.is_some(), timed),
    ];
    fields.into_iter().find(|(_, given, allowed)| *given && !*allowed).map(|(name, _, _)| name)
}

/// Replaces each `"$name"` in a step by the parameter with that name.
fn fill(value: Value, parameters: &BTreeMap<String, Value>) -> Value {
    match value {
        Value::String(text) => match text.strip_prefix('$').and_then(|name| parameters.get(name)) {
            Some(value) => value.clone(),
            None => Value::String(text),
        },
        Value::Array(items) => {
            Value::Array(items.into_iter().map(|item| fill(item, parameters)).collect())
        }
        Value::Table(table) => {
            let filled = table.into_iter().map(|(key, item)| (key, fill(item, parameters)));
            Value::Table(filled.collect())
        }
        other => other,
    }
}
