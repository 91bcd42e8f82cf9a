//! Lets a group member continue after librdkafka has given up fetching its committed offsets.
//!
//! If the coordinator moves just after an assignment, OffsetFetch fails. The library finds the new
//! coordinator and keeps sending heartbeats, but does not repeat the request
//! (`rd_kafka_assignment_handle_OffsetFetch`, 2.16). A poll returns the error, and the member
//! reads none of these partitions until they are assigned again.

use super::watchdog::Watchdog;
use crate::connection::Connected;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::KafkaError;
use rdkafka::error::RDKafkaErrorCode::{CoordinatorNotAvailable, NotCoordinator};
use std::sync::Arc;

/// Call it with each error of a poll. It does nothing to a consumer without a subscription.
pub(crate) fn rejoin_if_failed<C: ConsumerContext + 'static>(
    consumer: &Arc<Connected<BaseConsumer<C>>>,
    error: &KafkaError,
    watchdog: &mut Watchdog,
) {
    if matches!(error, KafkaError::MessageConsumption(NotCoordinator | CoordinatorNotAvailable)) {
        let (consumer, error) = (consumer.clone(), error.clone());
        watchdog.call(move || rejoin(&consumer, &error));
    }
}

/// Waits for the library's main thread, without a timeout.
fn rejoin<C: ConsumerContext>(consumer: &BaseConsumer<C>, error: &KafkaError) {
    let subscription = consumer.subscription().unwrap_or_default();
    let elements = subscription.elements();
    let topics = Vec::from_iter(elements.iter().map(|element| element.topic()));
    if topics.is_empty() {
        return;
    }
    tracing::warn!(%error, "librdkafka could not fetch committed offsets; the member joins again");
    consumer.unsubscribe();
    if let Err(error) = consumer.subscribe(&topics) {
        tracing::error!(%error, "the member cannot join its group again");
    }
}

#[cfg(test)]
mod tests {
    use crate::group::member::{Member, MemberTask};
    use crate::group::slot::MemberSlot;
    use crate::profile::{self, Profile};
    use crate::raw_consumer::RawConsumer;
    use crate::reader::ReaderTask;
    use crate::reader::tests::{DiscardedHistory, task};
    use model::settings::{Commits, GroupProtocol, GroupSettings, Isolation};
    use rdkafka::ClientConfig;
    use rdkafka::mocking::MockCluster;
    use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
    use rdkafka::types::RDKafkaApiKey;
    use rdkafka::types::RDKafkaRespErr::{
        RD_KAFKA_RESP_ERR_COORDINATOR_NOT_AVAILABLE, RD_KAFKA_RESP_ERR_NOT_COORDINATOR,
    };
    use running_time::wait_for;
    use std::collections::BTreeMap;
    use std::sync::Arc;
    use std::time::Duration;

    const LIMIT: Duration = Duration::from_secs(60);

    /// `open` returns a poll, which says whether it got a record.
    fn assert_reads<P: FnMut() -> bool>(protocol: GroupProtocol, open: impl Fn(ReaderTask) -> P) {
        let cluster = MockCluster::new(1).unwrap();
        let mut reader = task(1, cluster.bootstrap_servers(), &[]);
        let group = (GroupSettings { name: "g".into(), commits: Commits::After }, protocol);
        // The mock delays the first rebalance by 3 s, which a session must outlast.
        let mut own = BTreeMap::from([("socket.timeout.ms".into(), "60000".into())]);
        if protocol == GroupProtocol::Classic {
            own.insert("session.timeout.ms".into(), "6000".into());
        }
        reader.settings =
            profile::member(Profile::Fast, "m", Isolation::ReadCommitted, group, &own);
        cluster.create_topic(&reader.topic, 1, 1).unwrap();
        let producer: BaseProducer = ClientConfig::new()
            .set("bootstrap.servers", cluster.bootstrap_servers())
            .create()
            .unwrap();
        producer.send(BaseRecord::to(&reader.topic).key("k").payload("v")).unwrap();
        producer.flush(LIMIT).unwrap();

        // A member of a workload sends a request of its own before that of the library.
        let errors =
            [RD_KAFKA_RESP_ERR_COORDINATOR_NOT_AVAILABLE, RD_KAFKA_RESP_ERR_NOT_COORDINATOR];
        cluster.request_errors(RDKafkaApiKey::OffsetFetch, &errors);
        let mut poll = open(reader);
        let has_read = || poll().then_some(()).ok_or(format!("no record with {protocol:?}"));
        wait_for("the member reads", LIMIT, &|| false, has_read).unwrap();
    }

    #[test]
    fn a_raw_consumer_reads_after_a_failed_offset_fetch() {
        for protocol in [GroupProtocol::Classic, GroupProtocol::Consumer] {
            assert_reads(protocol, |reader| {
                let mut consumer =
                    RawConsumer::open(&reader.connection, &reader.settings.properties).unwrap();
                consumer.subscribe(&[&reader.topic]).unwrap();
                move || !consumer.poll(Duration::from_millis(50)).is_empty()
            });
        }
    }

    #[test]
    fn a_member_of_a_workload_reads_after_a_failed_offset_fetch() {
        for protocol in [GroupProtocol::Classic, GroupProtocol::Consumer] {
            assert_reads(protocol, |reader| {
                let slot = MemberSlot::default();
                let task = MemberTask { reader, group: "g".into(), commits: Commits::After, slot };
                let mut member = Member::open(task, Arc::new(DiscardedHistory)).unwrap();
                move || !member.poll(1).records.is_empty()
            });
        }
    }
}
