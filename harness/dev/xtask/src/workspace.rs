//! Builds programs and tests with Cargo, and finds the directories of the workspace.

use anyhow::{Context, Result};
use serde::Deserialize;
use std::path::{Path, PathBuf};
use xshell::{Shell, cmd};

#[derive(clap::Args)]
pub struct Highwater {
    /// Use this binary, instead of a release build of the workspace
    #[arg(long, env = "HIGHWATER", value_name = "PATH")]
    binary: Option<PathBuf>,
}

impl Highwater {
    pub fn path(&self, sh: &Shell) -> Result<PathBuf> {
        let Some(path) = &self.binary else { return build(sh, "--bin highwater") };
        path.canonicalize().with_context(|| format!("cannot find {}", path.display()))
    }
}

/// A program that Cargo has built, from a line of `--message-format json`.
#[derive(Deserialize)]
pub struct Artifact {
    pub executable: PathBuf,
    manifest_path: PathBuf,
    pub target: Target,
    profile: Profile,
}

impl Artifact {
    /// The directory of its package, relative to [`root`].
    pub fn package(&self) -> String {
        let directory = self.manifest_path.parent().expect("a file has a directory");
        directory.strip_prefix(root()).unwrap_or(directory).display().to_string()
    }

    pub fn is_test(&self) -> bool {
        self.profile.test
    }
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

#[derive(Deserialize)]
pub struct Target {
    pub name: String,
    pub kind: Vec<String>,
    /// Whether `cargo test` includes it by default.
    test: bool,
}

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
    target_directory: PathBuf,
}

#[derive(Deserialize)]
struct Package {
    targets: Vec<Target>,
}

pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(3).expect("harness/dev/xtask")
}

/// Creates a directory within Cargo's target directory.
pub fn output_directory(sh: &Shell, name: &str) -> Result<PathBuf> {
    Ok(sh.create_dir(metadata(sh)?.target_directory.join(name))?)
}

/// The names of the test programs that `cargo test --workspace` leaves out.
pub fn further_test_targets(sh: &Shell) -> Result<Vec<String>> {
    let targets = metadata(sh)?.packages.into_iter().flat_map(|package| package.targets);
    let further = targets.filter(|target| target.kind == ["test"] && !target.test);
    Ok(further.map(|target| target.name).collect())
}

/// Builds the program that these options of `cargo build --release` select.
pub fn build(sh: &Shell, selection: &str) -> Result<PathBuf> {
    let mut programs = programs(sh, &format!("build --release {selection}"))?;
    Ok(programs.pop().context("Cargo built no program")?.executable)
}

/// Builds the tests that these options of `cargo test` select, and the binaries that they run.
pub fn build_tests(sh: &Shell, selection: &str) -> Result<Vec<Artifact>> {
    programs(sh, &format!("test --no-run {selection}"))
}

/// The environment variables that `cargo run` sets for xtask. Its child processes must not inherit
/// them: the build script of `ring` runs again when they change.
pub fn variables_of_cargo_run() -> impl Iterator<Item = String> {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    names.filter(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
}

fn metadata(sh: &Shell) -> Result<Metadata> {
    Ok(serde_json::from_str(&cargo(sh, "metadata --no-deps --format-version 1")?)?)
}

fn programs(sh: &Shell, command: &str) -> Result<Vec<Artifact>> {
    let messages =
        cargo(sh, &format!("{command} --locked --message-format json-render-diagnostics"))?;
    Ok(messages.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
}

/// Runs Cargo in the workspace's root, and returns what it prints on stdout.
pub fn cargo(sh: &Shell, arguments: &str) -> Result<String> {
    let _root = sh.push_dir(root());
    let command = cmd!(sh, "cargo").args(arguments.split(' '));
    Ok(variables_of_cargo_run().fold(command, xshell::Cmd::env_remove).read()?)
}
