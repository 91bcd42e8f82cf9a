//! The parameters of faults on files: which operations, and which files.
//!
//! A pattern applies to the path below the data directory, with `/` as the separator.

use super::text::Text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;

/// The operations on files that a fault affects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Operation {
    #[default]
    Write,
    Read,
    Fsync,
    /// All three, and creating, renaming and deleting files.
    All,
}

impl Operation {
    /// The value of `operation` in plans.
    pub fn as_str(self) -> &'static str {
        match self {
            Operation::Write => "write",
            Operation::Read => "read",
            Operation::Fsync => "fsync",
            Operation::All => "all",
        }
    }
}

/// The name of a log directory below a broker's data directory, numbered from 1, if the broker has
/// several. It cannot be the directory of a partition, because topic names do not contain `@`.
pub fn log_dir(number: u32) -> String {
    format!("disk@{number}")
}

/// Whether a byte of a log segment belongs to the `partitionLeaderEpoch` of a batch. No checksum
/// covers that field (KIP-98), so no broker and no client can detect a change of it. `length_at`
/// reads the big-endian number at an offset: a batch's length.
pub fn is_in_leader_epoch(at: u64, length_at: impl Fn(u64) -> Option<i32>) -> bool {
    // Positions within a batch. Its length counts the bytes after the length field.
    const LENGTH: Range<u64> = 8..12;
    const LEADER_EPOCH: Range<u64> = 12..16;
    let mut batch_start = 0;
    loop {
        let Some(length) = length_at(batch_start + LENGTH.start) else { return false };
        let batch_end = batch_start + LENGTH.end + u64::try_from(length).unwrap_or(0);
        if batch_end > at {
            return LEADER_EPOCH.contains(&(at - batch_start));
        }
        batch_start = batch_end;
    }
}

/// The longest pattern.
pub const PATTERN_BYTES_MAX: usize = 96;

/// A part of a path, in which `*` matches any characters. The empty pattern matches every path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Pattern(Text<PATTERN_BYTES_MAX>);

impl Pattern {
    /// Matches every path.
    pub const ANY: Pattern = Pattern(Text::EMPTY);

    /// `None` if the text is too long.
    pub fn new(text: &str) -> Option<Pattern> {
        Text::new(text).map(Pattern)
    }

    /// The value of `path` in plans.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Whether the path contains the pattern.
    pub fn matches(&self, path: &str) -> bool {
        let mut rest = path;
        self.as_str().split('*').all(|part| match rest.find(part) {
            Some(at) => {
                rest = &rest[at + part.len()..];
                true
            }
            None => false,
        })
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_epoch_of_each_batch_is_found() {
        let mut log = Vec::new();
        for length in [49_u32, 70] {
            log.extend([0; 8]);
            log.extend(length.to_be_bytes());
            log.extend(vec![7; length as usize]);
        }
        let number_at = |offset: u64| {
            let number = log.get(offset as usize..offset as usize + 4)?;
            Some(i32::from_be_bytes(number.try_into().expect("four bytes")))
        };
        let found = (0..log.len() as u64).filter(|at| is_in_leader_epoch(*at, number_at));
        assert_eq!(found.collect::<Vec<_>>(), [12, 13, 14, 15, 73, 74, 75, 76]);
    }

    #[test]
    fn a_pattern_matches_a_part_of_the_path_and_a_star_any_characters() {
        let log = "queue-0/00000000000000000000.log";
        for (pattern, path, matches) in [
            ("", log, true),
            (".log", log, true),
            ("queue-*.log", log, true),
            ("queue-0/*.log", log, true),
            ("queue-1/*.log", log, false),
            ("queue-*.index", log, false),
            ("*", log, true),
            (".log", "queue-0/leader-epoch-checkpoint", false),
            ("a*a", "a", false),
        ] {
            let made = Pattern::new(pattern).expect("short enough");
            assert_eq!(made.matches(path), matches, "{pattern} on {path}");
            assert_eq!(made.as_str(), pattern);
        }
        assert!(Pattern::new(&"x".repeat(PATTERN_BYTES_MAX)).is_some());
        assert_eq!(Pattern::new(&"x".repeat(PATTERN_BYTES_MAX + 1)), None);
    }
}
