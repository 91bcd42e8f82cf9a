//! A historical read: a new consumer reads a part of one log from an old offset.

use super::{Assignment, Pass, ReaderTask};
use crate::{ClientError, History};
use model::history::PassKind;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// Reads these offsets on the calling thread, until it reaches their end or that of the log, its
/// position is out of range, or `goes_on` is false. In that case it discards the last poll.
///
/// # Errors
/// The consumer cannot be opened. Errors of polls are recorded in the history instead.
pub fn read(
    task: ReaderTask,
    partition: u32,
    offsets: Range<i64>,
    history: Arc<dyn History>,
    goes_on: impl Fn() -> bool,
) -> Result<(), ClientError> {
    let assignment = Assignment::from([(partition, Some(offsets.start))]);
    let mut pass = Pass::open_at(task, 0, PassKind::Historical, &assignment, history)?;
    let ends = [(partition, offsets.end)].into();
    while !pass.reached(&ends) && !pass.is_out_of_range && !pass.consumer.is_dead() {
        let batch = pass.consumer.poll(&pass.task, Duration::from_millis(50));
        if !goes_on() {
            break;
        }
        pass.record_batch(batch);
    }
    pass.close(false);
    Ok(())
}
