//! Prints the tables of a generated plan as a person would write them: in the order of the
//! reference, with faults and recipes by time, and with one line for each step.

use crate::units::Millis;
use toml::{Table, Value};

/// The keys that are printed first, in this order. Other keys follow in alphabetical order.
const ORDER: &str = "schema name about kind do heal wait on pick peers partition from for target \
                     topic workload time limits mirror";
/// The arrays of tables that are printed last, merged and sorted by time.
const ENTRIES: [&str; 2] = ["fault", "recipe"];

/// The plan as TOML. Unlike `Plan::to_toml`, it adds no defaults.
pub fn readable(plan: &Table) -> String {
    let mut settings = plan.clone();
    settings.retain(|key, _| !ENTRIES.contains(&key));
    let mut entries: Vec<(&str, &Table)> = Vec::new();
    for key in ENTRIES {
        let tables = plan.get(key).and_then(Value::as_array).into_iter().flatten();
        entries.extend(tables.filter_map(Value::as_table).map(|table| (key, table)));
    }
    // Entries without a `from` come first.
    entries.sort_by_key(|(_, table)| table.get("from")?.as_str()?.parse::<Millis>().ok());
    let entries = entries.iter().map(|(key, table)| format!("\n[[{key}]]\n{}", body(key, table)));
    std::iter::once(body("", &settings)).chain(entries).collect()
}

/// The keys of the table at `path`, and then its tables.
fn body(path: &str, table: &Table) -> String {
    let (mut keys, mut tables) = (String::new(), String::new());
    for (key, value) in ordered(table) {
        match value {
            Value::Table(inner) => {
                let path = if path.is_empty() { key } else { format!("{path}.{key}") };
                tables += &format!("\n[{path}]\n{}", body(&path, inner));
            }
            Value::Array(steps) if key == "step" => {
                let lines: String = steps.iter().filter_map(Value::as_table).map(line).collect();
                // After the plain keys, but before any table header, to which it would belong.
                tables.insert_str(0, &format!("step = [\n{lines}]\n"));
            }
            _ => keys += &format!("{key} = {value}\n"),
        }
    }
    keys + &tables
}

fn line(step: &Table) -> String {
    let pairs: Vec<String> = ordered(step).map(|(key, value)| format!("{key} = {value}")).collect();
    format!("  {{ {} }},\n", pairs.join(", "))
}

/// The keys and values of a table in the order for printing. Keys are quoted where TOML needs it.
fn ordered(table: &Table) -> impl Iterator<Item = (String, &Value)> {
    let mut pairs = Vec::from_iter(table);
    pairs.sort_by_key(|(key, _)| {
        // A key that is not in `ORDER` gets the rank after the last one.
        let rank = ORDER.split(' ').take_while(|ordered| ordered != key).count();
        (rank, *key)
    });
    pairs.into_iter().map(|(key, value)| {
        let is_bare = key.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        (if is_bare { key.clone() } else { Value::from(key.as_str()).to_string() }, value)
    })
}
