//! Rewrites `report.html` while a watch lasts, from the files that it has recorded so far.

use anyhow::Result;
use running_time::Instant;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;
use store::RunDir;

const INTERVAL_MIN: Duration = Duration::from_secs(15);
/// Each report reads the whole history, so the pause is this multiple of the time that it took.
const PAUSE_FACTOR: u32 = 50;

/// The thread that rewrites the report, and the channel for its news. Dropping it ends the thread.
pub(crate) struct InterimReport(Option<(Sender<String>, JoinHandle<()>)>);

impl InterimReport {
    pub fn start(run: RunDir) -> InterimReport {
        let (sender, lines) = channel();
        let thread = std::thread::spawn(move || {
            let mut news = Vec::new();
            loop {
                let began = Instant::now();
                if let Err(error) = write(&run, &news) {
                    console::note!("cannot update the report: {error:#}; the watch continues");
                }
                match lines.recv_timeout(INTERVAL_MIN.max(PAUSE_FACTOR * began.elapsed())) {
                    Ok(sentence) => news.push(sentence),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
                news.extend(lines.try_iter());
            }
        });
        InterimReport(Some((sender, thread)))
    }

    /// Puts a sentence at the top of the report at once.
    pub fn add(&self, sentence: String) {
        if let Some((sender, _)) = &self.0 {
            let _ = sender.send(sentence);
        }
    }
}

impl Drop for InterimReport {
    /// Waits for the thread, so that it cannot overwrite the final report.
    fn drop(&mut self) {
        if let Some((sender, thread)) = self.0.take() {
            drop(sender);
            let _ = thread.join();
        }
    }
}

fn write(run: &RunDir, news: &[String]) -> Result<()> {
    let facts = analysis::stored::facts_so_far(run, news)?;
    run.write("report.html", reports::html::render(&facts).as_bytes())
}
