//! The versions and the machine that every run records.

use std::collections::BTreeMap;

/// The commit that was checked out when highwater was built, or `unknown`.
pub const COMMIT: &str = env!("BUILT_COMMIT");
/// `false` for a build without `--release`, which is several times slower.
pub const IS_OPTIMISED: bool = !matches!(env!("BUILT_OPT_LEVEL").as_bytes(), b"0");

/// Number of cores, memory and kernel of this machine.
pub fn machine() -> BTreeMap<String, String> {
    let mut machine = BTreeMap::new();
    if let Ok(cores) = std::thread::available_parallelism() {
        machine.insert("cores".to_string(), cores.to_string());
    }
    let uname = rustix::system::uname();
    machine.insert(
        "system".to_string(),
        format!(
            "{} {} {}",
            uname.sysname().to_string_lossy(),
            uname.release().to_string_lossy(),
            uname.machine().to_string_lossy()
        ),
    );
    if let Ok(memory) = std::fs::read_to_string("/proc/meminfo")
        && let Some(kib) = memory
            .lines()
            .find_map(|line| line.strip_prefix("MemTotal:")?.trim().strip_suffix(" kB"))
        && let Ok(kib) = kib.trim().parse::<u64>()
    {
        machine.insert("memory".to_string(), format!("{} MiB", kib / 1024));
    }
    machine
}

/// The versions of highwater and librdkafka.
pub fn versions() -> BTreeMap<String, String> {
    let build = if IS_OPTIMISED { "optimised" } else { reports::facts::NOT_OPTIMISED };
    BTreeMap::from([
        (reports::facts::BUILD.to_string(), build.to_string()),
        ("highwater".to_string(), env!("CARGO_PKG_VERSION").to_string()),
        ("highwater commit".to_string(), COMMIT.to_string()),
        (reports::facts::CLIENT.to_string(), clients::library()),
    ])
}

/// The processors that this process may use.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
