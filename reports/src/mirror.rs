//! The figures of a mirror and its drill, in the same words for page, terminal and Markdown.

use crate::facts::{Facts, MIRROR, Mirror, MirrorFigures};
use crate::formatting::{counted, duration, grouped};
use mirror_checker::history::Departure;
use mirror_checker::report::Move;

/// One main figure of the run.
pub(crate) struct Figure {
    pub name: &'static str,
    pub value: String,
    /// What it counts, and related figures.
    pub detail: String,
    /// It counts records that a consumer does not get.
    pub is_loss: bool,
}

impl Figure {
    fn new(name: &'static str, value: String, detail: String) -> Figure {
        Figure { name, value, detail, is_loss: false }
    }
}

pub(crate) fn records(count: Option<u64>) -> String {
    count.map_or("unknown".into(), |count| counted(count, "record", "records"))
}

pub(crate) fn number(count: Option<u64>) -> String {
    count.map_or("unknown".into(), grouped)
}

pub(crate) fn time(ms: Option<u64>) -> String {
    ms.map_or("unknown".into(), duration)
}

/// `MirrorMaker 4.3.1, 2 workers`
pub(crate) fn title(facts: &Facts) -> &str {
    facts.info.versions.get(MIRROR).map_or("a mirror", String::as_str)
}

/// `copied all 900 records, with 12 duplicates`
pub(crate) fn copied(mirror: &Mirror) -> String {
    let (all, copied) = (mirror.total(|flow| flow.records), mirror.total(|flow| flow.copied));
    let part = match copied {
        0 => return "was not observed to copy a record".into(),
        _ if copied == all => "all".into(),
        _ => format!("{} of", grouped(copied)),
    };
    let duplicates = match mirror.total(|flow| flow.duplicates) {
        0 => "no duplicate".into(),
        count => counted(count, "duplicate", "duplicates"),
    };
    format!("copied {part} {} records, with {duplicates}", grouped(all))
}

/// Why the clients moved.
pub(crate) fn departure(step: &Move) -> String {
    let from = step.from;
    match step.departure {
        Departure::Killed => format!("all nodes of {from} were killed"),
        Departure::CutOff => format!("{from} kept running, and the mirror's link to it was cut"),
        Departure::Abandoned => format!("the clients left {from}; it and the mirror kept running"),
        Departure::Planned => format!("the clients began to move back to {}", from.other()),
    }
}

pub(crate) fn figures(mirror: &Mirror) -> Vec<Figure> {
    let all = mirror.figures();
    let mut figures = match mirror.failover() {
        Some(failover) => drill_figures(mirror, failover, &all),
        None => translation_figures(&all),
    };
    let most = all.lag_max_ms.map_or("no record was read on both clusters".into(), |max_ms| {
        format!("median; up to {} and {}", duration(max_ms), records(all.lag_max_records))
    });
    figures.push(Figure::new("Mirror lag", time(all.lag_p50_ms), most));
    figures
}

fn drill_figures(mirror: &Mirror, failover: &Move, all: &MirrorFigures) -> Vec<Figure> {
    let back = mirror.report.moves.iter().find(|step| step.departure == Departure::Planned);
    let figure =
        |name, what: &str, of: fn(&Move) -> Option<u64>, text: fn(Option<u64>) -> String| {
            let back = back.map(|back| format!("; failback: {}", text(of(back))));
            Figure::new(name, text(of(failover)), format!("{what}{}", back.unwrap_or_default()))
        };
    let mut skipped = figure("Skipped", "by the drill's group", |step| step.skipped, records);
    skipped.is_loss = mirror.report.moves.iter().any(|step| step.skipped > Some(0));
    let mut figures = vec![
        rpo(failover),
        figure("Producer RTO", "until writes resumed", |step| step.producer_rto_ms, time),
        figure("Consumer RTO", "until processing resumed", |step| step.consumer_rto_ms, time),
        figure("Read again", "by the drill's group", |step| step.read_again, records),
        skipped,
    ];
    // The drill uses only one of the translations.
    figures.extend(translation_figures(all).into_iter().filter(|figure| figure.is_loss));
    figures
}

fn rpo(failover: &Move) -> Figure {
    let (from, to) = (failover.from, failover.from.other());
    let Some(rpo) = failover.rpo else {
        return Figure::new("RPO", "unknown".into(), format!("{to} was not read to its end"));
    };
    let value = format!("{}, {}", records(Some(rpo.records)), duration(rpo.ms));
    let detail = match rpo.records {
        _ if failover.departure == Departure::Abandoned => {
            format!("a lower bound: {from} was still mirrored")
        }
        0 => format!("{to} had all that {from} had acknowledged"),
        _ => format!("missing on {to}; {} copied after {from} returned", grouped(rpo.copied_later)),
    };
    Figure { name: "RPO", value, detail, is_loss: rpo.records > 0 }
}

fn translation_figures(all: &MirrorFigures) -> Vec<Figure> {
    let figure = |name, count| {
        Figure::new(name, records(count), "a group at its worst translated offsets".into())
    };
    vec![
        figure("Would read again", all.would_read_again),
        Figure { is_loss: all.would_skip > Some(0), ..figure("Would skip", all.would_skip) },
    ]
}

/// The figures that were measured, in one line.
pub(crate) fn one_line(all: &MirrorFigures) -> String {
    let parts = [
        all.rpo_ms.map(|ms| format!("RPO {} ({})", records(all.rpo_records), duration(ms))),
        all.producer_rto_ms.map(|ms| format!("producer RTO {}", duration(ms))),
        all.consumer_rto_ms.map(|ms| format!("consumer RTO {}", duration(ms))),
        all.duplicates.map(|count| format!("duplicates {}", grouped(count))),
        Some(format!("longest lag {}", time(all.lag_max_ms))),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(", ")
}
