//! Where a client finds a cluster, and what the cluster demands of it.

use security::Security;

/// Some brokers of a cluster. The addresses are always passed together with the cluster's TLS and
/// SASL settings, so that no client can omit those.
#[derive(Clone, Debug)]
pub struct Bootstrap {
    servers: String,
    security: Security,
}

impl Bootstrap {
    /// `servers`: `host:port`, separated by commas.
    pub fn new(servers: &str, security: Security) -> Bootstrap {
        Bootstrap { servers: servers.to_string(), security }
    }

    /// The brokers of a cluster without TLS and SASL.
    pub fn plaintext(servers: &str) -> Bootstrap {
        Bootstrap::new(servers, Security::default())
    }

    /// Other brokers of the same cluster. With one address, requests that any broker can handle go
    /// only to that broker.
    pub fn at(&self, servers: &str) -> Bootstrap {
        Bootstrap::new(servers, self.security.clone())
    }

    /// The TLS and SASL that the cluster demands of every client.
    pub fn security(&self) -> &Security {
        &self.security
    }

    /// The value of `bootstrap.servers`.
    pub fn servers(&self) -> &str {
        &self.servers
    }

    /// The `host:port` of each broker.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.servers.split(',').map(str::trim).filter(|address| !address.is_empty())
    }
}
