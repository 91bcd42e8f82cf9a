//! Sets plan keys by path, for `--set` and for the axes of a matrix: `topic.partitions`,
//! `recipe.0.name`, or a short name.

use super::present::PRESENT;
use toml::{Table, Value};

/// Short names of the settings that are compared most often.
pub const SHORT: [(&str, &str); 16] = [
    ("acks", "workload.acks"),
    ("client", "workload.client"),
    ("compression", "workload.properties.compression.type"),
    ("controllers", "target.controllers"),
    ("flush", "topic.flush"),
    ("idempotence", "workload.idempotence"),
    ("kafka_home", "target.kafka_home"),
    ("min_insync", "topic.min_insync_replicas"),
    ("min_insync_replicas", "topic.min_insync_replicas"),
    ("profile", "target.profile"),
    ("rate", "workload.rate"),
    ("recipe", "recipe.0.name"),
    ("replication_factor", "topic.replication_factor"),
    ("round_trip", "target.round_trip"),
    ("target", "target.kind"),
    ("unclean", "topic.unclean"),
];

/// Parses a value from the command line: as TOML if possible, otherwise as a string.
pub fn value_of(text: &str) -> Value {
    let parsed = toml::from_str::<Table>(&format!("value = {text}"));
    let value = parsed.ok().and_then(|mut table| table.remove("value"));
    value.unwrap_or_else(|| Value::String(text.to_string()))
}

/// The full path of a setting. A name in brackets is that of a whole table, `[target]`.
pub fn path_of(name: &str) -> String {
    if let Some(table) = name.strip_prefix('[').and_then(|name| name.strip_suffix(']')) {
        return table.to_string();
    }
    let short = SHORT.iter().find(|(short, _)| *short == name);
    short.map_or(name, |(_, path)| path).to_string()
}

/// Sets the value at a path, and creates missing tables. Returns the full path.
pub fn set(table: &mut Table, name: &str, value: Value) -> Result<String, String> {
    let path = path_of(name);
    // The value "present" sets nothing here: `present::resolve` fills in the application's value.
    if value.as_str() == Some(PRESENT)
        && table.contains_key("application")
        && super::present::can_replace(&path)
    {
        return Ok(path);
    }
    let parts = keys_in(&path);
    if parts.iter().any(|part| part.is_empty()) {
        return Err(format!(
            "`{name}` is not the path of a key; use a path such as topic.partitions"
        ));
    }
    let (last, ancestors) = parts.split_last().expect("splitting gives at least one part");
    let Some((first, between)) = ancestors.split_first() else {
        table.insert(path.clone(), value);
        return Ok(path);
    };
    let mut parent: &mut Value = table.entry(*first).or_insert_with(|| Value::Table(Table::new()));
    let mut parent_key: &str = first;
    for &part in between {
        parent = ensure_child(parent, part).ok_or_else(|| missing(name, parent_key, part))?;
        parent_key = part;
    }
    match parent {
        Value::Table(inner) => {
            inner.insert(last.to_string(), value);
        }
        other => {
            let item = ensure_child(other, last).ok_or_else(|| missing(name, parent_key, last))?;
            *item = value;
        }
    }
    Ok(path)
}

/// Splits a path at its dots, except within the name of an axis or of a property.
fn keys_in(path: &str) -> Vec<&str> {
    if let Some(axis) = path.strip_prefix("matrix.") {
        return vec!["matrix", axis];
    }
    for table in ["properties", "client"] {
        if let Some((section, property)) = path.split_once(&format!(".{table}.")) {
            return section.split('.').chain([table, property]).collect();
        }
    }
    path.split('.').collect()
}

/// The value of a table's key, which becomes an empty table if it is missing, or an existing item
/// of an array.
fn ensure_child<'a>(parent: &'a mut Value, part: &str) -> Option<&'a mut Value> {
    match parent {
        Value::Table(table) => {
            Some(table.entry(part).or_insert_with(|| Value::Table(Table::new())))
        }
        Value::Array(array) => part.parse().ok().and_then(|at: usize| array.get_mut(at)),
        _ => None,
    }
}

fn missing(name: &str, parent_key: &str, part: &str) -> String {
    format!("unknown path `{name}`: the plan has no `{part}` in `{parent_key}`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_set_by_path_and_by_short_name() {
        let mut table: Table = toml::from_str("[[recipe]]\nname = \"a\"\n").unwrap();
        assert_eq!(set(&mut table, "acks", value_of("1")), Ok("workload.acks".to_string()));
        assert_eq!(set(&mut table, "recipe", value_of("b")), Ok("recipe.0.name".to_string()));
        set(&mut table, "target.properties.log.dirs", value_of("/x")).unwrap();
        set(&mut table, "matrix.topic.properties.segment.ms", value_of("[1]")).unwrap();
        let expected: Table = toml::from_str(
            "matrix.'topic.properties.segment.ms' = [1]\n\
             [workload]\nacks = 1\n[[recipe]]\nname = \"b\"\n[target.properties]\n\
             \"log.dirs\" = \"/x\"\n",
        )
        .unwrap();
        assert_eq!(table, expected);
        assert!(set(&mut table, "recipe.4.name", value_of("b")).is_err());
        assert!(set(&mut table, "workload.acks.deep", value_of("b")).is_err());
        assert!(set(&mut table, "workload..acks", value_of("b")).is_err());
    }

    #[test]
    fn a_value_is_parsed_as_toml_if_possible() {
        assert_eq!(value_of("12"), Value::Integer(12));
        assert_eq!(value_of("true"), Value::Boolean(true));
        assert_eq!(value_of("10000/s"), Value::String("10000/s".to_string()));
        assert_eq!(value_of("all"), Value::String("all".to_string()));
        assert_eq!(value_of("1\nschema = 2"), Value::Integer(1));
    }
}
