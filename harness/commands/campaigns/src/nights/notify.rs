//! Sends the summary of a night to a command or to a web hook, and its metrics to a file or to a
//! Pushgateway.

use reqwest::blocking::{Client, RequestBuilder};
use rustix::process::{Pid, Signal, kill_process_group};
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Sends the summary. `to` is a URL, which gets it as JSON (`{"text": …}`, as Slack, Mattermost and
/// Teams accept it), or a shell command, which gets it as standard input.
///
/// # Errors
/// The web hook or the command fails, or takes more than 30 s.
pub fn send(to: &str, summary: &str) -> Result<(), String> {
    let summary = &secrets::mask(summary);
    match is_url(to) {
        true => request("the web hook", to, |client, url| {
            client.post(url).json(&serde_json::json!({ "text": summary }))
        }),
        false => run(to, summary, TIMEOUT),
    }
}

/// Replaces all metrics at `to`, which is the URL of a group in a Pushgateway, or a file.
///
/// # Errors
/// The Pushgateway fails or takes more than 30 s, or the file cannot be replaced.
pub fn publish(to: &str, metrics: &str) -> Result<(), String> {
    let metrics = secrets::mask(metrics).into_owned();
    if is_url(to) {
        return request("the Pushgateway", to, |client, url| {
            client.put(url).header("content-type", reports::prometheus::CONTENT_TYPE).body(metrics)
        });
    }
    // The node exporter may read the file at any time.
    let draft = format!("{to}.new");
    let written = std::fs::write(&draft, metrics).and_then(|()| std::fs::rename(&draft, to));
    written.map_err(|error| format!("{to}: {error}"))
}

fn is_url(to: &str) -> bool {
    to.starts_with("http://") || to.starts_with("https://")
}

fn request(
    server: &str,
    url: &str,
    build: impl FnOnce(&Client, reqwest::Url) -> RequestBuilder,
) -> Result<(), String> {
    let client = http_client::builder(http_client::system_authorities()).timeout(TIMEOUT).build();
    let client = client.map_err(|error| error.to_string())?;
    // Errors name only the host: the rest of the address may be a secret.
    let url = reqwest::Url::parse(url).map_err(|error| format!("{server}'s URL: {error}"))?;
    let hook = format!("{server} at {}", url.host_str().unwrap_or_default());
    let answer = build(&client, url).send();
    let answer = answer
        .map_err(|error| format!("{hook}: {:#}", anyhow::Error::from(error.without_url())))?;
    match answer.status().is_success() {
        true => Ok(()),
        false => Err(format!("{hook} answered {}", answer.status())),
    }
}

/// Runs a shell command with the summary as its input. Kills all its processes after `timeout`: a
/// night has to end.
fn run(command: &str, summary: &str, timeout: Duration) -> Result<(), String> {
    // Errors name only the program: its arguments and variables may be secrets.
    let mut words = command.split_whitespace().take_while(|word| !word.contains(['"', '\'']));
    let program = words.find(|word| !word.contains('=')).unwrap_or("sh");
    let failed = |error: std::io::Error| format!("`{program}`: {error}");
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(command).stdin(Stdio::piped()).process_group(0);
    let mut child = shell.spawn().map_err(failed)?;
    let group = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
    let (sender, ended) = channel();
    let summary = summary.to_string();
    let wait = move || {
        if let Some(mut input) = child.stdin.take() {
            // A command may not read its input.
            let _ = input.write_all(summary.as_bytes());
        }
        let _ = sender.send(child.wait());
    };
    std::thread::Builder::new().name("notify".into()).spawn(wait).map_err(failed)?;
    let Ok(status) = ended.recv_timeout(timeout) else {
        let _ = group.map(|group| kill_process_group(group, Signal::KILL));
        return Err(format!("`{program}`: it did not end within {} s", timeout.as_secs()));
    };
    let status = status.map_err(failed)?;
    if status.success() { Ok(()) } else { Err(format!("`{program}`: {status}")) }
}

#[cfg(test)]
mod tests {
    use super::{run, send};
    use std::io::{Read, Write};
    use std::net::TcpListener;
    use std::time::Duration;

    /// Responds to one request with this status, and returns the request.
    fn web_hook(status: &'static str) -> (String, std::thread::JoinHandle<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}/hook?secret", listener.local_addr().expect("its address"));
        let served = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("a request");
            let mut request = String::new();
            let mut piece = [0; 4096];
            while !request.contains("}") {
                let read = stream.read(&mut piece).expect("a request");
                request.push_str(&String::from_utf8_lossy(&piece[..read]));
            }
            let answer = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
            stream.write_all(answer.as_bytes()).expect("sent");
            request
        });
        (url, served)
    }

    #[test]
    fn a_web_hook_gets_the_summary_and_its_errors_are_reported_without_its_path() {
        let (url, served) = web_hook("200 OK");
        assert_eq!(send(&url, "held"), Ok(()));
        assert!(served.join().expect("served").contains("{\"text\":\"held\"}"));
        let (url, _) = web_hook("500 Internal Server Error");
        let error = send(&url, "held").expect_err("refused");
        assert_eq!(error, "the web hook at 127.0.0.1 answered 500 Internal Server Error");
        let error = send("http://127.0.0.1:1/secret", "held").expect_err("nobody listens");
        assert!(error.contains("refused") && !error.contains("secret"), "{error}");
    }

    #[test]
    fn a_command_gets_the_summary_as_its_input() {
        assert_eq!(send("grep -q held", "held"), Ok(()));
        assert_eq!(send("TOKEN=secret exit 3", "held"), Err("`exit`: exit status: 3".to_string()));
        let error = run("sleep 1000 & sleep 1000", "held", Duration::from_millis(50));
        assert!(error.expect_err("it hangs").contains("did not end"));
    }
}
