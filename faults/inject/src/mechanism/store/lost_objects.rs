//! The store loses the object with the records of one segment.
//!
//! The store also has objects that no broker reads, such as those of interrupted uploads. So the
//! probe fetches an old offset, removes the object that the leader has read for it, and fetches the
//! offset again. The leader's failed read confirms the fault.

use super::logged;
use crate::machine::object_store::{ObjectStore, Outcome, Request, RequestLog, has_index};
use crate::mechanism::{Context, Mechanism};
use crate::nodes::topic_admin::TopicAdmin;
use crate::probe::{NOT_INJECTED, ProbeResult, nothing_to_undo};
use model::evidence;
use model::evidence::EvidenceItem;
use plan::{Fault, Peer};
use running_time::Instant;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

const FETCH_INTERVAL: Duration = Duration::from_millis(500);

/// The latest fault: the store has one at a time.
#[derive(Debug, Default)]
pub(crate) struct LostObjects(Option<Loss>);

#[derive(Debug)]
struct Loss {
    id: u32,
    partition: u32,
    log: RequestLog,
    /// The offset that the probe fetches, and when it last did.
    fetched: Option<(i64, Instant)>,
    /// Where the lost object was, and its last successful read.
    object: Option<(PathBuf, Request)>,
}

impl LostObjects {
    fn get(&mut self, id: u32) -> Option<&mut Loss> {
        self.0.as_mut().filter(|loss| loss.id == id)
    }
}

impl Mechanism for LostObjects {
    fn inject(
        &mut self,
        id: u32,
        target: &str,
        _: Fault,
        _: &[Peer],
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let partition =
            target.rsplit('-').next().unwrap_or_default().parse().map_err(io::Error::other)?;
        let log = context.nodes.require_object_store()?.requests_from_now()?;
        self.0 = Some(Loss { id, partition, log, fetched: None, object: None });
        Ok(())
    }

    fn probe_effect(&mut self, id: u32, target: &str, context: &mut Context<'_>) -> ProbeResult {
        let loss = self.get(id).ok_or(NOT_INJECTED)?;
        let fetched = context.nodes.require_topic().and_then(|topic| loss.fetch(topic));
        let store = context.nodes.require_object_store();
        match (store.and_then(|store| loss.failed_read(target, store)), fetched) {
            (Ok(Some(read)), _) => Ok(vec![lost(&read), logged(&read)]),
            (Err(error), _) | (_, Err(error)) => Err(error.to_string()),
            _ if loss.object.is_some() => Err("no broker has read the lost object".to_string()),
            _ => Err("the leader reads no old record of the partition from the store".to_string()),
        }
    }

    fn heal(&mut self, id: u32, _: &str, context: &mut Context<'_>) -> io::Result<()> {
        let Some(Loss { object: Some((object, _)), .. }) = self.get(id) else { return Ok(()) };
        context.nodes.require_object_store()?.restore(object)
    }

    fn probe_cleared(&mut self, id: u32, _: &str, _: &mut Context<'_>) -> ProbeResult {
        let Some(Loss { object: Some((object, _)), .. }) = self.get(id) else {
            return Ok(vec![nothing_to_undo()]);
        };
        match (object.exists(), has_index(object)) {
            (true, _) => Ok(vec![evidence!("object_restored", "the object is in the store again")]),
            (false, false) => {
                Ok(vec![evidence!("segment_deleted", "a broker has deleted the segment since")])
            }
            (false, true) => Err("the object is still missing".to_string()),
        }
    }
}

impl Loss {
    fn fetch(&mut self, topic: &mut dyn TopicAdmin) -> io::Result<()> {
        let offset = match self.fetched {
            Some((_, at)) if at.elapsed() < FETCH_INTERVAL => return Ok(()),
            Some((offset, _)) if self.object.is_some() => offset,
            // Far from retention at one end of the log, and from the local segments at the other.
            _ => topic.offsets(self.partition).map(|(start, end)| start + (end - start) / 2)?,
        };
        self.fetched = Some((offset, Instant::now()));
        topic.fetch(self.partition, offset)
    }

    /// Removes the object when it has been read, and returns the first read that misses it.
    fn failed_read(&mut self, partition: &str, store: &ObjectStore) -> io::Result<Option<Request>> {
        let is_fetched = |read: &Request| {
            let has_offset = self.fetched.is_some_and(|(offset, _)| read.offsets.contains(&offset));
            has_offset && read.operation == "read" && read.partition == partition
        };
        let mut reads = self.log.take()?.into_iter().filter(is_fetched);
        if let Some((_, last)) = &self.object {
            let misses =
                |read: &Request| matches!(read.outcome, Outcome::NotFound | Outcome::Failed);
            return Ok(reads.find(|read| read.segment_id == last.segment_id && misses(read)));
        }
        if let Some(read) = reads.find(|read| read.outcome == Outcome::Served) {
            self.object = Some((store.lose(&read.segment_id)?, read));
        }
        Ok(None)
    }
}

fn lost(read: &Request) -> EvidenceItem {
    evidence!(
        "object_lost",
        "the store lost offsets {first_offset} to {last_offset} of {partition} (segment {segment})",
        partition = read.partition.as_str(),
        first_offset = *read.offsets.start(),
        last_offset = *read.offsets.end(),
        segment = read.segment_id.as_str(),
    )
}
