//! Checks what the members of share groups observed (KIP-932), when the load has ended and the logs
//! were read.
//!
//! - `share-not-processed`: some member has accepted or rejected every record from the group's
//!   first start offset on, unless it had its last permitted delivery.
//! - `share-delivered-again`: no record is delivered after the acknowledgement that completes it
//!   was confirmed.
//! - `share-two-members`: no record is delivered to another member while the lock of the first one
//!   lasts.
//! - `share-delivery-count`: the delivery count of a record increases with each delivery, up to the
//!   limit.
//! - `share-acknowledgement-refused`: a member can acknowledge a record while its lock lasts,
//!   unless the leader has been replaced.
//! - `share-leader-not-fenced`: a replaced leader confirms no acknowledgement once its successor
//!   has delivered records.
//!
//! Guarantees: only what one leader did in one leader epoch is compared, or an earlier with a later
//! one, because locks are not stored and a replaced leader serves its members until it learns of
//! its successor.

use crate::simulation::Simulation;
use invariants::{LogId, ShareState};
use metadata::config::group::{
    Own, SHARE_DELIVERY_COUNT_LIMIT, SHARE_RECORD_LOCK_DURATION_MS, number_of,
};
use model::history::LogRef;
use sim_clients::Target;
use sim_clients::share_consumer::{
    Acknowledgement, Delivery, History, Observed, Outcome, RELEASE, SentRequest, completes,
};
use std::collections::{BTreeMap, BTreeSet};
use wire::error::name_of;
use wire::names::{CONSUMER_OFFSETS_TOPIC, SHARE_GROUP_STATE_TOPIC};
use wire::share_state::SharePartitionKey;

const MS: u64 = 1_000_000;

/// The check, and what it found.
type Finding = (&'static str, String);

/// What the observations of a partition are compared with.
struct Partition<'a> {
    history: &'a History,
    /// By session: when the last request was sent that the broker accepted as a part of it.
    sessions: &'a [u64],
    /// The leader epoch of a broker during a whole time.
    leader_epoch: &'a dyn Fn(i32, (u64, u64)) -> Option<i32>,
    /// The highest leader epoch of any broker until a time.
    latest_epoch: &'a dyn Fn(u64) -> Option<i32>,
    /// The log start offset of a broker at a time.
    log_start: &'a dyn Fn(i32, u64) -> i64,
    lock_ns: u64,
    delivery_limit: i16,
    /// The records below were deleted, by retention or on request. They may return with another
    /// leader.
    deleted_below: i64,
}

/// Whether faults destroyed committed records about share groups.
pub(super) fn may_have_lost_state(sim: &Simulation) -> bool {
    let topics = [SHARE_GROUP_STATE_TOPIC, CONSUMER_OFFSETS_TOPIC];
    topics.iter().any(|topic| sim.monitor().may_have_lost(topic))
}

/// Fails the schedule for the first finding in a partition of the group's topic.
pub(super) fn check(
    sim: &mut Simulation,
    (group, own): (&str, Option<&Own>),
    target: &Target,
    observed: &Observed,
) {
    let Some(topic_id) = sim.observer.topic_id(&target.name) else { return };
    if may_have_lost_state(sim) {
        return;
    }
    let config = sim.machine(1).config();
    let delivery_limit =
        number_of(SHARE_DELIVERY_COUNT_LIMIT, own, config, config.group_share_delivery_count_limit);
    let lock_ms = config.group_share_record_lock_duration_ms;
    // Clocks drift by up to 1 %.
    let lock_ns = number_of(SHARE_RECORD_LOCK_DURATION_MS, own, config, lock_ms) * MS / 100 * 98;
    let nothing = History::default();
    for partition in 0..target.partitions {
        let name = format!("{}-{partition}", target.name);
        if sim.monitor().has_permitted_loss(&name) {
            continue;
        }
        let id = LogId { topic_id, partition: partition.cast_signed() };
        let share_key =
            SharePartitionKey { group: group.to_owned(), topic_id, partition: id.partition };
        let history = observed.partitions.get(&share_key).unwrap_or(&nothing);
        let leader_epoch = |broker: i32, during| {
            sim.monitor().leader_epoch(u16::try_from(broker).ok()?, id, during)
        };
        let log_start = |broker: i32, at_ns| {
            u16::try_from(broker).map_or(0, |node| sim.monitor().log_start(node, id, at_ns))
        };
        let seen = Partition {
            history,
            sessions: &observed.sessions,
            latest_epoch: &|at_ns| sim.monitor().latest_leader_epoch(id, at_ns),
            leader_epoch: &leader_epoch,
            log_start: &log_start,
            lock_ns,
            delivery_limit,
            deleted_below: sim.monitor().removed_below(&name),
        };
        let log = LogRef { topic: target.topic, partition };
        let records = sim.history.final_records.as_ref().and_then(|records| records.get(&log));
        let state = sim.monitor().share_state(&share_key);
        let finding = records
            .and_then(|records| seen.missing(records, state))
            .or_else(|| seen.deliveries())
            .or_else(|| seen.refused())
            .or_else(|| seen.not_fenced());
        if let Some((check, detail)) = finding {
            sim.fail(check, format!("group {group}, {name}: {detail}"));
            return;
        }
        sim.coverage.add("share group: delivered", history.deliveries.len() as u64);
    }
}

impl Partition<'_> {
    /// A record that no member has accepted or rejected.
    fn missing(&self, records: &BTreeSet<i64>, state: Option<&ShareState>) -> Option<Finding> {
        let first_offset = state.and_then(|state| state.first_start_offset).unwrap_or(0);
        let is_processed =
            |offset: i64| self.history.completions.get(&offset).is_some_and(|count| *count > 0);
        let received = |offset: i64| {
            let deliveries = self.history.deliveries.iter();
            let of_record = deliveries.filter(move |delivery| {
                (delivery.first_offset..=delivery.last_offset).contains(&offset)
            });
            of_record.map(|delivery| delivery.delivery_count)
        };
        let is_given_up = |offset: i64| {
            let archived = state.into_iter().flat_map(|state| &state.archived);
            let archived =
                archived.filter(|batch| (batch.first_offset..=batch.last_offset).contains(&offset));
            let (stored, received) =
                (archived.map(|batch| batch.delivery_count).max(), received(offset).max());
            // When the last lock expires, the start offset may pass the record before its state is
            // stored. A snapshot then leaves it out, and the response with the last delivery may
            // have been lost.
            let is_left_out =
                stored.is_none() && state.is_some_and(|state| state.start_offset > offset);
            let count = stored.max(received).unwrap_or(0);
            if is_left_out && count + 1 == self.delivery_limit {
                cov_mark::hit!(last_delivery_neither_stored_nor_received);
            }
            if is_left_out && count == self.delivery_limit {
                cov_mark::hit!(last_delivery_not_stored);
            }
            count + i16::from(is_left_out) >= self.delivery_limit
        };
        if records.range(..self.deleted_below).any(|&at| at >= first_offset && !is_processed(at)) {
            cov_mark::hit!(deleted_records_return_behind_a_share_group);
        }
        let mut required = records.range(first_offset.max(self.deleted_below)..).copied();
        let offset = required.find(|offset| !is_processed(*offset) && !is_given_up(*offset))?;
        let counts: Vec<i16> = received(offset).collect();
        let limit = self.delivery_limit;
        let detail = format!(
            "no member has accepted or rejected the record at offset {offset}; the group began at \
             offset {first_offset}, and members received its deliveries {counts:?} of {limit}"
        );
        Some(("share-not-processed", detail))
    }

    fn deliveries(&self) -> Option<Finding> {
        let mut by_offset: BTreeMap<i64, Vec<&Delivery>> = BTreeMap::new();
        for delivery in &self.history.deliveries {
            if !(1..=self.delivery_limit).contains(&delivery.delivery_count) {
                let detail = format!("{delivery:?} exceeds the limit of {}", self.delivery_limit);
                return Some(("share-delivery-count", detail));
            }
            for offset in delivery.first_offset..=delivery.last_offset {
                by_offset.entry(offset).or_default().push(delivery);
            }
        }
        let mut acknowledged: BTreeMap<i64, Vec<(&Acknowledgement, i8)>> = BTreeMap::new();
        for acknowledgement in &self.history.acknowledgements {
            for (offset, kind) in &acknowledgement.records {
                acknowledged.entry(*offset).or_default().push((acknowledgement, *kind));
            }
        }
        // Records that were delivered once cannot contradict anything.
        let repeated = by_offset.iter().filter(|(_, deliveries)| deliveries.len() > 1);
        repeated.into_iter().find_map(|(offset, deliveries)| {
            let acknowledged = acknowledged.get(offset).map_or(&[][..], Vec::as_slice);
            self.repeated(*offset, deliveries, acknowledged)
                .map(|(check, detail)| (check, format!("offset {offset}: {detail}")))
        })
    }

    /// Checks all deliveries of one record.
    fn repeated(
        &self,
        offset: i64,
        deliveries: &[&Delivery],
        acknowledged: &[(&Acknowledgement, i8)],
    ) -> Option<Finding> {
        for (index, later) in deliveries.iter().enumerate() {
            for (acknowledgement, kind) in acknowledged {
                if completes(*kind) && self.was_complete(offset, acknowledgement, later) {
                    let detail = format!("{acknowledgement:?} was confirmed before {later:?}");
                    return Some(("share-delivered-again", detail));
                }
            }
            for earlier in &deliveries[..index] {
                let during = (earlier.sent.sent_ns, later.received_ns);
                if earlier.sent.broker != later.sent.broker
                    || later.sent.sent_ns <= earlier.received_ns
                    || (self.leader_epoch)(later.sent.broker, during).is_none()
                {
                    continue;
                }
                if later.delivery_count <= earlier.delivery_count {
                    let detail = format!("{later:?} follows {earlier:?}");
                    return Some(("share-delivery-count", detail));
                }
                if later.received_ns < self.locked_until_ns(earlier, acknowledged) {
                    let detail = format!("{later:?} during the lock of {earlier:?}");
                    return Some(("share-two-members", detail));
                }
            }
        }
        None
    }

    /// Whether the acknowledgement was confirmed before the delivery, which was not that of a
    /// replaced leader.
    fn was_complete(
        &self,
        offset: i64,
        acknowledgement: &Acknowledgement,
        later: &Delivery,
    ) -> bool {
        let Outcome::Confirmed { at_ns } = acknowledgement.outcome else { return false };
        let epoch = |sent: &SentRequest, until_ns| {
            (self.leader_epoch)(sent.broker, (sent.sent_ns, until_ns))
        };
        let epochs = epoch(&acknowledgement.sent, at_ns).zip(epoch(&later.sent, later.received_ns));
        // As in Kafka, a leader does not store the acknowledgement of a record that it has deleted,
        // and its successor may still have that record.
        let is_stored = || offset >= (self.log_start)(acknowledgement.sent.broker, at_ns);
        later.sent.sent_ns > at_ns
            && epochs.is_some_and(|(before, now)| now == before || (now > before && is_stored()))
    }

    /// Until when the member certainly had the record: its lock lasted, its session existed, and it
    /// had not acknowledged the record.
    fn locked_until_ns(&self, delivery: &Delivery, acknowledged: &[(&Acknowledgement, i8)]) -> u64 {
        let SentRequest { broker, session, sent_ns } = delivery.sent;
        // A request without a response may arrive in the member's next session.
        let may_release_late = |(earlier, kind): &(&Acknowledgement, i8)| {
            *kind == RELEASE
                && matches!(earlier.outcome, Outcome::Unknown)
                && earlier.sent.broker == broker
                && earlier.sent.sent_ns < sent_ns
        };
        if acknowledged.iter().any(may_release_late) {
            return sent_ns;
        }
        let sent = acknowledged.iter().map(|(acknowledgement, _)| acknowledgement.sent);
        let sent = sent.filter(|sent| sent.session == session && sent.sent_ns > sent_ns);
        let acknowledged_ns = sent.map(|sent| sent.sent_ns).min().unwrap_or(u64::MAX);
        let session_ns = self.sessions.get(session).copied().unwrap_or(0);
        acknowledged_ns.min(session_ns).min(sent_ns + self.lock_ns)
    }

    /// An acknowledgement that was refused although the member had the records.
    fn refused(&self) -> Option<Finding> {
        let is_wrong = |acknowledgement: &&Acknowledgement| {
            let Outcome::Refused { at_ns, .. } = acknowledgement.outcome else {
                return false;
            };
            let Acknowledgement { sent, fetched_ns, .. } = acknowledgement;
            let epoch = (self.leader_epoch)(sent.broker, (*fetched_ns, at_ns));
            let had_lock = acknowledgement.outcome.says_not_owner()
                && at_ns < fetched_ns + self.lock_ns
                && epoch.is_some();
            // A replaced leader forgets its locks when the share coordinator fences its write,
            // which can be before it has the metadata.
            if had_lock && epoch != (self.latest_epoch)(at_ns) {
                cov_mark::hit!(replaced_leader_refuses_an_acknowledgement);
                return false;
            }
            if had_lock && self.may_follow_late_request(acknowledgement) {
                cov_mark::hit!(acknowledgement_refused_after_a_late_one);
                return false;
            }
            had_lock
        };
        let refused = self.history.acknowledgements.iter().find(is_wrong)?;
        let Outcome::Refused { error_code, .. } = refused.outcome else { return None };
        let detail = format!("{} for {refused:?}", name_of(error_code));
        Some(("share-acknowledgement-refused", detail))
    }

    /// A request without a response may arrive in the member's next session, and acknowledge the
    /// records that the member has acquired again: it names no delivery.
    fn may_follow_late_request(&self, refused: &Acknowledgement) -> bool {
        let offsets = BTreeSet::from_iter(refused.records.iter().map(|(offset, _)| offset));
        self.history.acknowledgements.iter().any(|earlier| {
            matches!(earlier.outcome, Outcome::Unknown)
                && earlier.sent.broker == refused.sent.broker
                && earlier.sent.sent_ns < refused.fetched_ns
                && earlier.records.iter().any(|(offset, _)| offsets.contains(offset))
        })
    }

    /// An acknowledgement that a replaced leader stored, although its successor had read the state
    /// and would never learn of it.
    fn not_fenced(&self) -> Option<Finding> {
        self.history.acknowledgements.iter().find_map(|acknowledgement| {
            let Acknowledgement { sent, records, outcome, .. } = acknowledgement;
            let Outcome::Confirmed { at_ns } = *outcome else { return None };
            let epoch = (self.leader_epoch)(sent.broker, (sent.sent_ns, at_ns))?;
            let is_stored = |(offset, kind): &(i64, i8)| {
                completes(*kind) && *offset >= (self.log_start)(sent.broker, at_ns)
            };
            if Some(epoch) >= (self.latest_epoch)(sent.sent_ns) || !records.iter().any(is_stored) {
                return None;
            }
            let mut earlier = self
                .history
                .deliveries
                .iter()
                .take_while(|delivery| delivery.received_ns < sent.sent_ns);
            let of_successor = earlier.find(|delivery| {
                (self.leader_epoch)(
                    delivery.sent.broker,
                    (delivery.sent.sent_ns, delivery.received_ns),
                ) > Some(epoch)
            })?;
            let detail = format!("{acknowledgement:?} was confirmed after {of_successor:?}");
            Some(("share-leader-not-fenced", detail))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::error::ErrorCode;
    use wire::share_messages::StateBatch;

    const ACCEPT: i8 = 1;
    const LIMIT: i16 = 3;

    fn sent(broker: i32, session: usize, sent_ns: u64) -> SentRequest {
        SentRequest { broker, session, sent_ns }
    }

    /// The offsets 4 to 6, received 5 ns after the request.
    fn delivery(sent: SentRequest, delivery_count: i16) -> Delivery {
        let received_ns = sent.sent_ns + 5;
        Delivery { sent, received_ns, first_offset: 4, last_offset: 6, delivery_count }
    }

    fn acknowledgement(
        sent: SentRequest,
        fetched_ns: u64,
        kind: i8,
        error_code: i16,
    ) -> Acknowledgement {
        let at_ns = sent.sent_ns + 5;
        let outcome = match error_code {
            0 => Outcome::Confirmed { at_ns },
            error_code => Outcome::Refused { at_ns, error_code },
        };
        let records = vec![(4, kind), (5, kind), (6, kind)];
        Acknowledgement { sent, fetched_ns, records, outcome }
    }

    /// The finding in a partition that broker 1 led in epoch 1, and broker 2 from 1,000 ns on in
    /// epoch 2. Broker 1 learned of it at 2,000 ns, and deleted its records at 700 ns.
    fn finding(deliveries: Vec<Delivery>, acknowledgements: Vec<Acknowledgement>) -> &'static str {
        let history = History { deliveries, acknowledgements, ..History::default() };
        let leader_epoch = |broker: i32, (from_ns, to_ns): (u64, u64)| match broker {
            1 => (to_ns < 2_000).then_some(1),
            _ => (from_ns >= 1_000).then_some(2),
        };
        let sessions = [500, 5_000];
        let seen = Partition {
            history: &history,
            sessions: &sessions,
            latest_epoch: &|at_ns| Some(if at_ns >= 1_000 { 2 } else { 1 }),
            leader_epoch: &leader_epoch,
            log_start: &|broker, at_ns| if broker == 1 && at_ns >= 700 { 7 } else { 0 },
            lock_ns: 300,
            delivery_limit: LIMIT,
            deleted_below: 0,
        };
        seen.deliveries()
            .or_else(|| seen.refused())
            .or_else(|| seen.not_fenced())
            .map_or("", |(check, _)| check)
    }

    #[test]
    fn every_record_is_processed_or_given_up() {
        let mut history = History::default();
        history.completions.extend([(4, 1), (5, 0), (6, 2)]);
        let archived = |delivery_count| ShareState {
            first_start_offset: Some(4),
            archived: vec![StateBatch {
                first_offset: 5,
                last_offset: 5,
                delivery_state: 4,
                delivery_count,
            }],
            ..ShareState::default()
        };
        let seen = Partition {
            history: &history,
            sessions: &[],
            latest_epoch: &|_| None,
            leader_epoch: &|_, _| None,
            log_start: &|_, _| 0,
            lock_ns: 300,
            delivery_limit: LIMIT,
            deleted_below: 0,
        };
        let records = BTreeSet::from([2, 4, 5, 6]);
        assert!(seen.missing(&records, Some(&archived(LIMIT))).is_none());
        let (check, detail) = seen.missing(&records, Some(&archived(1))).expect("a finding");
        assert!(check == "share-not-processed" && detail.contains("offset 5;"), "{detail}");

        let passed =
            ShareState { first_start_offset: Some(4), start_offset: 7, ..ShareState::default() };
        for (delivery_count, is_missing) in [(LIMIT - 2, true), (LIMIT - 1, false)] {
            let deliveries = vec![delivery(sent(1, 0, 100), delivery_count)];
            let history = History { deliveries, ..History::default() };
            let seen = Partition { history: &history, ..seen };
            assert_eq!(seen.missing(&records, Some(&passed)).is_some(), is_missing);
        }

        for (delivery_count, is_missing) in [(LIMIT - 1, true), (LIMIT, false)] {
            let deliveries = vec![delivery(sent(1, 0, 100), delivery_count)];
            let history = History { deliveries, ..History::default() };
            let seen = Partition { history: &history, ..seen };
            assert_eq!(seen.missing(&records, Some(&archived(1))).is_some(), is_missing);
        }
    }

    #[test]
    fn an_accepted_record_is_not_delivered_again() {
        let first = delivery(sent(1, 0, 100), 1);
        let accepted = |kind| vec![acknowledgement(sent(1, 0, 200), 100, kind, 0)];
        let again = |sent| vec![first, delivery(sent, 2)];
        assert_eq!(finding(again(sent(2, 1, 1_100)), accepted(ACCEPT)), "share-delivered-again");
        assert_eq!(finding(again(sent(2, 1, 1_100)), accepted(RELEASE)), "");
        assert_eq!(
            finding(again(sent(1, 1, 203)), accepted(ACCEPT)),
            "",
            "before the confirmation"
        );
        let accepted = vec![acknowledgement(sent(2, 1, 1_200), 1_100, ACCEPT, 0)];
        assert_eq!(finding(again(sent(1, 1, 1_500)), accepted), "", "by the replaced leader");
        let deleted = || vec![acknowledgement(sent(1, 0, 800), 100, ACCEPT, 0)];
        assert_eq!(finding(again(sent(2, 1, 1_100)), deleted()), "", "the records returned");
        assert_eq!(finding(again(sent(1, 1, 900)), deleted()), "share-delivered-again");
    }

    #[test]
    fn a_replaced_leader_stores_nothing_after_its_successor_has_begun() {
        let result = |sent_ns, offset| {
            let accepted = acknowledgement(sent(1, 0, sent_ns), 900, ACCEPT, 0);
            let accepted = Acknowledgement { records: vec![(offset, ACCEPT)], ..accepted };
            finding(vec![delivery(sent(2, 1, 1_100), 1)], vec![accepted])
        };
        assert_eq!(result(1_200, 8), "share-leader-not-fenced");
        assert_eq!(result(1_050, 8), "");
        assert_eq!(result(1_200, 6), "", "the record is deleted");
    }

    #[test]
    fn a_lock_lasts_until_its_end() {
        let deliveries = |sent_ns, count| {
            vec![delivery(sent(1, 0, 100), 1), delivery(sent(1, 1, sent_ns), count)]
        };
        assert_eq!(finding(deliveries(200, 2), vec![]), "share-two-members");
        assert_eq!(finding(deliveries(400, 2), vec![]), "", "the lock has expired");
        assert_eq!(finding(deliveries(400, 1), vec![]), "share-delivery-count");
        assert_eq!(finding(deliveries(400, LIMIT + 1), vec![]), "share-delivery-count");
        let released = vec![acknowledgement(sent(1, 0, 150), 100, RELEASE, 0)];
        assert_eq!(finding(deliveries(200, 2), released), "");
        let ended = vec![delivery(sent(1, 0, 495), 1), delivery(sent(1, 1, 510), 2)];
        assert_eq!(finding(ended, vec![]), "", "the session may have ended");
    }

    #[test]
    fn a_late_release_from_an_earlier_session_may_end_a_lock() {
        let result = |kind, outcome| {
            let earlier =
                Acknowledgement { outcome, ..acknowledgement(sent(1, 1, 50), 0, kind, 0) };
            let deliveries = vec![delivery(sent(1, 0, 100), 1), delivery(sent(1, 1, 200), 2)];
            finding(deliveries, vec![earlier])
        };
        assert_eq!(result(RELEASE, Outcome::Unknown), "");
        assert_eq!(result(RELEASE, Outcome::Confirmed { at_ns: 55 }), "share-two-members");
        assert_eq!(result(ACCEPT, Outcome::Unknown), "share-two-members");
    }

    #[test]
    fn an_acknowledgement_is_refused_only_after_the_lock() {
        let refused = |sent_ns, error: ErrorCode| {
            finding(vec![], vec![acknowledgement(sent(1, 0, sent_ns), 100, ACCEPT, error.code())])
        };
        assert_eq!(refused(200, ErrorCode::InvalidRecordState), "share-acknowledgement-refused");
        assert_eq!(refused(200, ErrorCode::CoordinatorNotAvailable), "");
        assert_eq!(refused(400, ErrorCode::InvalidRecordState), "");
        let replaced =
            acknowledgement(sent(1, 0, 1_100), 900, ACCEPT, ErrorCode::InvalidRecordState.code());
        assert_eq!(finding(vec![], vec![replaced]), "");
    }
}
