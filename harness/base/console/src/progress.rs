//! The progress of a run on stderr: a bar on a terminal, otherwise lines.
//!
//! indicatif prints nothing if stderr is not a terminal, so the lines are printed here.

use crate::note;
use clap::ValueEnum;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use running_time::Clock;
use std::io::IsTerminal;

/// Interval between two lines about the load, milliseconds.
const LINE_EVERY_MS: u64 = 10_000;

/// How progress is shown: the value of `--progress`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ProgressMode {
    /// A bar on a terminal, otherwise lines
    Auto,
    Bar,
    Lines,
    None,
}

impl ProgressMode {
    /// This mode, or no progress at all if `quiet` is set.
    pub fn unless(self, quiet: bool) -> ProgressMode {
        if quiet { ProgressMode::None } else { self }
    }
}

/// Shows the phases and events of one run. All clones draw the same bar.
#[derive(Clone)]
pub struct Progress {
    clock: Clock,
    kind: Kind,
    phase: String,
    last_line_ms: u64,
    total_ms: u64,
    /// The text before each line, which names the part of the run.
    label: String,
    /// Whether this clone updates the bar, or prints the lines about the load.
    shows_state: bool,
}

#[derive(Clone)]
enum Kind {
    None,
    Lines,
    Bar(ProgressBar),
}

fn new_bar(total_ms: u64) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(Some(total_ms), ProgressDrawTarget::stderr_with_hz(8));
    let style = ProgressStyle::with_template("{prefix:12} {wide_bar} {msg}")
        .expect("the template is a constant")
        .progress_chars("━╸ ");
    bar.set_style(style);
    bar
}

impl Progress {
    /// Starts to show a run that is expected to take `total_ms`.
    pub fn start(mode: ProgressMode, clock: Clock, total_ms: u64) -> Progress {
        let is_terminal = std::io::stderr().is_terminal()
            && std::env::var_os("TERM").is_none_or(|term| term != "dumb");
        let kind = match mode {
            ProgressMode::None => Kind::None,
            ProgressMode::Bar => Kind::Bar(new_bar(total_ms)),
            ProgressMode::Auto if is_terminal => Kind::Bar(new_bar(total_ms)),
            ProgressMode::Auto | ProgressMode::Lines => Kind::Lines,
        };
        Progress {
            clock,
            kind,
            phase: String::new(),
            last_line_ms: 0,
            total_ms,
            label: String::new(),
            shows_state: true,
        }
    }

    /// A clone for one of several parts of a run that proceed at the same time. `shows_state`: this
    /// part updates the bar.
    pub fn for_part(&self, label: &str, shows_state: bool) -> Progress {
        Progress { label: format!("{label:<6}  "), shows_state, ..self.clone() }
    }

    /// Prints the start of a phase.
    pub fn phase(&mut self, phase: &str, what: &str) {
        self.set_phase(phase);
        self.event(&format!("{phase:<9} {what}"));
    }

    /// Starts a phase without a line.
    pub fn set_phase(&mut self, phase: &str) {
        self.phase = phase.to_string();
        if self.shows_state
            && let Kind::Bar(bar) = &self.kind
        {
            bar.set_prefix(phase.to_string());
        }
    }

    /// Prints a line about a single event, such as a fault.
    pub fn event(&self, text: &str) {
        let line = format!("{:>7.1}s  {}{text}", self.clock.ms() as f64 / 1000.0, self.label);
        match &self.kind {
            Kind::None => {}
            Kind::Lines => note!("{line}"),
            Kind::Bar(bar) => bar.println(crate::terminal::wrapped(&secrets::mask(&line))),
        }
    }

    /// Updates the state of the load. May be called at any rate.
    pub fn tick(&mut self, state: &str) {
        let at_ms = self.clock.ms();
        match &self.kind {
            _ if !self.shows_state => {}
            Kind::None => {}
            Kind::Lines => {
                if at_ms >= self.last_line_ms + LINE_EVERY_MS {
                    self.last_line_ms = at_ms;
                    self.event(&format!("{:<9} {state}", self.phase));
                }
            }
            Kind::Bar(bar) => {
                bar.set_position(at_ms.min(self.total_ms));
                bar.set_message(secrets::mask(state).into_owned());
            }
        }
    }

    /// Removes the bar from the terminal, if there is one.
    pub fn finish(self) {
        if let Kind::Bar(bar) = self.kind {
            bar.finish_and_clear();
        }
    }
}
