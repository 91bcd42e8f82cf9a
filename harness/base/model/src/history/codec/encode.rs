//! Encodes events as the blocks of a binary history. Frequent events have a compact form, and all
//! others are JSON.

use super::super::varint::{put_bytes, put_i64, put_u64};
use super::super::{Event, LogRef, Outcome, ReaderEvent, RecordId, Seen, Session, Time};
use super::{
    BLOCK_BYTES_MAX, BLOCK_BYTES_TARGET, Context, MAGIC, VERSION, delta, outcome, seen, tag,
};

/// Encodes events. Each call appends finished bytes to `out`; the caller writes them to the file in
/// order.
pub struct Encoder {
    /// The encoded events of the current block, and their number.
    payload: Vec<u8>,
    events: u32,
    context: Context,
    header_due: bool,
}

impl Default for Encoder {
    fn default() -> Self {
        Encoder::new()
    }
}

impl Encoder {
    /// For a new file: the first bytes are the file header.
    pub fn new() -> Encoder {
        Encoder { payload: Vec::new(), events: 0, context: Context::default(), header_due: true }
    }

    /// For an existing file of this version that ends with a complete block: continues with a new
    /// block.
    pub fn resume() -> Encoder {
        Encoder { header_due: false, ..Encoder::new() }
    }

    /// Adds an event to the current block, and appends the block to `out` if it is full.
    pub fn append(&mut self, time: &Time, event: &Event, out: &mut Vec<u8>) {
        match event {
            Event::Send { id, log, intended_mono_ns } => {
                self.put_tag_and_time(tag::SEND, time);
                self.put_send(*id, *log, time.mono_ns, *intended_mono_ns);
            }
            Event::Sent { id, outcome, error } => {
                self.put_tag_and_time(tag::SENT, time);
                self.put_sent(*id, *outcome, error.as_deref());
            }
            Event::Polled { reader, pass, log, records } => {
                self.put_tag_and_time(tag::POLLED, time);
                self.put_polled(*reader, *pass, *log, records);
            }
            Event::Reader { reader, pass, what: ReaderEvent::EndOfLog { log, offset } } => {
                self.put_tag_and_time(tag::END_OF_LOG, time);
                self.put_end_of_log(*reader, *pass, *log, *offset);
            }
            rare => self.put_json(time, rare),
        }
        self.events += 1;
        if self.payload.len() >= BLOCK_BYTES_TARGET {
            self.flush_block(out);
        }
    }

    fn put_json(&mut self, time: &Time, event: &Event) {
        self.put_tag_and_time(tag::JSON, time);
        let text = serde_json::to_vec(event)
            .expect("an event has only text keys, and writing to memory does not fail");
        put_bytes(&mut self.payload, &text);
    }

    /// Finishes the current block and appends it to `out`. An empty block adds nothing, except the
    /// file header if it is due.
    pub fn flush_block(&mut self, out: &mut Vec<u8>) {
        if self.header_due {
            self.header_due = false;
            let mut header = Vec::with_capacity(super::FILE_HEADER_BYTES);
            header.extend_from_slice(&MAGIC);
            header.extend_from_slice(&VERSION.to_le_bytes());
            header.extend_from_slice(&[0, 0]);
            let crc = crc32c::crc32c(&header);
            header.extend_from_slice(&crc.to_le_bytes());
            out.extend_from_slice(&header);
        }
        if self.events == 0 {
            return;
        }
        assert!(
            self.payload.len() <= BLOCK_BYTES_MAX,
            "an event of {} bytes exceeds the maximum block size",
            self.payload.len()
        );
        let mut head = [0u8; 8];
        head[..4].copy_from_slice(&(self.payload.len() as u32).to_le_bytes());
        head[4..].copy_from_slice(&self.events.to_le_bytes());
        let crc = crc32c::crc32c_append(crc32c::crc32c(&head), &self.payload);
        out.extend_from_slice(&head);
        out.extend_from_slice(&crc.to_le_bytes());
        out.extend_from_slice(&self.payload);
        self.payload.clear();
        self.events = 0;
        self.context = Context::default();
    }

    fn put_tag_and_time(&mut self, tag: u8, time: &Time) {
        let predicted = self.context.predicted_wall_ms(time.mono_ns);
        let as_predicted = predicted == time.wall_ms;
        self.payload.push(tag | if as_predicted { tag::WALL_AS_PREDICTED } else { 0 });
        put_i64(&mut self.payload, delta(time.mono_ns, self.context.mono_ns));
        if !as_predicted {
            put_i64(&mut self.payload, time.wall_ms.wrapping_sub(predicted));
        }
        self.context.advance(time);
    }

    fn put_log(&mut self, log: LogRef) {
        put_u64(&mut self.payload, u64::from(log.topic.0));
        put_u64(&mut self.payload, u64::from(log.partition));
    }

    fn put_send(&mut self, id: RecordId, log: LogRef, mono_ns: u64, intended_mono_ns: u64) {
        put_u64(&mut self.payload, u64::from(id.session.0));
        let producer = self.context.producer(id.session);
        let sequence = delta(id.sequence, producer.sent);
        producer.sent = id.sequence;
        put_i64(&mut self.payload, sequence);
        self.put_log(log);
        put_i64(&mut self.payload, delta(mono_ns, intended_mono_ns));
    }

    fn put_sent(&mut self, id: RecordId, what: Outcome, error: Option<&str>) {
        put_u64(&mut self.payload, u64::from(id.session.0));
        let producer = self.context.producer(id.session);
        let sequence = delta(id.sequence, producer.completed);
        producer.completed = id.sequence;
        let (code, offset) = match what {
            Outcome::Ok { offset: Some(offset) } => {
                let before = producer.offset;
                producer.offset = offset;
                (outcome::OK, Some(offset.wrapping_sub(before)))
            }
            Outcome::Ok { offset: None } => (outcome::OK_WITHOUT_OFFSET, None),
            Outcome::Fail => (outcome::FAIL, None),
            Outcome::Info => (outcome::INFO, None),
            Outcome::Unacknowledged => (outcome::UNACKNOWLEDGED, None),
        };
        put_i64(&mut self.payload, sequence);
        self.payload.push(code | if error.is_some() { outcome::HAS_ERROR } else { 0 });
        if let Some(offset) = offset {
            put_i64(&mut self.payload, offset);
        }
        if let Some(error) = error {
            put_bytes(&mut self.payload, error.as_bytes());
        }
    }

    fn put_polled(&mut self, reader: Session, pass: u32, log: LogRef, records: &[(i64, Seen)]) {
        put_u64(&mut self.payload, u64::from(reader.0));
        put_u64(&mut self.payload, u64::from(pass));
        self.put_log(log);
        put_u64(&mut self.payload, records.len() as u64);
        for (offset, what) in records {
            let before = self.context.polled.insert(log, *offset).unwrap_or(0);
            let (code, id) = match what {
                Seen::Record(id) => (seen::RECORD, Some(*id)),
                Seen::Corrupted(id) => (seen::CORRUPTED, Some(*id)),
                Seen::Misplaced { id, .. } => (seen::MISPLACED, Some(*id)),
                Seen::Foreign => (seen::FOREIGN, None),
            };
            let step = offset.wrapping_sub(before);
            let zigzag = ((step << 1) ^ (step >> 63)) as u64;
            // The delta shares one number with the code, so a large one is written separately.
            put_u64(&mut self.payload, (zigzag.min(seen::LARGE_DELTA) << seen::BITS) | code);
            if zigzag >= seen::LARGE_DELTA {
                put_u64(&mut self.payload, zigzag);
            }
            if let Some(id) = id {
                self.put_polled_id(id);
            }
            if let Seen::Misplaced { sent_to, .. } = what {
                self.put_log(*sent_to);
            }
        }
    }

    /// This event has a compact form because a reader without lag reaches the end of the log with
    /// every other poll.
    fn put_end_of_log(&mut self, reader: Session, pass: u32, log: LogRef, offset: i64) {
        put_u64(&mut self.payload, u64::from(reader.0));
        put_u64(&mut self.payload, u64::from(pass));
        self.put_log(log);
        let before = self.context.polled.get(&log).copied().unwrap_or(0);
        put_i64(&mut self.payload, offset.wrapping_sub(before));
    }

    fn put_polled_id(&mut self, id: RecordId) {
        let session = i64::from(id.session.0) - i64::from(self.context.polled_session);
        put_i64(&mut self.payload, session);
        self.context.polled_session = id.session.0;
        let before = self.context.polled_sequence.insert(id.session.0, id.sequence).unwrap_or(0);
        put_i64(&mut self.payload, delta(id.sequence, before));
    }
}
