//! Refuses faults that could harm topics which the account does not see.
//!
//! Metadata silently omits the topics that the account may not describe. It is known to be complete
//! if no broker has an authorizer, or if the brokers store no other topics.

use super::is_ours;
use admin::{Admin, AdminError, Broker, Topic};
use model::fault::Destroys;
use plan::Fault;
use plan::harm::Consent;
use std::collections::BTreeSet;

/// The most topics that a refusal names.
const NAMES_MAX: usize = 10;

/// The topics of others that are missing in the metadata. After an error, there may be any.
pub fn find(admin: &mut Admin, brokers: &[Broker]) -> Result<Vec<String>, AdminError> {
    let has_no_authorizer = |broker: &Broker| {
        let mut settings = admin.broker_settings(broker.id).unwrap_or_default();
        settings.remove("authorizer.class.name").and_then(|name| name.value) == Some(String::new())
    };
    if brokers.iter().all(has_no_authorizer) {
        return Ok(Vec::new());
    }
    // The metadata is read before and after, because topics may be created or deleted meanwhile.
    let mut visible = admin.cluster(None)?.topics;
    let mut stored = BTreeSet::new();
    for broker in brokers {
        stored.extend(admin.topics_stored_on(broker.id)?);
    }
    visible.extend(admin.cluster(None)?.topics);
    Ok(missing(stored, &visible))
}

/// The stored topics of others that are not visible. Internal topics matter only if there are
/// topics of applications.
fn missing(mut stored: BTreeSet<String>, visible: &[Topic]) -> Vec<String> {
    const INTERNAL: [&str; 3] =
        ["__consumer_offsets", "__transaction_state", "__share_group_state"];
    stored.retain(|name| name != "__cluster_metadata" && !is_ours(name));
    if stored.iter().all(|name| INTERNAL.contains(&name.as_str())) {
        return Vec::new();
    }
    for topic in visible {
        stored.remove(&topic.name);
    }
    Vec::from_iter(stored)
}

/// The message for the result of [`find`], unless the cluster's owner allows these faults.
pub fn refusal(
    hidden: Result<Vec<String>, AdminError>,
    consent: &Consent,
    faults: &[Fault],
) -> Option<String> {
    let is_allowed = |topic: &str| faults.iter().all(|fault| consent.allows_unseen(*fault, topic));
    let (problem, right) = match hidden {
        Err(_) if is_allowed("*") => return None,
        Err(error) => (
            format!("cannot tell whether the account sees all topics: {error}"),
            "Describe on the cluster",
        ),
        Ok(mut names) => {
            names.retain(|name| !is_allowed(name));
            if names.is_empty() {
                return None;
            }
            let count = names.len();
            let first = names[..count.min(NAMES_MAX)].join(", ");
            (
                format!("the account cannot see {count} of the topics on the brokers: {first}"),
                "Describe and DescribeConfigs on all topics",
            )
        }
    };
    let alternative = match faults.iter().all(|fault| fault.destroys() == Destroys::Nothing) {
        true => "allow outages with unavailable = [\"*\"]",
        false => "allow outages and losses by setting `damaged` to the number of brokers",
    };
    Some(format!(
        "{problem}\na fault could make such a topic unavailable; grant the account {right}, or \
         {alternative} in the cluster's [target]"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_topics_count_only_beside_others() {
        let stored = |names: &str| names.split(' ').map(String::from).collect();
        assert!(
            missing(stored("__cluster_metadata __consumer_offsets highwater-lock"), &[]).is_empty()
        );
        let (name, id, partitions) = ("orders".into(), Default::default(), Vec::new());
        let orders = Topic { name, id, internal: false, partitions };
        assert_eq!(missing(stored("__consumer_offsets orders"), &[orders]), ["__consumer_offsets"]);
    }

    #[test]
    fn hidden_and_unknown_topics_need_consent() {
        let message = |hidden, unavailable: &str, fault| {
            let text = plan::shipped::plan("smoke").expect("it is shipped").text;
            let mut target = plan::load("p", text, &[]).expect("a valid plan").plan.target;
            target.unavailable = vec![unavailable.into()];
            refusal(hidden, &Consent::from_target(&target), &[fault])
        };
        let is_refused = |hidden, unavailable, fault| message(hidden, unavailable, fault).is_some();
        let orders = || Ok(vec!["orders".to_string()]);
        let unknown =
            || Err(AdminError::Protocol { address: "k".into(), api: "", reason: "".into() });
        assert!(!is_refused(Ok(Vec::new()), "mail", Fault::Kill));
        assert!(message(orders(), "mail", Fault::Kill).unwrap().contains("unavailable = "));
        assert!(!is_refused(orders(), "ord*", Fault::Kill));
        assert!(message(orders(), "*", Fault::Wipe).unwrap().contains("`damaged`"));
        assert!(is_refused(unknown(), "ord*", Fault::Kill));
        assert!(!is_refused(unknown(), "*", Fault::Kill));
    }
}
