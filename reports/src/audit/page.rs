//! The HTML page of an audit: the answer, the risks with their fixes, and the promise of each
//! topic.

use super::text::NAMES_MAX;
use super::{Audit, Finding, Severity, Status, Step, listed};
use crate::formatting::{counted, grouped};
use crate::style::STYLE;
use askama::Template;
use std::collections::BTreeSet;

/// The most findings, and the most classes, on a page.
const ROWS_MAX: usize = 150;
/// The size of all lists of names that the reader can open.
const LISTS_BYTES_MAX: usize = 600_000;

#[derive(Template)]
#[template(path = "audit.html")]
struct Page<'a> {
    audit: &'a Audit,
    /// The size of one such list.
    list_bytes_max: usize,
}

/// The HTML page. Long lists of names are shortened, so that its size is bounded.
pub fn render(audit: &Audit) -> String {
    let lists = audit.findings.len() + audit.classes.len() + audit.not_audited.len();
    let page = Page { audit, list_bytes_max: LISTS_BYTES_MAX / lists.max(1) };
    page.render().expect("writing into a string does not fail")
}

/// The open risks of one severity.
struct Bar {
    severity: Severity,
    /// The position of the first of them on the page.
    first: Option<usize>,
    /// Of all topics, those that these risks name.
    percent: u64,
    /// One of the risks is about the cluster or the clients, and so may affect any topic.
    is_general: bool,
    text: String,
}

impl Bar {
    fn new(audit: &Audit, severity: Severity) -> Bar {
        let is_open =
            |finding: &Finding| finding.severity == severity && finding.accepted.is_none();
        let open = audit.findings.iter().filter(|finding| is_open(finding));
        let (of_topics, others): (Vec<_>, Vec<_>) =
            open.partition(|finding| finding.partitions > 0);
        let topics =
            BTreeSet::from_iter(of_topics.iter().flat_map(|finding| &finding.names)).len() as u64;
        let share = format!("{} of {}", grouped(topics), counted(audit.topics, "topic", "topics"));
        let mut parts = Vec::from_iter((topics > 0).then_some(share.as_str()));
        parts.extend(others.iter().map(|finding| finding.rule));
        parts.dedup();
        Bar {
            severity,
            first: audit.findings.iter().take(ROWS_MAX).position(is_open),
            percent: (100 * topics).div_ceil(audit.topics.max(1)),
            is_general: !others.is_empty(),
            text: if parts.is_empty() { "none found".into() } else { parts.join(", ") },
        }
    }
}

impl Page<'_> {
    fn bars(&self) -> [Bar; 5] {
        use Severity::{Anomaly, Failing, Latent, Loss, Outage};
        [Failing, Loss, Outage, Anomaly, Latent].map(|severity| Bar::new(self.audit, severity))
    }

    /// As many of the names as fit.
    fn long_list(&self, names: &[String]) -> String {
        let mut bytes = 0;
        let fitting = names.iter().take_while(|name| {
            bytes += name.len() + 2;
            bytes <= self.list_bytes_max
        });
        listed(names, fitting.count().max(1))
    }
}

impl Status {
    fn class(self) -> &'static str {
        match self {
            Status::Passed => "held",
            Status::Unknown => "unknown",
            Status::AtRisk => "broken",
        }
    }
}

impl Finding {
    fn class(&self) -> &'static str {
        if self.accepted.is_some() { "accepted" } else { self.severity.class() }
    }
}

impl Severity {
    fn class(self) -> &'static str {
        match self {
            Severity::Failing | Severity::Loss => "broken",
            Severity::Outage | Severity::Anomaly => "unknown",
            Severity::Latent => "not-promised",
        }
    }
}
