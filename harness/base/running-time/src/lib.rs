//! A monotonic clock that stops while this process does not run: while it is stopped, has no
//! processor, or cannot write its history.
//!
//! Guarantees: every duration that leads to a verdict is measured with [`Instant`], so a harness
//! that did not run never makes the cluster look slow. A pause advances the clock by [`ALLOWANCE`]
//! at most, and is listed with its real length. The clock never goes back.
//!
//! Not guaranteed: that a thread ran whenever the clock advanced. One thread stands for all of
//! them. Before [`start`], the clock is an ordinary monotonic one.
#![allow(clippy::disallowed_methods, reason = "it is the clock that the harness reads")]

pub mod background;
mod clock;
mod heartbeat;
mod instant;
mod wait;

pub use clock::{Clock, wall_ms};
use heartbeat::Heartbeat;
pub use heartbeat::Pause;
pub use instant::Instant;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
pub use wait::{WaitError, wait_for};

/// The time between two heartbeats.
const INTERVAL: Duration = Duration::from_millis(20);
/// A longer time without a heartbeat is a pause. Shorter than any outage that is measured, and
/// longer than the delays of a busy machine.
pub const ALLOWANCE: Duration = Duration::from_millis(200);
/// A pause of this length may break connections, sessions and group memberships: the shortest
/// timeout of the clients is 1.5 s.
pub const DISTURBING_PAUSE: Duration = Duration::from_secs(1);

/// The latest time that the clock may show before the next heartbeat.
static LIMIT_NS: AtomicU64 = AtomicU64::new(u64::MAX);
/// The time that the clock has left out.
static LOST_NS: AtomicU64 = AtomicU64::new(0);
/// When the last disturbing pause ended; 0: there was none.
static RESUMED_NS: AtomicU64 = AtomicU64::new(0);
static PAUSE_COUNT: AtomicUsize = AtomicUsize::new(0);
static PAUSES: Mutex<Vec<Pause>> = Mutex::new(Vec::new());
static CHECKS: Mutex<Vec<Check>> = Mutex::new(Vec::new());
static IS_STARTED: AtomicBool = AtomicBool::new(false);

/// Checks something that the harness cannot run without, and blocks while that is not available.
/// It returns whether it is still needed; after `false` it is removed.
type Check = Box<dyn Fn() -> bool + Send>;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn real_ns() -> u64 {
    static ORIGIN: OnceLock<std::time::Instant> = OnceLock::new();
    ORIGIN.get_or_init(std::time::Instant::now).elapsed().as_nanos() as u64
}

/// The time of the clock. The order of the reads matters: a thread that sees a new limit also sees
/// what was left out before it, and the real time is read last, so that two calls of a thread never
/// return times in the wrong order.
fn now_ns() -> u64 {
    let limit_ns = LIMIT_NS.load(Ordering::Acquire);
    let lost_ns = LOST_NS.load(Ordering::Acquire);
    real_ns().saturating_sub(lost_ns).min(limit_ns)
}

/// Starts the thread that detects pauses. Further calls do nothing.
///
/// # Errors
/// The operating system refuses the thread.
pub fn start() -> std::io::Result<()> {
    if IS_STARTED.swap(true, Ordering::SeqCst) {
        return Ok(());
    }
    let mut heartbeat = Heartbeat::new(real_ns(), suspended_ns());
    LIMIT_NS.store(heartbeat.limit_ns(), Ordering::Release);
    let beat = move || {
        loop {
            std::thread::park_timeout(INTERVAL);
            lock(&CHECKS).retain(|check| check());
            if let Some(pause) = heartbeat.beat(real_ns(), suspended_ns()) {
                let mut pauses = lock(&PAUSES);
                pauses.push(pause);
                if pause.length >= DISTURBING_PAUSE {
                    RESUMED_NS.store(pause.resumed.0.max(1), Ordering::Release);
                }
                PAUSE_COUNT.store(pauses.len(), Ordering::Release);
            }
            LOST_NS.store(heartbeat.lost_ns(), Ordering::Release);
            LIMIT_NS.store(heartbeat.limit_ns(), Ordering::Release);
        }
    };
    std::thread::Builder::new().name("heartbeat".into()).spawn(beat).map(|_| ())
}

/// Adds a check to every heartbeat: the time for which it blocks longer than [`ALLOWANCE`] counts
/// as a pause.
pub fn add_check(check: impl Fn() -> bool + Send + 'static) {
    lock(&CHECKS).push(Box::new(check));
}

/// Waits until a pause that has just ended is listed. Must not be called while a check would block.
pub fn wait_for_heartbeat() {
    let is_late = || {
        let limit_ns = LIMIT_NS.load(Ordering::Acquire);
        real_ns().saturating_sub(LOST_NS.load(Ordering::Acquire)) > limit_ns
    };
    while is_late() {
        std::thread::park_timeout(Duration::from_millis(1));
    }
}

/// The number of pauses so far.
pub fn pause_count() -> usize {
    PAUSE_COUNT.load(Ordering::Acquire)
}

/// The pauses from the one with this index on, in the order of time.
pub fn pauses_since(index: usize) -> Vec<Pause> {
    lock(&PAUSES).get(index..).unwrap_or_default().to_vec()
}

/// When the last pause of [`DISTURBING_PAUSE`] or more ended. What depends on this process needs
/// time to recover from it.
pub fn resumed() -> Option<Instant> {
    Some(RESUMED_NS.load(Ordering::Acquire)).filter(|at_ns| *at_ns > 0).map(Instant)
}

/// For how long the machine was suspended, plus a constant. The monotonic clock does not count that
/// time, the uptime of the system does. 0: unknown.
fn suspended_ns() -> u64 {
    let uptime = std::fs::read_to_string("/proc/uptime").ok();
    let seconds = uptime.and_then(|text| text.split(' ').next()?.parse::<f64>().ok());
    seconds.map_or(0, |seconds| ((seconds * 1e9) as u64).saturating_sub(real_ns()))
}
