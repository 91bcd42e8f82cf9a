//! The data of a run with two clusters and a mirror, and its main figures.

use super::Facts;
use crate::count::Count;
use mirror_checker::Kind;
use mirror_checker::history::{Departure, Site};
use mirror_checker::report::{Finding, Flow, Group, Lag, Move, Report};
use model::fault::FaultRecord;
use model::verdict::{Promise, Verdict, VerdictKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The entry of [`RunInfo::versions`](super::RunInfo::versions) that describes the mirror.
pub const MIRROR: &str = "mirror";
/// Precedes the names of cluster B's promises and checks.
pub const ON_B: &str = "cluster-b/";
/// The report of cluster B, relative to the run directory.
pub const REPORT_OF_B: &str = "cluster-b/report.html";

/// The results of the mirror, and the facts of cluster B.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Mirror {
    pub report: Report,
    /// When the baseline began. Before it, records wait for the mirror to start.
    pub baseline_ms: u64,
    /// On the workers and their links.
    pub faults: Vec<FaultRecord>,
    /// `None`: cluster B has no records.
    pub b: Option<Facts>,
}

/// What reports, comparisons and nights show of a mirror. `None`: not measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MirrorFigures {
    /// These six are of the drill's failover.
    pub rpo_records: Option<u64>,
    pub rpo_ms: Option<u64>,
    pub producer_rto_ms: Option<u64>,
    pub consumer_rto_ms: Option<u64>,
    pub read_again: Option<u64>,
    pub skipped: Option<u64>,
    /// Of the worst group and copy, with the worst translated offset of each partition.
    pub would_read_again: Option<u64>,
    pub would_skip: Option<u64>,
    /// In all copies.
    pub duplicates: Option<u64>,
    /// From the read of a record on the source to its read on the target, in the slowest topic.
    pub lag_p50_ms: Option<u64>,
    pub lag_p99_ms: Option<u64>,
    pub lag_max_ms: Option<u64>,
    /// The most records of one cluster that waited to be copied.
    pub lag_max_records: Option<u64>,
}

impl Mirror {
    /// The checks whose findings count as lost records.
    pub(crate) const LOST_RECORDS: [Kind; 3] = [Kind::Gap, Kind::LostCopy, Kind::LostSource];

    /// The move of the drill's clients away from the lost cluster.
    pub(crate) fn failover(&self) -> Option<&Move> {
        self.report.moves.iter().find(|step| step.departure != Departure::Planned)
    }

    /// The findings of records that a consumer on the other cluster does not get.
    pub fn losses(&self) -> impl Iterator<Item = &Finding> {
        use Kind::{Behind, Gap, LostCopy, LostSource, Skipped, UnsafeTranslation};
        let findings = self.report.findings.iter();
        findings.filter(|finding| {
            matches!(
                finding.kind,
                Gap | LostCopy | LostSource | Behind | Skipped | UnsafeTranslation
            )
        })
    }

    /// A finding as a sentence, with its place.
    pub fn describe(Finding { site, topic, partition, because, .. }: &Finding) -> String {
        match partition {
            Some(number) => format!("Partition {number} of {topic} on {site}: {because}."),
            None => format!("Topic {topic} on {site}: {because}."),
        }
    }

    /// The promise to catch up, if the mirror did so only with help, or with an excused loss.
    pub fn excused_catch_up(&self) -> Option<&Promise> {
        let promise = self.report.promises.iter().find(|promise| promise.name == "mirror-catch-up");
        promise.filter(|promise| promise.verdict == VerdictKind::NotPromised)
    }

    /// The sum over all mirrored topics.
    pub(crate) fn total(&self, count_of: fn(&Flow) -> u64) -> u64 {
        self.report.flows.iter().map(count_of).sum()
    }

    /// The lag of all topics of a cluster together, with one sample a second.
    pub(crate) fn lag(&self, from: Site) -> Vec<Lag> {
        let mut seconds = BTreeMap::new();
        let flows = self.report.flows.iter().filter(|flow| flow.from == from && flow.records > 0);
        for lag in flows.flat_map(|flow| &flow.lag).filter(|lag| lag.at_ms >= self.baseline_ms) {
            let sum = seconds.entry(lag.at_ms / 1000).or_insert(Lag { records: 0, ..*lag });
            sum.records += lag.records;
            sum.age_ms = sum.age_ms.max(lag.age_ms);
        }
        seconds.into_values().collect()
    }

    /// The main figures. After a failover, the lag is only that of the copies from the lost
    /// cluster.
    pub fn figures(&self) -> MirrorFigures {
        let (failover, groups) = (self.failover(), &self.report.groups);
        let rpo = failover.and_then(|step| step.rpo);
        // In a drill, the other direction waits for as long as the plan keeps the cluster lost.
        let sources = failover.map_or(vec![Site::A, Site::B], |step| vec![step.from]);
        let flows = self.report.flows.iter().filter(|flow| sources.contains(&flow.from));
        let delays = || flows.clone().filter_map(|flow| flow.delay);
        let lags = sources.iter().copied().flat_map(|from| self.lag(from));
        let has_copies = self.total(|flow| flow.copied) > 0;
        MirrorFigures {
            rpo_records: rpo.map(|rpo| rpo.records),
            rpo_ms: rpo.map(|rpo| rpo.ms),
            producer_rto_ms: failover.and_then(|step| step.producer_rto_ms),
            consumer_rto_ms: failover.and_then(|step| step.consumer_rto_ms),
            read_again: failover.and_then(|step| step.read_again),
            skipped: failover.and_then(|step| step.skipped),
            would_read_again: groups.iter().filter_map(|group| group.most_read_again).max(),
            would_skip: groups.iter().filter_map(|group| group.skipped).max(),
            duplicates: has_copies.then(|| self.total(|flow| flow.duplicates)),
            lag_p50_ms: delays().map(|delay| delay.p50_ms).max(),
            lag_p99_ms: delays().map(|delay| delay.p99_ms).max(),
            lag_max_ms: delays().map(|delay| delay.max_ms).max(),
            lag_max_records: lags.map(|lag| lag.records).max(),
        }
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Verdict")]
struct VerdictJson<'a> {
    #[serde(flatten)]
    verdict: &'a Verdict,
    #[serde(skip_serializing_if = "Option::is_none")]
    speed_caveat: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mirror: Option<MirrorJson<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    program: Option<&'a program_checker::report::Report>,
}

#[derive(Serialize, JsonSchema)]
struct MirrorJson<'a> {
    figures: MirrorFigures,
    findings: &'a [Finding],
    moves: &'a [Move],
    groups: &'a [Group],
    faults: &'a [FaultRecord],
    flows: &'a [Flow],
}

impl Facts {
    /// The JSON Schema of [`Facts::verdict_json`].
    pub fn verdict_schema(generator: schemars::SchemaGenerator) -> schemars::Schema {
        generator.into_root_schema_for::<VerdictJson>()
    }

    /// The contents of `verdict.json`.
    pub fn verdict_json(&self) -> impl Serialize {
        let mirror = self.mirror.as_deref().map(|mirror| {
            let Report { findings, moves, groups, flows, .. } = &mirror.report;
            let (figures, faults) = (mirror.figures(), &mirror.faults);
            MirrorJson { figures, findings, moves, groups, faults, flows }
        });
        let (speed_caveat, program) = (self.info.speed_caveat(), self.program.as_deref());
        VerdictJson { verdict: &self.verdict, speed_caveat, mirror, program }
    }

    /// `None`: the run has no mirror, or cluster B has no records.
    pub fn cluster_b(&self) -> Option<&Facts> {
        self.mirror.as_ref()?.b.as_ref()
    }

    /// These facts, and those of cluster B.
    pub fn sites(&self) -> impl Iterator<Item = (Site, &Facts)> {
        std::iter::once((Site::A, self)).chain(self.cluster_b().map(|b| (Site::B, b)))
    }

    /// The faults on both clusters and on the workers. Nodes have names such as `B n1`.
    pub(crate) fn all_faults(&self) -> Vec<FaultRecord> {
        let mut all = Vec::new();
        for (site, cluster) in self.sites() {
            for mut fault in cluster.verdict.faults.iter().cloned() {
                let of_legs = fault.legs.iter_mut().flat_map(|leg| &mut leg.nodes);
                of_legs.chain(&mut fault.nodes).for_each(|node| *node = format!("{site} {node}"));
                all.push(fault);
            }
        }
        all.extend(self.mirror.iter().flat_map(|mirror| &mirror.faults).cloned());
        all.sort_by_key(|fault| fault.asked_ms.unwrap_or(u64::MAX));
        all
    }

    /// The anomalies of this kind that the program had; `None`: the run has no program.
    pub fn program_count(&self, kind: program_checker::report::Kind) -> Option<Count> {
        Some(crate::program::count(self.program.as_ref()?, kind))
    }

    /// The records that the clusters or a program lost, and those that a copy lost or skipped. The
    /// RPO of a drill is not a part of them.
    pub fn lost(&self) -> Count {
        let findings = self.mirror.iter().flat_map(|mirror| &mirror.report.findings);
        let of_clusters: Count = self.sites().map(|(_, site)| Count::lost(&site.verdict)).sum();
        let further = findings.filter(|finding| match finding.kind {
            // Otherwise it may be about the same records.
            Kind::LostSource => of_clusters == Count::Known(0),
            kind => Mirror::LOST_RECORDS.contains(&kind),
        });
        // Only the first findings of a kind are listed.
        let further = further.map(|finding| Count::new(finding.count, false));
        further
            .chain(self.program_count(program_checker::report::Kind::Lost))
            .chain([of_clusters])
            .sum()
    }

    /// The least number of [lost](Facts::lost) records that were not sent with acks=0.
    pub fn acknowledged_lost(&self) -> u64 {
        let with_acks_0: Count = self.sites().map(|(_, site)| Count::missing(&site.verdict)).sum();
        self.lost().lower_bound() - with_acks_0.lower_bound()
    }
}
