//! Lines of a node's log about leader epochs and truncations, as the bundled broker and Apache
//! Kafka write them.
//!
//! Only these lines show where a log ended when a leader was elected, if a later truncation has
//! removed that epoch from the files, and when a follower truncated its log. Other lines are
//! ignored, so a version with other messages only makes loss timelines shorter.

/// An event of one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeEvent {
    pub at_ms: u64,
    pub node: String,
    pub kind: NodeEventKind,
}

/// What a line of a node's log says about one of its replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeEventKind {
    /// The node became leader. `offset` is the end of its log at that time.
    EpochStart { leader_epoch: i32, offset: i64 },
    /// The node truncated its log. `from_offset` is the previous end, which Apache Kafka omits.
    Truncated { from_offset: Option<i64>, to_offset: i64 },
}

/// Returns the time (milliseconds since 1970), the log as `topic-partition`, and the event; `None`
/// for all other lines.
pub fn parse_line(line: &str) -> Option<(i64, &str, NodeEventKind)> {
    let (log, event) = parse_epoch_start(line).or_else(|| parse_truncation(line))?;
    Some((wall_ms(line)?, log, event))
}

fn parse_epoch_start(line: &str) -> Option<(&str, NodeEventKind)> {
    // `orders-0: became leader in leader epoch 2 at offset 17 (…`
    if let Some((before, after)) = line.split_once(": became leader in leader epoch ") {
        let (leader_epoch, offset) = after.split_once(" at offset ")?;
        let event = NodeEventKind::EpochStart {
            leader_epoch: leader_epoch.parse().ok()?,
            offset: leading_number(offset)?,
        };
        return Some((last_word(before), event));
    }
    // `[Broker id=1] Leader orders-0 with topic id … starts at leader epoch 2 from offset 17 with
    // partition epoch …`
    let (before, after) = line.split_once(" starts at leader epoch ")?;
    let (leader_epoch, offset) = after.split_once(" from offset ")?;
    let (_, from_log) = before.split_once("] Leader ")?;
    let log = from_log.split(' ').next()?;
    let event = NodeEventKind::EpochStart {
        leader_epoch: leader_epoch.parse().ok()?,
        offset: leading_number(offset)?,
    };
    Some((log, event))
}

fn parse_truncation(line: &str) -> Option<(&str, NodeEventKind)> {
    // `orders-0: truncating from 20 to 17 (…`
    if let Some((before, after)) = line.split_once(": truncating from ") {
        let (from, to) = after.split_once(" to ")?;
        let (from_offset, to_offset) = (Some(from.parse().ok()?), leading_number(to)?);
        return Some((last_word(before), NodeEventKind::Truncated { from_offset, to_offset }));
    }
    // `[UnifiedLog partition=orders-0, dir=…] Truncating to offset 17 (…`
    let (before, after) = line.split_once("] Truncating to offset ")?;
    let (_, from_log) = before.split_once("partition=")?;
    let log = from_log.split(',').next()?;
    let event = NodeEventKind::Truncated { from_offset: None, to_offset: leading_number(after)? };
    Some((log, event))
}

fn last_word(text: &str) -> &str {
    text.rsplit(' ').next().unwrap_or(text)
}

/// The number at the start of the text.
fn leading_number(text: &str) -> Option<i64> {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    text[..end].parse().ok()
}

/// The time at the start of a line, such as `2026-11-21T07:34:00.123Z`.
pub fn wall_ms(line: &str) -> Option<i64> {
    let time: chrono::NaiveDateTime = line.get(..23)?.parse().ok()?;
    Some(time.and_utc().timestamp_millis())
}
