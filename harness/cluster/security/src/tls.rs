//! TLS: which servers a client trusts, and its own certificate.

use crate::{Pairs, Properties, pem};
use keystore::{Identity, ServerVerifier, version_1};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::Arc;

/// librdkafka gets these as they are. The other clients have no equivalent.
const ONLY_FOR_LIBRDKAFKA: [&str; 3] = ["ssl.crl.location", "ssl.curves.list", "ssl.sigalgs.list"];

pub struct Tls {
    pub config: Arc<ClientConfig>,
    /// The trusted certificate authorities, in PEM format. `None`: every certificate is accepted.
    authorities: Option<String>,
    /// The same authorities for librdkafka, which trusts an intermediate one only from a file.
    trust_file: Option<File>,
    verifies_hosts: bool,
    /// The client's certificates and its key, in PEM format.
    identity: Option<[String; 2]>,
    only_for_librdkafka: Pairs,
}

impl Tls {
    pub fn from_properties(properties: &Properties) -> Result<Tls, String> {
        let get = |name: &str| properties.get(name).map(String::as_str);
        if get("ssl.providers").is_some() {
            return Err("ssl.providers is not supported; remove it".to_string());
        }
        #[allow(
            deprecated,
            reason = "the other provider, with post-quantum algorithms, takes minutes to compile"
        )]
        let provider = Arc::new(ring::default_provider());
        let verifies = get("enable.ssl.certificate.verification") != Some("false");
        let trusted = verifies.then(|| read_authorities(properties)).transpose()?;
        // librdkafka turns the check of host names off with `none`, and Java with an empty value.
        let verifies_hosts =
            verifies && !matches!(get("ssl.endpoint.identification.algorithm"), Some("none" | ""));
        let identity = read_identity(properties)?;
        let in_pem = |identity: &Identity| {
            let Some(key) = pem::key(&identity.key, &provider) else {
                return Err("cannot convert the client's key; use `openssl pkcs8 -topk8`");
            };
            secrets::register(&key);
            Ok([pem::certificates(&identity.chain), key])
        };
        Ok(Tls {
            authorities: trusted.as_deref().map(pem::certificates),
            trust_file: trusted.as_deref().and_then(pem::trust_file),
            config: Arc::new(client_config(&provider, trusted, verifies_hosts, identity.as_ref())?),
            verifies_hosts,
            identity: identity.as_ref().map(in_pem).transpose()?,
            only_for_librdkafka: ONLY_FOR_LIBRDKAFKA
                .into_iter()
                .filter_map(|name| Some((name, get(name)?.into())))
                .collect(),
        })
    }

    pub fn librdkafka_properties(&self) -> Pairs {
        let hosts = if self.verifies_hosts { "https" } else { "none" };
        let mut pairs = self.only_for_librdkafka.clone();
        pairs.push(("ssl.endpoint.identification.algorithm", hosts.into()));
        pairs.push(match (&self.trust_file, &self.authorities) {
            (Some(file), _) => ("ssl.ca.location", format!("/proc/self/fd/{}", file.as_raw_fd())),
            (None, Some(authorities)) => ("ssl.ca.pem", authorities.clone()),
            (None, None) => ("enable.ssl.certificate.verification", "false".into()),
        });
        if let Some([chain, key]) = self.identity.clone() {
            pairs.extend([("ssl.certificate.pem", chain), ("ssl.key.pem", key)]);
        }
        pairs
    }

    pub fn java_properties(&self) -> Pairs {
        let hosts = if self.verifies_hosts { "https" } else { "" };
        let mut pairs = vec![("ssl.endpoint.identification.algorithm", hosts.to_string())];
        match self.authorities.clone() {
            Some(authorities) => pairs.extend([
                ("ssl.truststore.type", "PEM".into()),
                ("ssl.truststore.certificates", authorities),
            ]),
            // Our Java programs register this algorithm, in `Security.java` and `Secured.java`.
            None => pairs.push(("ssl.trustmanager.algorithm", "AnyCertificate".into())),
        }
        if let Some([chain, key]) = self.identity.clone() {
            pairs.extend([
                ("ssl.keystore.type", "PEM".into()),
                ("ssl.keystore.certificate.chain", chain),
                ("ssl.keystore.key", key),
            ]);
        }
        pairs
    }
}

fn client_config(
    provider: &Arc<CryptoProvider>,
    trusted: Option<Vec<CertificateDer<'static>>>,
    verifies_hosts: bool,
    identity: Option<&Identity>,
) -> Result<ClientConfig, String> {
    let builder = ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?;
    let verifier: Arc<dyn ServerCertVerifier> = match trusted {
        None => Arc::new(AnyCertificate(provider.clone())),
        Some(trusted) => {
            let verifier = ServerVerifier::new(trusted, provider.clone(), verifies_hosts);
            Arc::new(verifier.map_err(|error| format!("{error:#}"))?)
        }
    };
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    let Some(identity) = identity else { return Ok(builder.with_no_client_auth()) };
    let resolver = identity.resolver(provider);
    let resolver =
        resolver.map_err(|error| format!("the client's certificate and key: {error}"))?;
    Ok(builder.with_client_cert_resolver(resolver))
}

/// The client's certificate: from a keystore, or from separate texts or files.
fn read_identity(properties: &Properties) -> Result<Option<Identity>, String> {
    let get = |name: &str| properties.get(name).map(String::as_str);
    let key_password = get("ssl.key.password");
    if let Some(path) = get("ssl.keystore.location") {
        let identity = Identity::from_file(path, get("ssl.keystore.password"), key_password);
        return identity.map(Some).map_err(|error| format!("{error:#}"));
    }
    let Some(certificates) = read_pem(properties, "ssl.certificate")? else { return Ok(None) };
    let key = read_pem(properties, "ssl.key")?.ok_or("ssl.key.location is missing")?;
    let identity = Identity::from_pem(&certificates, &key, key_password);
    identity
        .map(Some)
        .map_err(|error| format!("ssl.certificate.location and ssl.key.location: {error:#}"))
}

/// The certificate authorities: those of the plan, or those of this system.
fn read_authorities(properties: &Properties) -> Result<Vec<CertificateDer<'static>>, String> {
    let mut given = properties.clone();
    // For librdkafka, `probe` is no path: it stands for the system's authorities.
    given.retain(|name, value| name != "ssl.ca.location" || value != "probe");
    let get = |name: &str| given.get(name).map(String::as_str);
    let trusted = match (get("ssl.truststore.location"), get("ssl.ca.location").map(Path::new)) {
        (Some(path), _) => keystore::trusted(path, get("ssl.truststore.password"))
            .map_err(|error| format!("{error:#}"))?,
        (None, Some(dir)) if dir.is_dir() => {
            let files =
                std::fs::read_dir(dir).map_err(|error| format!("ssl.ca.location: {error}"))?;
            let read_certificates = |entry: std::io::Result<std::fs::DirEntry>| {
                let file = CertificateDer::pem_file_iter(entry.ok()?.path()).ok()?;
                Some(file.filter_map(Result::ok).collect::<Vec<_>>())
            };
            let found = Vec::from_iter(files.filter_map(read_certificates).flatten());
            if found.is_empty() {
                return Err(format!("ssl.ca.location: {} has no PEM certificate", dir.display()));
            }
            found
        }
        _ => certificates(&given, "ssl.ca")?.unwrap_or_default(),
    };
    Ok(match trusted.is_empty() {
        true => rustls_native_certs::load_native_certs().certs,
        false => trusted,
    })
}

/// The certificates in `NAME.pem` or in the file `NAME.location`.
pub fn certificates(
    properties: &Properties,
    name: &str,
) -> Result<Option<Vec<CertificateDer<'static>>>, String> {
    let Some(text) = read_pem(properties, name)? else { return Ok(None) };
    let certificates = keystore::pem_certificates(&text);
    certificates.map(Some).map_err(|error| format!("{name}.location: {error:#}"))
}

/// `NAME.pem`, or the content of the file `NAME.location`.
fn read_pem(properties: &Properties, name: &str) -> Result<Option<String>, String> {
    if let Some(text) = properties.get(&format!("{name}.pem")) {
        return Ok(Some(text.clone()));
    }
    let property = format!("{name}.location");
    let Some(path) = properties.get(&property) else { return Ok(None) };
    let text = std::fs::read_to_string(path);
    text.map(Some).map_err(|error| format!("{property} {path}: {error}"))
}

/// Checks only that the server has the key of its certificate.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let cert = &version_1::readable(cert);
        let algorithms = &self.0.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, cert, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let cert = &version_1::readable(cert);
        let algorithms = &self.0.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, cert, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
