//! Reads a client's file in the format of `java.util.Properties`.

use metadata::config::text;
use std::collections::BTreeMap;

pub(crate) fn read(path: &str) -> std::io::Result<String> {
    // Java reads ISO 8859-1, and kcat UTF-8.
    Ok(String::from_utf8(std::fs::read(path)?)
        .unwrap_or_else(|error| error.as_bytes().iter().copied().map(char::from).collect()))
}

/// The line, name and value of each property.
pub(crate) fn pairs(text: &str) -> impl Iterator<Item = (usize, String, String)> {
    let pairs = text::pairs(text.trim_start_matches('\u{feff}')).into_iter();
    // Kafka's clients trim values too.
    pairs.map(|(line, name, value)| (line, name, value.trim().to_string()))
}

/// Kafka's config providers (KIP-297, KIP-887): their classes by the names that a file gives them.
pub(crate) struct Providers(BTreeMap<String, String>);

impl Providers {
    /// Finds the providers that a file declares. `env` and `file` are always known, because an
    /// operator may add their declaration.
    pub fn parse(text: &str) -> Providers {
        let usual = [("env", "EnvVarConfigProvider"), ("file", "FileConfigProvider")];
        let declared = pairs(text).filter_map(|(_, key, class)| {
            let name = key.split_once("config.providers.")?.1.strip_suffix(".class")?;
            Some((name.into(), class.rsplit('.').next()?.into()))
        });
        let usual = usual.into_iter().map(|(name, class)| (name.into(), class.into()));
        Providers(usual.chain(declared).collect())
    }

    /// Replaces each `${PROVIDER:…}` with its value on this machine. The error contains no value.
    pub fn resolve(&self, mut value: &str) -> Result<String, String> {
        let mut resolved = String::new();
        while let Some((before, rest)) = value.split_once("${")
            && let Some((reference, after)) = rest.split_once('}')
        {
            resolved += before;
            if let Some((name, key)) = reference.split_once(':')
                && let Some(class) = self.0.get(name)
            {
                resolved += &provide(class, key)?;
            } else {
                // A reference without a known provider stays as it is.
                resolved += &format!("${{{reference}}}");
            }
            value = after;
        }
        Ok(resolved + value)
    }
}

/// The value that a provider of this class returns for `KEY` or `PATH:KEY`.
fn provide(class: &str, reference: &str) -> Result<String, String> {
    let (path, key) = reference.split_once(':').unwrap_or(("", reference));
    let read_file = |path: &str| {
        read(path).map_err(|error| format!("cannot read {path}: {error}; copy it to this machine"))
    };
    match class {
        "EnvVarConfigProvider" => {
            std::env::var(key).map_err(|_| format!("the variable {key} is not set; export it"))
        }
        "FileConfigProvider" => {
            let found = pairs(&read_file(path)?).filter(|(_, name, _)| name == key).last();
            found.map(|(.., value)| value).ok_or(format!("{path} has no {key}; add it"))
        }
        "DirectoryConfigProvider" => Ok(read_file(&format!("{path}/{key}"))?.trim().into()),
        _ => Err(format!("highwater cannot run {class}; use ${{env:NAME}} or ${{file:PATH:KEY}}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_resolved_or_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "key=1").unwrap();
        let providers = Providers::parse(
            "config.providers.f.class=a.FileConfigProvider\nconfig.providers.v.class=a.Vault",
        );
        let resolve =
            |text: &str| providers.resolve(&text.replace('@', file.path().to_str().unwrap()));
        assert_eq!(resolve("a${f:@:key}${file:@:key}${b}${").as_deref(), Ok("a11${b}${"));
        assert_eq!(resolve("${env:PATH}").ok(), std::env::var("PATH").ok());
        for text in ["${f:@:other}", "${env:HIGHWATER_UNSET}", "${v:key}"] {
            assert!(resolve(text).is_err(), "{text}");
        }
    }
}
