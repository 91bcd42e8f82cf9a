//! `highwater audit`.

use crate::cli::{AuditArgs, FailAuditOn, TargetArgs};
use crate::overrides;
use anyhow::{Context, Result};
use audit::twin::Software;
use audit::{Question, Source};
use campaigns::audits::{self, Files, PAGE, Prover, Stored};
use console::{Exit, Interrupt, terminal};
use reports::audit::Status;
use std::io::Write;
use std::process::ExitCode;
use store::Store;

pub fn audit(args: &AuditArgs, quiet: bool) -> Result<ExitCode> {
    let files = Files {
        producer_config: args.producer_config.as_deref(),
        consumer_config: args.consumer_config.as_deref(),
        accepted: args.accepted.as_deref(),
    };
    let question = Question {
        without: args.without.clone(),
        release: args.release,
        fails_on_known_bugs: args.fail_on == Some(FailAuditOn::KnownBug),
        ..files.read()?
    };
    let cluster = TargetArgs {
        bootstrap: args.bootstrap.clone(),
        cluster: args.cluster.clone(),
        command_config: args.command_config.clone(),
        ..TargetArgs::default()
    };
    let target = audits::cluster(&overrides::of(&cluster, &Default::default(), &[])?)?;
    let question = Question { source: source(args).context("--mirror-of")?, ..question };
    let store = Store::at(&args.store.out);
    let mut stored = Stored::create(&audits::snapshot(&target)?, &target, &question, &store)?;
    let ended = if args.prove { prove(args, &store, &mut stored, quiet)? } else { Exit::Held };
    let (audit, page) = (&stored.answer.audit, stored.directory.file(PAGE));
    let printed = match args.json {
        true => serde_json::to_string_pretty(audit)?,
        false => format!("{}report    {}", reports::audit::text(audit), page.display()),
    };
    // A closed pipe must not change the exit code.
    let _ = writeln!(terminal::stdout_unless(args.json), "{printed}");
    let status = audit.without.as_ref().map_or(audit.status, |answer| answer.status);
    Ok(exit_of(status).worst(ended).into())
}

fn source(args: &AuditArgs) -> Result<Option<Source>> {
    let Some((place, prefix)) = args.mirror_of.clone().zip(args.mirror_prefix.clone()) else {
        return Ok(None);
    };
    let cluster = match place.contains(':') && !std::path::Path::new(&place).exists() {
        true => TargetArgs { bootstrap: Some(place), ..TargetArgs::default() },
        false => TargetArgs { cluster: Some(place), ..TargetArgs::default() },
    };
    let target = audits::cluster(&overrides::of(&cluster, &Default::default(), &[])?)?;
    Ok(Some(Source { snapshot: audits::snapshot(&target)?, prefix }))
}

/// The exit code says only whether a signal has ended the proofs.
fn prove(args: &AuditArgs, store: &Store, stored: &mut Stored, quiet: bool) -> Result<Exit> {
    let (kafka, kafka_home) = (args.kafka.clone(), args.kafka_home.clone());
    let twins = TargetArgs { kafka, kafka_home, ..TargetArgs::default() };
    overrides::fetch_kafka(&twins, args.progress.unless(quiet))?;
    let overrides = overrides::of(&twins, &Default::default(), &[])?;
    let interrupt = Interrupt::install()?;
    let prover = Prover {
        software: if overrides.is_empty() { Software::Bundled } else { Software::Kafka },
        overrides,
        override_words: overrides::words(&twins, &Default::default(), &[]),
        store,
        progress: args.progress,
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
