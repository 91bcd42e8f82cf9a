//! The promise that a run tested something. It consists only of obligations.

use crate::Inputs;
use crate::obligations::faults::is_idle_step;
use crate::obligations::{REAL_TEST, gaps, promise_of};
use crate::overlap::overlap;
use crate::text::capitalized;
use model::obligation::{Obligation, Status};
use model::verdict::{Promise, VerdictKind};

/// The verdict is `held` or `unknown`.
pub(crate) fn real_test(obligations: &[Obligation], inputs: &Inputs) -> Promise {
    let own = || obligations.iter().filter(|obligation| promise_of(obligation.claim) == REAL_TEST);
    let verdict = VerdictKind::worst(own().filter_map(|obligation| match obligation.status {
        Status::Open(_) => Some(VerdictKind::Unknown),
        Status::Met(_) => Some(VerdictKind::Held),
        Status::Waived(_) => None,
    }));
    let gaps = gaps(own());
    Promise {
        name: REAL_TEST.into(),
        verdict,
        promised:
            "the cluster is healthy at first, every fault takes effect and ends, at least one \
                   overlaps with writes, and then every partition takes writes again"
                .into(),
        because: if gaps.is_empty() { tested(inputs) } else { capitalized(&gaps.join("; ")) + "." },
        count: gaps.len() as u64,
        checks: Vec::new(),
    }
}

fn tested(inputs: &Inputs) -> String {
    let confirmed = inputs.confirmed_faults().count();
    let what = if inputs.expected.planned.is_watch {
        "events were observed"
    } else {
        "faults took effect"
    };
    let idle = match inputs.faults.iter().filter(|fault| is_idle_step(fault)).count() {
        0 => String::new(),
        count => format!(" Tentative steps without a confirmed effect: {count}."),
    };
    format!(
        "{confirmed} {what} and ended; {} of them overlapped with writes.{idle}",
        overlap(inputs).faults
    )
}
