//! Random choices among the keys of a plan, which are written as TOML.

use model::random::Random;
use toml::{Table, Value};

/// An optional setting: its probability in percent, and its keys as TOML.
pub type Feature = (u64, &'static str);

pub fn chance(random: &mut Random, percent: u64) -> bool {
    random.below(100) < percent
}

pub fn pick<T: Copy>(random: &mut Random, all: &[T]) -> T {
    all[random.below(all.len() as u64) as usize]
}

/// Draws each feature independently, and sets the keys of those that are drawn.
pub fn add(table: &mut Table, random: &mut Random, features: &[Feature]) {
    let drawn = features.iter().filter(|(percent, _)| chance(random, *percent));
    drawn.for_each(|(_, keys)| set(table, keys));
}

pub fn parse(keys: &str) -> Table {
    keys.parse().expect("the drawn keys are TOML")
}

/// Merges keys, which are given as TOML, into the table.
pub fn set(table: &mut Table, keys: &str) {
    merge(table, parse(keys));
}

/// A table whose only key `name` holds `table`.
pub fn within(name: &str, table: Table) -> Table {
    Table::from_iter([(name.to_string(), Value::Table(table))])
}

/// Merges `other` into the table, recursively. The values of `other` take precedence.
pub fn merge(table: &mut Table, other: Table) {
    for (key, value) in other {
        match (table.get_mut(&key), value) {
            (Some(Value::Table(own)), Value::Table(other)) => merge(own, other),
            (_, value) => drop(table.insert(key, value)),
        }
    }
}
