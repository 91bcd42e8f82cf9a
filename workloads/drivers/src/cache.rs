//! The user's cache of built drivers.
//!
//! A driver's directory appears only when it is complete, and never changes: its name contains a
//! hash of all inputs. One process builds at a time, and removes the files of interrupted builds.

use crate::build::{Build, PROGRAM};
use anyhow::{Context, Result, ensure};
use std::fs::{self, File, Permissions, TryLockError};
use std::hash::BuildHasher;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

pub struct Cache(PathBuf);

impl Cache {
    pub fn for_user() -> Result<Cache> {
        let absolute =
            |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let cache = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")));
        let cache = cache.context("drivers need a cache directory; set XDG_CACHE_HOME or HOME")?;
        Ok(Cache(cache.join("highwater/drivers")))
    }

    /// The driver's directory, which is built if it is missing.
    pub fn get<B: Build>(&self, driver: &B, show: &dyn Fn(&str)) -> Result<PathBuf> {
        let inputs = (env!("CARGO_PKG_VERSION"), B::SOURCES, driver);
        let (name, hash) = (driver.name(), rustc_hash::FxBuildHasher.hash_one(inputs));
        let directory = self.0.join(format!("{name}-{hash:016x}"));
        if !directory.exists() {
            self.add(driver, &directory, &|step| show(&format!("driver {name}: {step}")))
                .with_context(|| format!("cannot build the driver {name}"))?;
        }
        Ok(directory)
    }

    fn add<B: Build>(&self, driver: &B, directory: &Path, show: &dyn Fn(&str)) -> Result<()> {
        let unwritable =
            || format!("cannot write {} (XDG_CACHE_HOME selects another cache)", self.0.display());
        let _lock = self.lock(show).with_context(unwritable)?;
        if directory.exists() {
            return Ok(());
        }
        let unfinished = self.0.join("unfinished");
        let _ = fs::remove_dir_all(&unfinished);
        // The compiler of a killed process may still write to that process's directory.
        let sources = unfinished.join(std::process::id().to_string());
        let output = sources.join("output");
        fs::create_dir_all(&output).with_context(unwritable)?;
        for (name, text) in B::SOURCES {
            fs::write(sources.join(name), text).with_context(unwritable)?;
        }
        let result = driver.build(&sources, &output, show).and_then(|()| {
            finish(&output).and_then(|()| fs::rename(&output, directory)).with_context(unwritable)
        });
        let _ = fs::remove_dir_all(&unfinished);
        result
    }

    fn lock(&self, show: &dyn Fn(&str)) -> io::Result<File> {
        fs::create_dir_all(&self.0)?;
        let path = self.0.join("lock");
        let lock = File::create(&path)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                show(&format!("waiting for another build, which holds {}", path.display()));
                lock.lock()?;
            }
            Err(TryLockError::Error(error)) => return Err(error),
        }
        Ok(lock)
    }
}

/// Refuses a directory with contents: jars of two releases must not share a class path.
pub fn export(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    ensure!(fs::read_dir(to)?.next().is_none(), "it is not empty; remove it, or name another one");
    copy_tree(from, to)?;
    Ok(fs::read_dir(to)?.try_for_each(|entry| finish(&entry?.path()))?)
}

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return fs::copy(from, to).map(drop);
    }
    fs::create_dir_all(to)?;
    fs::read_dir(from)?.try_for_each(|entry| {
        let name = entry?.file_name();
        copy_tree(&from.join(&name), &to.join(&name))
    })
}

/// Syncs a tree, and makes it usable by every user, as images need.
fn finish(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| finish(&entry?.path()))?;
    }
    let mode = if path.is_dir() || path.ends_with(PROGRAM) { 0o755 } else { 0o644 };
    fs::set_permissions(path, Permissions::from_mode(mode))?;
    File::open(path)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::{Sources, Tool};

    /// Is built by a program with the arguments of `cp`.
    #[derive(Hash)]
    struct Script(&'static str);

    impl Build for Script {
        const SOURCES: Sources = &[("script", "text")];

        fn name(&self) -> String {
            "script".into()
        }

        fn build(&self, sources: &Path, output: &Path, show: &dyn Fn(&str)) -> Result<()> {
            show("copying");
            Tool { program: self.0, if_missing: "install it", if_failed: "repair it" }
                .run(|tool| tool.arg(sources.join("script")).arg(output.join(PROGRAM)))
        }
    }

    #[test]
    fn a_driver_is_built_once_for_the_same_inputs() {
        let root = tempfile::tempdir().unwrap();
        let cache = Cache(root.path().into());
        let built = cache.get(&Script("cp"), &|_| {}).unwrap();
        assert_eq!(cache.get(&Script("cp"), &|step| panic!("{step}")).unwrap(), built);
        assert_ne!(cache.get(&Script("mv"), &|_| {}).unwrap(), built);
    }

    #[test]
    fn a_failed_build_gives_advice_and_leaves_only_the_lock() {
        let root = tempfile::tempdir().unwrap();
        for (program, advice) in [("false", "repair it"), ("no-such-compiler", "install it")] {
            let error = Cache(root.path().into()).get(&Script(program), &|_| {}).unwrap_err();
            assert!(format!("{error:#}").ends_with(advice), "{error:#}");
            assert_eq!(fs::read_dir(root.path()).unwrap().count(), 1);
        }
    }

    #[test]
    fn an_export_is_executable_and_replaces_nothing() {
        let root = tempfile::tempdir().unwrap();
        let built = Cache(root.path().into()).get(&Script("cp"), &|_| {}).unwrap();
        let to = root.path().join("image/script");
        export(&built, &to).unwrap();
        assert_eq!(to.join(PROGRAM).metadata().unwrap().permissions().mode() & 0o777, 0o755);
        assert!(export(&built, &to).is_err());
    }
}
