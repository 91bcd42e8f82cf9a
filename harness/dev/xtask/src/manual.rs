//! Builds the manual from `docs` with mdBook, and checks the links of its pages with lychee.

use crate::suite::set_up;
use crate::workspace;
use anyhow::Result;
use std::path::PathBuf;
use xshell::{Shell, cmd};

/// Returns the directory of the pages.
pub fn build(sh: &Shell) -> Result<PathBuf> {
    let _path = sh.push_env("PATH", set_up::fetch_tools_of_manual(sh)?);
    let docs = workspace::root().join("docs");
    let pages = workspace::output_directory(sh, "manual")?;
    cmd!(sh, "mdbook build {docs} --dest-dir {pages}").run()?;
    // The page for errors has links from the root of a web server.
    sh.remove_path(pages.join("404.html"))?;
    cmd!(sh, "lychee --offline --include-fragments --no-progress {pages}/**/*.html").run()?;
    Ok(pages)
}
