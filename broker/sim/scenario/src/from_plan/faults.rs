//! Translates the faults of plans into those of the simulation.
//!
//! A fault without an arm in [`fault`] is refused, so a new fault in the catalogue needs no change
//! in the simulation.

use crate::schedule::{
    FailingOp, FaultKind, FaultTarget, LinkImpairment, MessageEffect, PathEffect,
};
use plan::fault::clock::ClockFault;
use plan::fault::files::{Operation, Pattern};
use plan::fault::link::{Api, Distribution, Link};
use plan::fault::{Connections, Direction, PacketAction, Resource};
use plan::{Fault, Millis};

/// The fault on `node`, or on its paths to the hosts `peers`. The error says why it cannot be
/// simulated. A fault with pulses is translated into one pulse, which the nemesis repeats.
pub fn fault(fault: Fault, node: u16, peers: &[u16]) -> Result<FaultKind, String> {
    let target = FaultTarget::Node(node);
    let on_paths =
        |direction, effect| FaultKind::Paths { paths: paths(node, peers, direction), effect };
    let impair = |impairment| on_paths(Direction::Both, PathEffect::Impair(impairment));
    let on_messages = |api: Api, percent, effect| {
        let effect = PathEffect::Messages { api: api.key, effect, percent, messages_max: 0 };
        on_paths(Direction::Both, effect)
    };
    let ns = |time: Millis| time.0 * 1_000_000;
    Ok(match fault {
        Fault::Kill | Fault::CrashLoop { .. } => FaultKind::Kill { target },
        Fault::Terminate { .. } => FaultKind::Shutdown { target },
        Fault::Stall | Fault::Stutter { .. } => FaultKind::Stall { target },
        Fault::Wipe => FaultKind::Wipe { target },
        Fault::PowerLoss => FaultKind::PowerLoss { target },
        Fault::OldSnapshot => FaultKind::Rollback { target },
        Fault::Full => FaultKind::DiskFull { target },
        Fault::IoError { operation: Operation::Write, probability: 100, path: Pattern::ANY } => {
            FaultKind::DiskError { target, op: FailingOp::Write }
        }
        Fault::FsyncError { path: Pattern::ANY } => {
            FaultKind::DiskError { target, op: FailingOp::Sync }
        }
        Fault::Clock(ClockFault::Jump { by }) => {
            FaultKind::ClockShift { target, by_ms: by.ms, ppm: 0, period_ms: 0 }
        }
        Fault::Clock(ClockFault::Drift { rate }) => {
            FaultKind::ClockShift { target, by_ms: 0, ppm: rate.ppm, period_ms: 0 }
        }
        Fault::Clock(ClockFault::Strobe { by, period }) => {
            FaultKind::ClockShift { target, by_ms: by.ms, ppm: 0, period_ms: period.0 }
        }
        Fault::Cut(_) | Fault::Isolate { .. } | Fault::Flap { .. } | Fault::Split { .. } => {
            on_paths(cut_direction(fault)?, PathEffect::Cut)
        }
        Fault::Link(Link::Delay {
            delay,
            spread,
            direction,
            distribution: Distribution::Uniform,
        }) => {
            let delay = LinkImpairment::Delay { delay_ns: ns(delay), spread_ns: ns(spread) };
            on_paths(direction, PathEffect::Impair(delay))
        }
        Fault::Link(Link::Rate { bytes_per_second }) => {
            impair(LinkImpairment::Rate { bytes_per_second: bytes_per_second.0 })
        }
        Fault::Link(Link::Slice { bytes, pause }) => {
            impair(LinkImpairment::Slice { bytes: bytes.0, pause_ns: ns(pause) })
        }
        Fault::Link(Link::Loss { percent, stop }) => {
            impair(LinkImpairment::Loss { percent, stop_ns: ns(stop) })
        }
        Fault::Link(Link::Reset { again: None }) => on_paths(Direction::Both, PathEffect::Reset),
        Fault::Link(Link::LoseResponse { api, percent }) => {
            on_messages(api, percent, MessageEffect::LoseResponse)
        }
        Fault::Link(Link::DelayApi { api, delay }) => {
            on_messages(api, 100, MessageEffect::DelayRequest { delay_ns: ns(delay) })
        }
        _ => return Err(refusal(fault)),
    })
}

fn paths(node: u16, peers: &[u16], direction: Direction) -> Vec<(u16, u16)> {
    let mut paths = Vec::new();
    for peer in peers {
        paths.extend(direction.includes_in().then_some((*peer, node)));
        paths.extend(direction.includes_out().then_some((node, *peer)));
    }
    paths
}

fn cut_direction(fault: Fault) -> Result<Direction, String> {
    let cut = fault.cut().expect("a fault that cuts");
    let option = match (cut.connections, cut.how) {
        (Connections::All, PacketAction::Drop) => return Ok(cut.direction),
        (Connections::All, PacketAction::Reject) => "how = \"reject\"".to_owned(),
        (connections, _) => format!("connections = \"{}\"", connections.as_str()),
    };
    Err(format!(
        "cannot simulate `{fault}` with {option}: a simulated cut drops the packets of all \
         connections"
    ))
}

/// Why a fault has no translation, and what to use instead.
fn refusal(fault: Fault) -> String {
    let this = |reason| format!("cannot simulate this `{fault}`: {reason}");
    let any = |reason| format!("cannot simulate `{fault}`: {reason}");
    let only_at_random = |action| {
        format!(
            "cannot simulate `{fault}` with a plan; `highwater sim` without a plan {action} at \
             random"
        )
    };
    match fault {
        Fault::IoError { .. } => {
            this("every write fails or none; remove `operation`, `probability` and `path`")
        }
        Fault::FsyncError { .. } => this("the next sync of any file fails; remove `path`"),
        Fault::Slow { .. } => this(
            "simulated disks are slowed by a factor; `highwater sim` without a plan does so at \
             random",
        ),
        Fault::TornWrite { .. } => {
            this("use `kill`, which leaves partial writes in the simulation")
        }
        Fault::LogDirOffline { .. } => {
            this("`highwater sim` without a plan fails log directories at random")
        }
        Fault::BitFlip { .. } => this("`highwater sim` without a plan flips bits at random"),
        Fault::TruncateTail { .. } => {
            this("simulated files cannot be modified from outside the broker")
        }
        Fault::Link(Link::Delay { .. }) => {
            this("delays are distributed uniformly; remove `distribution`")
        }
        Fault::Link(Link::Reset { .. }) => this("connections are reset only once; remove `again`"),
        Fault::Link(Link::HalfOpen | Link::LimitBytes { .. } | Link::StallRequest { .. }) => {
            this("there is no proxy between simulated hosts; use a `cut`, which is similar")
        }
        Fault::Link(Link::FailApi { .. } | Link::StaleMetadata) => {
            this("the simulated network does not change messages")
        }
        Fault::Link(Link::HoldRequest { .. } | Link::HoldResponse { .. }) => {
            only_at_random("delays single requests and responses")
        }
        Fault::Upgrade { .. } => any("the simulation has only one broker version"),
        Fault::ReplaceBroker => any("the simulation cannot add brokers"),
        _ => match fault.resource() {
            Resource::Topic => only_at_random("elects leaders and changes topics"),
            Resource::Quorum => only_at_random("changes the voters"),
            Resource::Clients => only_at_random("restarts clients"),
            Resource::Limits => any("simulated nodes have no CPU time and no memory of their own"),
            _ => any("the simulation has no such fault; use `highwater run`"),
        },
    }
}
