//! The names that the workers use, and the patterns of the topics and groups that they copy.
//!
//! MirrorMaker derives the names of copies, of internal topics and of its group from the alias of
//! the *other* cluster. So with an external cluster, the alias of A is a name of the run on B.

use super::keys::other;
use crate::external::group_of;
use plan::{Mirror, MirrorMode, Naming, Plan, Site};

/// Follows the run's stem in such an alias.
const OF_WORKERS: &str = "mm2-";

pub struct Names<'a> {
    pub mirror: &'a Mirror,
    /// Whether every name must be one of the run.
    pub is_confined: bool,
    pub aliases: [String; 2],
    /// Of each cluster: the beginning of the run's names, and the workload's topics.
    stems: [String; 2],
    topics: [Vec<String>; 2],
}

impl<'a> Names<'a> {
    /// `runs`: the number of each cluster's run, with the topics of its workload.
    pub fn new(plan: &Plan, mirror: &'a Mirror, runs: [(u64, Vec<String>); 2]) -> Names<'a> {
        let prefixes = [&plan.target.prefix, &mirror.b.target.prefix];
        let stems = [0, 1].map(|at| format!("{}-", group_of(prefixes[at], runs[at].0)));
        let is_confined = plan.has_external_site();
        let aliases = Site::ALL.map(|site| match is_confined {
            true => format!("{}{OF_WORKERS}{}", stems[other(site) as usize], site.as_str()),
            false => mirror.alias(site).to_string(),
        });
        Names { mirror, is_confined, aliases, stems, topics: runs.map(|(_, topics)| topics) }
    }

    pub fn alias(&self, site: Site) -> &str {
        &self.aliases[site as usize]
    }

    pub fn stem(&self, site: Site) -> &str {
        &self.stems[site as usize]
    }

    /// The sources of the flows.
    pub fn sources(&self) -> &'static [Site] {
        sources(self.mirror)
    }

    /// The workload's topics that are copied from this cluster.
    pub fn copied_topics(&self, source: Site) -> &[String] {
        match (source, self.mirror.mode) {
            (Site::B, MirrorMode::ActivePassive) => &[],
            _ => &self.topics[source as usize],
        }
    }

    /// In Java's syntax. With the default policy it includes copies, so that it is MirrorMaker that
    /// prevents loops.
    pub fn topics_pattern(&self, source: Site) -> String {
        let topics = self.origins(source).flat_map(|site| self.copied_topics(site));
        let copies = self.aliases.iter().map(|alias| format!("{alias}{}", self.mirror.separator));
        let passive = self.topics[1].iter().filter(|_| self.copied_topics(Site::B).is_empty());
        let (copies, passive, topics) = (any_of(copies), any_of(passive), any_of(topics));
        format!("(?!{passive}$){copies}*(?:{topics}|{})", self.own_pattern(source))
    }

    /// In Java's syntax: the run's names, except those of the workers themselves.
    pub fn own_pattern(&self, source: Site) -> String {
        format!("{}(?!{OF_WORKERS}).*", any_of(self.origins(source).map(|site| self.stem(site))))
    }

    /// The identity policy cannot prevent loops, so its flows must have no name in common.
    fn origins(&self, source: Site) -> impl Iterator<Item = Site> {
        Site::ALL
            .into_iter()
            .filter(move |site| *site == source || self.mirror.naming == Naming::Default)
    }
}

/// With the identity policy, the drill's topic cannot be copied back.
pub fn sources(mirror: &Mirror) -> &'static [Site] {
    let copies_drill = mirror.copies_back() && mirror.naming == Naming::Default;
    if mirror.mode == MirrorMode::ActiveActive || copies_drill { &Site::ALL } else { &[Site::A] }
}

fn any_of(names: impl Iterator<Item = impl AsRef<str>>) -> String {
    let quoted = names.map(|name| format!(r"\Q{}\E", name.as_ref()));
    format!("(?:{})", Vec::from_iter(quoted).join("|"))
}
