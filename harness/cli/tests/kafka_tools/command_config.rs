//! `--command-config` with the files that people use with Kafka's tools, and every kind of client,
//! on Apache Kafka.

use crate::cluster::{NodeProcess, add_properties, free_port};
use crate::secured::{self, PLAN};
use crate::{oauth, tools};
use std::path::Path;
use std::process::{Command, Output};
use tempfile::TempDir;

/// A root, an intermediate authority, and certificates of the broker and of a client, whose key is
/// not in PKCS#8.
const CERTIFICATES: &str = r#"
new() { name=$1; shift; openssl ecparam -name prime256v1 -genkey -noout -out $name.key; openssl req -x509 -key $name.key -subj /CN=$name -out $name.pem "$@"; }
new root
new issuer -CA root.pem -CAkey root.key
for name in localhost client; do
  new $name -CA issuer.pem -CAkey issuer.key -addext basicConstraints=CA:false -addext subjectAltName=DNS:$name
  openssl pkcs12 -export -in $name.pem -inkey $name.key -certfile issuer.pem -out $name.p12 -passout pass:store-secret
done
keytool -importcert -noprompt -file issuer.pem -keystore issuer.jks -storetype JKS -storepass store-secret
"#;

const SERVER: &str = "
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@localhost:PORT_0
listeners=CONTROLLER://localhost:PORT_0,PLAINTEXT://localhost:PORT_1,SASL_SSL://localhost:PORT_2
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL
sasl.enabled.mechanisms=SCRAM-SHA-512,OAUTHBEARER
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.\
    ScramLoginModule required;
listener.name.sasl_ssl.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.\
    OAuthBearerLoginModule required;
listener.name.sasl_ssl.ssl.client.auth=required
connections.max.reauth.ms=5000
ssl.keystore.location=localhost.p12
ssl.keystore.password=store-secret
ssl.truststore.location=issuer.jks
ssl.truststore.password=store-secret
log.dirs=data
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
share.coordinator.state.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
";

/// The truststore lacks the root.
const STORES: &str = "
ssl.truststore.location=issuer.jks
ssl.truststore.password=store-secret
ssl.keystore.location=client.p12
ssl.keystore.password=store-secret
";

const SCRAM: &str = r#"
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
    username="highwater" password="hw-sesame";
"#;

const OAUTH: &str = r#"
enable.ssl.certificate.verification=false
ssl.certificate.location=client.pem
ssl.key.location=client.key
sasl.mechanism=OAUTHBEARER
sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler
sasl.oauthbearer.token.endpoint.url=http://ENDPOINT/token
sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
    clientId="highwater" clientSecret="hw-sesame" extension_logicalCluster="lkc-1";
"#;

/// Java replaces a token in the last tenth of its lifetime, which must be longer than a login on a
/// busy machine.
const TOKEN_LIFETIME_S: u64 = 20;

struct Node {
    _broker: NodeProcess,
    address: String,
    dir: TempDir,
}

impl Node {
    /// `more`: further properties.
    fn start(home: &Path, dir: TempDir, more: &str) -> Node {
        secured::run("sh", &["-ec", CERTIFICATES], dir.path());
        let ports = [(); 3].map(|()| free_port());
        let mut server = format!("{SERVER}{more}");
        for (number, port) in ports.iter().enumerate() {
            server = server.replace(&format!("PORT_{number}"), &port.to_string());
        }
        add_properties(dir.path(), &server);
        std::fs::write(dir.path().join("plan.toml"), PLAN).expect("written");
        let broker = secured::start(home, dir.path(), ports[2]);
        Node { _broker: broker, address: format!("localhost:{}", ports[2]), dir }
    }

    fn highwater(&self, command: &str, client: &[&str]) -> Output {
        let path = self.dir.path();
        let client = format!("security.protocol=SASL_SSL\n{}", client.concat());
        std::fs::write(path.join("client.properties"), client).expect("written");
        Command::new(env!("CARGO_BIN_EXE_highwater"))
            .arg(command)
            .args([
                "plan.toml",
                "--bootstrap",
                &self.address,
                "--command-config",
                "client.properties",
            ])
            .env("KRB5_CONFIG", path.join("krb5.conf"))
            .env("KRB5CCNAME", path.join("tickets"))
            .current_dir(path)
            .output()
            .expect("the binary under test runs")
    }

    fn assert_holds(&self, workload: &str, client: &[&str]) {
        let mut plan = PLAN.replace("groups", workload).replace("consumers = 2", "consumers = 1");
        if client.concat().contains("OAUTHBEARER") {
            plan = plan.replace("\"3s\"", &format!("\"{TOKEN_LIFETIME_S}s\""));
        }
        if workload == "transactions" {
            plan = plan.replace("kill-producer", "fence").replace("for  = \"500ms\"", "");
        }
        std::fs::write(self.dir.path().join("plan.toml"), plan).expect("written");
        let output = self.highwater("run", client);
        let printed =
            String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
        if printed.contains("the workload streams needs") {
            return skipped::skip(
                "a JDK and the jar of Kafka Streams (harness/dev/scripts/get-kafka.sh)",
            );
        }
        assert!(output.status.success(), "{workload}: {printed}");
        assert!(!printed.contains("Kafka Streams exited"), "{printed}");
        let search = "! grep -rlE 'hw-sesame|store-secret|PRIVATE KEY|eyJhbGci' store";
        secured::run("sh", &["-c", search], self.dir.path());
    }

    fn assert_refused(&self, client: &[&str], advice: &str) {
        for command in ["doctor", "run"] {
            let output = self.highwater(command, client);
            let printed =
                String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
            let printed = printed.split_whitespace().collect::<Vec<_>>().join(" ");
            assert_eq!(output.status.code(), Some(3), "{printed}");
            assert!(printed.contains(advice), "{command} should say `{advice}`: {printed}");
        }
    }
}

#[test]
fn every_client_logs_in_to_apache_kafka() {
    let Some(home) = tools::home() else { return };
    let node = Node::start(&home, TempDir::new().expect("a directory"), "");
    node.assert_holds("transactions", &[STORES, SCRAM]);
    for (wrong, advice) in [
        ("sasl.password=another-one", "check sasl.username and sasl.password"),
        ("sasl.mechanism=PLAIN", "does not accept sasl.mechanism PLAIN"),
        ("security.protocol=PLAINTEXT", "security.protocol"),
        ("ssl.truststore.location=client.pem", "the TLS handshake failed"),
        // Only librdkafka refuses this one.
        ("ssl.truststore.location=localhost.pem", "add the authority"),
    ] {
        node.assert_refused(&[STORES, SCRAM, wrong], advice);
    }
    node.assert_holds("streams", &[STORES, SCRAM]);
    let with_tokens = OAUTH.replace("ENDPOINT", &oauth::endpoint(TOKEN_LIFETIME_S).0);
    for workload in ["transactions", "share-groups", "streams"] {
        node.assert_holds(workload, &[&with_tokens]);
    }
}

#[cfg(feature = "kerberos")]
mod kerberos;
