//! What to do about an error: retry the request, or change a right, a policy or a quota.

use crate::AdminError;
use running_time::WaitError;

/// What to do about an error that follows from the cluster's configuration. `error`: its name in
/// Kafka or in librdkafka.
pub fn advice(error: &str, prefix: &str) -> Option<String> {
    let advice = match error.replace('_', "").to_lowercase().as_str() {
        "topicauthorizationfailed"
        | "groupauthorizationfailed"
        | "transactionalidauthorizationfailed" => {
            return Some(format!(
                "allow this account all operations on topics, groups and transactional ids that \
                 begin with `{prefix}highwater-`, or set `prefix` in [target] to a prefix for \
                 which it has these rights"
            ));
        }
        "clusterauthorizationfailed" => {
            "allow this account the operation on the cluster: Describe for the role `controller`, \
             Alter for elections and reassignments, IdempotentWrite for producers before Kafka 2.8"
        }
        "policyviolation" => {
            "a policy of the cluster refuses this; adapt the plan's [topic] and faults, \
             or `prefix` in [target]"
        }
        "throttlingquotaexceeded" => {
            "raise this account's quota controller_mutation_rate, or use fewer partitions"
        }
        "topicdeletiondisabled" => {
            "runs delete their topics and their lock, so they need delete.topic.enable=true"
        }
        "invalidrecord" => {
            "check the topic's cleanup.policy (compaction needs keys), and whether the brokers \
             validate schemas"
        }
        "invalidsessiontimeout" => {
            "use profile = \"kafka-defaults\" in [target], or adapt the brokers' limits of a \
             group's session timeout"
        }
        "invalidtransactiontimeout" => {
            "lower transaction.timeout.ms in [workload.properties] to the brokers' \
             transaction.max.timeout.ms"
        }
        "invalidtimestamp" => "synchronise this machine's clock with those of the brokers",
        "messagesizetoolarge" | "messagebatchtoolarge" => {
            "lower record_bytes or batch.size of the workload, or raise max.message.bytes of the \
             topic"
        }
        _ => return None,
    };
    Some(advice.to_string())
}

/// The error with what to do next. `prefix`: that of the plan's target.
pub fn explained(error: &AdminError, prefix: &str) -> String {
    let advice = match error {
        AdminError::Broker { code, .. } => advice(code, prefix),
        _ => None,
    };
    advice.map_or_else(|| error.to_string(), |advice| format!("{error}\n{advice}"))
}

/// Like [`explained`], as the error of one attempt in a wait: `Retry` if it is retriable.
pub fn explained_attempt(error: &AdminError, prefix: &str) -> WaitError {
    let why = explained(error, prefix);
    if error.is_retriable() { WaitError::Retry(why) } else { WaitError::Fatal(why) }
}

impl From<AdminError> for WaitError {
    fn from(error: AdminError) -> WaitError {
        match error.is_retriable() {
            true => WaitError::Retry(error.to_string()),
            false => WaitError::Fatal(error.to_string()),
        }
    }
}
