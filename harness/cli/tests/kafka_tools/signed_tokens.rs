//! A bundled node that demands signed access tokens of Kafka's tools.

use crate::cluster::{NodeProcess, add_properties, free_port};
use crate::tools;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// Contains keys, and a token for each algorithm.
const KEYS: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../broker/auth/src/sasl/signed_token/tokens.json");

const PROPERTIES: &str = "
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@localhost:CONTROLLER_PORT
listeners=CLIENTS://localhost:CLIENT_PORT,BROKERS://localhost:0,CONTROLLER://\
    localhost:CONTROLLER_PORT
listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,BROKERS:PLAINTEXT,CONTROLLER:PLAINTEXT
controller.listener.names=CONTROLLER
inter.broker.listener.name=BROKERS
sasl.enabled.mechanisms=OAUTHBEARER
listener.name.clients.oauthbearer.sasl.server.callback.handler.class=org.apache.kafka.common.\
    security.oauthbearer.OAuthBearerValidatorCallbackHandler
listener.name.clients.oauthbearer.sasl.oauthbearer.jwks.endpoint.url=file://KEYS
log.dirs=DIR/data
";

/// Starts the node, and returns its address.
fn start(dir: &Path) -> (NodeProcess, String) {
    let port = free_port();
    let text = PROPERTIES
        .replace("CLIENT_PORT", &port.to_string())
        .replace("CONTROLLER_PORT", &free_port().to_string())
        .replace("KEYS", KEYS)
        .replace("DIR", &dir.display().to_string());
    add_properties(dir, &text);
    (NodeProcess::bundled(dir), format!("localhost:{port}"))
}

/// Creates a topic with this token. Returns the output of the tool.
fn create_topic(home: &Path, dir: &Path, bootstrap: &str, topic: &str, token: &str) -> String {
    let file = dir.join("token");
    std::fs::write(&file, token).expect("written");
    let url = format!("file://{}", file.display());
    let handler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler";
    let module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
    let client = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
         sasl.login.callback.handler.class={handler}\nsasl.jaas.config={module} required;\n\
         sasl.oauthbearer.token.endpoint.url={url}\n"
    );
    let properties = dir.join("client.properties");
    std::fs::write(&properties, client).expect("written");
    let output = Command::new("java")
        .arg(format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}"))
        .args(["-cp", &home.join("libs/*").display().to_string()])
        .args(["org.apache.kafka.tools.TopicCommand", "--bootstrap-server", bootstrap])
        .args(["--command-config", &properties.display().to_string()])
        .args(["--create", "--topic", topic])
        .output()
        .expect("java starts");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[test]
fn a_bundled_node_demands_signed_tokens() {
    let Some(home) = tools::home() else { return };
    let dir = TempDir::new().expect("a temporary directory");
    let dir = dir.path();
    let (node, bootstrap) = start(dir);
    let keys = std::fs::read_to_string(KEYS).expect("keys");
    let keys: serde_json::Value = serde_json::from_str(&keys).expect("JSON");
    let token = |algorithm: &str| keys["tokens"][algorithm].as_str().expect("a token").to_owned();

    for algorithm in ["RS256", "ES384"] {
        let output = create_topic(&home, dir, &bootstrap, algorithm, &token(algorithm));
        assert!(output.contains(&format!("Created topic {algorithm}.")), "{output}");
    }
    let [signed, other] = ["RS256", "PS384"].map(token);
    let (signed, _) = signed.rsplit_once('.').expect("a signature");
    let (_, signature) = other.rsplit_once('.').expect("a signature");
    let output = create_topic(&home, dir, &bootstrap, "forged", &format!("{signed}.{signature}"));
    assert!(output.contains(r#"{"status":"invalid_token"}"#), "{output}");
    let log = node.log();
    assert!(log.contains("the token is invalid: its signature is wrong"), "{log}");
}
