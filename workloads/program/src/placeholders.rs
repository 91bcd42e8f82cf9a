//! What differs between the instances of a program, as placeholders and as environment variables.

use anyhow::{Context, Result};
use console::Refused;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The values of one instance. Dropping it deletes the instance's directory, in which the program
/// may have written any amount, and secrets of its configuration.
pub struct Placeholders {
    pub number: u32,
    bootstrap: String,
    port: u16,
    /// It is not in the store, which users share, and whose paths are too long for a Unix socket.
    directory: TempDir,
    config: PathBuf,
}

impl Placeholders {
    /// Creates the instance's directory, with a copy of the template of the configuration.
    pub fn prepare(
        number: u32,
        bootstrap: &str,
        port: u16,
        template: Option<&Path>,
    ) -> Result<Placeholders> {
        let directory = tempfile::Builder::new()
            .prefix(&format!("highwater-i{number}-"))
            .permissions(fs::Permissions::from_mode(0o700))
            .tempdir()
            .context("cannot create a temporary directory; check TMPDIR")?;
        // Programs recognise the format of their configuration by the file's name.
        let config = directory.path().join(template.and_then(Path::file_name).unwrap_or_default());
        let values = Placeholders { number, bootstrap: bootstrap.into(), port, directory, config };
        if let Some(template) = template {
            let text = fs::read_to_string(template).map_err(|error| {
                Refused::usage(format!("cannot read the template {}: {error}", template.display()))
            })?;
            secrets::register_found(&text);
            fs::write(&values.config, values.expand(&text))
                .with_context(|| format!("cannot write {}", values.config.display()))?;
        }
        Ok(values)
    }

    /// Other text in braces stays as it is, and so does `${dir}` of a shell.
    pub fn expand(&self, text: &str) -> String {
        let values = [
            ("{bootstrap}", self.bootstrap.clone()),
            ("{instance}", self.number.to_string()),
            ("{port}", self.port.to_string()),
            ("{dir}", self.directory.path().display().to_string()),
            ("{config}", self.config.display().to_string()),
        ];
        values.iter().fold(text.to_string(), |text, (name, value)| {
            let of_shell = format!("${name}");
            let parts = text.split(&of_shell).map(|part| part.replace(name, value));
            Vec::from_iter(parts).join(&of_shell)
        })
    }

    /// They replace what the user's shell has set, which may name another cluster.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        vec![
            ("BOOTSTRAP_SERVERS", self.bootstrap.clone()),
            ("KAFKA_BOOTSTRAP_SERVERS", self.bootstrap.clone()),
            ("SPRING_KAFKA_BOOTSTRAP_SERVERS", self.bootstrap.clone()),
            ("HIGHWATER_INSTANCE", self.number.to_string()),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_gets_its_own_configuration_until_the_run_ends() {
        let parent = tempfile::tempdir().unwrap();
        let template = parent.path().join("a.json");
        fs::write(&template, r#"{"to":"{bootstrap}","n":{instance},"p":"${port}"}"#).unwrap();
        let values = Placeholders::prepare(2, "h:1", 80, Some(&template)).unwrap();
        let copy = values.expand("{config}");
        assert_eq!(fs::read_to_string(&copy).unwrap(), r#"{"to":"h:1","n":2,"p":"${port}"}"#);
        let directory = fs::metadata(values.expand("{dir}")).unwrap();
        assert_eq!(directory.permissions().mode() & 0o077, 0, "other users can enter it");
        drop(values);
        assert!(copy.ends_with("/a.json") && !Path::new(&copy).exists());
    }
}
