//! A cluster to audit: nodes 1 to 3 are voters, and node 4 is a broker that starts later. Apache
//! Kafka has ACLs, and a listener for the account `auditor`; its other clients are super users.

use crate::fixture::{
    CLUSTER_ID, NodeProcess, add_properties, free_address, new_topic, properties_file,
};
use crate::sandbox::{Sandbox, wait_for};
use admin::Admin;
use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

pub struct Lab<'a> {
    sandbox: &'a Sandbox,
    is_kafka: bool,
    /// Of each node: for super users, of its controller, for the auditor.
    pub addresses: [[String; 3]; 4],
    nodes: BTreeMap<usize, NodeProcess>,
}

impl<'a> Lab<'a> {
    /// `kafka`: its directory and version; `None`: bundled nodes. `more`: properties of each.
    pub fn up(
        sandbox: &'a Sandbox,
        kafka: Option<(&Path, &str)>,
        racks: [&str; 3],
        more: &str,
    ) -> Lab<'a> {
        let addresses = [[(); 3]; 4].map(|node| node.map(|()| free_address()));
        let mut lab = Lab { sandbox, is_kafka: kafka.is_some(), addresses, nodes: BTreeMap::new() };
        if let Some((home, version)) = kafka {
            lab.write_tools(home, version);
        }
        (1..)
            .zip(racks)
            .for_each(|(id, rack)| lab.start(id, &format!("broker.rack={rack}\n{more}")));
        lab.wait_for_brokers();
        lab
    }

    fn write_tools(&self, home: &Path, version: &str) {
        let acls = if version < "4" { "kafka.admin" } else { "org.apache.kafka.tools" };
        for (tool, class) in [
            ("acls", format!("{acls}.AclCommand").as_str()),
            ("configs", "kafka.admin.ConfigCommand"),
            ("features", "org.apache.kafka.tools.FeatureCommand"),
            ("reassign-partitions", "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"),
            ("server-start", "kafka.Kafka"),
            ("storage", "kafka.tools.StorageTool"),
            ("topics", "org.apache.kafka.tools.TopicCommand"),
        ] {
            let java = format!("java -Xmx400m -cp '{}/libs/*' {class}", home.display());
            let script = self
                .sandbox
                .write(&format!("kafka-{tool}.sh"), &format!("#!/bin/sh\nexec {java} \"$@\"\n"));
            std::fs::set_permissions(script, Permissions::from_mode(0o755)).expect("it is ours");
        }
        let login = format!("{PLAIN} username=\"auditor\" password=\"describes-only\";");
        let client = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}\n"
        );
        self.sandbox.write("auditor.properties", &client);
    }

    fn properties(&self, id: usize) -> String {
        let [plain, controller, sasl] = &self.addresses[id - 1];
        let voters = [1, 2, 3].map(|id| format!("{id}@{}", self.addresses[id - 1][1])).join(",");
        let (roles, controller) = match id {
            4 => ("broker", String::new()),
            _ => ("broker,controller", format!(",CONTROLLER://{controller}")),
        };
        let own = match self.is_kafka {
            false => format!("\nhighwater.cluster.id={CLUSTER_ID}"),
            true => format!(
                ",SASL_PLAINTEXT://{sasl}\nsasl.enabled.mechanisms=PLAIN\n\
                 listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,\
                 SASL_PLAINTEXT:SASL_PLAINTEXT\nsuper.users=User:ANONYMOUS\n\
                 listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN} \
                 user_auditor=\"describes-only\";\nlog.cleaner.dedupe.buffer.size=2097152\n\
                 authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
            ),
        };
        format!(
            "node.id={id}\nprocess.roles={roles}\nlog.dirs=data-{id}\nmin.insync.replicas=2\n\
             default.replication.factor=3\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.voters={voters}\nlisteners=PLAINTEXT://{plain}{controller}{own}\n"
        )
    }

    pub fn start(&mut self, id: usize, more: &str) {
        let directory = self.sandbox.path(format!("n{id}"));
        add_properties(&directory, &(self.properties(id) + more));
        let node = if self.is_kafka {
            // The shell formats the storage, so that the voters start at the same time.
            let file = properties_file(&directory).display().to_string();
            let script = format!(
                "kafka-storage.sh format -t {CLUSTER_ID} -c '{file}' && \
                 exec kafka-server-start.sh '{file}'"
            );
            NodeProcess::spawn(self.shell(&script), &directory)
        } else {
            NodeProcess::bundled(&directory)
        };
        self.nodes.insert(id, node);
    }

    pub fn kill(&mut self, id: usize) {
        drop(self.nodes.remove(&id));
    }

    /// Until the metadata lists those that run.
    pub fn wait_for_brokers(&self) {
        wait_for("the brokers are listed", || {
            let listed =
                self.admin().cluster(Some(&[])).map_err(|error| error.to_string())?.brokers;
            (listed.len() == self.nodes.len()).then_some(()).ok_or(format!("{listed:?}"))
        });
    }

    pub fn bootstrap(&self) -> &str {
        &self.addresses[0][0]
    }

    pub fn admin(&self) -> Admin {
        Admin::plaintext(self.bootstrap(), Duration::from_secs(30))
    }

    fn shell(&self, script: &str) -> Command {
        let mut shell = Command::new("sh");
        shell.current_dir(self.sandbox.root()).args(["-c", &format!("PATH=$PWD:$PATH; {script}")]);
        shell
    }

    /// Runs a command that uses Kafka's tools, and returns its output.
    pub fn run(&self, script: &str) -> String {
        self.sandbox.run_command(self.shell(script)).code(0).out
    }

    pub fn tool(&self, tool: &str, arguments: &str) -> String {
        self.run(&format!("kafka-{tool}.sh --bootstrap-server {} {arguments}", self.bootstrap()))
    }

    /// Creates a topic with one partition. `setting`: `name=value`, or empty.
    pub fn create(&self, name: &str, replicas: &[i32], setting: &str) {
        let topic = new_topic(name, 1, replicas.len() as u16, setting.split_once('=').as_slice());
        self.admin().create_topic_on(&topic, &[replicas.to_vec()]).expect("created");
        self.wait_for_topic(name);
    }

    /// Until every broker that runs has it in its metadata, and with it all earlier changes.
    pub fn wait_for_topic(&self, name: &str) {
        let mut admin = self.admin();
        for id in self.nodes.keys() {
            wait_for("each broker knows the topic", || {
                match admin.topic_known_to(*id as i32, name) {
                    Ok(Some(_)) => Ok(()),
                    other => Err(format!("broker {id}: {other:?}")),
                }
            });
        }
    }

    pub fn wait_for_reassignments(&self) {
        wait_for("no reassignment is in progress", || match self.admin().reassignments() {
            Ok(open) if open.is_empty() => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }
}
