use super::*;

/// Sends twenty frames.
fn send_some(bench: &mut Bench) {
    for _ in 0..20 {
        bench.send(A, DIALED, "frame");
    }
}

fn is_frames_then_closed(delivered: &[String]) -> bool {
    let frames = delivered.iter().take_while(|delivered| *delivered == "frame").count();
    delivered[frames..] == ["closed"]
}

#[test]
fn frames_arrive_before_the_close_and_the_closer_gets_no_event() {
    let mut bench = Bench::connected(settings(), 1);
    send_some(&mut bench);
    bench.close(A, DIALED);
    bench.send(A, DIALED, "after the close");
    bench.send(B, ConnId(1), "lost");
    bench.pass_ms(100);
    assert_eq!(bench.delivered_to(B), [vec!["frame"; 20], vec!["closed"]].concat());
    assert!(bench.delivered_to(A).is_empty());
    assert_eq!(bench.network.connections(), 0);
}

#[test]
fn both_ends_may_close_at_once() {
    let mut bench = Bench::connected(settings(), 1);
    bench.close(A, DIALED);
    bench.close(B, ConnId(1));
    bench.pass_ms(100);
    assert!(bench.delivered.is_empty());
    assert_eq!((bench.network.connections(), bench.network.next_ns()), (0, None));
}

#[test]
fn a_reset_loses_a_suffix_and_closes_both_ends_once() {
    let mut received = BTreeSet::new();
    for seed in 0..40 {
        let mut bench = Bench::connected(settings(), seed);
        send_some(&mut bench);
        bench.network.reset_all(bench.now_ns, B);
        bench.send(A, DIALED, "after the reset");
        bench.pass_ms(60_000);
        assert_eq!(bench.delivered_to(A), ["closed"]);
        assert!(is_frames_then_closed(&bench.delivered_to(B)), "{:?}", bench.delivered);
        assert_eq!(bench.network.connections(), 0);
        received.insert(bench.delivered_to(B).len() - 1);
    }
    assert!(received.len() > 8 && received.contains(&0) && received.contains(&20), "{received:?}");
}

#[test]
fn random_resets_close_both_ends() {
    let mut settings = settings();
    settings.reset_per_million = 300_000;
    let mut lost = 0;
    for seed in 0..10 {
        let mut bench = Bench::connected(settings, seed);
        send_some(&mut bench);
        bench.pass_ms(100);
        assert!(is_frames_then_closed(&bench.delivered_to(B)));
        assert_eq!(bench.delivered_to(A), ["closed"]);
        assert_eq!(bench.network.stats().resets, 1);
        lost += bench.network.stats().frames_lost;
    }
    assert!(lost > 0);
}

#[test]
fn a_reset_closes_both_ends_across_a_cut() {
    let mut bench = Bench::connected(settings(), 1);
    bench.network.cut(A, B);
    send_some(&mut bench);
    bench.pass_ms(1_000);
    bench.network.reset_all(bench.now_ns, A);
    bench.pass_ms(1_000);
    assert_eq!((bench.take(A), bench.take(B)), (vec!["closed".into()], vec!["closed".into()]));
}

#[test]
fn a_reset_of_one_host_keeps_other_connections() {
    let mut bench = Bench::connected(settings(), 1);
    bench.connect(A, C);
    bench.pass_ms(100);
    bench.delivered.clear();
    bench.network.reset_all(bench.now_ns, B);
    bench.pass_ms(100);
    assert_eq!((bench.take(A).len(), bench.take(B).len(), bench.take(C).len()), (1, 1, 0));
}

#[test]
fn frames_of_a_killed_process_arrive_all_or_in_part() {
    let mut received = BTreeSet::new();
    for seed in 0..40 {
        let mut bench = Bench::connected(settings(), seed);
        send_some(&mut bench);
        bench.send(B, ConnId(1), "lost");
        bench.network.process_ended(bench.now_ns, A);
        bench.pass_ms(100);
        assert!(is_frames_then_closed(&bench.delivered_to(B)));
        assert!(bench.delivered_to(A).is_empty(), "a killed process gets no input");
        assert_eq!(bench.network.connections(), 0);
        received.insert(bench.delivered_to(B).len() - 1);
    }
    assert!(received.len() > 5 && received.contains(&20), "{received:?}");
}

#[test]
fn a_host_without_power_resets_connections_only_after_it_is_back() {
    let mut bench = Bench::connected(settings(), 1);
    bench.network.power_lost(bench.now_ns, B);
    bench.pass_ms(5_000);
    bench.send(A, DIALED, "hello?");
    bench.pass_ms(5_000);
    assert!(bench.delivered.is_empty());
    bench.network.power_restored(bench.now_ns, B);
    bench.network.listen(B, 9000, Listener::Broker);
    bench.pass_ms(1_000);
    assert_eq!(bench.take(A), ["closed"]);
    assert!(bench.delivered.is_empty());
    assert_eq!(bench.network.stats().half_open, 1);
}

#[test]
fn a_host_without_power_retransmits_nothing() {
    let mut received = BTreeSet::new();
    for seed in 0..20 {
        let mut bench = Bench::connected(settings(), seed);
        send_some(&mut bench);
        bench.network.power_lost(bench.now_ns, A);
        bench.pass_ms(100);
        assert!(bench.delivered_to(B).iter().all(|delivered| delivered == "frame"));
        received.insert(bench.delivered_to(B).len());
    }
    assert!(received.len() > 5, "{received:?}");
    let mut bench = Bench::connected(settings(), 1);
    send_some(&mut bench);
    bench.network.power_lost(bench.now_ns, A);
    bench.network.cut(A, B);
    bench.pass_ms(1_000);
    bench.network.heal_cut(A, B);
    bench.pass_ms(1_000);
    assert!(bench.delivered.is_empty());
}

#[test]
fn sends_to_a_host_without_power_time_out() {
    let mut bench = Bench::connected(settings(), 1);
    bench.network.power_lost(bench.now_ns, B);
    bench.send(A, DIALED, "hello?");
    bench.pass_ms(31_000);
    assert_eq!(bench.take(A), ["closed"]);
    assert_eq!(bench.network.connections(), 0);
}

#[test]
fn forgotten_connections_are_half_open_until_the_peer_sends() {
    let mut bench = Bench::connected(settings(), 1);
    bench.network.forget_all(bench.now_ns, B);
    bench.send(B, ConnId(1), "lost");
    bench.pass_ms(60_000);
    assert_eq!(bench.take(B), ["closed"]);
    assert!(bench.delivered.is_empty(), "the peer was not notified");
    bench.send(A, DIALED, "hello?");
    bench.pass_ms(100);
    assert_eq!(bench.take(A), ["closed"]);
    assert!(bench.delivered.is_empty());
    assert_eq!((bench.network.stats().half_open, bench.network.connections()), (1, 0));
}

#[test]
fn a_reset_lost_to_a_cut_is_sent_again_on_the_next_frame() {
    let mut bench = Bench::connected(settings(), 1);
    bench.network.forget_all(bench.now_ns, B);
    bench.network.cut(B, A);
    bench.send(A, DIALED, "hello?");
    bench.pass_ms(1_000);
    assert!(bench.delivered_to(A).is_empty());
    bench.network.heal_cut(B, A);
    bench.send(A, DIALED, "hello??");
    bench.pass_ms(100);
    assert_eq!(bench.take(A), ["closed"]);
}

#[test]
fn a_fin_of_a_killed_process_waits_for_a_cut_or_is_lost() {
    for cut_first in [true, false] {
        let mut delivered = BTreeSet::new();
        for seed in 0..20 {
            let mut bench = Bench::connected(settings(), seed);
            if cut_first {
                bench.network.cut(A, B);
            }
            bench.send(A, DIALED, "frame");
            bench.pass_ms(if cut_first { 100 } else { 0 });
            bench.network.process_ended(bench.now_ns, A);
            if !cut_first {
                bench.network.cut(A, B);
            }
            bench.pass_ms(5_000);
            assert!(bench.delivered.is_empty());
            bench.network.heal_cut(A, B);
            bench.pass_ms(1_000);
            delivered.insert(bench.take(B));
        }
        let farewell = vec!["frame".to_owned(), "closed".to_owned()];
        assert_eq!(delivered, BTreeSet::from([vec![], farewell]));
    }
}
