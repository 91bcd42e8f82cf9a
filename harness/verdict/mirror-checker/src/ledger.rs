//! Collects what the checks have found, what they have examined, and what they could not observe.

use crate::kind::Kind;
use crate::observed::{Observed, Topic};
use crate::report::Finding;
use model::verdict::VerdictKind;
use std::cmp::Reverse;
use std::collections::BTreeMap;

const FINDINGS_OF_A_KIND_MAX: usize = 12;

/// What a promise is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    Completeness,
    Integrity,
    Loops,
    ExactlyOnce,
    Isolation,
    CatchUp,
    Translation,
    Progress,
    Settings,
    Acls,
    Failover,
}

/// Whether an anomaly breaks its promise, or why not.
#[derive(Clone)]
pub(crate) enum Ruling {
    Broken,
    Unknown(String),
    NotPromised(String),
}

impl Ruling {
    /// Keeps this ruling if it is an excuse (not `Broken`), and returns `other` if it is none.
    pub fn or(self, other: Ruling) -> Ruling {
        if matches!(self, Ruling::Broken) { other } else { self }
    }

    /// `Unknown` if the condition holds, and `Broken` if it does not.
    pub fn unknown_if(condition: bool, why: &str) -> Ruling {
        if condition { Ruling::Unknown(why.into()) } else { Ruling::Broken }
    }

    /// Rules on an anomaly that follows from a loss of the topic's records which readers saw.
    pub fn after_proven_loss(topic: &Topic) -> Ruling {
        match &topic.why_may_lose {
            Some(why) => Ruling::NotPromised(format!("{topic} lost records: {why}")),
            None => Ruling::Broken,
        }
    }

    /// Rules on an anomaly that a loss of the topic's records would explain, without proof of one.
    pub fn after_possible_loss(topic: &Topic) -> Ruling {
        match &topic.why_may_lose {
            Some(why) => Ruling::Unknown(format!("{topic} may have lost records: {why}")),
            None => Ruling::Broken,
        }
    }

    /// Rules on a record, translation or setting that had not reached the target at the end.
    pub fn after_waiting(observed: &Observed) -> Ruling {
        match observed.settled {
            Some(_) if observed.healed_ms.is_none() => {
                Ruling::Unknown("the clusters or the workers did not recover".into())
            }
            Some(settled) if settled.overdue => Ruling::Broken,
            Some(settled) => Ruling::Unknown(format!(
                "the mirror may need longer than the {} s that highwater waited",
                settled.quiet_ms / 1000
            )),
            None => Ruling::Unknown("the run ended early".into()),
        }
    }
}

/// What a check has found. With its place and its [`Ruling`] it becomes a [`Finding`].
pub(crate) struct Anomaly {
    pub kind: Kind,
    pub count: u64,
    pub at_ms: Option<u32>,
    pub text: String,
}

#[derive(Default)]
pub(crate) struct Ledger {
    pub findings: Vec<Finding>,
    /// How many records, translations and so on were examined.
    pub examined: BTreeMap<Subject, u64>,
    /// For each subject that was not observed completely, the first reason. Its promise cannot be
    /// held.
    pub unobserved: BTreeMap<Subject, String>,
}

impl Ledger {
    pub fn add(&mut self, topic: &Topic, partition: Option<u32>, anomaly: Anomaly, ruling: Ruling) {
        let Anomaly { kind, count, at_ms, text } = anomaly;
        let (verdict, because) = match ruling {
            Ruling::Broken => (VerdictKind::Broken, text),
            Ruling::Unknown(why) => (VerdictKind::Unknown, format!("{text}; {why}")),
            Ruling::NotPromised(why) => (VerdictKind::NotPromised, format!("{text}; {why}")),
        };
        let (site, topic, at_ms) = (topic.site, topic.name.clone(), at_ms.map(u64::from));
        let finding = Finding { kind, verdict, site, topic, partition, count, at_ms, because };
        self.findings.push(finding);
    }

    pub fn count_examined(&mut self, subject: Subject, count: usize) {
        *self.examined.entry(subject).or_default() += count as u64;
    }

    pub fn note_unobserved(&mut self, subject: Subject, why: impl Into<String>) {
        self.unobserved.entry(subject).or_insert_with(|| why.into());
    }

    /// The findings, worst first, with at most [`FINDINGS_OF_A_KIND_MAX`] of each kind.
    pub fn worst_findings(mut self) -> Vec<Finding> {
        self.findings.sort_by_key(rank);
        let mut counts = [0; Kind::ALL.len()];
        self.findings.retain(|finding| {
            counts[finding.kind as usize] += 1;
            counts[finding.kind as usize] <= FINDINGS_OF_A_KIND_MAX
        });
        self.findings
    }
}

/// The sort key that puts the worst finding first.
pub(crate) fn rank(finding: &Finding) -> (Reverse<VerdictKind>, Kind, Reverse<u64>) {
    (Reverse(finding.verdict), finding.kind, Reverse(finding.count))
}

/// `1 record`, `1,204 records`
pub(crate) fn counted(count: u64, noun: &str) -> String {
    model::text::counted(count, noun, &format!("{noun}s"))
}

/// `offset 7` or `offsets 7 to 9`, as Kafka's tools take them.
pub(crate) fn offsets(first: i64, last: i64) -> String {
    if first == last { format!("offset {first}") } else { format!("offsets {first} to {last}") }
}
