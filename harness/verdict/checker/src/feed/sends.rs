//! Handles sends and their outcomes, within and outside transactions.

use crate::*;

/// The least time between two entries of [`LogFacts::replicated_ms`].
const SAMPLE_INTERVAL_MS: u64 = 1_000;

impl Checker {
    pub(crate) fn feed_send(&mut self, id: RecordId, log: LogRef) {
        let index = self.ensure_log(log);
        let slot = self.records.ensure_slot(id);
        let record = self.records.get_mut(slot);
        if record.is_sent() {
            self.repeated_events += 1;
            return;
        }
        if record.is_read() && record.log != index {
            // The history has a read of it, from another log, before its send.
            let offset = record.offset;
            let (found, at_ms) = (record.log, record.read_ms);
            let reader = self.passes.reader_of(record.first_pass);
            self.records.forget_reads(slot);
            let sighting = Sighting { id, at_ms, reader, sent_to: Some(log) };
            self.logs[found as usize].phantoms.insert(offset, sighting);
        }
        let record = self.records.get_mut(slot);
        record.log = index;
        record.sent_ms = self.now_ms;
        record.set_sent();
        self.logs[index as usize].sent += 1;
        self.logs[index as usize].in_flight.begin_send(self.now_ms);
        if self.transactions.has_sessions() {
            self.transactions.add_send(id.session, id.sequence);
        }
    }

    /// Applies the outcome of a transaction to its records.
    pub(crate) fn end_transaction(&mut self, session: Session, number: u64, ending: Ending) {
        let ended = self.transactions.end(session, number, ending, self.now_ms);
        let Some((ended, sequences)) = ended else {
            self.repeated_events += 1;
            return;
        };
        let (began_ns, now_ns) = (ended.began_ns, self.now_ns);
        self.groups.end_transaction(session, number, ending, began_ns, now_ns);
        let send_state = match ending {
            Ending::Committed => SendState::Ok,
            Ending::Aborted => SendState::Fail,
            Ending::Info => SendState::Info,
        };
        for sequence in sequences {
            let id = RecordId { session, sequence };
            let slot = self.records.ensure_slot(id);
            if self.records.get(slot).send_state() == SendState::Open {
                self.set_outcome(id, slot, send_state);
            }
        }
    }

    /// Applies the delivery report of a send.
    pub(crate) fn feed_outcome(&mut self, id: RecordId, outcome: Outcome) {
        let slot = self.records.ensure_slot(id);
        let record = self.records.get_mut(slot);
        if !record.is_sent() {
            self.sent_without_send += 1;
            return;
        }
        // A send in a transaction gets its outcome when the transaction ends.
        if !self.transactions.is_empty()
            && self.transactions.index_of(id.session, id.sequence).is_some()
        {
            if let Outcome::Ok { offset: Some(offset) } = outcome {
                self.logs[record.log as usize].deliveries.add(offset);
            }
            self.store_offset(slot, outcome);
            return;
        }
        let send_state = match outcome {
            Outcome::Ok { .. } => SendState::Ok,
            Outcome::Fail => SendState::Fail,
            Outcome::Info => SendState::Info,
            Outcome::Unacknowledged => SendState::Unacknowledged,
        };
        let before = record.send_state();
        if before != SendState::Open {
            self.repeated_events += 1;
            // No later outcome of the same send revokes an acknowledgement.
            if before == SendState::Ok || send_state != SendState::Ok {
                return;
            }
            self.adjust_counts(id, before, -1);
        }
        self.set_outcome(id, slot, send_state);
        self.store_offset(slot, outcome);
    }

    /// Sets the outcome of a record.
    fn set_outcome(&mut self, id: RecordId, slot: Slot, send_state: SendState) {
        let now_ms = self.now_ms;
        let record = self.records.get_mut(slot);
        let was_in_flight = record.send_state() == SendState::Open;
        record.set_send_state(send_state);
        record.done_ms = now_ms;
        let (log, sent_ms) = (record.log, u64::from(record.sent_ms));
        self.adjust_counts(id, send_state, 1);
        let state = &mut self.logs[log as usize];
        if was_in_flight {
            state.in_flight.end_send(now_ms);
        }
        state.unacknowledged += u64::from(send_state == SendState::Unacknowledged);
        if matches!(send_state, SendState::Ok | SendState::Unacknowledged) {
            state.last_write_ms = Some(now_ms);
        }
        if send_state == SendState::Ok {
            state.ok += 1;
            state.first_ok_ms.get_or_insert(now_ms);
            state.last_ok_ms = Some(now_ms);
            let last = state.replicated_ms.last();
            let is_due = last.is_none_or(|(last_ms, _)| sent_ms >= last_ms + SAMPLE_INTERVAL_MS);
            let acks = || self.producers.get(&id.session.0).map(|known| known.settings.acks);
            if is_due && acks() == Some(Acks::All) {
                state.replicated_ms.push((sent_ms, now_ms.into()));
            }
        }
    }

    /// Sets the acknowledged offset, if it was reported.
    fn store_offset(&mut self, slot: Slot, outcome: Outcome) {
        match outcome {
            Outcome::Ok { .. } if self.may_be_of_another_topic(slot) => {}
            Outcome::Ok { offset: Some(offset) } if offset >= 0 => {
                self.records.set_acknowledged_offset(slot, offset);
            }
            Outcome::Ok { offset: Some(_) } => self.negative_offsets += 1,
            _ => {}
        }
    }

    /// Whether the record's topic was deleted. An acknowledgement may then be from the re-created
    /// topic, so its offset proves nothing.
    fn may_be_of_another_topic(&self, slot: Slot) -> bool {
        let record = self.records.get(slot);
        record.is_carried_over() || self.is_deleted(self.logs[record.log as usize].log)
    }

    /// Adds `by` to the total count of an outcome, and to that of the record's producer.
    fn adjust_counts(&mut self, id: RecordId, send_state: SendState, by: i64) {
        let add = |count: &mut u64| *count = count.saturating_add_signed(by);
        let producer = self.producers.get_mut(&id.session.0);
        let (total, own) = match send_state {
            SendState::Ok => (&mut self.counts.ok, producer.map(|known| &mut known.ok)),
            SendState::Fail => (&mut self.counts.fail, producer.map(|known| &mut known.fail)),
            SendState::Info => (&mut self.counts.info, producer.map(|known| &mut known.info)),
            SendState::Unacknowledged => {
                (&mut self.counts.unacknowledged, producer.map(|known| &mut known.unacknowledged))
            }
            SendState::Open => return,
        };
        add(total);
        if let Some(own) = own {
            add(own);
        }
    }
}
