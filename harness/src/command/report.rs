//! `highwater report`: renders the reports of a stored run again.

use super::check::facts_of;
use crate::cli::{ReportArgs, ReportFormat};
use crate::nearby;
use crate::store::RunDir;
use anyhow::Result;
use model::verdict::SCHEMA;
use reports::facts::Facts;
use std::io::Write;
use std::process::ExitCode;

pub fn report(args: &ReportArgs) -> Result<ExitCode> {
    let run = RunDir::open(&args.run)?;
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
            crate::render::write_all(&run, &mut facts)?;
            writeln!(out, "{}", run.file("report.html").display())?;
        }
        Some(ReportFormat::Html) => write!(out, "{}", reports::html::render(&facts))?,
        Some(ReportFormat::Json) => {
            serde_json::to_writer_pretty(&mut out, &facts.verdict)?;
            writeln!(out)?;
        }
        Some(ReportFormat::Junit) => write!(out, "{}", reports::junit::render(&facts))?,
        Some(ReportFormat::Markdown) => write!(out, "{}", reports::markdown::render(&facts))?,
        Some(ReportFormat::Text) => {
            write!(crate::terminal::stdout(), "{}", reports::text::run(&facts))?
        }
    }
    Ok(ExitCode::SUCCESS)
}
