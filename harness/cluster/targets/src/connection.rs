//! How the clients of the workload connect to a cluster.

use admin::Bootstrap;
use clients::connection::Connection;
use clients::connection::token::{Token, TokenSource};
use security::AccessToken;
use std::sync::Arc;
use std::time::Duration;

/// Longer than librdkafka waits for a broker that does not respond.
const CHECK_WITHIN: Duration = Duration::from_secs(40);

/// The result is valid while the cluster has a [`Bootstrap`].
pub fn for_cluster(bootstrap: &Bootstrap) -> Connection {
    let security = bootstrap.security();
    let tokens = security.tokens().map(|tokens| -> TokenSource {
        Arc::new(move || {
            let AccessToken { text, expires_wall_ms, extensions } = tokens.current().ok()?;
            Some(Token { text, expires_wall_ms, extensions })
        })
    });
    Connection {
        bootstrap_servers: bootstrap.servers().to_string(),
        librdkafka_properties: security.librdkafka_properties(),
        java_properties: security.java_properties(),
        tokens,
    }
}

/// Checks that librdkafka can log in. Its OpenSSL refuses some certificates that the admin client
/// and Java accept.
///
/// # Errors
/// librdkafka cannot connect within 40 s. The error says what to check.
pub fn check(bootstrap: &Bootstrap) -> Result<(), String> {
    if bootstrap.security().is_none() {
        return Ok(());
    }
    for_cluster(bootstrap).check(CHECK_WITHIN).map_err(|why| {
        let advice = match why.contains("certificate verify failed") {
            true => {
                "add the authority that has signed the broker's certificate to the trusted ones"
            }
            false => "check the properties of TLS and SASL",
        };
        format!("librdkafka cannot connect to the cluster: {why}; {advice}")
    })
}
