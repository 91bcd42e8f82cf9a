//! A controller whose whole log is committed uses the voters of the last voters record in it.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct VotersFromLog;

impl Invariant for VotersFromLog {
    fn name(&self) -> &'static str {
        "voters-from-log"
    }

    fn source(&self) -> &'static str {
        "Ongaro, Raft dissertation, 4.1: a server uses the latest configuration in its log; \
         Kafka's KRaftControlRecordStateMachine"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Quorum]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Quorum { node, now, .. } = event else { return Ok(()) };
        let end = now.next_offset;
        if now.high_watermark != end || now.applied_offset != end {
            return Ok(());
        }
        let Some(committed) = view.replay.voters_at(end) else { return Ok(()) };
        // A node that is only a broker does not read the voters in its log when it starts.
        let matters = committed.or(now.voters).contains(*node);
        if !matters || committed == now.voters {
            return Ok(());
        }
        Err(format!(
            "n{node} uses the voters {}, but those in its log up to offset {end} are {committed}",
            now.voters
        ))
    }
}
