//! The properties that Spring Boot gives a producer or a listener's consumer.
//!
//! Sources: `KafkaProperties` of Spring Boot 3, and `KafkaMessageListenerContainer`. The
//! application's code, environment and command line can change each of them.

mod documents;
mod profiles;
#[cfg(test)]
mod tests;

pub(super) use documents::is_yaml;

use super::client::{Client, Property, Source};
use super::names;
use documents::{Document, after, canonical};
use profiles::Merged;
use std::collections::BTreeMap;
use std::path::Path;

/// Turns Spring's value into Kafka's. `None`: it is invalid.
type Conversion = fn(&str) -> Option<String>;

/// Spring's own keys below `spring.kafka.producer` and `spring.kafka.consumer`, each with Kafka's
/// name for it.
const KEYS: [(Client, &str, &str, Conversion); 15] = [
    (Client::Producer, "acks", "acks", text),
    (Client::Producer, "batch-size", "batch.size", bytes),
    (Client::Producer, "buffer-memory", "buffer.memory", bytes),
    (Client::Producer, "compression-type", "compression.type", text),
    (Client::Producer, "retries", "retries", text),
    (Client::Producer, "transaction-id-prefix", "transactional.id", text),
    (Client::Consumer, "auto-commit-interval", "auto.commit.interval.ms", milliseconds),
    (Client::Consumer, "auto-offset-reset", "auto.offset.reset", text),
    (Client::Consumer, "enable-auto-commit", "enable.auto.commit", flag),
    (Client::Consumer, "fetch-max-wait", "fetch.max.wait.ms", milliseconds),
    (Client::Consumer, "fetch-min-size", "fetch.min.bytes", bytes),
    (Client::Consumer, "heartbeat-interval", "heartbeat.interval.ms", milliseconds),
    (Client::Consumer, "isolation-level", "isolation.level", isolation),
    (Client::Consumer, "max-poll-interval", "max.poll.interval.ms", milliseconds),
    (Client::Consumer, "max-poll-records", "max.poll.records", text),
];

const WITHOUT_EFFECT: &str = "bootstrap-servers client-id group-id security ssl key-serializer \
    value-serializer key-deserializer value-deserializer";
/// What else Spring Boot reads below `spring.kafka`.
const SECTIONS: &str = "admin consumer jaas listener producer retry streams template";

pub(super) fn read(path: &Path, profiles: Option<&str>, client: Client) -> Result<Source, String> {
    let with_advice = |why| format!("{why}; or {}", client.advice());
    let Merged { settings, active, alternatives, advice } =
        profiles::merge(path, profiles).map_err(with_advice)?;
    let used = used_values(&settings, client);
    if alternatives.iter().any(|other| used_values(other, client) != used) {
        let why = format!("its settings depend on the profile, and none is selected; {advice}");
        return Err(with_advice(why));
    }
    let mut source = client_properties(&settings, client)?;
    source.remarks.extend(unapplied_sections(&settings, client));
    let assumption = format!(
        "Spring Boot is assumed to use the profile {}, and no override from code or environment",
        active.join(",")
    );
    source.remarks.insert(0, assumption);
    Ok(source)
}

/// Names the keys for Spring's own code around this client, and those for Kafka Streams.
fn unapplied_sections(settings: &Document, client: Client) -> Option<String> {
    let sections: &[&str] = match client {
        Client::Producer => &["template", "streams"],
        Client::Consumer => &["listener", "retry", "streams"],
    };
    let is_unapplied = |key: &&str| {
        sections.iter().any(|section| after(key, &format!("spring.kafka.{section}")).is_some())
    };
    // Without a value, a key may contain a secret: `token:secret` lacks the space of YAML.
    let with_value = settings.0.iter().filter(|(_, value)| !value.is_empty());
    let keys = Vec::from_iter(with_value.map(|(key, _)| key.as_str()).filter(is_unapplied));
    (!keys.is_empty()).then(|| format!("highwater does not apply {}", keys.join(", ")))
}

/// What highwater takes from these settings. `None`: it refuses them.
fn used_values(settings: &Document, client: Client) -> Option<BTreeMap<String, String>> {
    let properties = client_properties(settings, client).ok()?.properties.into_iter();
    let values = properties.map(|Property { name, value, .. }| (name, value));
    Some(values.filter(|(name, _)| names::is_used(name) || name == "transactional.id").collect())
}

fn client_properties(settings: &Document, client: Client) -> Result<Source, String> {
    require_autoconfiguration(settings, client)?;
    settings.require_one_spelling()?;
    let mut source = Source { is_java: true, ..Source::default() };
    let own = format!("spring.kafka.{}", client.as_str());
    let map = format!("{own}.properties");
    source.aliases.extend(client.decisive().map(|name| (name.into(), format!("{map}.{name}"))));

    // From the lowest precedence to the highest.
    let mut reader = Reader { settings, source, ignored: Vec::new() };
    if client == Client::Consumer {
        reader.add_default("enable.auto.commit", "false");
    }
    reader.add_map("spring.kafka.properties")?;
    if client == Client::Consumer {
        reader.add_default("isolation.level", "read_uncommitted");
    }
    reader.add_keys(&own, client)?;
    reader.add_map(&map)?;

    let Reader { mut source, ignored, .. } = reader;
    if !ignored.is_empty() {
        source.remarks.push(format!("these keys do not reach the client: {}", ignored.join(", ")));
    }
    Ok(source)
}

/// Refuses settings from which Spring Boot's own rules do not determine the client's properties.
fn require_autoconfiguration(settings: &Document, client: Client) -> Result<(), String> {
    if settings.has("spring.config.import") {
        return Err(format!(
            "highwater does not evaluate spring.config.import; merge the files by hand, or {}",
            client.advice()
        ));
    }
    let is_spring = |key: &str| after(key, "spring.kafka").is_some();
    for (key, value) in settings.0.iter().filter(|(key, _)| !is_spring(key)) {
        names::require_no_framework(key, client)?;
        let is_decisive = names::decisive_in(key, "")
            .is_some_and(|found| client.decisive().any(|name| name == found));
        let is_referenced =
            settings.0.iter().any(|(_, value)| value.contains(&format!("${{{key}")));
        let is_camel_route = value.starts_with("kafka:") && value.contains('?');
        let is_read_by_code = is_decisive && canonical(key).contains("kafka") && !is_referenced;
        if is_camel_route || is_read_by_code {
            return Err(format!("only the application's code reads {key}; {}", client.advice()));
        }
    }
    let own = format!("spring.kafka.{}", client.as_str());
    if settings.has("spring.kafka.streams") && !settings.has(&own) {
        return Err(format!(
            "it configures Kafka Streams, which has defaults of its own, and has no key below \
             {own}; {}",
            client.advice()
        ));
    }
    match settings.has("spring.kafka") {
        true => Ok(()),
        false => Err(format!("it has no active key below spring.kafka; {}", client.advice())),
    }
}

/// Collects a client's properties from Spring's settings.
struct Reader<'a> {
    settings: &'a Document,
    source: Source,
    /// The keys that do not reach the client.
    ignored: Vec<String>,
}

impl Reader<'_> {
    /// Adds a default of Spring's consumer, which replaces what was added for that name before.
    fn add_default(&mut self, name: &str, value: &str) {
        let replaced = self.source.properties.extract_if(.., |property| property.name == name);
        self.ignored.extend(replaced.map(|property| property.place));
        let key = format!("spring.kafka.consumer.{}", name.replace('.', "-"));
        self.source.aliases.insert(name.into(), key.clone());
        self.source.properties.push(Property {
            place: key,
            name: name.into(),
            value: value.into(),
        });
    }

    /// Adds the map of properties below `prefix`. Its keys reach the client as they are spelled.
    fn add_map(&mut self, prefix: &str) -> Result<(), String> {
        for (key, value) in &self.settings.0 {
            let Some(name) = after(key, prefix) else { continue };
            if names::decisive_in(name, "").is_some() || names::is_only_of_librdkafka(name) {
                self.ignored.push(key.clone());
            } else {
                self.add(key, name, value, text)?;
            }
        }
        Ok(())
    }

    /// Adds Spring's own [`KEYS`] below `prefix`, and notes the unknown keys there and directly
    /// below `spring.kafka`.
    fn add_keys(&mut self, prefix: &str, client: Client) -> Result<(), String> {
        let is_among = |rest, list: &str| {
            list.split(' ').chain(["properties"]).any(|known| after(rest, known).is_some())
        };
        for (key, value) in &self.settings.0 {
            let common = after(key, "spring.kafka").filter(|rest| !is_among(*rest, SECTIONS));
            let own = after(key, prefix);
            let Some(rest) = own.or(common) else { continue };
            let is_this_key = |owner: Client, known| {
                owner == client && own.map(canonical) == Some(canonical(known))
            };
            match KEYS.iter().find(|(owner, known, ..)| is_this_key(*owner, known)) {
                // Spring Boot binds an empty value as none.
                Some(_) if self.resolves_to_empty(value) => {}
                Some((_, _, name, convert)) => self.add(key, name, value, *convert)?,
                None if is_among(rest, WITHOUT_EFFECT) || value.is_empty() => {}
                // Such a key would be pointless unless the application reads it with `@Value`.
                None if names::decisive_in(key, "").is_some() => {
                    return Err(format!(
                        "Spring Boot ignores {key}, but the application's code may read it; put \
                         Kafka's name below {prefix}.properties, or {}",
                        client.advice()
                    ));
                }
                None => self.ignored.push(key.clone()),
            }
        }
        Ok(())
    }

    /// Whether the value is empty once its placeholders are replaced. If so, records what was
    /// assumed about them.
    fn resolves_to_empty(&mut self, value: &str) -> bool {
        let mut remarks = Vec::new();
        let is_empty = self.settings.resolve(value, &mut remarks).is_ok_and(|text| text.is_empty());
        if is_empty {
            self.source.remarks.extend(remarks);
        }
        is_empty
    }

    fn add(
        &mut self,
        key: &str,
        name: &str,
        value: &str,
        convert: Conversion,
    ) -> Result<(), String> {
        let mut value = value.to_string();
        if names::is_used(name) {
            let resolved = self.settings.resolve(&value, &mut self.source.remarks);
            let resolved = resolved.map_err(|why| format!("{key}: {why}"))?;
            value = convert(resolved.trim())
                .ok_or(format!("{key}: unknown unit or value; correct it"))?;
            self.source.aliases.insert(name.into(), key.into());
        }
        self.source.properties.push(Property { place: key.into(), name: name.into(), value });
        Ok(())
    }
}

fn text(value: &str) -> Option<String> {
    Some(value.into())
}

fn flag(value: &str) -> Option<String> {
    match value.to_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => text("true"),
        "false" | "no" | "off" | "0" => text("false"),
        _ => None,
    }
}

fn isolation(value: &str) -> Option<String> {
    Some(format!("read_{}", canonical(value).strip_prefix("read")?))
}

fn bytes(value: &str) -> Option<String> {
    scaled(value, &[("", 1), ("B", 1), ("KB", 1 << 10), ("MB", 1 << 20), ("GB", 1 << 30)])
}

fn milliseconds(value: &str) -> Option<String> {
    let units = [("", 1), ("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000)];
    scaled(value.to_lowercase().trim_start_matches("pt"), &units)
}

/// Multiplies a number such as `16KB` by the factor of its unit.
fn scaled(value: &str, units: &[(&str, u64)]) -> Option<String> {
    let in_unit = |(unit, factor): &(&str, u64)| {
        factor.checked_mul(value.strip_suffix(unit)?.trim().parse().ok()?)
    };
    units.iter().find_map(in_unit).map(|number| number.to_string())
}
