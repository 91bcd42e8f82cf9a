//! Compiles highwater's plugins with the Java that runs them. Debian's JRE has this compiler too,
//! but no `javac`.

use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

pub fn compiler() -> Command {
    let mut java = Command::new("java");
    java.args(["-XX:TieredStopAtLevel=1", "--module", "jdk.compiler/com.sun.tools.javac.Main"]);
    java
}

/// Writes a class and its source to the directory. `libs`: directories with jars.
pub fn compile(directory: &Path, class: &str, text: &str, libs: &[PathBuf]) -> Result<()> {
    let source = directory.join(format!("{class}.java"));
    fs::create_dir_all(directory)
        .and_then(|()| fs::write(&source, text))
        .with_context(|| format!("cannot write {}", source.display()))?;
    // Only the launcher `javac` expands a `*`.
    let mut jars = Vec::new();
    for directory in libs {
        jars.extend(fs::read_dir(directory)?.flatten().map(|file| file.path()));
    }
    jars.retain(|file| file.extension() == Some("jar".as_ref()));
    let compiled = compiler()
        .args(["-proc:none", "-nowarn", "-cp"])
        .arg(std::env::join_paths(jars)?)
        .arg(&source)
        .output()
        .context("cannot start java")?;
    let output = [compiled.stdout, compiled.stderr].concat();
    ensure!(compiled.status.success(), "{}", String::from_utf8_lossy(&output).trim());
    Ok(())
}
