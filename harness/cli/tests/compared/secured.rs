//! A bundled node and a node of Apache Kafka that demand a password, and decide by access control
//! lists what a user may do.

use crate::cluster::{NodeProcess, add_properties};
use crate::kafka::{Kafka, Ports};
use std::path::Path;

/// The password of each user is the name and `-secret`. The controller's listener has no
/// authentication, so its clients are anonymous.
const PROPERTIES: &str = r#"
process.roles=broker,controller
node.id=1
highwater.cluster.id=AAAAAAAAAAAAAAAAAAAAAw
controller.quorum.voters=1@127.0.0.1:CONTROLLER_PORT
listeners=CLIENTS://127.0.0.1:BROKER_PORT,CONTROLLER://127.0.0.1:CONTROLLER_PORT
listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
controller.listener.names=CONTROLLER
inter.broker.listener.name=CLIENTS
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.enabled.mechanisms=PLAIN
listener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin-secret" user_admin="admin-secret" user_owner="owner-secret" user_reader="reader-secret" user_stranger="stranger-secret" user_operator="operator-secret";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin;User:ANONYMOUS
delegation.token.secret.key=token-secret
broker.session.timeout.ms=30000
min.insync.replicas=1
log.retention.ms=-1
controller.quorum.fetch.timeout.ms=30000
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.num.partitions=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.num.partitions=1
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=0
group.consumer.assignment.interval.ms=0
group.share.assignment.interval.ms=0
"#;

fn properties(ports: &Ports) -> String {
    let [port, controller_port] = ports.numbers();
    PROPERTIES
        .replace("BROKER_PORT", &port.to_string())
        .replace("CONTROLLER_PORT", &controller_port.to_string())
}

/// Starts the bundled node in this directory, and returns it with its broker port.
pub fn bundled(directory: &Path) -> (NodeProcess, u16) {
    let ports = Ports::reserve();
    let [port, _] = ports.numbers();
    let data = directory.join("data");
    add_properties(directory, &format!("{}log.dirs={}\n", properties(&ports), data.display()));
    drop(ports);
    let mut node = NodeProcess::bundled(directory);
    node.wait_until_listening("127.0.0.1", port);
    (node, port)
}

/// The node of Apache Kafka.
pub fn kafka(home: &Path) -> Kafka {
    let ports = Ports::reserve();
    let properties = properties(&ports);
    Kafka::start(home, &properties, ports)
}
