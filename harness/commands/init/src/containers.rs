//! Finds the nodes in containers of docker or podman, and a listener that this machine reaches.

use crate::metadata::{self, Metadata};
use crate::probe::{self, Programs};
use crate::request::Request;
use crate::survey::Survey;
use anyhow::Result;
use console::Refused;

pub fn survey(request: &Request, program: &str, programs: Programs<'_>) -> Result<Survey> {
    let listed = programs(program, &["ps", "--format", "{{.Names}} {{.Image}} {{.Ports}}"], "")
        .map_err(|error| Refused::could_not_run(format!("cannot list the containers: {error}")))?;
    let given_cluster = match request.bootstrap.as_slice() {
        [] => None,
        addresses => Some(metadata::read(request, addresses)?),
    };
    let mut survey = Survey::default();
    let containers = listed.lines().filter_map(|line| line.split_once(' '));
    for (name, _) in containers.filter(|(name, description)| request.selects(name, description)) {
        let found = probe::node(programs, program, &["exec", "--interactive", name]);
        let found = found.and_then(|node| match &given_cluster {
            Some(given) if !given.is_cluster_of(&node) => Err("it is in another cluster".into()),
            _ => Ok(node),
        });
        survey.add(name, found);
    }
    survey.require_one_cluster(&format!("the running containers of {program}"))?;
    let metadata = match given_cluster {
        Some(given) => given,
        None => connect(request, &survey)?,
    };
    Ok(metadata.complete(survey, "its container was not found; start it, or use --name"))
}

/// Reads the cluster's metadata through the first listener that reaches it. Listeners on this
/// machine's ports are tried first.
fn connect(request: &Request, survey: &Survey) -> Result<Metadata> {
    let mut listeners = survey.listeners();
    listeners.sort_by_key(|listener| !listener.is_loopback());
    let mut message = "cannot reach a listener of the containers; use --bootstrap, and for TLS or \
                       SASL --command-config"
        .to_string();
    for listener in listeners {
        let why = match metadata::read(request, &survey.addresses(&listener)) {
            Ok(found) if survey.nodes.iter().all(|node| found.is_cluster_of(node)) => {
                return Ok(found);
            }
            Ok(_) => "another cluster responds there".to_string(),
            Err(error) => format!("{error:#}"),
        };
        message += &format!("\n  {} ({}): {why}", listener.name, listener.protocol);
    }
    Err(Refused::could_not_run(message).into())
}
