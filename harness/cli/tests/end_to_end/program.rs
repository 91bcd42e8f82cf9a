//! `highwater app` with shell scripts around kcat. Each script lists what it has processed in a
//! file, which is its sink. Real programs and the shipped faults are among the long tests.

use crate::cluster::free_port;
use crate::sandbox::{CommandOutput, Sandbox, read, read_json, signal, state, wait_for};
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;

const BROKEN: i32 = 1;
const UNKNOWN: i32 = 2;
const COULD_NOT_RUN: i32 = 3;

/// Without a group, it reads everything again after a restart.
const READ_ALL: &str = "kcat -b $KAFKA_BOOTSTRAP_SERVERS -C -t in -o beginning -u -q";
const READ_IN_GROUP: &str = "kcat -b $KAFKA_BOOTSTRAP_SERVERS -u -q -X auto.offset.reset=earliest \
                             -X auto.commit.interval.ms=100 -G billing in";

/// `None`: the test counts as skipped.
fn sandbox(script: &str, keys: &str) -> Option<Sandbox> {
    if Command::new("kcat").arg("-V").output().is_err() {
        skipped::skip("kcat is not installed");
        return None;
    }
    let mut sandbox = Sandbox::new();
    sandbox.keep_temporary_files_inside();
    sandbox.write("program.sh", script);
    sandbox.write("sink", "");
    let common = "command = 'sh program.sh'\ninput = 'in'\noutput_command = 'cat sink'";
    sandbox.write("plan.toml", &plan(&format!("{common}\n{keys}")));
    Some(sandbox)
}

/// One instance is restarted once.
fn plan(keys: &str) -> String {
    format!(
        r#"schema = 1
        name = "billing"
        [program]
        {keys}
        [[fault]]
        name = "terminate-program"
        from = "1s"
        for = "1s"
        [time]
        run = "3s"
        deadline = "20s"
        "#
    )
}

fn run(sandbox: &Sandbox, more: &[&str]) -> CommandOutput {
    sandbox.run(["run", "plan.toml", "--json"].iter().chain(more))
}

fn ids_in(text: &str) -> BTreeSet<u64> {
    let numbers = text.split(|c: char| !c.is_ascii_digit()).filter(|digits| digits.len() == 15);
    numbers.map(|digits| digits.parse().expect("digits")).collect()
}

fn finding<'a>(verdict: &'a Value, kind: &str) -> &'a Value {
    let findings = verdict["program"]["findings"].as_array().expect("a program");
    findings.iter().find(|found| found["kind"] == kind).unwrap_or_else(|| panic!("{findings:?}"))
}

#[test]
fn duplicates_break_only_the_promise_that_forbids_them() {
    let Some(sandbox) = sandbox(&format!("exec {READ_ALL} >> sink"), "ordered = true") else {
        return;
    };
    let held = run(&sandbox, &[]).code(0).json();
    assert_eq!(finding(&held, "duplicate-record")["verdict"], "not promised");

    let directory = sandbox.latest("billing");
    let check = || sandbox.run(["check", "--json", directory.to_str().expect("UTF-8")]);
    check().code(0);
    std::fs::remove_file(directory.join("program/history.jsonl")).expect("it exists");
    check().code(UNKNOWN);

    let broken = run(&sandbox, &["--set", "program.promise=exactly-once"]).code(BROKEN).json();
    assert_eq!(finding(&broken, "duplicate-record")["verdict"], "broken");
    sandbox.assert_nothing_left();
}

#[test]
fn the_lost_records_are_those_that_the_program_dropped() {
    let script = format!(
        r#"[ -e started ] && drop=10
        touch started
        {READ_IN_GROUP} | while read -r line; do
            if [ "${{drop:-0}}" -gt 0 ] && ! grep -qF "$line" sink; then
                drop=$((drop - 1)); echo "ERROR dropped $line"; echo "$line" >> dropped
            else
                echo "$line" >> sink
            fi
        done"#
    );
    let Some(sandbox) = sandbox(&script, "patience = '20s'") else { return };
    let verdict = run(&sandbox, &[]).code(BROKEN).json();
    let lost = finding(&verdict, "lost-record");
    let dropped = ids_in(&read(&sandbox.path("dropped")));
    assert!(dropped.len() == 10 && dropped.is_subset(&ids_in(&lost["ids"].to_string())), "{lost}");
    assert!(ids_in(&lost["ids"].to_string()).is_disjoint(&ids_in(&read(&sandbox.path("sink")))));
    assert!(lost["log"].to_string().contains("ERROR dropped"), "{lost}");
    assert!(read(&sandbox.latest("billing").join("junit.xml")).contains("program-delivery"));
}

#[test]
fn records_that_are_dropped_after_the_last_fault_are_lost() {
    // After its restart it drops the first records that are newer than itself.
    let script = format!(
        r#"[ -e started ] && sleep 4 && drop=3
        touch started
        now=$(date +%s)000
        {READ_ALL} | while read -r time id; do
            if [ "${{drop:-0}}" -gt 0 ] && [ "$time" -gt "$now" ]; then
                drop=$((drop - 1))
            else
                echo "$id" >> sink
            fi
        done"#
    );
    let Some(sandbox) = sandbox(&script, "record = '{time} {id}'\npatience = '15s'") else {
        return;
    };
    assert_eq!(finding(&run(&sandbox, &[]).code(BROKEN).json(), "lost-record")["count"], 3);
}

#[test]
fn a_program_that_never_resumes_is_stuck_and_has_lost_nothing() {
    let script = format!("[ -e started ] && exec sleep 1d\ntouch started\nexec {READ_ALL} >> sink");
    let Some(sandbox) = sandbox(&script, "patience = '10s'") else { return };
    let verdict = run(&sandbox, &[]).code(BROKEN).json();
    assert_eq!(finding(&verdict, "stuck-program")["verdict"], "broken");
    assert_eq!(verdict["program"]["faults"][0]["lost"], 0);
}

#[test]
fn a_program_that_cannot_be_checked_gets_no_fault() {
    for (script, expected) in [
        ("echo no licence; exit 3".to_string(), ["exit code 3", "no licence"]),
        ("echo waiting; exec sleep 1d".to_string(), ["did not connect", "waiting"]),
        (format!("{READ_ALL} | sed -u 's/[0-9]//g' >> sink"), ["no record with an id", "--record"]),
        (format!("{READ_ALL} | sed -u '/7\"/d' >> sink"), ["did not reach the sink", "filter"]),
    ] {
        let Some(sandbox) = sandbox(&script, "patience = '10s'") else { return };
        run(&sandbox, &[]).code(COULD_NOT_RUN).stderr_contains(&expected);
        assert!(!sandbox.latest("billing").join("faults.jsonl").exists());
        sandbox.assert_nothing_left();
    }
}

#[test]
fn a_command_whose_work_is_done_by_another_process_is_refused() {
    let Some(sandbox) = sandbox("echo $KAFKA_BOOTSTRAP_SERVERS > address; exec sleep 1d", "")
    else {
        return;
    };
    let mut running = sandbox.start(["run", "plan.toml"]);
    let address = wait_for("the command runs", || {
        let text = std::fs::read_to_string(sandbox.path("address")).unwrap_or_default();
        text.strip_suffix('\n').map(String::from).ok_or_else(|| "no address yet".to_string())
    });
    // As the daemon of Docker would start it. The path lets the sandbox end it.
    let mut other = Command::new("kcat");
    other.args(["-b", &address, "-C", "-t", "in", "-o", "beginning", "-u", "-q", "-X"]);
    other.arg(format!("client.id={}", sandbox.root().display()));
    let sink = std::fs::File::create(sandbox.path("sink")).expect("it can be written");
    let mut other = other.stdout(sink).spawn().expect("kcat starts");
    running.wait().code(COULD_NOT_RUN).stderr_contains(&["would test nothing"]);
    other.kill().and_then(|()| other.wait()).expect("it is a child");
}

#[test]
fn the_processes_of_the_program_end_when_highwater_is_killed() {
    // A daemon: in a session of its own, and without its parent.
    let script = format!("(setsid sleep 1d & echo $! > daemon)\nexec {READ_ALL} >> sink");
    let Some(sandbox) = sandbox(&script, "") else { return };
    let mut running = sandbox.start(["run", "plan.toml"]);
    let daemon: u32 = wait_for("the daemon runs", || {
        read(&sandbox.path("daemon")).trim().parse().map_err(|_| "no pid yet".to_string())
    });
    signal(running.pid(), rustix::process::Signal::KILL);
    running.wait();
    wait_for("the daemon has exited", || state(daemon).map_or(Ok(()), |state| Err(state.into())));
    sandbox.run(["doctor", "--clean"]);
    sandbox.assert_nothing_left();
}

#[test]
fn a_fault_on_the_leader_hits_every_partition_of_an_output_and_spares_some_of_the_input() {
    let script = "for topic in highwater other in; do
        kcat -b $BOOTSTRAP_SERVERS -L -t $topic | grep -o 'leader [0-9]*' | sort -u > leaders-$topic
    done";
    let Some(sandbox) = sandbox(script, "topics = ['other']") else { return };
    run(&sandbox, &[]).code(COULD_NOT_RUN);
    let leaders = |topic: &str| read(&sandbox.path(format!("leaders-{topic}")));
    assert_eq!([leaders("highwater"), leaders("other")], ["leader 1\n"; 2]);
    assert_eq!(leaders("in").lines().count(), 3);
}

#[test]
fn the_options_are_a_plan_that_every_command_takes() {
    let sandbox = Sandbox::new();
    // A file with the name of the shipped plan is no plan.
    sandbox.write("app", "\x7fELF");
    let options = "app --input a --output b,c --instances 2 --long-outage --dry-run --seed 1 --";
    let plan = sandbox.run(options.split(' ').chain(["sh", "-c", "echo 'x y'"])).code(0).out;
    sandbox.write("plan.toml", &plan);
    assert_eq!(sandbox.run(["run", "plan.toml", "--dry-run", "--seed", "1"]).code(0).out, plan);
    assert!(plan.contains("long-outage") && plan.contains("kill-program"), "{plan}");
    sandbox.run(["nightly", "plan.toml", "--dry-run"]).code(0);
}

#[test]
fn a_comparison_sets_two_commands_side_by_side() {
    let keys = "promise = 'exactly-once'\n[matrix]\n\
                'program.output_command' = ['cat sink', 'sort -u sink']";
    let Some(sandbox) = sandbox(&format!("exec {READ_ALL} >> sink"), keys) else { return };
    let text = sandbox.run(["compare", "plan.toml", "--trials", "1"]).code(BROKEN).out;
    assert!(text.contains("B kept the promise; A broke the promise"), "{text}");
    let comparison = read_json(&sandbox.latest("billing").join("comparison.json"));
    assert!(comparison["recommended"].is_null(), "{comparison}");
}

/// Writes the bodies of POSTs, or the lines of a file, to `out`; after a restart, the first 30
/// to `dead`.
const FORWARDER: &str = r#"
import http.server, os, subprocess, sys, kafka
servers, port, directory = sys.argv[1:]
topics = ["dead"] * 30 if os.path.exists(directory + "/started") else []
topic = lambda: topics.pop() if topics else "out"
open(directory + "/started", "w").close()
producer = kafka.KafkaProducer(bootstrap_servers=servers, acks="all", api_version=(2, 5))

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        producer.send(topic(), self.rfile.read(int(self.headers["content-length"]))).get()
        self.send_response(204)
        self.end_headers()

if os.path.exists("http"):
    http.server.HTTPServer(("127.0.0.1", int(port)), Handler).serve_forever()
tail = subprocess.Popen(["tail", "-n+1", "-F", directory + "/in"], stdout=subprocess.PIPE)
for line in tail.stdout:
    producer.send(topic(), line).get()
"#;

fn holds_with_input(input: &str) {
    let import = Command::new("/usr/bin/python3").args(["-c", "import kafka"]).output();
    if !import.is_ok_and(|output| output.status.success()) {
        return skipped::skip("the package python3-kafka is not installed");
    }
    let mut sandbox = Sandbox::new();
    sandbox.keep_temporary_files_inside();
    sandbox.write("forwarder.py", FORWARDER);
    if input.starts_with("input_http") {
        sandbox.write("http", "");
    }
    let port = free_port();
    let keys = format!(
        r#"command = "/usr/bin/python3 forwarder.py 127.0.0.1:{port} {{port}} {{dir}}"
        port = {port}
        instances = 2
        {input}
        output = ["out"]
        dead_letter = 'dead'"#
    );
    sandbox.write("plan.toml", &plan(&keys));
    let program = &run(&sandbox, &[]).code(0).json()["program"];
    assert!(program["dead_lettered"].as_u64() > Some(0), "{program}");
    assert!(program["clients"].to_string().contains("producer"), "{program}");
    sandbox.assert_nothing_left();
}

#[test]
fn records_may_be_lines_of_a_file() {
    holds_with_input("input_file = '{dir}/in'");
}

#[test]
fn records_may_be_posted() {
    holds_with_input("input_http = 'http://127.0.0.1:{port}/orders'");
}

#[test]
fn records_may_be_given_to_a_command() {
    holds_with_input("input_command = 'echo {record} >> {dir}/in'");
}
