//! Finds the brokers that respond.
//!
//! Requests try the addresses of `bootstrap` in turn. A broker that is stopped or cut off accepts
//! connections and never responds, and each new client would wait for it until its timeout.

use super::REQUEST_TIMEOUT;
use admin::{Admin, AdminError, Bootstrap, Cluster};
use std::time::Duration;

/// Enough for most clusters; otherwise [`REQUEST_TIMEOUT`] follows.
const QUICK_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the addresses with those in front that respond, and the first response, without topics.
/// The error has the reason of each address.
pub fn responding_first(bootstrap: &Bootstrap) -> Result<(Bootstrap, Cluster), String> {
    ask_all(bootstrap, QUICK_TIMEOUT).or_else(|_| ask_all(bootstrap, REQUEST_TIMEOUT))
}

/// Asks all addresses at the same time. No thread is left behind, because a process with several
/// cannot enter a user namespace.
fn ask_all(bootstrap: &Bootstrap, timeout: Duration) -> Result<(Bootstrap, Cluster), String> {
    let responses: Vec<(&str, Result<Cluster, AdminError>)> = std::thread::scope(|scope| {
        let ask = |address| {
            scope.spawn(move || Admin::new(&bootstrap.at(address), timeout).cluster(Some(&[])))
        };
        let asked: Vec<_> = bootstrap.addresses().map(|address| (address, ask(address))).collect();
        let joined = asked.into_iter().map(|(address, thread)| (address, thread.join()));
        joined.map(|(address, response)| (address, response.expect("no panic"))).collect()
    });
    let (responding, silent): (Vec<_>, Vec<_>) =
        responses.into_iter().partition(|(_, response)| response.is_ok());
    let order: Vec<&str> = responding.iter().chain(&silent).map(|(address, _)| *address).collect();
    match responding.into_iter().find_map(|(_, response)| response.ok()) {
        Some(first) => Ok((bootstrap.at(&order.join(",")), first)),
        None => {
            let reasons = silent.into_iter().filter_map(|(_, response)| response.err());
            let reasons: Vec<String> = reasons.map(reason).collect();
            Err(format!("no broker responded: {}", reasons.join("; ")))
        }
    }
}

fn reason(error: AdminError) -> String {
    match error {
        // There was only one address.
        AdminError::NoBroker { last, .. } => last,
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn every_address_that_fails_is_named() {
        // Nothing listens on a port that was just released.
        let free = || TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
        let [one, other] = [free(), free()].map(|address| address.expect("a port").to_string());
        let error = responding_first(&Bootstrap::plaintext(&format!("{one},{other}")))
            .expect_err("nothing listens");
        for address in [one, other] {
            assert!(error.contains(&format!("cannot connect to {address}")), "{error}");
        }
    }
}
