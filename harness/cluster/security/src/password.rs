//! Authentication with SASL: PLAIN (RFC 4616) and SCRAM (RFC 5802), by librdkafka's properties.
//!
//! Names and passwords are sent as they are given, without the normalisation of RFC 4013. It
//! changes only characters outside ASCII.

use crate::lock;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::rand::SecureRandom;
use ring::{digest, hmac, pbkdf2};
use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex};

/// The iteration counts that a server may ask for. RFC 7677 calls fewer unsafe, and more would
/// keep the client busy.
const ITERATIONS: std::ops::RangeInclusive<u32> = 4_096..=10_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mechanism {
    Plain,
    ScramSha256,
    ScramSha512,
}

#[derive(Clone)]
pub struct Credentials {
    mechanism: Mechanism,
    username: String,
    password: Arc<Password>,
}

struct Password {
    text: String,
    /// The last salt and number of iterations, and their result. Deriving it takes milliseconds, so
    /// it is kept for the next login (RFC 5802, section 5.1).
    salted: Mutex<Option<(Salting, Vec<u8>)>>,
}

/// The server's parameters for salting the password.
#[derive(PartialEq)]
struct Salting {
    salt: Vec<u8>,
    iterations: NonZeroU32,
}

impl Password {
    fn new(text: String) -> Arc<Password> {
        Arc::new(Password { text, salted: Mutex::default() })
    }

    /// The `SaltedPassword` of RFC 5802.
    fn salted(&self, (derivation, _, hash): Algorithms, salting: Salting) -> Vec<u8> {
        let mut last = lock(&self.salted);
        last.take_if(|(known, _)| *known != salting);
        let (_, salted) = last.get_or_insert_with(|| {
            let mut salted = vec![0; hash.output_len()];
            let password = self.text.as_bytes();
            pbkdf2::derive(derivation, salting.iterations, &salting.salt, password, &mut salted);
            (salting, salted)
        });
        salted.clone()
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} as {}", self.mechanism(), self.username)
    }
}

impl Credentials {
    pub fn from_properties(properties: &BTreeMap<String, String>) -> Result<Credentials, String> {
        let property = |name: &str| properties.get(name).cloned();
        let named = property("sasl.mechanism").or_else(|| property("sasl.mechanisms"));
        let mechanism = match named.as_deref() {
            Some("PLAIN") => Mechanism::Plain,
            Some("SCRAM-SHA-256") => Mechanism::ScramSha256,
            Some("SCRAM-SHA-512") => Mechanism::ScramSha512,
            Some(other) => {
                return Err(format!(
                    "sasl.mechanism {other} is not supported; use PLAIN, SCRAM-SHA-256, \
                     SCRAM-SHA-512, OAUTHBEARER or GSSAPI"
                ));
            }
            None => return Err("sasl.mechanism is missing".to_string()),
        };
        let needed = |name: &str| property(name).ok_or_else(|| format!("{name} is missing"));
        let (username, password) = (needed("sasl.username")?, needed("sasl.password")?);
        Ok(Credentials { mechanism, username, password: Password::new(password) })
    }

    pub(crate) fn username_and_password(&self) -> (&str, &str) {
        (&self.username, &self.password.text)
    }

    pub fn mechanism(&self) -> &'static str {
        match self.mechanism {
            Mechanism::Plain => "PLAIN",
            Mechanism::ScramSha256 => "SCRAM-SHA-256",
            Mechanism::ScramSha512 => "SCRAM-SHA-512",
        }
    }

    /// The client's first message, and for SCRAM the state with which the exchange continues.
    pub fn first_message(&self) -> (Vec<u8>, Option<Scram>) {
        let algorithms = match self.mechanism {
            Mechanism::Plain => {
                let message = format!("\0{}\0{}", self.username, self.password.text);
                return (message.into_bytes(), None);
            }
            Mechanism::ScramSha256 => {
                (pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256, &digest::SHA256)
            }
            Mechanism::ScramSha512 => {
                (pbkdf2::PBKDF2_HMAC_SHA512, hmac::HMAC_SHA512, &digest::SHA512)
            }
        };
        let mut random = [0; 24];
        ring::rand::SystemRandom::new().fill(&mut random).expect("the system has random numbers");
        let nonce = BASE64.encode(random);
        let username = self.username.replace('=', "=3D").replace(',', "=2C");
        let first = format!("n={username},r={nonce}");
        let message = format!("n,,{first}").into_bytes();
        (message, Some(Scram { algorithms, password: self.password.clone(), nonce, first }))
    }
}

type Algorithms = (pbkdf2::Algorithm, hmac::Algorithm, &'static digest::Algorithm);

/// An exchange of SCRAM after the client's first message.
pub struct Scram {
    algorithms: Algorithms,
    password: Arc<Password>,
    nonce: String,
    /// The first message without its header.
    first: String,
}

/// The client's last message, and the signature that only a server with the credentials can send.
pub struct Proof {
    pub message: String,
    server_signature: hmac::Tag,
}

impl Scram {
    /// Computes the proof that the client knows the password (RFC 5802, section 3). `response` is
    /// the server's first message: `r=NONCE,s=SALT,i=ITERATIONS`.
    pub fn prove(&self, response: &[u8]) -> Result<Proof, String> {
        let response = String::from_utf8_lossy(response);
        let invalid = || format!("the broker's SCRAM message is invalid: {response}");
        // The server appends its own nonce to that of the client.
        let both_nonces = attribute(&response, "r")
            .filter(|nonces| nonces.starts_with(&self.nonce) && nonces.len() > self.nonce.len())
            .ok_or_else(invalid)?;
        let salt = attribute(&response, "s").and_then(|salt| BASE64.decode(salt).ok());
        let iterations = attribute(&response, "i").and_then(|count| count.parse().ok());
        let iterations =
            iterations.filter(|count| ITERATIONS.contains(count)).and_then(NonZeroU32::new);
        let (salt, iterations) = salt.zip(iterations).ok_or_else(invalid)?;

        let (_, signing, hash) = self.algorithms;
        let salted = self.password.salted(self.algorithms, Salting { salt, iterations });
        let sign = |key: &[u8], text: &[u8]| hmac::sign(&hmac::Key::new(signing, key), text);
        // "biws" is the encoded header "n,,": no channel binding.
        let without_proof = format!("c=biws,r={both_nonces}");
        let auth_message = format!("{},{response},{without_proof}", self.first);
        let client_key = sign(&salted, b"Client Key");
        let stored_key = digest::digest(hash, client_key.as_ref());
        let client_signature = sign(stored_key.as_ref(), auth_message.as_bytes());
        let pairs = client_key.as_ref().iter().zip(client_signature.as_ref());
        let proof: Vec<u8> = pairs.map(|(key, signature)| key ^ signature).collect();
        let server_key = sign(&salted, b"Server Key");
        let server_signature = sign(server_key.as_ref(), auth_message.as_bytes());
        let message = format!("{without_proof},p={}", BASE64.encode(proof));
        Ok(Proof { message, server_signature })
    }
}

impl Proof {
    /// Checks the server's last message.
    pub fn check(&self, response: &[u8]) -> Result<(), String> {
        let response = String::from_utf8_lossy(response);
        let signature = attribute(&response, "v").and_then(|text| BASE64.decode(text).ok());
        match signature.is_some_and(|signature| signature == self.server_signature.as_ref()) {
            true => Ok(()),
            false => Err("the broker does not know the password (wrong SCRAM signature)".into()),
        }
    }
}

fn attribute<'a>(message: &'a str, name: &str) -> Option<&'a str> {
    message.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scram(password: &str, nonce: &str, first: &str) -> Scram {
        let algorithms = (pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256, &digest::SHA256);
        let [password, nonce, first] = [password, nonce, first].map(str::to_string);
        Scram { algorithms, password: Password::new(password), nonce, first }
    }

    /// The example of RFC 7677, section 3.
    #[test]
    fn scram_gives_the_proof_and_the_signature_of_the_standard() {
        let nonce = "rOprNGfwEbeRWgbNEkqO";
        let response =
            b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,\
              i=4096";
        let proof = scram("pencil", nonce, &format!("n=user,r={nonce}")).prove(response).unwrap();
        let expected = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
            p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        assert_eq!(proof.message, expected);
        assert_eq!(proof.check(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="), Ok(()));
        assert!(proof.check(b"v=AAAA").is_err() && proof.check(b"e=other-error").is_err());
    }

    #[test]
    fn the_password_is_salted_again_only_for_another_salt() {
        let scram = scram("p", "abc", "n=u,r=abc");
        let proof =
            |salt| scram.prove(format!("r=abcd,s={salt},i=4096").as_bytes()).unwrap().message;
        let first = proof("AAAA");
        lock(&scram.password.salted).as_mut().expect("it is kept").1.fill(0);
        assert_ne!(proof("AAAA"), first, "what was kept is used");
        proof("BBBB");
        assert_eq!(proof("AAAA"), first);
    }

    #[test]
    fn a_server_cannot_choose_the_nonce_or_a_weak_hash() {
        let is_accepted =
            |response: &str| scram("p", "abc", "n=u,r=abc").prove(response.as_bytes()).is_ok();
        assert!(is_accepted("r=abcd,s=AAAA,i=4096"));
        for wrong in [
            "r=abc,s=AAAA,i=4096",
            "r=xabcd,s=AAAA,i=4096",
            "r=abcd,s=AAAA,i=1",
            "r=abcd",
            "",
            "e=x",
        ] {
            assert!(!is_accepted(wrong), "{wrong}");
        }
    }

    #[test]
    fn missing_properties_are_named_and_passwords_are_not_printed() {
        let mut properties = BTreeMap::new();
        for (name, value) in [
            ("sasl.mechanism", "SCRAM-SHA-512"),
            ("sasl.username", "ann"),
            ("sasl.password", "secret"),
        ] {
            assert_eq!(
                Credentials::from_properties(&properties).unwrap_err(),
                format!("{name} is missing")
            );
            properties.insert(name.to_string(), value.to_string());
        }
        let credentials = Credentials::from_properties(&properties).unwrap();
        assert_eq!(format!("{credentials:?}"), "SCRAM-SHA-512 as ann");
    }
}
