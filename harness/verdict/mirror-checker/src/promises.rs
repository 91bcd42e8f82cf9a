//! The promises of a mirror, and the verdict on each.
//!
//! A promise gets the first of these verdicts that applies:
//! 1. broken or unknown, if one of its findings is;
//! 2. not promised, if the mirror does not claim it;
//! 3. unknown, if a part of its subject was not observed;
//! 4. not promised, if an anomaly was excused;
//! 5. held.

use crate::kind::Kind;
use crate::ledger::{Ledger, Subject, counted, rank};
use crate::observed::{Observed, Topic};
use crate::report::{Finding, Report};
use model::verdict::{Promise, VerdictKind};

/// The definition of one promise.
struct Terms {
    subject: Subject,
    name: &'static str,
    promised: &'static str,
    /// The kinds of anomalies that break it.
    kinds: &'static [Kind],
    /// Why it held: the text before the number of what was examined, and the noun after it.
    held: (&'static str, &'static str),
}

const PROMISES: &[Terms] = &[
    Terms {
        subject: Subject::Completeness,
        name: "mirror-completeness",
        promised: "sources and copies keep their records, and none is missing before a copied one",
        kinds: &[Kind::Gap, Kind::LostCopy, Kind::LostSource],
        held: ("no gap in", "copied record"),
    },
    Terms {
        subject: Subject::Integrity,
        name: "mirror-integrity",
        promised: "a copy has only records of its source, with their order, partition and content",
        kinds: &[Kind::Reordered, Kind::Changed, Kind::Misplaced, Kind::Orphan],
        held: ("no difference in", "copied record"),
    },
    Terms {
        subject: Subject::Loops,
        name: "mirror-loops",
        promised: "no record is copied back to the cluster that it came from",
        kinds: &[Kind::Loop],
        held: ("no loop in", "mirrored topic"),
    },
    Terms {
        subject: Subject::ExactlyOnce,
        name: "mirror-exactly-once",
        promised: "each record is copied once, in a transaction",
        kinds: &[Kind::Duplicate, Kind::NotTransactional],
        held: ("the target has transactions, and no duplicate in", "copied record"),
    },
    Terms {
        subject: Subject::Isolation,
        name: "mirror-isolation",
        promised: "records of aborted transactions are not copied",
        kinds: &[Kind::Aborted],
        held: ("the mirror left out", "aborted record"),
    },
    Terms {
        subject: Subject::CatchUp,
        name: "mirror-catch-up",
        promised: "after all faults are healed, the mirror copies the remaining records",
        kinds: &[Kind::Behind],
        held: ("every copy reached the end of its source, with", "record"),
    },
    Terms {
        subject: Subject::Translation,
        name: "mirror-translation",
        promised: "a group that resumes at a translated offset skips no record",
        kinds: &[Kind::UnsafeTranslation],
        held: ("no record would be skipped at", "translated offset"),
    },
    Terms {
        subject: Subject::Progress,
        name: "mirror-progress",
        promised: "translated offsets follow the commits of current, lagging and idle groups",
        kinds: &[Kind::MissingTranslation, Kind::StaleTranslation],
        held: ("the translations reached", "last commit"),
    },
    Terms {
        subject: Subject::Settings,
        name: "mirror-settings",
        promised: "a copy gets the partitions and the mirrored settings of its source",
        kinds: &[Kind::Setting],
        held: ("no difference in", "setting"),
    },
    Terms {
        subject: Subject::Acls,
        name: "mirror-acls",
        promised: "a copy gets the ACLs of its source, without the permission to write",
        kinds: &[Kind::Acl],
        held: ("the copies agree with", "ACL"),
    },
    Terms {
        subject: Subject::Failover,
        name: "failover",
        promised: "clients resume on the other cluster, and their group skips no record there",
        kinds: &[Kind::Skipped],
        held: ("the clients resumed, and skipped nothing, in", "move"),
    },
];

/// Adds the promises, and what was not checked, to a report that has its measurements.
pub(crate) fn judge(observed: &Observed, ledger: &Ledger, report: &mut Report) {
    let has_drill =
        !observed.moves.is_empty() || observed.topics.values().any(Topic::has_producers);
    for terms in PROMISES.iter().filter(|terms| has_drill || terms.subject != Subject::Failover) {
        let findings = ledger.findings.iter().filter(|finding| terms.kinds.contains(&finding.kind));
        let worst = findings.clone().min_by_key(|finding| rank(finding));
        let without_findings = verdict_without_findings(terms, observed, ledger, report);
        let (verdict, because) = match (worst, without_findings) {
            (Some(worst), Ok((VerdictKind::Unknown, why)))
                if worst.verdict == VerdictKind::NotPromised =>
            {
                (VerdictKind::Unknown, why)
            }
            (Some(worst), _) => (worst.verdict, sentence(worst, findings.clone().count() - 1)),
            (None, Ok(verdict)) => verdict,
            (None, Err(not_checked)) => {
                report.not_checked.push(not_checked.into());
                continue;
            }
        };
        let counts =
            findings.filter(|finding| finding.verdict == verdict).map(|finding| finding.count);
        report.promises.push(Promise {
            name: terms.name.into(),
            verdict,
            promised: terms.promised.into(),
            because,
            count: counts.fold(0, u64::saturating_add),
            checks: terms.kinds.iter().map(|kind| kind.as_str().into()).collect(),
        });
    }
}

/// The verdict that the promise has if there are no findings, with its reason. `Err` is an entry
/// for `Report::not_checked`: the run had nothing with which to check the promise.
fn verdict_without_findings(
    &Terms { subject, held: (text, noun), .. }: &Terms,
    observed: &Observed,
    ledger: &Ledger,
    report: &Report,
) -> Result<(VerdictKind, String), &'static str> {
    let unknown = |why: &str| Ok((VerdictKind::Unknown, why.into()));
    if observed.is_damaged {
        return unknown("the mirror history lacks events that later ones refer to");
    }
    if observed.settled.is_none() || observed.flows.is_empty() {
        return unknown("the run ended before the final reads of the mirror");
    }
    let examined = ledger.examined.get(&subject).copied().unwrap_or(0);
    // Translations that the mirror publishes have to be safe, whatever it claims.
    if let Some(why) = why_unclaimed(subject, observed, report)
        && !(subject == Subject::Translation && examined > 0)
    {
        return Ok((VerdictKind::NotPromised, why));
    }
    let unread = match subject {
        Subject::Translation => observed.why_checkpoints_unread.as_ref(),
        Subject::Settings | Subject::Acls => observed.why_settings_unread.as_ref(),
        _ => None,
    };
    if let Some(why) = ledger.unobserved.get(&subject).or(unread) {
        return unknown(why);
    }
    match (examined, subject) {
        (1.., Subject::CatchUp) if let Some(why) = &observed.why_restarted => {
            Ok((VerdictKind::NotPromised, format!("the mirror did not recover by itself: {why}")))
        }
        (1.., _) => Ok((VerdictKind::Held, format!("{text} {}", counted(examined, noun)))),
        (0, Subject::Isolation) => {
            Err("whether the mirror leaves out aborted records: none was read from a source")
        }
        (0, Subject::Acls) => {
            Err("the mirroring of ACLs: the sources have none, or a cluster does not describe them")
        }
        (0, _) => unknown(&format!("no {noun} was observed")),
    }
}

fn why_unclaimed(subject: Subject, observed: &Observed, report: &Report) -> Option<String> {
    let mut claims = observed.flows.iter().map(|flow| flow.claims);
    let (is_claimed, action) = match subject {
        Subject::ExactlyOnce if !claims.any(|claim| claim.exactly_once) => {
            let count = counted(report.flows.iter().map(|flow| flow.duplicates).sum(), "duplicate");
            return Some(format!("the mirror copies at least once, and wrote {count}"));
        }
        Subject::Isolation => (claims.any(|claim| claim.read_committed), "use read_committed"),
        Subject::Translation | Subject::Progress => {
            (claims.any(|claim| claim.checkpoints || claim.group_offsets), "translate offsets")
        }
        Subject::Settings => (claims.any(|claim| claim.settings), "copy settings"),
        Subject::Acls => (claims.any(|claim| claim.acls), "copy ACLs"),
        _ => return None,
    };
    (!is_claimed).then(|| format!("the mirror is not known to {action}"))
}

/// Describes a finding with its place, and says how many others there are.
fn sentence(Finding { topic, site, partition, because, .. }: &Finding, others: usize) -> String {
    let partition = partition.map_or(String::new(), |number| format!("partition {number} of "));
    let more = match others {
        0 => String::new(),
        _ => format!("; {}", counted(others as u64, "more finding")),
    };
    format!("{partition}{topic} on {site}: {because}{more}")
}
