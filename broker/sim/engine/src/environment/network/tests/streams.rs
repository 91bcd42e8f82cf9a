use super::*;

fn numbered(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("frame {number}")).collect()
}

fn send_numbered(bench: &mut Bench, count: usize) {
    for frame in numbered(count) {
        bench.network.send(bench.now_ns, A, DIALED, vec![frame.into()]);
        bench.pass_ns(10_000);
    }
}

#[test]
fn frames_arrive_delayed_and_in_order() {
    let mut bench = Bench::connected(settings(), 1);
    send_numbered(&mut bench, 500);
    assert!(bench.network.frames_in_flight() > 0);
    bench.pass_ms(100);
    assert_eq!(bench.delivered_to(B), numbered(500));
    assert_eq!(bench.network.frames_in_flight(), 0);
}

#[test]
fn each_direction_has_its_own_delay() {
    let mut settings = settings();
    settings.delay_us_min = 2_000;
    let mut bench = Bench::connected(settings, 1);
    bench.send(A, DIALED, "there");
    bench.send(B, ConnId(1), "back");
    bench.pass_ms(1);
    assert!(bench.delivered.is_empty());
    bench.pass_ms(20);
    assert_eq!((bench.take(A), bench.take(B)), (vec!["back".into()], vec!["there".into()]));
}

#[test]
fn a_frame_of_one_buffer_is_not_copied() {
    let mut bench = Bench::connected(settings(), 1);
    let part = Bytes::from(vec![7u8; 100]);
    bench.network.send(bench.now_ns, A, DIALED, vec![part.clone()]);
    bench.network.send(bench.now_ns, A, DIALED, vec![part.slice(..60), part.slice(60..)]);
    bench.network.send(bench.now_ns, A, DIALED, Vec::new());
    bench.pass_ms(100);
    let frames: Vec<&Bytes> = bench
        .delivered
        .iter()
        .map(|(_, input)| match input {
            Input::Frame { bytes, .. } => bytes,
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(frames, [&part, &part, &Bytes::new()]);
    assert_eq!(frames[0].as_ptr(), part.as_ptr());
}

#[test]
fn split_frames_are_reassembled() {
    let mut settings = settings();
    settings.split_frames = true;
    let mut bench = Bench::connected(settings, 1);
    send_numbered(&mut bench, 400);
    bench.network.send(bench.now_ns, A, DIALED, Vec::new());
    bench.pass_ms(100);
    let mut expected = numbered(400);
    expected.push(String::new());
    assert_eq!(bench.delivered_to(B), expected);
    assert!((50..200).contains(&bench.network.stats().splits), "{:?}", bench.network.stats());
}

#[test]
fn an_oversized_frame_closes_the_connection() {
    let mut bench = Bench::connected(settings(), 1);
    bench.send(A, DIALED, "good");
    let part = Bytes::from(vec![0u8; 1 << 20]);
    bench.network.send(bench.now_ns, A, DIALED, vec![part; 101]);
    bench.send(A, DIALED, "lost");
    bench.pass_ms(100);
    assert_eq!(bench.take(B), ["good", "closed"]);
    assert_eq!(bench.take(A), ["closed"]);
}

#[test]
fn a_cut_blocks_one_direction_until_every_cut_is_healed() {
    let mut bench = Bench::connected(settings(), 1);
    bench.send(A, DIALED, "under way");
    bench.network.cut(A, B);
    bench.network.cut(A, B);
    bench.send(A, DIALED, "waits");
    bench.send(B, ConnId(1), "passes");
    bench.pass_ms(5_000);
    assert_eq!(bench.take(A), ["passes"]);
    bench.network.heal_cut(A, B);
    bench.pass_ms(5_000);
    assert!(bench.delivered.is_empty());
    bench.network.heal_cut(A, B);
    bench.send(A, DIALED, "after");
    bench.pass_ms(1_000);
    assert_eq!(bench.take(B), ["under way", "waits", "after"]);
    assert_eq!(bench.network.stats().blocked, 1);
}

#[test]
fn a_slow_host_delays_both_directions_of_its_own_connections() {
    let mut bench = Bench::connected(settings(), 1);
    let conn = bench.connect(A, C);
    bench.pass_ms(100);
    bench.delivered.clear();
    bench.network.slow(B, Some(10_000_000));
    bench.send(A, DIALED, "to B");
    bench.send(B, ConnId(1), "from B");
    bench.send(A, conn, "to C");
    bench.pass_ms(10);
    assert_eq!(bench.delivered.len(), 1);
    assert_eq!(bench.take(C), ["to C"]);
    bench.network.heal(bench.now_ns);
    bench.pass_ms(10);
    assert_eq!((bench.take(A), bench.take(B)), (vec!["from B".into()], vec!["to B".into()]));
}

#[test]
fn a_clog_delays_all_later_frames_until_it_is_healed() {
    let mut settings = settings();
    settings.clog_per_million = 1_000_000;
    settings.clog_ms_max = 60_000;
    let mut bench = Bench::connected(settings, 1);
    bench.send(A, DIALED, "clogged");
    bench.send(A, DIALED, "behind");
    bench.pass_ms(20);
    assert!(bench.delivered.is_empty());
    bench.network.heal(bench.now_ns);
    bench.send(A, DIALED, "after");
    bench.pass_ms(20);
    assert_eq!(bench.take(B), ["clogged", "behind", "after"]);
    assert_eq!(bench.network.stats().clogs, 2);
}

#[test]
fn healing_ends_cuts_and_random_resets() {
    let mut settings = settings();
    settings.reset_per_million = 1_000_000;
    let mut bench = Bench::connected(settings, 1);
    bench.network.cut(A, B);
    bench.network.heal(bench.now_ns);
    bench.network.heal_cut(A, B);
    send_numbered(&mut bench, 50);
    bench.pass_ms(100);
    assert_eq!(bench.take(B), numbered(50));
}

#[test]
fn a_blocked_sender_times_out_and_leaves_the_peer_half_open() {
    let mut bench = Bench::connected(settings(), 1);
    bench.network.cut(A, B);
    bench.send(A, DIALED, "never");
    bench.pass_ms(29_000);
    assert!(bench.delivered.is_empty());
    bench.pass_ms(2_000);
    assert_eq!(bench.take(A), ["closed"]);
    bench.network.heal_cut(A, B);
    bench.pass_ms(60_000);
    assert!(bench.delivered.is_empty(), "the peer was not notified");
    bench.send(B, ConnId(1), "hello?");
    bench.pass_ms(100);
    assert_eq!(bench.take(B), ["closed"]);
    assert!(bench.delivered.is_empty());
    assert_eq!((bench.network.stats().half_open, bench.network.connections()), (1, 0));
}

#[test]
fn a_sender_without_acks_times_out_after_delivery() {
    let mut bench = Bench::connected(settings(), 1);
    bench.network.cut(B, A);
    bench.send(A, DIALED, "received");
    bench.pass_ms(31_000);
    assert_eq!(bench.take(B), ["received"]);
    assert_eq!(bench.take(A), ["closed"]);
}

#[test]
fn healed_cuts_do_not_accumulate_towards_the_timeout() {
    let mut bench = Bench::connected(settings(), 1);
    for _ in 0..3 {
        bench.network.cut(A, B);
        bench.network.cut(B, A);
        bench.send(A, DIALED, "patience");
        bench.send(B, ConnId(1), "patience");
        bench.pass_ms(25_000);
        bench.network.heal_cut(A, B);
        bench.network.heal_cut(B, A);
        bench.pass_ms(1_000);
    }
    assert_eq!(bench.take(A), ["patience"; 3]);
    assert_eq!(bench.take(B), ["patience"; 3]);
}

#[test]
fn healing_the_return_path_stops_the_timeout() {
    let mut bench = Bench::connected(settings(), 1);
    bench.network.cut(B, A);
    bench.send(A, DIALED, "received");
    bench.pass_ms(25_000);
    bench.network.heal_cut(B, A);
    bench.pass_ms(60_000);
    assert_eq!(bench.take(B), ["received"]);
    assert!(bench.delivered.is_empty(), "{:?}", bench.delivered);
}

#[test]
fn healing_a_cut_does_not_restart_the_timeout_to_a_dead_host() {
    let mut bench = Bench::connected(settings(), 1);
    bench.network.cut(A, B);
    bench.network.power_lost(bench.now_ns, B);
    bench.send(A, DIALED, "hello?");
    bench.pass_ms(20_000);
    bench.network.advance(bench.now_ns, &mut bench.delivered); // only advances the clock
    bench.network.heal_cut(A, B);
    bench.pass_ms(11_000);
    assert_eq!(bench.take(A), ["closed"]);
}
