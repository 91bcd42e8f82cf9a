//! What faults do to the paths of the network. A path is one direction between two hosts.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathEffect {
    /// Blocks all traffic.
    Cut,
    /// Resets the connections once.
    Reset,
    Impair(LinkImpairment),
    /// Affects `percent` of the messages of one API, and at most `messages_max` unless that is 0.
    Messages {
        api: i16,
        effect: MessageEffect,
        percent: u8,
        messages_max: u64,
    },
}

/// What slows down all data on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkImpairment {
    Delay { delay_ns: u64, spread_ns: u64 },
    Rate { bytes_per_second: u64 },
    Slice { bytes: u64, pause_ns: u64 },
    Loss { percent: u8, stop_ns: u64 },
}

/// What happens to an affected message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageEffect {
    /// The connection closes before the request arrives.
    LoseRequest,
    /// The request arrives, and the connection closes before its response does.
    LoseResponse,
    DelayRequest {
        delay_ns: u64,
    },
    /// The connection closes for the requester at once, and for the server after the late request.
    HoldRequest {
        delay_ns: u64,
    },
    DelayResponse {
        delay_ns: u64,
    },
}

impl MessageEffect {
    pub fn is_on_requests(self) -> bool {
        !matches!(self, MessageEffect::LoseResponse | MessageEffect::DelayResponse { .. })
    }
}
