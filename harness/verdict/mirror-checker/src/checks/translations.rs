//! Checks that every translated offset is safe, and that translations follow their groups.
//!
//! A translation is safe if each copied record that the group had not consumed occurs at or after
//! it, and if it is not beyond the end of the copy. It may be lower than an earlier one.

use crate::history::GroupKind;
use crate::kind::Kind;
use crate::ledger::{Anomaly, Ledger, Ruling, Subject, counted};
use crate::observed::{Channel, Translation};
use crate::partition::{Partition, Record};
use crate::report::Group;
use std::collections::BTreeMap;

/// MirrorMaker keeps offset syncs at exponential distances from the end of the log, so a group
/// reads a multiple of its lag again: up to 3.8 times in a simulation of `OffsetSyncStore`.
const USUAL_LAG_FACTOR: u64 = 4;
/// Beyond this multiple of the lag, a translation can break the promise. It has a wide margin,
/// because no bound is documented.
const LAG_FACTOR: u64 = 16;
/// Twice the default of `offset.lag.max`, the distance between two offset syncs.
const SYNC_DISTANCE: u64 = 200;

/// Checks the groups of one flow, and adds up their measurements over its partitions.
#[derive(Default)]
pub(crate) struct Groups {
    measured: BTreeMap<String, Group>,
}

impl Groups {
    pub fn check(&mut self, partition: &Partition, ledger: &mut Ledger) {
        if let Some(why) = partition.why_incomparable() {
            ledger.note_unobserved(Subject::Translation, &why);
            ledger.note_unobserved(Subject::Progress, why);
        }
        let copied: Vec<_> = partition.committed().filter(|record| record.is_copied()).collect();
        let runs: Vec<_> =
            copied.chunk_by(|record, next| record.last_copy < next.last_copy).collect();
        for (name, offsets) in &partition.source.groups {
            let Some(&kind) = partition.observed.groups.get(name) else { continue };
            let on_target = partition.copy.groups.get(name);
            let translations = on_target.map_or(&[][..], |offsets| &offsets.translations);
            let committed = offsets.committed.unwrap_or(0);
            let checker = GroupChecker { partition, runs: &runs, kind, committed, translations };
            checker.check_safety(ledger);
            // The drill's group has members on the target, and then gets no offsets.
            if kind != GroupKind::Drill {
                checker.check_progress(ledger);
            }
            self.add_measurements(name, &checker);
        }
    }

    fn add_measurements(&mut self, name: &str, checker: &GroupChecker) {
        let group = self.measured.entry(name.into()).or_insert_with(|| Group {
            name: name.into(),
            kind: checker.kind,
            copy: checker.partition.copy_topic.name.clone(),
            translations: 0,
            most_read_again: Some(0),
            read_again: Some(0),
            skipped: Some(0),
        });
        let is_known = checker.partition.why_incomparable().is_none();
        // One unknown partition makes the sum unknown.
        let add = |sum: &mut Option<u64>, part: Option<u64>| {
            *sum = match (*sum, part) {
                (Some(sum), Some(part)) if is_known => Some(sum.saturating_add(part)),
                _ => None,
            };
        };
        let last = checker
            .last_translation(Channel::GroupOffset)
            .or(checker.last_translation(Channel::Checkpoint));
        let read_again = match last {
            Some(last) if checker.kind != GroupKind::Drill => {
                Some(checker.read_again(checker.committed, last.offset))
            }
            _ => None,
        };
        let skipped = checker
            .translations
            .iter()
            .map(|translation| checker.skipped(translation.source_offset, translation.offset));
        group.translations += checker.translations.len() as u64;
        add(&mut group.read_again, read_again);
        let most_read_again = [checker.most_read_again(), read_again].into_iter().flatten().max();
        add(&mut group.most_read_again, most_read_again);
        add(&mut group.skipped, skipped.max());
    }

    pub fn measurements(self) -> impl Iterator<Item = Group> {
        self.measured.into_values()
    }
}

/// Where a translation points within one run of copied records.
struct Position {
    /// The number of records below its offset in the source: the group has consumed them.
    consumed: u64,
    /// The number of records below its offset in the copy: the group would resume after them.
    passed: u64,
}

/// Checks one group in one partition.
struct GroupChecker<'a> {
    partition: &'a Partition<'a>,
    /// The copied records, in runs in which their offsets ascend on both sides; usually one.
    runs: &'a [&'a [&'a Record<'a>]],
    kind: GroupKind,
    /// The group's last acknowledged commit in the source; 0 if there is none.
    committed: i64,
    translations: &'a [Translation],
}

impl GroupChecker<'_> {
    /// The position in each run of a translation from `source_offset` to `offset`.
    fn positions(&self, source_offset: i64, offset: i64) -> impl Iterator<Item = Position> {
        self.runs.iter().map(move |run| {
            let consumed = run.partition_point(|record| record.row.offset < source_offset);
            let passed = run.partition_point(|record| record.last_copy < offset);
            Position { consumed: consumed as u64, passed: passed as u64 }
        })
    }

    /// How many consumed records the group would read again if it resumed at `offset`.
    fn read_again(&self, source_offset: i64, offset: i64) -> u64 {
        let positions = self.positions(source_offset, offset);
        positions.map(|Position { consumed, passed }| consumed.saturating_sub(passed)).sum()
    }

    /// The most records that any translation would make the group read again. Translations into the
    /// backlog that waited for the mirror to start do not count, unless one is the last of all.
    fn most_read_again(&self) -> Option<u64> {
        let started_ms = self.partition.started_ms();
        let mut records = self.partition.committed();
        let backlog_end = records
            .find(|record| record.row.live_ms().is_some_and(|read_ms| read_ms >= started_ms))
            .map(|record| record.first_copy);
        let later = self
            .translations
            .iter()
            .skip_while(|translation| backlog_end.is_some_and(|end| translation.offset < end));
        let relevant = later.chain(self.translations.last());
        relevant
            .map(|translation| self.read_again(translation.source_offset, translation.offset))
            .max()
    }

    /// How many records the group would skip if it resumed at `offset`, including those that will
    /// be written between the end of the copy and `offset`.
    fn skipped(&self, source_offset: i64, offset: i64) -> u64 {
        let positions = self.positions(source_offset, offset);
        let skipped =
            positions.map(|Position { consumed, passed }| passed.saturating_sub(consumed));
        skipped.sum::<u64>() + self.beyond_end(offset)
    }

    /// By how much the offset exceeds the end of the copy; 0 if it does not, or the end is unknown.
    fn beyond_end(&self, offset: i64) -> u64 {
        let bounds = self.partition.copy.log.bounds.as_ref();
        bounds.map_or(0, |bounds| offset.max(bounds.end).abs_diff(bounds.end))
    }

    fn last_translation(&self, channel: Channel) -> Option<&Translation> {
        self.translations.iter().rfind(|translation| translation.channel == channel)
    }

    fn check_safety(&self, ledger: &mut Ledger) {
        ledger.count_examined(Subject::Translation, self.translations.len());
        let costs = self.translations.iter().map(|translation| {
            (self.skipped(translation.source_offset, translation.offset), translation)
        });
        let wrong: Vec<_> = costs.filter(|(skipped, _)| *skipped > 0).collect();
        let Some(&(count, worst)) = wrong.iter().max_by_key(|(skipped, _)| skipped) else { return };
        let (group, records) = (self.kind.as_str(), counted(count, "record"));
        let Translation { channel, source_offset, offset, .. } = *worst;
        let channel = noun(channel);
        let beyond = if self.beyond_end(offset) > 0 { ", beyond the end of the copy" } else { "" };
        let text = format!(
            "the {group} group would skip {records}: it had committed at most offset \
             {source_offset} of the source, and its {channel} was {offset}{beyond} \
             (unsafe: {} of {})",
            wrong.len(),
            counted(self.translations.len() as u64, "translation"),
        );
        let ruling = self.partition.unless_lossy().or(Ruling::unknown_if(
            wrong.iter().all(|(_, translation)| self.awaits_copies(translation)),
            "the mirror may have been about to copy them again",
        ));
        let at_ms = Some(worst.at_ms);
        let anomaly = Anomaly { kind: Kind::UnsafeTranslation, count, at_ms, text };
        self.partition.report(ledger, anomaly, ruling);
    }

    /// Whether the mirror was copying records a second time when the copy ended, and the rest of
    /// them would make the translation safe.
    fn awaits_copies(&self, &Translation { source_offset, offset, .. }: &Translation) -> bool {
        let ends = self.runs.iter().filter_map(|run| run.last());
        let Some(newest) = ends.max_by_key(|record| record.last_copy) else { return false };
        let first_pending = source_offset.max(newest.row.offset + 1);
        self.beyond_end(offset) == 0
            && self.skipped(source_offset, offset) == self.skipped(first_pending, offset)
    }

    /// Reports the first claimed channel whose translation is missing or stale.
    fn check_progress(&self, ledger: &mut Ledger) {
        let partition @ Partition { claims, observed, .. } = self.partition;
        // From offset 0 of the copy, the group would read every consumed record again.
        let consumed = self.read_again(self.committed, 0);
        ledger.count_examined(Subject::Progress, usize::from(consumed > 0));
        // No offset sync precedes the first record.
        if consumed == 0 {
            return;
        }
        let channels = [
            (Channel::Checkpoint, claims.checkpoints),
            (Channel::GroupOffset, claims.group_offsets),
        ];
        for (channel, is_claimed) in channels {
            if is_claimed && let Some((anomaly, ruling)) = self.lack_of_progress(channel, consumed)
            {
                let ruling =
                    ruling.or(Ruling::after_waiting(observed)).or(partition.unless_lossy());
                partition.report(ledger, anomaly, ruling);
                return;
            }
        }
    }

    /// Finds a missing or stale translation in one channel. `consumed` is the number of copied
    /// records below the group's committed offset.
    fn lack_of_progress(&self, channel: Channel, consumed: u64) -> Option<(Anomaly, Ruling)> {
        let anomaly = |kind: Kind, count: u64, state: String| {
            let text = format!(
                "the {} group would read {} again: it has committed offset {} of the source, \
                 and {state}",
                self.kind.as_str(),
                counted(count, "record"),
                self.committed,
            );
            Anomaly { kind, count, at_ms: None, text }
        };
        let Some(last) = self.last_translation(channel) else {
            let state = format!("it has no {}", noun(channel));
            return Some((anomaly(Kind::MissingTranslation, consumed, state), Ruling::Broken));
        };
        let count = self.read_again(self.committed, last.offset);
        let ruling = self.rule_on_staleness(last, count)?;
        let state = format!("its {} stayed at {}", noun(channel), last.offset);
        Some((anomaly(Kind::StaleTranslation, count, state), ruling))
    }

    /// Rules on the group's last translation, at which it would read `read_again` records again.
    /// `None`: the translation is as precise as can be expected.
    fn rule_on_staleness(&self, last: &Translation, read_again: u64) -> Option<Ruling> {
        let (passed, _) = self.partition.split_at_mirror();
        let newest = passed.last()?;
        if self.committed <= newest.row.offset {
            return self.rule_on_lagging_group(last, read_again);
        }
        // A task that is killed loses the offset sync of its last records, and no later task writes
        // it. One that keeps running writes it with its next commit (KAFKA-15906).
        let healed_ms = self.partition.observed.healed_ms;
        let is_copied_after_healing = newest
            .copied_ms
            .is_some_and(|copied_ms| healed_ms.is_none_or(|at_ms| copied_ms > at_ms));
        let mut run_ends = self.runs.iter().filter_map(|run| run.last());
        let is_last_in_copy = run_ends.all(|record| record.last_copy <= newest.first_copy);
        let was_undisturbed = is_copied_after_healing && is_last_in_copy;
        match was_undisturbed {
            true => (read_again > 0).then_some(Ruling::Broken),
            false => (read_again > SYNC_DISTANCE)
                .then(|| Ruling::Unknown("a fault may have lost the last offset syncs".into())),
        }
    }

    /// Like [`Self::rule_on_staleness`], for a group that has not consumed all copied records.
    fn rule_on_lagging_group(&self, last: &Translation, read_again: u64) -> Option<Ruling> {
        let Partition { source, copy, .. } = self.partition;
        let lag = source.log.rows.last()?.offset.abs_diff(self.committed) + 1;
        // The translations of other groups show which offset syncs there were.
        let mut others = copy.groups.values().flat_map(|offsets| &offsets.translations);
        let is_much_better = |other: &Translation| {
            other.source_offset <= self.committed
                && self.read_again(self.committed, other.offset) <= read_again / 2
        };
        if read_again > LAG_FACTOR * lag + SYNC_DISTANCE && others.any(is_much_better) {
            return Some(Ruling::Broken);
        }
        let has_advanced =
            self.translations.iter().any(|translation| translation.offset < last.offset);
        (!has_advanced && read_again > USUAL_LAG_FACTOR * lag + SYNC_DISTANCE)
            .then(|| Ruling::Unknown("it never advanced, but may in a longer run".into()))
    }
}

fn noun(channel: Channel) -> &'static str {
    match channel {
        Channel::Checkpoint => "checkpoint",
        Channel::GroupOffset => "offset on the target",
    }
}
