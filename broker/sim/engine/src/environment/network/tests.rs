use super::*;
use scenario::LinkImpairment;
use std::collections::BTreeSet;

mod breaks;
mod dialing;
mod links;
mod messages;
mod streams;

pub(super) const MS: u64 = 1_000_000;
const DIALED: ConnId = ConnId(ConnId::DIALED);
const A: Host = Host(1);
const B: Host = Host(2);
const C: Host = Host(3);

/// No random faults.
pub(super) fn settings() -> scenario::Network {
    scenario::Network {
        delay_us_min: 100,
        delay_us_mean: 200,
        split_frames: false,
        reset_per_million: 0,
        clog_per_million: 0,
        clog_ms_max: 0,
        dial_timeout_ms: 10_000,
    }
}

/// A network and the inputs that it delivered to its hosts.
struct Bench {
    network: Network,
    now_ns: u64,
    delivered: Vec<(Host, Input)>,
    dialed: u64,
}

impl Bench {
    fn new(settings: scenario::Network, seed: u64) -> Bench {
        let mut network = Network::new(settings, Random::new(seed, "network"));
        for host in [A, B, C] {
            network.listen(host, 9000, Listener::Broker);
        }
        Bench { network, now_ns: 0, delivered: Vec::new(), dialed: 0 }
    }

    fn fine() -> Bench {
        Bench::new(settings(), 1)
    }

    /// A connection from A to B, established at both ends.
    fn connected(settings: scenario::Network, seed: u64) -> Bench {
        let mut bench = Bench::new(settings, seed);
        bench.network.dial(0, A, DIALED, Some((B, 9000)));
        bench.pass_ms(5_000);
        assert_eq!(bench.delivered_to(A), ["dialed"]);
        assert_eq!(bench.delivered_to(B), ["opened 1 by n1"]);
        bench.delivered.clear();
        bench
    }

    /// Dials another connection. Returns the dialer's connection id.
    fn connect(&mut self, from: Host, to: Host) -> ConnId {
        self.dialed += 1;
        let conn = ConnId(ConnId::DIALED + self.dialed);
        self.network.dial(self.now_ns, from, conn, Some((to, 9000)));
        conn
    }

    fn send(&mut self, from: Host, conn: ConnId, frame: &'static str) {
        self.network.send(self.now_ns, from, conn, vec![Bytes::from_static(frame.as_bytes())]);
    }

    fn close(&mut self, from: Host, conn: ConnId) {
        self.network.close(self.now_ns, from, conn);
    }

    /// Advances the time, and processes each event when it is due.
    fn pass_ms(&mut self, ms: u64) {
        self.pass_ns(ms * MS);
    }

    fn pass_ns(&mut self, ns: u64) {
        let until_ns = self.now_ns + ns;
        while let Some(next_ns) = self.network.next_ns().filter(|next_ns| *next_ns <= until_ns) {
            self.now_ns = self.now_ns.max(next_ns);
            let before = self.delivered.len();
            self.network.advance(self.now_ns, &mut self.delivered);
            let rest = self.network.next_ns();
            assert!(
                rest.is_none_or(|rest| rest > self.now_ns),
                "not everything that was due was delivered"
            );
            assert!(self.delivered.len() - before <= 100, "too much at once");
        }
        self.now_ns = until_ns;
    }

    /// Advances until any input is delivered.
    fn until_delivered(&mut self) {
        while self.delivered.is_empty() {
            self.now_ns = self.network.next_ns().expect("an event is pending");
            self.network.advance(self.now_ns, &mut self.delivered);
        }
    }

    fn delivered_to(&self, host: Host) -> Vec<String> {
        self.delivered.iter().filter(|(to, _)| *to == host).map(|(_, input)| name(input)).collect()
    }

    /// Removes and returns the inputs delivered to a host.
    fn take(&mut self, host: Host) -> Vec<String> {
        let delivered = self.delivered_to(host);
        self.delivered.retain(|(to, _)| *to != host);
        delivered
    }
}

fn name(input: &Input) -> String {
    match input {
        Input::Opened { conn, peer_host, .. } => format!("opened {} by {peer_host}", conn.0),
        Input::Dialed { .. } => "dialed".into(),
        Input::DialFailed { refused: true, .. } => "refused".into(),
        Input::DialFailed { .. } => "failed".into(),
        Input::Frame { bytes, .. } => String::from_utf8_lossy(bytes).into_owned(),
        Input::Closed { .. } => "closed".into(),
        other => panic!("unexpected input {other:?}"),
    }
}

/// All faults at once, over many seeds.
#[test]
fn random_faults_keep_frame_order_and_report_each_close_once() {
    let mut sum = [0; 12];
    for seed in 0..60 {
        let (first, stats) = storm(seed);
        assert_eq!(first, storm(seed).0, "seed {seed} did not repeat");
        for (sum, count) in sum.iter_mut().zip(counts(&stats)) {
            *sum += count;
        }
    }
    assert!(sum.iter().all(|count| *count > 10), "some event was too rare: {sum:?}");
}

fn counts(stats: &Stats) -> [u64; 12] {
    let Stats { dials, dials_refused, dials_timed_out, .. } = *stats;
    let Stats { frames_sent, frames_delivered, frames_lost, splits, .. } = *stats;
    let Stats { resets, clogs, half_open, blocked, given_up, .. } = *stats;
    let dialed = [dials, dials_refused, dials_timed_out];
    let sent = [frames_sent, frames_delivered, frames_lost, splits];
    let broken = [resets, clogs, half_open, blocked, given_up];
    [&dialed[..], &sent, &broken].concat().try_into().expect("twelve events")
}

/// Runs connections among three hosts under every fault. Returns the delivered inputs as text.
fn storm(seed: u64) -> (Vec<String>, Stats) {
    let mut settings = settings();
    settings.split_frames = seed.is_multiple_of(2);
    settings.reset_per_million = 2_000;
    settings.clog_per_million = 5_000;
    settings.clog_ms_max = 300;
    settings.dial_timeout_ms = 3_000;
    let mut bench = Bench::new(settings, seed);
    let mut random = Random::new(seed, "storm");
    let mut open = Open::default();
    let (mut seen, mut impaired) = (0, Vec::new());
    for number in 0..1_500u32 {
        open.observe(&bench.delivered[seen..]);
        seen = bench.delivered.len();
        let host = [A, B, C][random.below(3) as usize];
        let other = [B, C, A][random.below(3) as usize];
        let now_ns = bench.now_ns;
        match random.below(226) {
            0..25 => {
                let conn = bench.connect(host, other);
                open.dialing.insert((host, conn));
            }
            25..180 => open.send(&mut bench, &mut random, number),
            180..190 => open.close(&mut bench, &mut random),
            190..194 => bench.network.cut(host, other),
            194..202 => bench.network.heal_cut(host, other),
            202..204 => bench.network.reset_all(now_ns, host),
            204..206 => {
                bench.network.forget_all(now_ns, host);
            }
            206..208 => {
                bench.network.process_ended(now_ns, host);
                open.host_crashed(host);
                bench.pass_ms(random.below(100));
                bench.network.listen(host, 9000, Listener::Broker);
            }
            208..210 => {
                bench.network.power_lost(now_ns, host);
                open.host_crashed(host);
                bench.pass_ms(random.below(100));
                bench.network.power_restored(bench.now_ns, host);
                bench.network.listen(host, 9000, Listener::Broker);
            }
            210..212 => bench.network.slow(host, Some(2_000)),
            212..214 => bench.network.slow(host, None),
            214 => bench.pass_ms(40_000),
            220..223 => {
                let impairment = LinkImpairment::Loss { percent: 50, stop_ns: 20 * MS };
                impaired.push(bench.network.impair_links([(host, other)], impairment));
            }
            223..225 => {
                if let Some(number) = impaired.pop() {
                    bench.network.restore_links(now_ns, number);
                }
            }
            225 => {
                bench.network.reset_links(now_ns, &[(host, other)]);
            }
            _ => bench.pass_ms(random.below(2_000)),
        }
        if random.below(3) == 0 {
            bench.pass_ms(random.below(10));
        }
    }
    bench.network.heal(bench.now_ns);
    bench.pass_ms(60_000);
    open.observe(&bench.delivered[seen..]);
    open.close_all_and_check(&mut bench);
    let delivered =
        bench.delivered.iter().map(|(host, input)| format!("{host} {}", name(input))).collect();
    (delivered, *bench.network.stats())
}

/// The connections that each host holds, and the last number that it received on each.
#[derive(Default)]
struct Open {
    dialing: BTreeSet<(Host, ConnId)>,
    up: BTreeMap<(Host, ConnId), u32>,
}

impl Open {
    fn observe(&mut self, delivered: &[(Host, Input)]) {
        for (host, input) in delivered {
            match input {
                Input::Dialed { conn } => {
                    assert!(self.dialing.remove(&(*host, *conn)));
                    self.up.insert((*host, *conn), 0);
                }
                Input::DialFailed { conn, .. } => assert!(self.dialing.remove(&(*host, *conn))),
                Input::Opened { conn, .. } => {
                    assert!(
                        self.up.insert((*host, *conn), 0).is_none(),
                        "a connection id was reused"
                    );
                }
                Input::Frame { conn, bytes } => {
                    let number = u32::from_be_bytes(bytes[..4].try_into().expect("a number"));
                    let last = self.up.get_mut(&(*host, *conn)).expect("an open connection");
                    assert!(number > *last, "{number} came after {last}");
                    assert!(bytes[4..].iter().all(|byte| *byte == number as u8));
                    *last = number;
                }
                Input::Closed { conn } => {
                    assert!(self.up.remove(&(*host, *conn)).is_some(), "{host} got a second close");
                }
                other => panic!("unexpected input {other:?}"),
            }
        }
    }

    fn any(&self, random: &mut Random) -> Option<(Host, ConnId)> {
        let len = (self.up.len() as u64).max(1);
        self.up.keys().nth(random.below(len) as usize).copied()
    }

    fn send(&self, bench: &mut Bench, random: &mut Random, number: u32) {
        let Some((host, conn)) = self.any(random) else { return };
        let number = number + 1;
        let body = vec![number as u8; random.below(3_000) as usize];
        let parts = vec![Bytes::copy_from_slice(&number.to_be_bytes()), body.into()];
        bench.network.send(bench.now_ns, host, conn, parts);
    }

    fn close(&mut self, bench: &mut Bench, random: &mut Random) {
        let Some(end) = self.any(random) else { return };
        bench.close(end.0, end.1);
        self.up.remove(&end);
    }

    fn host_crashed(&mut self, host: Host) {
        self.up.retain(|(owner, _), _| *owner != host);
        self.dialing.retain(|(owner, _)| *owner != host);
    }

    /// Every process sends once and then ends: no state may remain.
    fn close_all_and_check(&mut self, bench: &mut Bench) {
        assert!(self.dialing.is_empty());
        let seen = bench.delivered.len();
        for (host, conn) in self.up.keys() {
            let parts = vec![Bytes::from_static(b"\0\x01\0\0\0")];
            bench.network.send(bench.now_ns, *host, *conn, parts);
        }
        bench.pass_ms(60_000);
        self.observe_last_frames(&bench.delivered[seen..]);
        for host in [A, B, C] {
            bench.network.process_ended(bench.now_ns, host);
        }
        bench.pass_ms(60_000);
        assert_eq!(bench.network.connections(), 0);
        assert_eq!(bench.network.frames_in_flight(), 0);
        assert_eq!(bench.network.next_ns(), None);
        assert!(bench.network.ends.is_empty());
    }

    /// After every end has sent on a healed network, each connection either delivered a frame or
    /// was closed.
    fn observe_last_frames(&mut self, delivered: &[(Host, Input)]) {
        for (host, input) in delivered {
            if let Input::Closed { conn } = input {
                assert!(self.up.remove(&(*host, *conn)).is_some());
            }
        }
        let received =
            delivered.iter().filter(|(_, input)| matches!(input, Input::Frame { .. })).count();
        assert_eq!(received, self.up.len(), "an open connection delivered nothing");
    }
}
