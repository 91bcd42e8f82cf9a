//! Tokens of a token endpoint that a test plays.

use super::*;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread::JoinHandle;

/// Responds to one request after the other, and returns them.
fn endpoint(responses: Vec<(&'static str, &'static str)>) -> (String, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/token", listener.local_addr().expect("its address"));
    let served = std::thread::spawn(move || {
        let mut requests = Vec::new();
        for (status, body) in responses {
            let (mut stream, _) = listener.accept().expect("a request");
            let (mut request, mut piece) = (String::new(), [0; 4096]);
            while !request.contains("grant_type=") {
                let read = stream.read(&mut piece).expect("a request");
                request.push_str(&String::from_utf8_lossy(&piece[..read]));
            }
            let length = body.len();
            let response = format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n{body}");
            stream.write_all(response.as_bytes()).expect("sent");
            requests.push(request);
        }
        requests
    });
    (url, served)
}

fn tokens_of(url: &str) -> Tokens {
    let properties = [
        ("token.endpoint.url", url),
        ("client.id", "highwater"),
        ("client.secret", "sesame"),
        ("scope", "kafka"),
        ("extensions", "logicalCluster=lkc-1"),
    ];
    let properties = properties.map(|(name, value)| (format!("{PREFIX}{name}"), value.to_string()));
    Tokens::from_properties(&BTreeMap::from(properties), None, &[]).expect("valid properties")
}

fn text(tokens: &Tokens) -> Result<String, String> {
    tokens.current().map(|token| token.text)
}

#[test]
fn a_token_is_requested_once_and_again_before_it_expires() {
    let (url, served) = endpoint(vec![
        ("200 OK", r#"{"access_token": "first", "expires_in": 0}"#),
        ("200 OK", r#"{"access_token": "second", "expires_in": 3600}"#),
    ]);
    let tokens = tokens_of(&url);
    let first = tokens.current().expect("a token").message();
    assert_eq!(first, b"n,,\x01auth=Bearer first\x01logicalCluster=lkc-1\x01\x01");
    assert_eq!(text(&tokens).as_deref(), Ok("second"));
    assert_eq!(text(&tokens).as_deref(), Ok("second"));
    let requests = served.join().expect("served");
    assert!(requests[0].contains("grant_type=client_credentials&scope=kafka"), "{requests:?}");
    // highwater:sesame
    assert!(requests[0].contains("Basic aGlnaHdhdGVyOnNlc2FtZQ=="), "{requests:?}");
}

#[test]
fn the_old_token_is_used_while_the_endpoint_fails() {
    let (url, _) = endpoint(vec![("503 Service Unavailable", "")]);
    let tokens = tokens_of(&url);
    // Nine tenths of its lifetime have passed.
    let obtained = SystemTime::now().checked_sub(Duration::from_secs(9_000)).expect("a time");
    let lifetime = Duration::from_secs(10_000);
    let token = Token { text: "old".to_string(), obtained, lifetime };
    *lock(&tokens.latest) = Some(token);
    assert_eq!(text(&tokens).as_deref(), Ok("old"));
    let failure = lock(&tokens.failure).clone();
    assert!(failure.is_some_and(|(_, why)| why.contains("503")), "it is kept for the backoff");
    assert_eq!(tokens.problem(), None);
    lock(&tokens.latest).as_mut().expect("a token").lifetime = Duration::ZERO;
    assert!(tokens.problem().is_some_and(|why| why.contains("503")));
}

#[test]
fn refused_credentials_are_reported_without_the_secret() {
    let body = r#"{"error": "invalid_client", "error_description": "unknown client"}"#;
    let (url, _) = endpoint(vec![("401 Unauthorized", body)]);
    let error = text(&tokens_of(&url)).expect_err("refused");
    assert!(error.contains("401 Unauthorized invalid_client: unknown client; check"), "{error}");
    let error = text(&tokens_of("http://127.0.0.1:1/?sesame")).expect_err("unreachable");
    assert!(error.starts_with("the token endpoint 127.0.0.1:1: "), "{error}");
    assert!(!error.contains("sesame"), "{error}");
}

#[test]
fn a_provided_token_is_checked() {
    let current = |text: String| {
        let read: ReadSecret = Arc::new(move || Ok(text.clone()));
        Tokens::from_properties(&BTreeMap::new(), Some(read), &[])?
            .current()
            .map(|token| token.text)
    };
    assert_eq!(current("opaque".to_string()).as_deref(), Ok("opaque"));
    let token_with = |claims: &str| format!("e30.{}.", URL_SAFE_NO_PAD.encode(claims));
    assert!(current(token_with(r#"{"exp": 1}"#)).expect_err("expired").contains("has expired"));
    assert!(current(token_with(r#"{"exp": 99999999999}"#)).is_ok());
    assert!(current("a\u{1}b=c".to_string()).expect_err("invalid").contains("RFC 6750"));
    let neither = Tokens::from_properties(&BTreeMap::new(), None, &[]).err().expect("no source");
    assert!(neither.contains("either"), "{neither}");
}
