//! `highwater report`: renders the reports of a stored run or comparison again.

use crate::cli::{ReportArgs, ReportFormat};
use analysis::nearby;
use analysis::stored::facts_of;
use anyhow::Result;
use campaigns::audits;
use campaigns::comparison::{self, year};
use campaigns::nights::archive;
use console::Refused;
use reports::compare::Comparison;
use reports::facts::Facts;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use store::RunDir;

pub fn report(args: &ReportArgs) -> Result<ExitCode> {
    if let Some(page) = finished_page(&args.run) {
        if args.format.is_some() || args.year.is_some() {
            let why = "--format and --year need a run or a comparison; this directory has its \
                       reports as files";
            return Err(Refused::usage(why).into());
        }
        return show(&page, args);
    }
    if let Some(directory) = RunDir::with_file(&args.run, comparison::FILE) {
        return report_comparison(&directory, args);
    }
    let run = RunDir::open(&args.run)?;
    if args.year.is_some() {
        let why = "--year needs a comparison, not a run; name a directory of `highwater compare`";
        return Err(Refused::usage(why).into());
    }
    // An interrupted run has no facts.json: it is judged from its records.
    let mut facts: Facts = match run.read_json("facts.json") {
        Ok(facts) => facts,
        Err(_) => {
            let mut facts = facts_of(&run)?;
            facts.nearby = nearby::operations(&run.file("history.hwh"), &facts.verdict);
            facts
        }
    };
    let mut out = secrets::stdout();
    match args.format {
        None => {
            runner::write_reports(&run, &mut facts)?;
            return show(&run.file("report.html"), args);
        }
        Some(ReportFormat::Html) => write!(out, "{}", reports::html::render(&facts))?,
        Some(ReportFormat::Json) => {
            serde_json::to_writer_pretty(&mut out, &facts.verdict_json())?;
            writeln!(out)?;
        }
        Some(ReportFormat::Junit) => write!(out, "{}", reports::junit::render(&facts))?,
        Some(ReportFormat::Markdown) => write!(out, "{}", reports::markdown::render(&facts))?,
        Some(ReportFormat::Text) => {
            write!(console::terminal::stdout(), "{}", reports::text::run(&facts))?
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// The page of an audit, of an exploration or of the nights. These are not written again.
fn finished_page(directory: &Path) -> Option<PathBuf> {
    let is_exploration = directory.join("exploration.json").is_file();
    let names =
        [audits::PAGE, archive::INDEX].into_iter().chain(is_exploration.then_some("report.html"));
    names.map(|name| directory.join(name)).find(|page| page.is_file())
}

fn show(page: &Path, args: &ReportArgs) -> Result<ExitCode> {
    writeln!(secrets::stdout(), "{}", page.display())?;
    console::Browser::prepare(args.open.open).show(page);
    Ok(ExitCode::SUCCESS)
}

fn report_comparison(directory: &RunDir, args: &ReportArgs) -> Result<ExitCode> {
    let file = directory.file(comparison::FILE);
    let mut stored: Comparison = store::read_versioned(&file, reports::compare::SCHEMA)?;
    if let Some(file) = &args.year {
        stored.year = Some(year::estimate(&stored, year::assumptions::read(file)?));
    }
    let mut out = secrets::stdout();
    match args.format {
        None => {
            comparison::save(&stored, directory)?;
            return show(&directory.file("report.html"), args);
        }
        Some(ReportFormat::Html) => write!(out, "{}", reports::compare::render(&stored))?,
        Some(ReportFormat::Json) => writeln!(out, "{}", serde_json::to_string_pretty(&stored)?)?,
        Some(ReportFormat::Markdown) => write!(out, "{}", reports::compare::markdown(&stored))?,
        Some(ReportFormat::Text) => {
            write!(console::terminal::stdout(), "{}", reports::compare::text(&stored))?
        }
        Some(ReportFormat::Junit) => {
            let why =
                "a comparison has no JUnit report; use those of its runs, cells/*/*/junit.xml";
            return Err(Refused::usage(why).into());
        }
    }
    Ok(ExitCode::SUCCESS)
}
