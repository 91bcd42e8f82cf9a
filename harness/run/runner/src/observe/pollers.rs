//! Threads that poll the cluster until their owner is dropped.

use anyhow::{Context, Result};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;

#[derive(Default)]
pub struct Pollers {
    stops: Vec<Sender<()>>,
    threads: Vec<JoinHandle<()>>,
}

impl Pollers {
    /// `poll` must return soon after its channel is disconnected.
    pub fn spawn(
        &mut self,
        name: &str,
        poll: impl FnOnce(&Receiver<()>) + Send + 'static,
    ) -> Result<()> {
        let (stop, stopped) = channel();
        let thread = std::thread::Builder::new().name(name.into()).spawn(move || poll(&stopped));
        self.threads.push(thread.context("the operating system refused a thread")?);
        self.stops.push(stop);
        Ok(())
    }
}

impl Drop for Pollers {
    /// A poller that has panicked leaves a gap in the records, so its panic ends the run.
    fn drop(&mut self) {
        self.stops.clear();
        // After a panic, healing the faults must not wait for the threads.
        for thread in self.threads.drain(..).filter(|_| !std::thread::panicking()) {
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        }
    }
}
