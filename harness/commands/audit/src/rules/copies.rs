//! The risks of mirrored topics: a copy is missing, or is less durable than its source.
//!
//! By default MirrorMaker creates copies with 2 replicas, and copies neither `min.insync.replicas`
//! nor `unclean.leader.election.enable`.

use crate::layout::{Layout, effective};
use crate::risk::{Remedy, Risk, Rule, named};
use crate::snapshot::{Snapshot, Source, Topic};
use model::settings::DurabilityModel;
use reports::audit::Named;
use std::collections::{BTreeMap, BTreeSet};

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
    groups.into_values().chain(missing(snapshot, source)).collect()
}

/// The copies that could not be compared with their source, and why.
pub(crate) fn gap(snapshot: &Snapshot, source: &Source) -> Option<Named> {
    let gap_of = |text: &str, names| Some(Named { text: text.into(), names });
    if snapshot.cluster == source.snapshot.cluster {
        return gap_of("it is the audited cluster itself", vec!["the source".into()]);
    }
    let pairs = pairs(snapshot, source);
    let unread = pairs.iter().filter(|(copy, original)| {
        weakest(snapshot, copy).is_none() || weakest(&source.snapshot, original).is_none()
    });
    let with_hidden_source = snapshot.topics.iter().filter(|copy| {
        copy.name
            .strip_prefix(&source.prefix)
            .is_some_and(|original| source.snapshot.hidden.contains(original))
    });
    let copies = unread.map(|(copy, _)| *copy).chain(with_hidden_source);
    let names: Vec<String> = copies.map(|copy| copy.name.clone()).collect();
    if !names.is_empty() {
        return gap_of("the durability of the copy or of its source is not known", names);
    }
    if pairs.is_empty() {
        let text = "no such topic is a copy of one of the source; check --mirror-prefix, or the \
                    aliases of the plan's mirror";
        return gap_of(text, vec![format!("{}*", source.prefix)]);
    }
    None
}

/// The topics of applications that have no copy. The audit cannot know whether the mirror's filter
/// omits them on purpose, so the user accepts those that it does.
fn missing<'a>(snapshot: &'a Snapshot, source: &'a Source) -> Option<Risk<'a>> {
    let copied =
        BTreeSet::from_iter(pairs(snapshot, source).into_iter().map(|(_, topic)| &topic.name));
    // `gap` reports a mirror without any copy.
    if copied.is_empty() {
        return None;
    }
    let on_target = BTreeSet::from_iter(snapshot.topics.iter().map(|topic| topic.name.as_str()));
    let lacks_copy = |topic: &&Topic| {
        let name = &topic.name;
        // MirrorMaker's default `topics.exclude`, its own topics, and those of runs.
        let is_excluded = name.starts_with("__")
            || name.contains("highwater-")
            || [".internal", "-internal", ".replica", "heartbeats"]
                .iter()
                .any(|end| name.ends_with(end));
        // In the other direction, a mirror has copied this topic from the audited cluster.
        let is_from_target = name
            .split_once('.')
            .is_some_and(|(_, original)| !source.prefix.is_empty() && on_target.contains(original));
        let is_hidden = snapshot.hidden.contains(&format!("{}{name}", source.prefix));
        !(copied.contains(name) || is_excluded || is_from_target || is_hidden)
    };
    let missing = source.snapshot.topics.iter().filter(lacks_copy);
    let subjects = named(missing.map(|topic| &topic.name));
    (!subjects.is_empty()).then(|| Risk {
        rule: Rule::NoCopy,
        cause: format!(
            "this cluster has no topic {}NAME for these topics of the source",
            source.prefix
        ),
        subjects,
        remedy: Remedy::Manual("add them to the mirror's `topics`, or accept this risk".into()),
        twin: Err("it compares two clusters, and predicts no particular failure"),
    })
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
    if topic.config.is_none() || snapshot.model == DurabilityModel::SharedStorage {
        return None;
    }
    let layouts =
        effective(snapshot, topic).map(|layout| Layout { in_one_rack: 1, ..layout.for_loss });
    layouts.min_by_key(|layout| (layout.copies(snapshot.model), layout.replicas))
}

/// The layout nearest to `from` that is as durable as `wanted`, with which an acknowledged record
/// has `copies` copies on the source.
fn raised(from: Layout, model: DurabilityModel, wanted: Layout, copies: usize) -> Layout {
    let replicas = from.replicas.max(wanted.replicas);
    let to = Layout { replicas, unclean: from.unclean && wanted.unclean, ..from };
    if to.copies(model) >= copies {
        return to;
    }
    match model {
        DurabilityModel::Isr => Layout { min_isr: copies, ..to },
        // The fewest replicas of which `copies` are a majority.
        _ => Layout { replicas: 2 * copies - 1, ..to },
    }
}
