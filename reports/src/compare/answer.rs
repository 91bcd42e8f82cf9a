//! The sentences of a comparison that its page and the terminal share: what to use, what it costs,
//! and what is missing.

use super::samples::{GAP_MIN, TRIALS_MIN, Unit};
use super::year::End;
use super::{Cell, Column, Comparison, Cost, Samples, Setting, Trial, letter};
use crate::formatting::grouped;
use crate::outages::Proposal;
use model::outage_incident::GoverningSetting;
use model::verdict::VerdictKind;
use std::collections::{BTreeMap, BTreeSet};

pub struct Answer {
    /// Decides the colour: *held* only for a recommendation that held in all planned trials of all
    /// columns.
    pub tone: VerdictKind,
    pub headline: String,
    pub sentences: Vec<String>,
    /// The recommended properties, as the lines of a file.
    pub properties: Vec<String>,
}

pub fn answer(comparison: &Comparison) -> Answer {
    if comparison.has_program() {
        return super::program::answer(comparison);
    }
    let recommended = comparison.recommended.and_then(|at| comparison.settings.get(at));
    let is_broken = |cell: &Cell| cell.verdict() == Some(VerdictKind::Broken);
    let broken = comparison
        .settings
        .iter()
        .find_map(|setting| Some((setting, columns(comparison, setting, is_broken)?)));
    let mut answer = match (broken, recommended) {
        (Some((setting, columns)), _) => Answer {
            tone: VerdictKind::Broken,
            headline: format!(
                "BROKEN: the cluster{} broke a promise of {} in {columns}",
                match comparison.info.driver() {
                    _ if comparison.has_mirror() => " or the mirror",
                    Some(_) => " or the client",
                    None => "",
                },
                setting.label
            ),
            sentences: vec![match comparison.has_mirror() {
                true => "The report of the trial has the proof, and says what to change.".into(),
                false => "No setting is at fault. The report of the trial has the proof.".into(),
            }],
            properties: Vec::new(),
        },
        (None, Some(setting)) => recommendation(comparison, setting),
        (None, None) => Answer {
            tone: VerdictKind::Unknown,
            headline: "No setting can be recommended".into(),
            sentences: vec![
                "None had a promise that held in every trial. Zero losses without a promise do not \
                 count.".into()
            ],
            properties: Vec::new(),
        },
    };
    answer.sentences.insert(1, super::present::sentence(comparison));
    answer.sentences.push(losses(comparison));
    answer.sentences.retain(|sentence| !sentence.is_empty());
    answer
}

/// The names of the columns in which a setting has such a cell.
pub(super) fn columns(
    comparison: &Comparison,
    setting: &Setting,
    is_such: impl Fn(&Cell) -> bool,
) -> Option<String> {
    let such = comparison.columns.iter().zip(&setting.cells).filter(|(_, cell)| is_such(cell));
    let names = Vec::from_iter(such.map(|(column, _)| column.name.as_str()));
    let (last, others) = names.split_last()?;
    Some(if others.is_empty() {
        last.to_string()
    } else {
        format!("{} and {last}", others.join(", "))
    })
}

fn recommendation(comparison: &Comparison, setting: &Setting) -> Answer {
    let is_held = |cell: &Cell| cell.verdict() == Some(VerdictKind::Held);
    let with = |verdict| columns(comparison, setting, |cell| cell.verdict() == verdict);
    let trials = setting.cells.iter().filter(|cell| is_held(cell)).flat_map(|cell| &cell.trials);
    let records = grouped(trials.map(|trial| trial.reported).sum::<u64>());
    let held = match setting.cells.len() {
        count if count > 2 && setting.cells.iter().all(is_held) => format!("all {count} faults"),
        _ => with(Some(VerdictKind::Held)).unwrap_or_default(),
    };
    let mut first = match comparison.has_mirror() {
        true => format!("The mirror and both clusters kept their promises under {held}."),
        false => {
            format!("It lost none of {records} acknowledged records in {held}, as it promises.")
        }
    };
    first.extend(
        with(Some(VerdictKind::NotPromised))
            .map(|names| format!(" No compared setting is safe in {names}.")),
    );
    first.extend(
        with(Some(VerdictKind::Unknown)).map(|names| format!(" The result of {names} is unknown.")),
    );
    first.extend(with(None).map(|names| format!(" Not tested: {names}.")));
    let is_equal = |other: &Setting| {
        other.label != setting.label
            && other.cells.iter().map(is_held).eq(setting.cells.iter().map(is_held))
    };
    let equal = comparison.settings.iter().enumerate().filter(|(_, other)| is_equal(other));
    // A tie is no reason to replace a library or a mirror.
    let is_tie = (setting.label.contains("client=") || comparison.has_mirror())
        && equal.clone().any(|(_, other)| other.properties == setting.properties);
    let equal = Vec::from_iter(equal.map(|(row, _)| letter(row))).join(", ");
    if !equal.is_empty() {
        first += &format!(" Other settings that held in the same faults: {equal}.");
        if setting.cells.iter().all(|cell| cell.trials.len() < TRIALS_MIN) {
            first += &format!(
                " Their outages and costs were not compared: that needs {TRIALS_MIN} trials."
            );
        }
    }
    if setting.needs_all_replicas() {
        first += " But it accepts no write while one replica is down: use a replication factor \
                  above min.insync.replicas.";
    }
    let is_complete = setting.cells.iter().all(|cell| is_held(cell) && cell.missing.is_none());
    let mut properties = Vec::new();
    for (place, of_place) in &setting.properties {
        properties.push(match setting.replication_factor.filter(|_| place == "topic") {
            Some(factor) => format!("# topic, with replication factor {factor}"),
            None => format!("# {place}"),
        });
        properties.extend(of_place.iter().map(|(name, value)| format!("{name}={value}")));
    }
    let [outages, shorten] = outages(comparison, setting);
    Answer {
        tone: if is_complete && !setting.needs_all_replicas() {
            VerdictKind::Held
        } else {
            VerdictKind::Unknown
        },
        headline: format!(
            "{}{}",
            match is_tie {
                true => format!("{} held, and so did {equal}", setting.label),
                false => format!("Use {}", setting.label),
            },
            if is_complete { "" } else { ", as far as it was tested" }
        ),
        sentences: match comparison.has_mirror() {
            true => vec![first, super::mirror::cost(comparison, setting)],
            false => vec![
                first,
                cost(comparison, setting),
                outages,
                shorten,
                too_strict(comparison, setting)
                    .unwrap_or_else(|| shorter_outage(comparison, setting)),
            ],
        },
        properties,
    }
}

/// How many settings lost records, and which of their properties allowed that.
fn losses(comparison: &Comparison) -> String {
    const WEAKNESSES: [(&str, &str, &str); 4] = [
        ("acks", "0", "waits for no broker"),
        ("acks", "1", "waits for no follower"),
        ("min.insync.replicas", "1", "accepts a single copy"),
        ("unclean.leader.election.enable", "true", "elects replicas that lag"),
    ];
    let losing =
        comparison.settings.iter().filter(|setting| setting.cells.iter().any(Cell::has_loss));
    let count = losing.clone().count();
    if count == 0 {
        return String::new();
    }
    // A property explains a loss only if settings without it held in that column, and none with it.
    let explains = |name: &str, value: &str, at: usize| {
        let all = comparison.settings.iter();
        let held = all
            .filter(|other| other.cells.get(at).and_then(Cell::verdict) == Some(VerdictKind::Held));
        held.map(|other| other.property(name) != Some(value)).min() == Some(true)
    };
    let cells = losing.flat_map(|setting| {
        setting.cells.iter().enumerate().map(move |(at, cell)| (setting, at, cell))
    });
    let allowed = cells
        .filter(|(.., cell)| cell.has_loss() && cell.verdict() == Some(VerdictKind::NotPromised));
    let weaknesses = allowed.filter_map(|(setting, at, _)| {
        WEAKNESSES.iter().find(|(name, value, _)| {
            setting.property(name) == Some(value) && explains(name, value, at)
        })
    });
    let reasons =
        BTreeSet::from_iter(weaknesses.map(|(name, value, why)| format!("{name}={value} {why}")));
    let reasons = if reasons.is_empty() {
        String::new()
    } else {
        format!(": {}", Vec::from_iter(reasons).join(", "))
    };
    format!("{count} of the {} settings lost records{reasons}.", comparison.settings.len())
}

/// Names a setting whose writes depend on brokers that this one can spare.
fn too_strict(comparison: &Comparison, setting: &Setting) -> Option<String> {
    let stops = |cell: &Cell| cell.courses().any(|course| course.outage_end == End::WithFault);
    let stopping = |setting: &Setting| setting.cells.iter().filter(|cell| stops(cell)).count();
    let (row, strict) = comparison
        .settings
        .iter()
        .enumerate()
        .find(|(_, other)| other.needs_all_replicas() && stopping(other) > stopping(setting))?;
    Some(format!(
        "Setting {} cannot spare a broker: its writes stop for the whole fault in {} of {} \
         faults.",
        letter(row),
        stopping(strict),
        strict.cells.len()
    ))
}

/// The largest gain against another setting that held in the same column.
fn shorter_outage(comparison: &Comparison, setting: &Setting) -> String {
    let gains = setting.cells.iter().enumerate().flat_map(|(at, own)| {
        let rows = comparison.column(at).enumerate();
        let longer = rows.filter(|(_, other)| {
            other.verdict() == Some(VerdictKind::Held)
                && other.outage_ms().exceeds(&own.outage_ms())
        });
        longer.filter_map(move |(row, other)| {
            Some((at, row, own.outage_ms().spread()?.median, other.outage_ms().spread()?.median))
        })
    });
    let largest = gains.max_by_key(|(.., own_ms, other_ms)| (other_ms - own_ms) as u64);
    largest.map_or(String::new(), |(at, row, own_ms, other_ms)| {
        format!(
            "In {}, its writes stop for {}, against {} with setting {}.",
            comparison.columns[at].name,
            Unit::Seconds.text(own_ms),
            Unit::Seconds.text(other_ms),
            letter(row)
        )
    })
}

/// Where its writes stop for the whole fault, its longest other outages, and what shortens them.
fn outages(comparison: &Comparison, setting: &Setting) -> [String; 2] {
    let cells = comparison.columns.iter().zip(&setting.cells);
    let longest = cells.filter_map(|(column, cell)| {
        let trials = cell.trials.iter().filter(|trial| trial.outage_ms > Some(0));
        Some((column, trials.max_by_key(|trial| trial.outage_ms)?))
    });
    let (whole, mut others): (Vec<_>, Vec<_>) = longest.partition(|(_, trial)| {
        trial.course.is_some_and(|course| course.outage_end.as_observed() == End::WithFault)
    });
    let length_ms = |(_, trial): &(&Column, &Trial)| trial.outage_ms.unwrap_or(0) as f64;
    let longest_ms = others.iter().map(length_ms).fold(0.0, f64::max);
    others.retain(|outage| length_ms(outage) * GAP_MIN >= longest_ms);
    let mut parts = Vec::new();
    if !whole.is_empty() {
        parts.push(format!("the whole fault in {}", with_causes(&whole)));
    }
    if !others.is_empty() {
        parts.push(format!("{} in {}", Unit::Seconds.text(longest_ms), with_causes(&others)));
    }
    if parts.is_empty() {
        return Default::default();
    }
    let named = whole.into_iter().chain(others);
    [format!("At worst, its writes stop for {}.", parts.join(", and for ")), shorten(named)]
}

/// The values that the reports of these trials propose, each with its columns.
fn shorten<'a>(outages: impl Iterator<Item = (&'a Column, &'a Trial)>) -> String {
    let proposed = |trial: &Trial| {
        let phase = trial.longest_phase.as_ref()?;
        let setting = phase.setting.as_ref()?;
        let proposal =
            Proposal::for_setting(phase.kind, setting, &setting.name, trial.outage_ms?).ok()?;
        Some(format!("{}={}", setting.name, proposal.value))
    };
    let mut columns: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (column, trial) in outages {
        if let Some(value) = proposed(trial) {
            columns.entry(value).or_default().push(&column.name);
        }
    }
    if columns.is_empty() {
        return String::new();
    }
    let advice = columns.iter().map(|(value, names)| format!("{value} for {}", names.join(", ")));
    format!("Try {}. The cells' reports have the risks.", Vec::from_iter(advice).join(", and "))
}

/// The names of the columns, grouped by the setting that governs the longest phase of the trial's
/// outage. Columns without such a setting come last, so that no cause seems to be theirs.
fn with_causes(outages: &[(&Column, &Trial)]) -> String {
    let mut columns: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    let mut without_cause = Vec::new();
    for (column, trial) in outages {
        match trial.longest_phase.as_ref().and_then(|phase| phase.setting.as_ref()) {
            Some(GoverningSetting { place, name, value, .. }) => {
                let cause = format!("the {}'s {name}={value}", place.as_str());
                columns.entry(cause).or_default().push(&column.name);
            }
            None => without_cause.push(column.name.clone()),
        }
    }
    let groups = columns
        .iter()
        .map(|(cause, names)| format!("{} (because of {cause})", names.join(" and ")));
    Vec::from_iter(groups.chain(without_cause)).join(" and ")
}

/// Compares with the best of the settings that are better by more than the noise.
fn cost(comparison: &Comparison, setting: &Setting) -> String {
    let compare = |name: &str, of: fn(&Cost) -> &Samples, unit: Unit, is_higher_better: bool| {
        let own = Some(of(&setting.cost)).filter(|own| own.shows_noise())?;
        let others = comparison.settings.iter().map(|other| of(&other.cost)).enumerate();
        let are_all_measured = others.clone().all(|(_, other)| other.shows_noise());
        let better =
            others.filter(
                |(_, other)| if is_higher_better { other.exceeds(own) } else { own.exceeds(other) },
            );
        let own = own.spread()?.median;
        let medians = better.filter_map(|(row, other)| Some((row, other.spread()?.median)));
        Some(
            match medians
                .max_by(|median, other| (median.1 - own).abs().total_cmp(&(other.1 - own).abs()))
            {
                Some((row, best)) => format!(
                    "its {name} is {}, against {} with setting {}",
                    unit.text(own),
                    unit.text(best),
                    letter(row)
                ),
                None if are_all_measured => {
                    format!("no setting has a better {name} beyond the noise")
                }
                None => format!("its {name} is {}", unit.text(own)),
            },
        )
    };
    let parts = [
        compare("median latency", |cost| &cost.latency_p50_ms, Unit::Milliseconds, false),
        compare("throughput", |cost| &cost.throughput_per_s, Unit::Thousands, true),
    ];
    let parts = Vec::from_iter(parts.into_iter().flatten());
    if parts.is_empty() || comparison.settings.len() < 2 {
        String::new()
    } else {
        format!("Without faults, {}.", parts.join("; "))
    }
}

/// What was not measured or is unknown, each with its reason. Rows of a column with the same reason
/// are named together.
pub fn gaps(columns: &[Column], settings: &[Setting]) -> Vec<(String, String)> {
    let mut gaps = Vec::new();
    let mut add = |name: &str, reasons: Vec<Option<&String>>| {
        for (row, why) in reasons.iter().enumerate() {
            let Some(text) = why.filter(|_| !reasons[..row].contains(why)) else { continue };
            let rows = Vec::from_iter(
                (0..reasons.len()).filter(|other| reasons[*other] == *why).map(letter),
            );
            let what = if rows.len() == reasons.len() {
                name.to_string()
            } else {
                format!("{name} ({})", rows.join(", "))
            };
            gaps.push((what, text.clone()));
        }
    };
    for (at, column) in columns.iter().enumerate() {
        let cells = || settings.iter().filter_map(|setting| setting.cells.get(at));
        let unknown = cells()
            .map(|cell| cell.trials.iter().find(|trial| trial.verdict == VerdictKind::Unknown));
        add(&column.name, unknown.map(|trial| Some(&trial?.because)).collect());
        add(&column.name, cells().map(|cell| cell.missing.as_ref()).collect());
    }
    add("without faults", settings.iter().map(|setting| setting.cost.missing.as_ref()).collect());
    gaps
}
