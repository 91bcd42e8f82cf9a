//! `highwater list`.

use crate::cli::{ListArgs, ListSubject};
use anyhow::Result;
use console::note;
use metadata::defect::{Defect, Subsystem};
use plan::{FaultName, shipped};
use std::io::Write;
use std::process::ExitCode;
use store::{RunDir, Store};

/// A longer name does not widen the first column.
const NAME_COLUMNS_MAX: usize = 44;

/// Names and descriptions.
type Rows = Vec<(String, String)>;

pub fn list(args: &ListArgs) -> Result<ExitCode> {
    let mut out = console::terminal::stdout_unless(args.json.is_json);
    let Some(what) = args.what else {
        writeln!(out, "plans, recipes, faults, roles, checks, defects, targets, workloads, runs")?;
        return Ok(ExitCode::SUCCESS);
    };
    let rows = match what {
        ListSubject::Plans => plans(),
        ListSubject::Recipes => {
            shipped::recipes().into_iter().map(|(name, about)| (name.to_string(), about)).collect()
        }
        ListSubject::Faults => FaultName::ALL
            .iter()
            .map(|fault| (fault.to_string(), fault.about().to_owned()))
            .collect(),
        ListSubject::Roles => plan::ROLES
            .iter()
            .map(|(name, _, about)| (name.to_string(), about.to_string()))
            .collect(),
        ListSubject::Checks => checks(),
        ListSubject::Defects => return defects(args.json.is_json, &mut out),
        ListSubject::Targets => plan::TargetKind::ALL
            .iter()
            .map(|kind| (kind.as_str().to_string(), kind.about().to_string()))
            .collect(),
        ListSubject::Workloads => plan::WorkloadName::ALL
            .iter()
            .map(|workload| (workload.as_str().to_string(), workload.about().to_string()))
            .collect(),
        ListSubject::Runs => runs(&Store::at(&args.store.root)),
    };
    if args.json.is_json {
        let rows: Vec<_> = rows
            .iter()
            .map(|(name, about)| serde_json::json!({ "name": name, "about": about }))
            .collect();
        serde_json::to_writer_pretty(&mut out, &rows)?;
        writeln!(out)?;
        return Ok(ExitCode::SUCCESS);
    }
    if rows.is_empty() {
        // Only the list of runs can be empty.
        note!("no runs in {}", args.store.root.display());
    }
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0).min(NAME_COLUMNS_MAX);
    for (name, about) in rows {
        writeln!(out, "{name:width$}  {about}")?;
    }
    Ok(ExitCode::SUCCESS)
}

/// The seeded defects, grouped by subsystem.
fn defects(json: bool, out: &mut impl Write) -> Result<ExitCode> {
    if json {
        let row = |defect: &Defect| {
            serde_json::json!({
                "name": defect.name(),
                "about": defect.doc(),
                "subsystem": defect.subsystem().name(),
                "mirrors": defect.mirrors(),
                "plan": shipped::plan_for_defect(defect.name()).map(|plan| plan.name),
            })
        };
        let rows = Vec::from_iter(Defect::all().iter().map(row));
        serde_json::to_writer_pretty(&mut *out, &rows)?;
        writeln!(out)?;
        return Ok(ExitCode::SUCCESS);
    }
    let width = Defect::all().iter().map(|defect| defect.name().len()).max().unwrap_or(0);
    for subsystem in Subsystem::ALL {
        // Only a subsystem with defects gets a heading.
        let mut heading = Some(subsystem.name());
        for defect in Defect::all().iter().filter(|defect| defect.subsystem() == subsystem) {
            if let Some(heading) = heading.take() {
                writeln!(out, "{heading}")?;
            }
            let mirrors = defect.mirrors().map(|mirrors| format!(" ({mirrors})"));
            let (name, about) = (defect.name(), defect.doc());
            writeln!(out, "  {name:width$}  {about}{}", mirrors.unwrap_or_default())?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn plans() -> Rows {
    let about = |plan: &shipped::ShippedPlan| match plan::load(plan.name, plan.text, &[]) {
        Ok(loaded) => loaded.plan.about.replace('\n', " "),
        Err(error) => format!("does not load: {error}"),
    };
    shipped::PLANS.iter().map(|plan| (plan.name.to_string(), about(plan))).collect()
}

fn checks() -> Rows {
    use model::finding::Kind;
    // This kind of finding is not a check of the history: the promise `liveness` reports it.
    let is_looked_for = |kind: &Kind| *kind != Kind::NeverRecovered;
    let cluster = Kind::all().filter(is_looked_for).map(|kind| (kind.as_str(), kind.about()));
    let program = program_checker::report::Kind::ALL.map(|kind| (kind.as_str(), kind.about()));
    cluster.chain(program).map(|(name, about)| (name.into(), about.into())).collect()
}

fn runs(store: &Store) -> Rows {
    let about = |run: &RunDir| match run.read_json::<model::verdict::Verdict>("verdict.json") {
        Ok(verdict) => format!("{}: {}", verdict.verdict.as_str(), verdict.because),
        Err(_) => "no verdict: it was interrupted or is still running".to_string(),
    };
    store.runs().iter().map(|run| (run.path().display().to_string(), about(run))).collect()
}
