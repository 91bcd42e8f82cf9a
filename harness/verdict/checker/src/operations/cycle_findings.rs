//! Describes a cycle as a numbered list of reasons.

use super::cycles::Cycle;
use super::findings::{FindingBuilder, capital, stage};
use super::ids::{KeyId, OperationId, RowId};
use crate::prose::count_of;
use model::finding::{CycleStep, Edge, Finding, Kind};

/// Two consecutive writes in the log of a key.
struct Neighbours {
    key: KeyId,
    first: RowId,
    second: RowId,
}

impl FindingBuilder<'_> {
    /// Creates the finding of a cycle. It says why each operation precedes the next, and why the
    /// last one precedes the first.
    pub(super) fn cycle(&self, kind: Kind, cycle: &Cycle) -> Finding {
        let length = cycle.steps.len();
        // The finding names the key of the last edge that has one.
        let mut finding_key = KeyId(0);
        let mut steps = Vec::new();
        let mut text = format!(
            "These {length} operations have no valid order: each must precede the next, \
             and the last must precede the first."
        );
        let mut evidence = Vec::new();
        for (at, (from, edge)) in cycle.steps.iter().enumerate() {
            let next = (at + 1) % length;
            let to = cycle.steps[next].0;
            let (edge_key, why) = self.explain_edge(*from, to, *edge);
            finding_key = edge_key.unwrap_or(finding_key);
            let end = if next == 0 { ": a contradiction" } else { "" };
            text += &format!("\n{}. {why}{end}.", at + 1);
            let log = edge_key.map(|key| self.log_and_topic(key)).map(|(log, _)| log);
            steps.push(CycleStep { from: at, to: next, edge: *edge, log, because: why });
            let what = stage(self.table.done(*from).stage);
            evidence.push(self.evidence(what, *from, None));
        }
        if cycle.component > length as u64 {
            let all = count_of(cycle.component, "operation");
            text += &format!("\nIt is one of several cycles among {all}.");
        }
        if cycle.unfinished {
            text += " There may be a shorter one: the search for it reached its limit.";
        }
        let mut finding = self.finding(kind, finding_key, 1, text);
        (finding.evidence, finding.cycle) = (evidence, steps);
        finding
    }

    /// Why `from` precedes `to`, and the key that shows it.
    fn explain_edge(
        &self,
        from: OperationId,
        to: OperationId,
        edge: Edge,
    ) -> (Option<KeyId>, String) {
        let (before, after) = (self.operation(from), self.operation(to));
        match edge {
            Edge::Process => (
                None,
                format!(
                    "{} performed {before} before {after}",
                    capital(self.process(self.table.done(to).process))
                ),
            ),
            Edge::Realtime => {
                (None, format!("{} had completed before {after} began", capital(before)))
            }
            Edge::WriteRead => {
                let read = self.table.reads(self.logs, to).find(|(key, row)| {
                    let log = self.logs.get(*key);
                    log.writer(log.main(*row)) == Some(from)
                });
                let place = read.map_or_else(String::new, |(key, row)| {
                    format!("{} to {}", self.place(key, row), self.key(key))
                });
                let why = format!("{} sent {place}, and {after} read it", capital(before));
                (read.map(|(key, _)| key), why)
            }
            Edge::WriteWrite => {
                let Some(Neighbours { key, first, second }) = self.neighbours(from, to) else {
                    return (None, String::new());
                };
                let why = format!(
                    "{} sent {} to {}, and {after} sent the next record there, {}",
                    capital(before),
                    self.place(key, first),
                    self.key(key),
                    self.place(key, second)
                );
                (Some(key), why)
            }
        }
    }

    /// The first record of `to` that follows a record of `from` in its log.
    fn neighbours(&self, from: OperationId, to: OperationId) -> Option<Neighbours> {
        for sent in self.table.sends(to) {
            let log = self.logs.get(sent.key);
            let order = &self.orders[sent.key.index()];
            let second = log.main(sent.row);
            let Some(position) = order.write_before(log, second) else { continue };
            if log.writer(second) == Some(to) && order.writer_at(position) == from {
                return Some(Neighbours { key: sent.key, first: order.row_at(position), second });
            }
        }
        None
    }
}
