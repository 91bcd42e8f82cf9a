//! Looks at a running cluster, and writes its cluster file and a nightly job.
//!
//! `kubernetes` and `containers` list the candidates, a `probe` reads which node each one runs, and
//! `metadata` asks the brokers. `files` renders the resulting `survey` with the templates.
//!
//! Guarantees: nothing in the cluster is changed, no file is overwritten, and no secret is copied.
//! The files allow no fault on a node until the user removes their markers.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "it writes files")]

mod containers;
mod files;
mod kubernetes;
mod metadata;
mod probe;
mod request;
mod survey;
#[cfg(test)]
mod tests;

pub use request::{Platform, Request};

/// Writes the files. Returns what was found, and what to do next.
///
/// # Errors
/// No single cluster is found or reached, or a file exists already or cannot be written.
pub fn run(request: &Request) -> anyhow::Result<String> {
    let programs = &inject::machine::program::run;
    let survey = match &request.platform {
        Platform::Kubernetes { namespace } => kubernetes::survey(request, namespace, programs)?,
        Platform::Containers { program } => containers::survey(request, program, programs)?,
        Platform::Hosts => metadata::read(request, &request.bootstrap)?.into_hosts(),
    };
    files::write(request, &survey)
}
