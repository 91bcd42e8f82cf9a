//! Checks and fetches what the tests need so that none is skipped.
//!
//! Downloads go to `target/tools`, and the browser's to its `node_modules`. System packages are
//! only named: this module changes nothing else on the machine.

use super::Suite;
use crate::workspace;
use anyhow::{Context, Result, ensure};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use xshell::{Shell, cmd};

/// The first suite that needs a package of Debian, its name, and a shell command that succeeds if
/// the machine has it or an equivalent.
const PACKAGES: &[(Suite, &str, &str)] = &[
    (Suite::Default, "chromium", "command -v chromium"),
    (Suite::Default, "e2fsprogs", "command -v mkfs.ext4"),
    // The font decides what fits into the first screen of a report.
    (Suite::Default, "fonts-liberation", "find /usr/share/fonts | grep LiberationSans"),
    (Suite::Default, "iproute2", "command -v ip"),
    (Suite::Default, "iptables", "command -v iptables"),
    (Suite::Default, "maven", "command -v mvn"),
    (Suite::Default, "nftables", "command -v nft"),
    (Suite::Default, "openssh-client", "command -v ssh"),
    (Suite::Default, "openssh-server", "command -v sshd"),
    (Suite::Default, "openssl", "command -v openssl"),
    (Suite::Default, "podman", "command -v podman"),
    (Suite::Default, "procps", "command -v pgrep"),
    (Suite::Default, "python3-jsonschema", "/usr/bin/python3 -c 'import jsonschema, tomllib'"),
    (Suite::Default, "python3-kafka", "/usr/bin/python3 -c 'import kafka'"),
    (Suite::Default, "runc", "command -v runc"),
    (Suite::Default, "util-linux", "command -v setpriv"),
    (Suite::Long, "containerd", "command -v containerd"),
    (Suite::Long, "containernetworking-plugins", "test -x ${CNI_PATH:-/usr/lib/cni}/ptp"),
    (Suite::Long, "docker-compose", "command -v docker-compose"),
    (Suite::Long, "docker.io", "command -v dockerd"),
    (Suite::Default, "kcat", "command -v kcat"),
    (Suite::Long, "krb5-admin-server", "command -v kadmin.local"),
    (Suite::Long, "krb5-kdc", "command -v krb5kdc"),
    (Suite::Long, "libsasl2-dev", "test -f /usr/include/sasl/sasl.h"),
    (Suite::Long, "libsasl2-modules-gssapi-mit", "find /usr/lib* -maxdepth 3 | grep libgssapiv2"),
    (Suite::Long, "pkg-config", "command -v pkg-config"),
    (Suite::Long, "postgresql", "ls /usr/lib/postgresql/*/bin/initdb"),
    (Suite::Long, "rsyslog-kafka", "find /usr/lib* -maxdepth 3 | grep omkafka"),
    (Suite::Long, "sudo", "command -v sudo"),
    (Suite::Long, "systemd", "command -v systemctl"),
    (Suite::Long, "tini", "command -v tini"),
];

/// Programs that Debian 12 lacks, or has in too old a version.
struct Tool {
    /// The first suite that needs it.
    suite: Suite,
    name: &'static str,
    /// A shell command that succeeds if the machine has a suitable version.
    probe: &'static str,
    conda_packages: &'static str,
}

const TOOLS: [Tool; 5] = [
    Tool {
        suite: Suite::Default,
        name: "go",
        probe: r"go version | grep -E 'go1\.(2[7-9]|[3-9][0-9])'",
        conda_packages: "go-nocgo>=1.27",
    },
    Tool {
        suite: Suite::Default,
        name: "java",
        probe: "javac -version | grep -E '^javac (2[5-9]|[3-9][0-9])'",
        conda_packages: "openjdk>=25",
    },
    Tool {
        suite: Suite::Default,
        name: "node",
        probe: "command -v npm && node --version | grep -E '^v(2[6-9]|[3-9][0-9])'",
        conda_packages: "nodejs>=26",
    },
    Tool {
        suite: Suite::Long,
        name: "python",
        probe: "python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 15))'",
        conda_packages: "python>=3.15",
    },
    Tool {
        suite: Suite::Long,
        name: "kubernetes",
        probe: "command -v kube-apiserver && command -v kubelet && command -v etcd",
        conda_packages: "kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 etcd",
    },
];

const TOOLS_OF_MANUAL: [Tool; 2] = [
    Tool {
        suite: Suite::Default,
        name: "mdbook",
        probe: r"mdbook --version | grep -F v0.5.",
        conda_packages: "mdbook=0.5",
    },
    Tool {
        suite: Suite::Default,
        name: "lychee",
        probe: "command -v lychee",
        conda_packages: "lychee=0.23",
    },
];

/// The first suite that needs a variable, its name, and the part and release that get-kafka.sh
/// fetches if the variable is not set.
const KAFKA_HOMES: [(Suite, &str, &str, &str); 3] = [
    (Suite::Default, "HIGHWATER_KAFKA_HOME", "kafka", "4.3.1"),
    (Suite::Default, "HIGHWATER_MIRROR_HOME", "mirror-maker", "4.3.1"),
    (Suite::Long, "HIGHWATER_KAFKA_FORMER_HOME", "kafka", "3.9.2"),
];

#[derive(clap::Args)]
pub struct Args {
    /// Include those of the long tests
    #[arg(long)]
    all: bool,
}

pub fn print_missing_packages(sh: &Shell, args: Args) -> Result<()> {
    let suite = if args.all { Suite::Long } else { Suite::Default };
    missing_packages(sh, suite).iter().for_each(|package| println!("{package}"));
    Ok(())
}

/// Names everything that the machine lacks and that [`fetch`] cannot provide.
pub fn check_machine(sh: &Shell, suite: Suite) -> Result<()> {
    let mut missing = Vec::new();
    if !rustix::process::geteuid().is_root() {
        missing.push("root, for disks, control groups and containers".to_string());
    }
    let packages = missing_packages(sh, suite).join(" ");
    if !packages.is_empty() {
        missing.push(format!("system packages; on Debian: apt-get install {packages}"));
    }
    if !succeeds(sh, "command -v micromamba") {
        missing.extend(missing_tools(sh, suite).map(|Tool { name, conda_packages, .. }| {
            format!("{name} in the PATH, or micromamba to fetch it ({conda_packages})")
        }));
    }
    ensure!(
        missing.is_empty(),
        "not every test can run here. They need:\n  - {}\n`cargo xtask test` without options \
         skips what cannot run",
        missing.join("\n  - ")
    );
    Ok(())
}

/// Downloads what is missing. Returns the environment variables of the tests. `PATH` and those with
/// Kafka's directories are also set in `sh`.
pub fn fetch(sh: &Shell, suite: Suite) -> Result<Vec<(&'static str, OsString)>> {
    let tools = workspace::output_directory(sh, "tools")?;
    let path = fetch_tools(sh, missing_tools(sh, suite), &tools)?;
    sh.set_var("PATH", &path);
    let mut variables = vec![
        ("PATH", path),
        (skipped::REQUIRE, "all".into()),
        // Nodes run too briefly for the JVM's optimising compiler. Without it, their start is
        // shorter by a third.
        ("JDK_JAVA_OPTIONS", "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC".into()),
        (
            "HIGHWATER_KAFKA_RELEASES",
            sh.var_os("HIGHWATER_KAFKA_RELEASES").unwrap_or((&tools).into()),
        ),
    ];
    for (first_suite, variable, part, version) in KAFKA_HOMES {
        if first_suite > suite || sh.var_os(variable).is_some() {
            continue;
        }
        let home = tools.join(format!("{part}-{version}"));
        let script = workspace::root().join("harness/dev/scripts/get-kafka.sh");
        download_once(sh, home.join("fetched"), "", cmd!(sh, "{script} {home} {version} {part}"))?;
        if variable == "HIGHWATER_KAFKA_HOME" {
            // With the archive of classes, Kafka's tools start in half the time. Another build of
            // Java ignores it, and would print an error that looks like one of the tool.
            let options =
                format!("-Xlog:cds=off -XX:SharedArchiveFile={}/classes.jsa", home.display());
            variables.push(("KAFKA_OPTS", options.into()));
        }
        sh.set_var(variable, &home);
        variables.push((variable, home.into()));
    }

    let browser = workspace::root().join("reports/tests/browser");
    let versions = sh.read_file(browser.join("package-lock.json"))?;
    let install = cmd!(sh, "npm ci --prefix {browser} --no-audit --no-fund");
    download_once(sh, browser.join("node_modules/.fetched"), &versions, install)?;
    Ok(variables)
}

/// Returns a `PATH` with mdBook and lychee.
pub fn fetch_tools_of_manual(sh: &Shell) -> Result<OsString> {
    let missing = Vec::from_iter(TOOLS_OF_MANUAL.iter().filter(|tool| !succeeds(sh, tool.probe)));
    ensure!(
        missing.is_empty() || succeeds(sh, "command -v micromamba"),
        "the manual needs mdBook 0.5 and lychee; run `cargo install --locked mdbook lychee`, or \
         install micromamba to fetch them"
    );
    fetch_tools(sh, missing.into_iter(), &workspace::output_directory(sh, "tools")?)
}

/// Returns the `PATH` with the `missing` tools in front.
fn fetch_tools<'a>(
    sh: &Shell,
    missing: impl Iterator<Item = &'a Tool>,
    tools: &Path,
) -> Result<OsString> {
    let mut path = Vec::from_iter(std::env::split_paths(&sh.var_os("PATH").unwrap_or_default()));
    if succeeds(sh, "command -v micromamba") {
        for Tool { name, conda_packages, .. } in missing {
            let (prefix, packages) = (tools.join(name), conda_packages.split(' '));
            let create = cmd!(sh, "micromamba create -y -p {prefix} -c conda-forge {packages...}");
            download_once(sh, prefix.join("fetched"), conda_packages, create)?;
            path.insert(0, prefix.join("bin"));
        }
    }
    Ok(std::env::join_paths(path)?)
}

/// Runs a download, unless the file `marker` shows that it has succeeded for these `versions`.
fn download_once(sh: &Shell, marker: PathBuf, versions: &str, download: xshell::Cmd) -> Result<()> {
    if sh.read_file(&marker).is_ok_and(|fetched| fetched == versions) {
        return Ok(());
    }
    let shown = download.to_string();
    eprintln!("fetching: {shown}");
    let output = download.ignore_status().output();
    let output = output.context("install what `cargo xtask missing-packages` prints")?;
    let printed = [output.stdout, output.stderr].concat();
    ensure!(output.status.success(), "`{shown}` failed:\n{}", String::from_utf8_lossy(&printed));
    Ok(sh.write_file(marker, versions)?)
}

fn missing_packages(sh: &Shell, suite: Suite) -> Vec<&'static str> {
    let mut missing = Vec::new();
    for &(first_suite, package, probe) in PACKAGES {
        if first_suite <= suite && !succeeds(sh, probe) {
            missing.push(package);
        }
    }
    missing
}

fn missing_tools(sh: &Shell, suite: Suite) -> impl Iterator<Item = &'static Tool> {
    TOOLS.iter().filter(move |tool| tool.suite <= suite && !succeeds(sh, tool.probe))
}

fn succeeds(sh: &Shell, probe: &str) -> bool {
    // An ordinary user's PATH lacks the programs that root will find.
    let probe = format!("PATH=$PATH:/usr/sbin:/sbin; {probe}");
    cmd!(sh, "sh -c {probe}").output().is_ok()
}
