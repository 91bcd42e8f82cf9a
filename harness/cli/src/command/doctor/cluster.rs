//! `highwater doctor PLAN`: whether a plan could run on a cluster that highwater did not start, and
//! what killed runs have left there.

use super::{existing_ancestor, write_line};
use crate::cli::DoctorArgs;
use anyhow::{Context, Result};
use campaigns::comparison::layout::Layout;
use campaigns::plans::{self, LoadedPlan};
use console::{Exit, Interrupt, ProgressMode, Refused};
use inject::undo;
use plan::{Client, Override, Plan, Site, TargetKind, shipped};
use runner::{Request, rehearsal};
use std::io::Write;
use std::process::ExitCode;
use store::Store;
use targets::external::{Copies, Line, doctor, volume};

/// An upper estimate; measured are 25 to 39 bytes (docs/reference/performance.md).
const HISTORY_BYTES_PER_RECORD: u64 = 50;
/// The space for a run's logs, metrics and reports.
const OTHER_BYTES: u64 = 200 << 20;

pub fn doctor(args: &DoctorArgs, quiet: bool) -> Result<ExitCode> {
    let name = args.plan.as_deref().unwrap_or(shipped::DEFAULT_PLAN);
    let overrides = args.options.overrides()?;
    let plan = plans::load(name, &overrides)?.loaded.plan;
    let is_local = !plan.has_external_site();
    let needs_nothing = plan.mirror.is_none() && plan.clients().iter().all(Client::is_built_in);
    if is_local && (args.clean || needs_nothing) {
        let message = format!(
            "{name} starts its own cluster, for which `highwater doctor` without a plan is enough; \
             add --cluster FILE or --bootstrap HOST:PORT to check a running one"
        );
        return Err(Refused::usage(message).into());
    }
    let store = Store::at(&args.store.root);
    let lines = if args.clean {
        clean(&plan, &store)?
    } else {
        args.options.fetch_kafka(ProgressMode::Auto.unless(quiet))?;
        match is_local && plan.mirror.is_none() {
            true => check_clients(&plan, &store),
            false => check(name, &overrides, &plan, &store, quiet)?,
        }
    };
    let mut out = console::terminal::stdout_unless(args.json.is_json);
    if args.json.is_json {
        let line = |(what, result): &(String, Result<String, String>)| {
            let how = result.as_ref().unwrap_or_else(|why| why);
            serde_json::json!({ "what": what, "ok": result.is_ok(), "how": how })
        };
        let lines: Vec<_> = lines.iter().map(line).collect();
        let key = if args.clean { "cleaned" } else { "checks" };
        serde_json::to_writer_pretty(&mut out, &serde_json::json!({ key: lines }))?;
        writeln!(out)?;
    } else if lines.is_empty() {
        writeln!(out, "nothing was left behind")?;
    } else {
        for (what, result) in &lines {
            let word = if result.is_ok() { "ok " } else { "no " };
            write_line(&mut out, word, what, result.as_ref().unwrap_or_else(|why| why))?;
        }
    }
    let all_ok = lines.iter().all(|(_, result)| result.is_ok());
    Ok(if all_ok { Exit::Held } else { Exit::CouldNotRun }.into())
}

/// Removes what killed runs have left on this machine and on the plan's clusters.
fn clean(plan: &Plan, store: &Store) -> Result<Vec<Line>> {
    let undo_dir = store.undo_dir();
    let done = undo::clean(&undo_dir)
        .with_context(|| format!("cannot clean up the undo records in {}", undo_dir.display()))?;
    let has_healed = !done.is_empty();
    let mut lines = Vec::from_iter(done.into_iter().map(|line| ("this machine".to_string(), line)));
    let mut sites = Vec::from_iter(Site::ALL.into_iter().zip(plan.sites()));
    sites.retain(|(_, own)| own.target.kind == TargetKind::External);
    let copies = Copies::find(plan);
    for (site, own) in &sites {
        lines.extend(with_site(plan, *site, doctor::clean(own, has_healed)?));
    }
    for (site, _) in sites {
        let deleted = copies.as_ref().and_then(|copies| copies.delete(site));
        lines.extend(with_site(plan, site, deleted.unwrap_or_default()));
    }
    Ok(lines)
}

/// If the plan has two clusters, puts the name of this one before each line.
fn with_site(plan: &Plan, site: Site, mut lines: Vec<Line>) -> Vec<Line> {
    if plan.mirror.is_some() {
        lines.iter_mut().for_each(|(what, _)| *what = format!("{}: {what}", site.as_str()));
    }
    lines
}

/// Starts the driver of each client, without a cluster.
fn check_clients(plan: &Plan, store: &Store) -> Vec<Line> {
    let check = |client: Client| {
        let (what, mut plan) = (format!("client {client}"), plan.clone());
        plan.workload.client = client;
        (what, rehearsal::check_client(&plan, store).map_err(|error| format!("{error:#}")))
    };
    plan.clients().into_iter().map(check).collect()
}

/// Checks addresses, nodes and the store, and rehearses the plan if all of them are in order.
fn check(
    name: &str,
    overrides: &[Override],
    plan: &Plan,
    store: &Store,
    quiet: bool,
) -> Result<Vec<Line>> {
    let (mut lines, mut sizes) = (Vec::new(), Vec::new());
    for (site, own) in Site::ALL.into_iter().zip(plan.sites()) {
        if own.target.kind != TargetKind::External {
            // `None` stands for a local cluster. One that does not respond gets no entry.
            sizes.push(None);
            continue;
        }
        let checked = doctor::check(own);
        lines.extend(with_site(plan, site, checked.lines));
        if checked.size.is_some() {
            sizes.push(checked.size);
        }
    }
    if plan.mirror.is_some()
        && let Err(error) = runner::fetch(plan, ProgressMode::Auto.unless(quiet))
    {
        lines.push(("mirror".to_string(), Err(format!("{error:#}"))));
    }
    lines.push((store.root().display().to_string(), check_space(store, plan)));
    if sizes.len() != plan.sites().count() {
        // A cluster did not respond.
        return Ok(lines);
    }
    match plans::for_clusters(name, overrides, sizes) {
        Ok(found) if lines.iter().all(|(_, result)| result.is_ok()) => {
            lines.extend(rehearse(name, &found, store, quiet)?)
        }
        Ok(_) => {}
        Err(error) => lines.push((name.to_string(), Err(format!("{error:#}")))),
    }
    Ok(lines)
}

/// Rehearses the plan, or each run of its comparison.
fn rehearse(name: &str, found: &LoadedPlan, store: &Store, quiet: bool) -> Result<Vec<Line>> {
    let layout = Layout::for_plan(&found.loaded);
    let with_faults = layout.groups.iter().filter(|group| group.column.is_some());
    let mut runs = Vec::from_iter(with_faults.map(|group| (layout.title(group), &group.plans[..])));
    if layout.groups.is_empty() {
        runs.push((name.to_string(), std::slice::from_ref(&found.loaded.plan)));
    }
    targets::local::isolation::enter(&found.loaded.plan)?;
    let interrupt = Interrupt::install()?;
    let impossible = reports::compare::gaps(&layout.columns, &layout.settings).into_iter();
    let mut lines: Vec<Line> = impossible
        .map(|(what, why)| ("warning".to_string(), Ok(format!("{what} will not run: {why}"))))
        .collect();
    for (title, plans) in runs {
        let request = Request {
            plan: &plans[0],
            text: &found.text,
            seed: plans::drawn_seed(),
            store,
            progress: ProgressMode::Lines.unless(quiet),
            keep_data: false,
            again: String::new(),
            interrupt: &interrupt,
            namespaces: None,
            explore: None,
            allows_repeated_failures: false,
        };
        lines.extend(rehearsal::rehearse(&title, request, &plans[1..]));
        if interrupt.is_set() {
            break;
        }
    }
    Ok(lines)
}

/// Whether the disk of the store has space for a run of the plan.
fn check_space(store: &Store, plan: &Plan) -> Result<String, String> {
    let records = volume::records_max(plan);
    let needed = records.saturating_mul(HISTORY_BYTES_PER_RECORD).saturating_add(OTHER_BYTES);
    let disk =
        rustix::fs::statvfs(existing_ancestor(store.root())).map_err(|error| error.to_string())?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    let (free_mb, needed_mb) = (free >> 20, needed >> 20);
    let text = format!("{free_mb} MiB are free, and a run needs up to {needed_mb} MiB");
    match free >= needed {
        true => Ok(text),
        false => Err(format!("{text}; delete old runs, or choose another directory with --store")),
    }
}
