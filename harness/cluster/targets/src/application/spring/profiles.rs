//! Merges the files and documents of the active profiles, in the order of Spring Boot since 2.4.

use super::documents::{self, Document};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const ON_PROFILE: &str = "spring.config.activate.on-profile";
const ON_PLATFORM: &str = "spring.config.activate.on-cloud-platform";
/// The profile in the name of `application.yml`.
const NO_PROFILE: &str = "";
/// From the lowest precedence to the highest.
const EXTENSIONS: [&str; 3] = [".yaml", ".yml", ".properties"];

pub(super) struct Merged {
    pub settings: Document,
    /// The names of the active profiles.
    pub active: Vec<String>,
    /// If only the deployment selects a profile: the settings with each document that it can add.
    pub alternatives: Vec<Document>,
    /// How the user selects a profile.
    pub advice: String,
}

/// Reads the file with those beside it, and merges the documents that apply. `given`: the user's
/// choice of profiles, with commas.
pub(super) fn merge(path: &Path, given: Option<&str>) -> Result<Merged, String> {
    let (files, named_profile) = read_files(path)?;
    let base = files.get(NO_PROFILE).into_iter().flatten();
    let base = merged(base.filter(|document| !is_conditional(document)));
    let known = known_profiles(&files)?;
    let others = String::from_iter(known.iter().map(|name| format!(", #{name}")));
    let advice = format!("append a profile to the path (#default{others})");
    let mut selected = match given {
        Some(list) => Vec::from_iter(list.split(',').map(String::from)),
        None => {
            selected_by_files(&base, named_profile).map_err(|why| format!("{why}, or {advice}"))?
        }
    };
    let is_left_to_deployment = selected.is_empty();
    selected.retain(|name| name != "default");
    for name in selected.iter().filter(|name| !known.contains(*name)) {
        if base.list(&format!("spring.profiles.group.{name}"))?.is_empty() {
            return Err(format!(
                "no document or file beside it has the profile `{name}`; add its file, or {advice}"
            ));
        }
    }
    let active = active_profiles(selected, &base)?;
    let mut applied = Vec::new();
    for profile in [NO_PROFILE].into_iter().chain(active.iter().map(String::as_str)) {
        for document in files.get(profile).into_iter().flatten() {
            if applies(document, &active)? {
                applied.push(document);
            }
        }
    }
    let settings = merged(applied.iter().copied());
    let unapplied = files.values().flatten().filter(|document| !applied.contains(document));
    let alternatives = unapplied.map(|document| merged([&settings, document].into_iter()));
    let alternatives = if is_left_to_deployment { alternatives.collect() } else { Vec::new() };
    Ok(Merged { settings, active, alternatives, advice })
}

/// The profiles that have a file or a document.
fn known_profiles(files: &Files) -> Result<BTreeSet<String>, String> {
    let mut known = BTreeSet::from_iter(files.keys().cloned());
    for document in files.values().flatten() {
        if document.get("spring.profiles").is_some_and(|name| !name.is_empty()) {
            return Err(format!("spring.profiles is of Spring Boot before 2.4; use {ON_PROFILE}"));
        }
        for expression in document.list(ON_PROFILE)? {
            known.extend(expression.split(['&', '|', '!', ' ', '(', ')']).map(String::from));
        }
    }
    known.retain(|name| !name.is_empty() && name != "default");
    Ok(known)
}

/// The profiles that are selected if the user names none: those of `spring.profiles.active`. A
/// profile in the file's name replaces them, unless they activate it.
fn selected_by_files(
    base: &Document,
    named_profile: Option<String>,
) -> Result<Vec<String>, String> {
    let configured = base.list("spring.profiles.active");
    let Some(own) = named_profile else { return configured };
    match configured {
        Ok(configured) if active_profiles(configured.clone(), base)?.contains(&own) => {
            Ok(configured)
        }
        _ => Ok(vec![own]),
    }
}

/// The documents by the profile in their file's name.
type Files = BTreeMap<String, Vec<Document>>;

/// The file with those beside it, and the profile in its own name.
fn read_files(path: &Path) -> Result<(Files, Option<String>), String> {
    let Some((own, _)) = profile_and_rank(path) else {
        return Ok(([(String::new(), documents::read(path)?)].into(), None));
    };
    let mut found = BTreeMap::new();
    for (depth, directory) in locations(path)?.iter().enumerate() {
        for path in list_directory(directory)? {
            let is_spring_cloud =
                EXTENSIONS.iter().any(|end| path.ends_with(format!("bootstrap{end}")));
            if is_spring_cloud {
                return Err(format!(
                    "{} may load further settings; move it away if it does not",
                    path.display()
                ));
            }
            if let Some((profile, rank)) = profile_and_rank(&path) {
                found.insert((profile, depth, rank), path);
            }
        }
    }
    let mut files = Files::new();
    for ((profile, ..), path) in found {
        files.entry(profile).or_default().extend(documents::read(&path)?);
    }
    Ok((files, Some(own).filter(|profile| !profile.is_empty())))
}

/// The profile in a file's name, and the position of its extension in [`EXTENSIONS`]. `None`: the
/// name is neither `application.EXTENSION` nor `application-PROFILE.EXTENSION`.
fn profile_and_rank(path: &Path) -> Option<(String, usize)> {
    let rest = path.file_name()?.to_str()?.strip_prefix("application")?;
    let rank = EXTENSIONS.iter().position(|extension| rest.ends_with(extension))?;
    let stem = rest.strip_suffix(EXTENSIONS[rank])?;
    let profile = if stem.is_empty() { stem } else { stem.strip_prefix('-')? };
    Some((profile.to_string(), rank))
}

/// Spring Boot's `./`, `./config/` and `./config/*/`, for a file in one of the first two.
fn locations(file: &Path) -> Result<Vec<PathBuf>, String> {
    let file = std::path::absolute(file).map_err(|error| error.to_string())?;
    let config = file.parent().filter(|directory| directory.ends_with("config"));
    let config = config.map_or(file.with_file_name("config"), Path::to_path_buf);
    let below = list_directory(&config)?;
    Ok([config.with_file_name(""), config].into_iter().chain(below).collect())
}

/// The paths in a directory; none for anything but a directory.
fn list_directory(directory: &Path) -> Result<BTreeSet<PathBuf>, String> {
    match std::fs::read_dir(directory) {
        Ok(entries) => Ok(entries.flatten().map(|entry| entry.path()).collect()),
        Err(_) if !directory.is_dir() => Ok(BTreeSet::new()),
        Err(error) => Err(format!("cannot list {}: {error}", directory.display())),
    }
}

fn merged<'a>(documents: impl Iterator<Item = &'a Document>) -> Document {
    let mut all = Document::default();
    documents.flat_map(|document| &document.0).for_each(|(key, value)| all.set(key, value.clone()));
    all
}

fn is_conditional(document: &Document) -> bool {
    document.has("spring.config.activate")
}

/// The included profiles and then the selected ones, or the default profiles if there are none.
/// Each is followed by the members of its group.
fn active_profiles(selected: Vec<String>, base: &Document) -> Result<Vec<String>, String> {
    let candidates = [
        [base.list("spring.profiles.include")?, selected].concat(),
        base.list("spring.profiles.default")?,
        vec!["default".into()],
    ];
    // A stack, with the next profile at its end.
    let mut pending = candidates.into_iter().find(|list| !list.is_empty()).unwrap_or_default();
    pending.reverse();
    let mut active = Vec::new();
    while let Some(name) = pending.pop() {
        if !active.contains(&name) {
            pending.extend(base.list(&format!("spring.profiles.group.{name}"))?.into_iter().rev());
            active.push(name);
        }
    }
    Ok(active)
}

fn applies(document: &Document, active: &[String]) -> Result<bool, String> {
    let unsupported =
        |what| Err(format!("highwater does not evaluate {what}; merge the documents by hand"));
    let expressions = document.list(ON_PROFILE)?;
    if expressions.iter().any(|expression| expression.contains('(')) {
        return unsupported("parentheses in on-profile");
    }
    let is_true = |term: &str| {
        let name = term.trim_matches(['!', ' ']);
        let is_active = active.iter().any(|profile| profile == name);
        if term.contains('!') { !is_active } else { is_active }
    };
    let mut alternatives = expressions.iter().flat_map(|expression| expression.split('|'));
    if !expressions.is_empty() && !alternatives.any(|all| all.split('&').all(is_true)) {
        return Ok(false);
    }
    if document.has(ON_PLATFORM) { unsupported(ON_PLATFORM) } else { Ok(true) }
}
