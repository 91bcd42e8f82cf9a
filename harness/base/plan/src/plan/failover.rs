//! The time for faults that last until a failover (docs/decisions/0067-faults-until-failover.md).

use super::Plan;

/// Extra time for heartbeats that wait at a stalled controller, the observer, and a busy machine.
const MARGIN_MS: u64 = 10_000;
/// The longest wait for a failover, whatever the cluster's settings are.
const LIMIT_MAX_MS: u64 = 300_000;
/// Kafka's default of `controller.quorum.fetch.timeout.ms`.
const QUORUM_TIMEOUT_MS: u64 = 2_000;
/// Kafka's default of the brokers' `request.timeout.ms`. A broker that has forwarded the observer's
/// request to a stalled controller forwards no other for so long (31 s were measured on 4.3.1).
const FORWARDING_TIMEOUT_MS: u64 = 30_000;

impl Plan {
    /// How long a fault waits for its failover. `reported` returns the highest value that a broker
    /// reports for a setting. Dedicated controllers may have other values, so the values in the
    /// plan are considered too.
    ///
    /// The limit covers two sessions, because the target may also be the active controller, whose
    /// successor restarts every broker's session.
    pub fn failover_limit_ms(&self, reported: impl Fn(&str) -> Option<u64>) -> u64 {
        let setting = |name: &str| {
            let planned = self.target.properties.get(name);
            let planned_ms: u64 = planned.and_then(|value| value.parse().ok()).unwrap_or(0);
            reported(name).unwrap_or(0).max(planned_ms).min(LIMIT_MAX_MS)
        };
        let session_ms = setting("broker.session.timeout.ms")
            .max(setting("zookeeper.session.timeout.ms"))
            .max(self.target.profile.session_timeout_ms());
        let quorum_ms = setting("controller.quorum.fetch.timeout.ms").max(QUORUM_TIMEOUT_MS);
        let forwarding_ms = setting("request.timeout.ms").max(FORWARDING_TIMEOUT_MS);
        (forwarding_ms.max(2 * session_ms) + 2 * quorum_ms + MARGIN_MS).min(LIMIT_MAX_MS)
    }

    /// How long faults may go on after `time.run`. It does not use the cluster's reported
    /// settings, because the check of free disk space needs it.
    pub fn overtime_ms(&self) -> u64 {
        let failovers_ms = self.failover_count() * self.failover_limit_ms(|_| None);
        self.time.heal.0 + failovers_ms + self.waits_for_program_ms()
    }

    /// The number of faults that wait for a failover.
    pub fn failover_count(&self) -> u64 {
        let failovers = self.faults.iter().filter(|fault| fault.failover);
        failovers.map(|fault| fault.trigger.due_ms().count() as u64).sum()
    }
}
