//! Audits the running clusters of a night, and compares their settings with the last known ones.

use crate::audits::{self, DIRECTORY, PAGE, Stored};
use anyhow::{Context, Result};
use audit::changes::KnownSettings;
use audit::{Question, Snapshot, Source};
use plan::{MirrorMode, Plan, Site, TargetKind};
use reports::audit::Status;
use reports::nights::NightAudit;
use std::collections::BTreeSet;
use std::path::Path;
use store::Store;

/// The most changes in the summary of a night.
const CHANGES_MAX: usize = 30;
const CHANGES: &str = "changes.txt";

/// Audits each external cluster of the plans once, and stores the audits in the `directory` of all
/// nights. An audit that fails does not end the night.
pub fn audit_clusters(
    plans: &[&Plan],
    mut question: Question,
    directory: &Path,
) -> Vec<NightAudit> {
    let (mut audits, mut seen) = (Vec::new(), BTreeSet::new());
    for plan in plans.iter().flat_map(|plan| plan.sites()) {
        if plan.target.kind != TargetKind::External || !seen.insert(plan.target.bootstrap.clone()) {
            continue;
        }
        let audit = read_mirror_source(plans, plan).and_then(|source| {
            question.source = source;
            audit_cluster(plan, &question, directory)
        });
        audits.push(audit.unwrap_or_else(|error| NightAudit {
            cluster: plan.target.bootstrap.join(","),
            status: Status::Unknown,
            headline: format!("it could not run: {error:#}"),
            report: None,
            changes: Vec::new(),
        }));
    }
    audits
}

/// Reads the cluster that the user's own mirror copies to the audited one, according to the plans.
fn read_mirror_source(plans: &[&Plan], audited: &Plan) -> Result<Option<Source>> {
    for &a in plans {
        let Some(mirror) = a.mirror.as_ref().filter(|mirror| mirror.maker.is_none()) else {
            continue;
        };
        let is_audited = |site: &Plan| site.target.bootstrap == audited.target.bootstrap;
        let (site, source) = match mirror.mode {
            _ if is_audited(&mirror.b) => (Site::A, a),
            MirrorMode::ActiveActive if is_audited(a) => (Site::B, &*mirror.b),
            _ => continue,
        };
        let snapshot = audits::snapshot(&source.target).context("the source of its copies")?;
        return Ok(Some(Source { snapshot, prefix: mirror.copy_of("", site) }));
    }
    Ok(None)
}

fn audit_cluster(plan: &Plan, question: &Question, directory: &Path) -> Result<NightAudit> {
    let snapshot = audits::snapshot(&plan.target)?;
    let stored = Stored::create(&snapshot, &plan.target, question, &Store::at(directory))?;
    let name = stored.directory.path().file_name().unwrap_or_default().to_string_lossy();
    let mut changes = update_known_settings(&snapshot, &directory.join(DIRECTORY))?;
    if changes.len() > CHANGES_MAX {
        stored.directory.write(CHANGES, changes.join("\n").as_bytes())?;
        let more = changes.split_off(CHANGES_MAX).len();
        changes.push(format!("{more} more, in {DIRECTORY}/{name}/{CHANGES}"));
    }
    Ok(NightAudit {
        cluster: snapshot.cluster,
        status: stored.answer.audit.status,
        headline: stored.answer.audit.headline(),
        report: Some(format!("{DIRECTORY}/{name}/{PAGE}")),
        changes,
    })
}

/// Replaces the cluster's last known settings by those of the snapshot, and returns the changes.
fn update_known_settings(snapshot: &Snapshot, directory: &Path) -> Result<Vec<String>> {
    let cluster = snapshot.cluster.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let path = directory.join(format!("settings-{cluster}.json"));
    let unreadable = || format!("cannot read {}; remove it to begin again", path.display());
    let mut known = match std::fs::read(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            KnownSettings::from_snapshot(snapshot)
        }
        read => serde_json::from_slice(&read.with_context(unreadable)?).with_context(unreadable)?,
    };
    let changes = known.update(snapshot);
    store::replace_file(&path, &serde_json::to_vec(&known)?)?;
    Ok(changes)
}
