//! The findings of a mirror as incidents: one for each kind and verdict, with what to change.

use super::{Incident, Prevention};
use crate::facts::{Facts, Mirror};
use crate::formatting::{duration, sentence};
use mirror_checker::Kind;
use mirror_checker::report::Finding;
use model::verdict::VerdictKind;
use std::collections::BTreeMap;

const MM2: &str = "mm2.properties";

pub(super) fn incidents(facts: &Facts, mirror: &Mirror) -> Vec<Incident<'static>> {
    let mut groups: BTreeMap<_, Vec<&Finding>> = BTreeMap::new();
    // In a run that ended early, every copy and translation is behind.
    let is_shown =
        |finding: &&Finding| !facts.info.interrupted || finding.verdict != VerdictKind::Unknown;
    for finding in mirror.report.findings.iter().filter(is_shown) {
        groups.entry((finding.kind, finding.verdict)).or_default().push(finding);
    }
    groups.values().map(|findings| incident(facts, findings[0], &findings[1..])).collect()
}

fn incident(facts: &Facts, first: &Finding, further: &[&Finding]) -> Incident<'static> {
    let mut paragraph = Mirror::describe(first);
    paragraph.extend(first.at_ms.map(|at_ms| context(facts, at_ms)));
    if !further.is_empty() {
        paragraph += &format!(" The report lists {} more of this kind.", further.len());
    }
    Incident {
        verdict: first.verdict,
        lost: 0,
        title: format!("{}: {}", first.kind.as_str(), first.kind.about()),
        why: sentence(first.kind.about()),
        paragraph,
        prevention: prevention(facts, first),
        further: further.iter().map(|finding| Mirror::describe(finding)).collect(),
        log: Vec::new(),
        losses: Vec::new(),
        findings: Vec::new(),
    }
}

/// The time of a finding, and the last fault before it.
fn context(facts: &Facts, at_ms: u64) -> String {
    let faults = facts.all_faults();
    let injected = faults.iter().filter_map(|fault| Some((fault.asked_ms?, fault)));
    let last = injected.filter(|(ms, _)| *ms <= at_ms).max_by_key(|(ms, _)| *ms);
    let when = last.map_or("before any fault".into(), |(ms, fault)| {
        let (since, nodes) = (duration(at_ms - ms), fault.nodes.join(", "));
        format!("{since} after the latest fault ({} on {nodes})", fault.name)
    });
    format!(" First observed at {}, {when}.", duration(at_ms))
}

fn prevention(facts: &Facts, finding: &Finding) -> Prevention {
    let [target, source] =
        [finding.site, finding.site.other()].map(|site| facts.info.user_name(&site.to_string()));
    let set =
        |property, note: &str| Prevention { properties: vec![(property, MM2)], note: note.into() };
    let exactly_once = format!("{target}.exactly.once.source.support=enabled");
    match (finding.kind, finding.verdict) {
        (Kind::Aborted, VerdictKind::NotPromised) => set(
            format!("{source}.consumer.isolation.level=read_committed"),
            "Otherwise the mirror copies aborted records as ordinary ones.",
        ),
        (Kind::NotTransactional, _) => {
            set(exactly_once, "MirrorMaker ignores it without the alias, and before 3.5.")
        }
        (_, VerdictKind::Broken) if !facts.verdict.defects.is_empty() => {
            Prevention::none_at_fault(facts)
        }
        (kind, verdict) => Prevention::note(advice(kind, verdict)),
    }
}

fn advice(kind: Kind, verdict: VerdictKind) -> &'static str {
    match (kind, verdict) {
        (Kind::WeakerCopy, _) => {
            "Give the copies the durability of their sources. MirrorMaker copies neither \
             min.insync.replicas nor unclean.leader.election.enable: set them on the target \
             cluster, and replication.factor in mm2.properties."
        }
        (Kind::Loop, _) => {
            "Use DefaultReplicationPolicy, or give the two flows topic filters that do not overlap."
        }
        (Kind::Setting, _) => {
            "Check sync.topic.configs.enabled, its interval and config.properties.exclude, and \
             that the mirror may alter the copy."
        }
        (Kind::Acl, _) => {
            "Check sync.topic.acls.enabled and its interval, and that the mirror may create ACLs."
        }
        (Kind::Behind, _) => {
            "Look for failed tasks in the logs of the workers. If the mirror is only slow, \
             increase mirror.catch_up."
        }
        (Kind::MissingTranslation | Kind::StaleTranslation, _) => {
            "Expect groups to read records again after a failover. Upgrade a MirrorMaker before \
             3.7.1 (KAFKA-15905, KAFKA-15906); otherwise look for failed checkpoint tasks in the \
             workers' logs."
        }
        (Kind::UnsafeTranslation | Kind::Skipped, VerdictKind::Broken) => {
            "Do not fail over with this mirror's translated offsets. Upgrade a MirrorMaker before \
             3.4.1 (KAFKA-12468). If a stalled worker has copied records again, enable \
             exactly-once; otherwise report it as a bug, with the run directory."
        }
        (_, VerdictKind::Broken) => {
            "The mirror promises that this cannot happen. Unless it is configured to filter or \
             transform records, report it as a bug, with the run directory."
        }
        (_, VerdictKind::Unknown) => {
            "The run does not show the cause. Look for it in the logs of the mirror and of both \
             clusters, and check whether another client changes the run's topics."
        }
        _ => {
            "A mirror does not repair what a cluster has lost or deleted. Give sources and copies \
             min.insync.replicas=2, clean elections, and a retention longer than any lag."
        }
    }
}
