//! The parts of the page that only a run with a mirror has.

use crate::facts::Facts;
use crate::formatting::{duration, duration_or_dash, grouped};
use crate::mirror::{self, Figure, number, time};
use mirror_checker::history::GroupKind;
use mirror_checker::report::{Flow, Group, Move};

/// The maximum number of rows of a table.
const ROWS_MAX: usize = 100;

pub(super) struct View {
    /// Follows the name of cluster A.
    pub title: String,
    pub figures: Vec<Figure>,
    pub tables: [Table; 3],
}

pub(super) struct Table {
    pub title: &'static str,
    pub head: &'static [&'static str],
    pub rows: Vec<Vec<String>>,
    pub omitted: usize,
    pub note: &'static str,
}

impl View {
    pub fn new(facts: &Facts) -> Option<View> {
        let mirror = facts.mirror.as_ref()?;
        let (report, b) = (&mirror.report, facts.cluster_b().map_or("B", |b| &b.info.target));
        let mut tables = [moves(&report.moves), flows(&report.flows), groups(&report.groups)];
        for table in &mut tables {
            table.omitted = table.rows.len().saturating_sub(ROWS_MAX);
            table.rows.truncate(ROWS_MAX);
        }
        let title = format!(" and {b} · {}", mirror::title(facts));
        Some(View { title, figures: mirror::figures(mirror), tables })
    }
}

fn moves(moves: &[Move]) -> Table {
    let row = |step: &Move| {
        vec![
            duration(step.left_ms),
            mirror::departure(step),
            time(step.moved_ms.map(|ms| ms.saturating_sub(step.left_ms))),
            time(step.producer_rto_ms),
            time(step.consumer_rto_ms),
            number(step.read_again),
            number(step.skipped),
        ]
    };
    Table {
        title: "Drill",
        head: &[
            "at",
            "event",
            "clients started after",
            "producer RTO",
            "consumer RTO",
            "read again",
            "skipped",
        ],
        rows: moves.iter().map(row).collect(),
        omitted: 0,
        note: "RPO: the drill's acknowledged records that the other cluster lacked during the \
               loss, and the age of the oldest one at the loss. RTO: from the event to the first \
               acknowledgement, or the first newly processed record, in the slowest partition. \
               Add the time that you need to decide on a failover and to redirect your clients.",
    }
}

fn flows(flows: &[Flow]) -> Table {
    let row = |flow: &Flow| {
        vec![
            format!("{} on {}", flow.copy, flow.from.other()),
            grouped(flow.records),
            grouped(flow.copied),
            grouped(flow.duplicates),
            duration_or_dash(flow.delay.map(|delay| delay.p50_ms)),
            duration_or_dash(flow.delay.map(|delay| delay.p99_ms)),
            duration_or_dash(flow.delay.map(|delay| delay.max_ms)),
        ]
    };
    Table {
        title: "Mirrored topics",
        head: &["copy", "source records", "copied", "duplicates", "median lag", "p99", "maximum"],
        rows: flows.iter().filter(|flow| flow.records > 0).map(row).collect(),
        omitted: 0,
        note: "Lag: from the first read of a record on the source to its first read on the target.",
    }
}

fn groups(groups: &[Group]) -> Table {
    let row = |group: &Group| {
        vec![
            group.copy.clone(),
            group.kind.as_str().into(),
            grouped(group.translations),
            number(group.skipped),
            number(group.most_read_again),
            if group.kind == GroupKind::Drill { "–".into() } else { number(group.read_again) },
        ]
    };
    Table {
        title: "Translated offsets",
        head: &["copy", "group", "checked", "would skip", "would read again", "after the load"],
        rows: groups.iter().map(row).collect(),
        omitted: 0,
        note: "The records that a group would skip or read again if it resumed at the worst \
               translated offset of each partition; and would read again at the last one.",
    }
}
