//! The documents in a file of Spring Boot, as flat keys with their values.

use crate::properties_file;
use std::path::Path;
use yaml_rust2::{Yaml, YamlLoader};

/// More of them in one value are a cycle.
const PLACEHOLDERS_MAX: usize = 32;

/// Keys as they are spelled, with `a[b]` as `a.b`. A list is one value with commas.
#[derive(Clone, Default)]
pub(super) struct Document(pub Vec<(String, String)>);

pub(in crate::application) fn is_yaml(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "yml" || extension == "yaml")
}

/// Spring treats `batch-size`, `batchSize` and `batch_size` alike.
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
        let lines = Vec::from_iter(text.lines());
        let parts = lines.split(|line| ["#---", "!---"].contains(&line.trim_end()));
        return Ok(parts.map(|lines| Document::of_properties(&lines.join("\n"))).collect());
    }
    // The parser's own message may quote a secret.
    let roots =
        YamlLoader::load_from_str(text.trim_start_matches('\u{feff}')).map_err(|error| {
            format!(
                "line {} of {name} is not valid YAML; use the file that the build has made of it",
                error.marker().line()
            )
        })?;
    let of_root = |root| {
        let mut document = Document::default();
        document.add_yaml("", root);
        document
    };
    Ok(roots.iter().map(of_root).collect())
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
    fn of_properties(text: &str) -> Document {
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
        let key = key.replace(".[", ".").replace('[', ".").replace(']', "");
        self.0.retain(|(known, _)| *known != key);
        self.0.push((key, value));
    }

    pub fn get(&self, key: &str) -> Option<&str> {
        let found = self.0.iter().rfind(|(known, _)| canonical(known) == canonical(key));
        found.map(|(_, value)| value.as_str())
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
            let variable = std::env::var(name).ok();
            let (found, assumption) = match (variable.as_deref(), self.get(name), default) {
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
