//! The settings of an application's producer, as keys of `[workload]`.

use super::{add_missing, is_subset, number};
use crate::parse::raw::{RawAcks, RawWorkload};
use crate::parse::validate::IDEMPOTENT_IN_FLIGHT_MAX;
use crate::plan::{Plan, WorkloadName};
use crate::present::{PresentProducer, Properties};
use model::settings::Acks;

pub(super) const PATHS: &[&str] = &[
    "workload.acks",
    "workload.idempotence",
    "workload.retries",
    "workload.in_flight",
    "workload.properties",
];
const DELIVERY_TIMEOUT: &str = "message.timeout.ms";
const TRANSACTION_TIMEOUT: &str = "transaction.timeout.ms";
/// The default of librdkafka and of the Java client.
const TRANSACTION_TIMEOUT_DEFAULT_MS: u64 = 60_000;

/// The producer's value for the key of a plan at this path.
pub(super) fn value(producer: &PresentProducer, path: &str) -> Option<String> {
    match path.strip_prefix("workload.")? {
        "acks" => Some(producer.acks.as_str().into()),
        "idempotence" => Some(producer.idempotence.to_string()),
        "retries" => Some(producer.retries.to_string()),
        "in_flight" => Some(producer.in_flight.to_string()),
        other => producer.properties.get(other.strip_prefix("properties.")?).cloned(),
    }
}

/// Gives the missing keys the producer's values. Returns whether all keys, also the given ones,
/// have the producer's values.
pub(super) fn fill(producer: &PresentProducer, name: WorkloadName, raw: &mut RawWorkload) -> bool {
    let acks = raw.acks.get_or_insert(RawAcks(producer.acks)).0;
    let retries = *raw.retries.get_or_insert(producer.retries);
    let allows_idempotence = acks == Acks::All
        && retries > 0
        && raw.in_flight.is_none_or(|requests| requests <= IDEMPOTENT_IN_FLIGHT_MAX);
    let wants_idempotence = producer.prefers_idempotence || name.is_transactional();
    let idempotence = *raw.idempotence.get_or_insert(wants_idempotence && allows_idempotence);
    let most = if idempotence { IDEMPOTENT_IN_FLIGHT_MAX } else { u32::MAX };
    let in_flight = *raw.in_flight.get_or_insert(producer.in_flight.min(most));
    let given_properties_agree = is_subset(&raw.properties, &producer.properties);
    let mut properties = producer.properties.clone();
    if name.is_transactional() {
        properties.extend(timeouts_in_transactions(producer, raw));
    }
    add_missing(&mut raw.properties, properties);
    given_properties_agree
        && (acks, idempotence) == (producer.acks, producer.idempotence)
        && (retries, in_flight) == (producer.retries, producer.in_flight)
}

/// The transaction timeout, and the delivery timeout limited to it. librdkafka refuses a longer
/// delivery timeout, and the transaction's timeout ends the send anyway.
fn timeouts_in_transactions(producer: &PresentProducer, raw: &RawWorkload) -> Properties {
    let given = raw.properties.get(TRANSACTION_TIMEOUT).and_then(|value| value.0.parse().ok());
    let limit_ms = given
        .or(number(&producer.properties, TRANSACTION_TIMEOUT))
        .unwrap_or(TRANSACTION_TIMEOUT_DEFAULT_MS);
    let own = number(&producer.properties, DELIVERY_TIMEOUT);
    // For librdkafka, 0 means no limit.
    let delivery_ms = own.filter(|ms| (1..limit_ms).contains(ms)).unwrap_or(limit_ms);
    let both = [(TRANSACTION_TIMEOUT, limit_ms), (DELIVERY_TIMEOUT, delivery_ms)];
    both.map(|(name, ms)| (name.to_string(), ms.to_string())).into()
}

/// What the run does not check, if only one of the application and the workload has transactions.
pub(super) fn not_checked(producer: &PresentProducer, plan: &Plan) -> Option<String> {
    let name = plan.workload.name.as_str();
    match (producer.is_transactional, plan.workload.name.is_transactional()) {
        (true, false) => Some(format!(
            "the application's transactions: the producers of the workload `{name}` have none; \
             use the workload `transactions`"
        )),
        (false, true) => Some(format!(
            "sends without transactions, as the application's: the producers of the workload \
             `{name}` are transactional and idempotent"
        )),
        _ => None,
    }
}
