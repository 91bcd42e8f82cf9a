//! Checks that the user's filters let the run's topics and groups pass. The workers get narrower
//! ones in any case.

use super::given::Given;
use super::names::Names;
use plan::{Naming, Site};
use regex_automata::meta::Regex;
use regex_automata::util::syntax;

pub fn check(given: &mut Given, names: &Names<'_>) -> Result<(), String> {
    if names.mirror.naming == Naming::Identity && names.sources().len() > 1 {
        given.warnings.push(
            "the identity policy does not prevent loops; in this run highwater's own filters do, \
             so it does not show that your `topics` would"
                .to_string(),
        );
    }
    for source in names.sources() {
        let own = format!("{}probe", names.stem(*source));
        for topic in names.copied_topics(*source).iter().chain([&own]) {
            check_name(given, *source, "topic", topic)?;
        }
        check_name(given, *source, "group", &format!("{}current", names.stem(*source)))?;
    }
    Ok(())
}

fn check_name(given: &mut Given, source: Site, kind: &str, name: &str) -> Result<(), String> {
    for (suffix, must_match) in [("s", true), ("s.exclude", false), ("s.blacklist", false)] {
        let key = format!("{kind}{suffix}");
        let Some(patterns) = given.properties.of_flow(source, &key) else { continue };
        let Some(is_match) = matches(patterns, name) else {
            let warning =
                format!("cannot tell whether `{key} = {patterns}` excludes the run's {kind}s");
            if !given.warnings.contains(&warning) {
                given.warnings.push(warning);
            }
            continue;
        };
        if is_match != must_match {
            let lifted = if must_match { ".*" } else { "__.*" };
            return Err(format!(
                "the mirror's filter `{key} = {patterns}` excludes the run's {kind} `{name}`\n\
                 add \"{key}\" = \"{lifted}\" to [mirror.properties]; highwater's workers copy \
                 only the run's {kind}s in any case"
            ));
        }
    }
    Ok(())
}

/// `None`: a pattern has syntax that only Java knows, such as a lookahead.
fn matches(patterns: &str, name: &str) -> Option<bool> {
    let any = Vec::from_iter(patterns.split(',').map(str::trim)).join("|");
    let ascii = syntax::Config::new().unicode(false).utf8(false);
    Some(Regex::builder().syntax(ascii).build(&format!(r"\A(?:{any})\z")).ok()?.is_match(name))
}
