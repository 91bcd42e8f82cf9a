//! The TLS of the harness's HTTP clients.
//!
//! Every client starts from [`builder`]. reqwest's own builder would panic, because this build has
//! no default provider of cryptography. It would also refuse plain HTTP on a machine without
//! certificates, such as a minimal container.

pub use rustls::RootCertStore;

use reqwest::blocking::{Client, ClientBuilder};
use rustls::ClientConfig;
use std::sync::Arc;

/// A client that trusts only these certificate authorities. Plain HTTP needs none.
pub fn builder(authorities: RootCertStore) -> ClientBuilder {
    #[allow(
        deprecated,
        reason = "the other provider, with post-quantum algorithms, takes minutes to compile"
    )]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let tls = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .with_root_certificates(authorities)
        .with_no_client_auth();
    Client::builder().tls_backend_preconfigured(tls)
}

/// The readable certificates of the system, or of `SSL_CERT_FILE` and `SSL_CERT_DIR`.
pub fn system_authorities() -> RootCertStore {
    let mut authorities = RootCertStore::empty();
    authorities.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    authorities
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_needs_no_certificates() {
        builder(RootCertStore::empty()).build().expect("a client");
    }
}
