//! Sends the HTTP requests that act on nodes.

use super::{HttpAction, secret, shortened};
use reqwest::header::CONTENT_TYPE;
use std::error::Error;
use std::time::Duration;

/// The response, if its status is an expected one.
pub(super) fn send(action: &HttpAction) -> Result<String, String> {
    let HttpAction { request, headers, directory, timeout_ms } = action;
    let builder = http_client::builder(http_client::system_authorities());
    let client = builder.timeout(Duration::from_millis(*timeout_ms)).build();
    let client = client.map_err(|error| reason(&error))?;
    let method = reqwest::Method::from_bytes(request.method.as_bytes());
    let method = method.map_err(|error| error.to_string())?;
    let mut sent = client.request(method, &request.url);
    if let Some(body) = &request.body {
        sent = sent.body(body.clone());
        if !headers.keys().any(|name| name.eq_ignore_ascii_case(CONTENT_TYPE.as_str())) {
            sent = sent.header(CONTENT_TYPE, "application/json");
        }
    }
    for (name, value) in headers {
        let value = secret::read(value, directory);
        let value = value.map_err(|why| format!("the header {name}: {why}"))?;
        sent = sent.header(name, value);
    }
    let answer = sent.send().map_err(|error| reason(&error))?;
    let status = answer.status();
    let body = answer.bytes().map_err(|error| reason(&error))?;
    let printed = format!("{status} {}", shortened(&body)).trim_end().to_string();
    let is_expected = match request.status.is_empty() {
        true => status.is_success(),
        false => request.status.contains(&status.as_u16()),
    };
    if is_expected { Ok(printed) } else { Err(format!("the server answered {printed}")) }
}

/// The error with its causes, of which the last one says most.
fn reason(error: &reqwest::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text += &format!(": {error}");
        cause = error.source();
    }
    text
}
