//! How a command shows and stores its result: `--json`, `--open`, `--progress` and `--store`.

use anyhow::Result;
use clap::Args;
use console::{Browser, ProgressMode, terminal};
use serde::Serialize;
use std::io::Write;
use std::path::PathBuf;
use store::Store;

const OUTPUT: &str = "Output";

#[derive(Clone, Debug, Args)]
pub struct StoreArgs {
    /// Directory of all runs
    #[arg(long = "store", env = "HIGHWATER_STORE", default_value = "store", value_name = "DIR")]
    #[arg(help_heading = OUTPUT)]
    pub root: PathBuf,
}

#[derive(Clone, Debug, Args)]
pub struct JsonArgs {
    /// Print the result as JSON on stdout
    #[arg(long = "json", help_heading = OUTPUT)]
    pub is_json: bool,
}

#[derive(Clone, Debug, Args)]
pub struct OpenArgs {
    /// Show the report in the browser: $BROWSER, or else that of xdg-open
    #[arg(long, help_heading = OUTPUT)]
    pub open: bool,
}

/// Of each command that writes a report.
#[derive(Clone, Debug, Args)]
pub struct OutputArgs {
    #[command(flatten)]
    pub open: OpenArgs,
    #[command(flatten)]
    pub json: JsonArgs,
    /// How to show progress on stderr
    #[arg(long, value_enum, default_value_t = ProgressMode::Auto, help_heading = OUTPUT)]
    pub progress: ProgressMode,
    #[command(flatten)]
    pub store: StoreArgs,
}

impl OutputArgs {
    pub fn store(&self) -> Store {
        Store::at(&self.store.root)
    }

    /// Must be called before highwater enters namespaces.
    pub fn browser(&self) -> Browser {
        Browser::prepare(self.open.open)
    }

    /// Prints a result as JSON or as text.
    pub fn print(&self, result: &impl Serialize, text: &str) -> Result<()> {
        match self.json.is_json {
            true => writeln!(secrets::stdout(), "{}", serde_json::to_string_pretty(result)?)?,
            false => write!(terminal::stdout(), "{text}")?,
        }
        Ok(())
    }
}
