//! Counts SIGINT, SIGTERM and SIGHUP. After the first signal a run ends the load, heals all faults
//! and reads what was written; after the second one it skips the waiting.

use crate::exit::Exit;
use anyhow::{Context, Result};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// In the place of a signal's number: no signal was received.
const NO_SIGNAL: usize = 0;
/// In the place of a signal's number: the time budget is over.
const TIME_OVER: usize = usize::MAX;

/// Counts the signals that the process has received. All clones share the count.
#[derive(Clone, Default)]
pub struct Interrupt {
    count: Arc<AtomicUsize>,
    /// The number of the last signal, [`TIME_OVER`], or [`NO_SIGNAL`].
    last: Arc<AtomicUsize>,
}

impl Interrupt {
    /// Installs the handlers.
    ///
    /// # Errors
    /// The operating system refuses a signal handler or a thread.
    pub fn install() -> Result<Interrupt> {
        let interrupt = Interrupt::default();
        let hangup = (!ignores_hangups()).then_some(SIGHUP);
        let mut signals =
            signal_hook::iterator::Signals::new([SIGINT, SIGTERM].into_iter().chain(hangup))
                .context("cannot watch for signals")?;
        let seen = interrupt.clone();
        std::thread::Builder::new()
            .name("signals".into())
            .spawn(move || {
                // When a terminal is closed, the kernel and the shell may both send SIGHUP.
                let is_repeated = |signal| signal == SIGHUP && seen.is_set();
                for signal in signals.forever().filter(|signal| !is_repeated(*signal)) {
                    seen.last.store(signal as usize, Ordering::Relaxed);
                    seen.count.fetch_add(1, Ordering::Relaxed);
                }
            })
            .context("the operating system refused a thread")?;
        Ok(interrupt)
    }

    /// Acts as if signals were received after these times: the first ends a run early, the second
    /// ends its waiting.
    ///
    /// # Errors
    /// The operating system refuses a thread.
    pub fn after(&self, first: Duration, second: Duration) -> Result<()> {
        let seen = self.clone();
        let wait = move || {
            for time in [first, second.saturating_sub(first)] {
                std::thread::sleep(time);
                if seen.last.load(Ordering::Relaxed) == NO_SIGNAL {
                    seen.last.store(TIME_OVER, Ordering::Relaxed);
                }
                seen.count.fetch_add(1, Ordering::Relaxed);
            }
        };
        let thread = std::thread::Builder::new().name("budget".into()).spawn(wait);
        thread.map(drop).context("the operating system refused a thread")
    }

    /// A signal was received, or the time is over.
    pub fn is_set(&self) -> bool {
        self.count.load(Ordering::Relaxed) > 0
    }

    /// Forgets a signal that is the normal end of a command. Returns whether there was one.
    pub fn take(&self) -> bool {
        let is_taken =
            self.count.compare_exchange(1, 0, Ordering::Relaxed, Ordering::Relaxed).is_ok();
        if is_taken {
            self.last.store(NO_SIGNAL, Ordering::Relaxed);
        }
        is_taken
    }

    /// A second signal was received.
    pub fn is_urgent(&self) -> bool {
        self.count.load(Ordering::Relaxed) > 1
    }

    /// A signal was received.
    pub fn is_signalled(&self) -> bool {
        ![NO_SIGNAL, TIME_OVER].contains(&self.last.load(Ordering::Relaxed))
    }

    /// The exit code of a run that ended early, which may have other reasons than a signal.
    pub fn exit(&self) -> Exit {
        match self.last.load(Ordering::Relaxed) {
            NO_SIGNAL | TIME_OVER => Exit::Unknown,
            _ if self.is_terminated() => Exit::Terminated,
            _ => Exit::Interrupted,
        }
    }

    /// What ended the run: the name of the last signal, or the time budget.
    pub fn signal(&self) -> &'static str {
        match self.last.load(Ordering::Relaxed) {
            TIME_OVER => "the time budget",
            last if last == SIGHUP as usize => "SIGHUP",
            _ if self.is_terminated() => "SIGTERM",
            _ => "SIGINT",
        }
    }

    fn is_terminated(&self) -> bool {
        [SIGHUP as usize, SIGTERM as usize].contains(&self.last.load(Ordering::Relaxed))
    }
}

/// Whether the process was started to outlive its terminal, as by `nohup`. Only Linux reports
/// that; elsewhere the result is true, so that SIGHUP keeps its disposition.
fn ignores_hangups() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    ignored.is_none_or(|mask| mask & (1 << (SIGHUP - 1)) != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_signal_gives_the_exit_code_of_an_interruption() {
        let interrupt = Interrupt::default();
        assert_eq!(interrupt.exit(), Exit::Unknown, "the run has ended itself");
        interrupt.last.store(SIGINT as usize, Ordering::Relaxed);
        assert_eq!(interrupt.exit(), Exit::Interrupted);
    }

    #[test]
    fn a_closed_terminal_interrupts_the_run_once() {
        if ignores_hangups() {
            return;
        }
        let interrupt = Interrupt::install().expect("handlers");
        for _ in 0..2 {
            signal_hook::low_level::raise(SIGHUP).expect("sent");
            while !interrupt.is_set() {
                std::thread::yield_now();
            }
        }
        assert_eq!((interrupt.signal(), interrupt.exit()), ("SIGHUP", Exit::Terminated));
        assert!(!interrupt.is_urgent());
    }
}
