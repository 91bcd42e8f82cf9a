//! The reads after healing: the consumers catch up, and two new readers read every log.

use crate::{Context, CreatedTopic, Load, LogAdmin};
use anyhow::Result;
use clients::reader::{self, ReaderTask};
use model::admin::LogBounds;
use model::history::TopicRef;
use running_time::{Instant, WaitError, wait_for};
use std::collections::BTreeMap;
use std::time::Duration;

/// Number of independent readers. All of them must reach the end of every log.
const FINAL_READERS: u32 = 2;

/// The wait for the readers is longer than the limit for a stuck reader by this time, so that a
/// stuck one is detected.
pub const CATCH_UP_SLACK: Duration = Duration::from_millis(500);

/// A topic after healing.
pub struct TopicBounds<'a> {
    pub topic_ref: TopicRef,
    pub topic: &'a CreatedTopic,
    /// The number of partitions that still exist.
    pub partitions: u32,
    /// By partition, without those whose end is not known.
    pub logs: BTreeMap<u32, LogBounds>,
}

/// Waits until the live readers have reached the end of every log, for as long as any of them makes
/// progress: a slow machine reads slowly, and that is no property of the cluster. At most for the
/// time of the final reads, or twice the time after which a reader is stuck if that is longer.
pub fn catch_up(
    context: &Context,
    load: &Load,
    admin: &mut dyn LogAdmin,
    interrupted: &dyn Fn() -> bool,
) -> Result<()> {
    let idle_max = context.settings.settle_max + CATCH_UP_SLACK;
    let limit = context.settings.read_max.max(2 * idle_max);
    let mut known = vec![BTreeMap::new(); context.loaded_topics().len()];
    let earlier = load.group_positions();
    let (mut positions, mut since) = (load.positions(), Instant::now());
    wait_for("the readers have caught up", limit, interrupted, || {
        // An empty log has no records to read.
        let end = |bounds: &LogBounds| if bounds.start < bounds.end { bounds.end } else { 0 };
        let mut is_behind = false;
        for ((at, topic), known) in (0..).zip(context.loaded_topics()).zip(&mut known) {
            admin.log_bounds(&topic.name, known)?;
            let ends = known.iter().map(|(partition, bounds)| (*partition, end(bounds))).collect();
            is_behind |= load.is_behind(context, TopicRef(at), &ends, &earlier);
        }
        if !is_behind {
            return Ok(());
        }
        let now = load.positions();
        if now != positions || running_time::resumed() > Some(since) {
            (positions, since) = (now, Instant::now());
        }
        match since.elapsed() >= idle_max {
            // The checker reports those that are stuck.
            true => Ok(()),
            false => Err(WaitError::Retry("some are behind; raise `time.check`".to_owned())),
        }
    })
}

/// Reads all logs with independent readers, at the same time.
pub fn read_twice(context: &Context, topics: &[TopicBounds<'_>]) -> Result<()> {
    let (limit, mut threads) = (context.settings.read_max, Vec::new());
    for TopicBounds { topic_ref, topic, partitions, logs } in topics {
        for _ in 0..FINAL_READERS {
            let task = context.reader_of(&format!("final{}", threads.len() + 1), *topic_ref, topic);
            let task = ReaderTask { partitions: *partitions, ..task };
            let ends = logs.iter().map(|(partition, log)| (*partition, log.end)).collect();
            let history = context.history.clone();
            threads.push(std::thread::spawn(move || {
                reader::final_pass(task, 0, &ends, limit, history)
            }));
        }
    }
    for thread in threads {
        thread
            .join()
            .map_err(|_| anyhow::anyhow!("a final reader panicked: a bug in highwater"))??;
    }
    Ok(())
}
