//! Renders the templates, and writes the files if none of them exists.

use crate::request::{Platform, Request};
use crate::survey::Survey;
use anyhow::{Context, Result};
use askama::Template;
use console::Refused;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// What the templates refer to.
struct Job<'a> {
    request: &'a Request,
    survey: &'a Survey,
    /// Empty unless the job runs on Kubernetes.
    namespace: &'a str,
    /// Relative paths begin here, also those in the client's properties.
    working_directory: PathBuf,
    directory: PathBuf,
    /// The path of this binary.
    program: PathBuf,
}

/// Renders the template with this name. The result is the name and the text of the file.
macro_rules! render {
    ($job:expr, $name:tt) => {{
        #[derive(Template)]
        #[template(path = $name, escape = "none")]
        struct File<'a> {
            job: &'a Job<'a>,
        }
        ($name, File { job: $job }.render()? + "\n")
    }};
}

/// Writes all files of the job, unless one of them exists. Returns the summary for the user.
pub fn write(request: &Request, survey: &Survey) -> Result<String> {
    let namespace = match &request.platform {
        Platform::Kubernetes { namespace } => namespace.as_str(),
        _ => "",
    };
    let (working_directory, program) = (std::env::current_dir()?, std::env::current_exe()?);
    let directory = working_directory.join(&request.directory);
    let job = Job { request, survey, namespace, working_directory, directory, program };
    let files = job.files()?;
    let mut paths = files.iter().map(|(name, _)| request.directory.join(name));
    if let Some(path) = paths.find(|path| path.symlink_metadata().is_ok()) {
        let why =
            format!("{} exists, so nothing was written; name another directory", path.display());
        return Err(Refused::usage(why).into());
    }
    for (name, text) in files {
        let path = request.directory.join(name);
        create(&path, &text).with_context(|| format!("cannot write {}", path.display()))?;
    }
    let (_, summary) = render!(&job, "summary.txt");
    Ok(summary)
}

fn create(path: &Path, text: &str) -> std::io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::File::create_new(path)?.write_all(text.as_bytes())
}

impl Job<'_> {
    fn files(&self) -> Result<Vec<(&'static str, String)>> {
        let mut files = vec![
            render!(self, "cluster.toml"),
            render!(self, "nightly.sh"),
            ("no-broker-faults.toml", include_str!("../templates/no-broker-faults.toml").into()),
            ("broker-faults.toml", include_str!("../templates/broker-faults.toml").into()),
        ];
        if self.is_kubernetes() {
            files.extend([
                render!(self, "kustomization.yaml"),
                render!(self, "rights.yaml"),
                render!(self, "job.yaml"),
                render!(self, "load.yaml"),
                render!(self, "get-reports.sh"),
                render!(self, "image/Containerfile"),
            ]);
        } else {
            files.push(render!(self, "highwater.service"));
            files.push(("highwater.timer", include_str!("../templates/highwater.timer").into()));
        }
        if self.engine().is_some() {
            files.push(render!(self, "allow-faults.sh"));
            files.push(("helper-image.sh", include_str!("../templates/helper-image.sh").into()));
        }
        Ok(files)
    }

    /// `docker` or `podman`, if the nodes run in their containers.
    fn engine(&self) -> Option<&str> {
        match &self.request.platform {
            Platform::Containers { program } => Some(program),
            _ => None,
        }
    }

    fn is_kubernetes(&self) -> bool {
        !self.namespace.is_empty()
    }

    /// The number of brokers, if it is below the replication factor of plans that name none.
    fn few_brokers(&self) -> Option<usize> {
        self.survey.brokers.filter(|brokers| (1..3).contains(brokers))
    }

    fn image(&self) -> String {
        let default = || format!("localhost/highwater-nightly:{VERSION}");
        self.request.image.clone().unwrap_or_else(default)
    }

    /// The pods, as a list of YAML.
    fn places(&self) -> String {
        inline_list(&Vec::from_iter(self.survey.nodes.iter().map(|node| node.place.clone())))
    }

    /// The directory, for use between double quotes in a command of systemd.
    fn unit_directory(&self) -> String {
        let path = self.directory.display().to_string();
        path.replace('\\', "\\\\").replace('"', "\\\"").replace('%', "%%").replace('$', "$$")
    }
}

/// For templates: the text as a TOML string. It is on one line, because a prefix such as `#faults`
/// disables only one line.
fn toml_string(text: impl ToString) -> String {
    serde_json::Value::from(text.to_string()).to_string()
}

/// For templates: a list of TOML or YAML on one line.
fn inline_list(texts: &[String]) -> String {
    format!("[{}]", Vec::from_iter(texts.iter().map(toml_string)).join(", "))
}

/// For templates: the path, quoted for a shell.
fn shell_word(path: impl AsRef<Path>) -> String {
    plan::shell::quoted(&path.as_ref().to_string_lossy())
}
