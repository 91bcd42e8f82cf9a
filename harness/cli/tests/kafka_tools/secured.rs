//! Apache Kafka as an external cluster that demands TLS and SCRAM, or an access token.

use crate::cluster::{CLUSTER_ID, NodeProcess, format_storage, free_port};
use crate::{oauth, tools};
use std::path::Path;
use std::process::{Command, Output};
use tempfile::TempDir;

const PASSWORD: &str = "store-secret";

const PROPERTIES: &str = r#"
process.roles=broker,controller
node.id=7
controller.quorum.voters=7@localhost:CONTROLLER_PORT
listeners=SASL_SSL://localhost:BROKER_PORT,OAUTH://localhost:OAUTH_PORT,CONTROLLER://localhost:CONTROLLER_PORT
controller.listener.names=CONTROLLER
inter.broker.listener.name=SASL_SSL
listener.security.protocol.map=CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL,OAUTH:SASL_PLAINTEXT
sasl.enabled.mechanisms=SCRAM-SHA-512
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="admin-secret";
listener.name.oauth.sasl.enabled.mechanisms=OAUTHBEARER
listener.name.oauth.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;
listener.name.oauth.oauthbearer.connections.max.reauth.ms=3000
ssl.keystore.location=DIR/store.p12
ssl.keystore.password=store-secret
ssl.keystore.type=PKCS12
ssl.truststore.location=DIR/store.p12
ssl.truststore.password=store-secret
ssl.truststore.type=PKCS12
log.dirs=DIR/data
offsets.topic.replication.factor=1
group.initial.rebalance.delay.ms=0
"#;

pub const PLAN: &str = r#"
schema = 1
name   = "secured"

[topic]
partitions = 2

[workload]
name      = "groups"
producers = 1
consumers = 2
rate      = "200/s"

[[fault]]
name = "kill-producer"
from = "1s"
for  = "500ms"

[time]
setup    = "300s"
warm_up  = "300s"
baseline = "2s"
run      = "3s"
heal     = "120s"
settle   = "120s"
check    = "120s"
deadline = "20s"
"#;

const CLUSTER: &str = r#"
[target]
kind      = "external"
bootstrap = ["localhost:BROKER_PORT"]

[target.client]
"security.protocol" = "SASL_SSL"
"sasl.mechanism"    = "SCRAM-SHA-512"
"sasl.username"     = "highwater"
"sasl.password"     = { env = "HIGHWATER_TEST_PASSWORD" }
"ssl.truststore.location" = "store.p12"
"ssl.truststore.password" = { env = "HIGHWATER_TEST_STORE_PASSWORD" }
"#;

pub fn run(program: &str, arguments: &[&str], dir: &Path) {
    let output = Command::new(program).args(arguments).current_dir(dir).output();
    let output = output.unwrap_or_else(|error| panic!("{program}: {error}"));
    assert!(output.status.success(), "{program} {arguments:?}: {output:?}");
}

fn highwater(dir: &Path, password: &str) -> Output {
    let arguments = ["run", "plan.toml", "--cluster", "cluster.toml", "--seed", "5", "--json"];
    let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
    command.args(arguments).current_dir(dir);
    command.env("HIGHWATER_TEST_PASSWORD", password).env("HIGHWATER_TEST_STORE_PASSWORD", PASSWORD);
    command.output().expect("the binary under test runs")
}

/// Starts a node with the `server.properties` in `path`, and two users of SCRAM.
pub fn start(home: &Path, path: &Path, broker_port: u16) -> NodeProcess {
    skipped::needs_whole_machine();
    let users = ["name=admin,password=admin-secret", "name=highwater,password=hw-sesame"];
    format_storage(home, path, CLUSTER_ID, &users);
    // Only GSSAPI reads `krb5.conf`.
    let java_options = ["-Djava.security.krb5.conf=krb5.conf", "-Xmx400m"];
    let mut broker = NodeProcess::kafka(home, path, &java_options);
    // A node listens when it is registered.
    broker.wait_until_listening("localhost", broker_port);
    broker
}

#[test]
fn a_cluster_with_tls_and_scram_is_tested() {
    let Some(home) = tools::home() else { return };
    let dir = TempDir::new().expect("a temporary directory");
    let path = dir.path();
    let [broker_port, oauth_port, controller_port] = [(); 3].map(|()| free_port());
    for (name, text) in
        [("server.properties", PROPERTIES), ("plan.toml", PLAN), ("cluster.toml", CLUSTER)]
    {
        let text = text
            .replace("BROKER_PORT", &broker_port.to_string())
            .replace("OAUTH_PORT", &oauth_port.to_string())
            .replace("CONTROLLER_PORT", &controller_port.to_string())
            .replace("DIR", &path.display().to_string());
        std::fs::write(path.join(name), text).expect("written");
    }
    let store = ["-alias", "kafka", "-keystore", "store.p12", "-storepass", PASSWORD];
    let key =
        ["-genkeypair", "-keyalg", "EC", "-dname", "CN=localhost", "-ext", "SAN=dns:localhost"];
    // Like the self-signed certificates of openssl, it may sign others.
    let key = [&key[..], &["-ext", "BC:critical=ca:true"]].concat();
    run(
        "keytool",
        &[&key[..], &["-storetype", "PKCS12", "-validity", "30"], &store].concat(),
        path,
    );
    let _broker = start(&home, path, broker_port);

    let refused = highwater(path, "wrong");
    let error = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(3), "{error}");
    assert!(error.contains("SASL_AUTHENTICATION_FAILED") && !error.contains("wrong"), "{error}");

    let output = highwater(path, "hw-sesame");
    let error = String::from_utf8_lossy(&output.stderr).into_owned();
    let verdict: serde_json::Value = serde_json::from_slice(&output.stdout).expect(&error);
    assert_eq!(verdict["verdict"], "held", "{}\n{error}", verdict["because"]);
    assert!(verdict["counts"]["ok"].as_u64().is_some_and(|ok| ok > 100), "{}", verdict["counts"]);
    // No file of the run has the password.
    let found = Command::new("grep").args(["-rl", "hw-sesame", "store"]).current_dir(path).output();
    let found = String::from_utf8_lossy(&found.expect("grep runs").stdout).into_owned();
    assert_eq!(found, "", "the password is in these files");

    oauth::assert_tokens_are_renewed(path, oauth_port);
}
