//! Recognises the format of an application's file, and finds the properties of one client in it.
//!
//! A framework may rename properties and change their defaults. So a file of a framework other than
//! Spring Boot is refused, in favour of the block that Kafka's Java client logs at its start.

use super::client::{Client, Property, Source};
use super::{names, spring};
use crate::properties_file::{self, Providers};
use std::path::Path;

/// Reads a client's properties. `argument`: a path, after which `#a,b` selects profiles of Spring
/// Boot.
pub(super) fn read(argument: &str, client: Client) -> Result<Source, String> {
    let split = argument.rsplit_once('#').filter(|_| !Path::new(argument).exists());
    let (path, profiles) = split.map_or((argument, None), |(path, list)| (path, Some(list)));
    let text = properties_file::read(path).map_err(|error| format!("{error}; check the path"))?;
    let has_spring = properties_file::pairs(&text).any(|(_, name, _)| name.starts_with("spring."));
    let is_spring = spring::is_yaml(path.as_ref()) || profiles.is_some() || has_spring;
    match is_spring && !is_log(&text) {
        true => spring::read(path.as_ref(), profiles, client),
        false => parse(&text, client),
    }
}

pub(super) fn parse(text: &str, client: Client) -> Result<Source, String> {
    if is_log(text) { parse_log(text, client) } else { parse_properties(text, client) }
}

fn is_log(text: &str) -> bool {
    text.lines().any(|line| line.contains("Config values:") && !line.starts_with('#'))
}

fn parse_properties(text: &str, client: Client) -> Result<Source, String> {
    let (providers, mut source) = (Providers::parse(text), Source::default());
    for (line, name, value) in properties_file::pairs(text) {
        let place = format!("line {line}");
        if name.starts_with('[') {
            return Err(format!(
                "{place}: only the application's code knows which sections it reads; copy their \
                 properties into a file without sections"
            ));
        }
        names::require_no_framework(&name, client).map_err(|why| format!("{place}: {why}"))?;
        if client == Client::Producer && names::is_only_of_scala(&name) {
            return Err(format!(
                "{place}: `{name}` belongs to Kafka's former Scala producer, whose default is \
                 acks=0; remove the line if the application uses the Java client or librdkafka"
            ));
        }
        // If a variant of a known name were ignored, the default of that property would be assumed
        // in place of the application's value.
        if let Some(meant) =
            names::prefixed(&name).or(names::decisive_in(names::without_alias(&name), &value))
        {
            return Err(format!(
                "{place}: no client knows this name; write `{meant}` if your code sets that, or {}",
                client.advice()
            ));
        }
        let value = match names::is_used(&name) {
            true => providers.resolve(&value).map_err(|why| format!("{place}: {why}"))?,
            false => value,
        };
        source.properties.push(Property { place, name, value });
    }
    Ok(source)
}

/// Finds the client's block in a log. `AbstractConfig.logAll` writes every property on a line, in
/// alphabetical order, so a complete block includes the serializer or deserializer of values.
fn parse_log(text: &str, client: Client) -> Result<Source, String> {
    // A log in JSON has the block in one string.
    let (text, title) = (text.replace("\\n", "\n").replace("\\t", "\t"), client.title());
    let last = if client == Client::Producer { "value.serializer" } else { "value.deserializer" };
    let mut blocks = Vec::new();
    for rest in text.split(title).skip(1) {
        let mut block = Vec::from_iter(rest.lines().skip(1).map_while(parse_logged));
        let has = |name: &str| block.iter().any(|property| property.name == name);
        if let Some(name) = client.decisive().chain([last]).find(|name| !has(name)) {
            return Err(format!("a block `{title}` lacks {name}; copy all of its lines"));
        }
        block.retain(|property| !["", "null"].contains(&property.value.as_str()));
        block.retain(|property| !names::is_without_effect(&property.name));
        // Clients that differ only in their ids count as the same.
        for id in block.iter_mut().filter(|property| property.name.ends_with(".id")) {
            id.value = "set".into();
        }
        blocks.push(block);
    }
    let properties = blocks.pop().ok_or(format!(
        "this log has no block `{title}`; the client logs it at the level INFO when it is created"
    ))?;
    for earlier in &blocks {
        let removed = earlier.iter().find(|property| !properties.contains(property));
        let added = properties.iter().find(|property| !earlier.contains(property));
        if let Some(Property { name, .. }) = removed.or(added) {
            return Err(format!(
                "its blocks `{title}` differ in {name}; copy the one to test into a file of its own"
            ));
        }
    }
    Ok(Source { properties, is_java: true, ..Source::default() })
}

/// Parses a line such as `app-1 | acks = -1`.
fn parse_logged(line: &str) -> Option<Property> {
    let (before, value) = line.split_once(" =")?;
    let name = before.split_whitespace().last()?.to_string();
    let value = value.trim().trim_matches(['[', ']']).replace("class ", "");
    Some(Property { place: "the log".into(), name, value })
}
