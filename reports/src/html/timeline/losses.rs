//! The lane of lost records: the times in which producers reported them as acknowledged, or with
//! acks=0 as sent.

use super::lane::{Band, Lane};
use crate::count::Count;
use crate::formatting::{counted, duration, grouped, largest};
use model::outages::LossWindow;
use model::verdict::Verdict;
use std::collections::BTreeSet;

/// The maximum number of loss windows in the timeline.
const WINDOWS_MAX: usize = 200;
/// On a phone, this many of the narrowest bands fill the timeline. Closer ones would look like one,
/// with the count of only the last.
const DISTINCT_BANDS: u64 = 50;

/// The loss windows that are drawn.
pub(super) fn windows(verdict: &Verdict) -> Vec<&LossWindow> {
    largest(verdict.losses.iter().collect(), WINDOWS_MAX, |window| window.count)
}

/// One band for each group of loss windows that overlap as they are drawn, in the order of time.
pub(super) fn bands(verdict: &Verdict, run_ms: u64) -> Vec<Band> {
    let mut windows = windows(verdict);
    windows.sort_by_key(|window| window.first_ack_ms);
    let mut end_ms = 0;
    let groups = windows.chunk_by(|previous, next| {
        end_ms =
            end_ms.max(previous.last_ack_ms).max(previous.first_ack_ms + run_ms / DISTINCT_BANDS);
        next.first_ack_ms <= end_ms
    });
    groups.map(band).collect()
}

fn band(windows: &[&LossWindow]) -> Band {
    let from_ms = windows[0].first_ack_ms;
    let to_ms = windows.iter().map(|window| window.last_ack_ms).fold(from_ms, u64::max);
    let name = format!("{} lost", grouped(windows.iter().map(|window| window.count).sum::<u64>()));
    let partitions: BTreeSet<&String> = windows.iter().map(|window| &window.partition).collect();
    let partitions = counted(partitions.len() as u64, "partition", "partitions");
    let description =
        format!("{name} in {partitions}, {} to {}", duration(from_ms), duration(to_ms));
    Band { class: "loss".into(), from_ms, to_ms, name, description, height: None }
}

pub(super) fn lane(verdict: &Verdict, bands: &[Band]) -> Lane {
    let counts = &verdict.counts;
    let lost = Count::lost(verdict);
    let all = grouped(counts.ok + counts.unacknowledged);
    let reported = if counts.unacknowledged > 0 { "sent with acks=0" } else { "acknowledged" };
    let summary = match lost {
        Count::Unknown => lost.to_string(),
        Count::Known(0) => format!("none of {all} {reported}"),
        _ => format!("{lost} of {all} {reported}"),
    };
    let key = (!bands.is_empty()).then_some(("loss", "when they were written"));
    let mut lane = Lane::new("lost", "Lost records", &summary, key.as_slice());
    if !bands.is_empty() {
        lane.bands("", bands);
    }
    let drawn: u64 = windows(verdict).iter().map(|window| window.count).sum();
    if let hidden @ 1.. = lost.lower_bound().saturating_sub(drawn) {
        lane.note(&format!("The times of {} of them are not shown.", grouped(hidden)));
    }
    lane
}
