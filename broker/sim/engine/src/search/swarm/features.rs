//! Draws the features of a schedule in combinations, and tells which ones it has.
//!
//! Each feature is rare, so that independent draws would hardly ever combine three of them. In some
//! schedules all features are therefore more likely.

use super::{Draw, retention};
use scenario::{Consumer, FaultKind, GroupProtocol, Scenario, Topic};

const COMBINED_PERCENT: u64 = 15;
/// The least chance of each feature in these schedules.
const COMBINED_CHANCE_PERCENT: u64 = 35;

impl Draw {
    /// Whether the schedule gets a feature that has this chance in most schedules.
    pub(super) fn feature(&mut self, scenario: &Scenario, chance: u64) -> bool {
        let is_combined = Draw::new(scenario.seed, "features").percent(COMBINED_PERCENT);
        self.percent(if is_combined { chance.max(COMBINED_CHANCE_PERCENT) } else { chance })
    }
}

/// Whether a schedule has something.
pub(super) type Feature = fn(&Scenario) -> bool;

pub(super) const ANY: Feature = |_| true;
pub(super) const REPLICATION: Feature =
    |s| s.topics.iter().any(|topic| topic.replication_factor > 1);
pub(super) const QUORUM: Feature = |s| s.voter_ids().count() > 1;
pub(super) const DYNAMIC_QUORUM: Feature = |s| s.cluster.dynamic_quorum;
pub(super) const SNAPSHOTS: Feature =
    |s| s.cluster.properties.contains_key("metadata.log.max.record.bytes.between.snapshots");
pub(super) const COMPACTION: Feature = |s| s.topics.iter().any(Topic::is_compacted);
pub(super) const RETENTION: Feature = |s| s.topics.iter().any(retention::is_short);
pub(super) const DIRECTORIES: Feature = |s| s.cluster.properties.contains_key("log.dirs");
pub(super) const REASSIGNMENT: Feature =
    |s| s.has_fault(|kind| matches!(kind, FaultKind::Reassign { .. }));
pub(super) const TRANSACTIONS: Feature = |s| s.transactions().next().is_some();
pub(super) const COPIERS: Feature = |s| !s.copiers.is_empty();
pub(super) const GROUPS: Feature = |s| s.group_members().next().is_some();
pub(super) const CLASSIC_GROUPS: Feature =
    |s| s.group_members().any(|member| uses(member, GroupProtocol::Classic));
pub(super) const CONSUMER_GROUPS: Feature =
    |s| s.group_members().any(|member| uses(member, GroupProtocol::Consumer));
pub(super) const STREAMS_GROUPS: Feature =
    |s| s.group_members().any(|member| member.protocol == GroupProtocol::Streams);
pub(super) const SHARE_GROUPS: Feature = |s| !s.share_consumers.is_empty();
pub(super) const COORDINATORS: Feature = |s| GROUPS(s) || TRANSACTIONS(s) || SHARE_GROUPS(s);
pub(super) const OPERATOR: Feature = |s| s.operator.is_some();

fn uses(member: &Consumer, protocol: GroupProtocol) -> bool {
    member.protocol == protocol || member.switches_protocol
}

/// The items of the rows whose feature the schedule has.
pub(super) fn applicable<T>(
    rows: &[(Feature, &'static [T])],
    scenario: &Scenario,
) -> Vec<&'static T> {
    rows.iter().filter(|(has, _)| has(scenario)).flat_map(|(_, items)| *items).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: &[(&str, Feature)] = &[
        ("dynamic quorum", DYNAMIC_QUORUM),
        ("compaction", COMPACTION),
        ("retention", RETENTION),
        ("directories", DIRECTORIES),
        ("reassignment", REASSIGNMENT),
        ("transactions", TRANSACTIONS),
        ("copiers", COPIERS),
        ("classic groups", CLASSIC_GROUPS),
        ("consumer groups", CONSUMER_GROUPS),
        ("share groups", SHARE_GROUPS),
        ("operator", OPERATOR),
        ("racks", |s| s.consumers.iter().any(|consumer| consumer.rack.is_some())),
        ("deleted records", |s| s.has_fault(|f| matches!(f, FaultKind::DeleteRecords { .. }))),
        ("recreated topic", |s| s.has_fault(|f| matches!(f, FaultKind::RecreateTopic { .. }))),
        ("zombies", |s| s.has_fault(|f| matches!(f, FaultKind::OverlapClient { .. }))),
        ("held requests", |s| s.has_fault(|f| matches!(f, FaultKind::HoldRequest(_)))),
    ];

    #[test]
    fn any_three_features_are_drawn_together() {
        let drawn: Vec<_> = (0..4_000).map(crate::search::swarm::broad).collect();
        for (index, (one, has_one)) in ALL.iter().enumerate() {
            for (other, has_other) in &ALL[..index] {
                let both: Vec<_> = drawn.iter().filter(|s| has_one(s) && has_other(s)).collect();
                for (third, has_third) in ALL {
                    assert!(both.iter().any(|s| has_third(s)), "{one}, {other} and {third}");
                }
            }
        }
        let mut topics = drawn.iter().flat_map(|scenario| &scenario.topics);
        assert!(topics.any(|topic| retention::is_short(topic)
            && topic.properties.get("cleanup.policy").is_some_and(|is| is == "compact,delete")));
    }
}
