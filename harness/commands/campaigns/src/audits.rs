//! One audit of a running cluster, from the user's files to its directory in the store, with the
//! `proof` of its findings by runs on twins: local clusters with the audited settings.

mod proof;

pub use proof::Prover;

use anyhow::Result;
use audit::{Accepted, Answer, Application, Commands, Question, Snapshot};
use console::Refused;
use plan::{Override, Target, TargetKind};
use running_time::wall_ms;
use store::{RunDir, Store};
use targets::application::{ConsumerConfig, ProducerConfig};

/// The directory of all audits in a store.
pub const DIRECTORY: &str = "audits";
/// The name of the HTML report in the directory of an audit.
pub const PAGE: &str = "audit.html";

/// The paths of the user's files.
#[derive(Clone, Copy)]
pub struct Files<'a> {
    pub producer_config: Option<&'a str>,
    pub consumer_config: Option<&'a str>,
    pub accepted: Option<&'a str>,
}

impl Files<'_> {
    /// A question with the contents of these files, and with defaults otherwise.
    ///
    /// # Errors
    /// A file cannot be read, or is invalid.
    pub fn read(self) -> Result<Question> {
        let application = Application {
            producer: read("--producer-config", self.producer_config, ProducerConfig::read)?,
            consumer: read("--consumer-config", self.consumer_config, ConsumerConfig::read)?,
        };
        Ok(Question { application, accepted: self.accepted()?, ..Question::default() })
    }

    pub(crate) fn accepted(self) -> Result<Accepted> {
        let accepted = read("--accepted", self.accepted, |path| {
            let text = std::fs::read_to_string(path).map_err(|error| error.to_string());
            let accepted = text.and_then(|text| Accepted::parse(&text, wall_ms()));
            accepted.map_err(|why| format!("{path}: {why}"))
        })?;
        Ok(accepted.map(|(_, accepted)| accepted).unwrap_or_default())
    }
}

/// Reads the file of an option, if it is given. Returns its path and its content.
fn read<T>(
    option: &str,
    path: Option<&str>,
    reader: impl Fn(&str) -> Result<T, String>,
) -> Result<Option<(String, T)>> {
    let Some(path) = path else { return Ok(None) };
    let content = reader(path).map_err(|why| Refused::usage(format!("{option} {why}")))?;
    Ok(Some((path.to_string(), content)))
}

/// The running cluster that the overrides describe.
///
/// # Errors
/// The overrides are invalid, or do not describe an external cluster.
pub fn cluster(overrides: &[Override]) -> Result<Target> {
    let invalid =
        |error| Refused::usage(secrets::mask_foreign(&format!("invalid cluster\n{error}")));
    let target = plan::load_target(overrides).map_err(invalid)?;
    if target.kind != TargetKind::External {
        let why =
            "an audit reads a running cluster; set kind = \"external\" in the file's [target]";
        return Err(Refused::usage(why).into());
    }
    Ok(target)
}

/// Reads a running cluster.
///
/// # Errors
/// The connection to the cluster cannot be set up, or its metadata cannot be read.
pub fn snapshot(target: &Target) -> Result<Snapshot> {
    let (bootstrap, _) = targets::external::connect(target)?;
    audit::read(&bootstrap, target, wall_ms()).map_err(|error| {
        Refused::could_not_run(format!("cannot read the cluster's metadata: {error}")).into()
    })
}

/// An audit with its directory.
pub struct Stored {
    pub answer: Answer,
    pub directory: RunDir,
}

impl Stored {
    /// Audits the snapshot of the target, and writes all files.
    ///
    /// # Errors
    /// `--without` or `--release` contradicts the snapshot, or a file cannot be written.
    pub fn create(
        snapshot: &Snapshot,
        target: &Target,
        question: &Question,
        store: &Store,
    ) -> Result<Stored> {
        let without = audit::maintenance(snapshot, &question.without)
            .map_err(|why| Refused::usage(format!("--without: {why}")))?;
        if let Some(release) = question.release {
            audit::check_release(snapshot, release).map_err(|why| {
                Refused::usage(format!("--release {release}: {why}; correct it, or leave it out"))
            })?;
        }
        let directory = store.create_run(DIRECTORY, 0, wall_ms())?;
        // Kafka's tools cannot read [target.client], so their commands name a file in its place.
        let placeholder = (!target.client.is_empty()).then(|| "client.properties".to_string());
        let commands = Commands {
            bootstrap: target.bootstrap.join(","),
            command_config: target.command_config.clone().or(placeholder),
            directory: directory.path().to_path_buf(),
        };
        let mut answer = audit::answer(snapshot, question, &commands);
        answer.audit.without = without;
        for (name, content) in &answer.files {
            directory.write(name, content.as_bytes())?;
        }
        let stored = Stored { answer, directory };
        stored.save().map(|()| stored)
    }

    fn save(&self) -> Result<()> {
        let audit = &self.answer.audit;
        self.directory.write_json("audit.json", audit)?;
        self.directory.write(PAGE, reports::audit::render(audit).as_bytes())?;
        self.directory.write("junit.xml", reports::audit::junit(audit).as_bytes())
    }
}
