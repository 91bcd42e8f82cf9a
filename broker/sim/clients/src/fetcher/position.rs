//! A consumer's position in one partition, and what it must find out before it can fetch.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Look up the log start offset.
    Start,
    Fetch,
    /// The leader changed: check whether its log contains the last record read.
    Validate,
    /// The position is out of range: look up the log start and end offsets.
    Bounds {
        start: Option<i64>,
    },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub stage: Stage,
    /// The next offset to read.
    pub offset: i64,
    /// The leader epoch of the last record read; -1 if there is none.
    pub last_epoch: i32,
    /// The leader epoch for which the position was last validated.
    leader_epoch: i32,
    /// A request for this partition is in flight.
    pub busy: bool,
    pub retry_at_ns: u64,
    /// The log end that was recorded last.
    pub last_reported_end: Option<i64>,
    /// The follower that the leader has named as the replica to read from (KIP-392), and until
    /// when.
    pub read_replica: Option<(i32, u64)>,
}

impl Position {
    pub fn new(stage: Stage, offset: i64, last_epoch: i32) -> Position {
        Position {
            stage,
            offset,
            last_epoch,
            leader_epoch: -1,
            busy: false,
            retry_at_ns: 0,
            last_reported_end: None,
            read_replica: None,
        }
    }

    /// Sets the leader epoch of the next request. A new epoch requires validation first.
    pub fn set_leader_epoch(&mut self, leader_epoch: i32) {
        if leader_epoch > self.leader_epoch {
            self.leader_epoch = leader_epoch;
            if self.stage == Stage::Fetch && self.last_epoch >= 0 {
                self.stage = Stage::Validate;
            }
        }
    }

    /// The broker to fetch from.
    pub fn read_from(&mut self, now_ns: u64, leader: i32) -> i32 {
        self.read_replica = self.read_replica.filter(|(_, until_ns)| now_ns < *until_ns);
        self.read_replica.map_or(leader, |(replica, _)| replica)
    }

    /// Continues at another offset.
    pub fn move_to(&mut self, offset: i64, last_epoch: i32) {
        self.offset = offset;
        self.last_epoch = last_epoch;
        self.stage = Stage::Fetch;
    }
}
