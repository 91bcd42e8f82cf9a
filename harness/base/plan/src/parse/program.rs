//! Gives a plan with a `[program]` the settings and the faults of the shipped plan `app`, as far as
//! it has none of its own.

use crate::shipped::PROGRAM_PLAN;
use toml::{Table, Value};

const FAULTS: [&str; 3] = ["fault", "recipe", "mix"];

pub(super) fn add_defaults(plan: &mut Table) {
    if !plan.contains_key("program") {
        return;
    }
    let mut defaults: Table = PROGRAM_PLAN.parse().expect("the shipped plan parses: tested");
    defaults.remove("schema");
    defaults.remove("name");
    // A plan with faults of its own gets neither the shipped faults nor the shipped `[time]`.
    if FAULTS.iter().any(|key| plan.contains_key(*key)) {
        defaults.retain(|key, _| !FAULTS.contains(&key) && key != "time");
    }
    add_missing(plan, defaults);
}

/// Adds the keys of `defaults` that the table lacks, also within nested tables.
fn add_missing(table: &mut Table, defaults: Table) {
    for (key, default) in defaults {
        match (table.get_mut(&key), default) {
            (Some(Value::Table(own)), Value::Table(defaults)) => add_missing(own, defaults),
            (Some(_), _) => {}
            (None, default) => {
                table.insert(key, default);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Plan, PlanError};

    fn load(keys: &str) -> Result<Plan, PlanError> {
        let text = format!("schema = 1\nname = 'p'\n[program]\ncommand = 'true'\n{keys}");
        crate::load("p", &text, &[]).map(|loaded| loaded.plan)
    }

    #[test]
    fn a_program_gets_the_shipped_faults_unless_its_plan_has_any() {
        let shipped = load("input = 'a'\noutput = ['b']").unwrap();
        let longer = load("input = 'a'\noutput = ['b']\nlong_outage = '150s'").unwrap();
        let own = load("input = 'a'\noutput = ['b']\n[[fault]]\nname = 'kill-program'").unwrap();
        assert_eq!((longer.recipes.len(), own.recipes.len()), (shipped.recipes.len() + 1, 0));
        for plan in [shipped, longer, own] {
            assert_eq!(crate::load("p", &plan.to_toml(), &[]).unwrap().plan, plan);
        }
    }

    #[test]
    fn a_program_that_cannot_be_checked_is_refused() {
        for (keys, expected) in [
            ("output = ['b']", "no input"),
            ("input = 'a'\ninput_file = 'f'\noutput = ['b']", "several inputs"),
            ("input = 'a'", "no output"),
            ("input = 'a'\noutput = ['a']", "named twice"),
            ("input = 'a'\noutput = ['b']\nrecord = 'x'", "has no {id}"),
            ("input_command = 'cat'\noutput = ['b']", "has no {record}"),
            ("input = 'a'\noutput = ['b']\n[target]\ncuts = 'packet-filter'", "proxy"),
        ] {
            let error = load(keys).unwrap_err().to_string();
            assert!(error.contains(expected), "{keys}: {error}");
        }
    }
}
