//! The risk of mirrored topics whose durability is weaker than that of their sources.
//!
//! By default MirrorMaker creates copies with 2 replicas, and copies neither `min.insync.replicas`
//! nor `unclean.leader.election.enable`.

use crate::layout::{Layout, effective};
use crate::risk::{Remedy, Risk, Rule};
use crate::snapshot::{Snapshot, Source, Topic};
use model::settings::DurabilityModel;
use reports::audit::Named;
use std::collections::BTreeMap;

pub(crate) fn risks<'a>(snapshot: &'a Snapshot, source: &'a Source) -> Vec<Risk<'a>> {
    let (model, source_model) = (snapshot.model, source.snapshot.model);
    let mut groups: BTreeMap<(Layout, Layout), Risk> = BTreeMap::new();
    for (copy, original) in pairs(snapshot, source) {
        let Some(wanted) = weakest(&source.snapshot, original) else { continue };
        if weakest(snapshot, copy).is_none() {
            continue;
        }
        for effective in effective(snapshot, copy) {
            let from = Layout { in_one_rack: 1, ..effective.for_loss };
            let to = raised(from, model, wanted, wanted.copies(source_model));
            if from == to {
                continue;
            }
            let group = groups.entry((from, wanted)).or_insert_with(|| Risk {
                rule: Rule::WeakerCopy,
                cause: format!(
                    "{}; the source has {}",
                    from.describe(model),
                    wanted.describe(source_model)
                ),
                subjects: BTreeMap::new(),
                remedy: Remedy::Relayout { from, to },
                twin: Err("it compares two clusters, and predicts no particular failure"),
            });
            group.subjects.entry(copy.name.clone()).or_default().push(effective.partition);
        }
    }
    groups.into_values().collect()
}

/// What could not be compared.
pub(crate) fn gap(snapshot: &Snapshot, source: &Source) -> Option<Named> {
    let named = |text: &str, names| Some(Named { text: text.into(), names });
    if snapshot.cluster == source.snapshot.cluster {
        return named("it is the audited cluster itself", vec!["the source".into()]);
    }
    let pairs = pairs(snapshot, source);
    let unread = pairs.iter().filter(|(copy, original)| {
        weakest(snapshot, copy).and(weakest(&source.snapshot, original)).is_none()
    });
    let of_hidden = snapshot.topics.iter().filter(|copy| {
        copy.name.strip_prefix(&source.prefix).is_some_and(|it| source.snapshot.hidden.contains(it))
    });
    let copies = unread.map(|(copy, _)| *copy).chain(of_hidden);
    let names: Vec<String> = copies.map(|copy| copy.name.clone()).collect();
    match (names.is_empty(), pairs.is_empty()) {
        (false, _) => named("the durability of the copy or of its source is not known", names),
        (true, true) => named(
            "no such topic is a copy of one of the source; check --mirror-prefix, or the \
             aliases of the plan's mirror",
            vec![format!("{}*", source.prefix)],
        ),
        (true, false) => None,
    }
}

/// Each copy with its source.
fn pairs<'a>(snapshot: &'a Snapshot, source: &'a Source) -> Vec<(&'a Topic, &'a Topic)> {
    let mirrored = source.snapshot.topics.iter().filter(|topic| !topic.is_internal);
    let by_name: BTreeMap<&str, &Topic> = mirrored.map(|topic| (&*topic.name, topic)).collect();
    let original = |copy: &Topic| by_name.get(copy.name.strip_prefix(&source.prefix)?).copied();
    snapshot.topics.iter().filter_map(|copy| Some((copy, original(copy)?))).collect()
}

/// The layout of the topic's weakest partition, if that is known and decides its durability.
fn weakest(snapshot: &Snapshot, topic: &Topic) -> Option<Layout> {
    topic.config.as_ref().filter(|_| snapshot.model != DurabilityModel::SharedStorage)?;
    let layouts = effective(snapshot, topic).map(|it| Layout { in_one_rack: 1, ..it.for_loss });
    layouts.min_by_key(|layout| (layout.copies(snapshot.model), layout.replicas))
}

/// The nearest layout that is as durable as `wanted`, which has that many copies of a record.
fn raised(from: Layout, model: DurabilityModel, wanted: Layout, copies: usize) -> Layout {
    let replicas = from.replicas.max(wanted.replicas);
    let to = Layout { replicas, unclean: from.unclean && wanted.unclean, ..from };
    match model {
        _ if to.copies(model) >= copies => to,
        DurabilityModel::Isr => Layout { min_isr: copies, ..to },
        _ => Layout { replicas: 2 * copies - 1, ..to },
    }
}
