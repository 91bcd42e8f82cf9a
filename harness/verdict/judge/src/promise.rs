//! The promises, with one function for each.

mod clients;
pub(crate) mod drivers;
pub(crate) mod durability;
mod groups;
pub(crate) mod liveness;
mod real_test;
mod replicas;
pub(crate) mod sentence;
mod share_groups;
pub(crate) mod tiers;
mod transactions;

use crate::Inputs;
use model::obligation::Obligation;
use model::verdict::Promise;

/// The promises that apply to a run, in the order of the report. Durability is the first.
pub(crate) fn all(obligations: &[Obligation], inputs: &Inputs) -> Vec<Promise> {
    let mut promises = vec![
        durability::promise(inputs, sentence::durability(inputs)),
        clients::integrity(inputs),
        clients::agreement(inputs),
    ];
    promises.extend(replicas::promise(inputs));
    promises.extend([
        transactions::isolation(inputs),
        clients::idempotence(inputs),
        clients::order(inputs),
        clients::reading(inputs),
    ]);
    promises.extend(transactions::atomicity(inputs));
    promises.extend(groups::processing(inputs));
    promises.extend(groups::commits(inputs));
    promises.extend(groups::state(inputs));
    promises.extend(share_groups::delivery(inputs));
    promises.extend(share_groups::acknowledgements(inputs));
    promises.extend(tiers::search(inputs));
    promises.push(liveness::liveness(inputs));
    promises.iter_mut().for_each(|promise| drivers::doubt_promise(promise, inputs));
    promises.extend(tiers::remote_reads(inputs));
    promises.push(real_test::real_test(obligations, inputs));
    crate::obligations::apply(obligations, &mut promises);
    promises
}
