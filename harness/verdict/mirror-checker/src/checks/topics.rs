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
    let mut checker = TopicChecker { observed, source, copy, ledger };
    if observed.has_only_acls(flow) {
        return checker.check_acls();
    }
    checker.check_loops();
    // If the drill's producers write to the copy, its batches and ACLs are not only the mirror's.
    let is_shared = copy.has_producers();
    if flow.claims.exactly_once && !is_shared {
        checker.check_transactions();
    }
    if flow.claims.acls && !is_shared {
        checker.check_acls();
    }
    let (Some(source_settings), Some(copy_settings)) = (&source.settings, &copy.settings) else {
        let why = format!("the settings of {source} or of its copy could not be read");
        return ledger.note_unobserved(Subject::Settings, why);
    };
    checker.check_durability(source_settings, copy_settings);
    if flow.claims.settings {
        checker.check_settings(source_settings, copy_settings);
    }
}

struct TopicChecker<'a> {
    observed: &'a Observed,
    source: &'a Topic,
    copy: &'a Topic,
    ledger: &'a mut Ledger,
}

impl TopicChecker<'_> {
    fn report(&mut self, kind: Kind, count: u64, text: String, ruling: Ruling) {
        self.ledger.add(self.copy, None, Anomaly { kind, count, at_ms: None, text }, ruling);
    }

    /// Looks for a copy of the copy: an undeclared topic on the source's cluster whose name ends
    /// with the name of the copy.
    fn check_loops(&mut self) {
        let (site, copy) = (self.source.site, self.copy);
        let Some(listed) = self.observed.listed.get(&site) else {
            return self
                .ledger
                .note_unobserved(Subject::Loops, format!("{site} did not list its topics"));
        };
        self.ledger.count_examined(Subject::Loops, 1);
        let is_declared = |name: &str| {
            self.observed.topics.values().any(|topic| topic.site == site && topic.name == name)
        };
        if let Some(name) =
            listed.iter().find(|name| !is_declared(name) && name.ends_with(&copy.name))
        {
            self.report(
                Kind::Loop,
                1,
                format!("it was copied back to {site} as {name}"),
                Ruling::Broken,
            );
        }
    }

    fn check_transactions(&mut self) {
        let partitions = self.copy.activity.values();
        let plain: u64 = partitions.clone().map(|partition| partition.plain_batches).sum();
        let transactional: u64 =
            partitions.clone().map(|partition| partition.transactional_batches).sum();
        let all = plain + transactional;
        let has_records = partitions.clone().any(|partition| !partition.log.rows.is_empty());
        if plain > 0 {
            let text = format!(
                "exactly-once is not in effect: {} of {} sampled batches are not transactional",
                number(plain),
                number(all)
            );
            self.report(Kind::NotTransactional, plain, text, Ruling::Broken);
        } else if all == 0 && has_records {
            let why = format!("no transaction was observed in {}", self.copy);
            self.ledger.note_unobserved(Subject::ExactlyOnce, why);
        }
    }

    fn check_settings(&mut self, source: &Settings, copy: &Settings) {
        let ruling = Ruling::after_waiting(self.observed);
        self.ledger.count_examined(Subject::Settings, 1);
        if copy.partitions < source.partitions {
            let text = differs("the number of partitions", copy.partitions, source.partitions);
            self.report(Kind::Setting, 1, text, ruling.clone());
        }
        for name in source.overridden.iter().filter(|name| !is_excluded(name)) {
            let Some(expected) = source.properties.get(name) else { continue };
            self.ledger.count_examined(Subject::Settings, 1);
            let actual = copy.properties.get(name).map_or("not set", String::as_str);
            if actual != expected {
                self.report(Kind::Setting, 1, differs(name, actual, expected), ruling.clone());
            }
        }
    }

    fn check_durability(&mut self, source: &Settings, copy: &Settings) {
        let mut weaker = Vec::new();
        if copy.replication_factor < source.replication_factor {
            let name = "the replication factor";
            weaker.push(differs(name, copy.replication_factor, source.replication_factor));
        }
        if let (Some(on_copy), Some(on_source)) = (min_isr(copy), min_isr(source))
            && on_copy < on_source
        {
            weaker.push(differs(MIN_ISR, on_copy, on_source));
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
    fn check_acls(&mut self) {
        let (Some(source), Some(copy)) = (&self.source.acls, &self.copy.acls) else { return };
        self.ledger.count_examined(Subject::Acls, source.len());
        for acl in source {
            let expected = match (acl.allow, acl.operation.as_str()) {
                (true, "WRITE") => None,
                (true, "ALL") => Some(Acl { operation: "READ".into(), ..acl.clone() }),
                _ => Some(acl.clone()),
            };
            let allows_writes = expected.as_ref() != Some(acl);
            if allows_writes && copy.contains(acl) {
                let text = format!("the copy has {}, which lets it write", describe(acl));
                self.report(Kind::Acl, 1, text, Ruling::Broken);
            } else if let Some(missing) = expected.filter(|wanted| !copy.contains(wanted)) {
                let text = format!("the copy lacks {}", describe(&missing));
                self.report(Kind::Acl, 1, text, Ruling::after_waiting(self.observed));
            }
        }
    }
}

/// The effective `min.insync.replicas`, which the replication factor limits.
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
