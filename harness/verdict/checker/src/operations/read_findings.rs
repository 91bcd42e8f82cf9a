//! Findings about reads, about the order of reads and sends, and about stuck readers.
//!
//! A *step* leads from one record that a process read or sent to its next one ([`super::walk`]).

use super::Cleanup;
use super::findings::{FindingBuilder, capital, offsets, stage};
use super::record_findings::is_removable;
use super::report::Answer;
use super::stuck::Stuck;
use super::walk::{BadReads, Step, Steps, Tally};
use crate::prose::{are, count_of};
use model::finding::{Finding, Kind};

impl FindingBuilder<'_> {
    /// Findings of the kinds `G1a` and `precommitted-read`.
    pub(super) fn bad_reads(&self, kind: Kind, reads: &BadReads) -> Answer {
        let findings = reads.kept.iter().map(|bad| {
            let reader = self.operation(bad.reader);
            let place = format!("{} of {}", self.place(bad.key, bad.main), self.key(bad.key));
            let log = self.logs.get(bad.key);
            let writer = log.writer(bad.main).map(|writer| self.operation(writer));
            let writer = writer.unwrap_or_default();
            let because = match kind {
                Kind::G1a => format!("{writer} failed, but {reader} read its {place}."),
                _ => format!(
                    "{reader} read {place}, which it had sent itself and not yet committed."
                ),
            };
            let mut finding = self.finding(kind, bad.key, 1, capital(because));
            finding.first_offset = self.offset(bad.key, bad.main);
            finding.last_offset = finding.first_offset;
            finding.ids.extend(self.id(bad.key, bad.main));
            finding.evidence.extend(self.send_evidence(bad.key, bad.main));
            let what = format!("polled ({})", stage(self.table.done(bad.reader).stage));
            finding.evidence.push(self.evidence(&what, bad.reader, Some((bad.key, bad.main))));
            finding
        });
        Answer { count: reads.count, findings: findings.collect(), ..Answer::default() }
    }

    /// Creates the findings for the wrong steps of one kind.
    pub(super) fn steps(&self, kind: Kind, steps: Steps) -> Answer {
        let findings = steps.kept.iter().map(|(step, tally)| self.step_finding(kind, step, tally));
        let mut answer =
            Answer { count: steps.count, findings: findings.collect(), ..Answer::default() };
        let has_skips = matches!(kind, Kind::PollSkip | Kind::IntPollSkip) && steps.count > 0;
        if !has_skips {
            return answer;
        }
        match self.options.cleanup {
            Some(Cleanup::Compact) => {
                answer.unknown = Some("compaction may have removed the skipped records".into());
            }
            Some(Cleanup::Delete) if self.retention_may_explain(&steps) => {
                answer.unknown = Some(
                    "retention may have removed the skipped records: no later read from the \
                     beginning started at or below them"
                        .into(),
                );
            }
            _ => {}
        }
        answer
    }

    /// Whether retention may explain all of these skips.
    fn retention_may_explain(&self, steps: &Steps) -> bool {
        let beginnings = self.beginnings();
        let all_kept = steps.kept.len() < self.options.findings_max;
        all_kept
            && steps.kept.iter().all(|(step, tally)| {
                let order = &self.orders[step.key.index()];
                let last_skipped = order.position(step.to).and_then(|to| to.checked_sub(1));
                last_skipped
                    .and_then(|position| self.offset(step.key, order.row_at(position)))
                    .is_some_and(|offset| {
                        is_removable(&beginnings, step.key, tally.operation, offset)
                    })
            })
    }

    fn step_finding(&self, kind: Kind, step: &Step, tally: &Tally) -> Finding {
        let key = step.key;
        let mut text = self.step_text(kind, step, tally);
        if tally.count > 1 {
            text += &format!(" {} did so.", count_of(tally.count, "operation"));
        }
        let mut finding = self.finding(kind, key, tally.count, capital(text));
        let (from, to) = (self.offset(key, step.from), self.offset(key, step.to));
        (finding.first_offset, finding.last_offset) = (from.min(to), from.max(to));
        finding.ids.extend(self.id(key, step.from));
        finding.ids.extend(self.id(key, step.to));
        let sends =
            matches!(kind, Kind::NonmonotonicSend | Kind::IntNonmonotonicSend | Kind::IntSendSkip);
        for (number, row) in [(tally.before, step.from), (tally.operation, step.to)] {
            let outcome = stage(self.table.done(number).stage);
            let what =
                if sends { format!("send {outcome}") } else { format!("polled ({outcome})") };
            finding.evidence.push(self.evidence(&what, number, Some((key, row))));
        }
        finding
    }

    fn step_text(&self, kind: Kind, step: &Step, tally: &Tally) -> String {
        let key = self.key(step.key);
        let (from, to) = (self.place(step.key, step.from), self.place(step.key, step.to));
        let (before, after) = (self.operation(tally.before), self.operation(tally.operation));
        let read = format!(
            "{before} ended its reads of {key} with {from}, and {after} of the same process"
        );
        let text = match kind {
            Kind::PollSkip => format!("{read} continued with {to}."),
            Kind::NonmonotonicPoll => format!("{read} went back to {to}."),
            Kind::IntPollSkip => format!("{after} read {from} of {key} and then {to}."),
            Kind::IntNonmonotonicPoll => {
                format!("{after} read {from} of {key} and then {to}, which does not follow it.")
            }
            Kind::NonmonotonicSend => format!(
                "{before} last sent {from} to {key}, and {after} of the same process then sent \
                 {to}, which does not follow it in the log."
            ),
            Kind::IntNonmonotonicSend => format!(
                "{after} sent {from} to {key} and then {to}, which does not follow it in the log."
            ),
            _ => format!("{after} sent {from} to {key} and then {to}."),
        };
        format!("{text}{}", self.skipped_text(step))
    }

    /// A sentence about the records that a step skipped; empty if there are none.
    fn skipped_text(&self, step: &Step) -> String {
        let order = &self.orders[step.key.index()];
        let (from, to) = match (order.position(step.from), order.position(step.to)) {
            (Some(from), Some(to)) if from + 1 < to => (from, to),
            _ => return String::new(),
        };
        let (first, last) = (order.row_at(from + 1), order.row_at(to - 1));
        let count = u64::from(to - from - 1);
        let place = offsets(self.offset(step.key, first), self.offset(step.key, last));
        let value = self.value(step.key, first);
        format!(
            " Between them {} {} ({place}), the first of them value {value}.",
            are(count),
            count_of(count, "record")
        )
    }

    pub(super) fn stuck(&self, stuck: &Stuck) -> Finding {
        let key = stuck.key;
        let (first, last) = (self.offset(key, stuck.first), self.offset(key, stuck.last));
        let from = match stuck.after {
            Some(row) => format!("after {}", self.place(key, row)),
            None => "at the beginning".into(),
        };
        let because = format!(
            "{} is stuck {from} of {}: its last {} returned nothing, although {} ({}) had been \
             acknowledged before those polls began.",
            self.process(stuck.process),
            self.key(key),
            count_of(stuck.polls, "poll"),
            count_of(stuck.count, "later record"),
            offsets(first, last),
        );
        let mut finding = self.finding(Kind::Stuck, key, stuck.count, capital(because));
        (finding.first_offset, finding.last_offset) = (first, last);
        finding.ids.extend(self.id(key, stuck.first));
        finding.evidence.extend(self.send_evidence(key, stuck.first));
        finding.evidence.push(self.evidence("polled nothing (ok)", stuck.poll, None));
        finding
    }
}
