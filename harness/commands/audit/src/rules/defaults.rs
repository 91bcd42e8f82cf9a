//! The risks of topics that do not exist yet: new ones, and internal ones, which the brokers create
//! when a client first needs them.

use super::topics::{rules_for_settings, twin};
use crate::layout::Layout;
use crate::risk::{OBSERVED, Remedy, Risk, Rule, named};
use crate::snapshot::{Broker, MIN_ISR, Snapshot, UNCLEAN};
use std::collections::BTreeSet;

/// A topic, and the names of the brokers' settings that it is created with.
struct Template {
    topic: &'static str,
    replicas_setting: &'static str,
    min_isr_setting: &'static str,
    inherits_unclean: bool,
}

const NEW_TOPICS: &str = "new topics";

const TEMPLATES: [Template; 4] = [
    Template {
        topic: NEW_TOPICS,
        replicas_setting: "default.replication.factor",
        min_isr_setting: MIN_ISR,
        inherits_unclean: true,
    },
    Template {
        topic: "__consumer_offsets",
        replicas_setting: "offsets.topic.replication.factor",
        min_isr_setting: MIN_ISR,
        inherits_unclean: true,
    },
    Template {
        topic: "__transaction_state",
        replicas_setting: "transaction.state.log.replication.factor",
        min_isr_setting: "transaction.state.log.min.isr",
        inherits_unclean: false,
    },
    Template {
        topic: "__share_group_state",
        replicas_setting: "share.coordinator.state.topic.replication.factor",
        min_isr_setting: "share.coordinator.state.topic.min.isr",
        inherits_unclean: true,
    },
];

pub(super) fn risks<'a>(snapshot: &Snapshot) -> Vec<Risk<'a>> {
    let exists = |name: &str| {
        snapshot.hidden.contains(name) || snapshot.topics.iter().any(|topic| topic.name == name)
    };
    let mut risks = Vec::new();
    for template in TEMPLATES.iter().filter(|template| !exists(template.topic)) {
        let layouts = snapshot.brokers.values().filter_map(|broker| template.layout_on(broker));
        let layouts: BTreeSet<Layout> = layouts.collect();
        // Layouts are ordered by their number of replicas first.
        risks.extend(layouts.iter().find_map(|layout| template.weak_risk(snapshot, *layout)));
        risks.extend(layouts.last().and_then(|layout| template.impossible_risk(snapshot, *layout)));
    }
    risks
}

impl Template {
    /// The layout with which this broker would create the topic. `None`: the broker has no such
    /// topic, or its settings are not known.
    fn layout_on(&self, broker: &Broker) -> Option<Layout> {
        let number = |name| broker.setting(name)?.parse().ok();
        let unclean =
            broker.setting(UNCLEAN).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        Some(Layout {
            replicas: number(self.replicas_setting)?,
            min_isr: number(self.min_isr_setting).unwrap_or(1),
            unclean: self.inherits_unclean && unclean,
            in_one_rack: 1,
        })
    }

    /// The brokers' properties that give the topic this layout, as text.
    fn properties(&self, layout: Layout, names_unclean: bool) -> String {
        let Layout { replicas, min_isr, unclean, .. } = layout;
        let text =
            format!("{}={replicas}, {}={min_isr}", self.replicas_setting, self.min_isr_setting);
        if names_unclean { format!("{text}, {UNCLEAN}={unclean}") } else { text }
    }

    /// The risk that the topic is created with a layout that breaks a rule. It names the worst one.
    fn weak_risk<'a>(&self, snapshot: &Snapshot, from: Layout) -> Option<Risk<'a>> {
        let (worst, _) = *rules_for_settings(snapshot.model, from, from).first()?;
        let to = Layout { unclean: false, ..from.with_redundancy() };
        Some(Risk {
            rule: Rule::WeakDefaults,
            cause: format!("{} ({})", self.properties(from, from.unclean), worst.name()),
            subjects: named([self.topic]),
            remedy: Remedy::Manual(format!(
                "Set {} on all brokers and controllers. A dynamic default overrides their files; \
                 change it with `kafka-configs.sh --entity-type brokers --entity-default`.",
                self.properties(to, from.unclean)
            )),
            twin: twin(worst, from, to),
        })
    }

    /// The risk that an internal topic cannot be created, as it needs more brokers than there are.
    fn impossible_risk<'a>(&self, snapshot: &Snapshot, layout: Layout) -> Option<Risk<'a>> {
        // Brokers that are down have a rule of their own.
        let brokers = snapshot.brokers.len();
        (self.topic != NEW_TOPICS && layout.replicas > brokers).then(|| Risk {
            rule: Rule::InternalTopicImpossible,
            cause: format!(
                "{}={}, and the number of brokers is {brokers}",
                self.replicas_setting, layout.replicas
            ),
            subjects: named([self.topic]),
            remedy: Remedy::Manual(format!(
                "Add brokers, or lower {} on all of them.",
                self.replicas_setting
            )),
            twin: OBSERVED,
        })
    }
}
