//! Requests of the admin client about the whole cluster, for faults that replace a broker for good.

use super::AdminClient;
use inject::ClusterAdmin;
use inject::nodes::cluster_admin::RegisteredBroker;
use model::admin::ReplicaAssignment;
use std::io;

impl ClusterAdmin for AdminClient {
    fn node_id(&self, node: &str) -> Option<i32> {
        self.node_ids.get(node).copied()
    }

    fn registered_brokers(&mut self) -> io::Result<Vec<RegisteredBroker>> {
        let brokers = self.admin.registered_brokers().map_err(io::Error::other)?;
        let registered =
            |broker: admin::Broker| RegisteredBroker { id: broker.id, fenced: broker.fenced };
        Ok(brokers.into_iter().map(registered).collect())
    }

    fn assignments(&mut self, broker: i32) -> io::Result<Vec<ReplicaAssignment>> {
        let broker = self.unless_stopped(broker)?;
        let topics = self.broker_admin.topics_known_to(broker).map_err(io::Error::other)?;
        let assignments = |topic: admin::Topic| {
            let name = topic.name;
            let assignment = move |partition: admin::Partition| ReplicaAssignment {
                topic: name.clone(),
                partition: partition.partition,
                replicas: partition.replicas,
            };
            topic.partitions.into_iter().map(assignment)
        };
        Ok(topics.into_iter().flat_map(assignments).collect())
    }

    fn reassignments(&mut self) -> io::Result<Vec<(String, u32)>> {
        self.admin.reassignments().map_err(io::Error::other)
    }

    fn reassign_replicas(&mut self, assignments: &[ReplicaAssignment]) -> io::Result<()> {
        self.admin.reassign(assignments).map_err(io::Error::other)
    }

    fn unregister(&mut self, broker: i32) -> io::Result<()> {
        self.admin.unregister_broker(broker).map_err(io::Error::other)
    }
}
