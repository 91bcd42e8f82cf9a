//! The user's properties: those of an `mm2.properties`, and `[mirror.properties]`.
//!
//! Guarantees: a property that MirrorMaker is known to ignore is named, and in a plan refused. What
//! belongs to the run, or to a third cluster, is left out. Messages name keys, and no secrets.

use super::keys::{self, EXACTLY_ONCE, ISOLATION, SYNC_GROUPS, Scope, Use};
use super::names::sources;
use super::properties::Properties;
use crate::properties_file::{self, Providers};
use anyhow::{Result, bail};
use console::Refused;
use plan::{Mirror, MirrorMaker, Naming, Site};
use std::collections::{BTreeMap, BTreeSet};

pub const PACKAGE: &str = "org.apache.kafka.connect.mirror";

#[derive(Default)]
pub struct Given {
    pub properties: Properties,
    /// The file's properties of TLS and SASL.
    pub security: Properties,
    /// The names in the file whose values may be secrets of a plug-in.
    pub private: BTreeSet<String>,
    pub warnings: Vec<String>,
}

impl Given {
    pub fn read(mirror: &Mirror, maker: &MirrorMaker) -> Result<Given> {
        let (mut given, mut problems) = (Given::default(), Vec::new());
        if let Some(path) = &maker.config {
            problems = given.add_file(&File::read(path)?, mirror);
        }
        let planned = maker
            .properties
            .iter()
            .map(|(key, value)| (Scope::split_key(key, &mirror.aliases), (key, value)));
        // A key without a prefix replaces that name in every scope. The map puts such keys first,
        // so that they replace only keys of the file.
        for ((scope, name), (key, value)) in BTreeMap::from_iter(planned) {
            let place = format!("[mirror.properties]: `{key}`");
            if keys::OF_THE_RUN.contains(name) || keys::SECURITY.contains(name) {
                problems.push(format!("{place} is set by highwater; use the keys of [mirror]"));
                continue;
            }
            if scope == Scope::All {
                given.properties.0.retain(|(_, known), _| known != name);
            }
            problems.extend(given.add(&place, (scope, name), value, &mirror.aliases).err());
        }
        if !problems.is_empty() {
            bail!(Refused::usage(problems.join("\n")));
        }
        Ok(given)
    }

    /// Adds the properties of an `mm2.properties`. Returns the problems for which it is refused.
    fn add_file(&mut self, file: &File, mirror: &Mirror) -> Vec<String> {
        let path = &file.path;
        let aliases = &mirror.aliases;
        let mut problems = Vec::new();
        let clusters = file.clusters();
        if let Some(alias) = aliases.iter().find(|alias| !clusters.contains(&alias.as_str())) {
            return vec![format!("{path} has no cluster `{alias}`; correct `aliases` in [mirror]")];
        }
        for (key, (line, value)) in &file.entries {
            let (scope, name) = Scope::split_key(key, aliases);
            let has_prefix = |alias: &&str| {
                name.strip_prefix(alias)
                    .is_some_and(|rest| rest.starts_with('.') || rest.starts_with("->"))
            };
            let is_of_third_cluster = scope == Scope::All && clusters.iter().any(has_prefix);
            let is_replaced =
                keys::OF_THE_RUN.contains(name) || name.starts_with("config.providers");
            if is_of_third_cluster || is_replaced {
                continue;
            }
            let place = format!("{path}, line {line}: `{key}`");
            match value {
                Ok(value) if keys::SECURITY.contains(name) => self.security.set(scope, name, value),
                // The workers log in as highwater does, if they can.
                Err(why) if keys::SECURITY.contains(name) => {
                    self.warnings.push(format!("{place} is left out: {why}"))
                }
                Err(why) => problems.push(format!("{place}: {why}")),
                Ok(value) => match why_left_out((scope, name), value, aliases) {
                    // A key without a value is not named: after a missing backslash, the rest of a
                    // password is parsed as a key.
                    Some(why) if value.is_empty() => {
                        self.warnings.push(format!("{path}, line {line} {why}"))
                    }
                    Some(why) => self.warnings.push(format!("{place} {why}")),
                    None => {
                        if !keys::is_public(name) {
                            self.private.insert(name.into());
                        }
                        problems.extend(self.add(&place, (scope, name), value, aliases).err());
                    }
                },
            }
        }
        problems.extend(self.check_flows(file, mirror).err());
        // The plan has taken these over by `overrides`, and may have changed them since.
        self.properties.0.retain(|(_, name), _| {
            ![EXACTLY_ONCE, ISOLATION, SYNC_GROUPS].iter().any(|end| name.ends_with(end))
        });
        problems
    }

    /// Warns about flows that the file lacks. Fails if its flows copy records in a loop.
    fn check_flows(&mut self, file: &File, mirror: &Mirror) -> Result<(), String> {
        let path = &file.path;
        let [a, b] = &mirror.aliases;
        if file.is_exactly_once(a) && !file.is_exactly_once(b) && !file.has_flow(b, a) {
            self.warnings.push(format!(
                "{path}: `{a}.{EXACTLY_ONCE}` has no effect, because nothing is copied to {a}; \
                 write `{b}.{EXACTLY_ONCE}`"
            ));
        }
        if sources(mirror).contains(&Site::B) && !file.has_flow(b, a) {
            self.warnings.push(format!("{path} has no flow {b}->{a}; the run has added one"));
        }
        if mirror.naming == Naming::Identity && file.has_flow(b, a) && self.has_equal_filters() {
            return Err(format!(
                "{path} copies the same topics in both directions under the same names, so each \
                 record loops without end; give each flow its own `topics`"
            ));
        }
        Ok(())
    }

    fn has_equal_filters(&self) -> bool {
        ["topics", "topics.exclude", "topics.blacklist"].iter().all(|name| {
            self.properties.flow_value(Site::A, name) == self.properties.flow_value(Site::B, name)
        })
    }

    /// Adds one property, unless it names a plug-in or is in a scope in which MirrorMaker ignores
    /// it. `place`: where the user has written it, for messages.
    fn add(
        &mut self,
        place: &str,
        (scope, name): (Scope, &str),
        value: &str,
        aliases: &[String; 2],
    ) -> Result<(), String> {
        if keys::PLUGINS.contains(name) {
            return match value.is_empty() || value.starts_with(&format!("{PACKAGE}.Default")) {
                true => Ok(()),
                false => Err(format!(
                    "{place} could change records, or topics that are not the run's; remove it, \
                     or test the running mirror with --own-mirror"
                )),
            };
        }
        match keys::use_of(scope, name) {
            Use::Read => {}
            Use::Ignored(proper) => {
                return Err(format!("{place} {}", ignored_message(proper, name, aliases)));
            }
            Use::Unknown(meant) => {
                let help = suggestion(meant);
                let warning = format!("{place} is unknown, and MirrorMaker may ignore it{help}");
                self.warnings.push(warning);
            }
        }
        self.properties.set(scope, name, value);
        Ok(())
    }
}

/// Why the workers do not get a line of the file, as the end of a sentence about it.
fn why_left_out(
    (scope, name): (Scope, &str),
    value: &str,
    aliases: &[String; 2],
) -> Option<String> {
    let skips_records = name.ends_with("consumer.auto.offset.reset") && value != "earliest";
    match keys::use_of(scope, name) {
        _ if keys::PLUGINS.contains(name) => None,
        Use::Ignored(proper) => Some(ignored_message(proper, name, aliases)),
        Use::Unknown(meant) => Some(format!("is unknown, and left out{}", suggestion(meant))),
        Use::Read => skips_records.then(|| {
            "is left out, because the run checks every record; your mirror does not copy what a \
             topic or partition had before the mirror found it"
                .into()
        }),
    }
}

fn ignored_message(proper: Scope, name: &str, aliases: &[String; 2]) -> String {
    let prefix = proper.prefix(aliases);
    format!("is silently ignored by MirrorMaker; write `{prefix}{name}`, or remove it")
}

fn suggestion(meant: Option<&str>) -> String {
    meant.map(|meant| format!("; did you mean `{meant}`?")).unwrap_or_default()
}

/// The keys of a plan that follow from an `mm2.properties`. A and B are the ends of its first
/// enabled flow, in the order of `clusters`.
///
/// # Errors
/// The file cannot be read, enables no flow, or has settings that a run cannot check.
pub fn overrides(path: &str) -> Result<Vec<plan::Override>> {
    let file = File::read(path)?;
    file.require_plain_flags()?;
    let clusters = file.clusters();
    let mut pairs = clusters.iter().flat_map(|a| clusters.iter().map(move |b| (*a, *b)));
    let Some((a, b)) = pairs.find(|(a, b)| a != b && file.has_flow(a, b)) else {
        bail!(Refused::usage(format!(
            "{path} enables no flow; it needs lines such as `clusters = A, B` and \
             `A->B.enabled = true`"
        )));
    };
    let mut values = settings_of_flow(&file, a, b)?;
    let mut mode = "active-passive";
    if file.has_flow(b, a) {
        mode = "active-active";
        let back = settings_of_flow(&file, b, a)?;
        let difference = values.iter().zip(&back).find(|(forth, back)| forth != back);
        if let Some(((key, forth), (_, back))) = difference {
            bail!(Refused::usage(format!(
                "{path}: `{key}` is {forth} for {a}->{b} and {back} for {b}->{a}, but a run checks \
                 the same promises for both; make them equal, or enable one flow for each run"
            )));
        }
    }
    values.extend([("aliases", format!("{:?}", [a, b])), ("mode", format!("{mode:?}"))]);
    let overrides = values
        .iter()
        .map(|(key, text)| plan::Override::parse(&format!("mirror.{key}"), text).by_option(path));
    Ok(overrides.collect())
}

/// The settings of the flow from `a` to `b`, as keys of `[mirror]` with their values in TOML.
fn settings_of_flow(file: &File, a: &str, b: &str) -> Result<Vec<(&'static str, String)>> {
    let path = &file.path;
    let flow = Scope::Flow(Site::A).prefix(&[a.into(), b.into()]);
    let flow_value = |name: &str| file.get(&format!("{flow}{name}")).or(file.get(name));
    let policy = flow_value("replication.policy.class");
    let naming = match policy.map(|class| class.strip_prefix(PACKAGE)) {
        None | Some(Some(".DefaultReplicationPolicy")) => "default",
        Some(Some(".IdentityReplicationPolicy")) => "identity",
        Some(_) => bail!(Refused::usage(format!(
            "{path}: highwater cannot tell the names of copies with this \
             `replication.policy.class`; use DefaultReplicationPolicy or IdentityReplicationPolicy"
        ))),
    };
    let separator = flow_value("replication.policy.separator").unwrap_or(".");
    if separator.is_empty() {
        bail!(Refused::usage(format!(
            "{path}: highwater cannot tell a copy from its source with an empty \
             `replication.policy.separator`; to keep the names, remove it and use \
             IdentityReplicationPolicy"
        )));
    }
    let prefixes = [format!("{flow}source."), format!("{a}."), flow.clone()];
    let isolation = prefixes.iter().find_map(|prefix| file.get(&format!("{prefix}{ISOLATION}")));
    Ok(vec![
        ("naming", format!("{naming:?}")),
        ("separator", format!("{separator:?}")),
        ("exactly_once", file.is_exactly_once(b).to_string()),
        ("sync_groups", is_true(flow_value(SYNC_GROUPS)).to_string()),
        ("read_committed", (isolation == Some("read_committed")).to_string()),
    ])
}

fn is_true(value: Option<&str>) -> bool {
    value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

struct File {
    path: String,
    /// The line and the value of each key. An error: a reference in it cannot be resolved.
    entries: BTreeMap<String, (usize, Result<String, String>)>,
}

impl File {
    fn read(path: &str) -> Result<File, Refused> {
        let text = properties_file::read(path)
            .map_err(|error| Refused::usage(format!("cannot read {path}: {error}")))?;
        let providers = Providers::parse(&text);
        let entries = properties_file::pairs(&text)
            .map(|(line, key, value)| (key, (line, providers.resolve(&value))));
        Ok(File { path: path.to_string(), entries: entries.collect() })
    }

    /// Refuses a flag with text after `true`, such as `true # why`. It would count as false here,
    /// and MirrorMaker's connectors fail on it.
    fn require_plain_flags(&self) -> Result<(), Refused> {
        for (key, (line, _)) in self.entries.iter().filter(|(key, _)| key.ends_with("enabled")) {
            let value = self.get(key);
            let begins_with_true = is_true(value.and_then(|text| text.get(.."true".len())));
            if begins_with_true && !is_true(value) {
                return Err(Refused::usage(format!(
                    "{}, line {line}: the text after `true` is part of the value of `{key}`; move \
                     a comment to a line of its own",
                    self.path
                )));
            }
        }
        Ok(())
    }

    fn get(&self, key: &str) -> Option<&str> {
        let (_, value) = self.entries.get(key)?;
        value.as_deref().ok()
    }

    fn clusters(&self) -> Vec<&str> {
        self.get("clusters").iter().flat_map(|list| list.split(',')).map(str::trim).collect()
    }

    fn has_flow(&self, source: &str, target: &str) -> bool {
        is_true(self.get(&format!("{source}->{target}.enabled")).or(self.get("enabled")))
    }

    fn is_exactly_once(&self, target: &str) -> bool {
        self.get(&format!("{target}.{EXACTLY_ONCE}"))
            .is_some_and(|value| value.eq_ignore_ascii_case("enabled"))
    }
}
