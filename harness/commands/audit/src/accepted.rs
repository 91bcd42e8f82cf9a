//! The file of `--accepted`: risks of an audit and findings of nights that the user has set aside,
//! each with a reason and a date.

use crate::risk::{Risk, Rule};
use plan::problem::did_you_mean;
use serde::Deserialize;
use std::collections::BTreeMap;

/// Former keys, with what replaces them.
const RENAMED: [(&str, &str); 4] = [
    ("rule", "match = \"RULE: NAME\""),
    ("names", "match = \"RULE: NAME\""),
    ("fingerprint", "match"),
    ("ticket", "reason"),
];

/// The entries of the file that have not expired.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Accepted {
    #[serde(default)]
    risk: Vec<Entry>,
    #[serde(default)]
    finding: Vec<Entry>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    #[serde(rename = "match")]
    patterns: Patterns,
    reason: String,
    /// From this day on, in UTC, the entry has no effect.
    until: Date,
}

/// `RULE: NAME` for a risk, and `PLAN: CHECK` for a finding. A final `*` matches any end.
#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "`match` must be a string, or a list of strings")]
enum Patterns {
    One(String),
    Several(Vec<String>),
}

/// `YYYY-MM-DD`, so that dates are ordered like their text.
#[derive(Debug, Deserialize)]
#[serde(try_from = "toml::Value")]
struct Date(String);

impl TryFrom<toml::Value> for Date {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Date, String> {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_string);
        match text.parse::<toml::value::Datetime>() {
            Ok(date) if date.time.is_none() => Ok(Date(text)),
            _ => Err(format!("until = {value} is not a date such as 2027-01-31")),
        }
    }
}

impl Accepted {
    /// Reads the text of the file.
    ///
    /// # Errors
    ///
    /// It is invalid. The error quotes no line, as the file may be a wrong one with secrets.
    pub fn parse(text: &str, now_wall_ms: i64) -> Result<Accepted, String> {
        let mut accepted: Accepted = toml::from_str(text).map_err(|error| explain(text, &error))?;
        for pattern in accepted.risk.iter().flat_map(Entry::patterns) {
            check_rule(pattern)?;
        }
        let today = reports::formatting::date(now_wall_ms);
        accepted.risk.retain(|entry| entry.until.0 > today);
        accepted.finding.retain(|entry| entry.until.0 > today);
        Ok(accepted)
    }

    /// Why the finding of a night is accepted. `None`: it is not.
    pub fn reason_for_finding(&self, fingerprint: &str) -> Option<String> {
        reason(&self.finding, fingerprint)
    }

    /// Why the risk of this rule is accepted for the topic or node `name`. `None`: it is not.
    pub(crate) fn reason_for_risk(&self, rule: &str, name: &str) -> Option<String> {
        reason(&self.risk, &format!("{rule}: {name}"))
    }

    /// Divides the subjects of a risk by the reason for which they are accepted, if any.
    pub(crate) fn split<'a>(&self, mut risk: Risk<'a>) -> BTreeMap<Option<String>, Risk<'a>> {
        let mut parts = BTreeMap::new();
        for (name, partitions) in std::mem::take(&mut risk.subjects) {
            let part = parts.entry(self.reason_for_risk(risk.rule.name(), &name));
            part.or_insert_with(|| risk.clone()).subjects.insert(name, partitions);
        }
        parts
    }
}

impl Entry {
    fn patterns(&self) -> &[String] {
        match &self.patterns {
            Patterns::One(pattern) => std::slice::from_ref(pattern),
            Patterns::Several(patterns) => patterns,
        }
    }
}

fn reason(entries: &[Entry], name: &str) -> Option<String> {
    let matches = |pattern: &String| match pattern.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => pattern == name,
    };
    let entry = entries.iter().find(|entry| entry.patterns().iter().any(matches))?;
    Some(entry.reason.clone())
}

fn check_rule(pattern: &str) -> Result<(), String> {
    let Some((rule, _)) = pattern.split_once(": ") else {
        return Err(format!("`{pattern}` names no topic or node; write \"{pattern}: NAME\""));
    };
    let rules = [Rule::NAMES, &[crate::bugs::RULE]].concat();
    if rules.contains(&rule) {
        return Ok(());
    }
    Err(match did_you_mean(rule, rules.iter().copied()) {
        Some(meant) => format!("no rule `{rule}`; did you mean `{meant}`?"),
        None => format!("no rule `{rule}`; the rules are {}", rules.join(", ")),
    })
}

fn explain(text: &str, error: &toml::de::Error) -> String {
    let before = text.bytes().take(error.span().map_or(0, |span| span.start));
    let line = before.filter(|byte| *byte == b'\n').count() + 1;
    let message = error.message();
    match RENAMED.iter().find(|(old, _)| message.starts_with(&format!("unknown field `{old}`"))) {
        Some((old, new)) => format!("line {line}: `{old}` is now `{new}`"),
        None => format!("line {line}: {}", message.replace(" field ", " key ")),
    }
}
