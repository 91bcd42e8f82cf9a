//! Chooses the setting that a comparison recommends.
//!
//! A setting qualifies if it held in every column in which any setting held. The strongest one is
//! recommended, unless a weaker one is cheaper beyond the noise and has held in all trials of all
//! columns: what was not tested may be just what it does not survive. Of equally strong settings,
//! one with clearly shorter outages is recommended.

use super::layout::Layout;
use model::settings::Commits;
use model::verdict::VerdictKind;
use plan::{Flush, Plan};
use reports::compare::{Cell, Comparison, Cost};

pub fn recommend(comparison: &Comparison, layout: &Layout) -> Option<usize> {
    // No order of strength is known for the configurations of a program.
    if layout.plans().any(|plan| plan.program.is_some()) {
        return None;
    }
    let settings = &comparison.settings;
    let is = |verdict| move |cell: &Cell| cell.verdict() == Some(verdict);
    let is_held = is(VerdictKind::Held);
    let survived = Vec::from_iter(
        (0..comparison.columns.len()).filter(|at| comparison.column(*at).any(is_held)),
    );
    if survived.is_empty()
        || settings.iter().flat_map(|setting| &setting.cells).any(is(VerdictKind::Broken))
    {
        return None;
    }
    let qualified = Vec::from_iter(
        (0..settings.len())
            .filter(|row| survived.iter().all(|at| is_held(&settings[*row].cells[*at]))),
    );
    let is_proven =
        |row: usize| settings[row].cells.iter().all(|cell| is_held(cell) && cell.missing.is_none());
    // The latencies of different clients include different drivers.
    let client = |row: usize| layout.plan(row).map(|plan| &plan.workload.client);
    let strength = |row: &usize| layout.plan(*row).map(strength);
    let is_better = |better: usize, row: usize| {
        let (one, other) = (&settings[better], &settings[row]);
        let is_as_strong = strength(&better) == strength(&row);
        match (one.has_shorter_outages(other), other.has_shorter_outages(one)) {
            (is_shorter, is_longer) if is_as_strong && is_shorter != is_longer => is_shorter,
            _ => is_cheaper(&one.cost, &other.cost),
        }
    };
    let is_beaten = |row: usize| {
        qualified.iter().any(|other| {
            is_proven(*other)
                && client(*other) == client(row)
                && !settings[*other].needs_all_replicas()
                && is_better(*other, row)
        })
    };
    let best = qualified.iter().copied().filter(|row| !is_beaten(*row)).max_by_key(strength)?;
    // A setting is not the best one only because a stronger one has no result.
    let is_open = |row: &usize| {
        survived.iter().all(|at| !is(VerdictKind::NotPromised)(&settings[*row].cells[*at]))
    };
    (is_proven(best)
        || (0..settings.len()).filter(is_open).all(|row| strength(&row) <= strength(&best)))
    .then_some(best)
}

fn is_cheaper(candidate: &Cost, other: &Cost) -> bool {
    let is_better = |cost: &Cost, other: &Cost| {
        other.latency_p50_ms.exceeds(&cost.latency_p50_ms)
            || cost.throughput_per_s.exceeds(&other.throughput_per_s)
    };
    is_better(candidate, other) && !is_better(other, candidate)
}

/// Orders plans by what they promise. Of those with several copies, one that accepts writes while a
/// broker is down is the better one.
fn strength(plan: &Plan) -> impl Ord + use<> {
    let (topic, workload) = (&plan.topic, &plan.workload);
    let copies = topic.min_insync_replicas.unwrap_or(1);
    let replication =
        (copies > 1, copies < topic.replication_factor, copies, topic.replication_factor);
    (
        workload.acks,
        topic.unclean != Some(true),
        replication,
        workload.commits != Some(Commits::Before),
        workload.idempotence,
        topic.flush == Flush::EveryBatch,
        plan.mirror.as_ref().map(|mirror| (mirror.exactly_once, mirror.read_committed)),
    )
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
