//! AddRaftVoter (KIP-853) in all versions of Kafka 4.3.

use uuid::Uuid;

use crate::structure::{messages, structures};

messages! { AddRaftVoterRequest, AddRaftVoterResponse, }

structures! {
    AddRaftVoterRequest {
        cluster_id: Option<String>;
        /// Kafka 4.3 ignores it, and uses its own timeout.
        timeout_ms: i32;
        voter_id: i32;
        voter_directory_id: Uuid;
        listeners: Vec<VoterListener>;
        /// Otherwise the leader responds as soon as its log has the new voters.
        ack_when_committed: bool => since 1 or true;
    }

    VoterListener {
        name: String;
        host: String;
        port: u16;
    }

    AddRaftVoterResponse {
        throttle_time_ms: i32;
        error_code: i16;
        error_message: Option<String>;
    }
}

#[cfg(test)]
mod tests {
    use bytes::{Bytes, BytesMut};
    use kafka_protocol::messages as theirs;
    use kafka_protocol::protocol::{Encodable, StrBytes};

    use super::*;
    use crate::frame::decode;

    fn encoded(message: &impl Encodable, version: i16) -> Bytes {
        let mut out = BytesMut::new();
        message.encode(&mut out, version).expect("a valid message");
        out.freeze()
    }

    #[test]
    fn version_0_is_encoded_as_by_the_generated_encoder_and_version_1_has_a_byte_more() {
        let text = StrBytes::from_static_str;
        let listener = theirs::add_raft_voter_request::Listener::default()
            .with_name(text("CONTROLLER"))
            .with_host(text("localhost"))
            .with_port(9093);
        let request = theirs::AddRaftVoterRequest::default()
            .with_cluster_id(None)
            .with_timeout_ms(5)
            .with_voter_id(4)
            .with_voter_directory_id(Uuid::from_u128(7))
            .with_listeners(vec![listener]);
        let (name, host) = ("CONTROLLER".to_owned(), "localhost".to_owned());
        let mut ours = AddRaftVoterRequest {
            timeout_ms: 5,
            voter_id: 4,
            voter_directory_id: Uuid::from_u128(7),
            listeners: vec![VoterListener { name, host, port: 9093 }],
            ..AddRaftVoterRequest::default()
        };
        let bytes = encoded(&request, 0);
        assert_eq!(encoded(&ours, 0), bytes);
        assert_eq!(decode(&mut bytes.clone(), 0), Ok(ours.clone()));
        ours.ack_when_committed = false;
        assert_eq!(encoded(&ours, 1).len(), bytes.len() + 1);
        assert_eq!(decode(&mut encoded(&ours, 1), 1), Ok(ours));

        let response = theirs::AddRaftVoterResponse::default();
        let response = response.with_error_code(7).with_error_message(Some(text("why")));
        let ours = AddRaftVoterResponse {
            error_code: 7,
            error_message: Some("why".to_owned()),
            ..AddRaftVoterResponse::default()
        };
        assert_eq!(encoded(&ours, 1), encoded(&response, 0));
    }
}
