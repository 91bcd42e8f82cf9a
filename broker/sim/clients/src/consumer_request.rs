//! A consumer's requests in flight. Its fetcher and its group membership share the connections.

/// Identifies the response to a consumer's request.
#[derive(Debug)]
pub(crate) enum ConsumerRequest {
    Fetch(Vec<RequestedPartition>),
    /// ListOffsets for the start or end offset of a partition's position.
    Offset {
        requested: RequestedPartition,
        latest: bool,
    },
    /// ListOffsets for the log end, to monitor the lag.
    End(u32),
    /// ListOffsets for the first record that is not older than this timestamp.
    Time {
        partition: u32,
        timestamp: i64,
    },
    Epoch(RequestedPartition),
    Group(GroupRequest),
}

/// A partition's position when the request was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestedPartition {
    pub partition: u32,
    pub offset: i64,
    /// The number of the assignment. Responses for an earlier one are ignored.
    pub assignment: u32,
}

/// Identifies the response to a group member's request.
#[derive(Debug)]
pub(crate) enum GroupRequest {
    Coordinator,
    Join,
    Sync,
    /// OffsetFetch for the assigned partitions.
    Offsets {
        partitions: Vec<u32>,
        requested_ns: u64,
    },
    /// OffsetFetch for all partitions, only to observe their committed offsets.
    Committed {
        requested_ns: u64,
    },
    Heartbeat,
    /// (partition, offset, leader epoch of the record before). `late`: a later generation had begun
    /// when it was sent.
    Commit {
        offsets: Vec<(u32, i64, i32)>,
        sent_ns: u64,
        late: bool,
    },
    Leave,
}
