//! Draws the `[mirror]` of a round, and the faults on its workers and on cluster B.
//!
//! The state of the workers is not observed, so their steps are drawn before the round. Each
//! episode is a fault on one node and, in most draws, a second one while that node recovers.

use super::draw::{Feature, add, chance, merge, parse, pick, set, within};
use super::target::Target;
use model::random::Random;
use plan::{ClusterName, FaultName};
use toml::Table;

/// A fault that can be drawn.
#[derive(Clone, Copy)]
struct Entry {
    weight: usize,
    fault: FaultName,
    /// The further keys of its step, each with a comma after it.
    keys: &'static str,
}

const fn entry(weight: usize, fault: FaultName, keys: &'static str) -> Entry {
    Entry { weight, fault, keys }
}

const ON_WORKER: &[Entry] = &[
    entry(11, FaultName::Stall, ""),
    entry(3, FaultName::Kill, ""),
    entry(1, FaultName::Terminate, ""),
    entry(2, FaultName::Isolate, ""),
    entry(1, FaultName::Cut, "peers = 'A',"),
    entry(2, FaultName::Cut, "peers = 'B',"),
    entry(1, FaultName::HalfOpen, "peers = 'B',"),
    entry(1, FaultName::Reset, "peers = 'B', again = '500ms',"),
    entry(1, FaultName::Rate, "peers = 'A', bytes_per_second = '32KiB',"),
    entry(1, FaultName::LoseResponse, "peers = 'B', percent = 30,"),
    entry(1, FaultName::StallRequest, "peers = 'B', pause = '600ms',"),
];

const ON_BROKER: &[Entry] = &[
    entry(4, FaultName::Kill, ""),
    entry(1, FaultName::Terminate, ""),
    entry(2, FaultName::Stall, ""),
    entry(2, FaultName::Isolate, ""),
];

const PROPERTIES: &[Feature] = &[
    (25, "'offset.lag.max' = 10"),
    (20, "'offset.lag.max' = 1000"),
    (25, "'tasks.max' = 6"),
    (25, "'B.offset.flush.interval.ms' = 10000"),
    (15, "'B.scheduled.rebalance.max.delay.ms' = 3000"),
    (20, "'B.producer.linger.ms' = 100"),
    (20, "'A.consumer.max.poll.records' = 50"),
];

/// The release with KIP-710. Before it, MirrorMaker has neither exactly-once nor several workers.
const KIP_710: (u32, u32) = (3, 5);
/// The time until another worker has taken over: the session, the rebalance, and its tasks' start.
const TAKEOVER_MS: u64 = 9_000;
/// The time from the start of a worker's process until its tasks run.
const START_MS: u64 = 8_000;

/// The table `[mirror]`.
pub fn settings(random: &mut Random, target: &Target) -> Table {
    let mut mirror = parse(&format!("group_lag = '{}'", pick(random, &["2s", "5s", "10s", "20s"])));
    let has_kip_710 = target.mirror_release >= KIP_710;
    if has_kip_710 {
        add(&mut mirror, random, &[(95, "workers = 2"), (10, "workers = 3")]);
    }
    // If the user has given a configuration, it is the subject of the test, and is not varied.
    if target.base.mirror_maker().is_some_and(|maker| maker.config.is_none()) {
        add(&mut mirror, random, &[(50, "read_committed = true"), (15, "naming = 'identity'")]);
        if has_kip_710 && chance(random, 20) {
            set(&mut mirror, "exactly_once = true\nread_committed = true");
        }
        let mut properties = Table::new();
        add(&mut properties, random, PROPERTIES);
        merge(&mut mirror, within("properties", properties));
    }
    within("mirror", mirror)
}

/// The recipes for a time with faults of `run_ms`. Only allowed faults are drawn.
pub fn recipes(random: &mut Random, target: &Target, workers: u32, run_ms: u64) -> Table {
    let allowed = |entries: &[Entry]| {
        Vec::from_iter(entries.iter().copied().filter(|entry| target.allows(entry.fault)))
    };
    let (worker_faults, broker_faults) = (allowed(ON_WORKER), allowed(ON_BROKER));
    let (mut text, mut from_ms) = (String::new(), random.between(500, 2_000));
    for number in 1.. {
        let worker = format!("w{}", random.between(1, workers.into()));
        let Some(on_worker) = Episode::draw(random, &worker_faults, worker, TAKEOVER_MS) else {
            break;
        };
        if number > 1 && from_ms + on_worker.duration_ms > run_ms {
            break;
        }
        text += &on_worker.recipe(ClusterName::Mirror, number, from_ms);
        let broker = format!("n{}", random.between(1, 3));
        if chance(random, 25)
            && let Some(on_broker) = Episode::draw(random, &broker_faults, broker, TAKEOVER_MS / 4)
        {
            let later_ms =
                random.below(on_worker.duration_ms.min(run_ms.saturating_sub(from_ms)).max(1));
            text += &on_broker.recipe(ClusterName::B, number, from_ms + later_ms);
        }
        from_ms += on_worker.duration_ms + random.between(2_000, 5_000);
    }
    parse(&text)
}

/// The steps on one node.
struct Episode {
    node: String,
    steps: Vec<String>,
    /// The approximate time until the node has recovered.
    duration_ms: u64,
}

impl Episode {
    /// Draws one or two faults on the node. After a fault of `takeover_ms`, other nodes have taken
    /// over its work. `None`: there are no entries.
    fn draw(
        random: &mut Random,
        entries: &[Entry],
        node: String,
        takeover_ms: u64,
    ) -> Option<Episode> {
        let mut episode = Episode { node, steps: Vec::new(), duration_ms: 0 };
        let mut last = weighted(random, entries)?;
        let first_ms = match chance(random, 80) {
            true => random.between(takeover_ms + takeover_ms / 3, 2 * takeover_ms),
            false => random.between(200, takeover_ms / 2),
        };
        episode.inject("first", last, first_ms);
        if chance(random, 80) {
            episode.steps.push("{ wait = 'cleared', step = 'first', otherwise = 'go-on' }".into());
            // A process that has kept running recovers within a second.
            episode.pause(match restarts(last) {
                true => random.between(START_MS / 4, START_MS),
                false => 25 << random.below(5),
            });
            // Only the end of the process leaves its recovery unfinished for good.
            let kill = entries.iter().copied().find(|entry| entry.fault == FaultName::Kill);
            let kill = kill.filter(|_| chance(random, 50));
            let drawn = weighted(random, entries)?;
            last = kill.unwrap_or(drawn);
            episode.inject("second", last, random.between(500, takeover_ms / 2));
        }
        if restarts(last) {
            episode.duration_ms += START_MS;
        }
        Some(episode)
    }

    fn inject(&mut self, id: &str, Entry { fault, keys, .. }: Entry, for_ms: u64) {
        self.steps.push(format!("{{ id = '{id}', do = '{fault}', {keys} on = '{}' }}", self.node));
        self.pause(for_ms);
        self.steps.push(format!("{{ heal = '{id}' }}"));
    }

    fn pause(&mut self, time_ms: u64) {
        self.steps.push(format!("{{ wait = 'time', for = '{time_ms}ms' }}"));
        self.duration_ms += time_ms;
    }

    fn recipe(&self, cluster: ClusterName, number: u32, from_ms: u64) -> String {
        format!(
            "[[recipe]]\ncluster = '{}'\nname = 'episode-{number}'\ntentative = true\n\
             from = '{from_ms}ms'\nstep = [{}]\n",
            cluster.as_str(),
            self.steps.join(", ")
        )
    }
}

fn restarts(entry: Entry) -> bool {
    matches!(entry.fault, FaultName::Kill | FaultName::Terminate)
}

fn weighted(random: &mut Random, entries: &[Entry]) -> Option<Entry> {
    let repeated = entries.iter().flat_map(|entry| std::iter::repeat_n(*entry, entry.weight));
    let all = Vec::from_iter(repeated);
    (!all.is_empty()).then(|| pick(random, &all))
}
