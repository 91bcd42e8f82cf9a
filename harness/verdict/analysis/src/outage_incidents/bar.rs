//! The time of an outage, which is given to phases piece by piece.

use model::outage_incident::{GoverningSetting, OutagePhase, PhaseKind};
use std::ops::Range;

/// An unexplained time below this, before a phase, is a part of that phase: the last
/// acknowledgement precedes a fault by the interval of the sends.
const SLIVER_MS: u64 = 250;

/// An outage as a bar on the time axis, of which phases claim parts.
pub(super) struct Bar {
    /// The times that no phase has claimed, in order. None of them is empty.
    free: Vec<Range<u64>>,
    phases: Vec<OutagePhase>,
}

impl Bar {
    pub fn new(outage_ms: Range<u64>) -> Bar {
        Bar { free: vec![outage_ms], phases: Vec::new() }
    }

    /// Gives this phase the parts of a time that no earlier call has taken.
    pub fn claim(&mut self, kind: PhaseKind, time: Range<u64>, setting: Option<GoverningSetting>) {
        for free in std::mem::take(&mut self.free) {
            let (mut from_ms, to_ms) = (time.start.max(free.start), time.end.min(free.end));
            if from_ms >= to_ms {
                self.free.push(free);
                continue;
            }
            if from_ms < free.start + SLIVER_MS {
                from_ms = free.start;
            }
            self.phases.push(OutagePhase { kind, from_ms, to_ms, setting: setting.clone() });
            let rests = [free.start..from_ms, to_ms..free.end];
            self.free.extend(rests.into_iter().filter(|rest| !rest.is_empty()));
        }
    }

    pub fn free(&self) -> Vec<Range<u64>> {
        self.free.clone()
    }

    /// The phase that ends at this time.
    pub fn kind_before(&self, at_ms: u64) -> Option<PhaseKind> {
        self.phases.iter().find(|phase| phase.to_ms == at_ms).map(|phase| phase.kind)
    }

    /// The phases in order. What was not claimed is unexplained.
    pub fn finish(mut self) -> Vec<OutagePhase> {
        self.claim(PhaseKind::Unexplained, 0..u64::MAX, None);
        self.phases.sort_by_key(|phase| phase.from_ms);
        self.phases.dedup_by(|later, earlier| {
            let is_same = (later.kind, &later.setting) == (earlier.kind, &earlier.setting);
            if is_same {
                earlier.to_ms = later.to_ms;
            }
            is_same
        });
        self.phases
    }
}
