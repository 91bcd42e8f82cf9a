//! Decodes the blocks of a binary history, and finds where a truncated or damaged one ends.

use super::super::varint::{Cursor, Malformed};
use super::super::{Event, LogRef, Outcome, ReaderEvent, RecordId, Seen, Session, Time};
use super::{
    BLOCK_BYTES_MAX, BLOCK_HEADER_BYTES, Context, FILE_HEADER_BYTES, MAGIC, VERSION, add_delta,
    log_ref, outcome, record_id, seen, tag,
};

// Positions within the file header and within a block header.
const FILE_VERSION_AT: usize = 8;
const FILE_CRC_AT: usize = 12;
const BLOCK_LENGTH_AT: usize = 0;
const BLOCK_EVENTS_AT: usize = 4;
const BLOCK_CRC_AT: usize = 8;

/// The file is not a highwater history, or has another version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    #[error("not a highwater history: the file does not begin with {MAGIC:?}")]
    Magic,
    #[error("the header of this history is damaged: its checksum does not match")]
    Checksum,
    #[error(
        "this history has format version {0}, but this highwater reads only version {VERSION}: \
         use the highwater that wrote it"
    )]
    Version(u16),
}

/// Where a history ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileEnd {
    /// After a complete block.
    Complete,
    /// Every event before `byte` was decoded; the rest could not be.
    Truncated { byte: u64, because: String },
}

/// Decodes events from bytes that arrive in pieces of any size.
///
/// Pass bytes to `feed`, and call `next` until it returns `None`. After the last bytes, `finish`
/// returns where the history ended.
pub struct Decoder {
    buffer: Vec<u8>,
    /// Number of bytes at the start of `buffer` that are consumed.
    consumed: usize,
    /// Offset of `buffer[consumed]` in the file.
    position: u64,
    header_read: bool,
    truncated: Option<FileEnd>,
    /// Events of the current block that were not returned yet.
    ready: std::vec::IntoIter<(Time, Event)>,
}

impl Default for Decoder {
    fn default() -> Self {
        Decoder::new()
    }
}

impl Decoder {
    /// A decoder at the start of a file: it expects the file header first.
    pub fn new() -> Decoder {
        Decoder {
            buffer: Vec::new(),
            consumed: 0,
            position: 0,
            header_read: false,
            truncated: None,
            ready: Vec::new().into_iter(),
        }
    }

    /// Appends the next bytes of the file. Bytes after a damaged block are ignored.
    pub fn feed(&mut self, bytes: &[u8]) {
        if self.truncated.is_some() {
            return;
        }
        if self.consumed > 0 {
            self.buffer.drain(..self.consumed);
            self.consumed = 0;
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// The next event; `None`: more bytes are needed.
    ///
    /// # Errors
    /// The file header is not that of a history, is damaged, or has another version.
    #[allow(clippy::should_implement_trait, reason = "it may have more after a `None`")]
    pub fn next(&mut self) -> Result<Option<(Time, Event)>, HeaderError> {
        loop {
            if let Some(event) = self.ready.next() {
                return Ok(Some(event));
            }
            if self.truncated.is_some() || !self.read_header()? || !self.read_block() {
                return Ok(None);
            }
        }
    }

    /// Where the history ends. Call it after the last bytes, when `next` returns `None`.
    ///
    /// # Errors
    /// The file ends within its header, and does not begin like a history.
    pub fn finish(&self) -> Result<FileEnd, HeaderError> {
        if let Some(truncated) = &self.truncated {
            return Ok(truncated.clone());
        }
        let left = self.buffer.len() - self.consumed;
        if !self.header_read {
            let begun = &self.buffer[self.consumed..];
            if !begun.is_empty() && !MAGIC.starts_with(&begun[..left.min(MAGIC.len())]) {
                return Err(HeaderError::Magic);
            }
            let because = format!("the file ends within its header, after {left} bytes");
            return Ok(FileEnd::Truncated { byte: 0, because });
        }
        if left > 0 {
            let because =
                format!("the last block is incomplete: the file ends after {left} bytes of it");
            return Ok(FileEnd::Truncated { byte: self.position, because });
        }
        Ok(FileEnd::Complete)
    }

    fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
        self.position += bytes as u64;
    }

    /// Checks and consumes the file header, unless that is done. `false`: more bytes are needed.
    fn read_header(&mut self) -> Result<bool, HeaderError> {
        if self.header_read {
            return Ok(true);
        }
        let bytes = &self.buffer[self.consumed..];
        let known = bytes.len().min(MAGIC.len());
        if bytes[..known] != MAGIC[..known] {
            return Err(HeaderError::Magic);
        }
        if bytes.len() < FILE_HEADER_BYTES {
            return Ok(false);
        }
        let crc = u32_at(bytes, FILE_CRC_AT);
        if crc32c::crc32c(&bytes[..FILE_CRC_AT]) != crc {
            return Err(HeaderError::Checksum);
        }
        let version = u16::from_le_bytes([bytes[FILE_VERSION_AT], bytes[FILE_VERSION_AT + 1]]);
        if version != VERSION {
            return Err(HeaderError::Version(version));
        }
        self.header_read = true;
        self.consume(FILE_HEADER_BYTES);
        Ok(true)
    }

    /// Decodes the next block into `ready`, or sets `truncated`. `false`: more bytes are needed.
    fn read_block(&mut self) -> bool {
        let bytes = &self.buffer[self.consumed..];
        if bytes.len() < BLOCK_HEADER_BYTES {
            return false;
        }
        let length = u32_at(bytes, BLOCK_LENGTH_AT) as usize;
        let events = u32_at(bytes, BLOCK_EVENTS_AT);
        if length > BLOCK_BYTES_MAX {
            let because = format!("a block header has the length {length}, which no block has");
            self.truncated = Some(FileEnd::Truncated { byte: self.position, because });
            return true;
        }
        if bytes.len() < BLOCK_HEADER_BYTES + length {
            return false;
        }
        let payload = &bytes[BLOCK_HEADER_BYTES..BLOCK_HEADER_BYTES + length];
        let crc = crc32c::crc32c_append(crc32c::crc32c(&bytes[..BLOCK_CRC_AT]), payload);
        let decoded = if crc == u32_at(bytes, BLOCK_CRC_AT) {
            decode_block(payload, events).map_err(|Malformed(reason)| reason)
        } else {
            Err("its checksum does not match")
        };
        match decoded {
            Ok(decoded) => {
                self.ready = decoded.into_iter();
                self.consume(BLOCK_HEADER_BYTES + length);
            }
            Err(reason) => {
                let because = format!("a block cannot be decoded: {reason}");
                self.truncated = Some(FileEnd::Truncated { byte: self.position, because });
            }
        }
        true
    }
}

/// Decodes a whole history and passes each event to `each`. IO errors of `source` are returned
/// unchanged.
///
/// # Errors
/// `source` cannot be read. An invalid file header is the error of the inner result.
pub fn read(
    mut source: impl std::io::Read,
    mut each: impl FnMut(Time, Event),
) -> std::io::Result<Result<FileEnd, HeaderError>> {
    let mut decoder = Decoder::new();
    let mut piece = vec![0u8; 256 * 1024];
    loop {
        let bytes = match source.read(&mut piece) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        decoder.feed(&piece[..bytes]);
        loop {
            match decoder.next() {
                Ok(Some((time, event))) => each(time, event),
                Ok(None) => break,
                Err(error) => return Ok(Err(error)),
            }
        }
        if bytes == 0 {
            return Ok(decoder.finish());
        }
    }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

/// Returns all events or an error: a block with a valid checksum was written completely.
fn decode_block(payload: &[u8], events: u32) -> Result<Vec<(Time, Event)>, Malformed> {
    let mut context = Context::default();
    let mut cursor = Cursor { rest: payload };
    let mut decoded = Vec::with_capacity((events as usize).min(payload.len() / 2 + 1));
    while !cursor.rest.is_empty() {
        decoded.push(decode_event(&mut cursor, &mut context)?);
    }
    if decoded.len() != events as usize {
        return Err(Malformed("the number of its events differs from its header"));
    }
    Ok(decoded)
}

fn decode_event(cursor: &mut Cursor, context: &mut Context) -> Result<(Time, Event), Malformed> {
    let first = cursor.u8()?;
    let mono_ns = add_delta(context.mono_ns, cursor.i64()?);
    let mut wall_ms = context.predicted_wall_ms(mono_ns);
    if first & tag::WALL_AS_PREDICTED == 0 {
        wall_ms = wall_ms.wrapping_add(cursor.i64()?);
    }
    let time = Time { mono_ns, wall_ms };
    context.advance(&time);
    let event = match first & tag::MASK {
        tag::JSON => serde_json::from_slice(cursor.bytes()?).map_err(|_| {
            Malformed("it contains an event that this version of highwater does not know")
        })?,
        tag::SEND => {
            let session = cursor.u32()?;
            let producer = context.producer(Session(session));
            producer.sent = add_delta(producer.sent, cursor.i64()?);
            let id = record_id(session, producer.sent);
            let log = decode_log(cursor)?;
            let intended_mono_ns = mono_ns.wrapping_sub(cursor.i64()? as u64);
            Event::Send { id, log, intended_mono_ns }
        }
        tag::SENT => decode_sent(cursor, context)?,
        tag::POLLED => decode_polled(cursor, context)?,
        tag::END_OF_LOG => decode_end_of_log(cursor, context)?,
        _ => {
            return Err(Malformed(
                "it contains a kind of event that this version of highwater does not know",
            ));
        }
    };
    Ok((time, event))
}

fn decode_log(cursor: &mut Cursor) -> Result<LogRef, Malformed> {
    Ok(log_ref(cursor.u32()?, cursor.u32()?))
}

fn decode_sent(cursor: &mut Cursor, context: &mut Context) -> Result<Event, Malformed> {
    let session = cursor.u32()?;
    let producer = context.producer(Session(session));
    producer.completed = add_delta(producer.completed, cursor.i64()?);
    let id = record_id(session, producer.completed);
    let code = cursor.u8()?;
    let what = match code & outcome::MASK {
        outcome::OK => {
            producer.offset = producer.offset.wrapping_add(cursor.i64()?);
            Outcome::Ok { offset: Some(producer.offset) }
        }
        outcome::OK_WITHOUT_OFFSET => Outcome::Ok { offset: None },
        outcome::FAIL => Outcome::Fail,
        outcome::INFO => Outcome::Info,
        outcome::UNACKNOWLEDGED => Outcome::Unacknowledged,
        _ => {
            return Err(Malformed(
                "it contains an outcome that this version of highwater does not know",
            ));
        }
    };
    let error = if code & outcome::HAS_ERROR == 0 {
        None
    } else {
        let text = std::str::from_utf8(cursor.bytes()?);
        Some(text.map_err(|_| Malformed("an error's text is not UTF-8"))?.to_owned())
    };
    Ok(Event::Sent { id, outcome: what, error })
}

fn decode_polled(cursor: &mut Cursor, context: &mut Context) -> Result<Event, Malformed> {
    let reader = Session(cursor.u32()?);
    let pass = cursor.u32()?;
    let log = decode_log(cursor)?;
    let count = cursor.u64()?;
    // Every record takes at least one byte, so a greater count is corruption, and must not cause an
    // allocation.
    if count > cursor.rest.len() as u64 {
        return Err(Malformed("a poll has more records than its block has bytes"));
    }
    let mut records = Vec::with_capacity(count as usize);
    let mut offset = context.polled.get(&log).copied().unwrap_or(0);
    for _ in 0..count {
        let number = cursor.u64()?;
        let mut zigzag = number >> seen::BITS;
        if zigzag == seen::LARGE_DELTA {
            zigzag = cursor.u64()?;
        }
        offset = offset.wrapping_add(((zigzag >> 1) as i64) ^ -((zigzag & 1) as i64));
        let what = match number & seen::MASK {
            seen::RECORD => Seen::Record(decode_polled_id(cursor, context)?),
            seen::CORRUPTED => Seen::Corrupted(decode_polled_id(cursor, context)?),
            seen::MISPLACED => {
                let id = decode_polled_id(cursor, context)?;
                Seen::Misplaced { id, sent_to: decode_log(cursor)? }
            }
            _ => Seen::Foreign,
        };
        records.push((offset, what));
    }
    if count > 0 {
        context.polled.insert(log, offset);
    }
    Ok(Event::Polled { reader, pass, log, records })
}

fn decode_end_of_log(cursor: &mut Cursor, context: &Context) -> Result<Event, Malformed> {
    let reader = Session(cursor.u32()?);
    let pass = cursor.u32()?;
    let log = decode_log(cursor)?;
    let before = context.polled.get(&log).copied().unwrap_or(0);
    let offset = before.wrapping_add(cursor.i64()?);
    Ok(Event::Reader { reader, pass, what: ReaderEvent::EndOfLog { log, offset } })
}

fn decode_polled_id(cursor: &mut Cursor, context: &mut Context) -> Result<RecordId, Malformed> {
    let session = i64::from(context.polled_session).wrapping_add(cursor.i64()?);
    let session = u32::try_from(session).map_err(|_| Malformed("a session is out of range"))?;
    context.polled_session = session;
    let before = context.polled_sequence.entry(session).or_insert(0);
    *before = add_delta(*before, cursor.i64()?);
    Ok(record_id(session, *before))
}
