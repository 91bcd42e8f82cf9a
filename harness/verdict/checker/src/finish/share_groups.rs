//! Anomalies of share groups: records that the group has passed without processing them, and
//! records that it got again.
//!
//! Records that are missing from the final reads are reported as lost, and not here. Neither are
//! records that retention or DeleteRecords removed, which the group passes without a delivery.
//!
//! A *row* is one affected record, and a *run* is the rows of one finding (see `fold`).

use super::fold::{Row, fold, offsets_of};
use super::*;
use crate::prose::{at, count_of, offset};
use crate::state::share_groups::{Redelivery, Response, ShareGroup};
use model::finding::{Evidence, NEAR_DELIVERY_LIMIT};

/// The class of rows whose permitted deliveries may have been used up without reaching a member.
const NEAR_LIMIT: u8 = 1;

impl FinalAnalysis<'_> {
    pub(super) fn share_not_processed(&self) -> Answer {
        let mut answer = Answer::default();
        for group in &self.checker.share_groups.list {
            for run in fold(self, self.not_processed(group)) {
                answer.count += run.len() as u64;
                if answer.findings.len() < self.checker.options.findings_max {
                    answer.findings.push(self.not_processed_finding(group, &run));
                }
            }
            let logs = 0..self.checker.logs.len() as u32;
            let outstanding: usize = logs.map(|log| self.outstanding(group, log).len()).sum();
            if outstanding > 0 {
                answer.unknown = Some(format!(
                    "share group {} had not finished with {} when its members left",
                    group.settings.name,
                    count_of(outstanding as u64, "record"),
                ));
            }
        }
        answer
    }

    /// The records below the group's start offsets that it has not finished with.
    fn not_processed(&self, group: &ShareGroup) -> Vec<Row> {
        let mut rows = Vec::new();
        for (log, state) in &group.logs {
            let Some(to) = state.start_offset else { continue };
            for row in self.surviving(*log, self.kept_from(*log).min(to), to) {
                let offset = row.offset.unwrap_or(UNKNOWN_OFFSET);
                if !state.finished.contains(offset) {
                    let class =
                        if group.is_near_limit(state, offset) { NEAR_LIMIT } else { row.class };
                    rows.push(Row { class, ..row });
                }
            }
        }
        rows
    }

    /// The acknowledged records from the group's start offset on that the group may still have to
    /// get. An acknowledgement that failed counts only if the cluster reports no lag.
    fn outstanding(&self, group: &ShareGroup, log: u32) -> Vec<Row> {
        let state = group.logs.get(&log);
        let start_offset = state.and_then(|state| state.start_offset).unwrap_or(0);
        let mut rows = self.available_records(log, start_offset.max(self.kept_from(log)));
        if let Some(state) = state {
            let is_done = |offset: i64| match state.is_caught_up {
                Some(true) => state.finished.contains(offset),
                _ => state.is_confirmed(offset),
            };
            rows.retain(|row| !is_done(row.offset.unwrap_or(UNKNOWN_OFFSET)));
        }
        rows
    }

    /// Those of the outstanding records that the group certainly still has to get: the cluster
    /// reports a lag, and cannot have finished with them.
    pub(super) fn due(&self, group: &ShareGroup, log: u32) -> Vec<Row> {
        let state = group.logs.get(&log).filter(|state| state.is_caught_up == Some(false));
        let Some(state) = state else { return Vec::new() };
        let is_due =
            |offset| !state.finished.contains(offset) && !group.is_near_limit(state, offset);
        let mut rows = self.outstanding(group, log);
        rows.retain(|row| is_due(row.offset.unwrap_or(UNKNOWN_OFFSET)));
        rows
    }

    /// Why no fault can have affected a confirmed acknowledgement of the group; `None`: one can.
    fn why_untested(&self, group: &ShareGroup) -> Option<String> {
        let healed_ms = self.faults_ended_ms();
        let mut first_confirmed_ns = group.logs.values().filter_map(|log| log.first_confirmed_ns);
        let is_tested = first_confirmed_ns.any(|at_ns| at_ns / 1_000_000 < healed_ms);
        (!is_tested).then(|| {
            format!(
                "no acknowledgement of share group {} was confirmed before the faults ended",
                group.settings.name
            )
        })
    }

    fn not_processed_finding(&self, group: &ShareGroup, run: &[Row]) -> Finding {
        let count = run.len() as u64;
        let because = format!(
            "No member of share group {} accepted or rejected {} of {} ({}), \
             and the group's start offset is {}, so it will not get {} again.",
            group.settings.name,
            count_of(count, "record"),
            self.log_of(run),
            offsets_of(run),
            offset(group.logs[&run[0].log].start_offset.unwrap_or(UNKNOWN_OFFSET)),
            prose::them(count),
        );
        let outcome = (run[0].class == NEAR_LIMIT).then(|| NEAR_DELIVERY_LIMIT.to_owned());
        Finding { outcome, ..self.finding(Kind::ShareNotProcessed, run, because) }
    }

    /// Finds records that were delivered after a broker had confirmed their acknowledgement. A
    /// record counts once for each such delivery.
    pub(super) fn share_delivered_again(&self) -> Answer {
        let mut answer = Answer::default();
        for group in &self.checker.share_groups.list {
            answer.unknown = answer.unknown.or_else(|| self.why_untested(group));
            for (log, state) in &group.logs {
                for again in &state.redeliveries {
                    // A leader does not store the acknowledgement of a record that it has removed,
                    // and its successor may still have it.
                    let from = again.from.max(self.kept_from(*log)).min(again.to);
                    let rows: Vec<Row> = self.surviving(*log, from, again.to).collect();
                    answer.count += rows.len() as u64;
                    if !rows.is_empty() && answer.findings.len() < self.checker.options.findings_max
                    {
                        answer.findings.push(self.redelivery_finding(group, &rows, again));
                    }
                }
            }
        }
        answer
    }

    fn redelivery_finding(&self, group: &ShareGroup, run: &[Row], again: &Redelivery) -> Finding {
        let Redelivery { confirmation, delivery, .. } = *again;
        let ms = |response: Response| u32::try_from(response.at_ns / 1_000_000).unwrap_or(u32::MAX);
        let because = format!(
            "Broker {} delivered {} of {} ({}) to session {} of share group {} {}. \
             Broker {} had already confirmed {} that the group had accepted or rejected {}.",
            delivery.broker,
            count_of(run.len() as u64, "record"),
            self.log_of(run),
            offsets_of(run),
            delivery.reader.0,
            group.settings.name,
            at(ms(delivery)),
            confirmation.broker,
            at(ms(confirmation)),
            prose::them(run.len() as u64),
        );
        let mut finding = self.finding(Kind::ShareDeliveredAgain, run, because);
        let step = |what: &str, response: Response| Evidence {
            at_ms: u64::from(ms(response)),
            what: what.to_owned(),
            session: response.reader.0,
            id: None,
            offset: run[0].offset,
            index: None,
            broker: Some(response.broker),
        };
        finding.evidence.extend([step("confirmed", confirmation), step("delivered", delivery)]);
        finding
    }
}
