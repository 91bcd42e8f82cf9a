//! The commands that inject and undo a fault on a node, for `--dry-run`. The scripts in `faults/inject/src/hook` run them, with checks and
//! an armed undo.

use plan::FaultName;
use plan::external::{HttpRequest, Via};

/// Where the commands run.
pub fn place(via: &Via) -> &'static str {
    match via {
        Via::Ssh { .. } => "over SSH, as root on the host",
        Via::Container { .. } | Via::Command { .. } => "on this machine",
        Via::Kubernetes { .. } => "with kubectl",
        Via::Http { .. } => "by HTTP requests",
    }
}

/// What injects the fault, and what undoes it. `None`: it does not work there.
pub fn of(via: &Via, fault: FaultName) -> Option<(String, String)> {
    match via {
        Via::Command { inject, heal, .. } => Some((inject.clone(), heal.clone())),
        Via::Http { inject, heal, .. } => Some((request(inject), request(heal))),
        Via::Ssh { unit, process, data, .. } => {
            let (broker, start) = match unit {
                Some(unit) => (
                    format!("$(systemctl show --property MainPID --value {unit})"),
                    format!("systemctl start {unit}"),
                ),
                None => (
                    format!("$(pgrep -o -f -- '{}')", process.as_deref().unwrap_or_default()),
                    "its supervisor".to_string(),
                ),
            };
            match fault {
                FaultName::Full => {
                    let data = data.as_deref().unwrap_or("the directory `data`, which is missing");
                    Some((
                        format!("fallocate all free space in {data}"),
                        format!("free it; {start}"),
                    ))
                }
                _ => signals(fault, &broker, &start).or_else(|| rules(fault)),
            }
        }
        Via::Container { container, program } => {
            let (inject, undo) = match fault {
                FaultName::Kill | FaultName::CrashLoop => ("kill --signal KILL", "start"),
                FaultName::Terminate => ("stop", "start"),
                FaultName::Stall | FaultName::Stutter => ("pause", "unpause"),
                FaultName::Isolate => ("network disconnect NETWORK", "network connect NETWORK"),
                _ => return None,
            };
            let of = |command| format!("{program} {command} {container}");
            Some((of(inject), of(undo)))
        }
        Via::Kubernetes { pod, process, program, .. } => {
            let delete = |options| format!("{program} delete pod {pod}{options}");
            let by = "the pod's controller".to_string();
            match fault {
                FaultName::Kill | FaultName::CrashLoop => {
                    Some((delete(" --grace-period=0 --force"), by))
                }
                FaultName::Terminate => Some((delete(""), by)),
                _ => signals(fault, &format!("the pid of '{process}' in {pod}"), "")
                    .or_else(|| rules(fault)),
            }
        }
    }
}

fn request(request: &HttpRequest) -> String {
    format!("{} {}", request.method, request.url)
}

/// `broker`: its pid. `start`: what starts it again.
fn signals(fault: FaultName, broker: &str, start: &str) -> Option<(String, String)> {
    let (signal, undo) = match fault {
        FaultName::Kill | FaultName::CrashLoop => ("KILL", start.to_string()),
        FaultName::Terminate => ("TERM", start.to_string()),
        FaultName::Stall | FaultName::Stutter => ("STOP", format!("kill -CONT {broker}")),
        _ => return None,
    };
    Some((format!("kill -{signal} {broker}"), undo))
}

fn rules(fault: FaultName) -> Option<(String, String)> {
    use FaultName::{Cut, Flap, Isolate, Loss, Split};
    let drops = matches!(fault, Cut | Isolate | Flap | Split | Loss);
    let undo = "nft delete table inet highwater_ID".to_string();
    drops.then(|| ("nft: a table highwater_ID that drops packets".to_string(), undo))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: &str = include_str!("../../../../faults/inject/src/hook/node.sh");
    const CONTAINER: &str = include_str!("../../../../faults/inject/src/hook/container.sh");
    const POD: &str = include_str!("../../../../faults/inject/src/hook/pod.sh");
    const IN_POD: &str = include_str!("../../../../faults/inject/src/hook/in_pod.sh");

    #[test]
    fn each_fault_that_the_scripts_inject_has_its_commands() {
        let text = |text: &str| text.to_string();
        let (unit, process) = (Some(text("kafka.service")), text("kafka.Kafka"));
        let ssh = Via::Ssh { unit, process: None, ssh_config: None, login: None, data: None };
        let container = Via::Container { container: text("kafka-1"), program: text("podman") };
        let pod = Via::Kubernetes {
            pod: text("kafka-1"),
            namespace: None,
            container: None,
            process,
            program: text("kubectl"),
        };
        for (via, scripts) in
            [(ssh, vec![NODE]), (container, vec![CONTAINER]), (pod, vec![POD, IN_POD])]
        {
            for fault in FaultName::ALL {
                let word = format!("inject-{}", fault.as_str());
                let of_script =
                    |script: &&str| script.split([' ', ')', '\n']).any(|found| found == word);
                let is_injected = scripts.iter().any(of_script);
                assert_eq!(of(&via, fault).is_some(), is_injected, "{via:?} {word}");
            }
        }
    }
}
