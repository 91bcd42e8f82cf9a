//! The catalogue: a row for each fault, with all that plans, the nemesis and the judge know of it.
//!
//! A row has the variant of [`Fault`](super::Fault), the name in plans, the parameters, and the
//! [`Properties`](super::Properties), none of which has a default. Two entries are optional:
//! `extra_confirm_ms`, for a fault whose probe needs more than 5 s, and `duty_cycle: (on, off)`.
//!
//! A parameter is `key: Type = reader(…)`. The key is one of `parameters`; the readers, which apply
//! defaults and ranges, are in `parse/validate/readers.rs`. The faults of a family, such as
//! `@Link`, share one variant, and have their parameters in its type.

/// Passes the catalogue to a macro: `fault` makes the types from it, `parse::raw` the keys of plan
/// files, and `parse::validate` the code that reads them.
macro_rules! catalogue { ($consumer:ident) => { $consumer! {
    // The keys of all faults, with their types in a plan file.
    parameters {
        grace: Millis,
        stopped: Millis,
        running: Millis,
        peers: String,
        direction: Direction,
        how: PacketAction,
        connections: Connections,
        cut: Millis,
        whole: Millis,
        shape: String,
        racks: Vec<Vec<String>>,
        operation: Operation,
        probability: u64,
        path: String,
        bits: u64,
        directory: u64,
        delay: Millis,
        spread: Millis,
        distribution: Distribution,
        bytes_per_second: Bytes,
        again: Millis,
        bytes: Bytes,
        pause: Millis,
        percent: u64,
        stop: Millis,
        api: String,
        error: String,
        disconnect: bool,
        key: String,
        value: Property,
        to: Vec<String>,
        replicas: u64,
        cancel: bool,
        by: ClockOffset,
        rate: Drift,
        period: Millis,
        keep: u64,
        partitions: u64,
        sockets: u64,
    }

    faults {
        Kill "kill" => {
            about: "SIGKILL; highwater restarts the process on its own data when the fault is \
                healed",
            needs: Nothing, resource: Process, process: Crashes, holds_back: false,
            destroys: Nothing, consequences: [], hits_all_topics: true,
        }
        Terminate "terminate" { grace: Millis = or(Millis(10_000)) } => {
            about: "SIGTERM, then SIGKILL if the process still runs after the grace period; \
                highwater restarts it when the fault is healed",
            needs: Nothing, resource: Process, process: ShutsDown, holds_back: false,
            destroys: Nothing, consequences: [], hits_all_topics: true,
            extra_confirm_ms: grace.0,
        }
        Upgrade "upgrade" { grace: Millis = or(Millis(10_000)) } => {
            about: "shut down as by terminate; highwater starts the target's other version on the \
                same data when the fault is healed",
            needs: Nothing, resource: Process, process: ShutsDown, holds_back: false,
            destroys: Nothing, consequences: [], hits_all_topics: true,
            extra_confirm_ms: grace.0,
        }
        ReplaceBroker "replace-broker" => {
            about: "SIGKILL without a restart; highwater moves the broker's replicas to a spare \
                broker and unregisters the lost one",
            needs: Nothing, resource: Process, process: Crashes, holds_back: false,
            destroys: Disk, consequences: [Decommissioned], hits_all_topics: false,
            // A spare broker starts and copies all replicas of the lost one.
            extra_confirm_ms: 175_000,
        }
        Stall "stall" => {
            about: "SIGSTOP, like a long garbage collection; SIGCONT when the fault is healed",
            needs: Nothing, resource: Process, process: Stalls, holds_back: true,
            destroys: Nothing, consequences: [], hits_all_topics: true,
        }
        Stutter "stutter" {
            stopped: Millis = period(Millis(200)),
            running: Millis = period(Millis(300)),
        } => {
            about: "SIGSTOP and SIGCONT in alternation until the fault is healed",
            needs: Nothing, resource: Process, process: Stalls, holds_back: true,
            destroys: Nothing, consequences: [], hits_all_topics: true,
            duty_cycle: (stopped, running),
        }
        CrashLoop "crash-loop" {
            // Long enough to interrupt the start of a slow node, or to run a fast one.
            running: Millis = period(Millis(1_000)),
            pause: Millis = period(Millis(200)),
        } => {
            about: "SIGKILL soon after every start, until the fault is healed; then highwater \
                leaves the process running",
            needs: Nothing, resource: Process, process: Crashes, holds_back: false,
            destroys: Nothing, consequences: [], hits_all_topics: true,
            duty_cycle: (pause, running),
        }
        Wipe "wipe" => {
            about: "SIGKILL, and the node's data is deleted; highwater restarts it with the same \
                node id when the fault is healed",
            needs: Nothing, resource: Process, process: Crashes, holds_back: false,
            destroys: Disk, consequences: [EmptyDisk], hits_all_topics: true,
        }
        PowerLoss "power-loss" => {
            about: "the process is killed and its disk loses all data that was not synced; \
                highwater restarts it when the fault is healed",
            needs: Disks, resource: Process, process: Crashes, holds_back: false,
            destroys: Unsynced, consequences: [], hits_all_topics: true,
        }
        TornWrite "torn-write" { path: Pattern = logs_pattern() } => {
            about: "SIGKILL, and the latest unsynced write to each log is kept in part; highwater \
                restarts the process when the fault is healed",
            needs: Fuse, resource: Process, process: Crashes, holds_back: false,
            destroys: Unsynced, consequences: [], hits_all_topics: false,
        }
        BitFlip "bit-flip" { path: Pattern = logs_pattern(), bits: u32 = number(1, 10_000) } => {
            about: "SIGKILL, and random bits in the node's files are flipped; highwater restarts \
                the process when the fault is healed",
            needs: Nothing, resource: Process, process: Crashes, holds_back: false,
            destroys: Disk, consequences: [DamagedFiles, AlteredRecords], hits_all_topics: false,
        }
        TruncateTail "truncate-tail" {
            path: Pattern = logs_pattern(),
            bytes: Bytes = size(Bytes(1000)),
        } => {
            about: "SIGKILL, and the newest log segments lose their last bytes; highwater restarts \
                the process when the fault is healed",
            needs: Nothing, resource: Process, process: Crashes, holds_back: false,
            destroys: Disk, consequences: [DamagedFiles], hits_all_topics: false,
        }
        OldSnapshot "old-snapshot" => {
            about: "the node's data is copied; when the fault is healed, highwater kills the \
                process and restarts it on this old copy",
            needs: Nothing, resource: Process, process: Runs, holds_back: false,
            destroys: Newer, consequences: [DamagedFiles], hits_all_topics: true,
        }
        IoError "io-error" {
            operation: Operation = or_default(),
            // In percent.
            probability: u8 = number(100, 100),
            path: Pattern = pattern(""),
        } => {
            about: "operations on the node's files fail with EIO",
            needs: Fuse, resource: Disk, process: Runs, holds_back: false,
            destroys: Nothing, consequences: [], hits_all_topics: true,
        }
        FsyncError "fsync-error" { path: Pattern = pattern("") } => {
            about: "the next fsync of each file fails with EIO and loses the data that it should \
                have written; the fsync after it succeeds",
            needs: Fuse, resource: Disk, process: Runs, holds_back: false,
            destroys: Unsynced, consequences: [], hits_all_topics: true,
        }
        LogDirOffline "log-dir-offline" { directory: u32 = log_directory() } => {
            about: "every operation on one of the broker's log directories fails with EIO; \
                highwater restarts the broker when the fault is healed",
            needs: Fuse, resource: Disk, process: Runs, holds_back: false,
            destroys: Nothing, consequences: [], hits_all_topics: false,
        }
        Slow "slow" {
            operation: Operation = or(Operation::All),
            // The probe's own operation must finish while the fault is being confirmed.
            delay: Millis = duration(Millis(100), Millis(10_000)),
        } => {
            about: "every operation on the node's files takes longer by a set delay",
            needs: Fuse, resource: Disk, process: Runs, holds_back: true,
            destroys: Nothing, consequences: [], hits_all_topics: true,
            extra_confirm_ms: 2 * delay.0, // The probe's own operations are slowed too.
        }
        Full "full" => {
            about: "the node's disk is full: writes fail with ENOSPC",
            needs: Disks, resource: Disk, process: Runs, holds_back: false,
            destroys: Nothing, consequences: [], hits_all_topics: true,
        }
        CpuLimit "cpu-limit" { percent: u32 = number(10, 10_000) } => {
            about: "the node's processes get at most a set share of one CPU",
            needs: ControlGroups, resource: Limits, process: Runs, holds_back: true,
            destroys: Nothing, consequences: [], hits_all_topics: true,
            extra_confirm_ms: START_MS,
        }
        MemoryLimit "memory-limit" {
            bytes: Bytes = required_size("add the limit, such as bytes = \"512MiB\""),
        } => {
            about: "the node's processes and the page cache of their files get at most a set \
                amount of memory",
            needs: ControlGroups, resource: Limits, process: Runs, holds_back: true,
            destroys: Nothing, consequences: [], hits_all_topics: true,
            extra_confirm_ms: START_MS,
        }
        @Cut [
            Cut "cut" => {
                about: "packets between the target nodes and their peers are dropped or rejected",
                needs: Cuts, resource: Network, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
        ]
        Isolate "isolate" {
            how: PacketAction = or_default(),
            connections: Connections = or_default(),
        } => {
            about: "packets between the target nodes and all other nodes and clients are dropped \
                or rejected",
            needs: Cuts, resource: Network, process: Runs, holds_back: true,
            destroys: Nothing, consequences: [], hits_all_topics: true,
        }
        Flap "flap" { cut: Millis = period(Millis(500)), whole: Millis = period(Millis(500)) } => {
            about: "the network between the target nodes and their peers is cut and restored in \
                alternation until the fault is healed",
            needs: Cuts, resource: Network, process: Runs, holds_back: true,
            destroys: Nothing, consequences: [], hits_all_topics: true,
            duty_cycle: (cut, whole),
        }
        Split "split" { shape: Shape = shape() } => {
            about: "the cluster is partitioned into groups of nodes that cannot reach each other; \
                clients reach every node",
            needs: Cuts, resource: Network, process: Runs, holds_back: true,
            destroys: Nothing, consequences: [], hits_all_topics: true,
        }
        @Link [
            Delay "delay" => {
                about: "data on the links arrives later, in order",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            Rate "rate" => {
                about: "each connection carries at most a set number of bytes per second",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            Reset "reset" => {
                about: "existing connections are reset (TCP RST), once or periodically",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            HalfOpen "half-open" => {
                about: "connections stay open but carry no data; highwater resets them when the \
                    fault is healed",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            Slice "slice" => {
                about: "data on the links arrives in small pieces with a pause after each",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            LimitBytes "limit-bytes" => {
                about: "each connection is closed after it has carried a set number of bytes",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            Loss "loss" => {
                about: "a share of all TCP segments is lost; each loss stalls the connection until \
                    the retransmission",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            LoseResponse "lose-response" => {
                about: "requests of one API reach the broker, but their responses are dropped and \
                    the connections closed",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            DelayApi "delay-api" => {
                about: "requests of one API reach the broker later by a set delay",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            StallRequest "stall-request" => {
                about: "the proxy stops in the middle of each request of one API, and reads \
                    nothing from the sender for a set time",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            FailApi "fail-api" => {
                about: "the proxy answers requests of one API with an error and does not forward \
                    them to the broker",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            StaleMetadata "stale-metadata" => {
                about: "clients receive the leaders and brokers as they were when the fault was \
                    injected",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            HoldRequest "hold-request" => {
                about: "one request of an API waits in the proxy while its retries pass; it \
                    arrives when the fault is healed, even if its sender has exited",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            HoldResponse "hold-response" => {
                about: "one response of an API waits in the proxy; it arrives when the fault is \
                    healed, if its connection is still open",
                needs: Proxy, resource: Links, process: Runs, holds_back: true,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
        ]
        @Clock [
            ClockJump "clock-jump" => {
                about: "the node's wall clock is ahead or behind by a set time; it is correct \
                    again when the fault is healed",
                needs: Clocks, resource: Clock, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            ClockDrift "clock-drift" => {
                about: "the node's wall clock runs fast or slow; it is correct again when the \
                    fault is healed",
                needs: Clocks, resource: Clock, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            ClockStrobe "clock-strobe" => {
                about: "the node's wall clock alternates between the correct and a wrong time \
                    until the fault is healed",
                needs: Clocks, resource: Clock, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
        ]
        @Topic [
            ElectPreferred "elect-preferred" => {
                about: "the controller elects the preferred leader of partitions that another \
                    replica leads",
                needs: Nothing, resource: Topic, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            ChangeConfig "change-config" => {
                about: "a topic setting is changed, and restored when the fault is healed",
                needs: Nothing, resource: Topic, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            Reassign "reassign" => {
                about: "partitions are reassigned to other, fewer or more brokers, and back to the \
                    former ones when the fault is healed",
                needs: Nothing, resource: Topic, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            ElectUnclean "elect-unclean" => {
                about: "the controller elects an out-of-sync replica as the leader of partitions \
                    that have no leader",
                needs: Nothing, resource: Topic, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [UncleanElection], hits_all_topics: false,
            }
            DeleteRecords "delete-records" => {
                about: "the oldest records of partitions are deleted; healing does not restore \
                    them",
                needs: Nothing, resource: Topic, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            AddPartitions "add-partitions" => {
                about: "partitions are added to the topic, and the workload uses them; healing \
                    does not remove them",
                needs: Nothing, resource: Topic, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            DeleteAndRecreateTopic "delete-and-recreate-topic" => {
                about: "the topic is deleted and created again with the same name; the workload \
                    continues on the new topic",
                needs: Nothing, resource: Topic, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            TransferLeadership "transfer-leadership" => {
                about: "another in-sync replica becomes the preferred leader and is elected; the \
                    replica order is restored when the fault is healed",
                needs: Nothing, resource: Topic, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
        ]
        @Store [
            StoreUnavailable "store-unavailable" => {
                about: "every request to the object store of a tiered topic fails",
                needs: Nothing, resource: Store, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            StoreSlow "store-slow" => {
                about: "every request to the object store takes longer by a set delay",
                needs: Nothing, resource: Store, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            StallUpload "stall-upload" => {
                about: "a leader's next upload writes its objects, but gets no response until the \
                    fault is healed",
                needs: Nothing, resource: Store, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            LoseObject "lose-object" => {
                about: "the store loses the records of one remote segment; highwater restores them \
                    when the fault is healed",
                needs: Nothing, resource: Store, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
        ]
        @Voter [
            AddVoter "add-voter" => {
                about: "a controller that observes the metadata quorum becomes a voter; it is \
                    removed again when the fault is healed",
                needs: Nothing, resource: Quorum, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
            RemoveVoter "remove-voter" => {
                about: "a voter is removed from the metadata quorum while its process keeps \
                    running; it is added again when the fault is healed",
                needs: Nothing, resource: Quorum, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: true,
            }
        ]
        @Client [
            KillProducer "kill-producer" => {
                about: "a producer is destroyed with requests in flight; a new producer replaces \
                    it when the fault is healed",
                needs: Nothing, resource: Clients, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            KillConsumer "kill-consumer" => {
                about: "the driver process of a group member exits without leaving the group; a \
                    new process joins when the fault is healed",
                needs: Nothing, resource: Clients, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            StallConsumer "stall-consumer" => {
                about: "a group member stops polling until the group removes it; it polls again \
                    when the fault is healed",
                needs: Nothing, resource: Clients, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            Fence "fence" => {
                about: "a second producer takes over the transactional id of a producer with an \
                    open transaction, which is then fenced",
                needs: Nothing, resource: Clients, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            KillProgram "kill-program" => {
                about: "SIGKILL for all processes of an instance of the program; highwater starts \
                    it again when the fault is healed",
                needs: Nothing, resource: Clients, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            TerminateProgram "terminate-program" => {
                about: "SIGTERM for an instance of the program, then SIGKILL after the grace \
                    period; highwater starts it again when the fault is healed",
                needs: Nothing, resource: Clients, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            StallProgram "stall-program" => {
                about: "SIGSTOP for all processes of an instance of the program; SIGCONT when the \
                    fault is healed",
                needs: Nothing, resource: Clients, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
            ConnectionStorm "connection-storm" => {
                about: "many connections to a broker are opened at once, and held until the fault \
                    is healed",
                needs: Nothing, resource: Clients, process: Runs, holds_back: false,
                destroys: Nothing, consequences: [], hits_all_topics: false,
            }
        ]
    }
}}}

pub(crate) use catalogue;
