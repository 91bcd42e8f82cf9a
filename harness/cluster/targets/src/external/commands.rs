//! The commands that inject and undo a fault on a node, for `--dry-run`. The scripts in
//! `faults/inject/src/hook` run them, with checks and an armed undo.

use plan::FaultName;
use plan::external::{HttpRequest, Via};

/// What injects a fault, and what undoes it.
pub struct Commands {
    pub inject: String,
    pub undo: String,
}

/// Where the commands run.
pub fn place(via: &Via) -> &'static str {
    match via {
        Via::Ssh { .. } => "over SSH, as root on the host",
        Via::Container { .. } | Via::Command { .. } => "on this machine",
        Via::Kubernetes { .. } => "with kubectl",
        Via::Http { .. } => "by HTTP requests",
    }
}

/// The commands of a fault on a node that is reached by `via`. `None`: it does not work there.
pub fn for_fault(via: &Via, fault: FaultName) -> Option<Commands> {
    match via {
        Via::Command { inject, heal, .. } => {
            Some(Commands { inject: inject.clone(), undo: heal.clone() })
        }
        Via::Http { inject, heal, .. } => {
            Some(Commands { inject: request(inject), undo: request(heal) })
        }
        Via::Ssh { unit, process, data, .. } => {
            let (broker, start) = match unit {
                Some(unit) => (
                    format!("the broker's pid in {unit}"),
                    format!("systemctl reset-failed {unit}; systemctl restart {unit}"),
                ),
                None => (
                    format!(
                        "the broker's pid among those of '{}'",
                        process.as_deref().unwrap_or_default()
                    ),
                    "its supervisor".to_string(),
                ),
            };
            match fault {
                FaultName::Full => {
                    let data = data.as_deref().unwrap_or("the directory `data`, which is missing");
                    Some(Commands {
                        inject: format!("fallocate all free space in {data}"),
                        undo: format!("free it; {start}"),
                    })
                }
                FaultName::Delay | FaultName::Rate => Some(Commands {
                    inject: "tc qdisc add dev DEVICE root htb, with a class for the peers".into(),
                    undo: "tc qdisc del dev DEVICE root".into(),
                }),
                _ => signal_commands(fault, &broker, &start)
                    .or_else(|| packet_filter_commands(fault)),
            }
        }
        Via::Container { container, program, .. } => {
            let (inject, undo) = match fault {
                FaultName::Kill | FaultName::CrashLoop => ("kill --signal KILL", "start"),
                FaultName::Terminate => ("stop", "start"),
                FaultName::Stall | FaultName::Stutter => ("pause", "unpause"),
                _ => return packet_filter_commands(fault),
            };
            let command_line = |command| format!("{program} {command} {container}");
            Some(Commands { inject: command_line(inject), undo: command_line(undo) })
        }
        Via::Kubernetes { pod, program, .. } => {
            let delete = format!("{program} delete pod {pod}");
            let start = format!("the kubelet; if it backs off, {delete}");
            match fault {
                FaultName::Terminate => {
                    Some(Commands { inject: delete, undo: "the pod's controller".into() })
                }
                _ => signal_commands(fault, &format!("the broker's pid in {pod}"), &start)
                    .or_else(|| packet_filter_commands(fault)),
            }
        }
    }
}

fn request(request: &HttpRequest) -> String {
    format!("{} {}", request.method, request.url)
}

/// The commands of a fault on the process. `broker` describes its pid, and `start` what starts it
/// again.
fn signal_commands(fault: FaultName, broker: &str, start: &str) -> Option<Commands> {
    let (signal, undo) = match fault {
        FaultName::Kill | FaultName::CrashLoop => ("KILL", start.to_string()),
        FaultName::Terminate => ("TERM", start.to_string()),
        FaultName::Stall | FaultName::Stutter => ("STOP", format!("kill -CONT {broker}")),
        _ => return None,
    };
    Some(Commands { inject: format!("kill -{signal} {broker}"), undo })
}

fn packet_filter_commands(fault: FaultName) -> Option<Commands> {
    use FaultName::{Cut, Flap, Isolate, Loss, Split};
    if !matches!(fault, Cut | Isolate | Flap | Split | Loss) {
        return None;
    }
    Some(Commands {
        inject: "a table highwater_ID of nft, or chains of iptables, to drop packets".into(),
        undo: "nft delete table inet highwater_ID, or iptables -X".into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMON: &str = include_str!("../../../../../faults/inject/src/hook/common.sh");

    fn kind_in_scripts(fault: FaultName) -> String {
        let script = format!("fault={}\n{COMMON}printf %s $kind", fault.as_str());
        let output = std::process::Command::new("sh").args(["-c", &script]).output();
        String::from_utf8_lossy(&output.expect("a shell").stdout).into_owned()
    }

    #[test]
    fn each_fault_that_the_scripts_inject_has_its_commands() {
        let text = |text: &str| text.to_string();
        let (unit, process) = (Some(text("kafka.service")), text("kafka.Kafka"));
        let ssh = Via::Ssh { unit, process: None, ssh_config: None, login: None, data: None };
        let container = Via::Container {
            container: text("kafka-1"),
            program: text("podman"),
            debug_image: None,
        };
        let pod = Via::Kubernetes {
            pod: text("kafka-1"),
            namespace: None,
            container: None,
            process,
            program: text("kubectl"),
            debug_image: None,
        };
        for fault in FaultName::ALL {
            let kind = kind_in_scripts(fault);
            for (via, supported) in [
                (&ssh, "exit stop cut shape full"),
                (&container, "exit stop cut"),
                (&pod, "exit stop cut"),
            ] {
                let is_injected = supported.split(' ').any(|word| word == kind);
                assert_eq!(for_fault(via, fault).is_some(), is_injected, "{via:?} {fault:?}");
            }
        }
    }
}
