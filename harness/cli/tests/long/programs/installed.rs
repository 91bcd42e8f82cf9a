//! The programs' sources, and their libraries, which are in the build directory.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

pub fn source(name: &str) -> String {
    format!("{}/tests/long/programs/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// The interpreter of an environment with these packages.
pub fn python(packages: &[&str]) -> String {
    let directory = once(packages, |directory| {
        run(Command::new("python3").args(["-m", "venv"]).arg(directory));
        run(Command::new(directory.join("bin/pip")).args(["install", "--quiet"]).args(packages));
    });
    directory.join("bin/python").display().to_string()
}

/// A command with these artifacts of Maven and their dependencies on its class path.
pub fn java(artifacts: &[&str], arguments: &[&str]) -> Vec<String> {
    let dependency = |artifact: &&str| {
        let [group, name, version] = artifact.split(':').collect::<Vec<_>>()[..] else {
            panic!("{artifact} is not group:name:version")
        };
        format!(
            "<dependency><groupId>{group}</groupId><artifactId>{name}</artifactId>\
             <version>{version}</version></dependency>"
        )
    };
    let all = artifacts.iter().chain(&["org.slf4j:slf4j-simple:1.7.36"]);
    let project = format!(
        "<project><modelVersion>4.0.0</modelVersion><groupId>test</groupId>\
         <artifactId>program</artifactId><version>1</version>\
         <dependencies>{}</dependencies></project>",
        all.map(dependency).collect::<String>()
    );
    let directory = once(artifacts, |directory| {
        fs::write(directory.join("pom.xml"), project).expect("the directory can be written to");
        let goal = ["-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=libs"];
        run(Command::new("mvn").args(goal).current_dir(directory));
    });
    let path = directory.join("libs/*").display().to_string();
    let command = ["java", "-Xmx512m", "-Djava.io.tmpdir={dir}", "-cp", &path];
    command.iter().chain(arguments).map(|word| word.to_string()).collect()
}

/// Tests that run side by side wait for the one that installs.
fn once(names: &[&str], install: impl FnOnce(&Path)) -> PathBuf {
    let name = names.join("+").replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("programs").join(name);
    fs::create_dir_all(&directory).expect("a directory for the libraries");
    let lock = File::create(directory.join("lock")).expect("the directory can be written to");
    lock.lock().expect("a lock");
    if !directory.join("installed").exists() {
        install(&directory);
        fs::write(directory.join("installed"), "").expect("the directory can be written to");
    }
    directory
}

/// Returns what the command has printed.
#[track_caller]
pub fn run(command: &mut Command) -> Vec<u8> {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let text = [&output.stdout[..], &output.stderr].concat();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&text));
    output.stdout
}
