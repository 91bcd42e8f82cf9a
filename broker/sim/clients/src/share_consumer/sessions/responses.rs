//! Handles the responses of leaders: the results of acknowledgements, and records.

use super::*;
use crate::connection::read;
use crate::keyed;
use crate::share_consumer::observations::Delivery;
use crate::share_consumer::{ACCEPT, GAP, REJECT, RELEASE};
use bytes::Bytes;
use generator::stamp;
use model::history::{LogRef, Seen};
use wire::batch::split_batches;
use wire::share_messages::{
    AcquiredRecords, CurrentLeader, ShareAcknowledgeResponse, ShareFetchResponse,
    ShareFetchedPartition,
};

impl Sessions {
    pub fn on_response(
        &mut self,
        now_ns: u64,
        request: &Request,
        response: (Peer, i16, Bytes),
        cluster: &mut Cluster<AnyRequest>,
    ) -> Result<(), String> {
        let result = self.handle_response(now_ns, request, response, cluster);
        if result.is_err() {
            self.lost(now_ns, request);
        }
        result
    }

    fn handle_response(
        &mut self,
        now_ns: u64,
        request: &Request,
        (peer, version, body): (Peer, i16, Bytes),
        cluster: &mut Cluster<AnyRequest>,
    ) -> Result<(), String> {
        let (error_code, acknowledged, fetched) = if request.fetches.is_some() {
            let response: ShareFetchResponse = read(peer, version, body)?;
            let partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
            let partitions: Vec<ShareFetchedPartition> = partitions.collect();
            let result = |fetched: &ShareFetchedPartition| {
                (fetched.partition, fetched.acknowledge_error_code, None)
            };
            (response.error_code, partitions.iter().map(result).collect(), partitions)
        } else {
            let response: ShareAcknowledgeResponse = read(peer, version, body)?;
            let partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
            let results = partitions
                .map(|result| (result.partition, result.error_code, Some(result.current_leader)))
                .collect::<Vec<(i32, i16, Option<CurrentLeader>)>>();
            (response.error_code, results, Vec::new())
        };
        if error_code != 0 {
            self.lost(now_ns, request);
            return Ok(());
        }
        self.observations.continued(request.sent);
        let mut has_failed = false;
        for partition in request.held.records.keys() {
            let result = acknowledged.iter().find(|result| result.0 == partition.cast_signed());
            let Some((_, error_code, leader)) = result else {
                return Err(format!(
                    "broker {} returned no result for the acknowledgements of partition \
                     {partition}",
                    peer.broker
                ));
            };
            let outcome = match *error_code {
                0 => Outcome::Confirmed { at_ns: now_ns },
                error_code => Outcome::Refused { at_ns: now_ns, error_code },
            };
            if let Some(leader) = leader {
                cluster.hint(partition.cast_signed(), leader.leader_id, leader.leader_epoch);
            }
            has_failed |= *error_code != 0;
            self.note_outcome(request, *partition, outcome);
        }
        let held = self.take_all(now_ns, request, &fetched, cluster, &mut has_failed)?;
        if has_failed {
            cluster.refresh_soon(now_ns);
        }
        let retry_at_ns = now_ns + jittered_ns(&mut self.random, BACKOFF_MS);
        if request.epoch == CLOSE {
            self.by_broker.remove(&peer.broker);
        } else if let Some(session) = self.by_broker.get_mut(&peer.broker) {
            session.request_in_flight = false;
            session.epoch = if request.epoch == i32::MAX { 1 } else { request.epoch + 1 };
            session.retry_at_ns = if has_failed { retry_at_ns } else { 0 };
            session.partitions = request.fetches.clone().unwrap_or(session.partitions.clone());
            session.held = held;
        }
        Ok(())
    }

    /// Takes the records of all partitions.
    fn take_all(
        &mut self,
        now_ns: u64,
        request: &Request,
        fetched: &[ShareFetchedPartition],
        cluster: &mut Cluster<AnyRequest>,
        has_failed: &mut bool,
    ) -> Result<Held, String> {
        let mut held = Held { fetched_ns: request.sent.sent_ns, ..Held::default() };
        let Some(partitions) = &request.fetches else { return Ok(held) };
        for partition_data in fetched {
            if partition_data.error_code != 0 {
                let leader = &partition_data.current_leader;
                cluster.hint(partition_data.partition, leader.leader_id, leader.leader_epoch);
                *has_failed = true;
            }
            let records = self.take_records(now_ns, request, partition_data)?;
            if !records.is_empty() {
                held.records.insert(partition_data.partition.cast_unsigned(), records);
            }
        }
        if held.records.is_empty() && !*has_failed {
            for partition in partitions {
                let share_key = self.key(request.topic_id, *partition);
                self.observations.idle(&share_key, request.sent);
            }
        }
        let deliveries = self.observations.deliveries(&self.settings.group);
        if !*has_failed && deliveries > self.counted_deliveries {
            self.counted_deliveries = deliveries;
            self.fetched += 1;
        }
        if !held.records.is_empty() {
            held.processed_ns = now_ns + self.random.below(2 * self.settings.process_ms * MS + 1);
        }
        Ok(held)
    }

    /// The acquired records of a partition, and how the member will acknowledge each of them.
    fn take_records(
        &mut self,
        now_ns: u64,
        request: &Request,
        fetched: &ShareFetchedPartition,
    ) -> Result<Vec<(i64, i8)>, String> {
        let (found, is_damaged) = self.records_of(fetched)?;
        let share_key = self.key(request.topic_id, fetched.partition.cast_unsigned());
        let mut records = Vec::new();
        for acquired in &fetched.acquired {
            let AcquiredRecords { first_offset, last_offset, delivery_count } = *acquired;
            let mut delivery: Option<Delivery> = None;
            for offset in first_offset..=last_offset {
                let is_found = found.contains(&offset);
                let kind = match is_found {
                    true => self.draw_type(),
                    false if is_damaged => RELEASE,
                    false => GAP,
                };
                records.push((offset, kind));
                match &mut delivery {
                    Some(delivery) if is_found => delivery.last_offset = offset,
                    None if is_found => {
                        delivery = Some(Delivery {
                            sent: request.sent,
                            received_ns: now_ns,
                            first_offset: offset,
                            last_offset: offset,
                            delivery_count,
                        });
                    }
                    _ => {
                        let ended = delivery.take();
                        ended
                            .into_iter()
                            .for_each(|delivery| self.observations.delivered(&share_key, delivery));
                    }
                }
            }
            delivery
                .into_iter()
                .for_each(|delivery| self.observations.delivered(&share_key, delivery));
        }
        Ok(records)
    }

    /// The offsets of the records in a response, and whether some are damaged.
    fn records_of(
        &mut self,
        fetched: &ShareFetchedPartition,
    ) -> Result<(BTreeSet<i64>, bool), String> {
        let (mut found, mut is_damaged) = (BTreeSet::new(), false);
        let log = LogRef { topic: self.target.topic, partition: fetched.partition.cast_unsigned() };
        let Ok(batches) = split_batches(fetched.records.0.concat().into()) else {
            return Ok((found, true));
        };
        for batch in batches {
            if batch.view().check().is_err() {
                is_damaged = true;
                continue;
            }
            if batch.header().is_control() {
                continue;
            }
            let Ok(records) = batch.records_with(&mut self.decompressor) else {
                is_damaged = true;
                continue;
            };
            for record in records.flatten() {
                let time = self.target.create_time.then_some(record.timestamp);
                let (key, value) = (record.key.as_deref(), keyed::stamped(&record));
                let seen = stamp::read(self.run, log, key, value, time);
                // A producer that sends by name can reach a topic that was created again. The
                // checker of the final reads knows the earlier topics.
                let late = matches!(
                    seen,
                    Seen::Misplaced { sent_to, .. } if sent_to.partition == log.partition
                );
                if late {
                    cov_mark::hit!(share_group_reads_a_write_to_the_former_topic);
                }
                if !late && !matches!(seen, Seen::Record(_)) {
                    let offset = record.offset;
                    return Err(format!("the record at offset {offset} of {log:?} is {seen:?}"));
                }
                found.insert(record.offset);
            }
        }
        Ok((found, is_damaged))
    }

    fn draw_type(&mut self) -> i8 {
        let drawn = self.random.below(100);
        let released = u64::from(self.settings.release_percent);
        let rejected = u64::from(self.settings.reject_percent);
        match drawn {
            _ if self.accepts_all => ACCEPT,
            _ if drawn < released => RELEASE,
            _ if drawn < released + rejected => REJECT,
            _ => ACCEPT,
        }
    }
}
