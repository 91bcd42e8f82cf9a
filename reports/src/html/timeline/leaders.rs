//! The lane of leaders: a track for each partition, with its leader, the size of its ISR and its
//! lost records.

use super::lane::{Band, Lane};
use super::{ROWS_MAX, losses};
use crate::chart::table;
use crate::facts::Facts;
use crate::formatting::{grouped, largest};
use model::cluster::{Observation, PartitionState};
use model::outages::LossWindow;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of partitions with a track, and of the states in these tracks.
const TRACKS_MAX: usize = 32;
const STATES_MAX: usize = 2500;
/// The maximum number of leaders in the legend.
const KEYS_MAX: usize = 12;

/// A state with the time of its end.
type Interval<'a> = (&'a PartitionState, u64);

fn by_partition(facts: &Facts) -> Vec<Vec<&PartitionState>> {
    let mut partitions: BTreeMap<(&str, u32), Vec<&PartitionState>> = BTreeMap::new();
    for observation in &facts.observations {
        if let Observation::Partition(state) = observation {
            partitions.entry((&state.topic, state.partition)).or_default().push(state);
        }
    }
    partitions.into_values().collect()
}

pub(super) fn lane(facts: &Facts, end_ms: u64) -> Lane {
    let partitions = by_partition(facts);
    let mut all: Vec<Interval<'_>> = Vec::new();
    for states in partitions.iter().take(TRACKS_MAX) {
        let ends = states.iter().skip(1).map(|next| next.at_ms).chain([end_ms]);
        all.extend(states.iter().copied().zip(ends));
    }
    let total = all.len();
    let drawn = largest(all, STATES_MAX, |(state, until_ms)| until_ms.saturating_sub(state.at_ms));
    let lost = losses::windows(&facts.verdict);
    let mut lane = heading(&drawn, !lost.is_empty());
    for topic in drawn.chunk_by(|previous, next| previous.0.topic == next.0.topic) {
        if topic.len() < drawn.len() {
            lane.note(&topic[0].0.topic);
        }
        for partition in topic.chunk_by(|previous, next| previous.0.partition == next.0.partition) {
            lane.bands(&format!("p{}", partition[0].0.partition), &bands(partition, &lost));
        }
    }
    if partitions.len() > TRACKS_MAX {
        lane.note(&format!("Showing {TRACKS_MAX} of {} partitions.", partitions.len()));
    }
    if total > drawn.len() {
        let (drawn, total) = (grouped(drawn.len() as u64), grouped(total as u64));
        lane.note(&format!(
            "Showing the {drawn} longest of {total} states; all are in cluster.jsonl."
        ));
    }
    lane
}

fn heading(drawn: &[Interval<'_>], has_losses: bool) -> Lane {
    let leaders: BTreeSet<i32> = drawn.iter().map(|(state, _)| state.leader).collect();
    let keys: Vec<(String, String)> = leaders.into_iter().take(KEYS_MAX).map(key_of).collect();
    let keys = keys.iter().map(|(class, name)| (&**class, &**name));
    let keys: Vec<_> = keys.chain(has_losses.then_some(("loss", "lost"))).collect();
    Lane::new("leaders", "Leaders", "by partition; thinner while the ISR is smaller", &keys)
}

/// The CSS class and the name of a leader. Every sixth broker has the same colour.
fn key_of(leader: i32) -> (String, String) {
    match leader {
        ..0 => ("gap".into(), "no leader".into()),
        _ => (format!("n{}", (leader - 1).rem_euclid(6)), format!("broker {leader}")),
    }
}

/// The bands of one partition.
fn bands(intervals: &[Interval<'_>], lost: &[&LossWindow]) -> Vec<Band> {
    let mut bands = Vec::new();
    let mut previous = None;
    for (state, until_ms) in intervals {
        let (class, leader) = key_of(state.leader);
        let is_new = previous.replace(state.leader) != Some(state.leader) && state.leader >= 0;
        let in_sync = 100 * state.isr.len() / state.replicas.len().max(1);
        bands.push(Band {
            class,
            from_ms: state.at_ms,
            to_ms: *until_ms,
            name: if is_new { state.leader.to_string() } else { String::new() },
            description: format!("{leader}, epoch {}, ISR {:?}", state.leader_epoch, state.isr),
            height: (state.leader >= 0 && in_sync < 100).then_some(in_sync.max(15)),
        });
    }
    let partition = format!("{}-{}", intervals[0].0.topic, intervals[0].0.partition);
    bands.extend(lost.iter().filter(|window| window.partition == partition).map(|window| Band {
        class: "loss".into(),
        from_ms: window.first_ack_ms,
        to_ms: window.last_ack_ms,
        description: format!("{} lost", grouped(window.count)),
        ..Band::default()
    }));
    bands
}

pub(super) fn data(facts: &Facts) -> String {
    let states = by_partition(facts).concat();
    let row = |state: &&PartitionState| {
        vec![
            format!("{:.2} s", state.at_ms as f64 / 1000.0),
            format!("{}-{}", state.topic, state.partition),
            state.leader.to_string(),
            state.leader_epoch.to_string(),
            format!("{:?}", state.isr),
            format!("{:?}", state.elr),
        ]
    };
    let rows: Vec<_> = states.iter().take(ROWS_MAX).map(row).collect();
    let total = grouped(states.len() as u64);
    let caption = format!("{} of {total} changes of leaders and ISRs", rows.len());
    table(&caption, &["at", "partition", "leader", "epoch", "ISR", "ELR"], &rows)
}
