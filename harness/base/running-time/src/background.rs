//! Threads that run until they are stopped, and waits of the caller's thread.

use crate::Instant;
use anyhow::{Result, anyhow, bail};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A thread with the result `T`. Dropping it stops the thread without waiting for it: its cluster
/// may be lost.
pub struct Background<T = ()> {
    stop: Stop,
    thread: Option<JoinHandle<T>>,
}

/// Tells a [`Background`] thread when to end.
#[derive(Clone, Default)]
pub struct Stop {
    is_set: Arc<AtomicBool>,
    is_woken: Arc<AtomicBool>,
}

impl Stop {
    /// Whether the thread has to end.
    pub fn is_set(&self) -> bool {
        self.is_set.load(Ordering::SeqCst)
    }

    /// Sleeps in real time, or until the thread is woken or stopped. Returns whether the thread
    /// continues, which it does once more if it was woken before it was stopped.
    pub fn sleep(&self, length: Duration) -> bool {
        let began = std::time::Instant::now();
        // `park_timeout` also returns after an earlier `thread::scope`, which unparks its caller.
        loop {
            let is_stopped = self.is_set();
            if self.is_woken.swap(false, Ordering::SeqCst) {
                return true;
            }
            if is_stopped || began.elapsed() >= length {
                return !is_stopped;
            }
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
    /// Calls `step` at once, and again after each pause.
    pub fn repeat(name: &str, pause: Duration, mut step: impl FnMut() + Send + 'static) -> Self {
        Background::spawn(name, move |stop| {
            while !stop.is_set() {
                step();
                stop.sleep(pause);
            }
        })
    }
}

impl<T: Send + 'static> Background<T> {
    /// Starts a thread. `work` must return soon after its [`Stop`] is set.
    pub fn spawn(name: &str, work: impl FnOnce(&Stop) -> T + Send + 'static) -> Self {
        let stop = Stop::default();
        let shared = stop.clone();
        let thread = std::thread::Builder::new().name(name.into()).spawn(move || work(&shared));
        Background { stop, thread: Some(thread.expect("the operating system refused a thread")) }
    }
}

impl<T> Background<T> {
    /// Tells the thread to end, without waiting for it.
    pub fn stop(&self) {
        self.stop.is_set.store(true, Ordering::SeqCst);
        self.unpark();
    }

    /// Ends the thread's present or next [`Stop::sleep`].
    pub fn wake(&self) {
        self.stop.is_woken.store(true, Ordering::SeqCst);
        self.unpark();
    }

    fn unpark(&self) {
        self.thread.iter().for_each(|thread| thread.thread().unpark());
    }

    /// Whether its work has returned or panicked.
    pub fn has_ended(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Stops the thread and waits for its result.
    ///
    /// # Errors
    /// The thread has panicked, so its records are incomplete.
    pub fn join(mut self) -> Result<T> {
        self.stop();
        let thread = self.thread.take().expect("only `join` takes the thread");
        let name = thread.thread().name().unwrap_or_default().to_string();
        thread.join().map_err(|_| anyhow!("the thread \"{name}\" panicked; please report this"))
    }
}

impl<T> Drop for Background<T> {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The caller of a long wait, which shows what is awaited, and may end the wait with an error.
pub struct Waiter<'a> {
    /// Whether the user has interrupted the wait.
    pub interrupted: &'a dyn Fn() -> bool,
    /// Is called with what is awaited, after each pause.
    pub report: &'a mut dyn FnMut(&str) -> Result<()>,
}

impl Waiter<'_> {
    /// Sleeps between two checks, and reports the wait.
    ///
    /// # Errors
    /// The user has interrupted the wait, or `report` has failed.
    pub fn pause(&mut self, waiting_for: &str) -> Result<()> {
        if (self.interrupted)() {
            bail!("interrupted while waiting for {waiting_for}");
        }
        std::thread::park_timeout(POLL_INTERVAL);
        (self.report)(waiting_for)
    }

    /// Whether the condition became true within the limit.
    ///
    /// # Errors
    /// As [`Waiter::pause`].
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

    #[test]
    fn a_thread_that_is_woken_and_then_stopped_continues_once() {
        let thread = Background::spawn("sleeper", |stop| {
            std::iter::from_fn(|| stop.sleep(Duration::from_secs(3600)).then_some(())).count()
        });
        thread.wake();
        assert_eq!(thread.join().unwrap(), 1);
    }
}
