//! The documents in a file of Spring Boot, as flat keys with their values.

use crate::properties_file;
use std::collections::BTreeMap;
use std::path::Path;
use yaml_rust2::{Yaml, YamlLoader};

/// More placeholders in one value are taken for a cycle.
const PLACEHOLDERS_MAX: usize = 32;

/// Keys as they are spelled, with `a[b]` as `a.b`. A list is one value with commas.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Document(pub Vec<(String, String)>);

pub(in crate::application) fn is_yaml(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "yml" || extension == "yaml")
}

/// The form in which keys are compared. Spring treats `batch-size`, `batchSize` and `batch_size`
/// alike.
pub(super) fn canonical(key: &str) -> String {
    key.to_lowercase().replace(['-', '_'], "")
}

/// The rest of a key that begins with these whole parts.
pub(super) fn after<'k>(key: &'k str, prefix: &str) -> Option<&'k str> {
    prefix.split('.').try_fold(key, |rest, expected| {
        let (part, rest) = rest.split_once('.').unwrap_or((rest, ""));
        (canonical(part) == canonical(expected)).then_some(rest)
    })
}

pub(super) fn read(path: &Path) -> Result<Vec<Document>, String> {
    let name = path.to_string_lossy();
    let text =
        properties_file::read(&name).map_err(|error| format!("cannot read {name}: {error}"))?;
    if !is_yaml(path) {
        return split_properties(&text).map_err(|why| format!("{name}: {why}"));
    }
    // The parser's own message may quote a secret.
    let roots =
        YamlLoader::load_from_str(text.trim_start_matches('\u{feff}')).map_err(|error| {
            format!(
                "line {} of {name} is not valid YAML; use the file that the build has made of it",
                error.marker().line()
            )
        })?;
    let flatten_root = |root| {
        let mut document = Document::default();
        document.add_yaml("", root);
        document
    };
    Ok(roots.iter().map(flatten_root).collect())
}

/// Splits a properties file into its documents. A separator beside a comment is refused: Spring
/// Boot may take it for a part of that comment (`OriginTrackedPropertiesLoader`), and then applies
/// both documents under one condition.
fn split_properties(text: &str) -> Result<Vec<Document>, String> {
    let is_separator = |line: &&str| ["#---", "!---"].contains(&line.trim_end());
    let is_comment = |line: &str| line.trim_start().starts_with(['#', '!']);
    let filled = Vec::from_iter(text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty()));
    for ((first, number), (second, _)) in filled.iter().zip(filled.iter().skip(1)) {
        if is_comment(first) && is_comment(second) && is_separator(first) != is_separator(second) {
            return Err(format!(
                "line {number}: Spring Boot may ignore a `#---` beside a comment, which joins two \
                 documents; check which is meant, and remove the comment or the separator"
            ));
        }
    }
    let lines = Vec::from_iter(text.lines());
    let parts = lines.split(is_separator);
    Ok(parts.map(|part| Document::from_properties(&part.join("\n"))).collect())
}

/// The variable for a placeholder, by the names that Spring Boot tries: `app.ack-level` is also
/// `APP_ACKLEVEL` and `APP_ACK_LEVEL`.
fn variable(name: &str) -> Option<String> {
    let plain = name.replace(['.', '-'], "_");
    let joined = name.replace('-', "").replace('.', "_");
    let names = [joined.to_uppercase(), name.into(), plain.clone(), plain.to_uppercase()];
    names.iter().find_map(|name| std::env::var(name).ok())
}

fn scalar(node: &Yaml) -> String {
    match node {
        Yaml::String(text) | Yaml::Real(text) => text.clone(),
        Yaml::Integer(number) => number.to_string(),
        Yaml::Boolean(flag) => flag.to_string(),
        Yaml::Array(items) => Vec::from_iter(items.iter().map(scalar)).join(","),
        _ => String::new(),
    }
}

/// The entries of a mapping, with those of `<<` that it does not have itself.
fn entries(node: &Yaml) -> Vec<(&Yaml, &Yaml)> {
    let Yaml::Hash(own) = node else {
        return node.as_vec().into_iter().flatten().flat_map(entries).collect();
    };
    let mut all = Vec::from_iter(own.iter().filter(|(key, _)| key.as_str() != Some("<<")));
    for (key, value) in entries(&node["<<"]) {
        if all.iter().all(|(known, _)| *known != key) {
            all.push((key, value));
        }
    }
    all
}

impl Document {
    fn from_properties(text: &str) -> Document {
        let mut document = Document::default();
        properties_file::pairs(text).for_each(|(_, key, value)| document.set(&key, value));
        document
    }

    fn add_yaml(&mut self, prefix: &str, node: &Yaml) {
        if !node.is_hash() {
            return self.set(prefix.trim_start_matches('.'), scalar(node));
        }
        for (key, value) in entries(node) {
            self.add_yaml(&format!("{prefix}.{}", scalar(key)), value);
        }
    }

    pub fn set(&mut self, key: &str, value: String) {
        let mut key = key.replace(".[", ".").replace('[', ".").replace(']', "");
        // In YAML, `name:value` without a space is a key. Its value is cut off, because it may be a
        // secret, and messages name keys.
        if let Some(at) = key.find([':', '=', ' ']) {
            key.replace_range(at.., "…");
        }
        self.0.retain(|(known, _)| *known != key);
        self.0.push((key, value));
    }

    pub fn get(&self, key: &str) -> Option<&str> {
        let found = self.0.iter().rfind(|(known, _)| canonical(known) == canonical(key));
        found.map(|(_, value)| value.as_str())
    }

    /// Whether a key begins with these whole parts.
    pub fn has(&self, prefix: &str) -> bool {
        self.0.iter().any(|(key, _)| after(key, prefix).is_some())
    }

    /// Refuses two spellings of one key with different values. Which of them wins depends on its
    /// file, and on whether it is in a map.
    pub fn require_one_spelling(&self) -> Result<(), String> {
        let mut first = BTreeMap::new();
        for (key, value) in self.0.iter().filter(|(key, _)| after(key, "spring.kafka").is_some()) {
            let (known, known_value) = *first.entry(canonical(key)).or_insert((key, value));
            if known_value != value {
                return Err(format!(
                    "{known} and {key} are one key with two values; spell it alike"
                ));
            }
        }
        Ok(())
    }

    /// The value that a placeholder refers to. Only a placeholder in lower case and with dashes
    /// finds the other spellings of its key.
    fn referenced(&self, name: &str) -> Option<&str> {
        if name.contains(|c: char| c.is_uppercase() || c == '_') {
            return self.0.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str());
        }
        self.get(name)
    }

    /// The items of `key=a,b`, or of `key[0]=a` and `key[1]=b`.
    pub fn list(&self, key: &str) -> Result<Vec<String>, String> {
        let indexed = (0..).map_while(|at| self.get(&format!("{key}.{at}")));
        let text = Vec::from_iter(self.get(key).into_iter().chain(indexed)).join(",");
        let text = self.resolve(&text, &mut Vec::new())?;
        Ok(text
            .split(',')
            .map(str::trim)
            .filter(|item| !item.is_empty())
            .map(String::from)
            .collect())
    }

    /// Replaces each `${NAME}` and `${NAME:default}`. Adds a remark where the application's
    /// environment may differ.
    pub fn resolve(&self, value: &str, remarks: &mut Vec<String>) -> Result<String, String> {
        let mut value = value.to_string();
        for _ in 0..PLACEHOLDERS_MAX {
            let Some((before, rest)) = value.rsplit_once("${") else { return Ok(value) };
            let Some((inner, after)) = rest.split_once('}') else { return Ok(value) };
            let (name, default) =
                inner.split_once(':').map_or((inner, None), |(name, text)| (name, Some(text)));
            let variable = variable(name);
            let (found, assumption) = match (variable.as_deref(), self.referenced(name), default) {
                (Some(text), ..) => (text, Some("to be as in highwater's environment")),
                (None, Some(text), _) => (text, None),
                (None, None, Some(text)) => (text, Some("not to be set")),
                (None, None, None) => return Err(format!("{name} is not set; export it")),
            };
            remarks.extend(assumption.map(|what| format!("{name} is assumed {what}")));
            value = format!("{before}{found}{after}");
        }
        Err("its placeholders refer to each other; correct them".into())
    }
}
