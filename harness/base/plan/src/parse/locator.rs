//! Finds the place in a plan's text, or the command line option, that a problem refers to.

use crate::problem::{Location, Problem};
use std::ops::Range;
use toml::de::{DeTable, DeValue};

/// Finds the location of a value by its path, such as `fault.0.every`.
pub(crate) struct Locator<'a> {
    pub file: &'a str,
    pub text: &'a str,
    pub root: DeTable<'a>,
    /// Paths that the command line set, with the option that did it.
    pub set: Vec<(String, String)>,
}

impl Locator<'_> {
    /// A problem with the value at a path. If the file does not contain it, the location is that of
    /// the nearest enclosing table.
    pub fn problem(&self, path: &str, message: String, help: Option<String>) -> Problem {
        let covers_path = |set: &str| {
            path.strip_prefix(set).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        // If the command line set the value, the last option that did so is the origin.
        if let Some((_, origin)) = self.set.iter().rev().find(|(set, _)| covers_path(set)) {
            return Problem { origin: origin.clone(), location: None, message, help };
        }
        let location = self.span(path).map(|span| Location::from_span(self.text, span));
        Problem { origin: self.file.to_string(), location, message, help }
    }

    /// The bytes to underline for the deepest part of the path that the file has: the key of a
    /// table or an array, and otherwise the value.
    fn span(&self, path: &str) -> Option<Range<usize>> {
        let mut parts = path.split('.');
        let (key, mut value) = self.root.get_key_value(parts.next()?)?;
        let mut span = match value.get_ref() {
            DeValue::Table(_) | DeValue::Array(_) => key.span(),
            _ => value.span(),
        };
        for part in parts {
            let found = match value.get_ref() {
                DeValue::Table(table) => {
                    table.get_key_value(part).map(|(key, value)| (Some(key.span()), value))
                }
                DeValue::Array(array) => {
                    let item = part.parse().ok().and_then(|at: usize| array.get(at));
                    item.map(|item| (None, item))
                }
                _ => None,
            };
            let Some((key_span, inner)) = found else { break };
            span = match (inner.get_ref(), key_span) {
                (DeValue::Table(_) | DeValue::Array(_), Some(key_span)) => key_span,
                _ => inner.span(),
            };
            value = inner;
        }
        Some(span)
    }
}
