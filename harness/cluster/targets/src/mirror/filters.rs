//! Warns if the user's filters exclude the run's topics or groups, and removes them. The workers
//! copy only the run's names in any case.

use super::given::Given;
use super::names::Names;
use plan::{Naming, Site};
use regex_automata::meta::Regex;
use regex_automata::util::syntax;

/// Tries the filters on the workload's topics, and on a probe topic and a group of the run.
pub fn remove_excluding(given: &mut Given, names: &Names<'_>) {
    if names.mirror.naming == Naming::Identity && names.sources().len() > 1 {
        given.warnings.push(
            "the identity policy does not prevent loops; in this run highwater's own filters do, \
             so it does not show that your `topics` would"
                .to_string(),
        );
    }
    for source in names.sources() {
        let probe = format!("{}probe", names.stem(*source));
        for topic in names.copied_topics(*source).iter().chain([&probe]) {
            remove_if_excluding(given, *source, "topic", topic);
        }
        remove_if_excluding(given, *source, "group", &format!("{}current", names.stem(*source)));
    }
}

/// Removes each filter of the flow from `source` that excludes `name`, or cannot be evaluated.
/// `kind`: `topic` or `group`.
fn remove_if_excluding(given: &mut Given, source: Site, kind: &str, name: &str) {
    for (suffix, must_match) in [("s", true), ("s.exclude", false), ("s.blacklist", false)] {
        let key = format!("{kind}{suffix}");
        let Some(patterns) = given.properties.flow_value(source, &key) else { continue };
        if matches(patterns, name) != Some(must_match) {
            given.warnings.push(format!(
                "the mirror's filter `{key} = {patterns}` is not tested: the workers copy the \
                 run's own {kind}s instead"
            ));
            given.properties.0.retain(|(_, given_key), _| *given_key != key);
        }
    }
}

/// Whether one of the patterns, which commas separate, matches the whole name. `None`: a pattern
/// has syntax that only Java knows, such as a lookahead.
fn matches(patterns: &str, name: &str) -> Option<bool> {
    let any = Vec::from_iter(patterns.split(',').map(str::trim)).join("|");
    let ascii = syntax::Config::new().unicode(false).utf8(false);
    Some(Regex::builder().syntax(ascii).build(&format!(r"\A(?:{any})\z")).ok()?.is_match(name))
}
