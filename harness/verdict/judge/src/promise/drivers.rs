//! What remains of a promise when a driver has failed: its reports may be incomplete or wrong.

use crate::Inputs;
use model::verdict::{Promise, VerdictKind};

/// Makes a broken promise unknown if a driver has failed.
pub(crate) fn doubt_promise(promise: &mut Promise, inputs: &Inputs) {
    // The replicas are compared without any client.
    if promise.name != "replicas" {
        let ruling = (promise.verdict, std::mem::take(&mut promise.because));
        (promise.verdict, promise.because) = doubt_ruling(ruling, inputs);
    }
}

/// Makes the verdict `broken` unknown if a driver has failed, and adds that to its reason.
pub(crate) fn doubt_ruling(
    ruling: (VerdictKind, String),
    inputs: &Inputs,
) -> (VerdictKind, String) {
    match ruling {
        (VerdictKind::Broken, because) if !inputs.driver_failures.is_empty() => {
            let found = because.trim_end_matches('.');
            (
                VerdictKind::Unknown,
                format!("{found}. But a driver failed, and may have caused this."),
            )
        }
        ruling => ruling,
    }
}
