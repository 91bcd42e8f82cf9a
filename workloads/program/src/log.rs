//! The output of an instance, as a file with the run's time before each line.
//!
//! Guarantees: secrets are masked, and the file is bounded. The bound is a rate, so that a flood
//! during one fault leaves room for the lines of the next.

use running_time::Clock;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

const BYTES_PER_MS: u64 = 32;
/// Enough for the configurations that Kafka's clients print when they start.
const BURST_BYTES: u64 = 1 << 20;
const FILE_BYTES_MAX: u64 = 64 << 20;
/// So much of a line is read and masked, and so many characters of it are kept.
const READ_BYTES_MAX: u64 = 64 << 10;
const LINE_CHARACTERS_MAX: usize = 1_000;
const TAIL_LINES: usize = 15;

#[derive(Clone)]
pub struct Log {
    clock: Clock,
    state: Arc<Mutex<State>>,
}

struct State {
    file: File,
    /// What may be written now, as of `updated_ms`.
    budget_bytes: u64,
    updated_ms: u64,
    written_bytes: u64,
    omitted_lines: u64,
    tail: VecDeque<String>,
}

impl Log {
    pub fn new(file: File, clock: Clock) -> Log {
        let state = State {
            file,
            budget_bytes: BURST_BYTES,
            updated_ms: clock.ms(),
            written_bytes: 0,
            omitted_lines: 0,
            tail: VecDeque::new(),
        };
        Log { clock, state: Arc::new(Mutex::new(state)) }
    }

    /// Copies the lines of a pipe until it ends.
    pub fn follow(&self, pipe: impl Read + Send + 'static) -> JoinHandle<()> {
        let (log, mut reader) = (self.clone(), BufReader::new(pipe));
        std::thread::spawn(move || {
            let mut line = Vec::new();
            while let Ok(1..) = reader.by_ref().take(READ_BYTES_MAX).read_until(b'\n', &mut line) {
                log.add(String::from_utf8_lossy(&line).trim_end());
                if line.last() != Some(&b'\n') && reader.skip_until(b'\n').is_err() {
                    return;
                }
                line.clear();
            }
        })
    }

    /// Adds what highwater has done to the instance.
    pub fn note(&self, text: &str) {
        self.state().write(self.clock.ms(), &format!("[highwater] {text}"));
    }

    /// The last lines of the instance, including those that the file lacks.
    pub fn tail(&self) -> Vec<String> {
        self.state().tail.iter().cloned().collect()
    }

    fn add(&self, line: &str) {
        let line = secrets::mask_foreign(line).chars().take(LINE_CHARACTERS_MAX).collect();
        self.state().add(self.clock.ms(), line);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn add(&mut self, now_ms: u64, line: String) {
        let earned_bytes = now_ms.saturating_sub(self.updated_ms) * BYTES_PER_MS;
        self.budget_bytes = (self.budget_bytes + earned_bytes).min(BURST_BYTES);
        self.updated_ms = now_ms;
        // After an omission, whole stack traces are of more use than single lines.
        let needed_bytes =
            if self.omitted_lines > 0 { BURST_BYTES / 32 } else { line.len() as u64 + 1 };
        if self.budget_bytes < needed_bytes {
            self.omitted_lines += 1;
        } else {
            if let omitted @ 1.. = std::mem::take(&mut self.omitted_lines) {
                self.write(
                    now_ms,
                    &format!("[highwater] too much output: {omitted} lines omitted"),
                );
            }
            self.write(now_ms, &line);
        }
        if self.tail.len() == TAIL_LINES {
            self.tail.pop_front();
        }
        self.tail.push_back(line);
    }

    fn write(&mut self, now_ms: u64, line: &str) {
        let line = format!("{now_ms}\t{line}\n");
        self.budget_bytes = self.budget_bytes.saturating_sub(line.len() as u64);
        self.written_bytes += line.len() as u64;
        if self.written_bytes <= FILE_BYTES_MAX {
            // The verdict does not depend on it, and the history reports a full disk.
            let _ = self.file.write_all(line.as_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_cut_and_later_lines_are_kept() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let log = Log::new(file.reopen().unwrap(), Clock::start());
        let mut state = log.state();
        (0..10_000).for_each(|_| state.add(100_000, "x".repeat(1_000)));
        state.add(102_000, "later".into());
        let text = std::fs::read_to_string(file.path()).unwrap();
        assert!(text.len() < 2 * BURST_BYTES as usize);
        assert!(text.ends_with("lines omitted\n102000\tlater\n"));
    }

    #[test]
    fn the_rest_of_a_long_line_is_no_line_of_its_own() {
        let log = Log::new(tempfile::tempfile().unwrap(), Clock::start());
        let text = "x".repeat(3 * READ_BYTES_MAX as usize) + "\nlast";
        log.follow(std::io::Cursor::new(text)).join().unwrap();
        assert_eq!(log.tail(), ["x".repeat(LINE_CHARACTERS_MAX), "last".into()]);
    }
}
