//! A history as JSON Lines, one object per event, for people and for tools such as `jq`. Runs write
//! the binary format of [`super::codec`].

use super::{Event, Time};
use serde::{Deserialize, Serialize};

#[derive(Serialize)]
struct LineOut<'a> {
    #[serde(flatten)]
    time: &'a Time,
    #[serde(flatten)]
    event: &'a Event,
}

#[derive(Deserialize)]
struct LineIn {
    #[serde(flatten)]
    time: Time,
    #[serde(flatten)]
    event: Event,
}

/// One event as one line, without the line feed.
pub fn to_line(time: &Time, event: &Event) -> String {
    serde_json::to_string(&LineOut { time, event })
        .expect("an event has only text keys, and writing to memory does not fail")
}

/// Parses one line. The error says what is wrong with it.
///
/// # Errors
/// The line is not a JSON object with the time and the fields of a known event.
pub fn from_line(line: &str) -> Result<(Time, Event), String> {
    let line: LineIn = serde_json::from_str(line).map_err(|error| error.to_string())?;
    Ok((line.time, line.event))
}
