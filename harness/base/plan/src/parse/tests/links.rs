//! Plans with link and protocol faults.

use super::*;
use crate::fault::link::Link;

fn with(fault: &str) -> String {
    format!("schema = 1\nname = \"x\"\n[limits]\ndamaged = 3\n{fault}")
}

const ALL: &str = r#"
[[fault]]
name = "delay"
on = "followers"
peers = "brokers"
delay = "100ms"
spread = "20ms"
distribution = "pareto"
direction = "in"
[[fault]]
name = "rate"
on = "leader"
peers = "all"
bytes_per_second = "100KiB"
[[fault]]
name = "reset"
on = "n1"
peers = "clients"
again = "200ms"
[[fault]]
name = "half-open"
on = "leader"
peers = "followers"
[[fault]]
name = "slice"
on = "leader"
peers = "clients"
bytes = "100B"
[[fault]]
name = "limit-bytes"
on = "leader"
peers = "clients"
bytes = "1MiB"
[[fault]]
name = "loss"
on = "leader"
peers = "clients"
percent = 5
[[fault]]
name = "lose-response"
on = "leader"
percent = 20
[[fault]]
name = "delay-api"
on = "one"
api = "end-txn"
delay = "2s"
[[fault]]
name = "stall-request"
on = "leader"
pause = "500ms"
[[fault]]
name = "fail-api"
on = "leader"
error = "NOT_ENOUGH_REPLICAS"
[[fault]]
name = "stale-metadata"
on = "one"
[[fault]]
name = "hold-request"
on = "controller"
api = "alter-partition"
[[fault]]
name = "hold-response"
on = "leader"
direction = "out"
"#;

#[test]
fn every_fault_on_links_loads_from_the_resolved_form() {
    let plan = load("p.toml", &with(ALL), &[]).unwrap_or_else(|e| panic!("{e}")).plan;
    assert_eq!(plan.needs().into_iter().collect::<Vec<_>>(), [Needs::Proxy]);
    let names: Vec<&str> = plan.faults.iter().map(|planned| planned.fault.as_str()).collect();
    let all: Vec<&str> = Needs::Proxy.faults().map(|name| name.as_str()).collect();
    assert_eq!(names, all, "one of each");
    assert_eq!(plan.faults[0].peers, Some(Peers::Brokers));
    assert_eq!(plan.faults[1].peers, Some(Peers::BrokersAndClients));
    assert_eq!(plan.faults[7].peers, Some(Peers::Clients), "the default of protocol faults");
    assert!(matches!(
        plan.faults[10].fault,
        Fault::Link(Link::FailApi { api, error, percent: 100 }) if api.key == 0 && error.code == 19
    ));
    assert_eq!(plan.faults[12].peers, Some(Peers::Nodes), "the default of a controller's API");
    let resolved = plan.to_toml();
    let again = load("resolved", &resolved, &[]).unwrap_or_else(|e| panic!("{e}\n{resolved}"));
    assert_eq!(again.plan, plan);
}

#[test]
fn an_impossible_fault_on_links_is_rejected_with_help() {
    let wrong = [
        ("delay = \"100ms\"\nspread", "spread", "`delay` is missing"),
        ("peers = \"brokers\"", "peers = \"nodes\"", "links to controllers"),
        ("peers = \"brokers\"", "", "`peers` is missing"),
        ("percent = 5", "percent = 100", "use 1 to 90"),
        ("percent = 20", "percent = 0", "use 1 to 100"),
        ("api = \"end-txn\"", "api = \"end-tx\"", "did you mean `end-txn`?"),
        (
            "\"NOT_ENOUGH_REPLICAS\"",
            "\"NOT_ENOUGH_REPLICA\"",
            "did you mean `NOT_ENOUGH_REPLICAS`?",
        ),
        ("\"NOT_ENOUGH_REPLICAS\"", "\"NO\"\napi = \"fetch\"", "could return an error"),
        ("again = \"200ms\"", "again = \"1ms\"", "50ms or more"),
        ("bytes = \"100B\"", "bytes = \"0B\"", "`bytes` is 0"),
        (
            "bytes = \"100B\"",
            "percent = 3\nbytes = \"100B\"",
            "`percent` is not a parameter of `slice`",
        ),
        ("name = \"stale-metadata\"", "name = \"stale-metadata\"\npeers = \"all\"", "only clients"),
        ("distribution = \"pareto\"", "distribution = \"gauss\"", "uniform"),
        ("\"end-txn\"", "\"vote\"", "use `hold-request`"),
        ("\"alter-partition\"", "\"alter-partiton\"", "did you mean `alter-partition`?"),
        ("\"alter-partition\"", "\"api-versions\"", "could catch a probe"),
        ("\"alter-partition\"", "\"vote\"\npeers = \"clients\"", "clients do not send `vote`"),
        ("\"alter-partition\"", "\"vote\"\nfollow = true", "cannot follow a role"),
        ("direction = \"out\"", "direction = \"in\"", "send no responses"),
        ("direction = \"out\"", "disconnect = true", "not a parameter of `hold-response`"),
    ];
    for (from, to, expected) in wrong {
        let text = with(&ALL.replacen(from, to, 1));
        let shown = problem(&text);
        assert!(shown.contains(expected), "{expected}: {shown}");
    }
    let apart =
        "[target]\ncontrollers = 1\n[[fault]]\nname = \"half-open\"\npeers = \"clients\"\non = ";
    for node in ["c1", "controller"] {
        let shown = problem(&with(&format!("{apart}\"{node}\"\n")));
        assert!(shown.contains("on links to controllers"), "{shown}");
    }
}

#[test]
fn a_plan_can_have_faults_on_links_and_cuts() {
    let cut = "[[fault]]\nname = \"cut\"\non = \"leader\"\npeers = \"clients\"\n";
    let both = load("p.toml", &with(&format!("{ALL}{cut}")), &[]);
    let needs = both.unwrap_or_else(|e| panic!("{e}")).plan.needs();
    assert!(needs.contains(&Needs::Proxy) && needs.contains(&Needs::Cuts), "{needs:?}");
}

#[test]
fn a_hold_needs_a_proxy_and_its_wait_needs_a_hold() {
    let external = "[target]\nkind = 'external'\nbootstrap = ['k:1']\ndamaged = 3\n";
    let shown = problem(&with(&format!("{external}[[fault]]\nname = 'hold-request'\non = 'n1'")));
    assert!(shown.contains("an external cluster has none"), "{shown}");
    let steps = "[{ id = 'k', do = 'kill', on = 'n1' }, { wait = 'held', step = 'k' }]";
    let shown = problem(&with(&format!("[[recipe]]\nname = 'r'\nstep = {steps}")));
    assert!(shown.contains("`k` holds no message"), "{shown}");
}
