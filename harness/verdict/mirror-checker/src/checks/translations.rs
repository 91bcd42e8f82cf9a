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
/// With a margin, because no bound is documented.
const LAG_FACTOR: u64 = 16;
/// Twice the default of `offset.lag.max`, the distance between two offset syncs.
const SYNC_DISTANCE: u64 = 200;

/// The groups of one flow.
#[derive(Default)]
pub(crate) struct Groups {
    measured: BTreeMap<String, Group>,
}

impl Groups {
    pub fn check(&mut self, partition: &Partition, ledger: &mut Ledger) {
        if let Some(why) = partition.doubt() {
            ledger.miss(Subject::Translation, &why);
            ledger.miss(Subject::Progress, why);
        }
        let copied: Vec<_> = partition.committed().filter(|record| record.is_copied()).collect();
        let runs: Vec<_> =
            copied.chunk_by(|record, next| record.last_copy < next.last_copy).collect();
        for (name, offsets) in &partition.source.groups {
            let Some(&kind) = partition.observed.groups.get(name) else { continue };
            let on_target = partition.copy.groups.get(name);
            let translations = on_target.map_or(&[][..], |offsets| &offsets.translations);
            let committed = offsets.committed.unwrap_or(0);
            let check = Check { partition, runs: &runs, kind, committed, translations };
            check.safety(ledger);
            // The drill's group has members on the target, and then gets no offsets.
            if kind != GroupKind::Drill {
                check.progress(ledger);
            }
            self.add(name, &check);
        }
    }

    fn add(&mut self, name: &str, check: &Check) {
        let group = self.measured.entry(name.into()).or_insert_with(|| Group {
            name: name.into(),
            kind: check.kind,
            copy: check.partition.copy_topic.name.clone(),
            translations: 0,
            most_read_again: Some(0),
            read_again: Some(0),
            skipped: Some(0),
        });
        let is_known = check.partition.doubt().is_none();
        // One unknown partition makes the sum unknown.
        let add = |sum: &mut Option<u64>, part: Option<u64>| {
            *sum = match (*sum, part) {
                (Some(sum), Some(part)) if is_known => Some(sum.saturating_add(part)),
                _ => None,
            };
        };
        let last = check.last(Channel::GroupOffset).or(check.last(Channel::Checkpoint));
        let read_again = match last {
            Some(last) if check.kind != GroupKind::Drill => {
                Some(check.read_again(check.committed, last.offset))
            }
            _ => None,
        };
        let skipped = check
            .translations
            .iter()
            .map(|translation| check.skipped(translation.source_offset, translation.offset));
        group.translations += check.translations.len() as u64;
        add(&mut group.read_again, read_again);
        add(&mut group.most_read_again, check.most_read_again().max(read_again));
        add(&mut group.skipped, skipped.max());
    }

    pub fn measurements(self) -> impl Iterator<Item = Group> {
        self.measured.into_values()
    }
}

/// One group in one partition.
struct Check<'a> {
    partition: &'a Partition<'a>,
    /// The copied records, in runs in which their offsets ascend on both sides; usually one.
    runs: &'a [&'a [&'a Record<'a>]],
    kind: GroupKind,
    committed: i64,
    translations: &'a [Translation],
}

impl Check<'_> {
    /// For each run: how many of its records are below each of the two offsets.
    fn positions(&self, source_offset: i64, offset: i64) -> impl Iterator<Item = (u64, u64)> {
        self.runs.iter().map(move |run| {
            let consumed = run.partition_point(|record| record.row.offset < source_offset);
            (consumed as u64, run.partition_point(|record| record.last_copy < offset) as u64)
        })
    }

    fn read_again(&self, source_offset: i64, offset: i64) -> u64 {
        let positions = self.positions(source_offset, offset);
        positions.map(|(consumed, passed)| consumed.saturating_sub(passed)).sum()
    }

    /// Of the translations into the backlog of the mirror's start, only a last one counts.
    fn most_read_again(&self) -> Option<u64> {
        let started_ms = Some(self.partition.started_ms());
        let mut records = self.partition.committed();
        let backlog_end = records
            .find(|record| record.row.live_ms() >= started_ms)
            .map(|record| record.first_copy);
        let later = self
            .translations
            .iter()
            .skip_while(|translation| Some(translation.offset) < backlog_end);
        let counted = later.chain(self.translations.last());
        counted
            .map(|translation| self.read_again(translation.source_offset, translation.offset))
            .max()
    }

    /// With the records that will be written between the end of the copy and `offset`.
    fn skipped(&self, source_offset: i64, offset: i64) -> u64 {
        let positions = self.positions(source_offset, offset);
        let skipped = positions.map(|(consumed, passed)| passed.saturating_sub(consumed));
        skipped.sum::<u64>() + self.beyond_end(offset)
    }

    fn beyond_end(&self, offset: i64) -> u64 {
        let bounds = self.partition.copy.log.bounds.as_ref();
        bounds.map_or(0, |bounds| offset.max(bounds.end).abs_diff(bounds.end))
    }

    fn last(&self, channel: Channel) -> Option<&Translation> {
        self.translations.iter().rfind(|translation| translation.channel == channel)
    }

    fn safety(&self, ledger: &mut Ledger) {
        ledger.examine(Subject::Translation, self.translations.len());
        let costs = self.translations.iter().map(|translation| {
            (self.skipped(translation.source_offset, translation.offset), translation)
        });
        let wrong: Vec<_> = costs.filter(|(skipped, _)| *skipped > 0).collect();
        let Some(&(count, worst)) = wrong.iter().max_by_key(|(skipped, _)| skipped) else { return };
        let text = format!(
            "the {} group would skip {}: it had committed at most offset {} of the source, and \
             its {} was {}{} (unsafe: {} of {})",
            self.kind.as_str(),
            counted(count, "record"),
            worst.source_offset,
            noun(worst.channel),
            worst.offset,
            if self.beyond_end(worst.offset) > 0 { ", beyond the end of the copy" } else { "" },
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

    /// Whether the copy ends within a repetition, whose rest would make the translation safe.
    fn awaits_copies(&self, &Translation { source_offset, offset, .. }: &Translation) -> bool {
        let ends = self.runs.iter().filter_map(|run| run.last());
        let Some(newest) = ends.max_by_key(|record| record.last_copy) else { return false };
        let rest = source_offset.max(newest.row.offset + 1);
        self.beyond_end(offset) == 0
            && self.skipped(source_offset, offset) == self.skipped(rest, offset)
    }

    /// Reports the first claimed channel whose translation is missing or stale.
    fn progress(&self, ledger: &mut Ledger) {
        let partition @ Partition { claims, observed, .. } = self.partition;
        let consumed = self.read_again(self.committed, 0);
        ledger.examine(Subject::Progress, usize::from(consumed > 0));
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

    /// `consumed`: the number of copied records below the group's committed offset.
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
        let Some(last) = self.last(channel) else {
            let state = format!("it has no {}", noun(channel));
            return Some((anomaly(Kind::MissingTranslation, consumed, state), Ruling::Broken));
        };
        let count = self.read_again(self.committed, last.offset);
        let ruling = self.staleness(last, count)?;
        let state = format!("its {} stayed at {}", noun(channel), last.offset);
        Some((anomaly(Kind::StaleTranslation, count, state), ruling))
    }

    /// `None`: the group's last translation is as precise as can be expected.
    fn staleness(&self, last: &Translation, read_again: u64) -> Option<Ruling> {
        let newest = self.partition.split_at_mirror().0.last()?;
        if self.committed <= newest.row.offset {
            return self.staleness_with_lag(last, read_again);
        }
        // A task that is killed loses the offset sync of its last records, and no later task writes
        // it. One that keeps running writes it with its next commit (KAFKA-15906).
        let was_undisturbed = newest.copied_ms > self.partition.observed.healed_ms
            && self
                .runs
                .iter()
                .flat_map(|run| run.last())
                .all(|record| record.last_copy <= newest.first_copy);
        match was_undisturbed {
            true => (read_again > 0).then_some(Ruling::Broken),
            false => (read_again > SYNC_DISTANCE)
                .then(|| Ruling::Unknown("a fault may have lost the last offset syncs".into())),
        }
    }

    fn staleness_with_lag(&self, last: &Translation, read_again: u64) -> Option<Ruling> {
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
