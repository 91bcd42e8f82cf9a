//! One file of an application's properties. The caller takes out the *decisive* ones, from which a
//! client's promises follow, and then has the rest translated to librdkafka's names.

use super::client::{Client, Property, Source};
use super::names::{self, Library, Table};
use super::source;
use plan::present::NativeProperty;
use std::collections::BTreeMap;
use std::fmt;

pub type JavaRelease = [u32; 3];

/// A file's properties other than the decisive ones, and the defaults of decisive ones it lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Translation {
    pub library: Library,
    pub assumed: Vec<Assumed>,
    /// The other names that the file uses for properties.
    pub aliases: BTreeMap<String, String>,
    /// The translated properties, by librdkafka's names.
    pub properties: BTreeMap<String, String>,
    pub unused: Vec<Unused>,
    /// What was assumed about a framework, and the keys that it ignores.
    pub remarks: Vec<String>,
    /// The release of the Java client that runs with this file.
    pub java: Option<JavaRelease>,
    /// What that client gets untranslated.
    pub native: Vec<NativeProperty>,
}

/// The default of a property that the file does not set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assumed {
    pub name: &'static str,
    pub value: String,
}

/// A property that highwater's clients do not get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unused {
    /// Its name; or its place, such as `line 7`, if the name may be part of a secret.
    pub name: String,
    /// False for addresses, ids, credentials, serializers and the like.
    pub may_matter: bool,
}

impl Translation {
    /// `name=value`, with the name that the file uses.
    pub fn line(&self, name: &str, value: &str) -> String {
        format!("{}={value}", self.aliases.get(name).map_or(name, String::as_str))
    }

    /// What follows a statement about this property: nothing, if the file sets it.
    pub fn caveat(&self, name: &str) -> String {
        match self.assumed.iter().any(|assumed| assumed.name == name) {
            true => format!(" (assumed: the file does not set {name})"),
            false => String::new(),
        }
    }
}

impl fmt::Display for Assumed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}

impl Library {
    /// Where the assumed values come from.
    pub fn defaults(self) -> &'static str {
        match self {
            Library::Java => "the defaults of the Java client since 3.2",
            Library::Librdkafka => "the defaults of librdkafka",
            Library::Unknown => "the weaker defaults of librdkafka and the Java client since 3.2",
        }
    }
}

pub(super) struct File {
    pub(super) library: Library,
    pub(super) java: Option<JavaRelease>,
    entries: BTreeMap<String, Property>,
    assumed: Vec<Assumed>,
    aliases: BTreeMap<String, String>,
    remarks: Vec<String>,
    /// It has a decisive property, or one that shows its library.
    is_recognized: bool,
}

/// Reads a client's properties from a file, and passes them to `parse`. The error begins with the
/// path.
pub(super) fn read<T>(
    path: &str,
    client: Client,
    java: Option<JavaRelease>,
    parse: fn(File) -> Result<T, String>,
) -> Result<T, String> {
    let file = source::read(path, client).and_then(|source| File::from_source(source, java));
    file.and_then(parse).map_err(|why| format!("{path}: {why}"))
}

impl File {
    pub(super) fn parse(text: &str, client: Client) -> Result<File, String> {
        File::from_source(source::parse(text, client)?, None)
    }

    fn from_source(source: Source, java: Option<JavaRelease>) -> Result<File, String> {
        let mut entries = BTreeMap::new();
        for Property { place, name, value } in source.properties {
            let key = if source.is_java { &name } else { names::without_alias(&name) }.to_string();
            // A client that knows only one of the two names ignores the other line.
            if let Some(Property { place: first, name: alias, value: other }) = entries.get(&key)
                && *alias != name
                && *other != value
            {
                return Err(format!(
                    "{first} and {place}: `{alias}` and `{name}` are one property with two \
                     values; remove one line"
                ));
            }
            entries.insert(key, Property { place, name, value });
        }
        let names: Vec<&str> = entries.values().map(|entry| entry.name.as_str()).collect();
        let by_names = if source.is_java { Library::Java } else { Library::from_names(&names) };
        let needs_librdkafka = names.iter().any(|name| names::is_only_of_librdkafka(name));
        let java = if needs_librdkafka { None } else { java };
        let library = if java.is_some() { Library::Java } else { by_names };
        let aliased = entries.iter().filter(|(key, entry)| **key != entry.name);
        Ok(File {
            aliases: aliased
                .map(|(key, entry)| (key.clone(), entry.name.clone()))
                .chain(source.aliases)
                .collect(),
            remarks: source.remarks,
            library,
            java,
            entries,
            assumed: Vec::new(),
            is_recognized: by_names != Library::Unknown,
        })
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.entries.contains_key(name)
    }

    pub(super) fn is_true(&self, name: &str) -> bool {
        self.entries.get(name).is_some_and(|entry| entry.value.eq_ignore_ascii_case("true"))
    }

    /// Removes a property. `parse` gets its value in lower case.
    pub(super) fn take<T>(
        &mut self,
        name: &str,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, String> {
        let Some(Property { place, name, value }) = self.entries.remove(name) else {
            return Ok(None);
        };
        self.is_recognized = true;
        let parsed = parse(&value.to_lowercase()).map(Some);
        parsed.ok_or_else(|| format!("{place}: invalid value of {name}; use {expected}"))
    }

    pub(super) fn take_flag(&mut self, name: &str) -> Result<Option<bool>, String> {
        self.take(name, "true or false", |value| value.parse().ok())
    }

    pub(super) fn take_number(&mut self, name: &str, least: u32) -> Result<Option<u32>, String> {
        self.take(name, &format!("{least} to {}", names::INT_MAX), |value| {
            value.parse().ok().filter(|number| (least..=names::INT_MAX).contains(number))
        })
    }

    /// Records a default, and returns it.
    pub(super) fn assume<T: ToString>(&mut self, name: &'static str, value: T) -> T {
        self.assumed.push(Assumed { name, value: value.to_string() });
        value
    }

    /// Translates the remaining properties. `table` has librdkafka's properties for this kind of
    /// client, and `client` is its name in the error.
    pub(super) fn translate(self, table: Table, client: &str) -> Result<Translation, String> {
        let File { library, java, entries, assumed, aliases, remarks, is_recognized } = self;
        let (mut properties, mut unused, mut native) = (BTreeMap::new(), Vec::new(), Vec::new());
        for (key, entry) in entries {
            let equivalents = library.equivalents(&key);
            let supported = names::OF_BOTH.iter().chain(table);
            let supported =
                Vec::from_iter(supported.filter(|(name, _)| equivalents.contains(name)));
            let translated: Option<Vec<_>> = supported
                .iter()
                .map(|(name, values)| Some((name.to_string(), values.translate(&entry.value)?)))
                .collect();
            let is_native =
                java.is_some() && (!supported.is_empty() || names::is_tuning_of_java(&key));
            match translated {
                Some(pairs) if !pairs.is_empty() => properties.extend(pairs),
                _ if is_native => {}
                _ => unused.push(entry.unused()),
            }
            if is_native {
                let names = supported.iter().map(|(name, _)| *name);
                let translated =
                    names.map(|name| (name.into(), properties.get(name).cloned())).collect();
                native.push(NativeProperty { name: entry.name, value: entry.value, translated });
            }
        }
        let is_known = is_recognized || !properties.is_empty() || !native.is_empty();
        if !is_known && unused.iter().all(|unused| unused.may_matter) {
            return Err(format!(
                "it has no property of a {client}; use lines of NAME=VALUE with the names of the \
                 Java client or of librdkafka"
            ));
        }
        Ok(Translation { library, assumed, aliases, properties, unused, remarks, java, native })
    }
}

impl Property {
    fn unused(&self) -> Unused {
        let may_matter = !names::is_without_effect(&self.name);
        // After a missing backslash, the rest of a key or a password is parsed as a name. So the
        // name is shown only if the line looks like a property.
        let is_plain = self.name.chars().all(|c| c.is_ascii_lowercase() || ".-_4".contains(c));
        let is_dotted_or_known =
            self.name.contains('.') || names::SINGLE_WORDS.contains(&self.name.as_str());
        let has_value = !self.value.trim_matches('=').is_empty();
        let is_name = is_plain && is_dotted_or_known && (has_value || !may_matter);
        Unused { name: if is_name { self.name.clone() } else { self.place.clone() }, may_matter }
    }
}
