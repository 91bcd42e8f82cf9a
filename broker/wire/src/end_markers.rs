//! WriteTxnMarkers. From version 2 on, a marker says by which protocol its transaction was written
//! (KIP-1228).

use crate::structure::{messages, structures};

messages! {
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
}

structures! {
    WriteTxnMarkersRequest {
        markers: Vec<EndMarker>;
    }

    /// Ends a producer's transaction in some partitions.
    EndMarker {
        producer_id: i64;
        producer_epoch: i16;
        commit: bool;
        topics: Vec<MarkedTopic>;
        coordinator_epoch: i32;
        /// Kafka's `transaction.version`. From 2 on, the producer's next transaction has a higher
        /// epoch than this one, and the marker has it already.
        transaction_version: i8 => since 2 or 0;
    }

    MarkedTopic {
        name: String;
        partitions: Vec<i32>;
    }

    WriteTxnMarkersResponse {
        markers: Vec<MarkerResult>;
    }

    MarkerResult {
        producer_id: i64;
        topics: Vec<TopicResult>;
    }

    TopicResult {
        name: String;
        partitions: Vec<PartitionResult>;
    }

    PartitionResult {
        partition: i32;
        error_code: i16;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::{self, Guarded};
    use bytes::{Bytes, BytesMut};
    use kafka_protocol::messages::write_txn_markers_request as theirs;
    use kafka_protocol::protocol::Encodable;

    fn encoded(message: &impl Encodable, version: i16) -> Bytes {
        let mut bytes = BytesMut::new();
        message.encode(&mut bytes, version).expect("encodes");
        bytes.freeze()
    }

    fn decoded<T: Guarded>(mut bytes: Bytes, version: i16) -> T {
        frame::decode(&mut bytes, version).expect("decodes")
    }

    #[test]
    fn only_version_2_has_the_version_of_the_transaction() {
        let topic = MarkedTopic { name: "a".to_owned(), partitions: vec![0, 2] };
        let marker = EndMarker {
            producer_id: 7,
            producer_epoch: 3,
            commit: true,
            topics: vec![topic],
            coordinator_epoch: 5,
            transaction_version: 2,
        };
        let request = WriteTxnMarkersRequest { markers: vec![marker.clone()] };
        assert_eq!(decoded::<WriteTxnMarkersRequest>(encoded(&request, 2), 2), request);
        let old = EndMarker { transaction_version: 0, ..marker };
        let old = WriteTxnMarkersRequest { markers: vec![old] };
        assert_eq!(decoded::<WriteTxnMarkersRequest>(encoded(&request, 1), 1), old);
        let topic = theirs::WritableTxnMarkerTopic::default()
            .with_name(kafka_protocol::protocol::StrBytes::from_static_str("a").into())
            .with_partition_indexes(vec![0, 2]);
        let marker = theirs::WritableTxnMarker::default()
            .with_producer_id(7.into())
            .with_producer_epoch(3)
            .with_transaction_result(true)
            .with_topics(vec![topic])
            .with_coordinator_epoch(5);
        let same =
            kafka_protocol::messages::WriteTxnMarkersRequest::default().with_markers(vec![marker]);
        assert_eq!(encoded(&same, 1), encoded(&request, 1));
    }
}
