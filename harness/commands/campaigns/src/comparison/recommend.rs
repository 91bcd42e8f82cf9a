//! Chooses the setting that a comparison recommends.
//!
//! A setting qualifies if it held in every column in which any setting held. The strongest one is
//! recommended, unless a weaker one is cheaper beyond the noise and has held in all trials of all
//! columns: what was not tested may be just what it does not survive. Of equally strong settings,
//! one with clearly shorter outages is recommended.

use super::layout::Layout;
use model::settings::{Acks, Commits};
use model::verdict::VerdictKind;
use plan::{Flush, Plan};
use reports::compare::{Cell, Comparison, Cost, Setting};

/// The row of the recommended setting, if the results allow a recommendation.
pub fn recommend(comparison: &Comparison, layout: &Layout) -> Option<usize> {
    // No order of strength is known for the configurations of a program.
    if layout.plans().any(|plan| plan.program.is_some()) {
        return None;
    }
    let settings = &comparison.settings;
    let mut cells = settings.iter().flat_map(|setting| &setting.cells);
    if cells.any(|cell| cell.verdict() == Some(VerdictKind::Broken)) {
        return None;
    }
    let columns = 0..comparison.columns.len();
    let survivable_columns =
        Vec::from_iter(columns.filter(|at| comparison.column(*at).any(is_held)));
    if survivable_columns.is_empty() {
        return None;
    }
    let qualifies =
        |row: &usize| survivable_columns.iter().all(|at| is_held(&settings[*row].cells[*at]));
    let qualified = Vec::from_iter((0..settings.len()).filter(qualifies));
    let is_beaten = |row: usize| qualified.iter().any(|rival| beats(*rival, row, settings, layout));
    let row_strength = |row: usize| layout.plan(row).map(strength);
    let unbeaten = qualified.iter().copied().filter(|row| !is_beaten(*row));
    let best = unbeaten.max_by_key(|row| row_strength(*row))?;
    if is_proven(&settings[best]) {
        return Some(best);
    }
    // A setting is not the best one only because a stronger one has no result.
    for (row, setting) in settings.iter().enumerate() {
        let mut verdicts = survivable_columns.iter().map(|at| setting.cells[*at].verdict());
        let is_ruled_out = verdicts.any(|verdict| verdict == Some(VerdictKind::NotPromised));
        if !is_ruled_out && row_strength(row) > row_strength(best) {
            return None;
        }
    }
    Some(best)
}

fn is_held(cell: &Cell) -> bool {
    cell.verdict() == Some(VerdictKind::Held)
}

/// Whether it has held in all trials of all columns.
fn is_proven(setting: &Setting) -> bool {
    setting.cells.iter().all(|cell| is_held(cell) && cell.missing.is_none())
}

/// Whether the setting in `rival_row` is preferred to that in `row`, even if it is weaker.
fn beats(rival_row: usize, row: usize, settings: &[Setting], layout: &Layout) -> bool {
    let (rival, setting) = (&settings[rival_row], &settings[row]);
    if !is_proven(rival) || rival.needs_all_replicas() {
        return false;
    }
    // The latencies of different clients include different drivers.
    let client = |row: usize| layout.plan(row).map(|plan| &plan.workload.client);
    if client(rival_row) != client(row) {
        return false;
    }
    let is_as_strong = layout.plan(rival_row).map(strength) == layout.plan(row).map(strength);
    let has_shorter_outages = rival.has_shorter_outages(setting);
    // Outages decide between equally strong settings, if only one has clearly shorter ones.
    if is_as_strong && has_shorter_outages != setting.has_shorter_outages(rival) {
        return has_shorter_outages;
    }
    is_cheaper(&rival.cost, &setting.cost)
}

fn is_cheaper(candidate: &Cost, other: &Cost) -> bool {
    let is_better = |cost: &Cost, other: &Cost| {
        other.latency_p50_ms.exceeds(&cost.latency_p50_ms)
            || cost.throughput_per_s.exceeds(&other.throughput_per_s)
    };
    is_better(candidate, other) && !is_better(other, candidate)
}

/// Orders plans by what they promise. An earlier field takes precedence.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Strength {
    acks: Acks,
    has_clean_elections: bool,
    has_several_copies: bool,
    /// It accepts writes while a broker is down.
    has_spare_replica: bool,
    copies: u16,
    replication_factor: u16,
    commits_after_processing: bool,
    is_idempotent: bool,
    flushes_every_batch: bool,
    /// `None`: it has no mirror.
    mirrors_exactly_once: Option<bool>,
    mirrors_only_committed: Option<bool>,
}

fn strength(plan: &Plan) -> Strength {
    let Plan { topic, workload, mirror, .. } = plan;
    let copies = topic.min_insync_replicas.unwrap_or(1);
    Strength {
        acks: workload.acks,
        has_clean_elections: topic.unclean != Some(true),
        has_several_copies: copies > 1,
        has_spare_replica: copies < topic.replication_factor,
        copies,
        replication_factor: topic.replication_factor,
        commits_after_processing: workload.commits != Some(Commits::Before),
        is_idempotent: workload.idempotence,
        flushes_every_batch: topic.flush == Flush::EveryBatch,
        mirrors_exactly_once: mirror.as_ref().map(|mirror| mirror.exactly_once),
        mirrors_only_committed: mirror.as_ref().map(|mirror| mirror.read_committed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use reports::compare::{Outcome, Trial};
    use reports::count::Count;

    fn trial(verdict: VerdictKind) -> Trial {
        Trial {
            verdict,
            because: String::new(),
            outcome: Outcome::NoLoss,
            reported: 1,
            lost: Count::Known(0),
            duplicates: Count::Known(0),
            outage_ms: None,
            read_outage_ms: None,
            mirror: None,
            program: None,
            longest_phase: None,
            metadata_outage_ms: None,
            course: None,
            report: String::new(),
        }
    }

    /// The recommendation for a part of the shipped plan. The rows of acks=all have these verdicts
    /// (`-`: not run) and latencies.
    fn recommended(rows: [(&str, f64); 2]) -> Option<usize> {
        let shipped =
            plan::shipped::plan(plan::shipped::DEFAULT_COMPARISON).expect("it is shipped");
        let axes = [
            ("matrix.min_insync_replicas", "[1, 2]"),
            ("matrix.recipe", "['broker-kill', 'gc-stall', 'network-split', 'lost-disk']"),
        ];
        let axes = axes.map(|(axis, values)| plan::Override::parse(axis, values));
        let loaded = plan::load("p", shipped.text, &axes).expect("a valid plan");
        let layout = Layout::for_plan(&loaded);
        let mut comparison = crate::comparison::planned(&layout, Default::default(), 1);
        for (setting, (verdicts, latency_ms)) in
            comparison.settings.iter_mut().zip([("nnnn", 1.0); 4].into_iter().chain(rows))
        {
            setting.cost.latency_p50_ms = [latency_ms; 3].into_iter().collect();
            for (cell, letter) in setting.cells.iter_mut().zip(verdicts.chars()) {
                let all = [
                    VerdictKind::Held,
                    VerdictKind::NotPromised,
                    VerdictKind::Unknown,
                    VerdictKind::Broken,
                ];
                let Some(verdict) = all.into_iter().find(|kind| kind.as_str().starts_with(letter))
                else {
                    continue;
                };
                *cell = Cell { trials: vec![trial(verdict)], missing: None };
            }
        }
        recommend(&comparison, &layout)
    }

    #[test]
    fn of_equally_strong_settings_one_with_clearly_shorter_outages_is_recommended() {
        let text =
            "schema = 1\nname = 'p'\nmatrix.'workload.properties.socket.timeout.ms' = [9, 60]";
        let layout = Layout::for_plan(&plan::load("p", text, &[]).expect("a valid plan"));
        for (outages_ms, expected) in [([10_000, 60_000], 0), ([58_000, 60_000], 1)] {
            let mut comparison = crate::comparison::planned(&layout, Default::default(), 3);
            for (setting, outage_ms) in comparison.settings.iter_mut().zip(outages_ms) {
                let trial = Trial { outage_ms: Some(outage_ms), ..trial(VerdictKind::Held) };
                setting.cells = vec![Cell { trials: vec![trial; 3], missing: None }];
            }
            assert_eq!(recommend(&comparison, &layout), Some(expected));
        }
    }

    #[test]
    fn commits_before_processing_are_weaker_than_commits_after_it() {
        let text = "schema = 1\nname = \"p\"\n[workload]\nname = \"groups\"\n[matrix]\n\
                    \"workload.commits\" = [\"after\", \"before\"]";
        let cells = plan::load("p", text, &[]).expect("a valid plan").cells;
        assert!(strength(&cells[0].plan) > strength(&cells[1].plan));
    }

    #[test]
    fn a_weaker_setting_is_recommended_only_if_it_is_fully_tested_and_clearly_cheaper() {
        let (weaker, stronger) = (Some(4), Some(5));
        assert_eq!(recommended([("hhhn", 5.0), ("hhhh", 9.0)]), stronger);
        assert_eq!(recommended([("hhhh", 5.0), ("hhhh", 9.0)]), weaker);
        assert_eq!(recommended([("hhhh", 5.0), ("hhhh", 5.2)]), stronger, "within the noise");
        assert_eq!(recommended([("hhh-", 5.0), ("hhh-", 9.0)]), stronger, "no disk was lost");
        assert_eq!(recommended([("hhhn", 5.0), ("hhhn", 9.0)]), stronger, "a cluster without ELR");
        assert_eq!(recommended([("hhh-", 5.0), ("huh-", 9.0)]), None);
        assert_eq!(recommended([("bhhn", 5.0), ("hhhh", 9.0)]), None);
        assert_eq!(recommended([("----", 5.0), ("----", 9.0)]), None);
    }
}
