use super::*;

/// How long a frame from A to B takes on a link with this impairment.
fn transfer_ms(bench: &mut Bench, impairment: LinkImpairment, frame: &'static str) -> u64 {
    let number = bench.network.impair_links([(A, B)], impairment);
    let sent_ns = bench.now_ns;
    bench.send(A, DIALED, frame);
    bench.until_delivered();
    assert_eq!(bench.take(B), [frame]);
    bench.network.restore_links(bench.now_ns, number);
    (bench.now_ns - sent_ns) / MS
}

#[test]
fn each_impairment_delays_as_configured() {
    let mut bench = Bench::connected(settings(), 1);
    let delay = LinkImpairment::Delay { delay_ns: 500 * MS, spread_ns: 100 * MS };
    for _ in 0..20 {
        let took = transfer_ms(&mut bench, delay, "late");
        assert!((400..=650).contains(&took), "{took}");
    }
    let took = transfer_ms(&mut bench, LinkImpairment::Rate { bytes_per_second: 10 }, "ten bytes!");
    assert!((1_000..1_050).contains(&took), "{took}");
    let slice = LinkImpairment::Slice { bytes: 2, pause_ns: 100 * MS };
    let took = transfer_ms(&mut bench, slice, "ten bytes!");
    assert!((500..550).contains(&took), "{took}");
    let never =
        transfer_ms(&mut bench, LinkImpairment::Loss { percent: 0, stop_ns: 100 * MS }, "whole");
    let always =
        transfer_ms(&mut bench, LinkImpairment::Loss { percent: 100, stop_ns: 100 * MS }, "lost");
    assert!(never < 50 && (6_300..6_350).contains(&always), "{never} {always}");
}

#[test]
fn impairments_keep_order_add_up_and_end_at_once() {
    let mut bench = Bench::connected(settings(), 1);
    let delay = bench.network.impair_links(
        [(A, B)],
        LinkImpairment::Delay { delay_ns: 1_000 * MS, spread_ns: 900 * MS },
    );
    let rate = bench.network.impair_links([(A, B)], LinkImpairment::Rate { bytes_per_second: 1 });
    for frame in ["one", "two", "three", "four"] {
        bench.send(A, DIALED, frame);
    }
    // The other direction is not impaired.
    bench.send(B, ConnId(1), "back");
    bench.until_delivered();
    assert_eq!(bench.take(A), ["back"]);
    bench.pass_ms(4_950);
    assert_eq!(bench.take(B), ["one"]);
    bench.network.restore_links(bench.now_ns, delay);
    bench.pass_ms(1_000);
    assert!(bench.take(B).is_empty(), "the rate limit is still in effect");
    bench.network.restore_links(bench.now_ns, rate);
    bench.network.restore_links(bench.now_ns, rate);
    bench.pass_ms(50);
    assert_eq!(bench.take(B), ["two", "three", "four"]);
}

#[test]
fn reset_links_resets_only_connections_of_these_hosts() {
    let mut bench = Bench::connected(settings(), 1);
    bench.connect(A, C);
    bench.pass_ms(100);
    bench.delivered.clear();
    assert_eq!(bench.network.reset_links(bench.now_ns, &[(B, A)]), 1);
    bench.pass_ms(100);
    assert_eq!((bench.take(A).len(), bench.take(B).len(), bench.take(C).len()), (1, 1, 0));
}
