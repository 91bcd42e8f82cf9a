//! A bundled cluster that demands TLS and SASL of Kafka's tools, and of its own nodes.

use crate::cluster::{NodeProcess, add_properties, free_port};
use crate::tools::{self, Tools};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const NODES: usize = 3;

const PROPERTIES: &str = r#"
process.roles=broker,controller
node.id=NODE
controller.quorum.voters=VOTERS
listeners=CLIENTS://localhost:CLIENT_PORT,CERTIFIED://localhost:CERTIFIED_PORT,CONTROLLER://localhost:CONTROLLER_PORT
listener.security.protocol.map=CLIENTS:SASL_SSL,CERTIFIED:SSL,CONTROLLER:SASL_SSL
controller.listener.names=CONTROLLER
inter.broker.listener.name=CLIENTS
ssl.keystore.location=DIR/node.p12
ssl.keystore.password=store-secret
ssl.truststore.location=DIR/trusted.jks
ssl.truststore.password=store-secret
listener.name.certified.ssl.client.auth=required
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.mechanism.controller.protocol=PLAIN
listener.name.clients.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
listener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  username="node" password="node-secret" user_node="node-secret" user_admin="admin-secret";
listener.name.clients.connections.max.reauth.ms=2000
delegation.token.secret.key=token-secret
listener.name.controller.sasl.enabled.mechanisms=PLAIN
listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  username="node" password="node-secret" user_node="node-secret";
log.dirs=DIR/NODE
offsets.topic.replication.factor=3
group.initial.rebalance.delay.ms=0
"#;

/// A self-signed certificate, with its key in `node.pem`.
fn create_certificate(dir: &Path, organization: &str) {
    std::fs::create_dir_all(dir).expect("a directory");
    let subject = format!("/O={organization}/CN=localhost");
    let arguments = [
        "req",
        "-x509",
        "-nodes",
        "-days",
        "30",
        "-newkey",
        "rsa:2048",
        "-subj",
        &subject,
        "-addext",
        "subjectAltName=DNS:localhost",
        "-keyout",
        "key.pem",
        "-out",
        "certificate.pem",
    ];
    let output = Command::new("openssl").args(arguments).current_dir(dir).output();
    let output = output.expect("openssl runs");
    assert!(output.status.success(), "{output:?}");
    let read = |name: &str| std::fs::read_to_string(dir.join(name)).expect(name);
    std::fs::write(dir.join("node.pem"), read("key.pem") + &read("certificate.pem"))
        .expect("written");
}

/// The same certificate in the formats of Java.
fn create_stores(dir: &Path) {
    for command in [
        "openssl pkcs12 -export -in node.pem -out node.p12 -passout pass:store-secret",
        "keytool -importcert -noprompt -file certificate.pem -keystore trusted.jks -storetype JKS \
         -storepass store-secret",
    ] {
        let mut words = command.split(' ');
        let program = words.next().expect("a program");
        let output = Command::new(program).args(words).current_dir(dir).output();
        let output = output.expect("it runs");
        assert!(output.status.success(), "{command}: {output:?}");
    }
}

fn start(dir: &Path) -> (Vec<NodeProcess>, [String; 2]) {
    let ports: Vec<u16> = (0..3 * NODES).map(|_| free_port()).collect();
    let voters: Vec<String> =
        (0..NODES).map(|at| format!("{}@localhost:{}", at + 1, ports[3 * at + 2])).collect();
    let nodes = (0..NODES).map(|at| {
        let text = PROPERTIES
            .replace("VOTERS", &voters.join(","))
            .replace("CLIENT_PORT", &ports[3 * at].to_string())
            .replace("CERTIFIED_PORT", &ports[3 * at + 1].to_string())
            .replace("CONTROLLER_PORT", &ports[3 * at + 2].to_string())
            .replace("DIR", &dir.display().to_string())
            .replace("NODE", &(at + 1).to_string());
        let directory = dir.join(format!("n{}", at + 1));
        add_properties(&directory, &text);
        NodeProcess::bundled(&directory)
    });
    let nodes: Vec<NodeProcess> = nodes.collect();
    let bootstrap = |nth: usize| {
        let addresses: Vec<String> =
            (0..NODES).map(|at| format!("localhost:{}", ports[3 * at + nth])).collect();
        addresses.join(",")
    };
    (nodes, [bootstrap(0), bootstrap(1)])
}

/// The configuration file of a client.
fn client(dir: &Path, name: &str, lines: &str) -> String {
    let path = dir.join(name).display().to_string();
    let text =
        format!("ssl.truststore.type=PEM\nssl.truststore.location=certificate.pem\n{lines}\n")
            .replace("certificate.pem", &dir.join("certificate.pem").display().to_string())
            .replace("node.pem", &dir.join("node.pem").display().to_string());
    std::fs::write(&path, text).expect("written");
    path
}

/// `options`: those of the login module.
fn with_login(dir: &Path, name: &str, mechanism: &str, module: &str, options: &str) -> String {
    let lines = format!(
        "security.protocol=SASL_SSL\nsasl.mechanism={mechanism}\n\
         sasl.jaas.config=org.apache.kafka.common.security.{module} required {options};"
    );
    client(dir, name, &lines)
}

fn with_scram(dir: &Path, name: &str, username: &str, password: &str, more: &str) -> String {
    let options = format!("username=\"{username}\" password=\"{password}\" {more}");
    with_login(dir, name, "SCRAM-SHA-512", "scram.ScramLoginModule", &options)
}

/// Creates a delegation token, and returns its id and its secret.
fn create_token(home: &Path, bootstrap: &str, login: &str) -> [String; 2] {
    let classes = home.join("libs/*").display().to_string();
    let tool = ["-cp", &classes, "org.apache.kafka.tools.DelegationTokenCommand"];
    let create = ["--bootstrap-server", bootstrap, "--command-config", login, "--create"];
    let lifetime = ["--max-life-time-period", "-1"];
    let output = Command::new("java").args([&tool[..], &create, &lifetime].concat()).output();
    let output = output.expect("java starts");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let line = text.lines().find(|line| line.contains("User:ann"));
    let mut fields = line.unwrap_or_else(|| panic!("{output:?}")).split_whitespace();
    [(); 2].map(|()| fields.next().expect("an id and a secret").to_owned())
}

/// Replaces certificates of the first node, at `address`, while it runs.
fn renew_certificates(tools: &Tools, admin: &str, dir: &Path, address: &str) {
    for (name, organization) in [("new", "Tests"), ("other", "Others")] {
        create_certificate(&dir.join(name), organization);
    }
    std::fs::write(dir.join("broken.pem"), "nothing").expect("written");
    let alter = |listener: &str, file: &str| {
        let file = dir.join(file).display().to_string();
        let setting = format!("listener.name.{listener}.ssl.keystore.location={file}");
        let broker = ["--entity-type", "brokers", "--entity-name", "1", "--alter", "--add-config"];
        [&["--command-config", admin], &broker[..], &[&setting]].concat().join("\n")
    };
    for (listener, file, reason) in [
        ("certified", "broken.pem", "it has no certificate in PEM format"),
        ("certified", "other/node.pem", "the new certificate is for CN=localhost,O=Others"),
        ("clients", "new/node.pem", "other nodes would not accept the new certificate"),
    ] {
        let arguments = alter(listener, file);
        tools.refuses("kafka-configs", &arguments.lines().collect::<Vec<_>>(), reason);
    }
    let served = || {
        let arguments = ["s_client", "-connect", address];
        let output = Command::new("openssl").args(arguments).stdin(Stdio::null()).output();
        String::from_utf8_lossy(&output.expect("openssl runs").stdout).into_owned()
    };
    let read = |file: &str| std::fs::read_to_string(dir.join(file)).expect("a certificate");
    assert!(served().contains(read("certificate.pem").trim()), "{}", served());
    let arguments = alter("certified", "new/node.pem");
    tools.run("kafka-configs", &arguments.lines().collect::<Vec<_>>());
    let new = read("new/certificate.pem");
    let deadline = Instant::now() + Duration::from_secs(30);
    while !served().contains(new.trim()) {
        assert!(Instant::now() < deadline, "{}", served());
    }
}

#[test]
fn a_bundled_cluster_demands_tls_and_passwords() {
    let Some(home) = tools::home() else { return };
    let dir = TempDir::new().expect("a temporary directory");
    let dir = dir.path();
    // Nodes and clients share it.
    create_certificate(dir, "Tests");
    create_stores(dir);
    let (_nodes, [clients, certified]) = start(dir);
    let tools = Tools::new(home.clone(), &clients);

    let admin = r#"username="admin" password="admin-secret""#;
    let admin = with_login(dir, "admin.properties", "PLAIN", "plain.PlainLoginModule", admin);
    let ann = ["--entity-type", "users", "--entity-name", "ann", "--alter"];
    let password = ["--add-config", "SCRAM-SHA-512=[password=ann-secret]"];
    tools
        .run("kafka-configs", &[&["--command-config", &admin], &ann[..], &password].concat())
        .assert_contains("Completed updating config for user ann.");

    let right = with_scram(dir, "right.properties", "ann", "ann-secret", "");
    let wrong = with_scram(dir, "wrong.properties", "ann", "other", "");
    let topic = ["--create", "--topic", "orders", "--replication-factor", "3"];
    let topic = [&topic[..], &["--config", "min.insync.replicas=3"]].concat();
    let refusal = "Authentication failed during authentication due to invalid credentials with \
                   SASL mechanism SCRAM-SHA-512";
    tools.refuses("kafka-topics", &[&["--command-config", &wrong], &topic[..]].concat(), refusal);
    tools
        .run("kafka-topics", &[&["--command-config", &right], &topic[..]].concat())
        .assert_contains("Created topic orders.");

    // A process writes in Ann's place, with a token that she has created. Its session ends after
    // two seconds, unless it logs in again, as Kafka's clients do.
    let [id, secret] = create_token(&home, &clients, &right);
    let token = with_scram(dir, "token.properties", &id, &secret, "tokenauth=\"true\"");
    let records = ["--topic", "orders", "--num-records", "300", "--record-size", "100"];
    let slowly =
        ["--throughput", "100", "--command-property", "acks=all", "--command-config", &token];
    tools
        .run("kafka-producer-perf-test", &[&records[..], &slowly].concat())
        .assert_contains("300 records sent")
        .assert_lacks("disconnected");

    let lines = "security.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location=node.pem";
    let certificate = client(dir, "certificate.properties", lines);
    let read = ["--topic", "orders", "--from-beginning", "--max-messages", "300"];
    Tools::new(home, &certified)
        .run("kafka-console-consumer", &[&["--command-config", &certificate], &read[..]].concat())
        .assert_contains("Processed a total of 300 messages");
    let first = certified.split(',').next().expect("an address");
    renew_certificates(&tools, &admin, dir, first);
}
