//! The file of risks that the user has accepted.

use crate::risk::{Risk, Rule};
use plan::problem::did_you_mean;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Accepted {
    #[serde(default)]
    risk: Vec<Entry>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    rule: String,
    /// As the finding lists them; a final `*` matches any end.
    names: Vec<String>,
    reason: String,
    until: Option<Until>,
}

/// `YYYY-MM-DD`: from this day on, in UTC, an entry has no effect.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct Until(String);

impl TryFrom<String> for Until {
    type Error = String;

    fn try_from(text: String) -> Result<Until, String> {
        match text.parse::<toml::value::Datetime>() {
            Ok(date) if date.time.is_none() => Ok(Until(text)),
            _ => Err(format!("until = \"{text}\" is not a date such as \"2027-01-31\"")),
        }
    }
}

impl Until {
    pub fn is_after(&self, wall_ms: i64) -> bool {
        // Dates in this form are ordered like their text.
        self.0 > reports::formatting::date(wall_ms)
    }
}

impl Accepted {
    /// The entries that have not expired. An error quotes no line, as the file may be a wrong one
    /// with secrets.
    pub fn parse(text: &str, now_wall_ms: i64) -> Result<Accepted, String> {
        let mut accepted: Accepted = toml::from_str(text).map_err(|error| {
            let before = text.bytes().take(error.span().map_or(0, |span| span.start));
            format!(
                "line {}: {}",
                before.filter(|byte| *byte == b'\n').count() + 1,
                error.message()
            )
        })?;
        accepted.risk.iter().try_for_each(Entry::check)?;
        accepted
            .risk
            .retain(|entry| entry.until.as_ref().is_none_or(|until| until.is_after(now_wall_ms)));
        Ok(accepted)
    }

    /// `None`: this subject of the rule is not accepted.
    pub(crate) fn reason(&self, rule: &str, name: &str) -> Option<String> {
        self.risk.iter().find(|entry| entry.covers(rule, name)).map(|entry| entry.reason.clone())
    }

    /// Divides the subjects of a risk by the reason for which they are accepted, if any.
    pub(crate) fn split<'a>(&self, mut risk: Risk<'a>) -> BTreeMap<Option<String>, Risk<'a>> {
        let mut parts = BTreeMap::new();
        for (name, partitions) in std::mem::take(&mut risk.subjects) {
            let part = parts.entry(self.reason(risk.rule.name(), &name));
            part.or_insert_with(|| risk.clone()).subjects.insert(name, partitions);
        }
        parts
    }
}

impl Entry {
    fn check(&self) -> Result<(), String> {
        let rule = self.rule.as_str();
        let rules = [Rule::NAMES, &[crate::bugs::RULE]].concat();
        if !rules.contains(&rule) {
            return Err(match did_you_mean(rule, rules.iter().copied()) {
                Some(meant) => format!("no rule `{rule}`; did you mean `{meant}`?"),
                None => format!("no rule `{rule}`; the rules are {}", rules.join(", ")),
            });
        }
        Ok(())
    }

    fn covers(&self, rule: &str, name: &str) -> bool {
        let matches = |pattern: &String| match pattern.strip_suffix('*') {
            Some(start) => name.starts_with(start),
            None => pattern == name,
        };
        self.rule == rule && self.names.iter().any(matches)
    }
}
