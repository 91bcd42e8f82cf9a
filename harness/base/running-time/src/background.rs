//! Threads that run until they are stopped, and waits of the caller's thread.

use crate::Instant;
use anyhow::{Result, bail};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Dropping it stops the thread without waiting for it: its cluster may be lost.
pub struct Background {
    stop: Stop,
    thread: Option<JoinHandle<()>>,
}

#[derive(Clone, Default)]
pub struct Stop(Arc<AtomicBool>);

impl Stop {
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }

    /// Returns early only if the thread is stopped. A single `park_timeout` would also return after
    /// an earlier `thread::scope`, which unparks its caller.
    pub fn sleep(&self, length: Duration) {
        let began = Instant::now();
        while !self.is_set() && began.elapsed() < length {
            std::thread::park_timeout(length.saturating_sub(began.elapsed()));
        }
    }

    /// Whether the condition became true within the limit, and before the thread was stopped.
    pub fn wait_until(&self, limit: Duration, mut condition: impl FnMut() -> bool) -> bool {
        let began = Instant::now();
        while !condition() {
            if self.is_set() || began.elapsed() >= limit {
                return false;
            }
            std::thread::park_timeout(POLL_INTERVAL);
        }
        true
    }
}

impl Background {
    pub fn spawn(name: &str, work: impl FnOnce(&Stop) + Send + 'static) -> Background {
        let stop = Stop::default();
        let shared = stop.clone();
        let thread = std::thread::Builder::new().name(name.into()).spawn(move || work(&shared));
        Background { stop, thread: Some(thread.expect("the operating system refused a thread")) }
    }

    pub fn repeat(name: &str, pause: Duration, mut step: impl FnMut() + Send + 'static) -> Self {
        Background::spawn(name, move |stop| {
            while !stop.is_set() {
                step();
                stop.sleep(pause);
            }
        })
    }

    pub fn stop(&self) {
        self.stop.0.store(true, Ordering::SeqCst);
        self.thread.iter().for_each(|thread| thread.thread().unpark());
    }

    pub fn has_ended(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Stops the thread and waits for it. The error: it has panicked, so events are missing.
    pub fn join(mut self) -> Result<()> {
        self.stop();
        match self.thread.take().map(JoinHandle::join) {
            Some(Err(_)) => bail!("a thread of the load panicked; please report this"),
            _ => Ok(()),
        }
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The caller of a long wait, which shows what is awaited, and may end the wait with an error.
pub struct Waiter<'a> {
    pub interrupted: &'a dyn Fn() -> bool,
    pub report: &'a mut dyn FnMut(&str) -> Result<()>,
}

impl Waiter<'_> {
    /// The time between two checks.
    pub fn pause(&mut self, waiting_for: &str) -> Result<()> {
        if (self.interrupted)() {
            bail!("interrupted while waiting for {waiting_for}");
        }
        std::thread::park_timeout(POLL_INTERVAL);
        (self.report)(waiting_for)
    }

    /// Whether the condition became true within the limit.
    pub fn until(
        &mut self,
        waiting_for: &str,
        limit: Duration,
        mut condition: impl FnMut() -> bool,
    ) -> Result<bool> {
        let began = Instant::now();
        while !condition() {
            if began.elapsed() >= limit {
                return Ok(false);
            }
            self.pause(waiting_for)?;
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_outlasts_an_earlier_unpark() {
        let (began, pause) = (Instant::now(), Duration::from_millis(20));
        std::thread::current().unpark();
        Stop::default().sleep(pause);
        assert!(began.elapsed() >= pause);
    }
}
