//! Reads a JSON file that names its format in the field `schema`.

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::path::Path;

#[derive(Deserialize)]
struct Header {
    schema: String,
}

/// Parses a file of the format `schema`, such as `highwater/run/2`.
///
/// # Errors
/// The file cannot be read, has another format, or is damaged.
pub fn read_versioned<T: DeserializeOwned>(path: &Path, schema: &str) -> Result<T> {
    let text = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let damaged = || format!("cannot parse {}", path.display());
    let header: Header = serde_json::from_slice(&text).with_context(damaged)?;
    ensure!(
        header.schema == schema,
        "{} has the format {}, and this version of highwater reads only {schema}; the file was \
         not changed: use the version that wrote it",
        path.display(),
        header.schema
    );
    serde_json::from_slice(&text).with_context(damaged)
}
