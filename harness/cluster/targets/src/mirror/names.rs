//! The names that the workers use, and the patterns of the topics and groups that they copy.
//!
//! MirrorMaker derives the names of copies, of internal topics and of its group from the alias of
//! the *other* cluster. So with an external cluster, the alias of A is a name of the run on B.

use super::keys::other;
use crate::external::group_of;
use plan::{Mirror, MirrorMode, Naming, Plan, Site};

/// Such an alias consists of the run's stem, this text, and `A` or `B`.
const OF_WORKERS: &str = "mm2-";

pub struct Names<'a> {
    pub mirror: &'a Mirror,
    /// Whether every name must be one of the run.
    pub is_confined: bool,
    pub aliases: [String; 2],
    /// For each cluster, the beginning of all names of its run.
    stems: [String; 2],
    /// For each cluster, the workload's topics.
    topics: [Vec<String>; 2],
}

impl<'a> Names<'a> {
    /// `runs`: the number of each cluster's run, with the topics of its workload.
    pub fn new(plan: &Plan, mirror: &'a Mirror, runs: [(u64, Vec<String>); 2]) -> Names<'a> {
        let prefixes = [&plan.target.prefix, &mirror.b.target.prefix];
        let stems = Site::ALL.map(|site| {
            let (run, _) = &runs[site as usize];
            format!("{}-", group_of(prefixes[site as usize], *run))
        });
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

    /// The Java pattern of the topics that are copied from this cluster. With the default policy it
    /// includes copies, so that it is MirrorMaker that prevents loops.
    pub fn topics_pattern(&self, source: Site) -> String {
        let copied = any_of(self.origins(source).flat_map(|site| self.copied_topics(site)));
        let separator = &self.mirror.separator;
        let copy_prefix = any_of(self.aliases.iter().map(|alias| format!("{alias}{separator}")));
        let is_b_passive = self.copied_topics(Site::B).is_empty();
        let excluded = any_of(self.topics[Site::B as usize].iter().filter(|_| is_b_passive));
        format!("(?!{excluded}$){copy_prefix}*(?:{copied}|{})", self.own_pattern(source))
    }

    /// The Java pattern of the run's names, except those of the workers themselves.
    pub fn own_pattern(&self, source: Site) -> String {
        format!("{}(?!{OF_WORKERS}).*", any_of(self.origins(source).map(|site| self.stem(site))))
    }

    /// The clusters whose names the flow from `source` matches. With the identity policy that is
    /// only `source`: the policy cannot prevent loops, so its flows must have no name in common.
    fn origins(&self, source: Site) -> impl Iterator<Item = Site> {
        Site::ALL
            .into_iter()
            .filter(move |site| *site == source || self.mirror.naming == Naming::Default)
    }
}

/// The clusters from which the workers copy. With the identity policy, the drill's topic cannot be
/// copied back.
pub fn sources(mirror: &Mirror) -> &'static [Site] {
    let copies_drill = mirror.copies_back() && mirror.naming == Naming::Default;
    if mirror.mode == MirrorMode::ActiveActive || copies_drill { &Site::ALL } else { &[Site::A] }
}

fn any_of(names: impl Iterator<Item = impl AsRef<str>>) -> String {
    let quoted = names.map(|name| format!(r"\Q{}\E", name.as_ref()));
    format!("(?:{})", Vec::from_iter(quoted).join("|"))
}
