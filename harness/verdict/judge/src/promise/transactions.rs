//! The promises about transactions.
//!
//! Kafka promises that `read_committed` readers receive only committed records (KIP-98), and does
//! not isolate writes from each other: two transactions may write to two logs in either order. So
//! write cycles are allowed, and the checker searches for the other cycles without write-write
//! edges.

use crate::Inputs;
use crate::ruling::{Ruling, broken_unless_lifted, judge_findings};
use model::finding::Kind;
use model::verdict::Promise;

pub(crate) fn isolation(inputs: &Inputs) -> Promise {
    let mut kinds = vec![Kind::Resurrected];
    if !has_transactions(inputs) {
        let promised = "a record whose send failed is never read";
        return judge_findings("isolation", promised, &kinds, inputs, |_| Ruling::Broken);
    }
    let promised = "a record whose send failed is never read, and a read_committed reader receives \
                    no record of a transaction that was aborted or whose commit was not requested \
                    yet";
    kinds.extend([Kind::G1a, Kind::G1b, Kind::PrecommittedRead]);
    let with_reads = Kind::CYCLES.into_iter().filter(|kind| kind.has_reads());
    kinds.extend(with_reads.filter(|kind| inputs.check(*kind).is_some()));
    judge_findings("isolation", promised, &kinds, inputs, |_| Ruling::Broken)
}

/// `None`: the run had no transactions.
pub(crate) fn atomicity(inputs: &Inputs) -> Option<Promise> {
    let kinds = [Kind::TornTransaction, Kind::StaleEpochWrite];
    let promised = "the logs contain all records of a transaction or none, \
                    and a fenced producer writes no further record";
    has_transactions(inputs).then(|| {
        judge_findings("atomicity", promised, &kinds, inputs, |finding| match finding.kind {
            // The missing records were lost, so the promise of durability decides.
            Kind::TornTransaction => broken_unless_lifted(finding, inputs),
            _ => Ruling::Broken,
        })
    })
}

fn has_transactions(inputs: &Inputs) -> bool {
    inputs.check(Kind::TornTransaction).is_some()
}
