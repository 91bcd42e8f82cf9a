//! Measures the checker's throughput, including decoding, and its memory.
//!
//! ```text
//! cargo bench -p highwater-checker --bench plain        10^5 to 10^7 records, and special cases
//! cargo bench -p highwater-checker --bench plain -- 100000000             another size
//! cargo bench -p highwater-checker --bench plain -- memory=64 100000000   spill above 64 MiB
//! cargo bench -p highwater-checker --bench plain -- FILE                  a stored history
//! ```
//!
//! `first-offset=N`: every log starts at that offset. `log-by-log`: the final reads read one log
//! after the other.
//!
//! An operation is a send with its acknowledgement, or one polled record: a record that was sent,
//! acknowledged and read once counts as two, and with both final reads as four. The time covers
//! decoding, checking and finishing, but not the generation of the history. Throughput is given by
//! wall time and by CPU time; on a busy machine only the latter measures one core. Memory is the
//! peak of the whole process, including the generator.

#![allow(clippy::disallowed_methods, reason = "a bench measures real time")]

#[path = "plain/generate.rs"]
mod generate;

use generate::{Generator, Shape};
use highwater_checker::{Checker, Options, Spill, SpillError};
use model::finding::CheckVerdict;
use model::history::Event;
use model::history::codec::Decoder;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

const PIECE_BYTES: usize = 1 << 20;

/// Totals of one run.
#[derive(Default)]
struct Tally {
    bytes: u64,
    sends: u64,
    polled: u64,
    checking: TimeSpent,
    finishing: TimeSpent,
    generating: TimeSpent,
    /// The size of the spill file.
    spilled_bytes: Arc<AtomicU64>,
}

/// Wall time and CPU time.
#[derive(Clone, Copy, Default)]
struct TimeSpent {
    wall: Duration,
    cpu: Duration,
}

impl TimeSpent {
    fn measure<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let (began, cpu_before_ns) = (Instant::now(), cpu_ns());
        let result = work();
        self.cpu += Duration::from_nanos(cpu_ns() - cpu_before_ns);
        self.wall += began.elapsed();
        result
    }
}

/// CPU time of this thread, in nanoseconds.
fn cpu_ns() -> u64 {
    let line = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    line.split(' ').next().and_then(|first| first.parse().ok()).unwrap_or(0)
}

/// A spill file, with a measurement of its size.
struct Measured {
    file: std::fs::File,
    end: Arc<AtomicU64>,
}

impl Spill for Measured {
    fn write(&mut self, position: u64, bytes: &[u8]) -> Result<(), SpillError> {
        self.end.fetch_max(position + bytes.len() as u64, Ordering::Relaxed);
        self.file.write_all_at(bytes, position).map_err(|error| SpillError(error.to_string()))
    }

    fn read(&mut self, position: u64, into: &mut [u8]) -> Result<(), SpillError> {
        self.file.read_exact_at(into, position).map_err(|error| SpillError(error.to_string()))
    }
}

fn new_checker(memory_mib_max: Option<u64>, tally: &Tally) -> Checker {
    let mut options = Options::default();
    options.memory_bytes_max = memory_mib_max.map_or(options.memory_bytes_max, |mib| mib << 20);
    // Cargo's target directory is on a real disk, unlike many temporary directories.
    let program = std::env::current_exe().expect("this program has a path");
    let file =
        tempfile::tempfile_in(program.parent().expect("it is in a directory")).expect("a file");
    let end = tally.spilled_bytes.clone();
    Checker::with_spill(options, Box::new(Measured { file, end }))
}

fn feed_piece(decoder: &mut Decoder, checker: &mut Checker, piece: &[u8], tally: &mut Tally) {
    tally.bytes += piece.len() as u64;
    let mut checking = tally.checking;
    checking.measure(|| {
        decoder.feed(piece);
        while let Some((time, event)) = decoder.next().expect("a valid history") {
            count(&event, tally);
            checker.feed(&time, &event);
        }
    });
    tally.checking = checking;
}

fn count(event: &Event, tally: &mut Tally) {
    match event {
        Event::Send { .. } => tally.sends += 1,
        Event::Polled { records, .. } => tally.polled += records.len() as u64,
        _ => {}
    }
}

fn check_generated(shape: Shape, memory_mib_max: Option<u64>) -> Tally {
    let mut tally = Tally::default();
    let (mut decoder, mut checker) = (Decoder::new(), new_checker(memory_mib_max, &tally));
    let mut generator = Generator::new(shape);
    let mut piece = Vec::new();
    loop {
        piece.clear();
        let more = tally.generating.measure(|| generator.append_piece(PIECE_BYTES, &mut piece));
        feed_piece(&mut decoder, &mut checker, &piece, &mut tally);
        if !more {
            break;
        }
    }
    let report = tally.finishing.measure(|| checker.finish());
    assert_eq!((report.counts.ok, report.counts.ok_read), (shape.records, shape.records));
    assert_eq!(report.counts.polled, 3 * shape.records);
    for check in &report.checks {
        assert_eq!(check.verdict, CheckVerdict::Valid, "{check:?}");
    }
    tally
}

fn check_stored(path: &str, memory_mib_max: Option<u64>) -> Tally {
    let bytes = std::fs::read(path).expect("the history can be read");
    let mut tally = Tally::default();
    let (mut decoder, mut checker) = (Decoder::new(), new_checker(memory_mib_max, &tally));
    for piece in bytes.chunks(PIECE_BYTES) {
        feed_piece(&mut decoder, &mut checker, piece, &mut tally);
    }
    tally.finishing.measure(|| checker.finish());
    tally
}

/// The peak memory of this process, in MiB.
fn peak_memory_mib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or_default();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap_or(0) / 1024
}

fn print_row(name: &str, tally: &Tally) {
    let wall = tally.checking.wall + tally.finishing.wall;
    let cpu = tally.checking.cpu + tally.finishing.cpu;
    let operations = (tally.sends + tally.polled) as f64;
    println!(
        "{name:<40} {:>8.2} {:>8.2} {:>8.2} {:>10.0} {:>10.0} {:>6.1} {:>6.1} {:>8} {:>8}",
        tally.generating.wall.as_secs_f64(),
        tally.checking.wall.as_secs_f64(),
        tally.finishing.wall.as_secs_f64(),
        operations / wall.as_secs_f64(),
        operations / cpu.as_secs_f64(),
        operations / tally.sends.max(1) as f64,
        tally.bytes as f64 / tally.sends.max(1) as f64,
        peak_memory_mib(),
        tally.spilled_bytes.load(Ordering::Relaxed) >> 20,
    );
}

/// Each row runs in its own process, because memory that one row freed would count for the next.
const ROWS: [&[&str]; 6] = [
    &["100000"],
    &["1000000"],
    &["10000000"],
    &["first-offset=1000000000000", "10000000"],
    &["log-by-log", "10000000"],
    &["memory=32", "10000000"],
];

fn main() {
    let arguments: Vec<String> =
        std::env::args().skip(1).filter(|argument| argument != "--bench").collect();
    if arguments.is_empty() {
        println!(
            "{:<40} {:>8} {:>8} {:>8} {:>10} {:>10} {:>6} {:>6} {:>8} {:>8}",
            "history",
            "made s",
            "check s",
            "finish s",
            "op/s",
            "op/core-s",
            "op/rec",
            "B/rec",
            "MiB peak",
            "spilled"
        );
        let program = std::env::current_exe().expect("this program has a path");
        for arguments in ROWS {
            let status = std::process::Command::new(&program).args(arguments).status();
            assert!(status.is_ok_and(|status| status.success()), "{arguments:?}");
        }
        return;
    }
    let mut shape = Shape { records: 0, first_offset: 0, log_by_log: false };
    let mut memory_mib_max = None;
    for argument in &arguments {
        if let Some(mib) = argument.strip_prefix("memory=") {
            memory_mib_max = Some(mib.parse().expect("a number of MiB"));
        } else if let Some(offset) = argument.strip_prefix("first-offset=") {
            shape.first_offset = offset.parse().expect("an offset");
        } else if argument == "log-by-log" {
            shape.log_by_log = true;
        } else if let Ok(records) = argument.parse::<u64>() {
            shape.records = records;
        } else {
            return print_row("stored", &check_stored(argument, memory_mib_max));
        }
    }
    print_row(&arguments.join(" "), &check_generated(shape, memory_mib_max));
}
