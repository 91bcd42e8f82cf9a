//! Reads the properties of TLS and SASL with which clients connect to the cluster. They come from
//! the file `command_config`, and from `[target.client]`, which overrides it and may refer to
//! secrets.

mod java;

use admin::Bootstrap;
use inject::secret;
use plan::Target;
use plan::external::{ClientProperty, is_secret};
use security::{Properties, ReadSecret, Security};
use std::collections::BTreeMap;
use std::sync::Arc;

const TOKEN: &str = "sasl.oauthbearer.token";

/// The addresses of the target's cluster, with its TLS and SASL. The error names the property and
/// the reference, never a value.
pub fn bootstrap(target: &Target) -> Result<Bootstrap, String> {
    let (file, table) = (target.command_config.as_deref(), &target.client);
    let mut properties = match file {
        Some(file) => java::read(file).map_err(|why| format!("{file}: {why}"))?,
        None => Properties::new(),
    };
    properties.extend(read(table).map_err(|why| format!("[target.client] {why}"))?);
    // A token can expire during the run, and is read again then.
    let token = table.get(TOKEN).cloned().map(|token| -> ReadSecret {
        Arc::new(move || secret::read(&token, "").map_err(|why| format!("{TOKEN}: {why}")))
    });
    let origins: Vec<&str> =
        file.into_iter().chain((!table.is_empty()).then_some("[target.client]")).collect();
    let security = java::check(&properties, token.is_some())
        .and_then(|()| Security::from_properties(&properties, token));
    let security = security.map_err(|why| format!("{}: {why}", origins.join(" and ")))?;
    Ok(Bootstrap::new(&target.bootstrap.join(","), security))
}

/// Resolves the secrets in `[target.client]`, except the token, and translates Java's names.
fn read(table: &BTreeMap<String, ClientProperty>) -> Result<Properties, String> {
    let mut values = Properties::new();
    for (name, property) in table.iter().filter(|(name, _)| *name != TOKEN) {
        let value = secret::resolve(property, "").map_err(|why| format!("{name}: {why}"))?;
        values.insert(name.clone(), value);
    }
    java::translate(values)
}

fn register_secrets(properties: &Properties) {
    let secret = properties.iter().filter(|(name, _)| is_secret(name));
    secret.for_each(|(_, value)| secrets::register(value));
}
