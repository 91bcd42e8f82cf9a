//! Checks a copy as a whole: its settings, ACLs and transactions, and that it is not copied back.

use crate::history::{Acl, Settings};
use crate::kind::Kind;
use crate::ledger::{Anomaly, Ledger, Ruling, Subject};
use crate::observed::{Flow, Observed, Topic};
use model::text::number;

const MIN_ISR: &str = "min.insync.replicas";
const UNCLEAN: &str = "unclean.leader.election.enable";

pub(crate) fn check(observed: &Observed, flow: &Flow, ledger: &mut Ledger) {
    let (source, copy) = observed.topics_of(flow);
    let mut check = Check { observed, source, copy, ledger };
    if observed.is_only_a_name(flow) {
        return check.acls();
    }
    check.loops();
    // The batches and ACLs of such a copy are not only the mirror's.
    let is_shared = copy.has_producers();
    if flow.claims.exactly_once && !is_shared {
        check.transactions();
    }
    if flow.claims.acls && !is_shared {
        check.acls();
    }
    let (Some(source_settings), Some(copy_settings)) = (&source.settings, &copy.settings) else {
        let why = format!("the settings of {source} or of its copy could not be read");
        return ledger.miss(Subject::Settings, why);
    };
    check.durability(source_settings, copy_settings);
    if flow.claims.settings {
        check.settings(source_settings, copy_settings);
    }
}

struct Check<'a> {
    observed: &'a Observed,
    source: &'a Topic,
    copy: &'a Topic,
    ledger: &'a mut Ledger,
}

impl Check<'_> {
    fn report(&mut self, kind: Kind, count: u64, text: String, ruling: Ruling) {
        self.ledger.add(self.copy, None, Anomaly { kind, count, at_ms: None, text }, ruling);
    }

    fn loops(&mut self) {
        let (site, copy) = (self.source.site, self.copy);
        let Some(listed) = self.observed.listed.get(&site) else {
            return self.ledger.miss(Subject::Loops, format!("{site} did not list its topics"));
        };
        self.ledger.examine(Subject::Loops, 1);
        let known = || self.observed.topics.values().filter(|topic| topic.site == site);
        let mut others = listed.iter().filter(|name| known().all(|topic| topic.name != **name));
        if let Some(name) = others.find(|name| name.ends_with(&copy.name)) {
            self.report(
                Kind::Loop,
                1,
                format!("it was copied back to {site} as {name}"),
                Ruling::Broken,
            );
        }
    }

    fn transactions(&mut self) {
        let partitions = self.copy.activity.values();
        let plain: u64 = partitions.clone().map(|partition| partition.plain_batches).sum();
        let all = plain
            + partitions.clone().map(|partition| partition.transactional_batches).sum::<u64>();
        if plain > 0 {
            let text = format!(
                "exactly-once is not in effect: {} of {} sampled batches are not transactional",
                number(plain),
                number(all)
            );
            self.report(Kind::NotTransactional, plain, text, Ruling::Broken);
        } else if all == 0 && partitions.into_iter().any(|partition| !partition.log.rows.is_empty())
        {
            let why = format!("no transaction was observed in {}", self.copy);
            self.ledger.miss(Subject::ExactlyOnce, why);
        }
    }

    fn settings(&mut self, source: &Settings, copy: &Settings) {
        let late = Ruling::after_waiting(self.observed);
        self.ledger.examine(Subject::Settings, 1);
        if copy.partitions < source.partitions {
            let text = differs("the number of partitions", copy.partitions, source.partitions);
            self.report(Kind::Setting, 1, text, late.clone());
        }
        for name in source.overridden.iter().filter(|name| !is_excluded(name)) {
            let Some(expected) = source.properties.get(name) else { continue };
            self.ledger.examine(Subject::Settings, 1);
            let actual = copy.properties.get(name).map_or("not set", String::as_str);
            if actual != expected {
                self.report(Kind::Setting, 1, differs(name, actual, expected), late.clone());
            }
        }
    }

    fn durability(&mut self, source: &Settings, copy: &Settings) {
        let mut weaker = Vec::new();
        if copy.replication_factor < source.replication_factor {
            let name = "the replication factor";
            weaker.push(differs(name, copy.replication_factor, source.replication_factor));
        }
        if let (Some(copy), Some(source)) = (min_isr(copy), min_isr(source))
            && copy < source
        {
            weaker.push(differs(MIN_ISR, copy, source));
        }
        if is_unclean(copy) == Some(true) && is_unclean(source) == Some(false) {
            weaker.push(differs(UNCLEAN, true, false));
        }
        if !weaker.is_empty() {
            let why = "MirrorMaker does not copy this by default, so set it on the target";
            let count = weaker.len() as u64;
            self.report(
                Kind::WeakerCopy,
                count,
                weaker.join("; "),
                Ruling::NotPromised(why.into()),
            );
        }
    }

    /// Only the mirror may write to a copy: `ALL` becomes `READ`, and `WRITE` is left out.
    fn acls(&mut self) {
        let (Some(source), Some(copy)) = (&self.source.acls, &self.copy.acls) else { return };
        self.ledger.examine(Subject::Acls, source.len());
        for acl in source {
            let expected = match (acl.allow, acl.operation.as_str()) {
                (true, "WRITE") => None,
                (true, "ALL") => Some(Acl { operation: "READ".into(), ..acl.clone() }),
                _ => Some(acl.clone()),
            };
            if expected.as_ref() != Some(acl) && copy.contains(acl) {
                let text = format!("the copy has {}, which lets it write", describe(acl));
                self.report(Kind::Acl, 1, text, Ruling::Broken);
            } else if let Some(missing) = expected.filter(|acl| !copy.contains(acl)) {
                let text = format!("the copy lacks {}", describe(&missing));
                self.report(Kind::Acl, 1, text, Ruling::after_waiting(self.observed));
            }
        }
    }
}

/// The effective value, which the replication factor limits.
fn min_isr(settings: &Settings) -> Option<u32> {
    let configured: u32 = settings.properties.get(MIN_ISR)?.parse().ok()?;
    Some(configured.min(settings.replication_factor))
}

fn is_unclean(settings: &Settings) -> Option<bool> {
    settings.properties.get(UNCLEAN)?.parse().ok()
}

/// Whether the default of MirrorMaker's `config.properties.exclude` has this topic setting.
pub fn is_excluded(name: &str) -> bool {
    [MIN_ISR, UNCLEAN].contains(&name)
        || name.starts_with("message.timestamp.")
        || name.ends_with(".replication.throttled.replicas")
}

fn differs<T: std::fmt::Display>(name: &str, copy: T, source: T) -> String {
    format!("{name} is {copy} on the copy and {source} on the source")
}

fn describe(Acl { principal, operation, allow, .. }: &Acl) -> String {
    format!("the ACL that {} {operation} to {principal}", if *allow { "allows" } else { "denies" })
}
