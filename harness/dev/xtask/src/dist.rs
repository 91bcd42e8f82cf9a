//! Builds the release archive for this machine's platform and the container image in `target/dist`.

use crate::workspace::{self, Highwater};
use anyhow::{Context, Result};
use std::env::consts::{ARCH, OS};
use std::path::Path;
use xshell::{Shell, cmd};

/// The scripts that download Apache Kafka. The first calls the others.
const SCRIPTS: [&str; 4] =
    ["get-kafka.sh", "get-metrics-agent.sh", "share-classes.sh", "write-kafka-tools.sh"];
const COMPLETIONS: [(&str, &str); 3] =
    [("bash", "highwater.bash"), ("fish", "highwater.fish"), ("zsh", "_highwater")];

#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    highwater: Highwater,
    /// Build only the archive
    #[arg(long)]
    no_image: bool,
    /// The program that builds the image [default: podman if it is installed, else docker]
    #[arg(long, value_name = "PROGRAM")]
    engine: Option<String>,
    /// A Debian or Ubuntu image whose C library is at least as new as the binary's
    #[arg(long, value_name = "IMAGE", default_value = "debian:bookworm-slim")]
    base: String,
}

pub fn run(sh: &Shell, args: Args) -> Result<()> {
    let is_installed = |engine: &String| cmd!(sh, "{engine} --version").read().is_ok();
    let installed = || ["podman", "docker"].map(String::from).into_iter().find(is_installed);
    let advice = "the image needs podman or docker; install one, or use --no-image";
    let engine = match args.no_image {
        true => None,
        false => Some(args.engine.or_else(installed).context(advice)?),
    };

    let highwater = args.highwater.path(sh)?;
    let version = cmd!(sh, "{highwater} --version").read()?;
    let version = version.strip_prefix("highwater ").context("the binary is not highwater")?;
    let name = format!("highwater-{version}-{ARCH}-{OS}");
    sh.change_dir(workspace::output_directory(sh, "dist")?);
    sh.remove_path(&name)?;
    collect(sh, &highwater, &name)?;
    cmd!(sh, "tar --owner=0 --group=0 -czf {name}.tar.gz {name}").run()?;
    write_checksum(sh, &format!("{name}.tar.gz"))?;

    if let Some(engine) = engine {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/Containerfile");
        let (base, image) = (args.base, format!("highwater:{version}"));
        cmd!(sh, "{engine} build -f {file} --build-arg BASE={base} -t {image} {name}").run()?;
        let saved = format!("{name}-image.tar");
        sh.remove_path(&saved)?;
        cmd!(sh, "{engine} save --output {saved} {image}").run()?;
        cmd!(sh, "gzip --force {saved}").run()?;
        write_checksum(sh, &format!("{saved}.gz"))?;
    }
    Ok(())
}

/// Writes the contents of the archive into `directory`.
fn collect(sh: &Shell, highwater: &Path, directory: &str) -> Result<()> {
    let _directory = sh.push_dir(sh.create_dir(directory)?);
    let root = workspace::root();
    sh.copy_file(highwater, "highwater")?;
    cmd!(sh, "cp -R {root}/LICENSE {root}/README.md {root}/docs .").run()?;
    let manual = crate::manual::build(sh)?;
    cmd!(sh, "cp -R {manual} manual").run()?;
    let pages = sh.create_dir("man/man1")?;
    cmd!(sh, "{highwater} man {pages}").run()?;
    for (shell, file) in COMPLETIONS {
        let script = cmd!(sh, "{highwater} completions {shell}").read()?;
        sh.write_file(format!("completions/{file}"), script + "\n")?;
    }
    for script in SCRIPTS {
        sh.copy_file(root.join("harness/dev/scripts").join(script), sh.create_dir("scripts")?)?;
    }
    copy_licences(sh)
}

/// Copies the licences and notices of all dependencies, and of the C libraries that they contain.
fn copy_licences(sh: &Shell) -> Result<()> {
    let metadata =
        cmd!(sh, "cargo metadata --locked --format-version=1 --filter-platform=host-tuple");
    let metadata = metadata.arg("--manifest-path").arg(workspace::root().join("Cargo.toml"));
    let metadata: serde_json::Value = serde_json::from_str(&metadata.read()?)?;
    let packages = metadata["packages"].as_array().into_iter().flatten();
    // The workspace's own packages have no `source`.
    for package in packages.filter(|package| !package["source"].is_null()) {
        let manifest = package["manifest_path"].as_str().context("a package has no manifest")?;
        let source = manifest.trim_end_matches("/Cargo.toml");
        let (registry, _) = source.rsplit_once('/').context("the manifest's path is relative")?;
        let names = "( -iname licen[cs]e* -o -iname copying* -o -iname notice* )".split(' ');
        for file in cmd!(sh, "find {source} -maxdepth 3 -type f {names...}").read()?.lines() {
            sh.write_file(file.replacen(registry, "licenses", 1), sh.read_binary_file(file)?)?;
        }
    }
    Ok(())
}

fn write_checksum(sh: &Shell, file: &str) -> Result<()> {
    sh.write_file(format!("{file}.sha256"), cmd!(sh, "sha256sum {file}").read()? + "\n")?;
    println!("{}", sh.current_dir().join(file).display());
    Ok(())
}
