//! Writes certificates and keys in PEM format, the only one that both librdkafka and Java read.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use pkcs8::der::Encode;
use pkcs8::{PrivateKeyInfo, SubjectPublicKeyInfoRef};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::fs::File;

/// So many bytes make a line of 64 characters in Base64.
const BYTES_PER_LINE: usize = 48;

fn block(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(BYTES_PER_LINE).map(|line| BASE64.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

pub fn certificates(all: &[CertificateDer<'_>]) -> String {
    all.iter().map(|certificate| block("CERTIFICATE", certificate)).collect()
}

/// The key in PKCS#8, which Java demands. `None`: it cannot be converted.
pub fn key(key: &PrivateKeyDer<'_>, provider: &CryptoProvider) -> Option<String> {
    if let PrivateKeyDer::Pkcs8(_) = key {
        return Some(block("PRIVATE KEY", key.secret_der()));
    }
    let loaded = provider.key_provider.load_private_key(key.clone_key()).ok()?;
    let public = loaded.public_key()?;
    let algorithm = SubjectPublicKeyInfoRef::try_from(public.as_ref()).ok()?.algorithm;
    Some(block("PRIVATE KEY", &PrivateKeyInfo::new(algorithm, key.secret_der()).to_der().ok()?))
}

/// A file in memory with these authorities. Java trusts an intermediate authority without its root.
/// OpenSSL does so only if it is marked as by `openssl x509 -addtrust serverAuth`, and librdkafka
/// reads that mark only from a file.
#[cfg(target_os = "linux")]
pub fn trust_file(authorities: &[CertificateDer<'_>]) -> Option<File> {
    use rustix::fs::{MemfdFlags, memfd_create};
    use std::io::Write;
    // The mark in DER: a list of trusted purposes with only serverAuth (OID 1.3.6.1.5.5.7.3.1).
    const FOR_SERVERS: &[u8] = &[0x30, 12, 0x30, 10, 6, 8, 0x2b, 6, 1, 5, 5, 7, 3, 1];
    let mut file = File::from(memfd_create("authorities", MemfdFlags::CLOEXEC).ok()?);
    for authority in authorities {
        let marked = block("TRUSTED CERTIFICATE", &[authority.as_ref(), FOR_SERVERS].concat());
        file.write_all(marked.as_bytes()).ok()?;
    }
    Some(file)
}

#[cfg(not(target_os = "linux"))]
pub fn trust_file(_: &[CertificateDer<'_>]) -> Option<File> {
    None
}
