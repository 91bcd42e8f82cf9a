//! `highwater report`: renders the reports of a stored run or comparison again.

use crate::cli::{ReportArgs, ReportFormat};
use analysis::nearby;
use analysis::stored::facts_of;
use anyhow::Result;
use campaigns::comparison::{self, year};
use console::Refused;
use model::verdict::SCHEMA;
use reports::facts::Facts;
use std::io::Write;
use std::process::ExitCode;
use store::RunDir;

pub fn report(args: &ReportArgs) -> Result<ExitCode> {
    if let Some(directory) = RunDir::with_file(&args.run, comparison::FILE) {
        return of_comparison(&directory, args);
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
    // Older schemas are read and written as the current one.
    facts.verdict.schema = SCHEMA.into();
    let mut out = secrets::stdout();
    match args.format {
        None => {
            runner::write_reports(&run, &mut facts)?;
            writeln!(out, "{}", run.file("report.html").display())?;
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

fn of_comparison(directory: &RunDir, args: &ReportArgs) -> Result<ExitCode> {
    let mut stored = directory.read_json(comparison::FILE)?;
    if let Some(file) = &args.year {
        year::reassess(&mut stored, directory, year::assumptions::read(file)?);
    }
    let mut out = secrets::stdout();
    match args.format {
        None => {
            comparison::save(&stored, directory)?;
            writeln!(out, "{}", directory.file("report.html").display())?;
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
