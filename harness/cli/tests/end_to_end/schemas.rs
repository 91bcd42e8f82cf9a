//! The JSON Schemas in `docs/schemas`, and the tables of keys that are generated from them.

use crate::sandbox::{Sandbox, read};
use reports::facts::Facts;
use schemars::generate::SchemaSettings;
use schemars::{Schema, SchemaGenerator};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

const UPDATE: &str = "HIGHWATER_UPDATE=1 cargo test -p highwater --test end_to_end schemas";
const PYTHON: &str = "/usr/bin/python3";
/// A table is between `<!-- keys of TYPE: KEY KEY … -->` and the end.
const TABLE_START: &str = "<!-- keys of ";
const TABLE_END: &str = "<!-- end of keys -->";
/// These keys are described with their faults.
const PARAMETER: &str = "A parameter of some faults.";

fn docs(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(path)
}

/// Editors for TOML support no later draft.
fn for_input() -> SchemaGenerator {
    SchemaSettings::draft07().into_generator()
}

fn for_output() -> SchemaGenerator {
    SchemaSettings::draft07().for_serialize().into_generator()
}

fn assert_stored(path: &Path, expected: &str) {
    if std::env::var_os("HIGHWATER_UPDATE").is_some() {
        std::fs::write(path, expected).expect("the documentation is writable");
    }
    assert!(read(path) == expected, "{} is out of date; run `{UPDATE}`", path.display());
}

#[test]
fn the_stored_schemas_are_those_of_the_types() {
    let schemas: [(&str, Schema); 8] = [
        ("plan", plan::parse::plan_schema(for_input())),
        ("cluster", plan::parse::cluster_schema(for_input())),
        ("verdict", Facts::verdict_schema(for_output())),
        ("comparison", for_output().into_root_schema_for::<reports::compare::Comparison>()),
        ("audit", for_output().into_root_schema_for::<reports::audit::Audit>()),
        ("nightly", for_output().into_root_schema_for::<reports::nights::Nights>()),
        ("exploration", for_output().into_root_schema_for::<reports::exploration::Exploration>()),
        ("shrink", for_output().into_root_schema_for::<campaigns::shrink::Summary>()),
    ];
    for (name, schema) in schemas {
        // They are for programs. Indented, they would have ten thousand lines.
        assert_stored(&docs(&format!("schemas/{name}.json")), &format!("{}\n", schema.to_value()));
    }
}

/// What a reader calls the type of a key.
fn type_name(schema: &Value, definitions: &Value) -> String {
    if let Some(reference) = schema["$ref"].as_str() {
        let name = reference.trim_start_matches("#/definitions/");
        return type_name(&definitions[name], definitions);
    }
    let mut names = Vec::new();
    for alternative in
        ["allOf", "anyOf", "oneOf"].iter().filter_map(|key| schema[key].as_array()).flatten()
    {
        names.push(type_name(alternative, definitions));
    }
    let types = schema["type"].as_array().cloned().unwrap_or_else(|| vec![schema["type"].clone()]);
    for name in types.iter().filter_map(Value::as_str) {
        names.push(match name {
            "string" => schema["title"].as_str().unwrap_or("text").to_string(),
            "array" => "list".to_string(),
            "object" => "table".to_string(),
            other => other.to_string(),
        });
    }
    names.retain(|name| name != "null" && !name.is_empty());
    names.dedup();
    names.join(" or ")
}

fn row(key: &str, property: &Value, definitions: &Value) -> String {
    let description = property["description"].as_str().unwrap_or_else(|| panic!("{key}?"));
    let description = description.replace('\n', " ");
    let (meaning, default) = match description.strip_suffix(" Required.") {
        Some(meaning) => (meaning, "required"),
        None => description.split_once(" Default: ").unwrap_or((&description, "")),
    };
    format!("| `{key}` | {} | {default} | {meaning} |\n", type_name(property, definitions))
}

#[test]
fn the_reference_has_every_key_of_a_plan() {
    let schema = plan::parse::plan_schema(for_input()).to_value();
    let definitions = &schema["definitions"];
    let keys_of = |name: &str| &definitions.get(name).unwrap_or(&schema)["properties"];
    let mut listed = BTreeSet::new();
    for entry in docs("reference").read_dir().expect("the reference") {
        let path = entry.expect("a page").path();
        let stored = read(&path);
        let mut parts = stored.split(TABLE_START);
        let mut page = parts.next().unwrap_or_default().to_string();
        for part in parts {
            let (head, rest) = part.split_once(" -->").expect("a comment");
            let (name, keys) = head.split_once(": ").expect("a type and its keys");
            page += &format!("{TABLE_START}{head} -->\n\n");
            page += "| key | type | default | meaning |\n|---|---|---|---|\n";
            for key in keys.split(' ') {
                page += &row(key, &keys_of(name)[key], definitions);
                listed.insert((name.to_string(), key.to_string()));
            }
            page += &format!("\n{TABLE_END}{}", rest.split_once(TABLE_END).expect("an end").1);
        }
        if stored.contains(TABLE_START) {
            assert_stored(&path, &page);
        }
    }
    for name in BTreeSet::from_iter(listed.iter().map(|(name, _)| name)) {
        for (key, property) in keys_of(name).as_object().expect("a table") {
            let is_listed = listed.contains(&(name.clone(), key.clone()));
            assert!(
                is_listed || property["description"] == PARAMETER,
                "no table of {name} has {key}"
            );
        }
    }
}

/// The violations of a schema in these files. `None`: the machine has no validator.
fn violations(schema: &str, files: &[PathBuf]) -> Option<String> {
    let probe = Command::new(PYTHON).args(["-c", "import jsonschema, tomllib"]).output();
    if !probe.is_ok_and(|output| output.status.success()) {
        skipped::skip("the package python3-jsonschema");
        return None;
    }
    let mut validator = Command::new(PYTHON);
    validator.args(["-c", include_str!("schemas/validate.py")]);
    let output = validator.arg(docs(&format!("schemas/{schema}.json"))).args(files).output();
    let output = output.expect("Python starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Some(String::from_utf8(output.stdout).expect("UTF-8"))
}

#[test]
fn a_validator_accepts_the_shipped_plans_and_rejects_a_misspelt_key() {
    let sandbox = Sandbox::new();
    let mut plans = Vec::new();
    for shipped in plan::shipped::PLANS {
        let resolved = plan::load("", shipped.text, &[]).expect("a valid plan").plan.to_toml();
        plans.push(sandbox.write(&format!("{}.toml", shipped.name), shipped.text));
        plans.push(sandbox.write(&format!("{}.resolved.toml", shipped.name), &resolved));
    }
    let Some(found) = violations("plan", &plans) else { return };
    assert_eq!(found, "");
    for (schema, text, word) in [
        ("plan", "schema = 1\nname = 'p'\ntopic.partitons = 3", "partitons"),
        ("plan", "schema = 1\nname = 'p'\nfault = [{ name = 'kil' }]", "kil"),
        ("cluster", "[[target.node]]\nvia = 'shh'", "shh"),
    ] {
        let found = violations(schema, &[sandbox.write("wrong.toml", text)]);
        assert!(found.as_ref().is_some_and(|found| found.contains(word)), "{text}: {found:?}");
    }
}

#[test]
fn a_validator_accepts_the_results_of_a_run_and_of_a_night() {
    let sandbox = Sandbox::new();
    // Any verdict will do.
    sandbox.run(["run", "--defect", "ack-before-isr", "--time", "5s", "--set", "rate=200/s"]);
    sandbox.run(["nightly", "smoek"]).code(64);
    let verdict = sandbox.latest("defect-ack-before-isr").join("verdict.json");
    let Some(found) = violations("verdict", &[verdict]) else { return };
    assert_eq!(found, "");
    let nights = sandbox.path("store/nights/nightly.json");
    assert_eq!(violations("nightly", &[nights]).as_deref(), Some(""));
}
