//! `highwater audit`: finds the risks of a running cluster, and with `--prove` shows them on twins.

use crate::cli::{AuditArgs, FailAuditOn};
use crate::plan_options::{ClusterArgs, PlanOptions, SoftwareArgs};
use anyhow::{Context, Result};
use audit::twin::Software;
use audit::{Question, Source};
use campaigns::audits::{self, Files, PAGE, Prover, Stored};
use console::{Exit, Interrupt};
use reports::audit::Status;
use std::process::ExitCode;
use store::Store;

pub fn audit(args: &AuditArgs, quiet: bool) -> Result<ExitCode> {
    let files = Files {
        producer_config: args.properties.producer_config.as_deref(),
        consumer_config: args.properties.consumer_config.as_deref(),
        accepted: args.accepted.as_deref(),
    };
    let mut question = Question {
        without: args.without.clone(),
        release: args.release,
        fails_on_known_bugs: args.fail_on == Some(FailAuditOn::KnownBug),
        ..files.read()?
    };
    let browser = args.output.browser();
    let mut target = running_cluster(args.cluster.clone())?;
    if let Some(prefix) = args.mirror_prefix.clone() {
        let copy = running_cluster(args.cluster_b.as_cluster()).context("cluster B")?;
        let snapshot = audits::snapshot(&target).context("cluster A")?;
        question.source = Some(Source { snapshot, prefix });
        target = copy;
    }
    let store = args.output.store();
    let mut stored = Stored::create(&audits::snapshot(&target)?, &target, &question, &store)?;
    let ended = if args.prove { prove(args, &store, &mut stored, quiet)? } else { Exit::Held };
    let (audit, page) = (&stored.answer.audit, stored.directory.file(PAGE));
    let text = format!("{}report    {}\n", reports::audit::text(audit), page.display());
    args.output.print(audit, &text)?;
    browser.show(&page);
    let status = audit.without.as_ref().map_or(audit.status, |answer| answer.status);
    Ok(exit_of(status).worst(ended).into())
}

fn running_cluster(cluster: ClusterArgs) -> Result<plan::Target> {
    audits::cluster(&PlanOptions { cluster, ..PlanOptions::default() }.overrides()?)
}

/// Runs the twins of the findings. The exit code says only whether a signal has ended that.
fn prove(args: &AuditArgs, store: &Store, stored: &mut Stored, quiet: bool) -> Result<Exit> {
    let software = SoftwareArgs { target: None, kafka: args.twins.clone() };
    let twins = PlanOptions { software, ..PlanOptions::default() };
    twins.fetch_kafka(args.output.progress.unless(quiet))?;
    let overrides = twins.overrides()?;
    let interrupt = Interrupt::install()?;
    let prover = Prover {
        software: if overrides.is_empty() { Software::Bundled } else { Software::Kafka },
        overrides,
        override_words: twins.words(),
        store,
        progress: args.output.progress,
        quiet,
        interrupt: &interrupt,
    };
    prover.prove(stored)?;
    Ok(if interrupt.is_signalled() { interrupt.exit() } else { Exit::Held })
}

pub(super) fn exit_of(status: Status) -> Exit {
    match status {
        Status::Passed => Exit::Held,
        Status::Unknown => Exit::Unknown,
        Status::AtRisk => Exit::Broken,
    }
}
