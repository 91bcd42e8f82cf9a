//! What happens between two requests of `pod.sh`. The conformance lab has a real Kubernetes, but
//! meets these races only by chance.

use super::tests::{RemoteNodes, heal, inject_fault, probe, until};
use super::*;
use crate::{Injector, Nodes};
use plan::external::Via;
use plan::target::{Event, Expect};

/// Logs each action inside the pod with the pod's uid. First it runs any file `before-ACTION`.
const KUBECTL: &str = r#"
cd "${0%/*}"
case $* in
  *jsonpath*) printf '%s||StatefulSet||True|||kafka\nkafka|0|today|\n' "$(cat uid)" ;;
  *go-template*) echo "kafka-1,$(cat uid)," ;;
  delete*) [ ! -e forbidden ] ;;
  *)
    action=$(sed -n 's/^place=pod action=\([a-z-]*\) .*/\1/p')
    [ ! -e "before-$action" ] || sh "before-$action"
    echo "$action $(cat uid)" | tee -a log ;;
esac
"#;

fn nodes_with_kubectl_in(dir: &std::path::Path) -> RemoteNodes {
    RemoteNodes(Via::Kubernetes {
        pod: "kafka-1".into(),
        namespace: None,
        container: None,
        process: "kafka".into(),
        program: format!("sh {}/kubectl", dir.display()),
        debug_image: None,
    })
}

/// Injects and heals a stall, and returns the log. `script` runs before the pod's `action`.
fn stall(action: &str, script: &str, awaits_injection: bool) -> String {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in
        [("kubectl", KUBECTL), ("uid", "old"), (&format!("before-{action}"), script)]
    {
        std::fs::write(dir.path().join(name), text).unwrap();
    }
    let mut nodes = nodes_with_kubectl_in(dir.path());
    let mut injector = Injector::new(UndoLog::create(&dir.path().join("undo")).unwrap(), 1);
    let mut act = |action| injector.act(&action, &mut nodes);
    act(inject_fault("n1", Fault::Stall, Vec::new()));
    until(|| match act(probe(Expect::InEffect)) {
        Event::Probing { .. } if awaits_injection => None,
        _ => Some(()),
    });
    until(|| matches!(act(heal()), Event::Done { .. }).then_some(()));
    until(|| matches!(act(probe(Expect::Over)), Event::Cleared { .. }).then_some(()));
    nodes.hook("n1").unwrap().unwrap().clean("n1").expect("a script").unwrap();
    std::fs::read_to_string(dir.path().join("log")).unwrap()
}

#[test]
fn a_fault_that_has_reached_the_next_pod_is_healed_there() {
    let log = stall("inject", "echo new > uid", true);
    assert!(log.contains("inject new") && log.contains("heal new"), "{log}");
}

#[test]
fn a_pod_that_is_replaced_before_the_last_list_gets_no_fault() {
    let log = stall("identify", "echo new > uid", true);
    assert!(log.contains("identify") && !log.contains("inject"), "{log}");
}

#[test]
fn a_fault_that_is_healed_before_its_injection_has_acted_is_withdrawn() {
    let record = r#""${TMPDIR:-/tmp}"/highwater-*/*@$HIGHWATER_FAULT_ID.record"#;
    let wait = format!("until grep -qs withdrawn {record}; do sleep 0.01; done");
    let log = stall("identify", &wait, false);
    assert!(log.contains("identify") && !log.contains("inject"), "{log}");
}

#[test]
fn a_deletion_that_has_failed_is_not_listed_as_highwaters_own() {
    for is_forbidden in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let uid = format!("uid{}", dir.path().file_name().unwrap().display());
        let right = if is_forbidden { "forbidden" } else { "allowed" };
        for (name, text) in [("kubectl", KUBECTL), ("uid", uid.as_str()), (right, "")] {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        let mut target = nodes_with_kubectl_in(dir.path()).hook("n1").unwrap().unwrap();
        target.cluster.vias.insert("n1".into(), target.via.clone());
        let fault = Fault::Terminate { grace: plan::Millis(1_000) };
        let inject = Invocation::new(target.clone(), "n1", fault, &[], "1").command("inject");
        let injected = RunningAction::start(&inject.unwrap()).unwrap().wait();
        let list = target.pods("n1").unwrap();
        target.clean("n1").expect("a script").unwrap();
        assert_eq!(injected.is_err(), is_forbidden, "{injected:?}");
        assert_eq!(list.own_deletions.contains(&uid), !is_forbidden);
        assert_eq!(list.pods["n1"], Some(crate::Pod { uid, is_being_deleted: false }));
    }
}
