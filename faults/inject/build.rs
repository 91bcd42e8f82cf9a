//! Compiles the preload library that redirects connections, with Cargo's compiler, linker and
//! target. It exists for Linux only: for other targets the file is empty.

use std::env;
use std::path::PathBuf;
use std::process::Command;

const SHIM: &str = "shim/redirect.rs";

fn main() {
    println!("cargo:rerun-if-changed={SHIM}");
    let variable = |name: &str| env::var(name).unwrap_or_default();
    let out = PathBuf::from(variable("OUT_DIR")).join("redirect.so");
    if variable("CARGO_CFG_TARGET_OS") != "linux" {
        return std::fs::write(&out, []).expect("cannot write to OUT_DIR");
    }
    let status = Command::new(variable("RUSTC"))
        .args(["--crate-type=cdylib", "--edition=2024", "--target", &variable("TARGET")])
        .args(["-Copt-level=1", "-Cpanic=abort", "-Cstrip=symbols"])
        .args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")))
        .args([SHIM, "-o"])
        .arg(&out)
        .status()
        .expect("cannot start the compiler in RUSTC");
    assert!(status.success(), "{SHIM} does not compile: {status}");
}
