//! The lane of faults: for each node as many tracks as are needed for overlapping faults.

use super::lane::{Band, Lane};
use crate::chart::table;
use crate::formatting::{duration, evidence, grouped, largest, role};
use model::fault::{FaultRecord, REPLACED_BY};
use std::collections::BTreeSet;

/// The maximum number of tracks of a node. Further overlapping faults are drawn over others.
const TRACKS_MAX: usize = 4;
/// About this many letters fit into a track on a desktop.
const TRACK_LETTERS: u64 = 170;
/// The maximum number of bands in the lane, of faults in the table, and of pieces of evidence for
/// each of these.
const BANDS_MAX: usize = 1000;
const FAULTS_MAX: usize = 300;
const EVIDENCE_MAX: usize = 10;
const KEYS: [(&str, &str); 6] = [
    ("kill", "process ended"),
    ("stall", "process stalled or slowed"),
    ("cut", "network"),
    ("wipe", "disk"),
    ("other", "other"),
    ("observed", "not injected by highwater"),
];

/// A time in which a fault was on a node: from its request until it was cleared.
struct Interval<'a> {
    fault: &'a FaultRecord,
    node: &'a str,
    from_ms: u64,
    to_ms: u64,
}

pub(super) fn lane(faults: &[FaultRecord], end_ms: u64) -> String {
    let observed = faults.iter().filter(|fault| fault.is_observed()).count();
    let confirmed = faults
        .iter()
        .filter(|fault| !fault.is_observed())
        .filter(|fault| fault.confirmed_ms.is_some())
        .count();
    let all: Vec<_> = faults.iter().flat_map(|fault| intervals(fault, end_ms)).collect();
    let total = all.len();
    let mut drawn = largest(all, BANDS_MAX, |band| band.to_ms.saturating_sub(band.from_ms));
    drawn.sort_by_key(|band| (band.from_ms, band.fault.id));
    let mut keys = KEYS.to_vec();
    keys.retain(|(class, _)| drawn.iter().any(|band| class_of(band.fault) == *class));
    keys.extend((confirmed > 0).then_some(("mark", "confirmed")));
    let (title, summary) = match (faults.len() - observed, observed) {
        (own, 0) => ("Faults", format!("{confirmed} of {own} confirmed")),
        (0, _) => ("Events", format!("{observed} observed")),
        (own, _) => ("Faults", format!("{confirmed} of {own} confirmed, {observed} observed")),
    };
    let mut lane = Lane::new("faults", title, &summary, &keys);
    for node in drawn.iter().map(|band| band.node).collect::<BTreeSet<_>>() {
        let on_node = drawn.iter().filter(|band| band.node == node);
        for (number, bands) in tracks(on_node, end_ms).iter().enumerate() {
            lane.bands(if number == 0 { node } else { "" }, bands);
        }
    }
    if total > drawn.len() {
        let (drawn, total) = (grouped(drawn.len() as u64), grouped(total as u64));
        lane.note(&format!("Showing the {drawn} longest of {total} bands."));
    }
    lane.finish()
}

pub(super) fn data(faults: &[FaultRecord]) -> String {
    let rows: Vec<Vec<String>> = faults.iter().take(FAULTS_MAX).map(fault_row).collect();
    let caption = match faults.len() > rows.len() {
        true => format!(
            "{} of {} faults as a table; all are in faults.jsonl",
            rows.len(),
            grouped(faults.len() as u64)
        ),
        false => format!("{} faults as a table", rows.len()),
    };
    let head = [
        "#",
        "fault",
        "role",
        "partition",
        "nodes",
        "requested",
        "confirmed",
        "cleared",
        "state",
        "evidence",
    ];
    table(&caption, &head, &rows)
}

/// A fault that followed its role has an interval for each leg.
fn intervals(fault: &FaultRecord, end_ms: u64) -> Vec<Interval<'_>> {
    let end_ms = fault.cleared_ms.or(fault.healed_ms).unwrap_or(end_ms);
    let whole = fault.asked_ms.filter(|_| fault.legs.is_empty());
    let legs = fault.legs.iter().map(|leg| (&leg.nodes, leg.asked_ms, leg.cleared_ms));
    legs.chain(whole.map(|asked_ms| (&fault.nodes, asked_ms, None)))
        .flat_map(|(nodes, from_ms, cleared_ms)| {
            let to_ms = cleared_ms.unwrap_or(end_ms);
            let nodes =
                nodes.iter().map(String::as_str).chain(nodes.is_empty().then_some("cluster"));
            nodes.map(move |node| Interval { fault, node, from_ms, to_ms })
        })
        .collect()
}

/// Puts each interval into the first track in which neither its band nor its name overlaps with
/// another one.
fn tracks<'a>(intervals: impl Iterator<Item = &'a Interval<'a>>, end_ms: u64) -> Vec<Vec<Band>> {
    let mut tracks: [(u64, Vec<Band>); TRACKS_MAX] = Default::default();
    for interval in intervals {
        let earliest = tracks.iter_mut().min_by_key(|(free_ms, _)| interval.from_ms.max(*free_ms));
        let (free_ms, bands) = earliest.expect("there are tracks");
        let name_ms = (interval.fault.name.len() as u64 + 1) * end_ms / TRACK_LETTERS;
        *free_ms = interval.to_ms.max(interval.from_ms + name_ms).max(*free_ms);
        bands.push(interval.band());
        bands.extend(interval.confirmation().filter(|_| !interval.fault.is_observed()));
    }
    tracks.into_iter().map(|(_, bands)| bands).filter(|bands| !bands.is_empty()).collect()
}

impl Interval<'_> {
    fn band(&self) -> Band {
        let Interval { fault, from_ms, to_ms, .. } = *self;
        let (name, role) = (fault.name.clone(), role(&fault.role));
        let (from, length) = (duration(from_ms), duration(to_ms.saturating_sub(from_ms)));
        let kind = if fault.is_observed() { "event" } else { "fault" };
        let description = format!("{kind} {}: {name} {role} at {from}, for {length}", fault.id);
        let class = format!("fault {}", class_of(fault));
        Band { class, from_ms, to_ms, name, description, height: None }
    }

    fn confirmation(&self) -> Option<Band> {
        let at_ms =
            self.fault.confirmed_ms.filter(|at| (self.from_ms..=self.to_ms).contains(at))?;
        Some(Band { class: "mark".into(), from_ms: at_ms, to_ms: at_ms, ..Band::default() })
    }
}

/// The colour class of a fault, as in the legend.
fn class_of(fault: &FaultRecord) -> &str {
    match fault.name.as_str() {
        _ if fault.is_observed() => "observed",
        "kill" | "terminate" | "upgrade" | "replace-broker" | "crash-loop" | "kill-program"
        | "terminate-program" => "kill",
        "stall" | "stall-program" | "stutter" | "cpu-limit" | "memory-limit" => "stall",
        "wipe" | "power-loss" | "torn-write" | "bit-flip" | "truncate-tail" | "old-snapshot"
        | "io-error" | "fsync-error" | "log-dir-offline" | "slow" | "full" => "wipe",
        "cut" | "isolate" | "flap" | "split" | "delay" | "rate" | "reset" | "half-open"
        | "slice" | "limit-bytes" | "loss" | "lose-response" | "delay-api" | "fail-api"
        | "stall-request" | "stale-metadata" | "hold-request" | "hold-response"
        | "connection-storm" => "cut",
        _ => "other",
    }
}

fn fault_row(fault: &FaultRecord) -> Vec<String> {
    let time =
        |ms: Option<u64>| ms.map(|ms| format!("{:.2} s", ms as f64 / 1000.0)).unwrap_or("–".into());
    let state = serde_json::to_value(fault.state)
        .ok()
        .and_then(|v| v.as_str().map(String::from))
        .unwrap_or_default();
    let nodes = match fault.parameters.get(REPLACED_BY) {
        Some(spare) => format!("{} → {spare}", fault.nodes.join(" ")),
        None => fault.nodes.join(" "),
    };
    let mut proof = evidence(fault.evidence.iter().take(EVIDENCE_MAX));
    if fault.evidence.len() > EVIDENCE_MAX {
        let more = fault.evidence.len() - EVIDENCE_MAX;
        proof.push_str(&format!("; {more} more in faults.jsonl"));
    }
    vec![
        fault.id.to_string(),
        fault.name.clone(),
        role(&fault.role),
        fault.partition.clone().unwrap_or_default(),
        nodes,
        time(fault.asked_ms),
        time(fault.confirmed_ms),
        time(fault.cleared_ms),
        state,
        proof,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::fault::{Destroys, FaultState, Role};
    use std::collections::BTreeMap;

    fn fault(name: &str) -> FaultRecord {
        FaultRecord {
            id: 1,
            name: name.to_string(),
            recipe: None,
            role: Role::Leader,
            partition: None,
            nodes: vec!["n1".to_string()],
            state: FaultState::Cleared,
            destroys: Destroys::Nothing,
            consequences: Vec::new(),
            planned_ms: 0,
            asked_ms: None,
            confirmed_ms: None,
            healed_ms: None,
            cleared_ms: None,
            for_ms: None,
            evidence: Vec::new(),
            parameters: BTreeMap::new(),
            legs: Vec::new(),
        }
    }

    /// By track, the beginnings of faults that begin and end at these seconds of a run of 100 s.
    fn beginnings(of: &[(u64, u64)]) -> Vec<Vec<u64>> {
        let fault = fault("half-open");
        let interval = |(from, to): &(u64, u64)| Interval {
            fault: &fault,
            node: "n1",
            from_ms: from * 1000,
            to_ms: to * 1000,
        };
        let intervals: Vec<_> = of.iter().map(interval).collect();
        let tracks = tracks(intervals.iter(), 100_000);
        tracks.iter().map(|bands| bands.iter().map(|band| band.from_ms / 1000).collect()).collect()
    }

    #[test]
    fn neither_bands_nor_their_names_overlap() {
        assert_eq!(beginnings(&[(0, 10), (20, 30), (40, 41)]), [[0, 20, 40]]);
        // The second begins before the first is over; the third only while the name of the second
        // is still there.
        assert_eq!(beginnings(&[(0, 20), (10, 11), (12, 13)]), [[0], [10], [12]]);
        assert_eq!(beginnings(&[(0, 20), (10, 30), (25, 26)]), [vec![0, 25], vec![10]]);
    }

    #[test]
    fn a_band_without_a_free_track_is_drawn_too() {
        let many: Vec<(u64, u64)> = (0..6).map(|at| (at, at + 1)).collect();
        assert_eq!(beginnings(&many), [vec![0, 4], vec![1, 5], vec![2], vec![3]]);
    }
}
