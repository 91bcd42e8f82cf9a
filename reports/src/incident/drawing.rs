//! Draws an incident as SVG: the replicas' logs, the election, and the log afterwards.
//!
//! A solid bar is known from acknowledgements or from the nodes' files; a dashed one is not known.
//! Horizontal positions are percentages and text is not scaled, so that it can be read at any width
//! from 320 pixels.

use super::Incident;
use super::loss::{Cause, Loss};
use super::loss_timeline::{offset, period};
use crate::chart::{coordinate, escape};
use crate::formatting::{duration, grouped};
use model::finding::Finding;
use model::loss_timeline::{CopyFate, ElectedFrom, LogEvent, Removal};
use model::settings::Acks;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Where the lost range begins and ends, in percent of the width.
const RANGE: (f64, f64) = (30.0, 94.0);
/// In pixels.
const BAR_HEIGHT: u32 = 24;
const LINE_HEIGHT: u32 = 20;
/// The most partitions in a drawing of findings, and the most findings in each.
const PARTITIONS_MAX: usize = 4;
const MARKS_MAX: usize = 50;
/// The most characters of a topic's name.
const NAME_MAX: usize = 24;

/// `number` makes the ids of a page's drawings unique. Empty: the incident has nothing to draw.
pub(super) fn drawing(incident: &Incident, number: usize) -> String {
    let mut canvas = Canvas::default();
    match (incident.losses.first(), incident.findings.first()) {
        (Some(loss), _) => Logs::new(loss).draw(&mut canvas),
        (None, Some(worst)) if !worst.finding.cycle.is_empty() => {
            return super::cycle::drawing(worst.finding, number);
        }
        (None, _) => positions(&mut canvas, incident.findings.iter().map(|shown| shown.finding)),
    }
    canvas.finish(&incident.why)
}

/// Is filled from top to bottom.
#[derive(Default)]
struct Canvas {
    body: String,
    y: u32,
}

impl Canvas {
    fn text(&mut self, class: &str, x: f64, text: &str) {
        let (x, y, text) = (coordinate(x), self.y + 16, escape(text));
        let _ = write!(self.body, "<text class=\"{class}\" x=\"{x}%\" y=\"{y}\">{text}</text>");
    }

    fn bar(&mut self, class: &str, (from, to): (f64, f64), label: &str) {
        if to <= from {
            return;
        }
        let (x, width, y) = (coordinate(from), coordinate(to - from), self.y);
        let _ = write!(
            self.body,
            "<rect class=\"{class}\" x=\"{x}%\" y=\"{y}\" width=\"{width}%\" \
             height=\"{BAR_HEIGHT}\" rx=\"3\"/>"
        );
        // A character takes about 2 % of the smallest width.
        if !label.is_empty() && to - from >= 2.0 * label.len() as f64 {
            self.text("middle", from.midpoint(to), label);
        }
    }

    /// A vertical line through the bar.
    fn cut(&mut self, x: f64) {
        let (x, top, bottom) = (coordinate(x), self.y - 1, self.y + BAR_HEIGHT + 4);
        let _ = write!(self.body, "<line x1=\"{x}%\" x2=\"{x}%\" y1=\"{top}\" y2=\"{bottom}\"/>");
    }

    /// A row of bars with a name above it, and a remark at the right.
    fn row(&mut self, name: &str, remark: &str, bars: impl FnOnce(&mut Canvas)) {
        self.text("name", 0.0, name);
        if name.len() + remark.len() > 44 {
            self.y += LINE_HEIGHT;
        }
        self.text("remark end", 100.0, remark);
        self.y += LINE_HEIGHT + 2;
        bars(self);
        self.y += BAR_HEIGHT + 4;
    }

    fn finish(self, description: &str) -> String {
        if self.body.is_empty() {
            return String::new();
        }
        format!(
            "<svg class=\"logs\" style=\"height:{}px\" role=\"img\" aria-label=\"{}\">{}</svg>",
            self.y,
            escape(description),
            self.body
        )
    }
}

/// The replicas of a log with lost records. Only the lost range is to scale.
struct Logs<'a> {
    loss: &'a Loss<'a>,
    range: (f64, f64),
}

impl<'a> Logs<'a> {
    fn new(loss: &'a Loss<'a>) -> Logs<'a> {
        let is_whole_log = loss.offsets().is_some_and(|(first, _)| first == 0);
        Logs { loss, range: (if is_whole_log { 0.0 } else { RANGE.0 }, RANGE.1) }
    }

    fn x(&self, at: i64) -> f64 {
        let ((first, last), (left, right)) = (self.loss.offsets().unwrap_or_default(), self.range);
        match at < first {
            true => left * at as f64 / first as f64,
            false => {
                (left + (right - left) * (at - first) as f64 / (last + 1 - first) as f64).min(right)
            }
        }
    }

    fn draw(&self, canvas: &mut Canvas) {
        self.producer(canvas);
        if self.loss.offsets().is_some() {
            for (index, (node, fate)) in self.loss.fates().enumerate() {
                self.replica(canvas, index, node, fate);
            }
        } else {
            canvas.row("Replicas", "", |canvas| {
                canvas.bar("kept", (0.0, self.range.0), "earlier");
                canvas.bar("unsure", self.range, "not known whether appended");
            });
        }
        self.election(canvas);
        self.afterwards(canvas);
    }

    fn producer(&self, canvas: &mut Canvas) {
        let loss = self.loss;
        let (first_ms, last_ms) = loss.times_ms();
        let (count, place) = match loss.offsets() {
            Some((first, last)) => (
                loss.count_with_offsets(),
                format!("offsets {} to {}", offset(first), offset(last)),
            ),
            None => (loss.count(), period(first_ms, last_ms)),
        };
        let outcome =
            if loss.cause() == Cause::Unacknowledged { "reported as sent" } else { "acknowledged" };
        let of_total = if count < loss.count() {
            format!(" of {}", grouped(loss.count()))
        } else {
            String::new()
        };
        canvas.text("middle", self.range.0.midpoint(self.range.1), &place);
        canvas.y += LINE_HEIGHT + 2;
        canvas.bar("range", self.range, &format!("{}{of_total} {outcome}", grouped(count)));
        canvas.y += BAR_HEIGHT + 4;
    }

    fn replica(&self, canvas: &mut Canvas, index: usize, node: &str, fate: Option<&CopyFate>) {
        let role = match (index, self.loss.main().copies[index].in_sync) {
            (0, _) => "leader",
            (_, true) => "in sync",
            (_, false) => "not in sync",
        };
        let remark = match fate {
            Some(CopyFate::Truncated { at_ms, .. }) => format!("truncated at {}", duration(at_ms)),
            Some(CopyFate::Destroyed { at_ms, name, .. }) => {
                format!("{name} at {}", duration(at_ms))
            }
            Some(CopyFate::Unassigned { at_ms }) => format!("removed at {}", duration(at_ms)),
            Some(CopyFate::Kept) => "still has a copy".into(),
            None => String::new(),
        };
        canvas.row(&format!("{node}, {role}"), &remark, |canvas| {
            match self.log_end(index, node, fate) {
                Some(end) => {
                    let (left, x) = (self.range.0, self.x(end));
                    canvas.bar("kept", (0.0, x.min(left)), "earlier");
                    canvas.bar(
                        "gone",
                        (left, x),
                        if x < self.range.1 - 0.01 { "had a part" } else { "had the records" },
                    );
                    canvas.bar(
                        "blank",
                        (x, self.range.1),
                        &format!("log ended at {}", offset(end)),
                    );
                }
                None => canvas.bar("unsure", (0.0, self.range.1), "log end not known"),
            }
            if let Some(CopyFate::Truncated { to_offset, .. }) = fate {
                canvas.cut(self.x(*to_offset));
            }
        });
    }

    /// How far a replica's log is known to have reached before the loss.
    fn log_end(&self, index: usize, node: &str, fate: Option<&CopyFate>) -> Option<i64> {
        let (loss, main) = (self.loss, self.loss.main());
        // After an election, the replaced leader may have acknowledged them with acks=1.
        let precedes =
            loss.election.as_ref().is_some_and(|election| election.at_ms > Some(main.last_ack_ms));
        if index == 0 && (loss.is_proven() || precedes || main.acks == Some(Acks::All)) {
            return Some(main.last_offset? + 1);
        }
        let mut events = loss.parts.iter().flat_map(|part| &part.events);
        match fate {
            Some(CopyFate::Truncated { at_ms: truncated_ms, .. }) => {
                events.find_map(|event| match event {
                    LogEvent::Truncated { at_ms, node: of, from_offset, .. }
                        if at_ms == truncated_ms && of == node =>
                    {
                        *from_offset
                    }
                    _ => None,
                })
            }
            _ if loss.is_elected(node) => loss.election.as_ref()?.log_end_offset,
            _ => None,
        }
    }

    fn election(&self, canvas: &mut Canvas) {
        let Some(election) = &self.loss.election else { return };
        let kind = if election.from == Some(ElectedFrom::Neither) {
            "unclean election"
        } else {
            "election"
        };
        let when = election.at_ms.map_or(String::new(), |ms| format!(" at {}", duration(ms)));
        canvas.y += 10;
        canvas.bar("election", (0.0, 100.0), "");
        canvas.text("name middle", 50.0, &format!("↓ {kind} of {}{when}", election.leader));
        canvas.y += BAR_HEIGHT + 4;
    }

    fn afterwards(&self, canvas: &mut Canvas) {
        let remark = format!("{} lost", grouped(self.loss.count()));
        canvas.row("The log afterwards", &remark, |canvas| match self.loss.main().removal {
            Some(Removal::Election { log_end_offset, leader_epoch, .. }) => {
                let x = self.x(log_end_offset);
                canvas.bar("kept", (0.0, x), "earlier");
                canvas.bar("new", (x, 100.0), &format!("continues in leader epoch {leader_epoch}"));
                canvas.cut(x);
            }
            Some(Removal::LogStart { log_start_offset }) => {
                canvas.bar(
                    "hole",
                    (0.0, self.range.1),
                    &format!("deleted before {}", offset(log_start_offset)),
                );
                canvas.bar("kept", (self.range.1, 100.0), "");
            }
            Some(
                Removal::OtherRecords | Removal::Aborted { .. } | Removal::SkippedSequences { .. },
            )
            | None => {
                canvas.bar("kept", (0.0, self.range.0), "earlier");
                canvas.bar("hole", self.range, "readers did not find them");
            }
        });
    }
}

/// Where findings are in their logs, from offset 0 to the last finding.
fn positions<'a>(canvas: &mut Canvas, findings: impl Iterator<Item = &'a Finding>) {
    let mut logs: BTreeMap<(&str, u32), Vec<(i64, i64)>> = BTreeMap::new();
    for finding in findings {
        if let Some(range) = finding.first_offset.zip(finding.last_offset) {
            logs.entry((&finding.topic, finding.log.partition)).or_default().push(range);
        }
    }
    for ((topic, partition), ranges) in logs.iter().take(PARTITIONS_MAX) {
        let (first, last) = ranges
            .iter()
            .fold((i64::MAX, 0), |all, range| (all.0.min(range.0), all.1.max(range.1)));
        // Topics on external clusters have long prefixes.
        let skipped = topic.chars().count().saturating_sub(NAME_MAX);
        let topic: String =
            (skipped > 0).then_some('…').into_iter().chain(topic.chars().skip(skipped)).collect();
        let x = |at: i64| RANGE.1 * at as f64 / (last as f64 + 1.0);
        canvas.row(
            &format!("{topic}-{partition}"),
            &format!("offsets {} to {}", offset(first), offset(last)),
            |canvas| {
                canvas.bar("kept", (0.0, 100.0), "");
                for (from, to) in ranges.iter().take(MARKS_MAX) {
                    canvas.bar("gone", (x(*from), x(*to) + 1.0), "");
                }
            },
        );
    }
    if logs.len() > PARTITIONS_MAX {
        canvas.row(&format!("and {} more partitions", logs.len() - PARTITIONS_MAX), "", |_| {});
    }
}
