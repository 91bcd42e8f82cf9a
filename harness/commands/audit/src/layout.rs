//! The settings and the placement that are in force for one partition.

use crate::snapshot::{MIN_ISR, Partition, Snapshot, Topic, UNCLEAN};
use judge::guarantee;
use model::settings::DurabilityModel;

/// What decides which failures a partition survives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Layout {
    pub replicas: usize,
    pub min_isr: usize,
    pub unclean: bool,
    /// The most replicas in one rack; 1 on a cluster with fewer than two racks.
    pub in_one_rack: usize,
}

impl Layout {
    /// The smallest layout without a risk.
    pub const SOUND: Layout = Layout { replicas: 3, min_isr: 2, unclean: false, in_one_rack: 1 };

    /// The fewest replicas that have a record when it is acknowledged with acks=all.
    pub fn copies(self, model: DurabilityModel) -> usize {
        guarantee::copies(model, self.replicas, self.min_isr)
    }

    /// The number of replicas without which writes continue.
    pub fn spare_replicas(self, model: DurabilityModel) -> usize {
        self.replicas.saturating_sub(self.copies(model))
    }

    /// Whether one rack may have all copies, and more than one broker.
    pub fn rack_loses_records(self, model: DurabilityModel) -> bool {
        self.in_one_rack >= self.copies(model).max(2)
    }

    /// Whether a rack stops writes although one broker does not.
    pub fn rack_stops_writes(self, model: DurabilityModel) -> bool {
        let spare_replicas = self.spare_replicas(model);
        spare_replicas > 0 && spare_replicas < self.in_one_rack
    }

    /// The nearest layout that survives the loss of one broker with its disk.
    pub fn with_redundancy(self) -> Layout {
        let replicas = self.replicas.max(3);
        Layout { replicas, min_isr: self.min_isr.clamp(2, replicas - 1), ..self }
    }

    pub fn describe(self, model: DurabilityModel) -> String {
        let mut text = format!("replication factor {}", self.replicas);
        if model == DurabilityModel::Isr && self.min_isr > 0 {
            text += &format!(", {MIN_ISR}={}", self.min_isr);
        }
        if self.unclean {
            text += &format!(", {UNCLEAN}=true");
        }
        if self.in_one_rack > 1 {
            text += &format!(", {} replicas in one rack", self.in_one_rack);
        }
        text
    }
}

/// A partition with its settings. A leader applies its own default of `min.insync.replicas`, and
/// any replica may become the leader, so there are two worst cases. If the topic's settings are not
/// known, `min_isr` is 0 in both.
#[derive(Clone, Copy)]
pub(crate) struct Effective<'a> {
    pub partition: &'a Partition,
    /// The worst case for a loss: the layout with the lowest `min.insync.replicas`.
    pub for_loss: Layout,
    /// The worst case for an outage: the layout with the highest `min.insync.replicas`.
    pub for_outage: Layout,
    /// The in-sync replicas that a write needs now. Those of a reassignment count as replicas.
    pub required: usize,
    /// `min.insync.replicas` is above the replication factor, on a release that may not limit it.
    pub is_unsatisfiable: bool,
    /// It inherits from a broker whose defaults are not known.
    pub is_uncertain: bool,
}

/// Each partition of a topic, with the settings that are in force for it.
pub(crate) fn effective<'a>(
    snapshot: &'a Snapshot,
    topic: &'a Topic,
) -> impl Iterator<Item = Effective<'a>> {
    let is_isr = snapshot.model == DurabilityModel::Isr;
    let has_racks = snapshot.rack_count() > 1;
    // The active controller applies its own default, and any broker may become that.
    let mut unclean_values =
        snapshot.brokers.keys().filter_map(|id| value_on(snapshot, topic, *id, UNCLEAN));
    let unclean = is_isr && unclean_values.any(|value| value.eq_ignore_ascii_case("true"));
    let inherits = |name| topic.config.as_ref().is_none_or(|config| !config.own.contains_key(name));
    let depends_on_defaults = is_isr && (inherits(MIN_ISR) || inherits(UNCLEAN));
    topic.partitions.iter().map(move |partition| {
        let min_isr_on = |id: &i32| value_on(snapshot, topic, *id, MIN_ISR)?.parse::<usize>().ok();
        let min_isrs: Vec<usize> = partition.replicas.iter().filter_map(min_isr_on).collect();
        let target = partition.target();
        let in_one_rack = if has_racks { snapshot.most_in_one_rack(&target) } else { 1 };
        let layout = |min_isr| Layout { replicas: target.len(), min_isr, unclean, in_one_rack };
        let for_loss = layout(min_isrs.iter().copied().min().unwrap_or(0));
        let for_outage = layout(min_isrs.iter().copied().max().unwrap_or(0));
        let is_unread =
            |id| snapshot.brokers.get(id).is_none_or(|broker| broker.settings.is_none());
        Effective {
            partition,
            for_loss,
            for_outage,
            required: guarantee::copies(
                snapshot.model,
                partition.replicas.len(),
                for_outage.min_isr,
            ),
            is_unsatisfiable: is_isr && !snapshot.caps_min_isr && for_outage.min_isr > target.len(),
            is_uncertain: depends_on_defaults && partition.replicas.iter().any(is_unread),
        }
    })
}

/// A setting of a topic on one broker. If the broker's default is not known, it is that of the
/// broker that described the topic.
fn value_on<'a>(
    snapshot: &'a Snapshot,
    topic: &'a Topic,
    broker: i32,
    name: &str,
) -> Option<&'a str> {
    let config = topic.config.as_ref()?;
    let own = config.own.get(name).map(String::as_str);
    let value = own.or_else(|| snapshot.brokers.get(&broker)?.setting(name));
    value.or_else(|| config.inherited.get(name).map(String::as_str)).map(str::trim)
}
