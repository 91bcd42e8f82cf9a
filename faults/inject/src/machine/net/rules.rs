//! nftables rules for cuts.
//!
//! Each fault has a table of its own in each namespace concerned, which is installed and removed as
//! a whole. Matching packets are counted before any table drops them, so that each of several cuts
//! on one path counts them.
//!
//! A connection is *new* if its first packet (SYN) was seen after the cut: its conntrack mark is
//! then the cut's number or a higher one. Older connections have a lower mark or none, whether
//! conntrack knew them or not.

use crate::machine::program::run;
use plan::fault::{Connections, Cut, PacketAction};
use std::io;
use std::net::Ipv4Addr;

/// Priorities: the counting chains of all tables run before the dropping ones.
const COUNT_PRIORITY: i32 = -10;
const DROP_PRIORITY: i32 = 0;

/// The name of the table for a fault on a node.
pub fn table(fault_id: u32, node: &str) -> String {
    format!("highwater_{fault_id}_{node}")
}

/// The rules that stop packets from `sources`. `number`: of this cut, higher than those of all
/// earlier cuts.
pub fn script(table: &str, sources: &[Ipv4Addr], cut: Cut, number: u32) -> String {
    let sources: Vec<String> = sources.iter().map(Ipv4Addr::to_string).collect();
    let set = format!("{{ {} }}", sources.join(", "));
    let from = format!("ip saddr {set}");
    let opening = "tcp flags & (syn | ack) == syn";
    let matches = match cut.connections {
        Connections::All => vec![from.clone()],
        Connections::New => vec![format!("{from} tcp flags & syn == syn")],
        Connections::Established => vec![
            format!("{from} meta l4proto tcp ct state invalid"),
            format!("{from} meta l4proto tcp ct mark < {number}"),
        ],
    };
    let mut lines = vec![format!("table inet {table}"), format!("delete table inet {table}")];
    lines.push(format!("table inet {table} {{"));
    if cut.connections == Connections::Established {
        let to = format!("ip daddr {set}");
        lines.push("chain leaving {".to_string());
        lines.push(hook("output", COUNT_PRIORITY));
        lines.push(format!("{to} {opening} ct mark < {number} ct mark set {number}"));
        lines.push("}".to_string());
    }
    lines.push("chain counting {".to_string());
    lines.push(hook("input", COUNT_PRIORITY));
    if cut.connections == Connections::Established {
        lines.push(format!("{from} {opening} ct mark < {number} ct mark set {number}"));
    }
    lines.extend(accept_resets(&from, cut));
    lines.extend(matches.iter().map(|condition| format!("{condition} counter")));
    lines.push("}".to_string());
    lines.push("chain losing {".to_string());
    lines.push(hook("input", DROP_PRIORITY));
    lines.extend(accept_resets(&from, cut));
    for matcher in &matches {
        if cut.how == PacketAction::Reject {
            lines.push(format!("{matcher} meta l4proto tcp reject with tcp reset"));
        }
        lines.push(format!("{matcher} drop"));
    }
    lines.push("}".to_string());
    lines.push("}".to_string());
    lines.join("\n") + "\n"
}

fn hook(hook: &str, priority: i32) -> String {
    format!("type filter hook {hook} priority {priority}; policy accept;")
}

/// The RST that rejects a packet must pass the rejecting rules of the other end.
fn accept_resets(from: &str, cut: Cut) -> Option<String> {
    (cut.how == PacketAction::Reject).then(|| format!("{from} tcp flags & rst == rst accept"))
}

/// Installs a table in this thread's namespace.
pub fn install(script: &str) -> io::Result<()> {
    run("nft", &["-f", "-"], script).map(|_| ())
}

/// Removes a table from this thread's namespace, if it is there, and returns how many packets it
/// had stopped.
pub fn remove(table: &str) -> io::Result<u64> {
    let packets = match packets(table) {
        Ok(packets) => packets,
        Err(error) if is_gone(&error) => return Ok(0),
        Err(error) => return Err(error),
    };
    run("nft", &["delete", "table", "inet", table], "")?;
    Ok(packets)
}

/// How many packets a table in this thread's namespace has stopped.
pub fn packets(table: &str) -> io::Result<u64> {
    let listed = run("nft", &["-j", "list", "table", "inet", table], "")?;
    let listed: serde_json::Value = serde_json::from_str(&listed)?;
    let objects = listed["nftables"].as_array().map(Vec::as_slice).unwrap_or_default();
    let expressions =
        objects.iter().filter_map(|object| object["rule"]["expr"].as_array()).flatten();
    Ok(expressions.filter_map(|expression| expression["counter"]["packets"].as_u64()).sum())
}

/// Whether a table is in this thread's namespace.
pub fn is_installed(table: &str) -> io::Result<bool> {
    let listed = run("nft", &["list", "tables"], "")?;
    Ok(listed.lines().any(|line| line.trim() == format!("table inet {table}")))
}

fn is_gone(error: &io::Error) -> bool {
    error.to_string().contains("No such file or directory")
}
