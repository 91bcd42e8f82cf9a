//! The build of the franz-go driver: one static program.

use crate::build::{Build, PROGRAM, Sources, Tool, sources};
use anyhow::Result;
use std::ffi::OsString;
use std::path::Path;

const GO: Tool = Tool {
    program: "go",
    if_missing: "install Go 1.27 or later (https://go.dev/dl)",
    if_failed: "check that `go version` is 1.27 or later, the network, and `go env GOPROXY`",
};

#[derive(Hash)]
pub struct FranzGo {
    /// Go builds for another platform if the environment names one.
    platform: [Option<OsString>; 2],
}

impl FranzGo {
    pub fn from_environment() -> FranzGo {
        FranzGo { platform: ["GOOS", "GOARCH"].map(std::env::var_os) }
    }
}

impl Build for FranzGo {
    const SOURCES: Sources = sources!["franz-go":
        "go.mod" "go.sum" "consumer.go" "errors.go" "group.go" "main.go" "options.go" "producer.go"
        "protocol.go" "security.go" "transactions.go"
    ];

    fn name(&self) -> String {
        "franz-go".into()
    }

    fn build(&self, sources: &Path, output: &Path, show: &dyn Fn(&str)) -> Result<()> {
        show("downloading its modules and compiling it, once; this can take a minute");
        GO.run(|go| {
            go.args(["build", "-mod=readonly", "-trimpath", "-buildvcs=false", "-ldflags=-s", "-o"])
                .arg(output.join(PROGRAM))
                .envs([("CGO_ENABLED", "0"), ("GOWORK", "off")])
                .current_dir(sources)
        })
    }
}
