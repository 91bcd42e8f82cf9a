//! Checks random mixes, and the keys that entries have inside and outside of a mix.

use super::Validator;
use super::faults::RawTrigger;
use crate::parse::raw::RawMix;
use crate::plan::mix::{Mix, Weight};
use crate::plan::{Plan, Recurrence};

/// When an entry is injected: at its own times ([`Recurrence`]), or when its mix selects it
/// ([`Weight`]).
pub(super) trait Trigger: Sized {
    /// `path`: the fault or the recipe.
    fn read(validator: &mut Validator<'_>, path: &str, raw: RawTrigger, plan: &Plan) -> Self;
}

impl Trigger for Recurrence {
    fn read(validator: &mut Validator<'_>, path: &str, raw: RawTrigger, plan: &Plan) -> Recurrence {
        if raw.weight.is_some() {
            let message = "`weight` is only for entries of a [[mix]]";
            validator.error(&format!("{path}.weight"), message, "remove it");
        }
        validator.read_recurrence(path, raw, plan)
    }
}

impl Trigger for Weight {
    fn read(validator: &mut Validator<'_>, path: &str, raw: RawTrigger, _: &Plan) -> Weight {
        let times = [
            ("from", raw.from.is_some()),
            ("every", raw.every.is_some()),
            ("until", raw.until.is_some()),
            ("count", raw.count.is_some()),
            ("jitter", raw.jitter.is_some()),
        ];
        for (key, _) in times.into_iter().filter(|(_, given)| *given) {
            let message =
                format!("an entry of a mix has no `{key}`: the times are those of the mix");
            let help = format!("use `{key}` in [[mix]], and `weight` in the entry");
            validator.error(&format!("{path}.{key}"), message, help);
        }
        Weight { weight: raw.weight.unwrap_or(1) }
    }
}

impl Validator<'_> {
    pub(super) fn read_mix(&mut self, path: &str, raw: RawMix, plan: &Plan) -> Option<Mix> {
        let before = self.problems.len();
        let weights = raw.fault.iter().map(|fault| fault.weight);
        let weights: Vec<Option<u32>> =
            weights.chain(raw.recipe.iter().map(|recipe| recipe.weight)).collect();
        if weights.is_empty() {
            self.error(path, "the mix is empty", "add a [[mix.fault]] or a [[mix.recipe]]");
        } else if weights.iter().all(|weight| *weight == Some(0)) {
            let message = "every weight in the mix is 0, so no entry is ever selected";
            self.error(path, message, "remove `weight` from at least one entry");
        }
        let times = RawTrigger {
            from: raw.from,
            every: raw.every,
            until: raw.until,
            count: raw.count,
            jitter: raw.jitter,
            weight: None,
        };
        let recurrence = self.read_recurrence(path, times, plan);
        let faults = raw.fault.into_iter().enumerate();
        let faults = faults
            .filter_map(|(at, fault)| self.read_fault(&format!("{path}.fault.{at}"), fault, plan))
            .collect();
        let recipes = raw.recipe.into_iter().enumerate();
        let recipes = recipes
            .filter_map(|(at, recipe)| {
                self.read_recipe(&format!("{path}.recipe.{at}"), recipe, plan)
            })
            .collect();
        let mix = Mix { recurrence, none: raw.none.unwrap_or(1), faults, recipes };
        (self.problems.len() == before).then_some(mix)
    }
}
