//! Checks that the copy of a partition has the records of its source, in order, and no others.

use crate::kind::Kind;
use crate::ledger::{Anomaly, Ledger, Ruling, Subject, counted, offsets};
use crate::log::{Content, Row};
use crate::partition::{Partition, Record};
use rustc_hash::FxHashSet;

pub(crate) fn check(partition: &Partition, ledger: &mut Ledger) {
    use Subject::{CatchUp, Completeness, ExactlyOnce, Integrity, Isolation};
    let copied = partition.committed().filter(|record| record.is_copied()).count();
    for subject in [Completeness, Integrity, ExactlyOnce, CatchUp] {
        ledger.count_examined(subject, copied);
    }
    if let Some(why) = partition.why_incomparable() {
        for subject in [Completeness, Integrity, ExactlyOnce, CatchUp, Isolation] {
            ledger.note_unobserved(subject, &why);
        }
    }
    if let Some(why) = partition.why_removal_is_unexplained() {
        ledger.note_unobserved(Completeness, why);
    }
    let mut checker =
        RecordChecker { partition, ledger, unless_removed: partition.unless_removed() };
    checker.check_missing();
    checker.check_order();
    checker.check_content();
    checker.check_orphans();
    checker.check_foreign();
    checker.check_circulation();
    checker.check_duplicates();
    checker.check_aborted();
}

struct RecordChecker<'a> {
    partition: &'a Partition<'a>,
    ledger: &'a mut Ledger,
    /// [`Partition::unless_removed`], computed once.
    unless_removed: Ruling,
}

impl RecordChecker<'_> {
    fn check_missing(&mut self) {
        let (passed, rest) = self.partition.split_at_mirror();
        let runs = passed.split(Record::is_copied).filter(|run| !run.is_empty());
        for run in runs {
            self.report_missing(run, Kind::Gap, "the copy has later records, but lacks");
        }
        self.report_missing(rest, Kind::Behind, "at the end the copy lacks the last");
    }

    /// Reports a run of consecutive records of the source, none of which is in the copy. Those that
    /// the copy once had are a `LostCopy`, and the others an anomaly of this `kind`.
    fn report_missing(&mut self, run: &[Record], kind: Kind, text: &str) {
        let Partition { source, copy, source_topic, copy_topic, truncated, .. } = self.partition;
        let committed = run.iter().filter(|record| record.is_committed());
        let (lost, unseen): (Vec<_>, Vec<_>) = committed.partition(|record| record.has_lost_copy);
        let target_loss = Ruling::after_proven_loss(copy_topic);
        let has_lost = !lost.is_empty();
        let lost_text = "the copy had, and has lost,";
        self.report_records(Kind::LostCopy, lost_text, lost, target_loss.clone());
        let (Some(first), Some(last)) = (unseen.first(), unseen.last()) else { return };
        // A mirror's position has no leader epoch, so it skips what replaces truncated records.
        let span = first.row.offset..=last.row.offset;
        let proven = if truncated.iter().any(|row| span.contains(&row.offset)) {
            Ruling::after_proven_loss(source_topic)
        } else if has_lost {
            target_loss
        } else {
            Ruling::Broken
        };
        let may_be_removed = source_topic.is_compacted
            || copy_topic.is_compacted
            || (copy.log.start() > 0 && !self.follows_retained_copy(first));
        let expired = "the source has removed them, possibly before the mirror could read them";
        let ruling = proven
            .or(Ruling::unknown_if(last.row.offset < source.log.start(), expired))
            .or(if may_be_removed { self.unless_removed.clone() } else { Ruling::Broken })
            .or(self.partition.unless_lossy());
        let ruling = match kind {
            Kind::Behind => ruling.or(Ruling::after_waiting(self.partition.observed)),
            _ => ruling,
        };
        self.report_records(kind, text, unseen, ruling);
    }

    /// Whether the copy of the record would be above the log start offset of the target.
    fn follows_retained_copy(&self, record: &Record) -> bool {
        let Partition { records, copy, .. } = self.partition;
        let index = records.partition_point(|other| other.row.offset < record.row.offset);
        let previous = records[..index].iter().rfind(|other| other.is_copied());
        previous.is_some_and(|previous| previous.first_copy >= copy.log.start())
    }

    /// A restarted task copies records again, so only the first copy of each counts.
    fn check_order(&mut self) {
        let mut late = Vec::new();
        // The lowest offset in the copy of this record and of all later ones.
        let mut lowest = i64::MAX;
        for record in self.partition.records.iter().rev() {
            if record.is_copied() && record.times_in_source == 1 {
                lowest = lowest.min(record.first_copy);
                if record.first_copy > lowest {
                    late.push(record);
                }
            }
        }
        let ruling = self.unless_removed.clone().or(self.partition.unless_lossy());
        self.report_records(Kind::Reordered, "in the copy, later records precede", late, ruling);
    }

    /// Reports changed and misplaced records. Their stamps alone prove that, so nothing excuses it.
    fn check_content(&mut self) {
        let Partition { strays, copy_topic, number, .. } = self.partition;
        for (content, kind, text) in [
            (Content::Changed, Kind::Changed, "the content differs from what was sent in"),
            (Content::Misplaced, Kind::Misplaced, "another partition is the source of"),
        ] {
            let rows = strays.iter().copied().filter(|row| row.content == content);
            if let Some(anomaly) = summary(kind, text, rows, "copy") {
                self.ledger.add(copy_topic, Some(*number), anomaly, Ruling::Broken);
            }
        }
    }

    /// Reports intact records of the copy that the source does not have.
    fn check_orphans(&mut self) {
        let partition @ Partition { strays, truncated, source, source_topic, .. } = self.partition;
        let truncated_keys: FxHashSet<_> = truncated.iter().map(|row| row.key).collect();
        let intact = strays.iter().copied().filter(|row| row.content == Content::Intact);
        let (lost, unseen): (Vec<_>, Vec<_>) =
            intact.partition(|row| truncated_keys.contains(&row.key));
        if let Some(anomaly) = summary(Kind::Orphan, "the source had, and has lost,", lost, "copy")
        {
            partition.report(self.ledger, anomaly, Ruling::after_proven_loss(source_topic));
        }
        if let Some(anomaly) = summary(Kind::Orphan, "the source does not have", unseen, "copy") {
            let end = source.log.bounds.as_ref().map_or(0, |bounds| bounds.end);
            let may_be_aborted =
                !source.log.was_read_uncommitted && !source.log.is_dense_below(end);
            let source_loss = if truncated.is_empty() {
                Ruling::after_possible_loss(source_topic)
            } else {
                Ruling::after_proven_loss(source_topic)
            };
            let ruling = source_loss
                .or(self.unless_removed.clone())
                .or(Ruling::unknown_if(may_be_aborted, "they may be of aborted transactions"));
            partition.report(self.ledger, anomaly, ruling);
        }
    }

    /// Records without a stamp cannot be matched, only counted.
    fn check_foreign(&mut self) {
        let partition @ Partition { source, copy, .. } = self.partition;
        let count = copy.log.foreign.len().saturating_sub(source.log.foreign.len()) as u64;
        if count == 0 {
            return;
        }
        let Some(first) = copy.log.foreign.first() else { return };
        let text = format!(
            "the copy has {} without a stamp of this run than the source, from offset {first} on",
            counted(count, "more record")
        );
        let ruling = Ruling::unknown_if(!source.log.foreign.is_empty(), "they may be duplicates");
        let anomaly = Anomaly { kind: Kind::Orphan, count, at_ms: None, text };
        partition.report(self.ledger, anomaly, ruling.or(self.unless_removed.clone()));
    }

    /// Reports a loop if most records are in the source three times or more. With identical names a
    /// loop creates no topic: it appends the records to their own source again and again. The
    /// retries of a producer repeat only a few of them.
    fn check_circulation(&mut self) {
        let Partition { records, source_topic, copy_topic, number, .. } = self.partition;
        let repeated = records.iter().filter(|record| record.times_in_source > 2);
        let text = "the source has at least three copies of";
        if let Some(anomaly) =
            summary(Kind::Loop, text, repeated.map(|record| record.row), "source")
            && source_topic.name == copy_topic.name
            && anomaly.count * 2 > records.len() as u64
        {
            self.ledger.add(source_topic, Some(*number), anomaly, Ruling::Broken);
        }
    }

    fn check_duplicates(&mut self) {
        if self.partition.claims.exactly_once {
            let repeated = self.partition.records.iter().filter(|record| record.duplicates() > 0);
            let ruling = self.partition.unless_lossy();
            self.report_records(Kind::Duplicate, "the copy repeats", repeated, ruling);
        }
    }

    fn check_aborted(&mut self) {
        let partition = self.partition;
        // Only aborted records that the mirror has passed can show what it does with them.
        let (passed, _) = partition.split_at_mirror();
        let aborted = passed
            .iter()
            .filter(|record| !record.is_committed() && partition.source.log.lacks(record.row));
        self.ledger.count_examined(Subject::Isolation, aborted.clone().count());
        let ruling = match partition.claims.read_committed {
            true => Ruling::after_possible_loss(partition.source_topic),
            false => Ruling::NotPromised("the mirror does not use read_committed".into()),
        };
        let copied = aborted.filter(|record| record.is_copied());
        self.report_records(Kind::Aborted, "of aborted transactions, the copy has", copied, ruling);
    }

    /// Reports these records of the source as one anomaly, if there are any.
    fn report_records<'r>(
        &mut self,
        kind: Kind,
        text: &str,
        records: impl IntoIterator<Item = &'r Record<'r>>,
        ruling: Ruling,
    ) {
        let rows = records.into_iter().map(|record| record.row);
        if let Some(anomaly) = summary(kind, text, rows, "source") {
            self.partition.report(self.ledger, anomaly, ruling);
        }
    }
}

/// Summarises the rows as one anomaly: `{text} 3 records (offsets 7 to 9 of the {side})`. `None`:
/// there are no rows.
pub(super) fn summary<'a>(
    kind: Kind,
    text: &str,
    rows: impl IntoIterator<Item = &'a Row>,
    side: &str,
) -> Option<Anomaly> {
    let rows: Vec<&Row> = rows.into_iter().collect();
    let first = rows.iter().min_by_key(|row| row.offset)?;
    let place = offsets(first.offset, rows.iter().map(|row| row.offset).max()?);
    let count = rows.len() as u64;
    let text = format!("{text} {} ({place} of the {side})", counted(count, "record"));
    Some(Anomaly { kind, count, at_ms: first.live_ms(), text })
}
