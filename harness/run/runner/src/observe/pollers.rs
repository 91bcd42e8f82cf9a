//! Threads that poll the cluster until their owner is dropped, which waits for them.

use running_time::background::{Background, Stop};

#[derive(Default)]
pub struct Pollers(Vec<Background>);

impl Pollers {
    pub fn spawn(&mut self, name: &str, poll: impl FnOnce(&Stop) + Send + 'static) {
        self.0.push(Background::spawn(name, poll));
    }
}

impl Drop for Pollers {
    /// A poller that has panicked leaves a gap in the records, so its panic ends the run.
    fn drop(&mut self) {
        self.0.iter().for_each(Background::stop);
        // After a panic, healing the faults must not wait for the threads.
        if std::thread::panicking() {
            return;
        }
        for thread in self.0.drain(..) {
            thread.join().expect("the cluster was not observed to the end");
        }
    }
}
