//! Evidence of a fault: what a probe measured, or what the nemesis decided, as a kind with named
//! values.
//!
//! Guarantees: the text contains the same values as the fields. Kinds and field names are part of
//! the file format and listed in `docs/reference/evidence.md`.

use serde::de::Error;
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::fmt;

pub use serde_json::{Map, Value};

/// One entry of a fault's evidence, created by [`evidence!`](crate::evidence!).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EvidenceItem {
    /// The node, client, topic or log that it is about; `None`: the fault as a whole.
    pub node: Option<String>,
    /// `process_dead`, `responses_lost`, …
    pub kind: Cow<'static, str>,
    pub fields: Map<String, Value>,
    /// The same as a sentence.
    pub text: String,
}

/// Creates an [`EvidenceItem`] from a kind, a text and named values. Each value becomes a field,
/// and the text refers to it by name.
///
/// ```
/// let item = model::evidence!(
///     "responses_lost",
///     "{count} responses of {api} lost",
///     count = 12,
///     api = "produce"
/// );
/// assert_eq!(item.text, "12 responses of produce lost");
/// assert_eq!(item.fields["count"], 12);
/// ```
#[macro_export]
macro_rules! evidence {
    ($kind:literal, $text:literal $(, $name:ident = $value:expr)* $(,)?) => {{
        // Evaluated together, so that no value expression can refer to another field by accident.
        let ($($name,)*) = ($($value,)*);
        let text = ::std::format!($text);
        let fields =
            ::std::vec![$((::std::stringify!($name), $crate::evidence::Value::from($name))),*];
        $crate::evidence::EvidenceItem::new($kind, text, fields)
    }};
}

impl EvidenceItem {
    /// Evidence about the fault as a whole. Prefer the macro, which keeps text and fields the same.
    pub fn new(
        kind: &'static str,
        text: String,
        fields: Vec<(&'static str, Value)>,
    ) -> EvidenceItem {
        let fields = fields.into_iter().map(|(name, value)| (name.to_string(), value)).collect();
        EvidenceItem { node: None, kind: kind.into(), fields, text }
    }

    /// The same evidence, about one node, client, topic or log.
    pub fn on(self, node: &str) -> EvidenceItem {
        EvidenceItem { node: Some(node.to_string()), ..self }
    }
}

impl fmt::Display for EvidenceItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.node {
            Some(node) => write!(f, "{node}: {}", self.text),
            None => f.write_str(&self.text),
        }
    }
}

/// The texts of several items, joined.
pub fn texts(items: &[EvidenceItem]) -> String {
    items.iter().map(|item| item.text.as_str()).collect::<Vec<_>>().join("; ")
}

impl schemars::JsonSchema for EvidenceItem {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "EvidenceItem".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "description": "A measurement. Further fields depend on its kind.",
            "type": "object",
            "properties": {
                "node": { "type": "string" },
                "kind": { "type": "string" },
                "text": { "type": "string" },
            },
            "required": ["kind", "text"],
        })
    }
}

// Written by hand: `#[serde(flatten)]` would buffer every entry, and takes longer to compile.
impl Serialize for EvidenceItem {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        if let Some(node) = &self.node {
            map.serialize_entry("node", node)?;
        }
        map.serialize_entry("kind", &self.kind)?;
        for (name, value) in &self.fields {
            map.serialize_entry(name, value)?;
        }
        map.serialize_entry("text", &self.text)?;
        map.end()
    }
}

impl<'de> Deserialize<'de> for EvidenceItem {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<EvidenceItem, D::Error> {
        let mut fields = Map::deserialize(deserializer)?;
        let mut take = |name: &'static str| match fields.remove(name) {
            Some(Value::String(text)) => Ok(text),
            _ => Err(D::Error::missing_field(name)),
        };
        let node = take("node").ok();
        let kind = take("kind")?.into();
        let text = take("text")?;
        Ok(EvidenceItem { node, kind, fields, text })
    }
}

/// A number that has a noun in the text (`1 response`, `12 responses`) and none in the field.
#[derive(Clone, Copy, Debug)]
pub struct Count(pub u64, pub &'static str);

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Count(count, noun) = self;
        write!(f, "{count} {noun}{}", if *count == 1 { "" } else { "s" })
    }
}

impl From<Count> for Value {
    fn from(count: Count) -> Value {
        count.0.into()
    }
}

/// Values that are separated by commas in the text (`1, 2, 3`, or `none`) and an array in the
/// field.
#[derive(Clone, Debug)]
pub struct List<T>(pub Vec<T>);

impl<T: fmt::Display> fmt::Display for List<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("none");
        }
        let values: Vec<String> = self.0.iter().map(T::to_string).collect();
        f.write_str(&values.join(", "))
    }
}

impl<T: Into<Value>> From<List<T>> for Value {
    fn from(list: List<T>) -> Value {
        list.0.into()
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod vocabulary;
