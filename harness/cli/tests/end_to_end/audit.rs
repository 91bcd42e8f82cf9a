//! `highwater audit` on a bundled cluster: exit codes, files, and the audit of a night.

use crate::cluster::Cluster;
use crate::sandbox::{Sandbox, read, wait_for};
use admin::{Admin, NewTopic};
use std::time::Duration;

const TEMPORARY: &str =
    "[[risk]]\nmatch = 'temporary-log-dirs: *'\nreason = 'r'\nuntil = 2999-01-01\n";

#[test]
fn a_risk_fails_the_audit_until_it_is_accepted_and_a_night_reports_it() {
    let patient = ["broker.session.timeout.ms=60000", "replica.lag.time.max.ms=60000"];
    let cluster = Cluster::up(&["min.insync.replicas=2", patient[0], patient[1]]);
    let sandbox = Sandbox::new();
    sandbox.write("ok.toml", TEMPORARY);
    let options = ["--bootstrap", &cluster.bootstrap, "--accepted", "ok.toml"];
    let run = |words: &str| sandbox.run(words.split(' ').chain(options));
    // On a busy machine, a voter may be late with its fetch.
    let until = |words: &str, text: &str| {
        wait_for(text, || {
            let output = run(words);
            if output.out.contains(text) { Ok(output) } else { Err(output.out + &output.err) }
        })
    };
    // No plan fits into this budget.
    let night = || run("nightly plan.toml --budget 1s --fail-on risk --metrics night.prom");
    sandbox.write("plan.toml", "schema = 1\nname = 'p'\n[[fault]]\nname = 'elect-preferred'\n");
    until("audit", "PASSED").code(0);
    until("audit --fail-on known-bug", "another implementation").code(1);
    until("audit --without broker=2", "YES").code(0);
    run("audit --without broker=2,broker=3").code(1);
    run("audit --without broker=7").code(64).stderr_contains(&["no node 7"]);
    assert!(night().out.contains("audit of"));

    let settings = [("min.insync.replicas".to_string(), "1".to_string())].into();
    let topic = NewTopic { name: "orders".into(), partitions: 2, replication_factor: 3, settings };
    Admin::plaintext(&cluster.bootstrap, Duration::from_secs(60)).create_topic(&topic).unwrap();
    until("audit", "min-isr-one: orders (2 partitions)").code(1);
    for file in ["audit.html", "audit.json", "junit.xml"] {
        assert!(read(&sandbox.latest("audits").join(file)).contains("min.insync.replicas=2"));
    }
    assert!(night().code(1).out.contains("changed: topic orders: new"));
    let metrics = read(&sandbox.path("night.prom"));
    assert!(metrics.contains("highwater_night_verdict{verdict=\"unknown\"} 1"), "{metrics}");
    assert!(read(&sandbox.path("store/nights/index.html")).contains("/audit.html"));
    let risk = "[[risk]]\nmatch = 'min-isr-one: orders'\nreason = 'r'\nuntil = 2999-01-01\n";
    sandbox.write("ok.toml", &[TEMPORARY, risk].concat());
    until("audit", "no open risk;").code(0);

    let source = Cluster::up(&["min.insync.replicas=2"]);
    let topic = NewTopic { settings: Default::default(), ..topic };
    Admin::plaintext(&source.bootstrap, Duration::from_secs(60)).create_topic(&topic).unwrap();
    let clusters = ["--bootstrap", &source.bootstrap, "--bootstrap-b", &cluster.bootstrap];
    wait_for("the copy is weaker than its source", || {
        let words = "audit --mirror-prefix= --accepted ok.toml".split(' ');
        let output = sandbox.run(words.chain(clusters));
        let is_found = output.out.contains("weaker-copy: orders (2 partitions)");
        if is_found { Ok(output) } else { Err(output.out + &output.err) }
    })
    .code(1);
}
