//! Anomalies of consumer groups: skipped and repeated records, wrong state, lost and regressed
//! commits, partitions with two owners.
//!
//! A record is processed if a member recorded that, or, for groups that copy in transactions, if an
//! output made from it is visible. Records that are missing from the final reads are reported as
//! lost, and not here.
//!
//! A *row* is one affected record, and a *run* is the rows of one finding (see `fold`).

use super::fold::{Row, offsets_of};
use super::*;
use crate::prose::{at, count_of, offset};
use crate::state::groups::{Backward, Copied, Group, GroupLog, SecondOwner};
use model::finding::Evidence;
use model::settings::Commits;
use model::text::number;

impl FinalAnalysis<'_> {
    /// The result for one kind; `None`: another part checks it, or the history lacks the necessary
    /// events.
    pub(super) fn group_answer(&self, kind: Kind) -> Option<Answer> {
        let groups = &self.checker.groups;
        Some(match kind {
            Kind::Skipped => self.each_group(|group| self.skipped(group)),
            Kind::Repeated => self.each_group(|group| self.repeated(group)),
            Kind::WrongState if !groups.has_state => return None,
            Kind::WrongState => Answer {
                unknown: self.why_state_untested(),
                ..self.each_group(|group| self.wrong_state(group))
            },
            Kind::LostCommit => Answer {
                unknown: self.why_commits_unverified(),
                ..self.each_group(|group| self.backward_commits(kind, group, |log| &log.lost))
            },
            Kind::CommitRegression => {
                self.each_group(|group| self.backward_commits(kind, group, |log| &log.regressed))
            }
            // Only clients that expose generations record assignments.
            Kind::DoubleOwner if !groups.has_generations => return None,
            Kind::DoubleOwner => self.each_group(|group| self.double_owners(group)),
            _ => return None,
        })
    }

    /// Combines the answers that `find` gives for each group.
    fn each_group(&self, find: impl Fn(&Group) -> Answer) -> Answer {
        let mut all = Answer::default();
        for group in &self.checker.groups.list {
            let answer = find(group);
            all.count += answer.count;
            for mut finding in answer.findings {
                // The judge needs to know when the group commits: its guarantees depend on that.
                finding.outcome = Some(group.commits.as_str().to_owned());
                all.findings.push(finding);
            }
        }
        all
    }

    /// Why the history does not show whether all acknowledged commits were kept; `None`: it does.
    fn why_commits_unverified(&self) -> Option<String> {
        let logs = || self.checker.groups.list.iter().flat_map(|group| &group.logs);
        if logs().all(|(_, state)| state.is_verified.is_none()) {
            return Some("no commit of offsets was acknowledged".into());
        }
        let (log, _) = logs().find(|(_, state)| state.is_verified == Some(false))?;
        let name = self.name_of(*log);
        Some(format!(
            "no coordinator returned the committed offset of {name} after its last commit"
        ))
    }

    /// Why no fault can have affected the state of a group; `None`: one can.
    fn why_state_untested(&self) -> Option<String> {
        let healed_ms = self.faults_ended_ms();
        let logs = self.checker.groups.list.iter().flat_map(|group| group.logs.values());
        let mut outputs = logs.flat_map(|log| &log.copies).map(|copied| Slot(copied.output));
        let is_tested = outputs.any(|output| {
            !self.is_uncommitted(output)
                && u64::from(self.checker.records.get(output).sent_ms) < healed_ms
        });
        (!is_tested).then(|| "no record was processed and committed before the faults ended".into())
    }

    /// The committed records in a range of a log, except lost and removed ones.
    pub(super) fn surviving(&self, log: u32, from: i64, to: i64) -> impl Iterator<Item = Row> {
        let table = &self.checker.logs[log as usize].table;
        table.range(&self.checker.offsets, from, to).filter_map(move |(offset, occupant)| {
            let slot = Slot(occupant);
            let survives = occupant != FOREIGN
                && self.remains(&self.checker.records.get(slot), offset)
                && !self.is_uncommitted(slot);
            survives.then_some(Row::new(log, Some(offset), slot))
        })
    }

    /// By the offset of an input: the number of its outputs for which `counts` is true.
    fn count_copies(&self, log: &GroupLog, counts: impl Fn(Slot) -> bool) -> BTreeMap<i64, u64> {
        let mut copies = BTreeMap::new();
        for copied in log.copies.iter().filter(|copied| counts(Slot(copied.output))) {
            *copies.entry(copied.offset).or_insert(0) += 1;
        }
        copies
    }

    fn is_visible(&self, output: Slot) -> bool {
        let record = self.checker.records.get(output);
        self.finally_seen(&record).unwrap_or(record.is_read_committed())
            && !self.is_uncommitted(output)
    }

    /// Whether an output was written, as far as clients can know. If it is missing, it is reported
    /// as lost, or may be late.
    fn may_be_written(&self, output: Slot) -> bool {
        let is_finally_read = self.finally_seen(&self.checker.records.get(output)).is_some();
        match self.transaction_of(output) {
            Some((_, transaction)) if !is_finally_read => !transaction.is_aborted(),
            _ => !self.is_uncommitted(output),
        }
    }

    fn skipped(&self, group: &Group) -> Answer {
        let mut rows = Vec::new();
        for (log, state) in &group.logs {
            let (Some(from), Some(to)) = (state.polled_from, state.committed) else { continue };
            let copies = self.count_copies(state, |output| self.may_be_written(output));
            let is_done = |row: &Row| {
                let offset = row.offset.unwrap_or(UNKNOWN_OFFSET);
                match group.commits {
                    Commits::InTransaction => copies.contains_key(&offset),
                    _ => state.processed.contains(offset),
                }
            };
            rows.extend(self.surviving(*log, from, to).filter(|row| !is_done(row)));
        }
        self.answer(Kind::Skipped, rows, |run| {
            let count = run.len() as u64;
            let to = group.logs[&run[0].log].committed.unwrap_or(UNKNOWN_OFFSET);
            format!(
                "Group {} never processed {} of {} ({}), and committed offset {}, \
                 so it will not read {} again.",
                group.name,
                count_of(count, "record"),
                self.log_of(run),
                offsets_of(run),
                offset(to),
                prose::them(count),
            )
        })
    }

    fn repeated(&self, group: &Group) -> Answer {
        let mut rows = Vec::new();
        for (log, state) in &group.logs {
            if group.commits == Commits::InTransaction {
                let copies = self.count_copies(state, |output| self.is_visible(output));
                let twice = |row: &Row| {
                    let input = row.offset.unwrap_or(UNKNOWN_OFFSET);
                    copies.get(&input).is_some_and(|count| *count > 1)
                };
                if let Some((first, _)) = copies.first_key_value()
                    && let Some((last, _)) = copies.last_key_value()
                {
                    let surviving = self.surviving(*log, *first, last.saturating_add(1));
                    rows.extend(surviving.filter(twice));
                }
            } else {
                for again in &state.reprocessed {
                    rows.extend(self.surviving(*log, again.from, again.to));
                }
            }
        }
        // A record that was processed three times is one repeated record.
        rows.sort_unstable();
        rows.dedup();
        self.answer(Kind::Repeated, rows, |run| {
            let count = run.len() as u64;
            let state = &group.logs[&run[0].log];
            let again = state.reprocessed.iter().find(|again| {
                run[0].offset.is_some_and(|offset| (again.from..again.to).contains(&offset))
            });
            let by = again.map_or_else(String::new, |again| {
                format!(", the second time by session {} {}", again.reader.0, at(again.at_ms))
            });
            format!(
                "Group {} processed {} of {} ({}) more than once{by}.",
                group.name,
                count_of(count, "record"),
                self.log_of(run),
                offsets_of(run),
            )
        })
    }

    /// Checks the state of a group that counts its inputs. Each committed transaction adds its
    /// inputs to the count, and no other one does. So the counts of the committed outputs of a log
    /// are 1, 2, 3 and so on, whichever inputs were skipped or repeated.
    fn wrong_state(&self, group: &Group) -> Answer {
        let mut answer = Answer::default();
        for (log, state) in &group.logs {
            // The range in which the next count must be. Indeterminate transactions widen it.
            let (mut least, mut most) = (1, 1);
            for copied in &state.copies {
                let (Some(count), output) = (copied.count, Slot(copied.output)) else { continue };
                if self.is_uncommitted(output) {
                    if self.may_have_committed_unseen(output) {
                        most = count.saturating_add(1).max(most);
                    }
                    continue;
                }
                if !(least..=most).contains(&count) {
                    answer.count += 1;
                    if answer.findings.len() < self.checker.options.findings_max {
                        let expected = count.clamp(least, most);
                        answer.findings.push(self.state_finding(group, *log, copied, expected));
                    }
                }
                least = count.saturating_add(1);
                most = least;
            }
        }
        answer
    }

    /// Whether an output is of an indeterminate transaction, and may be missing from the final
    /// reads although that has committed.
    fn may_have_committed_unseen(&self, output: Slot) -> bool {
        let log = self.checker.records.get(output).log;
        let is_trimmed = self.checker.logs[log as usize].start_max > 0;
        let is_aborted =
            self.transaction_of(output).is_some_and(|(_, transaction)| transaction.is_aborted());
        self.may_be_written(output) || (!is_aborted && (is_trimmed || self.is_compacted(log)))
    }

    fn state_finding(&self, group: &Group, log: u32, copied: &Copied, expected: u64) -> Finding {
        let actual = copied.count.unwrap_or(0);
        let difference = count_of(actual.abs_diff(expected), "update");
        let cause = match actual < expected {
            true => format!("lacked {difference} of committed transactions"),
            false => format!("had {difference} of transactions that did not commit"),
        };
        let because = format!(
            "Group {} counted the record at offset {} of {} as number {}, and committed that; \
             it is number {}. Its state {cause}.",
            group.name,
            offset(copied.offset),
            self.name_of(log),
            number(actual),
            number(expected),
        );
        let (input, evidence) = (Some(copied.offset), self.evidence(Slot(copied.output)));
        self.bare_finding(Kind::WrongState, log, input, input, because, evidence)
    }

    fn backward_commits(
        &self,
        kind: Kind,
        group: &Group,
        moves_of: impl Fn(&GroupLog) -> &Vec<Backward>,
    ) -> Answer {
        let mut answer = Answer::default();
        for (log, state) in &group.logs {
            for backward in moves_of(state) {
                answer.count += 1;
                if answer.findings.len() < self.checker.options.findings_max {
                    answer.findings.push(self.backward_finding(kind, group, *log, backward));
                }
            }
        }
        answer
    }

    fn backward_finding(&self, kind: Kind, group: &Group, log: u32, moved: &Backward) -> Finding {
        let Backward { before, found, by, at_ns } = *moved;
        let name = self.name_of(log);
        let ms = |ns: u64| u32::try_from(ns / 1_000_000).unwrap_or(u32::MAX);
        let acknowledged = before.ended_ns.unwrap_or(before.began_ns);
        let found_in_words =
            found.map_or("no offset".to_owned(), |found| format!("offset {}", offset(found)));
        let because = match by {
            Some(by) => format!(
                "Group {} committed offset {} of {name} (acknowledged {}, session {}). A later \
                 commit, of session {}, moved it back to {found_in_words} {}, \
                 although the group had not been reset.",
                group.name,
                offset(before.offset),
                at(ms(acknowledged)),
                before.reader.0,
                by.reader.0,
                at(ms(at_ns)),
            ),
            None => format!(
                "Group {} committed offset {} of {name} (acknowledged {}, session {}). \
                 Its coordinator later returned {found_in_words}, and no other commit explains \
                 that.",
                group.name,
                offset(before.offset),
                at(ms(acknowledged)),
                before.reader.0,
            ),
        };
        let step = |ns: u64, what: &str, session: Session, offset: Option<i64>| Evidence {
            at_ms: ns / 1_000_000,
            what: what.to_owned(),
            session: session.0,
            id: None,
            offset,
            index: None,
            broker: None,
        };
        let mut evidence = vec![
            step(before.began_ns, "commit", before.reader, Some(before.offset)),
            step(acknowledged, "ok", before.reader, Some(before.offset)),
        ];
        evidence.push(match by {
            Some(by) => step(by.began_ns, "commit", by.reader, found),
            None => step(at_ns, "committed offset", before.reader, found),
        });
        self.bare_finding(kind, log, Some(before.offset), found, because, evidence)
    }

    fn double_owners(&self, group: &Group) -> Answer {
        let mut answer = Answer { count: group.doubles.len() as u64, ..Answer::default() };
        for double in group.doubles.iter().take(self.checker.options.findings_max) {
            let SecondOwner { log, generation, owners, at_ms } = *double;
            let because = format!(
                "Sessions {} and {} of group {} both owned {} in generation {}: \
                 it was assigned to the second one {}.",
                owners[0].0,
                owners[1].0,
                group.name,
                self.name_of(log),
                number(u64::from(generation.unsigned_abs())),
                at(at_ms),
            );
            let step = |session: Session| Evidence {
                at_ms: u64::from(at_ms),
                what: "joined".to_owned(),
                session: session.0,
                id: None,
                offset: None,
                index: None,
                broker: None,
            };
            let evidence = owners.map(step).to_vec();
            let finding = self.bare_finding(Kind::DoubleOwner, log, None, None, because, evidence);
            answer.findings.push(finding);
        }
        answer
    }

    /// A finding without records.
    fn bare_finding(
        &self,
        kind: Kind,
        log: u32,
        first_offset: Option<i64>,
        last_offset: Option<i64>,
        because: String,
        evidence: Vec<Evidence>,
    ) -> Finding {
        let log = self.checker.logs[log as usize].log;
        Finding {
            kind,
            log,
            topic: self.checker.topic_name(log),
            count: 1,
            first_offset,
            last_offset,
            ids: Vec::new(),
            outcome: None,
            first_ack_ms: None,
            last_ack_ms: None,
            last_sent_ms: None,
            because,
            evidence,
            cycle: Vec::new(),
        }
    }
}
