//! The proxy's effect for each link fault and cut of a plan.

use plan::fault::link::{Distribution, Link};
use plan::fault::{Connections, Cut, Direction, PacketAction};
use proxy::{CutConnections, Effect, TrafficDirection};
use std::time::Duration;

/// `None` for stale metadata, whose effect needs the current metadata, and for holds, which have
/// their own mechanism.
pub fn effect(link: Link) -> Option<Effect> {
    let ms = |time: plan::Millis| Duration::from_millis(time.0);
    Some(match link {
        Link::Delay { delay, spread, distribution, direction } => Effect::Delay {
            delay: ms(delay),
            jitter: ms(spread),
            distribution: match distribution {
                Distribution::Uniform => proxy::Distribution::Uniform,
                Distribution::Normal => proxy::Distribution::Normal,
                Distribution::Pareto => proxy::Distribution::Pareto,
            },
            direction: traffic(direction),
        },
        Link::Rate { bytes_per_second } => Effect::Rate { bytes_per_second: bytes_per_second.0 },
        Link::Reset { again } => Effect::Reset { every: again.map(ms) },
        Link::HalfOpen => Effect::HalfOpen,
        Link::Slice { bytes, pause } => Effect::Slice { bytes: bytes.0, pause: ms(pause) },
        Link::LimitBytes { bytes } => Effect::LimitBytes { bytes: bytes.0 },
        Link::Loss { percent, stop } => Effect::Loss { percent, timeout: ms(stop) },
        Link::LoseResponse { api, percent } => Effect::LoseResponse { api: api.key, percent },
        Link::DelayApi { api, delay } => Effect::DelayApi { api: api.key, delay: ms(delay) },
        Link::StallRequest { api, pause } => {
            Effect::StallRequest { api: api.key, pause: ms(pause) }
        }
        Link::FailApi { api, error, percent } => {
            Effect::FailApi { api: api.key, error: error.code, percent }
        }
        Link::StaleMetadata | Link::HoldRequest { .. } | Link::HoldResponse { .. } => return None,
    })
}

pub fn cut(cut: Cut) -> Effect {
    let connections = match cut.connections {
        Connections::All => CutConnections::All,
        Connections::Established => CutConnections::Established,
        Connections::New => CutConnections::New,
    };
    let rejects = cut.how == PacketAction::Reject;
    Effect::Cut { direction: traffic(cut.direction), connections, rejects }
}

pub fn traffic(direction: Direction) -> TrafficDirection {
    match direction {
        Direction::Both => TrafficDirection::Both,
        Direction::In => TrafficDirection::In,
        Direction::Out => TrafficDirection::Out,
    }
}

/// The shortest round trip that is possible with a delay.
pub fn least_round_trip(link: Link) -> Option<Duration> {
    let Link::Delay { delay, spread, distribution, direction } = link else { return None };
    let least = match distribution {
        Distribution::Uniform => delay.0.saturating_sub(spread.0),
        // One of a thousand delays is shorter.
        Distribution::Normal => delay.0.saturating_sub(3 * spread.0),
        Distribution::Pareto => delay.0,
    };
    let ways = if direction == Direction::Both { 2 } else { 1 };
    Some(Duration::from_millis(ways * least))
}
