//! StreamsGroupHeartbeat and StreamsGroupDescribe (KIP-1071) in version 0, the only one of Kafka
//! 4.3.

use std::collections::BTreeMap;

use crate::codec::{Malformed, Put, Reader};
use crate::schema::Kind;
use crate::streams_groups::{Endpoint, InternalTopic, TargetTasks, Tasks, Topology};
use crate::structure::{Field, Parts, messages, structures};

messages! {
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
}

structures! {
    /// `None`: unchanged since the member's last heartbeat.
    StreamsGroupHeartbeatRequest {
        group_id: String;
        member_id: String;
        /// 0: joins. -1: leaves. -2: a static member leaves for a restart.
        member_epoch: i32;
        /// The last epoch of endpoints that the member got.
        endpoints_epoch: i32;
        instance_id: Option<String>;
        rack_id: Option<String>;
        /// -1: unchanged.
        rebalance_timeout_ms: i32;
        topology: Option<Topology>;
        active_tasks: Option<Tasks>;
        standby_tasks: Option<Tasks>;
        warmup_tasks: Option<Tasks>;
        process_id: Option<String>;
        endpoint: Option<Endpoint>;
        client_tags: Option<Vec<ClientTag>>;
        task_offsets: Option<Vec<TaskOffset>>;
        task_end_offsets: Option<Vec<TaskOffset>>;
        /// The whole application has to stop.
        shuts_down: bool;
    }

    ClientTag {
        key: String;
        value: String;
    }

    TaskOffset {
        subtopology: String;
        partition: i32;
        offset: i64;
    }

    /// `None`: unchanged since the last response.
    StreamsGroupHeartbeatResponse {
        throttle_time_ms: i32;
        error_code: i16;
        error_message: Option<String>;
        member_id: String;
        member_epoch: i32;
        heartbeat_interval_ms: i32;
        acceptable_recovery_lag: i32;
        task_offset_interval_ms: i32;
        status: Vec<Status>;
        active_tasks: Option<Tasks>;
        standby_tasks: Option<Tasks>;
        warmup_tasks: Option<Tasks>;
        endpoints_epoch: i32;
        endpoints: Option<Vec<EndpointPartitions>>;
    }

    /// A condition of the whole group.
    Status {
        code: StatusCode;
        detail: String;
    }

    /// The partitions whose state clients can query at an endpoint.
    EndpointPartitions {
        endpoint: Endpoint;
        active: Vec<TopicPartitions>;
        standby: Vec<TopicPartitions>;
    }

    TopicPartitions {
        topic: String;
        partitions: Vec<i32>;
    }

    StreamsGroupDescribeRequest {
        group_ids: Vec<String>;
        include_authorized_operations: bool;
    }

    StreamsGroupDescribeResponse {
        throttle_time_ms: i32;
        groups: Vec<DescribedStreamsGroup>;
    }

    DescribedStreamsGroup {
        error_code: i16;
        error_message: Option<String>;
        group_id: String;
        state: String;
        epoch: i32;
        assignment_epoch: i32;
        topology: Option<DescribedTopology>;
        members: Vec<DescribedStreamsMember>;
        authorized_operations: i32;
    }

    DescribedTopology {
        epoch: i32;
        subtopologies: Option<Vec<DescribedSubtopology>>;
    }

    DescribedSubtopology {
        id: String;
        source_topics: Vec<String>;
        repartition_sink_topics: Vec<String>;
        changelog_topics: Vec<InternalTopic>;
        repartition_source_topics: Vec<InternalTopic>;
    }

    DescribedStreamsMember {
        id: String;
        epoch: i32;
        instance_id: Option<String>;
        rack_id: Option<String>;
        client_id: String;
        client_host: String;
        topology_epoch: i32;
        process_id: String;
        endpoint: Option<Endpoint>;
        client_tags: BTreeMap<String, String>;
        task_offsets: Vec<TaskOffset>;
        task_end_offsets: Vec<TaskOffset>;
        assignment: TargetTasks;
        target_assignment: TargetTasks;
        is_classic: bool;
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StatusCode {
    #[default]
    StaleTopology,
    MissingSourceTopics,
    IncorrectlyPartitionedTopics,
    MissingInternalTopics,
    ShutdownApplication,
    AssignmentDelayed,
}

impl Field for StatusCode {
    const KIND: Kind = Kind::Fixed(1);

    fn read(reader: &mut Reader<'_>, _: i16) -> Result<StatusCode, Malformed> {
        Ok(match reader.i8()? {
            0 => StatusCode::StaleTopology,
            1 => StatusCode::MissingSourceTopics,
            2 => StatusCode::IncorrectlyPartitionedTopics,
            3 => StatusCode::MissingInternalTopics,
            4 => StatusCode::ShutdownApplication,
            5 => StatusCode::AssignmentDelayed,
            _ => return Err(Malformed("unknown status of a streams group")),
        })
    }

    fn write(&self, out: &mut Parts, _: i16) {
        out.put_i8(*self as i8);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame;
    use crate::streams_groups::Subtopology;
    use bytes::BytesMut;
    use kafka_protocol::protocol::Encodable;

    /// Found by fuzzing.
    #[test]
    fn a_structure_that_the_schema_check_skips_is_not_decoded() {
        use crate::structure::Field;
        for (marker, is_valid) in [(0xff, true), (1, true), (0, false), (2, false)] {
            let bytes = [marker, 1, 0, 80, 0];
            let endpoint = Option::<Endpoint>::read(&mut crate::codec::Reader::new(&bytes), 0);
            assert_eq!(endpoint.is_ok(), is_valid, "{marker}");
        }
    }

    #[test]
    fn a_heartbeat_round_trips_and_no_part_of_it_is_accepted() {
        let tasks = || Some(Tasks::from([("0".to_owned(), [0, 2].into())]));
        let repartition = InternalTopic { name: "r".to_owned(), ..InternalTopic::default() };
        let subtopology = Subtopology {
            id: "0".to_owned(),
            source_topics: vec!["a".to_owned()],
            repartition_source_topics: vec![repartition],
            ..Subtopology::default()
        };
        let request = StreamsGroupHeartbeatRequest {
            group_id: "g".to_owned(),
            member_id: "m".to_owned(),
            topology: Some(Topology { epoch: 1, subtopologies: vec![subtopology] }),
            active_tasks: tasks(),
            standby_tasks: Some(Tasks::new()),
            endpoint: Some(Endpoint { host: "h".to_owned(), port: 65_535 }),
            client_tags: Some(vec![ClientTag::default()]),
            shuts_down: true,
            ..StreamsGroupHeartbeatRequest::default()
        };
        let mut encoded = BytesMut::new();
        request.encode(&mut encoded, 0).expect("encodable");
        let bytes = encoded.freeze();
        assert_eq!(frame::decode(&mut bytes.clone(), 0), Ok(request));
        for cut in 0..bytes.len() {
            let mut body = bytes.slice(..cut);
            assert!(frame::decode::<StreamsGroupHeartbeatRequest>(&mut body, 0).is_err());
        }
    }
}
