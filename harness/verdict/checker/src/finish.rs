//! The final analysis: which logs the final reads cover, and the result for each kind of anomaly.

mod fold;
mod groups;
mod integrity;
mod loss;
mod order;
mod polls;
mod progress;
mod removal;
mod share_groups;
mod sweep;
mod tiers;
mod transactions;

use super::*;
use crate::prose::{self, count_of, independent_readers};
use model::finding::{CheckVerdict, Finding, Kind, Scope};
use model::text::number;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

/// Stands for an offset that is not known, as in Kafka's protocol.
const UNKNOWN_OFFSET: i64 = -1;

/// The result for one kind of anomaly.
#[derive(Default)]
struct Answer {
    count: u64,
    findings: Vec<Finding>,
    /// Why the history does not allow an answer, if nothing was found.
    unknown: Option<String>,
}

/// The checker, with the coverage of the final reads.
struct FinalAnalysis<'a> {
    checker: &'a Checker,
    /// By log: the complete final passes over it as a mask, or why there are too few.
    covered: Vec<Result<u16, String>>,
    /// Why the final reads of some log with acknowledged (or acks=0) records are incomplete.
    incomplete: Option<String>,
    /// By log: the offsets that readers passed without receiving a record, in order.
    holes: Vec<OnceCell<Vec<Gap>>>,
    /// The largest value that any producer sends; `None`: unknown.
    record_bytes_max: Option<u64>,
}

impl Checker {
    /// Ends the history and returns the report.
    pub fn finish(mut self) -> Report {
        let cycles = self.cycles.take();
        let covered: Vec<_> = (0..self.logs.len()).map(|index| self.coverage(index)).collect();
        let incomplete = self.why_incomplete(&covered);
        let holes = vec![OnceCell::new(); self.logs.len()];
        let sizes: Option<Vec<u64>> =
            self.producers.values().map(|producer| producer.settings.record_bytes).collect();
        let record_bytes_max = sizes.and_then(|sizes| sizes.into_iter().max());
        let analysis =
            FinalAnalysis { checker: &self, covered, incomplete, holes, record_bytes_max };
        let mut sweep = analysis.sweep();
        let counts = std::mem::take(&mut sweep.counts);
        let open_sends = std::mem::take(&mut sweep.open_sends);
        let in_either_topic = sweep.losses.in_either_topic;
        let mut losses = analysis.losses(std::mem::take(&mut sweep.losses));
        let no_evidence = self.why_no_evidence(&counts);
        let mut checks: Vec<Check> = Kind::all()
            .filter_map(|kind| {
                let answer = match kind {
                    Kind::LostWrite => std::mem::take(&mut losses.lost),
                    Kind::Unseen => std::mem::take(&mut losses.unseen),
                    Kind::ReadThenLost => std::mem::take(&mut losses.read_then_lost),
                    _ => analysis.answer_to(kind, &mut sweep)?,
                };
                Some(analysis.check(kind, answer, no_evidence))
            })
            .collect();
        if let Some(cycles) = cycles.filter(|_| !self.transactions.is_empty()) {
            let logs = (0..).zip(&self.logs);
            let kept_from = logs.map(|(index, state)| (state.log, analysis.all_kept_from(index)));
            checks.extend(cycles.finish(kept_from, |log| self.topic_name(log)));
            checks.sort_by_key(|check| Kind::from_name(&check.name));
        }
        let facts = analysis.facts(&counts, &open_sends);
        let mut warnings = self.warnings();
        if in_either_topic > 0 {
            warnings.push(either_topic_warning(in_either_topic));
        }
        let lost = losses.records;
        let report = Report { checks, counts, facts, warnings, lost };
        match self.why_failed() {
            Some(because) => make_unknown(report, &because),
            None => report,
        }
    }

    /// The first record that readers saw at an offset of a log.
    fn seen_at(&self, state: &LogState, offset: i64) -> Option<u32> {
        state.table.get(&self.offsets, offset)
    }

    /// Why the checker cannot answer anything; `None`: it can.
    fn why_failed(&self) -> Option<String> {
        self.records.why_failed().or_else(|| self.offsets.why_failed())
    }

    /// Why the history says nothing about records; `None`: it does.
    fn why_no_evidence(&self, counts: &Counts) -> Option<&'static str> {
        if counts.ok + counts.unacknowledged + counts.read == 0 {
            return Some("nothing was acknowledged and nothing was read");
        }
        // A record without a send can be lost or repeated without a finding.
        if self.sent_without_send > 0 {
            return Some("the history is incomplete: it has outcomes without their sends");
        }
        (counts.polled == 0).then_some("no reader received any record")
    }

    /// The final passes that cover a log, as a mask with one bit each, or why there are too few.
    fn coverage(&self, index: usize) -> Result<u16, String> {
        let state = &self.logs[index];
        if self.is_deleted(state.log) {
            return Err("its topic was deleted".into());
        }
        if state.has_vanished {
            // It has no records, so no pass is needed.
            return Ok(0);
        }
        let Some(bounds) = state.settled else {
            return Err("its end offset was not determined after healing".into());
        };
        let mut mask = 0;
        let mut readers = BTreeSet::new();
        let mut stopped_at = None;
        for pass in &self.passes.list {
            let Some(position) = pass.positions().get(index) else { continue };
            let coverage = position.coverage;
            let from_start = coverage.began_at.is_none_or(|offset| offset <= bounds.start)
                && coverage.jumped_to <= bounds.start;
            if pass.kind != PassKind::Final
                || !pass.complete
                || !coverage.is_assigned
                || !from_start
            {
                continue;
            }
            // If the reader reported no end of the log, the pass is as complete as it says.
            let reached = coverage.end.map_or(bounds.end, |end| end.max(coverage.reached));
            if reached < bounds.end {
                stopped_at = Some(reached);
                continue;
            }
            mask |= pass.finals();
            readers.insert(pass.reader);
        }
        if readers.len() >= self.options.final_readers && mask != 0 {
            return Ok(mask);
        }
        let mut because = format!(
            "{} of {} read it from its start to its end",
            readers.len(),
            independent_readers(self.options.final_readers)
        );
        if let Some(reached) = stopped_at {
            because +=
                &format!(", one stopped at offset {reached}, but the log ends at {}", bounds.end);
        }
        Err(because)
    }

    /// Names the first log with writes whose final reads are incomplete, and counts the others.
    fn why_incomplete(&self, covered: &[Result<u16, String>]) -> Option<String> {
        let mut first = None;
        let mut others = 0u64;
        for (state, covered) in self.logs.iter().zip(covered) {
            let Err(because) = covered else { continue };
            if state.ok + state.unacknowledged == 0 || self.is_deleted(state.log) {
                continue;
            }
            match first {
                None => first = Some(format!("{}: {because}", self.log_name(state.log))),
                Some(_) => others += 1,
            }
        }
        let first = first?;
        Some(match others {
            0 => first,
            others => format!("{first}; and {} more", count_of(others, "log")),
        })
    }

    fn log_name(&self, log: LogRef) -> String {
        format!("{}-{}", self.topic_name(log), log.partition)
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let mut warn = |count: u64, what: &str| {
            if count > 0 {
                warnings.push(format!("the history contains {} {what}", number(count)));
            }
        };
        warn(self.sent_without_send, "outcomes without a send");
        warn(self.repeated_events, "repeated sends or outcomes");
        warn(self.negative_offsets, "invalid offsets");
        warn(self.operations, "operations of another tool, which were ignored");
        warnings
    }
}

fn either_topic_warning(count: u64) -> String {
    format!(
        "{} {} acknowledged while the topic was being re-created, and {} missing from the new \
         topic: {} may have been written to the deleted one",
        count_of(count, "record"),
        prose::were(count),
        prose::are(count),
        if count == 1 { "it" } else { "they" },
    )
}

/// Makes every check unknown. If some records could not be tracked, every finding could be wrong.
fn make_unknown(mut report: Report, because: &str) -> Report {
    for check in &mut report.checks {
        check.verdict = CheckVerdict::Unknown;
        check.because = Some(because.to_owned());
        check.count = 0;
        check.findings.clear();
    }
    report.lost.clear();
    report.facts.final_reads_complete = false;
    report.facts.final_reads = format!("unknown: {because}");
    for log in &mut report.facts.logs {
        log.finally_read = false;
        log.because = Some(because.to_owned());
    }
    report.warnings.push(format!("the counts are incomplete: {because}"));
    report
}

impl FinalAnalysis<'_> {
    /// The result for one kind; `None`: the history has no events that this kind is about.
    fn answer_to(&self, kind: Kind, sweep: &mut sweep::Sweep) -> Option<Answer> {
        let checker = self.checker;
        match kind.scope() {
            Scope::Records => Some(match kind {
                Kind::Reappeared | Kind::PollSkip => self.skips(kind),
                Kind::Duplicate => self.duplicates(std::mem::take(&mut sweep.duplicates)),
                Kind::InconsistentOffsets => {
                    let rows = std::mem::take(&mut sweep.acknowledged_elsewhere);
                    self.inconsistent_offsets(rows)
                }
                Kind::Reordered => self.reordered(&sweep.order),
                Kind::Corrupted => self.corrupted(),
                Kind::Phantom => self.phantoms(std::mem::take(&mut sweep.unsent)),
                Kind::Resurrected => self.resurrected(std::mem::take(&mut sweep.resurrected)),
                Kind::NonmonotonicPoll => self.backward_polls(),
                other => {
                    unreachable!("{other:?} is answered with the losses, or is not of records")
                }
            }),
            Scope::Transactions if !checker.transactions.is_empty() => {
                self.transaction_answer(kind, &mut sweep.transactions)
            }
            Scope::Groups if !checker.groups.is_empty() => self.group_answer(kind),
            Scope::ShareGroups if !checker.share_groups.list.is_empty() => Some(match kind {
                Kind::ShareNotProcessed => self.share_not_processed(),
                _ => self.share_delivered_again(),
            }),
            Scope::Tiers => checker.tiers.is_some().then(|| self.wrong_offsets_for_times()),
            Scope::Progress if kind == Kind::Stuck => self.stuck(),
            Scope::Replicas
            | Scope::Operations
            | Scope::Progress
            | Scope::Transactions
            | Scope::Groups
            | Scope::ShareGroups => None,
        }
    }

    /// When the healing of the faults began; `u64::MAX` if the history does not say.
    fn faults_ended_ms(&self) -> u64 {
        let healed = self.checker.facts.phases.iter().find(|(_, phase)| *phase == Phase::Heal);
        healed.map_or(u64::MAX, |(at_ms, _)| *at_ms)
    }

    /// The name of the log of a run of rows.
    fn log_of(&self, run: &[fold::Row]) -> String {
        self.name_of(run[0].log)
    }

    fn name_of(&self, log: u32) -> String {
        self.checker.log_name(self.checker.logs[log as usize].log)
    }

    /// Why the reads do not suffice for a kind with `count` anomalies; `None`: they do.
    fn why_unknown(&self, kind: Kind, count: u64, no_evidence: Option<&str>) -> Option<String> {
        let needs_final_reads = match kind {
            // These need no reads at all.
            Kind::LostCommit | Kind::CommitRegression | Kind::DoubleOwner => return None,
            Kind::PollSkip | Kind::NonmonotonicPoll | Kind::Reappeared => false,
            Kind::G1a | Kind::G1b | Kind::PrecommittedRead | Kind::StaleEpochWrite => false,
            Kind::WrongOffsetForTime => false,
            _ => true,
        };
        if let Some(because) = no_evidence {
            return Some(because.to_owned());
        }
        if needs_final_reads && let Some(because) = &self.incomplete {
            return Some(format!("the final reads are incomplete: {because}"));
        }
        // Unread records may be late if the final reads of their own log are incomplete, even if
        // those of all other logs are complete.
        if kind == Kind::Unseen && count > 0 {
            return Some("the final reads of these records' logs are incomplete".to_owned());
        }
        None
    }

    /// Gives an answer its verdict. `no_evidence` is why the history says nothing about records.
    fn check(&self, kind: Kind, answer: Answer, no_evidence: Option<&str>) -> Check {
        let unknown = answer.unknown.or_else(|| self.why_unknown(kind, answer.count, no_evidence));
        let verdict = match (kind, answer.count, &unknown) {
            // Unseen records may be late, so they never make a check invalid.
            (Kind::Unseen, 0, _) => CheckVerdict::Valid,
            (Kind::Unseen, 1.., _) => CheckVerdict::Unknown,
            (_, 1.., _) => CheckVerdict::Invalid,
            (_, 0, Some(_)) => CheckVerdict::Unknown,
            (_, 0, None) => CheckVerdict::Valid,
        };
        let because = if verdict == CheckVerdict::Unknown { unknown } else { None };
        let mut findings = answer.findings;
        findings.truncate(self.checker.options.findings_max);
        Check { name: kind.as_str().into(), verdict, count: answer.count, because, findings }
    }

    fn facts(&self, counts: &Counts, open_sends: &BTreeMap<Session, u64>) -> HistoryFacts {
        let checker = self.checker;
        let mut facts = checker.facts.clone();
        facts.topics = checker.topics.values().cloned().collect();
        facts.producers = checker.producers.values().cloned().collect();
        for producer in &mut facts.producers {
            producer.info += open_sends.get(&producer.session).copied().unwrap_or(0);
        }
        facts.logs = checker
            .logs
            .iter()
            .zip(&self.covered)
            .map(|(state, covered)| checker.log_facts(state, covered.clone().map(|_| ())))
            .collect();
        facts.has_unknown_reader =
            checker.passes.list.iter().any(|pass| !checker.readers.contains_key(&pass.reader.0));
        facts.tiers = self.tier_facts();
        let written = counts.ok + counts.unacknowledged;
        facts.final_reads_complete = self.incomplete.is_none() && written > 0;
        facts.final_reads = match &self.incomplete {
            Some(because) => format!("incomplete: {because}"),
            None if written == 0 => "nothing was written".into(),
            None => format!(
                "{} read every log from its start to its end",
                independent_readers(checker.options.final_readers)
            ),
        };
        facts
    }
}
