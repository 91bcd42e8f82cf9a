//! The promise about replicas: in-sync replicas of a log are identical.

use crate::Inputs;
use crate::ruling::names_of;
use model::fault::Consequence;
use model::finding::Kind;
use model::replicas::ReplicaDifference;
use model::verdict::{Promise, VerdictKind};

/// `None`: the replicas were not compared.
pub(crate) fn promise(inputs: &Inputs) -> Option<Promise> {
    let report = inputs.replicas.filter(|report| !report.logs.is_empty())?;
    let differences = || report.logs.iter().flat_map(|log| &log.differences);
    let was_flipped = |difference: &ReplicaDifference| {
        // A follower does not fetch again what it has: no replica repairs altered records by
        // itself.
        let flips = inputs.faults.iter().filter(|fault| fault.has(Consequence::AlteredRecords));
        flips.flat_map(|fault| &fault.nodes).any(|node| difference.nodes.contains(node))
    };
    let count: u64 = differences().map(|difference| difference.offsets).sum();
    let not_compared = report.logs.iter().find_map(|log| {
        let why = log.not_compared.as_ref()?;
        Some(format!("{}: {why}", log.name()))
    });
    let unexplained = differences().find(|difference| !was_flipped(difference));
    let (verdict, because) = if let Some(difference) = unexplained {
        let because = format!("In-sync replicas differ at {count} offsets: {}.", difference.what);
        (VerdictKind::Broken, because)
    } else if count > 0 {
        let because = format!("Replicas differ at {count} offsets, on disks with flipped bits.");
        (VerdictKind::NotPromised, because)
    } else if let Some(why) = not_compared {
        (VerdictKind::Unknown, format!("Not all replicas were compared: {why}."))
    } else if !report.omitted.is_empty() {
        (VerdictKind::Held, "The replicas that could be compared are identical.".into())
    } else if report.logs.iter().any(|log| log.from > 0) {
        let because = "All in-sync replicas are identical from the highest log start offset on.";
        (VerdictKind::Held, because.into())
    } else {
        (VerdictKind::Held, "All in-sync replicas are identical to their leader's.".into())
    };
    let promised = "below the high watermark, in-sync replicas are identical, byte for byte";
    let checks = names_of(&[Kind::ReplicaDivergence]);
    let (name, promised) = ("replicas".into(), promised.into());
    Some(Promise { name, verdict, promised, because, count, checks })
}
